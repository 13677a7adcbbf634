"""Installs the Debian packages that some parts of the tests need, such as a browser or a container engine."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from ctypes.util import find_library

from labhelpers.lifecycle import apt

BROWSER = ("chromium-headless-shell", "python3-seccomp", "libatomic1")
"""tests/support/chromium needs seccomp, and Playwright's Node.js needs libatomic."""
SERVERS = ("openssh-server", "gpg", "gpg-agent")
PACKAGES = {
    "tests/standalone/static": ("shellcheck",),
    "tests/browser": BROWSER,
    "tests/browser/pages": ("poppler-utils",),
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
    print(apt.installing_text(missing), flush=True)
    if os.geteuid() != 0 and sys.stdin.isatty():
        subprocess.run(["sudo", "--validate"], check=False)
    apt.install(missing)


def _is_installed(package: str) -> bool:
    if package == "python3-seccomp":
        return subprocess.run(["/usr/bin/python3", "-c", "import seccomp"], capture_output=True).returncode == 0
    if package == "libatomic1":
        return find_library("atomic") is not None
    commands = {
        "chromium-headless-shell": os.environ.get("WORKSHOP_CHROMIUM"),
        "openssh-server": "sshd",
        "poppler-utils": "pdftotext",
    }
    return shutil.which(commands.get(package) or package) is not None
