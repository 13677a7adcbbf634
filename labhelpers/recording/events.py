"""The kinds of records in a recording, one data class for each kind of observation.

The invariant: a record contains what was *observed*, never what was assumed. Unknown values are ``None``, never 0 or
"". Every ``at`` is seconds on this machine's monotonic clock (``time.monotonic()``): the same clock in every process
and in every network namespace of the machine, so that the stamps of the sampler, of the watch and of the clients can be
subtracted from each other. ``Header`` says which wall-clock time that clock had when the recording began.

A record becomes one line of JSON (``to_json``) and comes back the same (``from_json``); the key ``record``
names its kind, so that a recording is one file of lines which pandas reads (``pandas.read_json(path,
lines=True)``).
"""

from __future__ import annotations

import json
import time
from dataclasses import dataclass, fields
from typing import Any, ClassVar, Literal, TypeAlias, get_args

import msgspec

from labhelpers.common.i18n import language, tr

TABLE = "commits"
"""Where clients commit: a row for each, with the client, its number, and the server's time."""

NodeState: TypeAlias = Literal["running", "frozen", "stopped", "absent"]
Role: TypeAlias = Literal["leader", "replica", "standby_leader"]
KeyState: TypeAlias = Literal["held", "absent", "unknown"]
AttemptOutcome: TypeAlias = Literal["acknowledged", "refused", "unknown", "cancelled"]
Origin: TypeAlias = Literal["told", "by-hand", "node-state"]
"""The origin of a mark: a cell or the incidents' journal; nodes frozen by a plain ``lxc-freeze``; or a change of a
node's state for any reason."""


@dataclass(frozen=True, slots=True)
class Header:
    """The first line of a recording: its lab, and the wall-clock time that corresponds to its monotonic clock."""

    kind: ClassVar[str] = "header"
    at: float  # time.monotonic() when the recording began
    wall: float  # time.time() at that same instant
    name: str
    lab: str
    scope: str
    members: tuple[str, ...]  # the PostgreSQL nodes, in the inventory's order
    etcd: tuple[str, ...]
    ttl_seconds: float | None = None
    loop_wait_seconds: float | None = None
    retry_timeout_seconds: float | None = None
    version: int = 1

    def wall_of(self, at: float) -> float:
        """The wall-clock time (seconds since 1970) of a monotonic stamp of this recording."""
        return self.wall + (at - self.at)

    @property
    def began_at(self) -> str:
        """The local time of day when the recording began: ``14:02:07``."""
        return time.strftime("%H:%M:%S", time.localtime(self.wall))

    def sentence(self) -> str:
        """When it was recorded, in words."""
        day = time.strftime("%Y-%m-%d", time.localtime(self.wall))
        return tr("Recorded on {day} from {began_at}.", day=day, began_at=self.began_at)

    def at_of(self, wall: float) -> float:
        """The monotonic stamp of a wall-clock time, for the nodes' own logs (containers share the machine's
        clock).
        """
        return self.at + (wall - self.wall)


@dataclass(frozen=True, slots=True)
class MemberSample:
    """One sample of a PostgreSQL node."""

    kind: ClassVar[str] = "member"
    at: float
    member: str
    node_state: NodeState | None = None  # LXC's state; None: could not be read
    answered: bool = False  # Patroni, or PostgreSQL itself, gave an answer within the time-out
    source: Literal["patroni", "postgres"] | None = None  # who answered; "postgres": Patroni did not
    role: Role | None = None
    state: str | None = None  # Patroni's word: running, streaming, starting, stopped, ...
    timeline: int | None = None
    in_recovery: bool | None = None
    location: int | None = None  # leader: the last position written, in bytes
    replayed: int | None = None  # replica: the last position replayed, in bytes
    lag_bytes: int | None = None  # behind the leader's position as last seen; None: unknown
    replay_paused: bool | None = None
    sync_standby: bool | None = None
    pending_restart: bool | None = None
    cluster_paused: bool | None = None
    took_seconds: float | None = None  # how long the answer took


@dataclass(frozen=True, slots=True)
class NodeChange:
    """LXC's state of a node, at the start and then each time it changed (read every few hundredths of a second)."""

    kind: ClassVar[str] = "node"
    at: float
    node: str
    state: NodeState


@dataclass(frozen=True, slots=True)
class EtcdSample:
    """One sample of an etcd node: whether it answers, and whether it knows etcd's leader."""

    kind: ClassVar[str] = "etcd"
    at: float
    node: str
    answered: bool
    is_leader: bool | None = None
    has_leader: bool | None = None
    revision: int | None = None


@dataclass(frozen=True, slots=True)
class KeyEvent:
    """A change of the leader key in etcd, with the time at which the watch reported it.

    ``state``: ``held`` by ``holder``, ``absent`` (nobody holds it), ``unknown`` (etcd has no majority to ask).
    ``exact`` is False if the change had happened earlier (first reading, reconnection).
    """

    kind: ClassVar[str] = "key"
    at: float
    state: KeyState
    holder: str | None = None
    revision: int | None = None
    via: str | None = None  # the etcd node that reported it first
    exact: bool = True


