"""Defines the records of a recording, one data class for each kind of observation, and their JSON format.

The invariant: a record contains what was *observed*, never what was assumed. Unknown values are ``None``, never 0 or
"". Every ``at`` is seconds on this machine's monotonic clock (``time.monotonic()``): the same clock in every process
and in every network namespace of the machine, so that the stamps of the sampler, of the watch and of the clients can be
subtracted from each other. ``Header`` says which wall-clock time that clock had when the recording began.

A record becomes one line of JSON (``to_json``) and comes back the same (``from_json``); the key ``record``
names its kind, so that a recording is one file of lines which pandas reads (``pandas.read_json(path,
lines=True)``).
"""

from __future__ import annotations

import codecs
import json
import re
import time
from dataclasses import dataclass, field, fields
from typing import Any, ClassVar, Literal, get_args

import msgspec

from labhelpers.common.i18n import Language, LazyText, language, time_of_day, tr
from labhelpers.lab.nodes.sites import Sites

FORMAT = 1
"""The number of the file format. It grows when an earlier release would misread a recording."""

TABLE = "commits"
"""The table into which clients commit rows of the client's name, a sequence number and the server's time."""

ORDINARY_CLIENT = "app"
"""The default prefix of the name of a client that connects to whichever node accepts writes."""
PROGRAM = "program:"
"""The prefix of a user's program in the records, which keeps its name apart from those of the built-in clients."""

FIRST_COMMITS = 10
"""A client has started once it has made so many commits."""

SWITCHOVER = "switchover"
"""The name with which chapters mark a switchover, which is not an incident of the catalogue."""

SITE_POWER_CUT, LINK_FLAPS = "site-power-cut", "link-flaps"
"""The incident that kills a site's clients, and the one that comes and goes on a schedule."""

NO_ANSWER = "no answer in time"
"""The error of an attempt that a built-in client has abandoned."""

ROUND_TRIP = "round_trip_ms"
"""The strength of a distance."""

type NodeState = Literal["running", "frozen", "stopped", "absent"]
type Role = Literal["leader", "replica", "standby_leader"]
type KeyState = Literal["held", "absent", "unknown"]
type AttemptOutcome = Literal["acknowledged", "refused", "unknown", "cancelled", "failed"]
type Origin = Literal["declared", "by-hand", "node-state"]
"""The origin of a mark: a cell or the incidents' journal; nodes frozen by a plain ``lxc-freeze``; or a change of a
node's state for any reason."""


@dataclass(frozen=True, slots=True)
class Header:
    """The first record of a recording: its lab, and the wall-clock time that corresponds to its monotonic clock.

    Attributes:
        at: ``time.monotonic()`` when the recording began.
        wall: ``time.time()`` at the same instant.
        name: The recording's name.
        lab: The lab's name.
        scope: The cluster whose leader key is watched.
        members: The PostgreSQL nodes, in the inventory's order.
        etcd: The etcd members.
        ttl_seconds: Patroni's ``ttl`` when the recording began.
        loop_wait_seconds: Patroni's ``loop_wait`` when the recording began.
        retry_timeout_seconds: Patroni's ``retry_timeout`` when the recording began.
        version: The version of the file format.
        max_slot_wal_keep_size: That parameter in the dynamic configuration; ``-1``, its default, if it is not set.
        sites: The lab's sites when the recording began; None if it had none.
    """

    kind: ClassVar[str] = "header"
    at: float
    wall: float
    name: str
    lab: str
    scope: str
    members: tuple[str, ...]
    etcd: tuple[str, ...]
    ttl_seconds: float | None = None
    loop_wait_seconds: float | None = None
    retry_timeout_seconds: float | None = None
    version: int = FORMAT
    max_slot_wal_keep_size: str | None = None
    sites: Sites | None = None

    def wall_of(self, at: float) -> float:
        """Convert a time stamp of this recording to wall-clock time.

        Args:
            at: The time in monotonic seconds.

        Returns:
            The time in seconds since 1970.
        """
        return self.wall + (at - self.at)

    @property
    def began_at(self) -> str:
        """The time of day when the recording began: ``14:02:07 UTC``."""
        return self.time_of_day(self.at)

    def time_of_day(self, at: float) -> str:
        """Return the time of day, such as ``14:02:07 UTC``, of a time stamp in monotonic seconds."""
        return time_of_day(self.wall_of(at))

    def sentence(self) -> str:
        """Return a translated sentence with the date and time of the recording."""
        day = time.strftime("%Y-%m-%d", time.gmtime(self.wall))
        return tr("Recorded on {day} from {began_at}.", day=day, began_at=self.began_at)

    def at_of(self, wall: float) -> float:
        """Convert a wall-clock time, such as one in a node's log, to a time stamp of this recording.

        Args:
            wall: The time in seconds since 1970. Containers share the machine's clock.

        Returns:
            The time in monotonic seconds.
        """
        return self.at + (wall - self.wall)


