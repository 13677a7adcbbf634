"""Puts Python for browsers (https://pyodide.org, MPL 2.0) into the book, with Patroni and the simulation."""

from __future__ import annotations

import zipfile
from importlib.metadata import files
from pathlib import Path

from labhelpers.common.child_environment import PACKAGE_PARENT
from labhelpers.trainer.npm import NpmPackage

PACKAGE = NpmPackage(
    "pyodide", "314.0.8", "74Wq1kXOC+CCEzAfxuRAO701nAcCMLjf8NrwvWpu8S41dVMXwXmLQ05dYB+F4e46AdnGo0oq7YHSVUpHsoarLQ=="
)
FILES = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm", "pyodide-lock.json", "python_stdlib.zip", "package.json")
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
    """Create the directory with Pyodide in it. Return False, and create nothing, if Pyodide cannot be downloaded."""
    contents = PACKAGE.read(*FILES)
    if contents is None:
        return False
    directory.mkdir()
    for name, content in contents.items():
        (directory / name).write_bytes(content)
    _pack(directory / "site.zip")
    return True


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
