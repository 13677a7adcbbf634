"""Heals the lab: undoes the incidents in the journal, repairs leftovers, and waits for a healthy cluster.

A leftover is a difference from a healed lab, such as a frozen node. ``KINDS`` lists those that are detected, including
those that the actions declare. Healing and the check for a clean lab (``incidents.leftovers``) use the same inspection,
``survey``. Not every leftover has a repair: ``service-starting`` is only awaited, and reported if it remains.

While it waits for the cluster, healing also rebuilds diverged members from the leader, and keeps their old data
(``rebuild``).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from typing import get_args

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.i18n import LazyText, in_seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents import actions, watchdog_device
from labhelpers.incidents.catalogue import BY_HAND, CATALOGUE, label_of
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import HealIncompleteError, LabBusyError
from labhelpers.incidents.healing.recovery import Recovery, wait_for_etcd, wait_for_health
from labhelpers.incidents.journal import Incident
from labhelpers.incidents.reinit.old_data import KEPT_COPIES
from labhelpers.lab.clients.transport import yaml_document
from labhelpers.lab.diagnosis import listed
from labhelpers.lab.diagnosis.etcd import OLD_DATA
from labhelpers.lab.diagnosis.node_reports import UNIT_LISTENS
from labhelpers.lab.diagnosis.restore import RESTORE_IN_PROGRESS, restore_probe, restores_in

HEALTHY_TIMEOUT_SECONDS = 120.0
"""Enough for the expiry of a lease, the rebuilding of a diverged member, and one HA loop cycle."""
PROBE_SECONDS = 10.0
INIT = 1
"""The process id of a node's init, which can't be resumed by a signal from inside the node."""
SETTLE_SECONDS = 15.0
REPAIRING_SECONDS = 90.0
"""No further pass of repairs begins after this time."""
REPAIR_PASSES = 3
UNDO_ATTEMPTS = 2
"""The number of attempts to undo the journal if something fails."""


@dataclass(frozen=True, slots=True)
class Leftover:
    """One difference from a healed lab.

    Attributes:
        kind: A key of ``KINDS``.
        node: The affected node; None if it concerns the whole lab.
        detail: Text shown in brackets, such as the name of a systemd unit.
        pid: The id of a suspended process on its node.
    """

    kind: str
    node: str | None
    detail: str = ""
    pid: int | None = None

    @property
    def place(self) -> str:
        """The node, for a kind that has one."""
        assert self.node is not None
        return self.node

    @property
    def subject(self) -> tuple[str | None, str, object]:
        """What the leftover is about. This stays the same if a repair only changes how it looks."""
        return (self.node, "service", self.detail) if self.kind in _OF_SERVICES else (self.node, self.kind, self.pid)

    def __str__(self) -> str:
        description = str(KINDS[self.kind].description)
        return " ".join(part for part in (self.node, description, f"({self.detail})" if self.detail else "") if part)


@dataclass(frozen=True, slots=True)
class LeftoverKind:
    """One kind of leftover, with its detection and its repair.

    Attributes:
        description: The description shown to the user.
        repair: The repair. None: the leftover disappears when its node is brought back, or by itself.
        shell_test: A shell test that succeeds on an affected node, if such a test is enough to detect it.
        on_host: Whether that test runs on this machine instead, once for each node.
    """

    description: LazyText
    repair: Callable[[LabDriver, Leftover], None] | None = None
    shell_test: str = ""
    on_host: bool = False


def _kinds_of_actions() -> Iterator[tuple[str, LeftoverKind]]:
    """Yield the kind of leftover that each action declares. Its repair is the action's inverse."""

    def undo(action: Callable[[str], actions.Action], driver: LabDriver, leftover: Leftover) -> None:
        action(leftover.place).undo(driver, "")

    for action in get_args(actions.Action):
        if detection := action.detection:
            repair = partial(undo, action)
            yield detection.kind, LeftoverKind(detection.description, repair, detection.shell_test, detection.on_host)


