"""One run: what happened, and why, in Patroni's own words.

All times are seconds from now: the first new fault has 0.
"""

from __future__ import annotations

import ast
import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Literal, TypeAlias

PAUSE_SECONDS = 2.0
"""A member that acknowledges nothing for so long does not write."""

OutcomeKind: TypeAlias = Literal["steady", "resumed", "another", "both", "read-only", "nobody"]
"""What became of the commits.

steady      the leader goes on
resumed     the leader's commits wait, and then it goes on
another     another member writes, and the old leader no longer does
both        another member writes too
read-only   the leader writes for a while, and then nobody does
nobody      nobody writes from the first moment on
"""

Mechanism: TypeAlias = Literal[
    "none", "failover", "restart", "read-only", "standby", "two-leaders", "orphan-waits", "until-healed", "unknown"
]
"""The cause of an outcome: :attr:`Trace.mechanism` refines the outcome's kind with the members' states.

Both sets of words are file formats: ``workshop simulate --json`` prints kinds, and journals store mechanisms.
"""
_USUAL_MECHANISM: Mapping[OutcomeKind, Mechanism] = {
    "steady": "none",
    "resumed": "standby",
    "another": "failover",
    "both": "two-leaders",
    "read-only": "read-only",
    "nobody": "until-healed",
}


@dataclass(frozen=True, slots=True)
class Line:
    """What a member's Patroni logged. ``source``: the place in Patroni's source, such as ``ha.py:1331``."""

    at: float
    member: str
    text: str
    source: str


@dataclass(frozen=True, slots=True)
class State:
    """A member's PostgreSQL from that time on. ``role`` None: it does not answer."""

    at: float
    member: str
    role: Literal["primary", "replica"] | None
    timeline: int
    lag_bytes: int
    """Behind the primary that is furthest ahead."""


@dataclass(frozen=True, slots=True)
class Key:
    """Who holds the leader key from that time on; None: nobody."""

    at: float
    holder: str | None


@dataclass(frozen=True, slots=True)
class Outcome:
    """``seconds``: from the fault to the change; None: there is none. ``outage_seconds``: the longest time without any
    commit; None: until the end."""

    kind: OutcomeKind
    writers: tuple[str, ...]
    seconds: float | None
    outage_seconds: float | None
    lost: int
    """Acknowledged commits that whoever writes in the end does not have."""
    twice_seconds: float
    """For how long two members acknowledged commits at the same time."""


@dataclass(frozen=True, slots=True)
class Trace:
    """``acknowledged``: when each member acknowledged a commit."""

    seed: int
    leader: str | None
    """Who led before."""
    outcome: Outcome
    acknowledged: Mapping[str, tuple[float, ...]]
    keys: tuple[Key, ...]
    states: tuple[State, ...]
    lines: tuple[Line, ...]
    could_lead: tuple[str, ...]
    """Who runs in the end, reaches the majority of etcd, may be promoted, and has every acknowledged commit."""
    seconds: float
    """For how long it was watched."""

    @property
    def change_seconds(self) -> float:
        """Seconds from the fault to the change. A very short restart shows only as a gap between two commits."""
        return self.outcome.seconds or self.outcome.outage_seconds or 0.0

    @property
    def final_primaries(self) -> set[str]:
        """The members whose PostgreSQL is a primary at the end of the run."""
        roles = {state.member: state.role for state in self.states}
        return {member for member, role in roles.items() if role == "primary"}

    @property
    def final_leaders(self) -> set[str]:
        """The member that writes in the end (of two, the new one), or else a primary that holds the leader key."""
        writers = set(self.outcome.writers)
        return writers - {self.leader} or writers or self.final_primaries & {self.keys[-1].holder}

    @property
    def mechanism(self) -> Mechanism:
        """The cause of the outcome."""
        kind = self.outcome.kind
        was_down = any(state.member == self.leader and state.role is None for state in self.states)
        if kind in ("steady", "resumed") and was_down:
            return "restart"
        if kind == "another" and self.leader in self.final_primaries:
            last_commit = max(self.acknowledged[self.leader], default=0.0)
            if last_commit > self.change_seconds - 2 * PAUSE_SECONDS:
                return "orphan-waits"
        if kind == "read-only" and (self.final_primaries or self.change_seconds < PAUSE_SECONDS):
            return "until-healed"
        return _USUAL_MECHANISM[kind]

    @property
    def told(self) -> list[Line]:
        """What Patroni has logged since the first fault, without what a member repeats."""
        said: dict[str, str] = {}
        found = []
        for line in self.lines:
            if not line.text.startswith("Lock owner") and said.get(line.member) != line.text:
                said[line.member] = line.text
                found.append(line)
        return found

    @property
    def decisions(self) -> list[Line]:
        """Of :attr:`told`, what comes from Patroni's rounds from now on. The rest is about single requests."""
        return [line for line in self.told if line.at >= 0 and line.source.startswith("ha.py")]

    @property
    def reason(self) -> Line | None:
        """The line that tells the decision behind the outcome; None where Patroni had nothing to decide."""
        told = [line for line in self.lines if line.at > 0]
        if self.outcome.kind in ("another", "both"):
            told = [line for line in told if line.member in self.outcome.writers]
        decided = decision(self.outcome.kind, [line.text for line in told])
        return next((line for line in told if line.text == decided), None)


