"""Checks whether this machine can run the lab, and names the command that repairs each problem.

This module needs only Python's standard library: ``./workshop doctor`` answers before anything is installed.
"""

from __future__ import annotations

import platform
import shlex
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common import schemas
from labhelpers.common.i18n import tr
from labhelpers.common.logs import log_file
from labhelpers.common.paths import BUNDLED_STATE, STATE
from labhelpers.common.pressure import read_pressure
from labhelpers.common.suggested_commands import MAIN, command_hint, container_command, program
from labhelpers.lab.nodes.host import RootNeedsPasswordError, as_root, require_root_without_terminal
from labhelpers.lab.playbook.files import host_packages, kernel_features, preflight
from labhelpers.lifecycle.requirements import try_kernel, unsupported_system

MEMORY_MB_NEEDED = 2000
"""Enough for seven nodes at the end of the course, JupyterLab and a browser."""

WIDEST_COLUMN = 60
"""A longer finding, such as a node's error, does not move the other rows' remedies off the screen."""

MODULES = Path("/lib/modules", platform.release(), "modules.dep")
PRESSURE_FILES = (Path("/sys/fs/cgroup/cpu.pressure"), Path("/sys/fs/cgroup/unified/cpu.pressure"))

TRY_NODE = kernel_features.TRY.with_name("try-node.sh")
TRIAL_SECONDS = 150
"""Longer than ``nodes.sh`` waits for a node's SSH server."""


@dataclass(frozen=True, slots=True)
class MachineFact:
    """The result of one check of this machine.

    Attributes:
        subject: The thing that was checked, such as the disk.
        found: The result, in words.
        remedy: The command that repairs the problem, or None if there is no problem.
    """

    subject: str
    found: str
    remedy: str | None = None


class Limitation(MachineFact):
    """Something that this machine lacks, which no command adds and which the lab can do without."""


def _memory_mb() -> int:
    for line in Path("/proc/meminfo").read_text(encoding="ascii").splitlines():
        if line.startswith("MemAvailable:"):
            return int(line.split()[1]) * 1024 // 1_000_000
    return 0


def room(*, disk_mb: int, disk_mb_needed: int, memory_mb: int, lab_is_up: bool) -> Iterator[MachineFact]:
    """Check the free disk space and memory.

    Args:
        disk_mb: The free disk space in megabytes.
        disk_mb_needed: The disk space that the lab needs, in megabytes.
        memory_mb: The available memory in megabytes.
        lab_is_up: Whether the lab runs. It then has its memory already, so any free amount is enough.

    Yields:
        The result for the disk, then that for the memory.
    """
    remedy = None if disk_mb >= disk_mb_needed else f"df -h {STATE.parent}   # {disk_mb_needed} MB"
    yield MachineFact(tr("disk"), tr("{disk_mb} MB free", disk_mb=disk_mb), remedy)
    remedy = None if lab_is_up or memory_mb >= MEMORY_MB_NEEDED else f"free -m   # {MEMORY_MB_NEEDED} MB"
    yield MachineFact(tr("memory"), tr("{memory_mb} MB free", memory_mb=memory_mb), remedy)


def _root() -> MachineFact:
    try:
        require_root_without_terminal()
    except RootNeedsPasswordError as problem:
        return MachineFact(
            "root", tr("sudo asks for a password"), f"{container_command()}   # {tr('or')}: {problem.as_root}"
        )
    return MachineFact("root", tr("yes"))


def firewall(lab: str, listing: str, devices: Path = preflight.NETWORK_DEVICES) -> MachineFact:
    """Check whether the firewall lets traffic between the nodes through.

    A firewall that was reloaded while the lab is up has lost the lab's rules.

    Args:
        listing: The nftables ruleset, as JSON.
        devices: The directory that lists this machine's network devices.

    Returns:
        The result. It has a remedy if the lab's bridge exists and a chain drops its packets.
    """
    subject = tr("firewall")
    chains = preflight.dropping_chains(preflight.rules_in(listing), lab)
    if not chains:
        return MachineFact(subject, tr("allows the traffic between the nodes"))
    chain_list = ", ".join(" ".join(place) for place in chains)
    for alias in devices.glob("*/ifalias"):
        if alias.read_text(encoding="utf-8").strip() == preflight.MARK + lab:
            rules = [rule for place in chains for rule in preflight.accept_rules(place, alias.parent.name, lab)]
            remedy = " && ".join(f"sudo {shlex.join(rule)}" for rule in rules)
            return MachineFact(subject, tr("{where} blocks the traffic between the nodes", where=chain_list), remedy)
    return MachineFact(
        subject, tr("{where} drops forwarded packets; the lab adds its own rule there", where=chain_list)
    )


