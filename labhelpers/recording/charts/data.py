"""Reduces a recording, record by record, to what a figure shows, merging equal states and downsampling time series."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from labhelpers.lab.nodes.sites import Sites
from labhelpers.recording import stalls
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.episodes import Events
from labhelpers.recording.analysis.lanes import MemberLane, Stretch, Stretches
from labhelpers.recording.analysis.split_brain import SplitBrain, Writers
from labhelpers.recording.charts.downsampling import Thinned
from labhelpers.recording.charts.lease import LeaseCurve
from labhelpers.recording.charts.strips import ClientStrip
from labhelpers.recording.records import (
    AddressSample,
    Attempt,
    Awake,
    ClientEnd,
    ClientInfo,
    Header,
    KeyEvent,
    LeaseSample,
    Mark,
    MemberSample,
    NodeChange,
    ProgramEnd,
    Record,
)
from labhelpers.recording.stalls import UNOBSERVED_AFTER_SECONDS, Stall, Stalls, notable

LAG_POINTS = 1200
KEPT_STALLS = 200
KEPT_PERIODS = 100


class ChartData(Events):
    """The data of a figure's bands. Times are monotonic seconds.

    Args:
        accounts: The commit audits of a finished recording, whose lost commits are highlighted.
    """

    def __init__(self, accounts: Sequence[Account] = ()) -> None:
        super().__init__(Stalls(KEPT_STALLS))
        self.header: Header | None = None
        self.end = 0.0
        self.lanes: dict[str, MemberLane] = {}
        self.lease = LeaseCurve()
        self.addresses: dict[str, Stretches] = {}
        self.lag: dict[str, Thinned] = {}
        self.clients: dict[str, ClientStrip] = {}
        self.lost: list[Attempt] = []
        self._lost = {(account.client, sequence) for account in accounts for sequence in account.lost}
        self.audited = sum(account.acknowledged for account in accounts)
        self.writers = Writers(KEPT_PERIODS)
        self._answering: set[str] = set()
        self._leader_sample: MemberSample | None = None

    @property
    def members(self) -> tuple[str, ...]:
        """The names of the PostgreSQL nodes, from the header or else from the lanes."""
        return self.header.members if self.header else tuple(self.lanes)

    @property
    def shown_members(self) -> tuple[str, ...]:
        """The members that have a lane, site by site. A second instance may exist only on those that have answered."""
        order = [*self.sites.nodes, None]
        members = sorted(self.members, key=lambda member: order.index(self.sites.site_of(member)))
        if self.header is None or self.header.scope.endswith("-main"):
            return tuple(members)
        return tuple(member for member in members if member in self._answering)

    @property
    def sites(self) -> Sites:
        """The lab's sites; false if it has none."""
        return (self.header and self.header.sites) or Sites()

    def feed(self, records: Iterable[Record]) -> None:
        """Add several records."""
        for record in records:
            self.add(record)

    def add(self, record: Record) -> None:
        """Update the bands with one record.

        Args:
            record: The next record. A kind that is not drawn only advances ``end``.
        """
        match record:
            case Header():
                self.header, self.begin = record, record.at
                for member in record.members:
                    self._lane(member)
            case MemberSample():
                self._sampled(record)
            case NodeChange():
                self.add_event(record)
                if self.header is None or record.node in self.header.members:
                    self._lane(record.node).node_changed(record.at, record.state)
            case KeyEvent() | Mark():
                self.add_event(record)
            case LeaseSample():
                self.lease.add(record)
            case AddressSample():
                state = {0: "absent", 1: "held"}.get(len(record.holders), "duplicate")
                lane = self.addresses.setdefault(record.client, Stretches())
                lane.note(record.at, state, note=" + ".join(record.holders))
            case ClientInfo():
                self._strip(record.client).describe(record)
            case ProgramEnd():
                self._strip(record.client).exit = record
            case ClientEnd():
                self._strip(record.client).end(record)
            case Awake():
                self._stalls.add(record)
            case Attempt():
                self._attempted(record)

        if not isinstance(record, Mark):
            self.end = max(self.end, record.finished if isinstance(record, Attempt) else record.at)
        if self.begin is None:
            self.begin = record.at

    def _attempted(self, attempt: Attempt) -> None:
        is_lost = attempt.outcome == "acknowledged" and (attempt.client, attempt.sequence) in self._lost
        if is_lost:
            self.lost.append(attempt)
        self.writers.attempted(attempt)
        self._strip(attempt.client).attempted(attempt, is_lost=is_lost)

    def _strip(self, client: str) -> ClientStrip:
        if client not in self.clients:
            self.clients[client] = ClientStrip(ClientInfo(self.end, client))
        return self.clients[client]

    def _lane(self, member: str) -> MemberLane:
        if member not in self.lanes:
            self.lanes[member] = MemberLane(member)
            self.lag[member] = Thinned(LAG_POINTS)
        return self.lanes[member]

    def _sampled(self, sample: MemberSample) -> None:
        if sample.answered:
            self._answering.add(sample.member)
        last_stretch = self._lane(sample.member).stretches.last
        if last_stretch is not None and sample.at - last_stretch.end > UNOBSERVED_AFTER_SECONDS:
            self.lag[sample.member].add(last_stretch.end, None)
        self._lane(sample.member).sampled(sample, self.key.holder)
        self.key.stretches.until(sample.at)
        if sample.role == "leader":
            self._leader_sample = sample
        lag_bytes = self._lag_behind_halted_leader(sample) if sample.lag_bytes is None else sample.lag_bytes
        self.lag[sample.member].add(sample.at, None if lag_bytes is None else float(lag_bytes))

    def _lag_behind_halted_leader(self, sample: MemberSample) -> int | None:
        """Return the lag behind a frozen or stopped leader, whose last position still holds. A failover loses it."""
        leader = self._leader_sample
        if leader is None or leader.location is None or sample.replayed is None or sample.timeline != leader.timeline:
            return None
        is_halted = self.node_states.get(leader.member) in ("frozen", "stopped")
        return max(leader.location - sample.replayed, 0) if is_halted else None

    @property
    def unwatched(self) -> list[Stall]:
        """The sampler's long stalls, during which the nodes were not observed."""
        return self._stalls.unwatched(self.end)

    @property
    def split_brains(self) -> list[SplitBrain]:
        """The periods in which two nodes were primaries, in time order."""
        return self.writers.split_brains(self.lanes.values())

    @property
    def main_client(self) -> ClientStrip | None:
        """The client whose outage is reported: the first built-in one that is not pinned, else the first one."""
        return min(self.clients.values(), key=lambda client: client.info.precedence, default=None)

    @property
    def unmeasured(self) -> list[Stall]:
        """The notable stalls of the main client."""
        return notable(self._stalls_of(self.main_client)) if self.main_client else []

    @property
    def pauses(self) -> list[Stretch]:
        """The periods in which the main client ran but had no acknowledged commit."""
        stretches = self.strip_of(self.main_client) if self.main_client else []
        return [stretch for stretch in stretches if stretch.what in ("interrupted", "waiting")]

    def strip_of(self, client: ClientStrip) -> list[Stretch]:
        """Return the stretches of one of ``clients``, as ``ClientStrip.stretches`` describes them."""
        return client.stretches(self._stalls_of(client), self.end)

    def _stalls_of(self, client: ClientStrip) -> list[Stall]:
        return self._stalls.of(client.info.client, self.end if client.ended_at is None else client.ended_at)

    def stretches_of(self, lane: Stretches, begin: float, end: float) -> Iterator[Stretch]:
        """Clip a lane to an interval, and remove the periods in which the nodes were not observed.

        Args:
            begin: The start of the interval, in monotonic seconds.
            end: The end of the interval, in monotonic seconds.

        Yields:
            The remaining parts of the stretches.
        """
        unwatched = self.unwatched
        for stretch in lane.between(begin, end):
            for since, until in stalls.parts_outside(unwatched, stretch.begin, stretch.end):
                yield replace(stretch, begin=since, end=until)


def chart_data_of(records: Iterable[Record], accounts: Sequence[Account] = ()) -> ChartData:
    """Reduce a whole recording to the data of its figure.

    Args:
        records: The records in any order. They are sorted here, because several writers do not write in time order.
        accounts: The commit audits, whose lost commits are highlighted.
    """
    chart_data = ChartData(accounts)
    chart_data.feed(sorted(records, key=_time))
    return chart_data


def _time(record: Record) -> float:
    if isinstance(record, Header):
        return float("-inf")
    return record.finished if isinstance(record, Attempt) else record.at
