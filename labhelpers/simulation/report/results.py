"""Holds each simulated scenario's worst outage, data loss and split brain, and explains the harmful ones."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, filterfalse

from labhelpers.common.i18n import tr
from labhelpers.simulation.model import COMMIT_EVERY_SECONDS, MACHINE_LOSSES
from labhelpers.simulation.outcomes import OutcomeSummary, SimulationSummary, effects
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.tolerance import SurvivalLimit
from labhelpers.simulation.trace import LogLine, Outcome, Trace

_SETTINGS = {
    "nobody-leads": "synchronous_mode synchronous_node_count",
    "standbys-lost": "synchronous_node_count",
    "left-behind": "synchronous_mode_strict",
    "two-writers": "watchdog.mode synchronous_mode synchronous_commit",
    "clients-hang": "watchdog.mode",
    "pod": "",
    "switchover-refused": "",
    "leader-ahead": "synchronous_mode",
    "synchronous-loss": "synchronous_commit synchronous_mode_strict",
    "asynchronous-loss": "synchronous_mode maximum_lag_on_failover",
    "watchdog-reset": "ttl loop_wait retry_timeout watchdog.safety_margin",
    "unread-error": "retry_timeout",
    "no-dcs": "failsafe_mode retry_timeout",
    "no-failover": "synchronous_mode",
    "lag-limit": "maximum_lag_on_failover",
    "standby-lag": "",
    "no-quorum": "",
    "commits-wait": "synchronous_mode_strict synchronous_standby_names wal_sender_timeout",
    "stranded": "use_pg_rewind",
}
_WITHOUT_PROMOTION = (
    "nobody-leads", "standbys-lost", "switchover-refused", "leader-ahead", "no-failover", "lag-limit", "standby-lag",
    "commits-wait",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ScenarioResult:
    """The result of simulating one scenario.

    Attributes:
        scenario: The scenario that was simulated.
        outcomes: The outcome of each run; empty if the simulation failed, or if the scenario ``depends_on_pod``.
        effects: One summary for each kind of outcome, the worst first.
        typical: The trace of a typical run among the worst, or None if there is no run.
        failure: The error message, if the simulation failed.
        limit: The result of a scenario with ``finds_limit``. It has no outcomes and no effects, and its ``typical``
            run is the shortest that the leader does not survive.
        waiting_runs: The number of runs that end with a healthy leader whose commits wait for a standby.
        endless: The trace of a run whose outage does not end, if the typical run's does.
    """

    scenario: Scenario
    outcomes: tuple[Outcome, ...]
    effects: tuple[OutcomeSummary, ...]
    typical: Trace | None
    failure: str = ""
    limit: SurvivalLimit | None = None
    waiting_runs: int = 0
    endless: Trace | None = None

    @classmethod
    def of(cls, scenario: Scenario, traces: Sequence[Trace]) -> ScenarioResult:
        """Return the result of a scenario whose runs have all finished."""
        outcomes = tuple(trace.outcome for trace in traces)
        is_switchover = any(fault.kind == "switchover" for fault in scenario.faults)
        summaries = [replace(one, is_refused=is_switchover and one.kind == "steady") for one in effects(outcomes)]
        summaries.sort(key=lambda one: max(_harm(run) for run in outcomes if run.kind == one.kind), reverse=True)
        worst = max(map(_harm, outcomes))
        typical = SimulationSummary.of([trace for trace in traces if _harm(trace.outcome) == worst]).typical
        endless = next((trace for trace in traces if trace.outcome.outage_seconds is None), None)
        return cls(
            scenario,
            outcomes,
            tuple(summaries),
            typical,
            waiting_runs=sum(map(_commits_wait, traces)),
            endless=None if typical.outcome.outage_seconds is None else endless,
        )

    def has_logged(self, text: str) -> bool:
        """Return whether a text is in the log of a run whose outage does not end, or else of the typical run."""
        return any(text in line.text for line in (self.endless.log if self.endless else self.log))

    @property
    def clients_hang(self) -> bool:
        """True if, in any run, clients wait on a former primary until an operator intervenes."""
        return any(run.clients_hang for run in self.outcomes)

    @property
    def is_refused(self) -> bool:
        """True if Patroni refuses the scenario's switchover in any run."""
        return any(effect.is_refused for effect in self.effects)

    @property
    def has_watchdog_reset(self) -> bool:
        """True if the watchdog resets a machine in a run whose outage does not end, or else in the typical run."""
        trace = self.endless or self.typical
        return trace is not None and trace.has_watchdog_reset

    @property
    def stranded(self) -> list[str]:
        """The members that, in some run, do not follow the leader again after the faults are over."""
        return sorted({name for effect in self.effects for name in effect.stranded})

    @property
    def worst_outage_seconds(self) -> float:
        """The upper end of the outage's range; infinite if an outage does not end, or is not known."""
        return self._worst(math.inf if effect.outage is None else effect.outage[1] for effect in self.effects)

    @property
    def worst_lost_seconds(self) -> float:
        """The longest period of lost commits; infinite if the loss does not end, or is not known."""
        return self._worst(
            math.inf if effect.is_open_ended or effect.lost_seconds is None else effect.lost_seconds
            for effect in self.effects
        )

    @property
    def worst_two_writers_seconds(self) -> float:
        """The longest split brain; infinite if one does not end, or is not known."""
        return self._worst(math.inf if effect.is_open_ended else effect.two_writers_seconds for effect in self.effects)

    def _worst(self, times: Iterable[float]) -> float:
        return math.inf if self.failure or self.scenario.depends_on_pod else max(times, default=0.0)

    @property
    def log(self) -> list[LogLine]:
        """Patroni's log of the typical run."""
        return self.typical.log if self.typical else []


