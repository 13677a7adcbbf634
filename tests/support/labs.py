"""The labs of a pytest session. It removes those that it created, and no other.

A lab that exists already belongs to a person or to another session, whatever its name.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.host import as_root
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.labs import lab_names
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots

CHOSEN_LAB = "WORKSHOP_TEST_LAB"
"""The variable that names the lab to test on. The tests change that lab, and leave it there if it existed."""
KEEP_LABS = "WORKSHOP_KEEP_LABS"
"""Set this variable to keep all labs after the tests, for example to look into one that failed."""
SUDO = () if os.geteuid() == 0 else ("sudo", "-n")
"""What precedes a command that looks at a lab's nodes from outside."""

_claims: dict[str, socket.socket] = {}
"""The labs that this session creates, each with the lock that keeps other sessions from its name."""
_session_labs: dict[str, str] = {}


def claim(name: str) -> str:
    """Reserve exactly this lab until the session ends and removes it. Fails the test if the lab is somebody else's."""
    if name not in _claims and not _try_claim(name):
        pytest.fail(
            f"The lab {name} exists or belongs to another run of the tests, and this test would destroy it. "
            f"If nobody needs it: ./workshop down --lab {name} --purge",
            pytrace=False,
        )
    return name


@contextmanager
def claimed(name: str) -> Iterator[None]:
    """Reserve this lab as :func:`claim` does, but remove it and free its name when the block ends."""
    claim(name)
    yield
    _remove(name)


def session_lab(name: str) -> str:
    """The lab to test on: :data:`CHOSEN_LAB`, else ``name``, numbered if it is taken.

    ``name`` has at most nine characters, or seven if chapter 02 will derive its scratch lab's name from it.
    """
    if chosen_name := os.environ.get(CHOSEN_LAB):
        return chosen_name if chosen_name in lab_names() else claim(chosen_name)
    if name not in _session_labs:
        candidates = [name, *(f"{name}-{number}" for number in range(2, 10))]
        free_name = next(filter(_try_claim, candidates), None)
        _session_labs[name] = free_name or pytest.fail(f"The labs {', '.join(candidates)} all exist. Remove one.")
    return _session_labs[name]


def _try_claim(name: str) -> bool:
    # An abstract socket (unix(7)) is a lock that needs no file and no privileges, and ends with its process.
    lock = socket.socket(socket.AF_UNIX)
    try:
        lock.bind(f"\0patroni-workshop-tests:{name}")
        is_free = name not in lab_names()
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        is_free = False
    if is_free:
        _claims[name] = lock
    else:
        lock.close()
    return is_free


def _remove(name: str) -> None:
    # Not purged, because that also removes the nodes' image when no other lab is left.
    for snapshot_name in {snapshot.name for snapshot in read_snapshots(LabPaths(name)) if snapshot.kind == "named"}:
        operations.delete(name, snapshot_name)
    destroy(name)
    as_root(["rm", "-rf", "--one-file-system", str(LabPaths(name).root)])  # with the recordings that were kept
    _claims.pop(name).close()


@pytest.hookimpl(trylast=True)  # after Ctrl-C, pytest tears the fixtures down in this hook too
def pytest_sessionfinish() -> None:
    for name in list(_claims):
        if os.environ.get(KEEP_LABS):
            print(f"\nThe lab {name} stays. To remove it: ./workshop down --lab {name} --purge")
        else:
            _remove(name)