def _running(script: str) -> Callable[[LabDriver, Leftover], None]:
    return lambda driver, leftover: actions.run_on(driver, leftover.place, script.format_map(asdict(leftover)))


KINDS: Mapping[str, LeftoverKind] = {
    "journal": LeftoverKind(LazyText("incident in the journal")),
    "rules": LeftoverKind(LazyText("nftables rules"), lambda driver, _: driver.network.drop_table()),
    "firewall": LeftoverKind(
        LazyText("the lab's firewall rules not loaded"), lambda driver, _: driver.network.load_lab_rules()
    ),
    "namespace": LeftoverKind(LazyText("unused network namespace"), lambda driver, _: driver.client_network.remove()),
    "frozen": LeftoverKind(LazyText("frozen")),
    "stopped": LeftoverKind(LazyText("stopped")),
    "link-down": LeftoverKind(LazyText("network link down")),
    "link-detached": LeftoverKind(LazyText("network link outside the bridge")),
    "unreachable": LeftoverKind(LazyText("does not answer")),
    "detection-failed": LeftoverKind(LazyText("could not be checked, because a program is missing or not executable")),
    "suspended": LeftoverKind(LazyText("process suspended"), _running("kill -CONT {pid}")),
    "service-down": LeftoverKind(LazyText("service stopped"), _running("systemctl restart --no-block {detail}")),
    "service-starting": LeftoverKind(LazyText("service that fails to start")),
    "watchdog": LeftoverKind(
        LazyText("watchdog device of the lab"),
        lambda driver, leftover: watchdog_device.remove_from(driver, leftover.place),
        watchdog_device.IS_LEFT,
    ),
    "etcd-removed": LeftoverKind(
        LazyText("etcd member outside the cluster"),
        lambda driver, leftover: driver.cluster.rejoin_etcd(leftover.place),
    ),
    "etcd-full": LeftoverKind(
        LazyText("etcd over its space quota, refusing writes"),
        lambda driver, _: driver.cluster.make_room_in_etcd(),
    ),
    **dict(_kinds_of_actions()),
}


@dataclass(slots=True, repr=False)
class HealReport:
    """The result of healing.

    Attributes:
        undone: The incidents that were undone, as text.
        repaired: The leftovers that were repaired and the members that were rebuilt, as text.
        unresolved: The incidents, leftovers and problems that remain, as text.
        notes: Remarks about things that healing does not change.
        healthy: Whether the cluster is healthy. None: there is no cluster, it was not awaited, or an incident began.
        cluster: The cluster's state as text, or the reason why it is unknown.
        seconds: The duration of the healing.
        has_warnings: Whether the notes include a problem or a warning of the diagnosis.
        changes: The lines that describe changes of the configuration; ``workshop heal`` and the panel add them.
    """

    undone: list[str] = field(default_factory=list)
    repaired: list[str] = field(default_factory=list)
    unresolved: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    healthy: bool | None = None
    cluster: str = ""
    seconds: float = 0.0
    has_warnings: bool = False
    changes: list[str] = field(default_factory=list)

    def add_ended(self, entry: Incident) -> None:
        """Report an incident that has left the journal: as undone, or in a note if its repair is left to Patroni."""
        if entry.kind in CATALOGUE and CATALOGUE[entry.kind].is_left_to_patroni:
            self.notes.append(tr("After a crash, it is Patroni that restarts PostgreSQL on {node}.", node=entry.where))
        else:
            self.undone.append(label_of(entry))

    @property
    def ok(self) -> bool:
        """True if nothing is unresolved and the cluster was not found unhealthy."""
        return not self.unresolved and self.healthy is not False

    @property
    def sentences(self) -> list[str]:
        """The report as lines of text in the user's language."""
        lines = [tr("Undone: {what}", what=text) for text in self.undone]
        lines += [tr("Repaired: {what}", what=text) for text in self.repaired]
        lines += [tr("Still there: {what}", what=text) for text in self.unresolved]
        lines += [tr("Note: {what}", what=text) for text in self.notes]
        if not self.undone and not self.repaired and not self.unresolved:
            lines.append(tr("Nothing to undo."))
        lines += self.changes
        if self.healthy is not None:
            state = tr("healthy") if self.healthy else tr("NOT healthy")
            took = in_seconds(self.seconds)
            lines.append(tr("Cluster {state} after {took}: {cluster}", state=state, took=took, cluster=self.cluster))
        return lines

    def __repr__(self) -> str:
        return "\n".join(self.sentences)


