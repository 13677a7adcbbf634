"""A package's docstring has a line for each of its modules, and that of ``common/errors.py`` names each error."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import labhelpers

PACKAGE = Path(labhelpers.__file__).parent

MAPPED = [
    "challenges", "charts", "checks", "classroom", "cluster", "course", "diagnosis", "incidents", "lab", "magics",
    "nodes", "observe", "prediction", "rehearsal", "simulation", "shift", "snapshots", "support", "widgets",
]  # fmt: skip

LINE = re.compile(r"^([a-z]\w*) {2,}\S", re.M)
"""A module's name at the left edge, and after a gap what it is."""

FAMILY = "chNN"
"""One line for the modules that are named after a chapter."""


def named(package: Path) -> list[str]:
    docstring = ast.get_docstring(ast.parse((package / "__init__.py").read_text(encoding="utf-8")))
    return LINE.findall(docstring or "")


def modules(package: Path) -> set[str]:
    files = {path.stem for path in package.glob("*.py") if not path.stem.startswith("_")}
    packages = {path.parent.name for path in package.glob("*/__init__.py")}
    return {FAMILY if re.fullmatch(r"ch\d\d", name) else name for name in files | packages}


@pytest.mark.parametrize("name", MAPPED)
def test_map_names_each_module_once(name: str) -> None:
    assert sorted(named(PACKAGE / name)) == sorted(modules(PACKAGE / name))


def test_large_packages_have_a_map() -> None:
    large = {path.parent.name for path in PACKAGE.glob("*/__init__.py") if len(modules(path.parent)) > 5}
    assert large - set(MAPPED) == {"cli"}  # each of its modules is a command, listed in COMMANDS


def errors_in_the_code() -> set[tuple[str, str, str]]:
    """Every class derived from LabError, directly or not: its base, its folder, its name."""
    classes = [
        (base.id, path.relative_to(PACKAGE).parts[0], node.name)
        for path in PACKAGE.rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.ClassDef)
        for base in node.bases
        if isinstance(base, ast.Name)
    ]
    errors = {"LabError"}
    while more := {name for base, _, name in classes if base in errors} - errors:
        errors |= more
    return {each for each in classes if each[0] in errors}


def test_the_map_of_the_errors_names_each() -> None:
    drawn, base, folder = set(), "", ""
    for line in (
        ast.get_docstring(ast.parse((PACKAGE / "common/errors.py").read_text(encoding="utf-8"))) or ""
    ).splitlines():
        if heading := re.match(r"[A-Z]\w+(?=$|: )", line):
            base = heading[0]
        elif row := re.match(r" {4}(?:([a-z]+) +| {12})(\w.*)", line):
            folder = row[1] or folder
            drawn |= {(base, folder, name) for name in row[2].split()}
    assert drawn == errors_in_the_code()