def _harm(run: Outcome) -> tuple[bool, ...]:
    """Return a key that is greater for a worse run, and equal for runs that differ only by some seconds."""
    return (
        run.two_writers_seconds > 0,
        run.outage_seconds is None,
        (run.lost or 0) * COMMIT_EVERY_SECONDS > UNNOTICED_SECONDS,
        bool(run.lost),
        run.lost is None,
        (run.outage_seconds or 0) >= UNNOTICED_SECONDS,
    )


@dataclass(frozen=True, slots=True)
class Surprise:
    """A result that few users expect.

    Attributes:
        kind: A stable identifier, one of the keys of ``_SETTINGS``.
        text: The explanation for the user.
        scenarios: The names of the scenarios that show it.
        is_in_pod: Whether the members run in Pods, which have no watchdog to set up.
        obstacles: The cluster's settings that can keep a member from being promoted.
    """

    kind: str
    text: str
    scenarios: tuple[str, ...]
    is_in_pod: bool = False
    obstacles: tuple[str, ...] = ()

    @property
    def settings(self) -> tuple[str, ...]:
        """The settings that affect it. They are no advice, since each has a price in other scenarios."""
        names = [name for name in _SETTINGS[self.kind].split() if not (self.is_in_pod and name == "watchdog.mode")]
        if self.kind == "no-failover" and any(name.startswith("postgres-") for name in self.scenarios):
            names.append("primary_start_timeout")
        return tuple(dict.fromkeys([*self.obstacles, *names] if self.kind in _WITHOUT_PROMOTION else names))


def surprises(
    results: Sequence[ScenarioResult],
    synchronous: bool,
    dcs_nodes: Sequence[str] = (),
    is_in_pod: bool = False,
    obstacles: tuple[str, ...] = (),
) -> Iterator[Surprise]:
    """Yield the results that few users expect.

    Args:
        synchronous: Whether the cluster is in synchronous mode, in which a lost commit is a surprise.
        dcs_nodes: The machines of the DCS's servers, to tell whether an outage is due to the loss of their majority.
        is_in_pod: See ``Surprise``.
        obstacles: See ``Surprise``.
    """
    findings = chain(
        _split_brains(results),
        _hanging_clients(results),
        _lost_commits(results, synchronous),
        _dcs_outages(results),
        _missing_failovers(results, synchronous, dcs_nodes),
        _refused_switchovers(results),
        _stranded_members(results),
        _surprise("pod", pod_text(), (result for result in results if result.scenario.depends_on_pod)),
    )
    return (replace(finding, is_in_pod=is_in_pod, obstacles=obstacles) for finding in findings)


def pod_text() -> str:
    """Return why the failure of Patroni alone is not simulated in a Pod."""
    return tr(
        "If Patroni dies or hangs in a Pod, the outcome depends on the liveness probe and the Service, which are not "
        "simulated. Try both faults on a test cluster."
    )


def _surprise(kind: str, text: str, results: Iterable[ScenarioResult]) -> Iterator[Surprise]:
    """Yield one surprise for all these results, unless there is none."""
    if names := tuple(result.scenario.name for result in results):
        yield Surprise(kind, text, names)