# Prints a node's state, one fact per line. It checks `enabled` services only: a service that a chapter has not set up
# yet, or has disabled on purpose, is not a leftover.
_PROBE = """\
echo answers
others=$(cd /etc/patroni 2>/dev/null && basename -s .yml -a [0-9]*.yml | sed 's/^/patroni@/' | grep -Fv -e '*' -e {own})
for unit in etcd {own} $others; do
  systemctl is-enabled -q "$unit" 2>/dev/null || continue
  echo "has $unit"
  case $(systemctl is-active "$unit" 2>/dev/null) in
    active|reloading) {listens} || echo "silent $unit" ;;
    activating) echo "starting $unit" ;;
    *) echo "down $unit" ;;
  esac
done
[ ! -e {config} ] || sed 's/^/{mark}/' {config}
ps -eo pid=,stat=,comm= | while read -r pid stat comm; do
  case $stat in T*) case $comm in patroni*|postgres|etcd|systemd) echo "suspended $pid $comm" ;; esac ;; esac
done
{tests}
exit 0
"""
_CONFIG = "config: "
_OF_SERVICES = ("service-down", "service-starting")
_OFFLINE = ("frozen", "stopped", "link-down", "link-detached")
_REPAIRED_AT_ONCE = (*_OFFLINE, "etcd-full", "detection-failed")
"""The kinds of leftover whose repair succeeds at once or not at all."""


@dataclass(frozen=True, slots=True)
class Survey:
    """The result of one inspection of the lab.

    Attributes:
        leftovers: All differences from a healed lab.
        members: The nodes on which Patroni is set up.
        silent: The units that are active, but whose own process listens on no port, each as node and unit.
        has_etcd: Whether etcd is set up on a node.
        is_restoring: Whether a restore is in progress, during which no Patroni may be started.
    """

    leftovers: tuple[Leftover, ...]
    members: tuple[str, ...]
    silent: tuple[tuple[str, str], ...] = ()
    has_etcd: bool = False
    is_restoring: bool = False


def survey(driver: LabDriver) -> Survey:
    """Find everything that incidents, or manual changes, have left behind.

    Returns:
        The leftovers, and the members of the cluster.
    """
    states = driver.containers.states()
    running = [node for node, state in states.items() if state == "running"]
    leftovers = [*_outside_nodes(driver, states), *_probe_host(driver)]
    on_nodes = _probe_nodes(driver, running)
    if on_nodes.is_restoring:  # a node that boots starts its Patroni
        leftovers = [item for item in leftovers if item.kind != "stopped" or item.node not in driver.topology.postgres]
    if not on_nodes.members and not on_nodes.has_etcd:
        return Survey((*leftovers, *on_nodes.leftovers), ())
    etcd_problems = driver.cluster.etcd_problems()  # only these two kinds can be repaired without data loss
    removed = {problem.node: problem.line for problem in etcd_problems if problem.kind == "etcd-removed"}
    leftovers += [inner for inner in on_nodes.leftovers if inner.node not in removed or inner.kind not in _OF_SERVICES]
    if on_nodes.members:  # without Patroni's keys, nothing tells which etcd cluster is the right one
        leftovers += [Leftover("etcd-removed", node, line) for node, line in removed.items()]
    leftovers += [Leftover("etcd-full", None) for problem in etcd_problems if problem.kind == "etcd-full"]
    return Survey(tuple(leftovers), on_nodes.members, on_nodes.silent, on_nodes.has_etcd, on_nodes.is_restoring)


