"""The linters, the formatter and the type checker report no problems."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("tool", ["ruff check", "ruff format --check", pytest.param("mypy", marks=pytest.mark.slow)])
def test_linter_passes(tool: str) -> None:
    result = subprocess.run(
        [sys.executable, "-m", *tool.split()], cwd=ROOT, capture_output=True, text=True, timeout=600, check=False
    )
    assert result.returncode == 0, f"{tool}\n{result.stdout}{result.stderr}"


def is_shell_script(path: Path) -> bool:
    with path.open("rb") as file:
        return path.suffix == ".sh" or bool(re.match(rb"#!.*\b(ba)?sh\b", file.readline(80)))


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("shellcheck"), reason="./workshop test slow installs shellcheck")
def test_shellcheck_passes() -> None:
    names = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
    scripts = [name for name in names if (ROOT / name).is_file() and is_shell_script(ROOT / name)]
    assert "workshop" in scripts
    argv = ["shellcheck", "--severity=warning", *scripts]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{result.stdout}{result.stderr}"
