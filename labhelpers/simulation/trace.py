"""The trace of one simulated run: its outcome, the members' states and Patroni's log.

All times are in seconds from now, so the first new fault is at 0.
"""

from __future__ import annotations

import ast
import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Literal

from labhelpers.simulation.model import Fault
from labhelpers.simulation.patroni_versions import code_directory, patroni_version

WATCHDOG_RESET = "the watchdog resets the machine"
"""The one line of a trace that Patroni does not log itself."""
PAUSE_SECONDS = 2.0
"""A member that acknowledges no commit for this long counts as not writing."""

type OutcomeKind = Literal["steady", "resumed", "another", "both", "read-only", "nobody"]
"""The effect of the faults on the clients' commits.

steady      the leader continues to write
resumed     the leader's commits wait, and then continue
another     another member writes, and the old leader no longer does
both        another member writes too
read-only   the leader writes for a while, and then nobody does
nobody      nobody writes from the first moment on
"""

type Mechanism = Literal[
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
class LogLine:
    """One line of a member's Patroni log.

    Attributes:
        at: The time in seconds.
        member: The member that logged it.
        text: The message.
        source: Its place in Patroni's source, such as ``ha.py:1331``.
    """

    at: float
    member: str
    text: str
    source: str


@dataclass(frozen=True, slots=True)
class MemberState:
    """The state of a member's PostgreSQL from a given time on.

    Attributes:
        at: The time in seconds.
        member: The member's name.
        role: The server's role, or None if it does not respond.
        timeline: The server's timeline.
        lag_bytes: The lag behind the primary that is furthest ahead.
    """

    at: float
    member: str
    role: Literal["primary", "replica"] | None
    timeline: int
    lag_bytes: int


@dataclass(frozen=True, slots=True)
class LeaderKeyChange:
    """The holder of the leader key from a given time on.

    Attributes:
        at: The time in seconds.
        holder: The member that holds the key, or None if nobody does.
    """

    at: float
    holder: str | None


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one run, as the clients see it.

    Attributes:
        kind: The kind of outcome; see ``OutcomeKind``.
        writers: The members that acknowledge commits at the end.
        seconds: The time from the fault to the change, or None if there is no change.
        outage_seconds: The longest time in which a client cannot commit, or None if the outage lasts until the end.
            A client that reaches a former primary whose commits wait cannot commit, although another member writes.
        lost: The number of acknowledged commits that the final writer does not have. None, for unknown, if the
            leader's machine is lost and nobody takes over: the loss then depends on a manual promotion.
        two_writers_seconds: The time during which two members both acknowledged commits.
        stranded: The members that do not follow the leader at the end, although all faults are over.
    """

    kind: OutcomeKind
    writers: tuple[str, ...]
    seconds: float | None
    outage_seconds: float | None
    lost: int | None
    two_writers_seconds: float
    stranded: tuple[str, ...] = ()

    @property
    def clients_hang(self) -> bool:
        """True if a member writes in the end, but clients wait on another primary until an operator intervenes."""
        return bool(self.writers) and self.outage_seconds is None


@dataclass(frozen=True, slots=True)
class Trace:
    """The record of one simulated run.

    Attributes:
        seed: The seed that reproduces the run.
        leader: The leader at time 0, or None if there was none.
        outcome: The result for the clients.
        acknowledged: The times at which each member acknowledged a commit.
        keys: The holders of the leader key, in time order.
        states: The changes of the members' states, in time order.
        lines: The Patroni log of all members, in time order.
        could_lead: The members that, at the end, run, reach the majority of etcd, may be promoted and have every
            acknowledged commit.
        seconds: The time for which the run was observed.
        faults: The faults, with the member's name in place of ``STANDBY``.
        standbys: The synchronous standbys before the faults.
        blocked: The times at which one primary acknowledged a commit, while another kept its clients waiting.
    """

    seed: int
    leader: str | None
    outcome: Outcome
    acknowledged: Mapping[str, tuple[float, ...]]
    keys: tuple[LeaderKeyChange, ...]
    states: tuple[MemberState, ...]
    lines: tuple[LogLine, ...]
    could_lead: tuple[str, ...]
    seconds: float
    faults: tuple[Fault, ...] = ()
    standbys: tuple[str, ...] = ()
    blocked: tuple[float, ...] = ()

    @property
    def has_watchdog_reset(self) -> bool:
        """True if the watchdog resets a machine."""
        return any(line.text == WATCHDOG_RESET for line in self.lines)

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
    def log(self) -> list[LogLine]:
        """Patroni's log since the first fault, without ``Lock owner`` lines and a member's repeated lines."""
        last_texts: dict[str, str] = {}
        lines = []
        for line in self.lines:
            if not line.text.startswith("Lock owner") and last_texts.get(line.member) != line.text:
                last_texts[line.member] = line.text
                lines.append(line)
        return lines

    @property
    def decisions(self) -> list[LogLine]:
        """The lines of ``log`` that the HA loop logged from time 0 on; the others concern single requests."""
        return [line for line in self.log if line.at >= 0 and line.source.startswith("ha.py")]

    @property
    def deciding_lines(self) -> list[LogLine]:
        """Each member's first line of each kind of decision from time 0 on, in time order."""
        patterns = {pattern for group in _DECISIONS.values() for pattern in group} | set(_TURNING_POINTS)
        first_lines: dict[tuple[str, str], LogLine] = {}
        for line in (line for line in self.log if line.at >= 0):
            for pattern in patterns:
                if re.search(pattern, line.text):
                    first_lines.setdefault((line.member, pattern), line)
        return list(dict.fromkeys(first_lines.values()))

    @property
    def reason(self) -> LogLine | None:
        """The log line with the decision behind the outcome, or None if Patroni had nothing to decide."""
        lines = [line for line in self.lines if line.at > 0]
        if self.outcome.kind in ("another", "both"):
            lines = [line for line in lines if line.member in self.outcome.writers]
        message = decision(self.outcome.kind, [line.text for line in lines])
        return next((line for line in lines if line.text == message), None)


_TURNING_POINTS = (
    "[Dd]emoting self",
    "Leader key released",
    "switchover: ",
    "[Pp]rimary .*timed out",
    "crash recovery",
)
_WITHOUT_DCS = ("demot.* because DCS is not accessible", "demot.* failed to update leader lock")
_NOT_PROMOTED = (
    "is still alive", "watchdog could not be activated", "Watchdog device is not usable", "not allowed to",
    "exceeds maximum replication lag", "My timeline .* is behind", "is ahead of my wal position",
    "not the healthiest", "No standbys available", "No active replication connections", "postgres is not running",
    "PAUSE: ", "during promote",
)  # fmt: skip
_DECISIONS: Mapping[OutcomeKind, tuple[str, ...]] = {
    "another": ("promoted self to leader", "acquired session lock"),
    "both": ("promoted self to leader", "acquired session lock"),
    "resumed": (
        "starting primary after failure", "Assigning synchronous standby status", "Setting synchronous replication",
        "Updating synchronous privilege", "Assigning synchronous_standby_names", "Updating /sync key",
        "starting as readonly", "Setting leader to .*, quorum to",
    ),
    "read-only": (WATCHDOG_RESET, *_WITHOUT_DCS, *_NOT_PROMOTED),
    "nobody": (*_NOT_PROMOTED, *_WITHOUT_DCS, "DCS is not accessible"),
    "steady": ("failsafe mode is enabled", "PAUSE: ", *_NOT_PROMOTED),
}  # fmt: skip
"""For each outcome, patterns for the log messages that lead to it. The first pattern that matches counts."""


def decision(kind: OutcomeKind, texts: Sequence[str]) -> str | None:
    """Return the log message in which Patroni made the decision behind an outcome, or None if there is none.

    Args:
        kind: The kind of outcome to explain.
        texts: The log messages to search, in time order.
    """
    matches = (text for pattern in _DECISIONS[kind] for text in texts if re.search(pattern, text))
    return next(matches, None)


@cache
def source_of(text: str) -> str | None:
    """Return where a message is written in Patroni's ``ha.py``, as ``ha.py:LINE``, or None if it is not there.

    Args:
        text: The result of an HA loop cycle, which Patroni logs from another module.
    """
    message = text.removeprefix("PAUSE: ")
    matches = [
        (sum(map(len, fixed_texts)), -line)
        for fixed_texts, line in _messages()
        if message.startswith(fixed_texts[0])
        and (fixed_texts == [message] or re.fullmatch(".*".join(map(re.escape, fixed_texts)), message))
    ]
    return f"ha.py:{-max(matches)[1]}" if matches else None


@cache
def _messages() -> tuple[tuple[list[str], int], ...]:
    """Return the texts between the placeholders, and the line number, for each message in ``ha.py``."""
    source = code_directory(patroni_version()) / "patroni" / "ha.py"
    nodes = list(ast.walk(ast.parse(source.read_text(encoding="utf-8"))))
    ignored = {part for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    ignored |= {node.value for node in nodes if isinstance(node, ast.Expr)}  # docstrings
    messages = []
    for node in nodes:
        if isinstance(node, ast.Constant | ast.JoinedStr) and node not in ignored:
            parts = node.values if isinstance(node, ast.JoinedStr) else [node]
            template = "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in parts)
            fixed_texts = re.split(r"%[sdr]|\{\d?\}", template)
            if re.search(r"\w \w", "".join(fixed_texts)):
                messages.append((fixed_texts, node.lineno))
    return tuple(messages)


def outcome_of(
    acknowledged: Mapping[str, Sequence[float]],
    leader: str | None,
    ends: float,
    lost: Mapping[str, int],
    blocked: Sequence[float] = (),
) -> Outcome:
    """Return the outcome of a run, given the commits that the clients saw.

    Args:
        acknowledged: The times at which each member acknowledged a commit.
        leader: The leader at time 0, if any.
        ends: The time at which the run ended.
        lost: For each member, the number of acknowledged commits that it does not have.
        blocked: The times at which some clients waited on one primary, while another acknowledged a commit.
    """
    writers = {name for name, times in acknowledged.items() if times and ends - times[-1] < PAUSE_SECONDS}
    leader_times = acknowledged.get(leader or "", ())
    others = writers - {leader}
    pause = _pause(leader_times, ends)
    kind: OutcomeKind
    moment: float | None = None
    if others:
        kind = "both" if leader in writers else "another"
        moment = min(at for name in others for at in acknowledged[name] if at > 0)
    elif leader in writers:
        kind, moment = ("resumed", pause[1]) if pause else ("steady", None)
    else:
        stopped_at = pause[0] if pause else 0.0
        kind, moment = ("read-only", stopped_at) if stopped_at > 0.5 else ("nobody", None)
    all_times = sorted({at for times in acknowledged.values() for at in times if at > 0}.difference(blocked) | {0.0})
    is_over = bool(writers) and ends - all_times[-1] < PAUSE_SECONDS
    gaps = [later - earlier for earlier, later in itertools.pairwise(all_times)]
    overlap = max((_overlap_seconds(*pair) for pair in itertools.combinations(acknowledged.values(), 2)), default=0.0)
    return Outcome(
        kind,
        tuple(sorted(writers)),
        moment,
        max(gaps, default=0.0) if is_over else None,
        min((lost[name] for name in others or writers), default=0),
        overlap,
    )


def _overlap_seconds(first: Sequence[float], second: Sequence[float]) -> float:
    """Return for how many seconds two members both acknowledged commits; all clients commit at the same instants."""
    common_times = sorted(set(first) & set(second))
    return sum(later - at for at, later in itertools.pairwise(common_times) if later - at < PAUSE_SECONDS)


def _pause(times: Sequence[float], ends: float) -> tuple[float, float] | None:
    """Return the start and the end of the first long pause after the fault, if any."""
    before = [at for at in times if at <= 0]
    points = [before[-1] if before else 0.0, *(at for at in times if at > 0), ends]
    pauses = ((max(start, 0.0), end) for start, end in itertools.pairwise(points) if end - start > PAUSE_SECONDS)
    return next(pauses, None)
