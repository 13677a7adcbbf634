"""Creates or updates a clone's ``.venv`` from a lock. This module needs only Python's standard library.

**Invariant.** Only an environment that this module created is ever removed: the user may have installed other packages
in one of their own.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from labhelpers.common.environment import C_LOCALE
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.lifecycle.apt import failure_cause

IS_SUPPORTED = "import sys; sys.exit(not (3, 13) <= sys.version_info[:2] <= (3, 15))"
CHANGES_PACKAGES = re.compile(r"^(Installing collected packages|Prepared |Uninstalled |error: Failed to install)", re.M)
"""uv and pip download all packages before they print this, so a failed download leaves the environment intact."""


def step[T](title: str, work: Callable[[], T]) -> T:
    """Return a function's result, and print a line with its title and its seconds, which count up on a terminal."""
    print(f"{title} … ", end="", file=sys.stderr, flush=True)
    started = time.monotonic()
    with ThreadPoolExecutor(max_workers=1) as pool:
        future = pool.submit(work)
        try:
            while wait([future], timeout=1).not_done:
                if sys.stderr.isatty():
                    print(f"\0337{time.monotonic() - started:.0f} s\0338", end="", file=sys.stderr, flush=True)
        finally:
            print(f"{time.monotonic() - started:.0f} s", file=sys.stderr, flush=True)
    return future.result()