@dataclass(frozen=True, slots=True)
class NodeEvent:
    """An event from a node's own history: ``promoted``, ``demoted``, ``rewound``, ``started``, ..."""

    kind: ClassVar[str] = "event"
    at: float
    node: str
    what: str
    timeline: int | None = None
    source: str = ""  # "postgresql log", "history file", "patroni log", "patroni api"
    detail: str = ""


@dataclass(frozen=True, slots=True)
class ClientInfo:
    """A writing client and its settings."""

    kind: ClassVar[str] = "client"
    at: float
    client: str
    pinned_to: str | None = None  # the node it stays with; None: libpq with all hosts, read-write
    rate: float | None = None  # wanted commits a second; None: as fast as possible
    namespace: str | None = None


@dataclass(frozen=True, slots=True)
class ClientEnd:
    """A client was told to stop, so its silence afterwards is not an outage."""

    kind: ClassVar[str] = "client-end"
    at: float
    client: str


@dataclass(frozen=True, slots=True)
class Awake:
    """From ``since`` to ``at`` a process of the recording ran, so that its silence means something
    (``stalls.py``). The next record of the same process may lengthen that time.
    """

    kind: ClassVar[str] = "awake"
    at: float
    since: float
    process: str  # a client's name, or "sampler"
    slept_seconds: float | None = None  # how long the machine slept just before ``since``


@dataclass(frozen=True, slots=True)
class Attempt:
    """One attempt of a client to commit one row.

    ``acknowledged``: the server said that it is committed. ``refused``: certainly not committed (no
    connection, or the server said no); it is tried again under the same number. ``unknown``: sent, and no
    answer: it may be committed. ``cancelled``: committed on the leader alone, because the wait for its synchronous
    standby was cancelled; the server says so in a warning and promises nothing.
    """

    kind: ClassVar[str] = "attempt"
    at: float  # when it began
    finished: float  # when the answer, the refusal or the time-out came
    client: str
    sequence: int
    attempt: int  # 1, 2, ... for the same sequence
    outcome: AttemptOutcome
    node: str | None = None  # who answered
    timeline: int | None = None  # the timeline on which it was acknowledged
    error: str | None = None
    sqlstate: str | None = None

    @property
    def seconds(self) -> float:
        return self.finished - self.at


@dataclass(frozen=True, slots=True)
class Reading:
    """What a reader saw: the last row that its client had committed."""

    kind: ClassVar[str] = "reading"
    at: float
    client: str
    sequence: int
    node: str  # the node that was read


@dataclass(frozen=True, slots=True)
class Mark:
    """An incident, or anything else worth a label on the time axis. ``until`` is None while it lasts.

    A mark with the same ``id`` replaces the one before: written once when it begins and again when it ends.
    """

    kind: ClassVar[str] = "mark"
    at: float
    id: str
    what: str  # the incident's kind, "primary-frozen"; the node's state where that is the origin
    nodes: tuple[str, ...] = ()
    label_en: str = ""
    label_fr: str = ""
    until: float | None = None
    is_incident: bool = True
    low_seconds: float | None = None  # the prediction made beforehand, from ``at``
    high_seconds: float | None = None
    leaders: tuple[str, ...] | None = None  # the predicted leaders; empty: nobody, None: unknown
    simulated: tuple[float, ...] = ()  # when it happened in each simulated run, in seconds from ``at``
    measured_seconds: float | None = None  # and when it really did
    ordered_at: float | None = None  # when the act began, if ``at`` is its end; None: the same time
    origin: Origin = "told"

    @property
    def begun_at(self) -> float:
        """When the act began."""
        return self.at if self.ordered_at is None else self.ordered_at

    @property
    def label(self) -> str:
        """The mark's own label, in the reader's language if it has both."""
        return self.label_fr if language() == "fr" and self.label_fr else self.label_en


Record: TypeAlias = (
    Header
    | MemberSample
    | NodeChange
    | EtcdSample
    | KeyEvent
    | NodeEvent
    | ClientInfo
    | ClientEnd
    | Awake
    | Attempt
    | Reading
    | Mark
)

_KINDS: dict[str, type[Any]] = {cls.kind: cls for cls in get_args(Record)}
_FIELDS: dict[str, tuple[str, ...]] = {kind: tuple(f.name for f in fields(cls)) for kind, cls in _KINDS.items()}
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def to_dict(record: Record) -> dict[str, Any]:
    """The record as a flat dictionary, without unknown values, and with floats rounded to a tenth of a millisecond."""
    out: dict[str, Any] = {"record": record.kind}
    for name in _FIELDS[record.kind]:
        value = getattr(record, name)
        if value is not None:
            out[name] = round(value, 4) if isinstance(value, float) else value
    return out


def to_json(record: Record) -> str:
    """One line of JSON, without the line's end."""
    return _encode(to_dict(record))


def from_json(line: str) -> Record | None:
    """The record in one line; None if the line is incomplete (after a crash), damaged, or of an unknown kind. Unknown
    fields are ignored.
    """
    try:
        written = json.loads(line)
        kind = _KINDS.get(written["record"])
        record: Record | None = msgspec.convert(written, kind) if kind else None
    except (ValueError, TypeError, LookupError, RecursionError):
        return None
    return record