def _outside_nodes(driver: LabDriver, states: Mapping[str, str]) -> Iterator[Leftover]:
    """Yield the leftovers in the lab's network, and the containers that do not run."""
    if driver.network.table_exists():
        yield Leftover("rules", None, driver.network.table)
    if driver.network.lacks_lab_rules():
        yield Leftover("firewall", None)
    if driver.client_network.is_left_behind():
        yield Leftover("namespace", None)
    yield from (Leftover(state, node) for node, state in states.items() if state in ("frozen", "stopped"))
    yield from (Leftover("link-down", node) for node in states if driver.network.is_up(node) is False)
    running = (node for node, state in states.items() if state == "running")
    yield from (Leftover("link-detached", node) for node in running if driver.network.is_detached(node))


def _shell_tests(*, on_host: bool, prefix: str = "") -> str:
    """Return a script that prints, after ``prefix``, each kind whose shell test succeeds or can't be executed."""
    kinds = {name: kind for name, kind in KINDS.items() if kind.shell_test and kind.on_host == on_host}
    return "\n".join(
        f"({kind.shell_test}) >/dev/null\n"
        f"case $? in 0) echo {prefix} {name} ;; 126 | 127) echo {prefix} detection-failed {name} ;; esac"
        for name, kind in kinds.items()
    )


def _probe_host(driver: LabDriver) -> list[Leftover]:
    """Find the leftovers of each node that are on this machine."""
    scripts = {node: _shell_tests(on_host=True, prefix=node) for node in driver.topology.names}
    lines = driver.network.run(scripts).splitlines()
    return [Leftover(kind, node, " ".join(detail)) for node, kind, *detail in map(str.split, lines)]


def _probe_nodes(driver: LabDriver, running: Sequence[str]) -> Survey:
    """Find the leftovers inside the running nodes."""
    leftovers: list[Leftover] = []
    members: list[str] = []
    silent: list[tuple[str, str]] = []
    patroni, has_etcd = driver.topology.patroni_unit, False
    tests = f"{_shell_tests(on_host=False)}\n{restore_probe(driver.topology)}"
    probe = _PROBE.format(
        own=patroni, config=driver.topology.patroni_config, mark=_CONFIG, tests=tests, listens=UNIT_LISTENS
    )
    answers = driver.nodes.try_run(running, probe, timeout=PROBE_SECONDS)
    is_restoring = bool(restores_in({answer.node: answer.stdout for answer in answers}, driver.topology))
    for answer in answers:
        words = [line.split() for line in answer.stdout.splitlines() if line.strip()]
        if ["answers"] not in words:
            leftovers.append(Leftover("unreachable", answer.node, answer.error or answer.stderr.strip()[-300:]))
            continue
        has_etcd = has_etcd or ["has", "etcd"] in words
        for word, *rest in words:
            if word == "has" and rest == [patroni]:
                if _scope(answer.stdout) in (None, driver.topology.scope):  # a chapter may run another cluster there
                    members.append(answer.node)
            elif word in ("down", "starting"):
                leftovers.append(Leftover(f"service-{word}", answer.node, rest[0]))
            elif word == "silent":
                silent.append((answer.node, rest[0]))
            elif word == "suspended":
                leftovers.append(Leftover("suspended", answer.node, " ".join(rest), pid=int(rest[0])))
            elif word in KINDS:
                leftovers.append(Leftover(word, answer.node, " ".join(rest)))
    if not members:  # while the course's cluster is not set up, the Patroni of another one is its chapter's business
        leftovers = [leftover for leftover in leftovers if not leftover.detail.startswith("patroni@")]
    if is_restoring:  # the operator has stopped Patroni on purpose
        leftovers = [leftover for leftover in leftovers if leftover.detail != patroni]
    return Survey(tuple(leftovers), tuple(members), tuple(silent), has_etcd, is_restoring)


