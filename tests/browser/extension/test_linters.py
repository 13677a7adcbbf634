"""ESLint reports no problems in any script, and TypeScript with JupyterLab's own types none in the extension."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import labhelpers
from labhelpers.jupyter.settings import LABEXTENSIONS

TOOLS = Path(__file__).parent
PACKAGE = Path(labhelpers.__file__).parent


def run(*argv: str | Path, directory: Path) -> None:
    result = subprocess.run(argv, cwd=directory, capture_output=True, text=True, timeout=600, check=False)
    assert result.returncode == 0, f"{result.stdout}{result.stderr}"


@pytest.fixture(scope="module")
def programs() -> Path:
    """The folder of the locked tools, which are installed if the lock has changed."""
    lock, installed = (TOOLS / "package-lock.json").read_bytes(), TOOLS / "node_modules/installed-lock.json"
    if not installed.exists() or installed.read_bytes() != lock:
        run("npm", "ci", "--ignore-scripts", "--prefer-offline", directory=TOOLS)
        installed.write_bytes(lock)
    return TOOLS / "node_modules/.bin"


def test_eslint_passes(programs: Path) -> None:
    run(programs / "eslint", "--config", TOOLS / "eslint.config.js", "--max-warnings=0", directory=PACKAGE)


def test_typescript_passes(programs: Path) -> None:
    run(programs / "tsc", "--project", TOOLS, directory=LABEXTENSIONS)