@dataclass(frozen=True, slots=True)
class MemberSample:
    """One sample of a PostgreSQL node. None means unknown.

    Attributes:
        at: The time of the sample, in monotonic seconds.
        member: The node's name.
        node_state: The container's state according to LXC.
        answered: Whether Patroni, or PostgreSQL itself, answered within the timeout.
        source: The service that answered; ``postgres`` means that Patroni did not.
        role: The member's role.
        state: The state as Patroni reports it: ``running``, ``streaming``, ``starting``, ``stopped``, ...
        timeline: The current timeline.
        in_recovery: Whether PostgreSQL is in recovery.
        location: A leader's last written WAL position, in bytes.
        replayed: A replica's last replayed WAL position, in bytes.
        lag_bytes: The lag behind the leader's last sampled position.
        replay_paused: Whether WAL replay is paused.
        sync_standby: True if the member is a synchronous or quorum standby.
        pending_restart: Whether a changed parameter requires a restart.
        cluster_paused: Whether Patroni is in maintenance mode.
        took_seconds: The duration of the request.
    """

    kind: ClassVar[str] = "member"
    at: float
    member: str
    node_state: NodeState | None = None
    answered: bool = False
    source: Literal["patroni", "postgres"] | None = None
    role: Role | None = None
    state: str | None = None
    timeline: int | None = None
    in_recovery: bool | None = None
    location: int | None = None
    replayed: int | None = None
    lag_bytes: int | None = None
    replay_paused: bool | None = None
    sync_standby: bool | None = None
    pending_restart: bool | None = None
    cluster_paused: bool | None = None
    took_seconds: float | None = None


@dataclass(frozen=True, slots=True)
class NodeChange:
    """A node's LXC state, recorded at the start and after each change. It is polled twenty times a second.

    Attributes:
        at: The time of the poll, in monotonic seconds.
        node: The node's name.
        state: The new state.
    """

    kind: ClassVar[str] = "node"
    at: float
    node: str
    state: NodeState


@dataclass(frozen=True, slots=True)
class EtcdSample:
    """One sample of an etcd member. None means unknown.

    Attributes:
        at: The time of the sample, in monotonic seconds.
        node: The member's name.
        answered: Whether it answered the status request.
        is_leader: Whether it is the Raft leader.
        has_leader: Whether it knows a Raft leader.
        revision: The revision of its store.
    """

    kind: ClassVar[str] = "etcd"
    at: float
    node: str
    answered: bool
    is_leader: bool | None = None
    has_leader: bool | None = None
    revision: int | None = None


@dataclass(frozen=True, slots=True)
class KeyEvent:
    """A change of the leader key in etcd.

    Attributes:
        at: The time at which the watch reported the change, in monotonic seconds.
        state: ``held`` by ``holder``, ``absent``, or ``unknown`` because etcd has no quorum.
        holder: The member that holds the key.
        revision: The etcd revision of the change.
        via: The etcd member that reported the change first.
        exact: False if the change happened before ``at``, as at the first read or after a reconnection.
    """

    kind: ClassVar[str] = "key"
    at: float
    state: KeyState
    holder: str | None = None
    revision: int | None = None
    via: str | None = None
    exact: bool = True