def _scope(probe_output: str) -> str | None:
    """Return the scope in the node's Patroni configuration; None if it can't be read."""
    lines = (line.removeprefix(_CONFIG) for line in probe_output.splitlines() if line.startswith(_CONFIG))
    document = yaml_document("\n".join(lines))
    return str(document["scope"]) if "scope" in document else None


def heal(
    engine: Engine,
    *,
    timeout: float = HEALTHY_TIMEOUT_SECONDS,
    wait: bool = True,
    progress: Callable[[str], None] = lambda _: None,
    lab_is_busy: Callable[[], bool] = lambda: False,
) -> HealReport:
    """Undo all incidents, repair all leftovers, and wait until the lab is healthy.

    Args:
        timeout: Seconds to wait for a healthy cluster.
        wait: False to return without waiting for a healthy cluster.
        progress: Called with a line of text at each step.
        lab_is_busy: Returns whether another command, such as ``goto`` or ``stop``, has locked the lab.

    Returns:
        The report. It includes failures on single nodes, and a lab that is not healthy in time.

    Raises:
        BusyError: Another process holds the journal's lock for too long.
        LabBusyError: Such a command began. Healing ends, because it would start the nodes that this command stops.
    """

    def end_if_busy() -> None:
        if lab_is_busy():
            raise LabBusyError(engine.driver.topology.lab)

    started = time.monotonic()
    report, deadline = HealReport(), started + REPAIRING_SECONDS * timeout_factor()
    repairs: dict[Leftover, str] = {}
    with engine.journal.locked(tr("healing")):  # waits for a power cut that has begun
        watchdog_device.stop_processes(engine.driver)
    for _ in range(UNDO_ATTEMPTS):
        stuck = _undo_all(engine, report, progress)
        latest = _repair_all(engine, repairs, progress, stuck, deadline, end_if_busy)
        # An obstacle may be repaired by now. A node that was frozen by hand may have been adopted meanwhile.
        if not stuck and all(entry.kind != BY_HAND for entry in engine.active()):
            break

    def new_incidents() -> list[str]:
        return [label_of(entry) for entry in engine.active() if entry.id not in stuck]

    def is_interrupted() -> bool:
        return lab_is_busy() or bool(new_incidents())

    outcome = None
    if wait and latest.members:
        outcome = wait_for_health(engine.driver, latest.members, is_interrupted, timeout, progress)
        end_if_busy()
        if (repairs or latest.leftovers) and outcome.healthy is not None:
            latest = _survey_when_started(engine.driver, repairs, SETTLE_SECONDS if outcome.healthy else 0)
    elif wait:
        outcome = wait_for_etcd(engine.driver, SETTLE_SECONDS if repairs or report.undone else 0)
    report.unresolved += stuck.values()
    _add_repairs(report, repairs, latest, outcome)
    if outcome and not latest.members:
        _add_problems(report, outcome)
    elif outcome:
        # The wait expected only the nodes that answered.
        missing = {leftover.node for leftover in latest.leftovers if leftover.kind in (*_OFFLINE, "unreachable")}
        outcome.healthy = outcome.healthy and missing.issubset(engine.driver.topology.backup)
        _add_recovery(report, outcome)
    heal_hint = command_hint("heal", engine.driver.topology.lab)
    report.notes += [
        tr("{what} began during the healing, and was left alone. To undo it: {again}", what=label, again=heal_hint)
        for label in new_incidents()
    ]
    report.seconds = time.monotonic() - started
    engine.say(report.sentences[-1])
    return report


def _undo_all(engine: Engine, report: HealReport, progress: Callable[[str], None]) -> dict[str, str]:
    """Undo the journal's incidents, and return the ids of those that remain, each with the reason."""
    stuck: dict[str, str] = {}
    with engine.journal.locked(tr("healing")):  # waits for an incident that is being injected
        entries = engine.active()
    for entry in entries:
        label = label_of(entry)
        progress(tr("undoing: {what}", what=label))
        try:
            if engine.undo(entry.id, tr("healed")):
                report.add_ended(entry)
        except HealIncompleteError as error:
            stuck[entry.id] = str(error)
    return stuck


