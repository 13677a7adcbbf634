"""The labs of a pytest session. It removes those that it created, and no other.

A lab that exists already belongs to a person or to another session, whatever its name.
"""

from __future__ import annotations

import os

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.host import as_root
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.list_labs import lab_names
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots

CHOSEN_LAB = "WORKSHOP_TEST_LAB"
"""The variable that names the lab to test on. The tests change that lab, and leave it there if it existed."""
KEEP_LABS = "WORKSHOP_KEEP_LABS"
"""Set this variable to keep all labs after the tests, for example to look into one that failed."""

_created: dict[str, str] = {}
"""The labs that this session creates, by the name that was asked for."""


def claim(name: str) -> str:
    """Reserve exactly this lab for tests that create and destroy it. Fails the test if the lab exists."""
    if name not in _created.values() and name in lab_names():
        pytest.fail(
            f"The lab {name} exists, and this test would destroy it. If you do not need it: "
            f"./workshop down --lab {name} --purge",
            pytrace=False,
        )
    return _created.setdefault(name, name)


def session_lab(name: str) -> str:
    """The lab to test on: :data:`CHOSEN_LAB`, else ``name`` (at most nine characters), numbered if it is taken."""
    if chosen_name := os.environ.get(CHOSEN_LAB):
        return chosen_name if chosen_name in lab_names() else claim(chosen_name)
    if name not in _created:
        candidates = [name, *(f"{name}-{number}" for number in range(2, 10))]
        free_name = next(filter(_reserve, candidates), None)
        _created[name] = free_name or pytest.fail(f"The labs {', '.join(candidates)} all exist. Remove one of them.")
    return _created[name]


def _reserve(name: str) -> bool:
    """Create the lab's directory. Of two sessions that try at the same time, only one succeeds."""
    directory = LabPaths(name).root
    as_root(["mkdir", "-p", str(directory.parent)])
    return as_root(["mkdir", str(directory)], check=False).returncode == 0


def pytest_sessionfinish() -> None:
    for name in _created.values():
        if os.environ.get(KEEP_LABS):
            print(f"\nThe lab {name} stays. To remove it: ./workshop down --lab {name} --purge")
            continue
        # Not purged, because that also removes the nodes' image when no other lab is left.
        for snapshot_name in {snapshot.name for snapshot in read_snapshots(LabPaths(name)) if snapshot.kind == "named"}:
            operations.delete(name, snapshot_name)
        destroy(name)
