"""Every incident is tried on real nodes, and healing can find its effect."""

from __future__ import annotations

import symtable
import textwrap
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules
from typing import get_args

from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.incidents import actions, catalogue
from labhelpers.incidents.actions import base
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.lab.nodes.topology import load_topology
from tests.lab.api import test_incidents, test_sites, test_slow_incidents
from tests.support.scripted_driver import ScriptedDriver


def test_every_incident_has_a_test_on_real_nodes() -> None:
    tests = [test for module in (test_incidents, test_sites, test_slow_incidents) for test in vars(module).values()]
    marks = [mark for test in tests for mark in getattr(test, "pytestmark", [])]
    tested_kinds = {kind for mark in marks if mark.args[:1] == ("kind",) for kind in mark.args[1]}
    assert tested_kinds == set(CATALOGUE)


def test_every_action_is_known_to_the_journal_and_to_healing() -> None:
    modules = (import_module(module.name) for module in iter_modules(actions.__path__, f"{actions.__name__}."))
    members = (member for module in modules for member in vars(module).values())
    classes = {member for member in members if isinstance(member, type) and hasattr(member, "inject")}
    assert classes == set(get_args(actions.Action))
    assert all("detection" in vars(action) for action in classes)
    kinds = [action.detection.kind for action in get_args(actions.Action) if action.detection]
    assert len(set(kinds)) == len(kinds) and all(kind.split() == [kind] for kind in kinds)


def recipe_blocks() -> list[str]:
    """The action, the entry of the catalogue and the test of the recipe "Add an incident"."""
    recipe = (clone_root() / "docs" / "contributing" / "incident.md").read_text(encoding="utf-8")
    return [textwrap.dedent(block.partition("```")[0]) for block in recipe.split("```python\n")[1:]]


def test_entry_and_test_in_the_contributors_recipe_use_names_that_exist() -> None:
    action, entry, test = recipe_blocks()
    action_names = dict(vars(base))
    exec(action, action_names)
    [spec] = eval(entry, {**vars(catalogue), "BlockPort": action_names["BlockPort"]})
    assert spec.action(load_topology("test-unit"), ("pg-3",)).node == "pg-3"
    [function] = symtable.symtable(test, "incident.md", "exec").get_children()[-1:]
    used_names = {symbol.get_name() for symbol in function.get_symbols() if symbol.is_global()}
    assert used_names
    assert used_names <= vars(test_incidents).keys()


def test_action_in_the_contributors_recipe_runs(tmp_path: Path) -> None:
    names, driver = dict(vars(base)), ScriptedDriver(tmp_path)
    exec(recipe_blocks()[0], names)
    action = names["BlockPort"]("pg-3")
    action.inject(driver, "")
    action.undo(driver, "")
    assert action.detection and len(driver.nodes.scripts_on("pg-3")) == 2
