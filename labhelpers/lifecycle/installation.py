"""Installs what a clone's command needs: the ``.venv``, and the system's packages for a lab.

This module needs only Python's standard library.
"""

from __future__ import annotations

import fcntl
import os
import shlex
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from pathlib import Path

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.host import RootNeedsPasswordError, as_root, root_argv, user_name
from labhelpers.lab.playbook.files import host_packages
from labhelpers.lifecycle import apt, proxy
from labhelpers.lifecycle.requirements import missing_requirement
from labhelpers.lifecycle.venv import Venv, step

ROOT = Path(__file__).resolve().parents[2]
PLAYBOOK = host_packages.INSTALL.parents[1]
BUILD_IMAGE = '"$1" & while kill -0 $!; do kill -0 "$2" || kill $!; sleep 1; done'
"""Runs the script ``$1`` for as long as the process ``$2`` exists."""


def install(command: str, arguments: Sequence[str], fingerprint: str) -> None:
    """Install what a command line needs. ``simulate`` gets only its own lock, and no system package.

    Raises:
        HostError: This machine or this clone can't be used, or a step failed.
    """
    lock = ROOT / "labhelpers" / "requirements.lock"
    if command == "simulate":
        lock, stamp = lock.with_stem("requirements-simulate"), f"simulate {fingerprint}"
    else:
        stamp = fingerprint
        require_run_bits()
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


def require_run_bits() -> None:
    """Raise ``HostError`` unless the lab's scripts are executable: some programs unpack a ZIP file without that bit."""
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