def _repair_all(
    engine: Engine,
    repairs: dict[Leftover, str],
    progress: Callable[[str], None],
    stuck: Container[str],
    deadline: float,
    end_if_busy: Callable[[], None],
) -> Survey:
    """Repair the leftovers, note each attempt in ``repairs`` with its error if any, and return the last survey.

    Nodes are repaired from outside first (power, freezer, links), then inside, because a thawed node may contain
    suspended processes. The journal is locked only during a pass of repairs. An incident that began meanwhile (it is
    not in ``stuck``) is not repaired, and no pass begins after ``deadline`` (monotonic seconds).
    """
    driver = engine.driver
    latest = survey(driver)
    for _ in range(REPAIR_PASSES):
        if not latest.leftovers or time.monotonic() > deadline:
            break
        with engine.journal.locked(tr("healing")):
            end_if_busy()  # under this lock, which such a command takes before it stops a node (``Engine.forget``)
            if any(entry.id not in stuck for entry in engine.active()):
                break
            latest = survey(driver)  # another healing may have repaired it meanwhile
            for leftover in latest.leftovers:
                progress(tr("repairing: {residue}", residue=leftover))
            _repair_once(driver, latest.leftovers, repairs)
        attempted = {leftover.subject for leftover in latest.leftovers}
        latest = _survey_when_settled(driver)
        if attempted == {leftover.subject for leftover in latest.leftovers} and not any(repairs.values()):
            break  # the same repairs would have the same result
    return latest


def _repair_once(driver: LabDriver, leftovers: Sequence[Leftover], repairs: dict[Leftover, str]) -> None:
    """Try each repair once. Nodes are awaited in parallel."""
    offline = [leftover for leftover in leftovers if leftover.kind in _OFFLINE]
    unresponsive = [leftover for leftover in leftovers if _is_unresponsive(leftover)]
    for group, start in ((offline, actions.start_or_thaw), (unresponsive, _start)):
        if group:
            nodes = tuple(dict.fromkeys(leftover.place for leftover in group))
            repairs |= dict.fromkeys(group, "")
            with _noting_attempt(repairs, group[0]):
                start(driver, nodes)
                actions.wait_until_reachable(driver.nodes, *nodes)
    for leftover in leftovers:
        if leftover not in (*offline, *unresponsive) and (repair := KINDS[leftover.kind].repair):
            with _noting_attempt(repairs, leftover):
                repair(driver, leftover)


def _is_unresponsive(leftover: Leftover) -> bool:
    """Return whether the node runs but accepts no commands, because an interrupted goto has suspended its init."""
    return leftover.kind == "unreachable" or (leftover.kind == "suspended" and leftover.pid == INIT)


def _survey_when_settled(driver: LabDriver) -> Survey:
    """Wait until the services have settled. Leftovers that are repaired at once need no wait."""
    latest = Survey((), ())

    def clean() -> bool:
        nonlocal latest
        latest = survey(driver)
        return not latest.leftovers or any(leftover.kind in _REPAIRED_AT_ONCE for leftover in latest.leftovers)

    with suppress_and_log(WaitTimeoutError):
        wait_until(clean, goal="leftovers", timeout=SETTLE_SECONDS, every=0.5)
    return latest


def _survey_when_started(driver: LabDriver, repairs: Mapping[Leftover, str], timeout: float) -> Survey:
    """Wait until each unit that was started listens, or has failed again. systemd calls it active at once."""
    latest, started = Survey((), ()), {(leftover.node, leftover.detail) for leftover in repairs}

    def is_decided() -> bool:
        nonlocal latest
        latest = survey(driver)
        return started.isdisjoint(latest.silent)

    with suppress_and_log(WaitTimeoutError):  # the report says that the unit has not been seen to work
        wait_until(is_decided, goal="services", timeout=timeout, every=0.5)
    return latest


