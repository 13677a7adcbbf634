"""Heals the lab: undoes the incidents in the journal, repairs leftovers, and waits for a healthy cluster.

Without a leader, the members are started in order (``ordered_start``). While it waits for the cluster, healing also
rebuilds diverged members from the leader, and keeps their old data (``rebuild``).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import Deadline, wait_until
from labhelpers.incidents import actions, watchdog_device
from labhelpers.incidents.catalogue import BY_HAND, label_of
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import HealIncompleteError, LabBusyError
from labhelpers.incidents.healing.leftovers import KINDS, OFFLINE, Leftover, Survey, survey
from labhelpers.incidents.healing.ordered_start import OrderedStart, forget_held_back, needs_order
from labhelpers.incidents.healing.recovery import wait_for_etcd, wait_for_health
from labhelpers.incidents.healing.report import HealReport, add_problems, add_recovery, add_repairs, old_data_note

HEALTHY_TIMEOUT_SECONDS = 120.0
"""Enough for the expiry of a lease, the rebuilding of a diverged member, and one HA loop cycle."""
SETTLE_SECONDS = 15.0
REPAIRING_SECONDS = 90.0
"""No further pass of repairs begins after this time."""
REPAIR_PASSES = 3
UNDO_ATTEMPTS = 2
"""The number of attempts to undo the journal if something fails."""
_AWAITED = (*OFFLINE, "unreachable")
"""The kinds of leftover whose node is brought back from outside, and awaited."""
_REPAIRED_AT_ONCE = (*OFFLINE, "etcd-full", "detection-failed")
"""The kinds of leftover whose repair succeeds at once or not at all."""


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
    report, deadline = HealReport(), Deadline(REPAIRING_SECONDS)
    repairs: dict[Leftover, str] = {}
    with engine.journal.locked(tr("healing")):  # waits for a power cut that has begun
        watchdog_device.stop_processes(engine.driver)
    stuck: dict[str, str] = {}

    def new_incidents() -> list[str]:
        return [label_of(entry) for entry in engine.active() if entry.id not in stuck and not entry.is_healing_step]

    def is_interrupted() -> bool:
        return lab_is_busy() or bool(new_incidents())

    with ExitStack() as ordering:
        ordering.enter_context(engine.journal.ordering())
        start, stopped = _prepare_start(engine, report, repairs, progress)
        if start is None:
            forget_held_back(engine.driver.journal)  # the repairs start each Patroni that may run
            engine.isolate(())
            ordering.close()
        for _ in range(UNDO_ATTEMPTS):
            stuck = _undo_all(engine, report, progress)
            look = partial(survey, engine.driver, without_patroni=start is not None)
            latest = _repair_all(engine, look, repairs, progress, stuck, deadline, end_if_busy)
            # An obstacle may be repaired by now. A node that was frozen by hand may have been adopted meanwhile.
            if not stuck and all(entry.kind != BY_HAND for entry in engine.active()):
                break
        if start:
            end_if_busy()
            if not _start_in_order(start, report, progress, is_interrupted):
                timeout = 0  # the isolated members can't become healthy
            repairs |= dict.fromkeys(stopped, "")
            latest = survey(engine.driver)

    outcome = None
    if wait and latest.members:
        outcome = wait_for_health(engine.driver, latest.members, is_interrupted, timeout, progress)
        end_if_busy()
        if (repairs or latest.leftovers) and outcome.healthy is not None:
            latest = _survey_when_started(engine.driver, repairs, SETTLE_SECONDS if outcome.healthy else 0)
    elif wait:
        outcome = wait_for_etcd(engine.driver, SETTLE_SECONDS if repairs or report.undone else 0)
    report.unresolved += stuck.values()
    add_repairs(report, repairs, latest, outcome)
    if outcome and not latest.members:
        add_problems(report, outcome)
    elif outcome:
        # The wait expected only the nodes that answered.
        missing = {leftover.node for leftover in latest.leftovers if leftover.kind in _AWAITED}
        outcome.healthy = outcome.healthy and missing.issubset(engine.driver.topology.backup)
        add_recovery(report, outcome)
    heal_hint = command_hint("heal", engine.driver.topology.lab)
    report.notes += [
        tr("{what} began during the healing, and was left alone. To undo it: {again}", what=label, again=heal_hint)
        for label in new_incidents()
    ]
    report.seconds = time.monotonic() - started
    engine.say(report.sentences[-1])
    return report


def _prepare_start(
    engine: Engine, report: HealReport, repairs: dict[Leftover, str], progress: Callable[[str], None]
) -> tuple[OrderedStart | None, list[Leftover]]:
    """If the order of the members' return matters, bring their nodes back without letting any of them lead.

    Returns:
        The start that is due after the other repairs, if any, and the leftovers that it will repair.
    """
    driver = engine.driver
    if not needs_order(engine) or (before := survey(driver)).is_restoring:
        return None, []
    progress(tr("there is no leader: comparing the members' data"))
    start = OrderedStart(engine, "heal")
    start.hold_back(driver.topology.postgres)
    start.isolate()
    _undo_all(engine, report, progress)
    with engine.journal.locked(tr("healing")):
        offline = [item for item in survey(driver).leftovers if item.kind in _AWAITED]
        _repair_once(driver, offline, repairs)
    latest = survey(driver)
    start.compare(latest.members)
    if latest.is_restoring or not start.facts.members:
        return None, []
    booted = {item.node for item in before.leftovers if item.kind == "stopped"}  # their Patroni was about to start
    unit = driver.topology.patroni_unit
    return start, [item for item in latest.leftovers if item.detail == unit and item.node not in booted]


def _start_in_order(
    start: OrderedStart, report: HealReport, progress: Callable[[str], None], is_interrupted: Callable[[], bool]
) -> bool:
    """Run the start, add its result to the report, and return whether it succeeded."""
    try:
        if leader := start.run(progress, is_interrupted):
            report.notes.append(tr("{node} had the newest data, so its Patroni was started first", node=leader))
    except LabError as error:
        report.unresolved.append(str(error))
        return False
    finally:
        report.notes += [old_data_note(node, path) for node, path in start.old_data.items()]
    return True


def _undo_all(engine: Engine, report: HealReport, progress: Callable[[str], None]) -> dict[str, str]:
    """Undo the incidents, and return the ids of those that remain, each with the reason."""
    stuck: dict[str, str] = {}
    with engine.journal.locked(tr("healing")):  # waits for an incident that is being injected
        entries = [entry for entry in engine.active() if not entry.is_healing_step]
    for entry in entries:
        progress(tr("undoing: {what}", what=label_of(entry)))
        try:
            if engine.undo(entry.id, tr("healed")):
                report.add_ended(entry)
        except HealIncompleteError as error:
            stuck[entry.id] = str(error)
    return stuck


def _repair_all(
    engine: Engine,
    look: Callable[[], Survey],
    repairs: dict[Leftover, str],
    progress: Callable[[str], None],
    stuck: Container[str],
    deadline: Deadline,
    end_if_busy: Callable[[], None],
) -> Survey:
    """Repair the leftovers, note each attempt in ``repairs`` with its error if any, and return the last survey.

    Nodes are repaired from outside first (power, freezer, links), then inside, because a thawed node may contain
    suspended processes. The journal is locked only during a pass of repairs. An incident that began meanwhile (it is
    not in ``stuck``) is not repaired, and no pass begins after ``deadline``.
    """
    latest = look()
    for _ in range(REPAIR_PASSES):
        if not latest.leftovers or deadline.has_passed():
            break
        with engine.journal.locked(tr("healing")):
            end_if_busy()  # under this lock, which such a command takes before it stops a node (``Engine.forget``)
            if any(entry.id not in stuck and not entry.is_healing_step for entry in engine.active()):
                break
            latest = look()  # another healing may have repaired it meanwhile
            for leftover in latest.leftovers:
                progress(tr("repairing: {residue}", residue=leftover))
            _repair_once(engine.driver, latest.leftovers, repairs)
        attempted = {leftover.subject for leftover in latest.leftovers}
        latest = _survey_when_settled(look)
        if attempted == {leftover.subject for leftover in latest.leftovers} and not any(repairs.values()):
            break  # the same repairs would have the same result
    return latest


def _repair_once(driver: LabDriver, leftovers: Sequence[Leftover], repairs: dict[Leftover, str]) -> None:
    """Try each repair once. Nodes are awaited in parallel."""
    if offline := [leftover for leftover in leftovers if leftover.kind in _AWAITED]:
        nodes = tuple(dict.fromkeys(leftover.place for leftover in offline))
        repairs |= dict.fromkeys(offline, "")
        with _noting_attempt(repairs, offline[0]):
            actions.start_or_thaw(driver, nodes)
            actions.wait_until_reachable(driver.nodes, *nodes)
    for leftover in leftovers:
        if repair := KINDS[leftover.kind].repair:
            with _noting_attempt(repairs, leftover):
                repair(driver, leftover)


def _survey_when_settled(look: Callable[[], Survey]) -> Survey:
    """Wait until the services have settled. Leftovers that are repaired at once need no wait."""
    latest = Survey((), ())

    def clean() -> bool:
        nonlocal latest
        latest = look()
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
