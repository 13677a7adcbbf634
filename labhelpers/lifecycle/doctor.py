"""Checks this machine for the lab, and names the command that repairs each problem.

This module needs only Python's standard library: ``./workshop doctor`` answers before anything is installed, and the
set-up asks it first whether this user can become root.
"""

from __future__ import annotations

import os
import platform
import shlex
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common import json_output
from labhelpers.common.command_hints import MAIN, command_hint, program
from labhelpers.common.i18n import tr
from labhelpers.common.logs import log_file
from labhelpers.common.paths import STATE
from labhelpers.lab.nodes.host import RootNeedsPasswordError, as_root, require_root_without_terminal
from labhelpers.lab.playbook.files import kernel, preflight

MEMORY_MB_NEEDED = 2000
"""Enough for seven nodes at the end of the course, JupyterLab and a browser."""

COMMANDS = {
    "lxc-start": "lxc", "newuidmap": "uidmap", "mmdebstrap": "mmdebstrap", "nft": "nftables", "ip": "iproute2",
    "ssh": "openssh-client", "ssh-keygen": "openssh-client",
}  # fmt: skip
"""Each command that the lab needs, and its Debian package."""


@dataclass(frozen=True, slots=True)
class MachineFact:
    """The result of one check. ``remedy`` is the command that repairs the problem, ``None`` if there is none."""

    subject: str
    found: str
    remedy: str | None = None


def _memory_mb() -> int:
    for line in Path("/proc/meminfo").read_text(encoding="ascii").splitlines():
        if line.startswith("MemAvailable:"):
            return int(line.split()[1]) * 1024 // 1_000_000
    return 0


def room(*, disk_mb: int, disk_mb_needed: int, memory_mb: int, lab_is_up: bool) -> Iterator[MachineFact]:
    """Check disk and memory. A running lab already has its memory, so free memory is not checked then."""
    yield MachineFact(
        tr("disk"),
        tr("{disk_mb} MB free", disk_mb=disk_mb),
        None if disk_mb >= disk_mb_needed else f"df -h {STATE.parent}   # {disk_mb_needed} MB",
    )
    enough = lab_is_up or memory_mb >= MEMORY_MB_NEEDED
    yield MachineFact(
        tr("memory"),
        tr("{memory_mb} MB free", memory_mb=memory_mb),
        None if enough else f"free -m   # {MEMORY_MB_NEEDED} MB",
    )


def _root() -> MachineFact:
    try:
        require_root_without_terminal()
    except RootNeedsPasswordError as problem:
        return MachineFact("root", tr("not without a password"), problem.remedy)
    return MachineFact("root", tr("yes"))


def firewall(lab: str, listing: str, devices: Path = preflight.NETWORK_DEVICES) -> MachineFact:
    """Check whether the firewall lets traffic between the nodes through. ``listing``: nftables' rules, as JSON.

    A firewall that was reloaded while the lab is up has lost the lab's rules.
    """
    subject = tr("firewall")
    shut = preflight.dropping_chains(preflight.rules_in(listing), lab)
    if not shut:
        return MachineFact(subject, tr("lets the nodes through"))
    where = ", ".join(" ".join(place) for place in shut)
    aliases = (device / "ifalias" for device in devices.iterdir())
    bridge = next((path.parent.name for path in aliases if path.exists()
                   and path.read_text(encoding="utf-8").strip() == preflight.MARK + lab), None)  # fmt: skip
    if bridge is None:
        return MachineFact(subject, tr("{where} drops; the lab adds its own rule there", where=where))
    rules = [rule for place in shut for rule in preflight.accept_rules(place, bridge, lab)]
    return MachineFact(
        subject,
        tr("{where} cuts the nodes off from each other", where=where),
        " && ".join(f"sudo {shlex.join(rule)}" for rule in rules),
    )


def kernel_facts(said: str) -> Iterator[MachineFact]:
    """What the kernel lacks, and which incidents fail without it. ``said``: what ``try-kernel.sh`` printed."""
    for feature, reason in kernel.missing(said):
        what, incidents = f"{feature.title} ({reason})", ", ".join(feature.incidents)
        found = (
            tr("lacks {what}; these incidents fail: {incidents}", what=what, incidents=incidents)
            if incidents
            else tr("lacks {what}; no lab runs without it", what=what)
        )
        yield MachineFact(tr("kernel"), found, feature.remedy)


def examine_machine(lab: str, *, lab_is_up: bool) -> Iterator[MachineFact]:
    """Run all checks of this machine."""
    yield MachineFact(tr("system"), f"{platform.system()} {platform.release()}, Python {platform.python_version()}")
    yield MachineFact(tr("log file"), str(log_file() or tr("none; use --debug")))
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    missing = sorted({package for command, package in COMMANDS.items() if not shutil.which(command, path=path)})
    yield MachineFact(
        tr("packages"),
        tr("missing: ") + ", ".join(missing) if missing else tr("all there"),
        f"sudo apt install --no-install-recommends {' '.join(missing)}" if missing else None,
    )
    root = _root()
    yield root
    if root.remedy is None:
        lacking = list(kernel_facts(as_root(["env", f"STATE={STATE}", str(kernel.TRY)]).stdout))
        yield from lacking
        if not lacking and not missing:  # without a package, some features are not tried
            yield MachineFact(tr("kernel"), tr("has all that the lab uses"))
    if root.remedy is None and "nftables" not in missing:
        yield firewall(lab, as_root(preflight.LIST_RULES, check=False).stdout)
    yield from room(
        disk_mb=preflight.megabytes_free(STATE),
        disk_mb_needed=max(preflight.megabytes_needed(STATE, lab), preflight.SNAPSHOT_MEGABYTES),
        memory_mb=_memory_mb(), lab_is_up=lab_is_up,
    )  # fmt: skip
    images = [each.name for each in (STATE / "images").glob("[!.]*")] if (STATE / "images").is_dir() else []
    yield MachineFact(tr("image"), ", ".join(images) or tr("not built yet"), None if images else f"{program()} warmup")
    yield MachineFact(
        f"lab {lab}", tr("up") if lab_is_up else tr("not up"), None if lab_is_up else command_hint("up", lab)
    )


def tell(lab: str, found: list[MachineFact], *, as_json: bool) -> int:
    """Print the findings, with commands that can be copied. Returns the exit status: 1 if something needs repair."""
    if as_json:
        json_output.print_document(json_output.DoctorJson(lab=lab, machine=found))
    else:
        _print(found)
    return 1 if any(each.remedy for each in found) else 0


def _print(found: list[MachineFact]) -> None:
    subjects = max(len(each.subject) for each in found)
    sights = max(len(each.found) for each in found)
    for each in found:
        mark = "→" if each.remedy else "✓"
        print(f"{mark} {each.subject:{subjects}}  {each.found:{sights}}  {each.remedy or ''}".rstrip())


def main(argv: list[str]) -> int:
    """``python -m labhelpers.lifecycle.doctor [--json]``; with ``root``, it only says whether this user can become
    root."""
    if argv != ["root"]:
        return tell(MAIN, list(examine_machine(MAIN, lab_is_up=False)), as_json=argv == ["--json"])
    try:
        require_root_without_terminal()
    except RootNeedsPasswordError as problem:
        print(f"workshop: {problem}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
