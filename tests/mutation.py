"""Mutation testing of the modules that reach a verdict: ``python -m tests.mutation [--max-children N]``.

``[tool.mutmut]`` in ``pyproject.toml`` lists the modules and their tests. mutmut skips decorated functions, and many
verdicts are properties. So it runs on a copy in ``mutants/``, where ``@property`` is spelled ``name = property(name)``.

To read a surviving mutant afterwards: ``cd mutants``, then ``mutmut results`` and ``mutmut show NAME``.
"""

from __future__ import annotations

import ast
import os
import shutil
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).parents[1]
COPY = ROOT / "mutants"
MUTMUT = (sys.executable, "-m", "mutmut")
MINIMUM_PERCENT = 90
KILLED_STATUSES = ("killed", "timeout")
"""A mutant that no test covers counts as a survivor."""


def without_property_decorators(source: str) -> str:
    """The same module, with a call of ``property`` after each getter in place of the decorator."""
    lines = source.splitlines()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef) and list(map(ast.unparse, node.decorator_list)) == ["property"]:
            assert node.end_lineno is not None
            lines[node.decorator_list[0].lineno - 1] = ""
            lines[node.end_lineno - 1] += f"\n{' ' * node.col_offset}{node.name} = property({node.name})"
    return "\n".join(lines) + "\n"


def copy_project(module_paths: Sequence[str]) -> None:
    """Replace the previous copy, so that no result of an earlier run is reused."""
    shutil.rmtree(COPY, ignore_errors=True)
    for directory in ("labhelpers", "tests"):
        shutil.copytree(
            ROOT / directory, COPY / directory, ignore=shutil.ignore_patterns("__pycache__", "node_modules")
        )
    shutil.copy(ROOT / "pyproject.toml", COPY)
    for path in module_paths:
        source = (ROOT / path).read_text(encoding="utf-8")
        (COPY / path).write_text(without_property_decorators(source), encoding="utf-8")


def count_mutants() -> tuple[Counter[str], Counter[str]]:
    """The number of killed mutants and of all mutants, by the path of their module."""
    results = subprocess.check_output([*MUTMUT, "results", "--all", "true"], cwd=COPY, text=True)
    killed, total = Counter[str](), Counter[str]()
    for line in results.splitlines():
        mutant, _, status = line.strip().partition(": ")
        path = mutant.rpartition(".")[0].replace(".", "/") + ".py"
        total[path] += 1
        killed[path] += status in KILLED_STATUSES
    return killed, total


def main(arguments: Sequence[str]) -> int:
    """Pass the arguments to ``mutmut run`` and print the score of each module. Fails if one is below the minimum."""
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    module_paths = settings["tool"]["mutmut"]["only_mutate"]
    copy_project(module_paths)
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}  # pytest starts once for each mutant
    subprocess.run([*MUTMUT, "run", *arguments], cwd=COPY, env=environment, check=True)
    killed, total = count_mutants()
    rows = [(path, killed[path], total[path]) for path in module_paths] + [("total", killed.total(), total.total())]
    percentages = []
    for label, killed_count, total_count in rows:
        percentages.append(100 * killed_count / total_count if total_count else 0.0)
        print(f"{label:45} {killed_count:5} of {total_count:5} killed {percentages[-1]:6.1f} %")
    return 0 if min(percentages) >= MINIMUM_PERCENT else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
