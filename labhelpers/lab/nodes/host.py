"""The machine that the lab runs on: runs commands as root and checks what the machine has."""

from __future__ import annotations

import getpass
import grp
import logging
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING

from labhelpers.common import command_hints
from labhelpers.common.child_environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr

if TYPE_CHECKING:
    from labhelpers.lab.nodes.topology import Topology

NETWORK_DEVICES = Path("/sys/class/net")
ROUTES = Path("/proc/net/route")

TIME_IS_UP = (124, 137)
"""Exit statuses of ``timeout`` after it has terminated or killed its command."""

SUDO_REFUSED = re.compile(r"^(sudo: .*(password|authentication|terminal)|Sorry, user |\S+ is not in the sudoers)", re.M)

logger = logging.getLogger(__name__)


class RootCommandFailedError(HostError):
    """A command that this machine runs as root failed; ``exited`` and ``stderr`` say how."""

    def __init__(self, argv: Sequence[str], exited: int, stderr: str) -> None:
        self.exited, self.stderr = exited, stderr
        last = " ".join(stderr.strip().splitlines()[-3:]) or "—"
        command = " ".join(argv[:6])
        super().__init__(
            tr(
                "`{command}` failed on this machine (exit status {exited}): {last}",
                command=command,
                exited=exited,
                last=last,
            )
        )


class RootNeedsPasswordError(HostError):
    """This user can't become root without a password, and a notebook has no terminal to type one on.

    ``remedy`` is for users who may use ``sudo`` with a password. Others need root's own password, once.
    """

    def __init__(self) -> None:
        user, file = getpass.getuser(), "/etc/sudoers.d/workshop"
        rule = f"{user} ALL=(ALL) NOPASSWD: ALL"
        self.remedy = (
            f"echo '{rule}' | sudo tee {file}"
            if shutil.which("sudo") and _may_use_sudo()
            else f"su - -c \"apt-get install -y sudo; echo '{rule}' >{file}\""
        )
        super().__init__(
            tr(
                "the lab starts its machines as root, and a notebook has no terminal to type a password on. "
                "Allow passwordless sudo for {user}: {remedy}\nAfter the course, undo this: sudo rm {file}",
                user=user,
                remedy=self.remedy,
                file=file,
            )
        )


def _may_use_sudo() -> bool:
    """Whether this user is in the group that may use ``sudo`` on Debian."""
    return any(group.gr_name == "sudo" and group.gr_gid in os.getgroups() for group in grp.getgrall())


def root_argv(argv: Sequence[str]) -> list[str]:
    """The command line that runs this command as root: unchanged for root, through ``sudo`` for others.

    Raises :class:`RootNeedsPasswordError` where there is neither.
    """
    if os.geteuid() == 0:
        return list(argv)
    sudo = shutil.which("sudo")
    if sudo is None:
        raise RootNeedsPasswordError
    return [sudo, "-n", "--", *argv]


def require_root_without_terminal() -> None:
    """Check that a notebook's kernel can become root. It has no terminal, so a password typed into this one does not
    help.

    Raises :class:`RootNeedsPasswordError`.
    """
    argv = root_argv(["true"])
    if argv == ["true"]:
        return
    asked = subprocess.run(
        argv, stdin=subprocess.DEVNULL, capture_output=True, start_new_session=True, timeout=30, check=False,
        **as_child(),
    )  # fmt: skip
    if asked.returncode != 0:
        raise RootNeedsPasswordError


def require_sudo_did_not_refuse(exited: int | None, said: str) -> None:
    """Raises :class:`RootNeedsPasswordError` where a command behind :func:`root_argv` ended so."""
    if exited == 1 and os.geteuid() != 0 and SUDO_REFUSED.search(said):
        raise RootNeedsPasswordError


def _bounded(argv: Sequence[str], timeout: float) -> tuple[list[str], float | None]:
    """The command and the time limit for ``subprocess``. It can't kill what sudo runs, so there ``timeout`` runs as
    root."""
    if os.geteuid() == 0:
        return list(argv), timeout
    return root_argv(["timeout", "--foreground", "-k", "2", f"{timeout:g}", *argv]), None


def as_root(
    argv: Sequence[str],
    *,
    input: str | None = None,
    output: IO[bytes] | None = None,
    timeout: float = 60,
    check: bool = True,
) -> subprocess.CompletedProcess[str]:
    """Run a command of this machine as root, bounded by ``timeout`` seconds.

    ``output``: the file for its standard output. Root must not open one by its name where other users may replace it.

    Raises :class:`RootCommandFailedError` where it fails and ``check`` is set, :class:`HostError` where nobody can
    become root or the time is up.
    """
    logger.debug("running %s as root", argv[0])
    command, bound = _bounded(argv, timeout)
    try:
        done = subprocess.run(
            command, input=input, stdin=None if input is not None else subprocess.DEVNULL,
            stdout=output or subprocess.PIPE, stderr=subprocess.PIPE, encoding="utf-8", errors="replace",
            timeout=bound, check=False, **as_child(),
        )  # fmt: skip
        if bound is None and done.returncode in TIME_IS_UP:
            raise subprocess.TimeoutExpired(command, timeout)
    except subprocess.TimeoutExpired as error:
        said, doctor = " ".join(argv[:6]), command_hints.command_hint("doctor")
        raise HostError(
            tr(
                "`{said}` did not finish within {timeout:g} s on this machine. Check it: {doctor}",
                said=said,
                timeout=timeout,
                doctor=doctor,
            )
        ) from error
    except PermissionError as error:
        if isinstance(error.__context__, KeyboardInterrupt):  # at Ctrl-C, subprocess tries to kill sudo
            raise error.__context__ from None
        raise
    except FileNotFoundError as error:
        doctor = command_hints.command_hint("doctor")
        raise HostError(
            tr("This machine has no {program}. See what is missing: {doctor}", program=argv[0], doctor=doctor)
        ) from error
    require_sudo_did_not_refuse(done.returncode, done.stderr)
    if check and done.returncode != 0:
        raise RootCommandFailedError(argv, done.returncode, done.stderr)
    return done


def bridge_is_up(topology: Topology) -> bool:
    """Whether the lab's bridge exists. Without it, nothing may be sent to the lab's addresses, because a real network
    may use them."""
    return (NETWORK_DEVICES / topology.bridge / "bridge").is_dir()


def network_is_up(topology: Topology) -> bool:
    """Whether the lab's network was brought up since this machine started.

    The bridge alone does not tell: lxc-net makes the default lab's at each boot. So this looks for the route that
    ``lab/playbook/files/network.sh`` adds, one without an interface.
    """
    subnet = int.from_bytes(topology.subnet.network_address.packed, sys.byteorder)
    routes = (line.split()[:2] for line in ROUTES.read_text(encoding="ascii").splitlines())
    return bridge_is_up(topology) and ["*", f"{subnet:08X}"] in routes


def bridge_is_unfinished(topology: Topology) -> bool:
    """Whether an ``up`` was killed before ``network.sh`` had given the bridge its mark and its name."""
    return (NETWORK_DEVICES / f"{topology.prefix}-new").exists()


def bridge_is_ours(topology: Topology) -> bool:
    """Whether the bridge exists and was created by the lab. Another one of that name (lxc-net's) is used but never
    removed."""
    alias = NETWORK_DEVICES / topology.bridge / "ifalias"
    return alias.exists() and alias.read_text(encoding="utf-8").strip() == f"patroni-workshop:{topology.lab}"
