"""An ordinary run of all tests is one of two turns, which alternate by the day and are named by papermill's language.

Each chapter is executed in both turns, once. Papermill has the chapters whose work stays, because the wrong states need
all of it on one lab, and two more, so that both take about as long. nbval has the others, in the other language.

Slow tests that are marked ``by_turns`` run in one turn only. ``by_turns("fr")`` names it. Otherwise they are dealt out
alternately, so that each turn has some of every kind.
"""

from __future__ import annotations

import datetime
import itertools
import os

import pytest

from labhelpers.common.i18n import Language

TURN = "WORKSHOP_TEST_TURN"
"""The variable with papermill's language. Without it, each tool executes all chapters, and no test waits."""
BY_PAPERMILL = ("00", "01", "02", "03", "04", "05", "07", "08", "09", "10", "14", "16", "17")


def todays() -> Language:
    """Papermill's language, unless :data:`TURN` names one."""
    wanted = os.environ.get(TURN) or ("en" if datetime.date.today().day % 2 else "fr")
    return "fr" if wanted == "fr" else "en"


def papermills_language() -> Language:
    """In this part of the tests."""
    return "fr" if os.environ.get("WORKSHOP_TEST_PAPERMILL") == "fr" else "en"


def is_for(tool: str, name: str) -> bool:
    """Whether ``papermill`` or ``nbval`` executes the chapter whose name begins so."""
    return TURN not in os.environ or (name[:2] in BY_PAPERMILL) == (tool == "papermill")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if TURN not in os.environ:
        return
    dealt = itertools.cycle(("en", "fr"))
    marked = ((item, mark) for item in items if (mark := item.get_closest_marker("by_turns")))
    waiting = [item for item, mark in marked if (mark.args[0] if mark.args else next(dealt)) != todays()]
    config.hook.pytest_deselected(items=waiting)
    items[:] = [item for item in items if item not in waiting]