def _split_brains(results: Sequence[ScenarioResult]) -> Iterator[Surprise]:
    text = tr("Two nodes accept writes at once, and what one of them acknowledges will be lost.")
    return _surprise("two-writers", text, filter(_has_split_brain, results))


def _hanging_clients(results: Sequence[ScenarioResult]) -> Iterator[Surprise]:
    text = tr(
        "A replica is promoted, but libpq clients hang on the former leader, whose commits wait for a standby. Clients "
        "behind HAProxy recover (--clients haproxy)."
    )
    return _surprise("clients-hang", text, (one for one in results if one.clients_hang))


def _refused_switchovers(results: Sequence[ScenarioResult]) -> Iterator[Surprise]:
    text = tr("Patroni refuses the switchover, because no replica may be promoted.")
    return _surprise("switchover-refused", text, (one for one in results if one.is_refused))


def _lost_commits(results: Sequence[ScenarioResult], synchronous: bool) -> Iterator[Surprise]:
    if synchronous:
        text = tr("Acknowledged commits are lost, although the cluster is synchronous.")
        lossy = (result for result in results if any(effect.lost_seconds for effect in result.effects))
        return _surprise("synchronous-loss", text, lossy)
    text = tr("More than a second of acknowledged commits is lost.")
    lossy = (one for one in results if any((effect.lost_seconds or 0) > UNNOTICED_SECONDS for effect in one.effects))
    return _surprise("asynchronous-loss", text, filterfalse(_has_split_brain, lossy))


def _dcs_outages(results: Sequence[ScenarioResult]) -> Iterator[Surprise]:
    endless = [result for result in results if _is_about_dcs(result) and _ends_without_leader(result)]
    text = tr(
        "The watchdog resets the leader while its Patroni still waits for the DCS: before it can demote, and "
        "before failsafe mode can begin."
    )
    yield from _surprise("watchdog-reset", text, (one for one in endless if one.has_watchdog_reset))
    endless = [result for result in endless if not result.has_watchdog_reset]
    text = tr(
        "Patroni cannot read etcd's error, and demotes the leader at once, even in failsafe mode. Patroni 4.0.8 and "
        "4.1.1 correct that. With three etcd members, a retry_timeout of at most 20 avoids it in a loss of quorum."
    )
    yield from _surprise("unread-error", text, filter(_has_unread_error, endless))
    endless = list(filterfalse(_has_unread_error, endless))
    text = tr(  # https://github.com/patroni/patroni/issues/1588
        "The leader loses the DCS server on its own machine, and demotes itself. It still answers the replicas and has "
        "more WAL, so none of them takes over."
    )
    yield from _surprise("leader-ahead", text, filter(_is_leader_ahead, endless))
    text = tr("Without the DCS, the leader demotes itself and nobody writes.")
    text += " " + tr("Failsafe mode prevents that only while every member answers the leader.")
    yield from _surprise("no-dcs", text, filterfalse(_is_leader_ahead, endless))


def _has_unread_error(result: ScenarioResult) -> bool:
    return result.has_logged("<Unknown error") and result.has_logged("failed to update leader lock")


def _is_leader_ahead(result: ScenarioResult) -> bool:
    return result.has_logged("is ahead of my wal position")


def _missing_failovers(
    results: Sequence[ScenarioResult], synchronous: bool, dcs_nodes: Sequence[str]
) -> Iterator[Surprise]:
    results_by_reason = defaultdict(list)
    for result in results:
        if _ends_without_leader(result) and not _is_about_dcs(result):
            results_by_reason[_why_nobody_writes(result, synchronous, dcs_nodes)].append(result)
    for (kind, text), alike in results_by_reason.items():
        yield from _surprise(kind, text, alike)


