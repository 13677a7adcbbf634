"""What ``./workshop`` does while a clone's ``.venv`` is missing or outdated: makes it, and then runs the command.

``--help`` and ``doctor`` install nothing, and ``simulate`` installs only its own lock, without root. This module needs
only Python's standard library.
"""

from __future__ import annotations

import fcntl
import os
import shlex
import signal
import subprocess
import sys
import tomllib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from pathlib import Path

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError, LabError
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import MAIN
from labhelpers.lab.nodes.host import RootNeedsPasswordError, as_root, root_argv, user_name
from labhelpers.lab.playbook.files import host_packages
from labhelpers.lifecycle import apt, doctor, proxy
from labhelpers.lifecycle.requirements import missing_requirement
from labhelpers.lifecycle.venv import Venv, step

ROOT = Path(__file__).resolve().parents[2]
PLAYBOOK = host_packages.INSTALL.parents[1]
BUILD_IMAGE = '"$1" & while kill -0 $!; do kill -0 "$2" || kill $!; sleep 1; done'
"""Runs the script ``$1`` for as long as the process ``$2`` exists."""


def main(fingerprint: str, is_question: str, command: str, *arguments: str) -> None:
    """Answer a question, or install and run the real command. This does not return.

    Args:
        fingerprint: Identifies what the environment is made from.
        is_question: Not empty for a command line that must install nothing.
        command: The subcommand, or an option in its place.
        *arguments: The user's whole command line.
    """
    sys.stdout.reconfigure(errors="replace")  # type: ignore[union-attr]
    try:
        if is_question:
            sys.exit(_answer(command, arguments))
        proxy.inherit_from_sudo()
        proxy.apt_proxies(as_root=False)
        _install(command, arguments, fingerprint)
    except LabError as error:
        sys.exit(f"workshop: {error}")
    except OSError as error:
        sys.exit("workshop: " + tr("{file} can't be read or written: {reason}.", file=ROOT, reason=error.strerror))
    except KeyboardInterrupt:
        print("workshop:", tr("interrupted. Run the command again to continue."), file=sys.stderr)
        sys.exit(128 + signal.SIGINT)
    program = str(ROOT / ".venv/bin/workshop")
    os.execv(program, [program, *arguments])


def _answer(command: str, arguments: Sequence[str]) -> int:
    if os.environ.get("_WORKSHOP_COMPLETE"):
        return 1  # the user's shell would evaluate our output as its completion script
    if command == "doctor" and not {"-h", "--help"} & set(arguments):
        _require_run_bits()
        facts = list(doctor.examine_machine(MAIN, lab_is_up=False))
        return doctor.print_facts(MAIN, facts, as_json="--json" in arguments)
    if command == "--version":
        print("workshop", tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"])
        return 0
    help_text = tr(
        "Start here:\n"
        "  ./workshop start          Build the lab and open the course in JupyterLab.\n"
        "  ./workshop doctor         Check this machine; nothing is installed.\n"
        "  ./workshop simulate FILE  Simulate faults in your own Patroni cluster.\n"
        "  ./workshop test           Run the tests.\n\n"
        "Options of start: --language en|fr (by default the browser's), --no-browser,\n"
        "--port NUMBER, --postgres VERSION, --lab NAME.\n\n"
        "The first command installs what it needs. After ./workshop start, --help lists\n"
        "all commands and their options. See also README.md."
    )
    print(tr("A course on PostgreSQL high availability, on a real cluster."), help_text, sep="\n\n")
    return 0


def _install(command: str, arguments: Sequence[str], fingerprint: str) -> None:
    lock = ROOT / "labhelpers" / "requirements.lock"
    if command == "simulate":
        lock, stamp = lock.with_stem("requirements-simulate"), f"simulate {fingerprint}"
    else:
        stamp = fingerprint
        _require_run_bits()
    wants_lab = command in ("start", "up", "warmup", "run", "test") and tuple(arguments[:2]) != ("test", "fast")
    missing = missing_requirement() if wants_lab else None
    if missing and command in ("up", "warmup"):
        raise HostError(str(missing))
    if not os.access(ROOT, os.W_OK):
        message = tr(
            "{clone} is not writable for {user}, so .venv cannot be created. Clone the course into a directory that "
            "you own.",
            clone=ROOT,
            user=user_name(),
        )
        raise HostError(message)
    venv = Venv(ROOT)
    with (ROOT / ".venv.lock").open("w") as lock_file, ThreadPoolExecutor(max_workers=1) as background:
        try:
            fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print("workshop:", tr("another ./workshop is setting up this clone; waiting for it …"), file=sys.stderr)
            fcntl.flock(lock_file, fcntl.LOCK_EX)
        os.set_inheritable(lock_file.fileno(), True)  # if this process is killed, pip continues
        if (venv.has_stamp(stamp) or venv.has_stamp(fingerprint)) and not venv.has_wrong_python():
            return
        venv.remove_if_unusable()
        if not find_spec("ensurepip") and not venv.has_pip():
            _install_venv_module(command)
        # The real command would do this afterwards. Beside the downloads, the lab is up sooner.
        packages = host_packages.missing() if wants_lab and not missing else []
        preparation = background.submit(_prepare_lab, packages, arguments) if packages else None
        venv.install(lock, stamp)
        if preparation:
            step(apt.installing_text(packages), preparation.result)


def _require_run_bits() -> None:
    """Some programs unpack a ZIP file without the permission to execute."""
    if not all(os.access(script, os.X_OK) for script in PLAYBOOK.rglob("*.sh")):
        command = f"find {shlex.quote(str(ROOT))} -name '*.sh' -exec chmod +x {{}} +"
        raise HostError(tr("the lab's scripts are not executable. Type: {command}", command=command))


def _install_venv_module(command: str) -> None:
    package = "python{}.{}-venv".format(*sys.version_info)  # python3-venv serves only the system's default Python
    if command == "simulate":  # this may be a production server
        message = tr(
            "simulate needs {package}, and installs no system package itself. Type: {command}",
            package=package,
            command=f"sudo apt-get update && sudo apt-get install {package}",
        )
        raise HostError(message)
    try:
        if os.geteuid() and sys.stdin.isatty() and sys.stderr.isatty():
            subprocess.run([root_argv([])[0], "--validate"], check=False, **as_child())
        as_root(["true"])
    except RootNeedsPasswordError:
        message = tr(
            "{package} must be installed, and {user} can't become root. As root: apt-get install {package}",
            package=package,
            user=user_name(),
        )
        raise HostError(message) from None
    step(apt.installing_text([package]), lambda: apt.install([package]))


def _prepare_lab(packages: Sequence[str], arguments: Sequence[str]) -> None:
    """Install the lab's packages, and begin the default image. The real command waits for it, and reports any error."""
    apt.install(packages)
    has_settings = any(os.environ.get(name) for name in ("WORKSHOP_POSTGRES", "WORKSHOP_APT_OPTIONS", "WORKSHOP_STATE"))
    is_part_of_tests = arguments[0] == "test" and set(arguments) - {"test", "--require-lab"}
    if has_settings or is_part_of_tests or any(argument.startswith("--postgres") for argument in arguments):
        return
    argv = [proxy.WITH_VARIABLES, "sh", "-c", BUILD_IMAGE, "image", PLAYBOOK / "warmup.sh", os.getpid()]
    null = subprocess.DEVNULL
    build = subprocess.Popen(
        root_argv([*map(str, argv)]), stdin=subprocess.PIPE, stdout=null, stderr=null, **as_child()
    )
    assert build.stdin
    with build.stdin as stdin:
        stdin.write(proxy.encoded(proxy.proxy_variables()))
