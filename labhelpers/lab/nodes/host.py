"""Runs commands as root on the machine that hosts the lab, and inspects the lab's network there."""

from __future__ import annotations

import getpass
import logging
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING

from labhelpers.common import suggested_commands
from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import LazyText
from labhelpers.common.waiting import Deadline, at_most

if TYPE_CHECKING:
    from labhelpers.lab.nodes.topology import Topology

NETWORK_DEVICES = Path("/sys/class/net")
ROUTES = Path("/proc/net/route")
SUDOERS_FILE = "/etc/sudoers.d/workshop"

TIME_IS_UP = (124, 137)
"""Exit statuses of ``timeout`` after it has terminated or killed its command."""

SUDO_REFUSED = re.compile(r"^(sudo: .*(password|authentication|terminal)|Sorry, user |\S+ is not in the sudoers)", re.M)

_COMMAND_FAILED = LazyText("`{command}` failed on this machine (exit status {exited}): {last}")
_COMMAND_TIMED_OUT = LazyText("`{said}` did not finish within {timeout:g} s on this machine. Check it: {doctor}")
_PROGRAM_MISSING = LazyText("This machine has no {program}. See what is missing: {doctor}")
_NEEDS_PASSWORD = LazyText("the lab needs root, and a notebook has no terminal for sudo's password.\n{choices}")
_CHOICES = LazyText(
    "Choose one of these. Each gives the course root on this machine.\n"
    "  Use the container: {container}\n"
    "  Run the course as root, now and later: {as_root}\n"
    "  Allow sudo without a password, for all your programs: {allow}\n"
    "    After the course, undo this: sudo rm {file}"
)

logger = logging.getLogger(__name__)


class RootCommandFailedError(HostError):
    """A command that ran as root on this machine failed.

    Attributes:
        exited: Its exit status.
        stderr: Its standard error.
    """

    def __init__(self, argv: Sequence[str], exited: int, stderr: str) -> None:
        self.exited, self.stderr = exited, stderr
        last_lines = " ".join(stderr.strip().splitlines()[-3:]) or "—"
        super().__init__(_COMMAND_FAILED.translate(command=" ".join(argv[:6]), exited=exited, last=last_lines))


class RootNeedsPasswordError(HostError):
    """This user can't become root without a password, and a notebook has no terminal to type one on.

    Attributes:
        choices: The ways to get a lab, one on each line, each ending with a command.
        as_root: The command that starts the course as root. It asks for the user's own password if the user may use
            ``sudo``, and otherwise for root's.
    """

    def __init__(self) -> None:
        rule = f"{user_name()} ALL=(ALL) NOPASSWD: ALL"
        start = f"{suggested_commands.program_path()} start"
        if shutil.which("sudo") and _may_use_sudo():
            self.as_root, allow = f"sudo {start}", f"echo '{rule}' | sudo tee {SUDOERS_FILE}"
        else:
            self.as_root = f"su -c {shlex.quote(start)}"
            allow = f"su - -c \"apt-get install -y sudo; echo '{rule}' >{SUDOERS_FILE}\""
        container = suggested_commands.container_command()
        self.choices = _CHOICES.translate(container=container, as_root=self.as_root, allow=allow, file=SUDOERS_FILE)
        super().__init__(_NEEDS_PASSWORD.translate(choices=self.choices))


def user_name() -> str:
    """Return this user's name or, in a container that has no account for the user, ``#UID`` as sudo writes it."""
    try:
        return getpass.getuser()
    except OSError:
        return f"#{os.getuid()}"


def _may_use_sudo() -> bool:
    """Ask ``sudo`` whether it has a rule for this user. It only asks for the password of those who have one."""
    answer = subprocess.run(["sudo", "-n", "-v"], capture_output=True, text=True, timeout=30, check=False, **as_child())
    return answer.returncode == 0 or "password is required" in answer.stderr


def root_argv(argv: Sequence[str]) -> list[str]:
    """Return the command line that runs a command as root.

    Returns:
        The same arguments if this process is root's; otherwise prefixed with ``sudo -n``.

    Raises:
        RootNeedsPasswordError: This user is not root, and ``sudo`` is not installed.
    """
    if os.geteuid() == 0:
        return list(argv)
    sudo = shutil.which("sudo")
    if sudo is None:
        raise RootNeedsPasswordError
    return [sudo, "-n", "--", *argv]


def require_root_without_terminal() -> None:
    """Check that a notebook's kernel can become root.

    The kernel has no terminal, so a password that was typed into the present terminal does not help.

    Raises:
        RootNeedsPasswordError: ``sudo`` is missing or requires a password.
    """
    if os.geteuid() == 0:
        return
    attempt = subprocess.run(
        root_argv(["true"]),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=30,
        check=False,
        start_new_session=True,
        **as_child(),
    )
    if attempt.returncode != 0:
        raise RootNeedsPasswordError