def _why_nobody_writes(result: ScenarioResult, synchronous: bool, dcs_nodes: Sequence[str]) -> tuple[str, str]:
    """Return the kind and the text of the finding, which tells a configured protection from a failure."""
    trace = result.endless or result.typical
    if result.waiting_runs:
        return "commits-wait", tr(
            "Commits wait for a standby that is gone, as strict mode or your own synchronous_standby_names demands. "
            "Writes survive the loss of a machine only with a spare standby, which takes at least three members."
        )
    if dcs_nodes and trace and _breaks_quorum(trace, set(dcs_nodes)):
        return "no-quorum", tr(
            "The DCS has lost its majority, so no member can be promoted. Check where its servers run."
        )
    if result.has_logged("exceeds maximum replication lag"):
        if synchronous and trace and trace.could_lead:
            return "standby-lag", tr(
                "If the leader fails during a bulk load, nobody is promoted: the synchronous standby has every "
                "acknowledged commit, but exceeds maximum_lag_on_failover. Raise that limit, for example to "
                "1099511627776 (1 TB). It then no longer limits the loss of commits made with synchronous_commit local "
                "or off, and you must lower it if you turn synchronous mode off."
            )
        return "lag-limit", tr(
            "A replica that lags by more than maximum_lag_on_failover is not promoted. This is the protection "
            "working: an operator decides whether to give up the missing WAL."
        )
    if synchronous and trace and _commits_behind_partition(trace):
        return "left-behind", tr(
            "While the links are down, the leader acknowledges commits that the other sites do not receive. After its "
            "loss, Patroni therefore promotes nobody, and a manual failover loses those commits."
        )
    if synchronous and trace and _loses_standbys(trace) and result.has_logged("not the healthiest"):
        return "standbys-lost", tr(
            "The leader is lost together with a synchronous standby, and no other member is known to have every "
            "commit. Patroni may choose a standby on the leader's site; from version 5.0 on, synchronous_cross_site "
            "can prefer another."
        )
    if sum(fault.kind in ("power-cut", "freeze") for fault in result.scenario.faults) > 1:
        return "nobody-leads", f"{tr('After two members are lost, none is promoted.')} {_quote(trace)}".strip()
    return "no-failover", f"{tr('No replica takes over.')} {_quote(trace)}".strip()


def _breaks_quorum(trace: Trace, dcs_nodes: set[str]) -> bool:
    """Return whether the faults of a run leave no majority of the DCS's servers, on either side of a partition."""
    faults = [fault for fault in trace.faults if fault.until is None]
    running = dcs_nodes.difference(*(fault.nodes for fault in faults if fault.kind in MACHINE_LOSSES))
    sides = [running.difference(group) for fault in faults for group in fault.groups] or [running]
    return 2 * max(map(len, sides)) <= len(dcs_nodes)


def _commits_behind_partition(trace: Trace) -> bool:
    """Return whether a partition precedes the loss of the leader, which acknowledges commits in between."""
    last_commit = max(trace.acknowledged.get(trace.leader or "", ()), default=0.0)
    return [fault.kind for fault in trace.faults] == ["partition", "power-cut"] and last_commit > UNNOTICED_SECONDS


def _loses_standbys(trace: Trace) -> bool:
    """Return whether one fault cuts the leader and a synchronous standby off from the other replicas."""
    groups = (set(group) for fault in trace.faults for group in (fault.nodes, *fault.groups))
    members = set(trace.acknowledged)
    return any(trace.leader in group and group & set(trace.standbys) and members - group for group in groups)


def _commits_wait(trace: Trace) -> bool:
    """Return whether a run ends with a healthy leader that is a primary, and acknowledges nothing."""
    leader = (trace.keys[-1].holder if trace.keys else None) or ""
    is_impaired = any(
        leader in fault.nodes and fault.kind not in ("switchover", "slow-link", "slow-replay") for fault in trace.faults
    )
    if trace.outcome.writers or leader not in trace.could_lead or is_impaired:
        return False
    return {state.member: state.role for state in trace.states}.get(leader) == "primary"


def _stranded_members(results: Sequence[ScenarioResult]) -> Iterator[Surprise]:
    for result in results:
        if stranded := result.stranded:
            text = tr("{members} does not follow the leader until an operator intervenes.", members=", ".join(stranded))
            yield from _surprise("stranded", text, [result])


def _quote(trace: Trace | None) -> str:
    """Return the log message that explains a run; empty if there is none."""
    reason = trace.reason if trace else None
    return tr("{member} logs: “{message}”", member=reason.member, message=reason.text) if reason else ""


def _is_about_dcs(result: ScenarioResult) -> bool:
    return result.scenario.name.startswith(("dcs-", "etcd-", "machine-majority-"))


def _has_split_brain(result: ScenarioResult) -> bool:
    return bool(result.effects) and result.worst_two_writers_seconds >= UNNOTICED_SECONDS


def _ends_without_leader(result: ScenarioResult) -> bool:
    return any(not effect.writers for effect in result.effects)
