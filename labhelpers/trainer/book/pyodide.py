"""Puts Python for browsers (https://pyodide.org, MPL 2.0) into the book, with Patroni and the simulation.

Pyodide is published as an npm package. npm fetches it, because it knows a site's registry and keeps a copy.
"""

from __future__ import annotations

import base64
import hashlib
import shutil
import subprocess
import tarfile
import tempfile
import zipfile
from importlib.metadata import files
from pathlib import Path

from labhelpers.common.child_environment import PACKAGE_PARENT, for_kernel

PACKAGE = "pyodide@314.0.8"
SHA512 = "74Wq1kXOC+CCEzAfxuRAO701nAcCMLjf8NrwvWpu8S41dVMXwXmLQ05dYB+F4e46AdnGo0oq7YHSVUpHsoarLQ=="
"""``npm view pyodide@314.0.8 dist.integrity``"""
FILES = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm", "pyodide-lock.json", "python_stdlib.zip", "package.json")
FETCH_SECONDS = 120
THEIRS = ("patroni", "python-etcd", "urllib3", "dnspython", "python-dateutil", "six", "pyyaml")
OURS = (
    "__init__.py",
    "common/*.py",
    "incidents/prediction/*.py",
    "lab/cluster_state.py",
    "locale/*/*/*.mo",
    "simulation/*.py",
    "simulation/engine/*.py",
    "trainer/book/simulator_backend.py",
)
"""Without ``incidents/__init__.py``, which imports the libraries of a real lab: there it is a namespace package."""
IN_BROWSER = Path(__file__).with_name("in_browser")
"""Modules that only Pyodide imports."""


def put_into(directory: Path) -> bool:
    """Make that directory. False, and nothing is made, if npm is missing or can't fetch the right package."""
    with tempfile.TemporaryDirectory() as temporary:
        fetched = _fetch(Path(temporary))
        if fetched is None:
            return False
        directory.mkdir()
        with tarfile.open(fetched) as archive:
            for name in FILES:
                member = archive.extractfile(f"package/{name}")
                assert member is not None
                (directory / name).write_bytes(member.read())
    _pack(directory / "site.zip")
    return True


def _fetch(directory: Path) -> Path | None:
    npm = shutil.which("npm")
    if npm is None:
        return None
    argv = [npm, "pack", "--prefer-offline", "--ignore-scripts", "--fetch-retries=0", PACKAGE]
    try:
        # The person's own variables tell npm the way to its registry; the hash says whether the package is right.
        subprocess.run(argv, cwd=directory, env=for_kernel(), capture_output=True, timeout=FETCH_SECONDS, check=True)
    except subprocess.SubprocessError:
        return None
    wanted = base64.b64decode(SHA512)
    return next(
        (path for path in directory.glob("*.tgz") if hashlib.sha512(path.read_bytes()).digest() == wanted), None
    )


def _pack(path: Path) -> None:
    """The modules that a simulation imports, with their licences."""
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as site:
        for file in (file for name in THEIRS for file in files(name) or ()):
            if file.suffix == ".py" or file.name.startswith("LICENSE"):
                site.write(file.locate(), str(file))
        for own in (own for pattern in OURS for own in PACKAGE_PARENT.glob(f"labhelpers/{pattern}")):
            site.write(own, own.relative_to(PACKAGE_PARENT))
        for own in IN_BROWSER.glob("*.py"):
            site.write(own, own.name)
