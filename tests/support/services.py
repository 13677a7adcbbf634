"""Artificial recordings of one program in a power cut, whose figures are known."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from labhelpers.common.patroni.settings import Settings
from labhelpers.recording.archive import PastSession
from labhelpers.recording.records import Attempt, ClientEnd, ClientInfo, KeyEvent, Mark, MemberSample, Record
from labhelpers.recording.storage import Recording
from tests.support import scenes

SHOP = "program:shop"
Z = scenes.ZERO
FAULT, PROMOTED, UNDO, END = 30.0, 55.0, 100.0, 120.0
"""Seconds since the recording began."""


def ticks(begin: float, end: float, every: float, batch: int = 1) -> list[float]:
    """The times of a worker's commits, from ``begin`` until just before ``end``."""
    starts = (begin + step * every for step in range(int((end - begin) / every) + 1))
    return [start + number / 1000 for start in starts if start < end for number in range(batch)]


def samples() -> Iterator[MemberSample]:
    """pg-1 loses power, and pg-2 is promoted."""
    for at in ticks(0, END, 0.5):
        leader = "pg-1" if at < FAULT else "pg-2" if at >= PROMOTED else None
        for member in scenes.MEMBERS:
            if member == "pg-1" and at >= FAULT:
                yield MemberSample(Z + at, member, "stopped")
            else:
                role = "leader" if member == leader else "replica"
                yield MemberSample(Z + at, member, "running", True, "patroni", role, in_recovery=member != leader)


def service(workers: dict, *others: Record, undo: float | None = UNDO, nodes: Iterable[Record] = ()) -> PastSession:
    """A recording of the times at which each worker commits."""
    times = sorted((at, position, name) for position, name in enumerate(workers) for at in workers[name])
    records: list[Record] = [
        ClientInfo(Z, SHOP),
        KeyEvent(Z, "held", "pg-1"),
        KeyEvent(Z + PROMOTED - 1, "held", "pg-2"),
        Mark(Z + FAULT, "m1", "primary-power-cut", ("pg-1",), until=undo and Z + undo),
        ClientEnd(Z + END, SHOP),
        *nodes,
        *others,
    ]
    for number, (at, _, name) in enumerate(times, 1):
        records.append(Attempt(Z + at, Z + at, SHOP, number, 1, "acknowledged", key=f"key-{number}", worker=name))
    records.sort(key=lambda record: record.at)
    return PastSession("service", Recording([scenes.header(), *records]), Settings(), [])
