"""Imports point down the layers only: ``pyproject.toml`` lists them."""

from __future__ import annotations

from pathlib import Path

from importlinter.cli import lint_imports

ROOT = Path(__file__).parents[2]


def test_a_part_imports_only_from_those_below_it() -> None:
    """The same as the command ``lint-imports``, which names each import that points up."""
    assert lint_imports(str(ROOT / "pyproject.toml"), no_cache=True, no_logo=True) == 0