@contextmanager
def _noting_attempt(repairs: dict[Leftover, str], leftover: Leftover) -> Iterator[None]:
    """Note the repair in the ``with`` block, and its error, so that the other repairs still happen."""
    repairs[leftover] = ""
    try:
        yield
    except Exception as error:
        repairs[leftover] = str(error)


def _start(driver: LabDriver, nodes: Sequence[str]) -> None:
    driver.containers.start(*nodes)


def _add_repairs(report: HealReport, repairs: Mapping[Leftover, str], latest: Survey, outcome: Recovery | None) -> None:
    """Add the leftovers to the report. One counts as repaired only if it was seen to be gone."""
    remaining = latest.leftovers
    subjects = {leftover.subject for leftover in remaining}
    failing_nodes = {problem.node for problem in outcome.problems} if outcome and not outcome.healthy else set()
    for leftover, error in repairs.items():
        if error or leftover.subject in subjects:
            continue
        is_silent = (leftover.node, leftover.detail) in latest.silent
        if leftover.kind == "service-down" and (outcome is None or is_silent or leftover.node in failing_nodes):
            report.notes.append(
                tr(
                    "{node}: {unit} was started, but it is not confirmed that it works",
                    node=leftover.node,
                    unit=leftover.detail,
                )
            )
        else:
            report.repaired.append(str(leftover))
        if leftover.kind == "etcd-removed":
            report.notes.append(
                tr(
                    "{node}: its old data is kept in {path}; delete it when you no longer need it",
                    node=leftover.node,
                    path=OLD_DATA,
                )
            )
    report.unresolved += [
        f"{leftover}: {repairs[leftover]}" if repairs.get(leftover) else str(leftover) for leftover in remaining
    ]


def _add_recovery(report: HealReport, outcome: Recovery) -> None:
    """Add the result of the wait for a healthy cluster to the report."""
    report.healthy = outcome.healthy
    working = {member.node for member in outcome.cluster.members if member.works} if outcome.cluster else set()
    working -= {problem.node for problem in outcome.problems if not problem.is_warning}
    for member, diagnosis in sorted(outcome.rebuilt.items()):
        proof = f" ({diagnosis.text})"
        if report.healthy or (report.healthy is False and member in working):
            text = tr("{member} had diverged: rebuilt from the leader{proof}", member=member, proof=proof)
            report.repaired.append(text)
        else:
            text = tr("{member} has diverged: it is being rebuilt from the leader{proof}", member=member, proof=proof)
            report.unresolved.append(text)
    for node, path in sorted(outcome.old_data.items()):
        report.notes.append(
            tr(
                "{node}: its old data is kept in {path}. Later rebuilds remove all but the {count} newest copies, "
                "unless you have renamed or changed them",
                node=node,
                path=path,
                count=KEPT_COPIES,
            )
        )
        report.notes += [
            tr("{node}: the older copy {path} was removed", node=node, path=copy)
            for copy in outcome.removed.get(node, ())
        ]
    _add_problems(report, outcome)
    cluster = outcome.cluster
    if cluster and any(problem.kind == RESTORE_IN_PROGRESS for problem in outcome.problems):
        cluster = replace(cluster, paused=False)  # its text would advise resuming; the problems name the pause
    report.cluster = str(cluster) if cluster else outcome.refused or tr("Patroni does not answer")


def _add_problems(report: HealReport, outcome: Recovery) -> None:
    """Add the diagnosis to the report, without what the report says already."""
    descriptions = listed(
        diagnosis
        for diagnosis in outcome.problems
        if not (diagnosis.node in outcome.rebuilt and diagnosis.kind in ("diverged", "busy"))
        and not (report.unresolved and diagnosis.kind in KINDS)
    )
    (report.unresolved if outcome.healthy is False else report.notes).extend(descriptions)
    report.has_warnings = outcome.healthy is not False and bool(descriptions)
