"""Installs the Debian packages that some parts of the tests need, such as a browser or a container engine."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterable
from ctypes.util import find_library

from labhelpers.common.errors import LabError
from labhelpers.lifecycle.proxy import WITH_VARIABLES, encoded, proxy_variables

BROWSER = ("chromium-headless-shell", "python3-seccomp", "libatomic1", "npm")
"""tests/support/chromium needs seccomp, and Playwright's Node.js needs libatomic."""
SERVERS = ("openssh-server", "gpg", "gpg-agent")
PACKAGES = {
    "tests/standalone/static": ("shellcheck",),
    "tests/browser": BROWSER,
    "tests/lab": BROWSER,
    "tests/lab/lifecycle": SERVERS,
    "tests/machine": (*BROWSER, *SERVERS, "podman", "crun", "slirp4netns", "zstd", "curl"),
}


def install_for(paths: Iterable[str]) -> None:
    """Install what is missing for the tests in these folders or files. ``sudo`` may ask for a password."""
    packages = {
        package
        for path in paths
        for folder, names in PACKAGES.items()
        if path.startswith(folder) or folder.startswith(path.rstrip("/"))
        for package in names
    }
    if not (missing := sorted(package for package in packages if not _is_installed(package))):
        return
    print(f"Installing system packages: {' '.join(missing)}", flush=True)
    sudo = [] if os.geteuid() == 0 else ["sudo", "--"]
    argv = [*sudo, str(WITH_VARIABLES), str(WITH_VARIABLES.with_name("install-packages.sh")), "--update", *missing]
    result = subprocess.run(argv, input=encoded(proxy_variables()), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if result.returncode != 0:
        reason = result.stdout.decode(errors="replace").strip().rpartition("\n")[2]
        raise LabError(f"These tests need {' '.join(missing)}, which could not be installed: {reason}")


def _is_installed(package: str) -> bool:
    if package == "python3-seccomp":
        return subprocess.run(["/usr/bin/python3", "-c", "import seccomp"], capture_output=True).returncode == 0
    if package == "libatomic1":
        return find_library("atomic") is not None
    commands = {"chromium-headless-shell": os.environ.get("WORKSHOP_CHROMIUM"), "openssh-server": "sshd"}
    return shutil.which(commands.get(package) or package) is not None