def kernel_facts(output: str) -> Iterator[MachineFact]:
    """Report the features that the kernel lacks, and the incidents that fail without them.

    Args:
        output: The output of ``try-kernel.sh``.
    """
    for feature, reason in kernel_features.missing(output):
        feature_text, incidents = f"{feature.title} ({reason})", ", ".join(feature.incidents)
        if incidents:
            finding = tr("lacks {what}; these incidents fail: {incidents}", what=feature_text, incidents=incidents)
        else:
            finding = tr("lacks {what}; no lab runs without it", what=feature_text)
        remedy = feature.remedy
        if remedy and "modprobe" in remedy and BUNDLED_STATE.exists():
            remedy += "  # " + tr("on the host, not in the container")
        elif remedy and "modprobe" in remedy and not _has_module(remedy.split()[-1]):
            remedy = "# " + tr("the running kernel has no such module: reboot after an upgrade, or use Debian's kernel")
        yield MachineFact(tr("kernel"), finding, remedy) if remedy else Limitation(tr("kernel"), finding)
    if not any(map(read_pressure, PRESSURE_FILES)):
        finding = tr("counts no pressure, so time limits do not grow on a busy machine; there, set WORKSHOP_SLOWNESS=4")
        yield Limitation(tr("kernel"), finding)


def _has_module(name: str) -> bool:
    return MODULES.exists() and f"/{name}.ko" in MODULES.read_text(encoding="ascii")


def trial_node(image: Path) -> MachineFact:
    """Start a node outside any lab, wait for its SSH server, and remove it.

    A kernel may have each feature and still start no node, for example with cgroups that systemd refuses.

    Returns:
        The result. If the node does not start, it has the node's first error.
    """
    trial = as_root(["env", f"STATE={STATE}", str(TRY_NODE), str(image)], timeout=TRIAL_SECONDS, check=False)
    if trial.returncode == 0:
        return MachineFact(tr("node"), tr("starts"))
    reason = trial.stderr.strip().partition("\n")[0].removeprefix("e1 does not start: ")
    return MachineFact(tr("node"), tr("does not start: {reason}", reason=reason), "sudo lxc-checkconfig")


def examine_machine(lab: str, *, lab_is_up: bool) -> Iterator[MachineFact]:
    """Run all checks of this machine.

    Args:
        lab_is_up: Whether that lab runs.
    """
    yield MachineFact(tr("system"), f"{platform.system()} {platform.release()}, Python {platform.python_version()}")
    yield MachineFact(tr("log file"), str(log_file() or tr("none; use --debug")))
    if system := unsupported_system():
        yield MachineFact(f"lab {lab}", tr("needs Debian, and this is {system}", system=system), container_command())
        return
    missing = host_packages.missing()
    remedy = f"sudo apt install --no-install-recommends {' '.join(missing)}" if missing else None
    yield MachineFact(tr("packages"), tr("missing: ") + ", ".join(missing) if missing else tr("all installed"), remedy)
    root = _root()
    yield root
    if root.remedy is None:
        lacks = list(kernel_facts(try_kernel()))
        if not missing and not any(fact.remedy for fact in lacks):  # without a package, some features are not tried
            yield MachineFact(tr("kernel"), tr("has all required features"))
        yield from lacks
    if root.remedy is None and "nftables" not in missing:
        yield firewall(lab, as_root(preflight.LIST_RULES, check=False).stdout)
    free_mb = preflight.megabytes_free(STATE)
    needed_mb = max(preflight.megabytes_needed(STATE, lab), preflight.SNAPSHOT_MEGABYTES)
    yield from room(disk_mb=free_mb, disk_mb_needed=needed_mb, memory_mb=_memory_mb(), lab_is_up=lab_is_up)
    images = [image.name for image in (STATE / "images").glob("[!.]*")] if (STATE / "images").is_dir() else []
    yield MachineFact(tr("image"), ", ".join(images) or tr("not built yet"), None if images else f"{program()} warmup")
    if images and not missing and root.remedy is None and not lab_is_up:  # a running lab shows that nodes start
        yield trial_node(max((STATE / "images" / name for name in images), key=lambda image: image.lstat().st_mtime))
    state, remedy = (tr("up"), None) if lab_is_up else (tr("not up"), command_hint("up", lab))
    yield MachineFact(f"lab {lab}", state, remedy)


def print_facts(lab: str, facts: list[MachineFact], *, as_json: bool) -> int:
    """Print the results of the checks, with commands that can be copied.

    Args:
        as_json: Whether to print JSON instead of a table.

    Returns:
        The exit status: 1 if something needs repair, otherwise 0.
    """
    if as_json:
        schemas.print_document(schemas.DoctorJson(lab=lab, machine=facts))
    else:
        _print(facts)
    return 1 if any(fact.remedy for fact in facts) else 0


def _print(facts: list[MachineFact]) -> None:
    subject_width = max(len(fact.subject) for fact in facts)
    finding_width = min(max(len(fact.found) for fact in facts), WIDEST_COLUMN)
    for fact in facts:
        mark = "→" if fact.remedy else "!" if isinstance(fact, Limitation) else "✓"
        print(f"{mark} {fact.subject:{subject_width}}  {fact.found:{finding_width}}  {fact.remedy or ''}".rstrip())


if __name__ == "__main__":
    sys.exit(print_facts(MAIN, list(examine_machine(MAIN, lab_is_up=False)), as_json="--json" in sys.argv))