@dataclass(frozen=True, slots=True)
class LeaseSample:
    """The lease of the leader key, as etcd reports it. It has only ``at`` if there is none, or etcd did not answer.

    Attributes:
        at: The time of the response, in monotonic seconds.
        holder: The member that holds the key.
        remaining_seconds: The time until the lease expires, which etcd rounds down.
        granted_seconds: The time that a renewal restores: Patroni's ``ttl``.
    """

    kind: ClassVar[str] = "lease"
    at: float
    holder: str | None = None
    remaining_seconds: int | None = None
    granted_seconds: int | None = None


@dataclass(frozen=True, slots=True)
class AddressSample:
    """The nodes that have a virtual IP address.

    Attributes:
        at: The time of the sample, in monotonic seconds.
        client: The name of the client that connects to the address.
        holders: The running or frozen nodes that have it.
    """

    kind: ClassVar[str] = "address"
    at: float
    client: str
    holders: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class NodeEvent:
    """An event from a node's own logs or REST API.

    Attributes:
        at: The time of the event, in monotonic seconds.
        node: The node's name.
        what: The event's name, such as ``promoted``, ``leads`` or ``rewinds``.
        timeline: The timeline that the event concerns, if known.
        source: The origin, such as ``history file``, ``patroni log`` or ``patroni api``.
        detail: The end of the log line, if there is one.
    """

    kind: ClassVar[str] = "event"
    at: float
    node: str
    what: str
    timeline: int | None = None
    source: str = ""
    detail: str = ""


@dataclass(frozen=True, slots=True)
class ClientInfo:
    """A writing client and its settings. A later record of the same client replaces it.

    Attributes:
        at: The time at which the client was started, in monotonic seconds.
        client: The client's name.
        pinned_to: The only node that it connects to; None for libpq with all hosts, read-write.
        rate: The target commits a second, or a program's measured ones; None for as many as possible.
        namespace: The network namespace in which it runs, if any.
        usual_pause: The seconds for which a program pauses by itself, as between batches.
        prints_failures: Whether a program has a pattern for its failed attempts.
        site: The site in which it runs, if any.
    """

    kind: ClassVar[str] = "client"
    at: float
    client: str
    pinned_to: str | None = None
    rate: float | None = None
    namespace: str | None = None
    usual_pause: float | None = None
    prints_failures: bool | None = None
    site: str | None = None

    @property
    def is_program(self) -> bool:
        """Whether the client is a user's program, of which only the acknowledged commits are known."""
        return self.client.startswith(PROGRAM)

    @property
    def precedence(self) -> tuple[bool, bool]:
        """A key that sorts first the client whose outage stands for the recording's."""
        return self.is_program, self.pinned_to is not None


@dataclass(frozen=True, slots=True)
class ClientEnd:
    """The request to a client to stop, or its death with its site. After either, its silence is not an outage.

    Attributes:
        at: The time of the request, or the start of the power cut, in monotonic seconds.
        client: The client's name.
        died_with_site: The site whose power cut has killed the client, if any.
    """

    kind: ClassVar[str] = "client-end"
    at: float
    client: str
    died_with_site: str | None = None


@dataclass(frozen=True, slots=True)
class ProgramEnd:
    """The end of a user's program.

    Attributes:
        at: The time of its exit, in monotonic seconds.
        client: The client's name.
        status: Its exit status, negative for a signal; None if it ran until the recording ended.
        stderr: The end of its standard error, without the lines that were commits.
        stdout: The same of its standard output.
        log_lines: The number of lines that were no commits, on both.
        error: The last line that names an error, unless the log went on for some time without one.
        error_at: The time of that line, in monotonic seconds.
        is_pattern_slow: Whether the program was stopped because its pattern could not keep up with its output.
    """

    kind: ClassVar[str] = "program-end"
    at: float
    client: str
    status: int | None = None
    stderr: str = ""
    stdout: str = ""
    log_lines: int | None = None
    error: str | None = None
    error_at: float | None = None
    is_pattern_slow: bool = False