class Venv:
    """The Python environment of a clone.

    Attributes:
        path: Its directory, which may be a link.
        python: Its interpreter.
    """

    def __init__(self, clone: Path) -> None:
        self.path = clone / ".venv"
        self.python = self.path / "bin" / "python"
        self._clone = clone
        self._log = clone / ".venv.log"
        self._created = self.path / ".workshop-created"
        self._unfinished = self.path / ".workshop-unfinished"
        self._place = self.path / ".workshop-place"
        self._stamp = self.path / ".workshop-stamp"

    def has_pip(self) -> bool:
        """Return whether pip runs. An upgrade of Debian to a newer Python leaves an environment without packages."""
        return self._runs("-m", "pip", "--version")

    def has_stamp(self, fingerprint: str) -> bool:
        """Return whether ``install`` has finished with this fingerprint, and Python is the same."""
        is_complete = self._stamp.exists() and not self._unfinished.exists() and (self.path / "bin/workshop").exists()
        return is_complete and self.python.exists() and self._stamp.read_bytes() == self._stamp_text(fingerprint)

    def has_wrong_python(self) -> bool:
        """Return whether ``WORKSHOP_PYTHON`` has chosen this process's Python, and the environment has another."""
        is_same = f"import sys; sys.exit(sys.version != {sys.version!r})"
        return bool(os.environ.get("WORKSHOP_PYTHON")) and self.python.exists() and not self._runs("-c", is_same)

    def remove_if_unusable(self) -> None:
        """Remove an environment that is incomplete, has lost its packages, has moved, or has the wrong Python or none.

        Raises:
            HostError: It is unusable, and may be the user's own.
        """
        if self._created.exists() and not self.path.is_symlink():
            if self._unfinished.exists() or self.has_wrong_python() or not self._is_usable():
                shutil.rmtree(self.path)
        elif not self._is_absent() and not self._is_usable():
            message = tr(
                "{path} is not a working environment of Python 3.13 to 3.15, and may be your own. Remove or rename "
                "that folder, and run the command again.",
                path=self.path,
            )
            raise HostError(message)
        elif self.has_wrong_python():
            message = tr(
                "{path} has another Python than WORKSHOP_PYTHON, and may be your own. Remove or rename that folder, or "
                "unset the variable.",
                path=self.path,
            )
            raise HostError(message)

    def install(self, lock: Path, fingerprint: str) -> None:
        """Create the environment if necessary, and install a lock's packages and the clone.

        Args:
            fingerprint: What the launcher expects in the stamp.

        Raises:
            HostError: A step failed; the message has the cause, and names the log.
        """
        self._log.unlink(missing_ok=True)
        self._log.touch(0o600)  # a program may quote a password from the user's settings
        if self._is_absent():
            self.path.mkdir(exist_ok=True)
            self._created.touch()
        self._unfinished.touch()
        if not self.has_pip():
            create = (sys.executable, "-I", "-m", "venv", self.path)
            argv = create if self._created.exists() else (self.python, "-I", "-m", "ensurepip")
            if output := step(tr("Making the Python environment"), lambda: self._failure_of(*argv)):
                raise self._error(tr("the Python environment could not be made"), f"python -m {argv[3]}", output)
        self._install_locked(lock)
        options = ("--no-index", "--editable", self._clone)
        if output := step(tr("Installing the workshop itself"), lambda: self._pip_failure(*options)):
            raise self._error(tr("the workshop's own package could not be installed"), "pip", output)
        self._place.write_bytes(bytes(self._clone) + b"\n")
        self._stamp.write_bytes(self._stamp_text(fingerprint))
        self._unfinished.unlink()

    def _install_locked(self, lock: Path) -> None:
        entries = {entry.partition("==")[0]: entry for entry in lock_entries(lock)}
        packages = [entry for entry in lock_entries(lock) if not entry.startswith("uv==")]
        if "uv" in entries:  # if the index lacks it, pip installs the other packages, which takes five times as long
            step(tr("Installing uv"), lambda: self._hashed_failure(entries["uv"]))
        output = step(
            tr("Installing {count} Python packages", count=len(packages)),
            # setuptools comes first, because it builds the packages that have no wheel.
            lambda: self._hashed_failure(entries.get("setuptools", "")) or self._hashed_failure(*packages),
        )
        if output:
            if self._stamp.exists() and not CHANGES_PACKAGES.search(output):
                self._unfinished.unlink()
            raise self._error(tr("the Python packages could not be installed"), "pip", output)

    def _hashed_failure(self, *entries: str) -> str | None:
        requirements = self.path / "packages.txt"
        requirements.write_text("".join(entries), encoding="utf-8")
        return self._pip_failure("--require-hashes", "-r", requirements)

    def _pip_failure(self, *options: str | Path) -> str | None:
        # An isolated build would download its tools, which are then neither pinned nor hashed.
        installer = (self.python, "-P", "-s", "-B", "-m", "labhelpers.lifecycle.python_packages")
        return self._failure_of(*installer, "--no-deps", "--no-build-isolation", *options)

    def _failure_of(self, *argv: str | Path) -> str | None:
        """Run a command with its output in the log. Return that output if the command failed."""
        environment = os.environ | C_LOCALE | {"PYTHONPATH": str(self._clone), "PYTHONSAFEPATH": "1"}
        with self._log.open("a+", encoding="utf-8", errors="replace") as log:
            start = log.tell()
            print("==", time.ctime(), *argv, file=log, flush=True)
            status = subprocess.call(
                argv, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, close_fds=False
            )
            log.seek(start)
            return log.read() if status else None

    def _error(self, problem: str, program: str, output: str) -> HostError:
        last_line = output.splitlines()[-1]
        is_about_proxy = "# = %23" in last_line  # a ProxyAddressError about pip's settings
        cause = last_line.removesuffix(".") if is_about_proxy else failure_cause(program, output)
        return HostError(tr("{problem}: {cause}. The log: {log}", problem=problem, cause=cause, log=self._log))

    def _stamp_text(self, fingerprint: str) -> bytes:
        return os.fsencode(f"{fingerprint} {self.python.resolve()}\n")

    def _is_absent(self) -> bool:
        """An empty folder, or a link to one, is free for a new environment too."""
        return not os.path.lexists(self.path) or (self.path.is_dir() and not any(self.path.iterdir()))

    def _is_usable(self) -> bool:
        is_in_place = self._place.exists() and self._place.read_bytes() == bytes(self._clone) + b"\n"
        return self._runs("-c", IS_SUPPORTED) and (not self._stamp.exists() or (is_in_place and self.has_pip()))

    def _runs(self, *arguments: str) -> bool:
        argv = [str(self.python), "-I", *arguments]  # isolated, so the variables only help it to start
        return (
            os.access(self.python, os.X_OK)
            and subprocess.run(argv, capture_output=True, env=os.environ).returncode == 0
        )


def lock_entries(lock: Path) -> list[str]:
    """Return the lines of each package in a lock: its version and its hashes."""
    return re.findall(r"^[a-z].*\n(?:\s.*\n)*", lock.read_text(encoding="utf-8"), re.MULTILINE)