def require_sudo_did_not_refuse(exited: int | None, output: str) -> None:
    """Check that a command built by ``root_argv`` did not fail because of ``sudo``.

    Args:
        exited: The command's exit status, or None if it has none.
        output: Its output, including standard error.

    Raises:
        RootNeedsPasswordError: ``sudo`` asked for a password or refused this user.
    """
    if exited == 1 and os.geteuid() != 0 and SUDO_REFUSED.search(output):
        raise RootNeedsPasswordError


def _killable(argv: Sequence[str], timeout: float) -> list[str]:
    """Return the command line. sudo can't pass on SIGKILL, so ``timeout`` sends it, two seconds after a SIGTERM."""
    if os.geteuid() == 0:
        return list(argv)
    return root_argv(["timeout", "--foreground", "-k", "2", f"{at_most(timeout):g}", *argv])


def _communicate(process: subprocess.Popen[str], input: str | None, deadline: Deadline) -> tuple[str, str]:
    """Return a command's output. After the deadline, or at any other exception, end the command."""
    try:
        while not deadline.has_passed():
            with suppress(subprocess.TimeoutExpired):
                return process.communicate(input, deadline.remaining())
            input = None
        raise TimeoutError
    except BaseException:
        if os.geteuid() == 0:
            process.kill()
        elif process.poll() is None:
            subprocess.call(root_argv(["kill", str(process.pid)]), stderr=subprocess.DEVNULL, **as_child())
        raise


def as_root(
    argv: Sequence[str],
    *,
    input: str | None = None,
    output: IO[bytes] | None = None,
    timeout: float = 60,
    check: bool = True,
) -> subprocess.CompletedProcess[str]:
    """Run a command on this machine as root.

    Args:
        input: The text for its standard input.
        output: An open file for its standard output. It is not a path, because root must not open a file that other
            users may replace.
        timeout: Seconds that the command may take.
        check: Whether a non-zero exit status is an error.

    Raises:
        RootCommandFailedError: The command failed and ``check`` is set.
        HostError: This user can't become root, the program is missing, or the command timed out.
    """
    logger.debug("running %s as root", argv[0])
    deadline = Deadline(timeout)
    try:
        with subprocess.Popen(
            _killable(argv, timeout),
            stdin=subprocess.DEVNULL if input is None else subprocess.PIPE,
            stdout=output or subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
            **as_child(),
        ) as process:
            stdout, stderr = _communicate(process, input, deadline)
        if process.returncode in TIME_IS_UP and deadline.has_passed():
            raise TimeoutError
    except TimeoutError as error:
        summary, doctor = " ".join(argv[:6]), suggested_commands.command_hint("doctor")
        message = _COMMAND_TIMED_OUT.translate(said=summary, timeout=deadline.waited_seconds(), doctor=doctor)
        raise HostError(message) from error
    except FileNotFoundError as error:
        doctor = suggested_commands.command_hint("doctor")
        raise HostError(_PROGRAM_MISSING.translate(program=argv[0], doctor=doctor)) from error
    result = subprocess.CompletedProcess(argv, process.returncode, stdout, stderr)
    require_sudo_did_not_refuse(result.returncode, result.stderr)
    if check and result.returncode != 0:
        raise RootCommandFailedError(argv, result.returncode, result.stderr)
    return result


def bridge_is_up(topology: Topology) -> bool:
    """Check whether the lab's bridge exists.

    Without it, nothing may be sent to the lab's addresses, because a real network may use them.

    Returns:
        True if there is a bridge of that name.
    """
    return (NETWORK_DEVICES / topology.bridge / "bridge").is_dir()


def network_is_up(topology: Topology) -> bool:
    """Check whether the lab's network was brought up since this machine started.

    The bridge alone does not prove it: lxc-net creates the default lab's bridge at each boot. So this also looks for
    the route without an interface that ``lab/playbook/files/network.sh`` adds.

    Returns:
        True if both the bridge and the route exist.
    """
    subnet = int.from_bytes(topology.subnet.network_address.packed, sys.byteorder)
    routes = (line.split()[:2] for line in ROUTES.read_text(encoding="ascii").splitlines())
    return bridge_is_up(topology) and ["*", f"{subnet:08X}"] in routes


def bridge_is_unfinished(topology: Topology) -> bool:
    """Check whether an ``up`` was killed before ``network.sh`` had marked and renamed the bridge.

    Returns:
        True if the bridge exists under its temporary name.
    """
    return (NETWORK_DEVICES / f"{topology.prefix}-new").exists()


def bridge_is_ours(topology: Topology) -> bool:
    """Check whether the lab created its bridge.

    Another program's bridge of that name (lxc-net's) is used but never removed.

    Returns:
        True if the bridge exists and carries the lab's mark.
    """
    alias = NETWORK_DEVICES / topology.bridge / "ifalias"
    return alias.exists() and alias.read_text(encoding="utf-8").strip() == f"patroni-workshop:{topology.lab}"