@dataclass(frozen=True, slots=True)
class Awake:
    """A period in which a process of the recording ran, so that its silence is meaningful (``stalls.py``).

    Attributes:
        at: The end of the period, in monotonic seconds. The process's next record may extend it.
        since: The start of the period, in monotonic seconds.
        process: A client's name, or ``sampler``.
        slept_seconds: The time for which the machine slept just before ``since``, if it did.
        pressure_seconds: Of the sampler: the kernel's count of the time in which the lab has waited for a processor.
    """

    kind: ClassVar[str] = "awake"
    at: float
    since: float
    process: str
    slept_seconds: float | None = None
    pressure_seconds: float | None = None


@dataclass(frozen=True, slots=True)
class Attempt:
    """One attempt of a client to commit one row.

    ``acknowledged``: the server said that it is committed. ``refused``: certainly not committed (no
    connection, or the server said no); it is tried again under the same number. ``unknown``: sent, and no
    answer: it may be committed. ``cancelled``: committed on the leader alone, because the wait for its synchronous
    standby was cancelled; the server says so in a warning and promises nothing. ``failed``: a user's program
    has reported a failure, which may be any of the last three.

    Attributes:
        at: The start, in monotonic seconds.
        finished: The time of the response, the refusal or the timeout, in monotonic seconds.
        client: The client's name.
        sequence: The row's sequence number.
        attempt: The number of this attempt for that row, from 1.
        outcome: One of the outcomes above.
        node: The node that acknowledged the commit, or else the node to which the client is pinned.
        timeline: The timeline on which the commit was acknowledged.
        error: The error message, in one line.
        sqlstate: The error's SQLSTATE.
        key: The key that a user's program printed. Its start is unknown, so ``at`` equals ``finished``. A key in a
            mixed line has the outcome ``unknown`` and the number 0.
        worker: The program's worker that committed it.
        printed_ms: The duration that the program printed, in milliseconds.
    """

    kind: ClassVar[str] = "attempt"
    at: float
    finished: float
    client: str
    sequence: int
    attempt: int
    outcome: AttemptOutcome
    node: str | None = None
    timeline: int | None = None
    error: str | None = None
    sqlstate: str | None = None
    key: str | None = None
    worker: str | None = None
    printed_ms: float | None = None

    @property
    def seconds(self) -> float:
        """The duration of the attempt."""
        return self.finished - self.at

    @property
    def latency_ms(self) -> float | None:
        """The duration in milliseconds; None for a program that did not print it."""
        return self.printed_ms if self.client.startswith(PROGRAM) else 1000 * (self.finished - self.at)


@dataclass(frozen=True, slots=True)
class Reading:
    """The latest row of a client that its reader could see.

    Attributes:
        at: The time of the read, in monotonic seconds.
        client: The client's name.
        sequence: The row's sequence number.
        node: The node that was read.
    """

    kind: ClassVar[str] = "reading"
    at: float
    client: str
    sequence: int
    node: str