_WITHOUT_DCS = ("demot.* because DCS is not accessible", "demot.* failed to update leader lock")
_NOT_PROMOTED = (
    "is still alive", "watchdog could not be activated", "Watchdog device is not usable", "not allowed to",
    "exceeds maximum replication lag", "My timeline .* is behind", "is ahead of my wal position",
    "not the healthiest", "No standbys available", "postgres is not running", "PAUSE: ", "during promote",
)  # fmt: skip
_DECISIONS: Mapping[OutcomeKind, tuple[str, ...]] = {
    "another": ("promoted self to leader", "acquired session lock"),
    "both": ("promoted self to leader", "acquired session lock"),
    "resumed": (
        "starting primary after failure", "Assigning synchronous standby status", "Setting synchronous replication",
        "Updating synchronous privilege", "starting as readonly",
    ),
    "read-only": (*_WITHOUT_DCS, *_NOT_PROMOTED),
    "nobody": (*_NOT_PROMOTED, *_WITHOUT_DCS, "DCS is not accessible"),
    "steady": ("failsafe mode is enabled", "PAUSE: ", *_NOT_PROMOTED),
}  # fmt: skip
"""For each outcome, the decisions that lead to it, in Patroni's words; the first that was made counts."""


def decision(kind: OutcomeKind, texts: Sequence[str]) -> str | None:
    """What Patroni decided on the way to this outcome, as it said it; None: nothing."""
    found = (text for words in _DECISIONS[kind] for text in texts if re.search(words, text))
    return next(found, None)


@cache
def place_of(text: str) -> str | None:
    """Where in ``ha.py`` a round's result stands: Patroni logs it elsewhere. None: it does not stand there."""
    said = text.removeprefix("PAUSE: ")
    found = [(len(words.pattern), -line) for words, line in _sentences() if words.fullmatch(said)]
    return f"ha.py:{-max(found)[1]}" if found else None


@cache
def _sentences() -> tuple[tuple[re.Pattern[str], int], ...]:
    """All texts in Patroni's decisions, with their lines."""
    patroni = find_spec("patroni")
    assert patroni is not None and patroni.origin is not None
    tree = ast.parse(Path(patroni.origin).with_name("ha.py").read_text(encoding="utf-8"))
    return tuple(
        (re.compile(re.sub(r"%[sdr]|\\{\d\\}", ".*", re.escape(node.value))), node.lineno)
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and " " in node.value
    )


def judge(
    acknowledged: Mapping[str, Sequence[float]], leader: str | None, ends: float, lost: Mapping[str, int]
) -> Outcome:
    """The outcome for the clients, ``ends`` seconds after the fault. ``lost``: by member that may be the new leader."""
    writers = {name for name, times in acknowledged.items() if times and ends - times[-1] < PAUSE_SECONDS}
    old = acknowledged.get(leader or "", ())
    others = writers - {leader}
    pause = _pause(old, ends)
    kind: OutcomeKind
    moment: float | None = None
    if others:
        kind = "both" if leader in writers else "another"
        moment = min(at for name in others for at in acknowledged[name] if at > 0)
    elif leader in writers:
        kind, moment = ("resumed", pause[1]) if pause else ("steady", None)
    else:
        stopped = pause[0] if pause else 0.0
        kind, moment = ("read-only", stopped) if stopped > 0.5 else ("nobody", None)
    everybody = sorted({at for times in acknowledged.values() for at in times if at > 0} | {0.0})
    gaps = [other - one for one, other in itertools.pairwise(everybody)]
    twice = max((_together(*pair) for pair in itertools.combinations(acknowledged.values(), 2)), default=0.0)
    return Outcome(
        kind, tuple(sorted(writers)), moment, max(gaps, default=0.0) if writers else None,
        min((lost[name] for name in others or writers), default=0), twice,
    )  # fmt: skip


def _together(one: Sequence[float], other: Sequence[float]) -> float:
    """For how many seconds both acknowledged commits, which they do at the same times."""
    both = sorted(set(one) & set(other))
    return sum(later - at for at, later in itertools.pairwise(both) if later - at < PAUSE_SECONDS)


def _pause(times: Sequence[float], ends: float) -> tuple[float, float] | None:
    """The first long pause after the fault: its beginning and its end."""
    before = [at for at in times if at <= 0]
    points = [before[-1] if before else 0.0, *(at for at in times if at > 0), ends]
    pauses = ((max(one, 0.0), other) for one, other in itertools.pairwise(points) if other - one > PAUSE_SECONDS)
    return next(pauses, None)
