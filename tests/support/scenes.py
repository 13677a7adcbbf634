"""Artificial recordings of incidents, made without a lab."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from labhelpers.incidents.prediction import Mechanism, Prediction
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.invariants import Report, report
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.records import (
    AddressSample,
    Attempt,
    ClientInfo,
    Header,
    KeyEvent,
    LeaseSample,
    Mark,
    MemberSample,
    NodeChange,
    NodeEvent,
    Record,
)
from labhelpers.recording.storage import Recording

MEMBERS = ("pg-1", "pg-2", "pg-3")
ETCD = ("e1", "e2", "e3")
ZERO = 5000.0
"""The monotonic clock when a scene begins."""


def header(at: float = ZERO) -> Header:
    return Header(at, 1_700_000_000.0, "scene", "test-scene", "17-main", MEMBERS, ETCD, 30, 10, 10)


def frozen_primary(
    *,
    fault: float = 20.0,
    gone: float = 48.5,
    taken: float = 50.7,
    promoted: float = 51.8,
    first: float = 52.1,
    thaw: float = 75.0,
    end: float = 110.0,
    rate: float = 20.0,
    seed: int = 7,
) -> list[Record]:
    """pg-1 is the leader and is frozen, pg-2 takes over, and pg-1 comes back as a replica. Seconds after
    the start.
    """
    draw = random.Random(seed)
    records: list[Record] = [header(), ClientInfo(ZERO, "app-1", None, rate)]
    records += [NodeChange(ZERO, node, "running") for node in (*MEMBERS, *ETCD)]
    records += [
        KeyEvent(ZERO, "held", "pg-1", 10, "e1", exact=False),
        KeyEvent(ZERO + gone, "absent", None, 20, "e2"),
        KeyEvent(ZERO + taken, "held", "pg-2", 21, "e2"),
        NodeChange(ZERO + fault, "pg-1", "frozen"),
        NodeChange(ZERO + thaw, "pg-1", "running"),
        NodeEvent(ZERO + promoted, "pg-2", "promoted", 4, "history file"),
        Mark(
            ZERO + fault,
            "m1",
            "primary-frozen",
            ("pg-1",),
            until=ZERO + thaw,
            low_seconds=20,
            high_seconds=43,
            measure="first commit",
        ),
    ]
    for tick in range(int(end * 4)):
        records += [_member(member, tick / 4, fault, promoted, thaw) for member in MEMBERS]
    records += _attempts(draw, fault, first, end, rate)
    return records


def _member(member: str, at: float, fault: float, promoted: float, thaw: float) -> MemberSample:
    now = ZERO + at
    if member == "pg-1":
        if at < fault:
            return _leader(now, member, 3)
        if at < thaw:
            return MemberSample(now, member, "frozen")
        if at < thaw + 0.6:
            return _leader(now, member, 3)
        if at < thaw + 1.6:
            return MemberSample(now, member, "running", True, "patroni", state="starting")
        if at < thaw + 4:
            return _replica(now, member, 4, int(10e6 * (thaw + 4 - at) ** 3 / 30))
        return _replica(now, member, 4, 0)
    if member == "pg-2" and at >= promoted:
        return _leader(now, member, 4)
    return _replica(now, member, 3 if at < promoted + 0.8 else 4, None if fault + 2 < at < promoted + 0.8 else 0)


def _leader(at: float, member: str, timeline: int) -> MemberSample:
    return MemberSample(at, member, "running", True, "patroni", "leader", "running", timeline, False, 10**9)


def _replica(at: float, member: str, timeline: int, lag: int | None) -> MemberSample:
    return MemberSample(
        at,
        member,
        "running",
        True,
        "patroni",
        "replica",
        "streaming",
        timeline,
        True,
        replayed=10**9 - (lag or 0),
        lag_bytes=lag,
    )


def _attempts(draw: random.Random, fault: float, first: float, end: float, rate: float) -> Iterator[Attempt]:
    at, sequence = 0.02, 1
    while at < end:
        took = draw.lognormvariate(1.55, 0.35) / 1000
        if at < fault:
            yield Attempt(ZERO + at, ZERO + at + took, "app-1", sequence, 1, "acknowledged", "pg-1", 3)
        elif at < fault + 1 / rate:
            yield Attempt(ZERO + at, ZERO + at + 1.5, "app-1", sequence, 1, "unknown", None, error="no answer in time")
            at = fault + 1.6
        elif at < first:
            step = min(2.0, max(first - at - 0.003, 0.01))
            if step == 2.0:
                yield Attempt(ZERO + at, ZERO + at + 2.0, "app-1", sequence, 1, "refused", None, error="read-only")
                at += 2.1 - 1 / rate
                sequence -= 1
            else:
                at = first - 1 / rate
                sequence -= 1
        else:
            slow = 4 if at < first + 0.5 else 1
            yield Attempt(
                ZERO + at - 0.002,
                ZERO + max(at + took * slow, first),
                "app-1",
                sequence,
                1,
                "acknowledged",
                "pg-2",
                4,
            )
        sequence += 1
        at += 1 / rate


def leases(end: float = 110.0) -> Iterator[LeaseSample]:
    """The lease in ``frozen_primary``: pg-1 renews it for the last time at 18.5 s, and pg-2 has the key from 50.7 s."""
    for at in (0.1 + tick / 2 for tick in range(int(end * 2))):
        if at < 48.5:
            yield LeaseSample(ZERO + at, "pg-1", int(30 - max((at - 18.5) % 10, at - 18.5)), 30)
        else:
            yield (
                LeaseSample(ZERO + at, "pg-2", int(30 - (at - 50.7) % 10), 30) if at > 50.7 else LeaseSample(ZERO + at)
            )


def forgotten_lease() -> list[Record]:
    """``frozen_primary``, in which etcd last reported a lease before the period that a chart shows."""
    return until([*frozen_primary(), *leases(end=5)], 110)


def virtual_ips() -> list[Record]:
    """``frozen_primary`` as in chapter 25: a client at each of two addresses, which pg-1 keeps until its thaw."""
    scene = frozen_primary(rate=10, end=70)
    unmodelled = ("callbacks (pg-1, pg-2, pg-3)",)
    records = [replace(record, unmodelled=unmodelled) if isinstance(record, Mark) else record for record in scene]
    for client in ("callback", "vip-manager"):
        records += [replace(record, client=client) for record in scene if isinstance(record, Attempt | ClientInfo)]
        records += [AddressSample(ZERO + at / 2, client, MEMBERS[: 1 if at < 104 else 2]) for at in range(140)]
    return until([*records, *leases()], 70)


def two_leaders() -> list[Record]:
    """Patroni on pg-1 is killed: its PostgreSQL stays writable, and after the ttl pg-2 is leader too."""
    records: list[Record] = [header(), ClientInfo(ZERO, "at-pg-1", "pg-1", 20.0)]
    records += [NodeChange(ZERO, node, "running") for node in MEMBERS]
    records += [
        KeyEvent(ZERO, "held", "pg-1", 10, "e1", exact=False),
        KeyEvent(ZERO + 35, "absent", None, 11, "e1"),
        KeyEvent(ZERO + 35.4, "held", "pg-2", 12, "e1"),
        Mark(ZERO + 10, "m1", "patroni-crash", ("pg-1",)),
    ]
    for tick in range(60 * 4):
        at = tick / 4
        now = ZERO + at
        if at < 10:
            records.append(_leader(now, "pg-1", 3))
        else:
            records.append(MemberSample(now, "pg-1", "running", True, "postgres", "leader", "running", 3, False, 10**9))
        records.append(_leader(now, "pg-2", 4) if at > 36 else _replica(now, "pg-2", 3, 0))
        records.append(_replica(now, "pg-3", 4 if at > 37 else 3, 0))
        records.append(Attempt(now, now + 0.005, "at-pg-1", tick + 1, 1, "acknowledged", "pg-1", 3))
    return records


def predict(mechanism: Mechanism, leaders: tuple[str, ...] = ()) -> Prediction:
    """A prediction for these scenes, in which pg-1 led before. Its interval is made up, as they are."""
    low, high = {"none": (0, 0), "restart": (0, 15), "read-only": (10, 30)}.get(mechanism, (20, 43))
    return Prediction(mechanism, low, high, leaders, old_leader="pg-1", simulated=(low + 2, high - 2))


SECOND_SCENE_SECONDS = 640.0


def two_incidents() -> list[Record]:
    """pg-1 is frozen at 20 s and thawed ten minutes later; pg-2 at 660 s, until 715 s. One client is pinned to pg-1.

    The records are in the order in which a live chart would get them, except that a mark has its end from the start.
    """
    ordinary, pinned = "app-0a1b2c", "at-pg-1-3d4e5f"
    records = [*frozen_primary(thaw=620, end=SECOND_SCENE_SECONDS, rate=10), ClientInfo(ZERO, pinned, "pg-1", 10.0)]
    records += leases(SECOND_SCENE_SECONDS)
    second_scene = [*frozen_primary(rate=10), *leases()]
    records += [_repeated(record) for record in second_scene if record.at > ZERO or isinstance(record, MemberSample)]
    for sequence, at in enumerate([*range(200), *range(6201, 6205)]):
        records.append(Attempt(ZERO + at / 10, ZERO + at / 10, pinned, sequence, 1, "acknowledged", "pg-1", 3))
    records = [
        replace(record, client=ordinary)
        if isinstance(record, Attempt | ClientInfo) and record.client == "app-1"
        else record
        for record in records
    ]
    return sorted(records, key=lambda record: getattr(record, "finished", record.at))


def _repeated(record: Any) -> Any:
    """The same record in the second scene: later, on the next timeline, and with pg-1 and pg-2 exchanged."""
    other = {"pg-1": "pg-2", "pg-2": "pg-1"}
    changes: dict[str, Callable[[Any], object]] = {
        **dict.fromkeys(("at", "finished", "until"), lambda at: at + SECOND_SCENE_SECONDS),
        **dict.fromkeys(("member", "node", "holder"), lambda node: other.get(node, node)),
        "nodes": lambda nodes: tuple(other[node] for node in nodes),
        "timeline": lambda timeline: timeline + 1,
        "sequence": lambda sequence: sequence + 10_000,
        "id": lambda _: "m2",
    }
    values = {name: getattr(record, name, None) for name in changes}
    return replace(record, **{name: changes[name](value) for name, value in values.items() if value is not None})


def report_on(records: Iterable[Record], accounts: Sequence[Account]) -> Report:
    return report(results_of(Recording(records), accounts), accounts)


def until(records: Iterable[Record], seconds: float) -> list[Record]:
    """What a recording of the scene contains after so many seconds."""
    now = ZERO + seconds
    return [
        replace(record, until=None) if isinstance(record, Mark) and (record.until or 0) > now else record
        for record in records
        if getattr(record, "finished", record.at) <= now
    ]