@dataclass(frozen=True, slots=True)
class Mark:
    """An incident, or any other event with a label on the time axis.

    A mark replaces an earlier one with the same ``id``: it is written when it begins and again when it ends.

    Attributes:
        at: The time of the event, in monotonic seconds.
        id: The identifier that all versions of the mark share.
        what: The incident's kind, such as ``primary-frozen``; the node's state if the origin is ``node-state``.
        nodes: The affected nodes.
        label_en: The English label; empty to let the figure derive one.
        label_fr: The French label; empty to use the English one.
        until: The end, in monotonic seconds; None while the incident lasts.
        is_incident: Whether the mark counts as a fault when outages are measured.
        low_seconds: The start of the predicted interval, counted from ``at``.
        high_seconds: The end of the predicted interval, counted from ``at``.
        measure: The event whose time is predicted, such as ``first commit``; None without a prediction.
        ordered_at: The start of the action, if ``at`` is its completion; None if both are the same.
        origin: The source of the mark (see ``Origin``).
        unmodelled: The translated names of what bears on the prediction and was not simulated.
        roles: The role of each of ``nodes`` just before, such as ``synchronous standby``; None if it is unknown.
        strength: The incident's strength by its name, such as ``{"fsync_ms": 15000.0}``, if it has one.
        is_of_links: Whether it affects only the links between its nodes, which may have another incident meanwhile.
    """

    kind: ClassVar[str] = "mark"
    at: float
    id: str
    what: str
    nodes: tuple[str, ...] = ()
    label_en: str = ""
    label_fr: str = ""
    until: float | None = None
    is_incident: bool = True
    low_seconds: float | None = None
    high_seconds: float | None = None
    measure: str | None = None
    ordered_at: float | None = None
    origin: Origin = "declared"
    unmodelled: tuple[str, ...] = ()
    roles: tuple[str | None, ...] = ()
    strength: dict[str, float] = field(default_factory=dict, hash=False)
    is_of_links: bool = False

    @property
    def occupied(self) -> tuple[str, ...]:
        """The nodes that it can have frozen or stopped, and that its undo starts."""
        return () if self.is_of_links else self.nodes

    @property
    def begun_at(self) -> float:
        """The start of the incident's action, in monotonic seconds."""
        return self.at if self.ordered_at is None else self.ordered_at

    @property
    def roles_by_node(self) -> dict[str, str | None]:
        """The affected nodes with their roles. A mark of an earlier release has no roles."""
        return dict.fromkeys(self.nodes) | dict(zip(self.nodes, self.roles, strict=False))

    @property
    def label(self) -> str:
        """The mark's own label, in the reader's language if it has both."""
        return self.label_fr if language() == "fr" and self.label_fr else self.label_en


def client_label(name: str, language: Language | None = None) -> str:
    """Return what charts, sentences and tables call a client.

    Args:
        name: The client's name: ``PROGRAM`` and the user's name, or a prefix, a hyphen and six hexadecimal digits.
        language: The label's language; by default the reader's.

    Returns:
        A program's own name; ``multi-host``, ``multi-host in A`` or ``pinned to pg-1`` for a default prefix; else the
        prefix.
    """
    if name.startswith(PROGRAM):
        return name.removeprefix(PROGRAM)
    prefix = re.sub("-[0-9a-f]{6}$", "", name)
    if prefix.startswith("at-"):
        return LazyText("pinned to {node}").translate(language, node=prefix.removeprefix("at-"))
    if prefix.startswith(in_site := f"{ORDINARY_CLIENT}-in-"):
        return LazyText("multi-host in {site}").translate(language, site=prefix.removeprefix(in_site))
    return LazyText("multi-host").translate(language) if prefix == ORDINARY_CLIENT else prefix


_LabRecord = MemberSample | NodeChange | EtcdSample | KeyEvent | LeaseSample | AddressSample | NodeEvent
_ClientRecord = ClientInfo | ClientEnd | ProgramEnd | Attempt | Reading
Record = Header | _LabRecord | _ClientRecord | Awake | Mark

_KINDS: dict[str, type[Any]] = {cls.kind: cls for cls in get_args(Record)}
_FIELDS: dict[str, tuple[str, ...]] = {kind: tuple(f.name for f in fields(cls)) for kind, cls in _KINDS.items()}
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, default=msgspec.to_builtins).encode


def to_dict(record: Record) -> dict[str, Any]:
    """Convert a record to a flat dictionary.

    Returns:
        The kind under the key ``record``, and the fields that are not None, with floats rounded to four decimals.
    """
    document: dict[str, Any] = {"record": record.kind}
    for name in _FIELDS[record.kind]:
        value = getattr(record, name)
        if value is not None:
            document[name] = round(value, 4) if isinstance(value, float) else value
    return document


def to_json(record: Record) -> str:
    """Serialize a record.

    Returns:
        One line of JSON, without a newline.
    """
    return _encode(to_dict(record))


def from_json(line: str | bytes) -> Record | None:
    """Parse a record, ignoring unknown fields.

    Returns:
        The record; None if the line is incomplete (after a crash), damaged, or of an unknown kind.
    """
    try:
        document = msgspec.json.decode(line.removeprefix(codecs.BOM_UTF8) if isinstance(line, bytes) else line)
        kind = _KINDS.get(document["record"])
        record: Record | None = msgspec.convert(document, kind) if kind else None
    except (ValueError, TypeError, LookupError, RecursionError):
        return None
    return record
