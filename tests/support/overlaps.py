"""Artificial recordings of incidents that overlap at random, with failovers between and across them."""

from __future__ import annotations

import random
from dataclasses import dataclass, field
from math import inf

from labhelpers.common.patroni.settings import Settings
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.archive import PastSession
from labhelpers.recording.records import Attempt, ClientEnd, ClientInfo, KeyEvent, Mark, MemberSample, Record
from labhelpers.recording.storage import Recording
from tests.support import scenes

CLIENTS = {"multi-host": "app-000000", "pinned to pg-1": "at-pg-1-000000", "shop": "program:shop"}
"""The name of each client in the records, by its name in the tables."""
KINDS = [("partition", {}), ("replica-frozen", {}), ("slow-disk", {"fsync_ms": 1.0}), ("slow-disk", {"fsync_ms": 2.0})]
STEP = 0.125
"""Seconds between commits. Incidents begin at whole seconds and all else at half seconds, so that no order is close."""


@dataclass
class Overlaps:
    """What happened, in seconds since the recording began.

    Attributes:
        silences: The periods without a commit, of each client.
        keys: Each change of the leader key, with its holder or None.
        losses: The time of the takeover that lost a commit, by its client and its number.
    """

    end: float = 0.0
    marks: list[Mark] = field(default_factory=list)
    silences: dict[str, list[tuple[float, float]]] = field(default_factory=lambda: {name: [] for name in CLIENTS})
    keys: list[tuple[float, str | None]] = field(default_factory=lambda: [(0.0, "pg-1")])
    demotions: list[tuple[float, str]] = field(default_factory=list)
    attempts: list[Attempt] = field(default_factory=list)
    losses: dict[tuple[str, int], float] = field(default_factory=dict)

    def leader(self, at: float) -> str:
        return [holder for time, holder in self.keys if time <= at and holder][-1]

    def session(self) -> PastSession:
        records: list[Record] = [scenes.header(0), *self.marks, *self.attempts]
        for name, client in CLIENTS.items():
            pinned_to = "pg-1" if "pinned" in name else None
            records += [ClientInfo(0, client, pinned_to, 1 / STEP, prints_failures=True), ClientEnd(self.end, client)]
        records += [KeyEvent(at, "held" if holder else "absent", holder) for at, holder in self.keys]
        roles = [(at, holder, "leader") for at, holder in self.keys if holder]
        roles += [(at, member, "replica") for at, member in self.demotions]
        records += [MemberSample(at, member, "running", True, "patroni", role) for at, member, role in sorted(roles)]  # type: ignore[arg-type]
        recording, accounts = Recording(records), []
        for client in CLIENTS.values():
            lost = tuple(number for name, number in self.losses if name == client)
            accounts.append(Account(client, "pg-1", len(recording.commits[client]), lost, 0, 0, 0))
        return PastSession("overlaps", recording, Settings(), accounts)


def draw_overlaps(draw: random.Random, incidents: int) -> Overlaps:
    """Draw incidents and, independently of them, what happens to the cluster and to three clients."""
    truth, at = Overlaps(), 20
    for number in range(incidents):
        kind, strength = draw.choice(KINDS)
        until = draw.choice([None, at + 2.5, at + 8.5, at + 30.5])
        truth.marks.append(Mark(at, f"m{number}", kind, (f"n{number}",), until=until, strength=strength))
        at += draw.choice([2, 4, 7, 12, 25])
    truth.end = at + 20.5
    at_half = draw.choice([10.5, 20.5, 23.5])
    while at_half < truth.end - 4:
        at_half = _trouble(draw, truth, at_half) + draw.choice([6, 9, 20])
    _write(truth)
    return truth


def _trouble(draw: random.Random, truth: Overlaps, at: float) -> float:
    """Add a hiccup, an outage, a demotion, or one or two failovers. Return when the built-in client resumes."""
    kind = draw.choice(["hiccup", "outage", "demotion", "failover", "failover", "two failovers"])
    end = at + {"hiccup": 1, "outage": draw.choice([3, 14]), "demotion": 6}.get(kind, 0)
    if kind == "demotion" and end < truth.end:
        truth.demotions.append((at + 1, truth.leader(at)))
        truth.keys.append((at + 5, truth.leader(at)))
    for _ in range({"failover": 1, "two failovers": 2}.get(kind, 0)):
        old, gone, taken = truth.leader(inf), end + 2, end + 2 + draw.choice([1, 5])
        new = draw.choice([member for member in scenes.MEMBERS if member != old])
        if truth.keys[-1][1] and gone < truth.end:
            truth.demotions.append((gone - 1, old))
            truth.keys += [(gone, None), (taken, new)] if taken < truth.end else [(gone, None)]
        end = taken + 1
    truth.silences["multi-host"].append((at, end))
    truth.silences["pinned to pg-1"].append((at, end))
    truth.silences["shop"].append((at, end + draw.choice([0, 0, 2, 30, 1000] if kind != "hiccup" else [0])))
    return end


def _write(truth: Overlaps) -> None:
    """Add the attempts. A failover loses the last second of commits, and the pinned client's one after a thaw."""
    held = [(at, holder) for at, holder in truth.keys if holder]
    takeovers = [(at, old) for (_, old), (at, new) in zip(held, held[1:], strict=False) if new != old]  # noqa: RUF007
    for name, client in CLIENTS.items():
        for number in range(1, round(truth.end / STEP) + 1):
            at, leader = number * STEP, truth.leader(number * STEP)
            is_away = "pinned" in name and leader != "pg-1"
            thawed = [time for time, old in takeovers if is_away and old == "pg-1" and time + 4 == at]
            if not thawed and (is_away or any(begin < at < end for begin, end in truth.silences[name])):
                if at % 1 == 0.25:
                    outcome = "failed" if name == "shop" else "refused"
                    truth.attempts.append(Attempt(at, at, client, 0, 1, outcome))  # type: ignore[arg-type]
                continue
            node = None if name == "shop" else "pg-1" if thawed else leader
            truth.attempts.append(Attempt(at, at, client, number, 1, "acknowledged", node))
            stops = [(begin, end) for begin, end in truth.silences["multi-host"] if begin - 1 < at <= begin]
            if times := thawed or [time for time, _ in takeovers for begin, end in stops if begin < time < end]:
                truth.losses[client, number] = times[0]
