"""Judges what ``heal`` has done. It shares no code with the diagnosis: it reads the data that ``heal`` has kept."""

from __future__ import annotations

import re

from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import inside, sql
from tests.support.instance import BIN, DATA
from tests.support.this_machine import workshop

Copy = tuple[str, str]
"""The node and the path of the data that a member had before it was rebuilt."""


def kept_copies(lab: Lab) -> set[Copy]:
    return {
        (node, path)
        for node in lab.topology.postgres
        for path in inside(lab, node, f"compgen -G '{DATA}.diverged-*'").stdout.split()
    }


def needless_rebuilds(lab: Lab, earlier_copies: set[Copy]) -> list[str]:
    """List the new copies whose data is in the leader's history.

    Timeline numbers decide, which is enough where only Patroni promotes: it never uses a number twice.
    """
    [leader] = [node for node in lab.topology.postgres if sql(lab, node, "select pg_is_in_recovery()") == "f"]
    timeline = sql(lab, leader, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    history = inside(lab, leader, f"cat {DATA}/pg_wal/{timeline}.history").stdout
    ends = {int(number): _bytes(end) for number, end in re.findall(r"^(\d+)\s+(\S+)", history, re.MULTILINE)}
    ends[int(timeline, 16)] = _bytes(sql(lab, leader, "select pg_current_wal_insert_lsn()"))
    return [
        f"{node} was rebuilt, but {path} had not diverged"
        for node, path in sorted(kept_copies(lab) - earlier_copies)
        if all(position <= ends.get(number, -1) for number, position in _reached(lab, node, path))
    ]


def _reached(lab: Lab, node: str, path: str) -> list[tuple[int, int]]:
    """Return the timelines and positions that the data has passed. A checkpoint's record lies after its location."""
    output = inside(lab, node, f"LC_ALL=C {BIN}/pg_controldata {path}").stdout
    control = dict(re.findall(r"^(.+?): +(.*)$", output, re.MULTILINE))
    checkpoint = int(control["Latest checkpoint's TimeLineID"]), _bytes(control["Latest checkpoint location"]) + 1
    replay = int(control["Min recovery ending loc's timeline"]), _bytes(control["Minimum recovery ending location"])
    return [checkpoint, replay] if replay[0] else [checkpoint]


def _bytes(lsn: str) -> int:
    high, low = lsn.split("/")
    return int(high, 16) << 32 | int(low, 16)


def complaints_of_status(lab: Lab) -> list[str]:
    """Return what ``workshop status`` prints below its last table, and its exit status unless that is 0."""
    status = workshop("status", "--lab", lab.name)
    text = re.split(r"└[─┴]+┘", status.stdout)[-1].strip()
    return [*text.splitlines(), *([f"status exits with {status.returncode}"] if status.returncode else [])]
