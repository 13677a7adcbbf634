"""Heals the lab: undoes the journal, then repairs everything that is not in it.

**Invariant.** Healing looks for residues (:func:`find_leftovers`) and repairs exactly what it finds, so the check for a
clean lab and the healing can't differ. Repeating it changes nothing.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import partial

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.i18n import LazyText, in_seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.actions import (
    SMALL_DISK,
    WAL_WRITER,
    Action,
    PauseReplay,
    SlowLink,
    SmallDisk,
    WriteWal,
    run_on,
    start_or_thaw,
    wait_until_reachable,
)
from labhelpers.incidents.catalogue import label_of
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.errors import HealIncompleteError
from labhelpers.incidents.lab_driver import LabDriver
from labhelpers.incidents.wait_healthy import wait_for_health
from labhelpers.lab.clients.access import yaml_document
from labhelpers.lab.diagnosis import listed

HEALTHY_WITHIN_SECONDS = 120.0
"""Enough for the expiry of a lease, the rebuilding of a diverged member, and a loop of Patroni."""
PROBE_SECONDS = 10.0
INIT = 1
"""The node's init, which can't be resumed by a signal from inside."""
SETTLE_SECONDS = 15.0
REPAIRING_SECONDS = 90.0
"""No further round of repairs begins after this time."""
ROUNDS = 3
UNDOINGS = 2
"""How often undoing the journal is tried if something fails."""


@dataclass(frozen=True, slots=True)
class Leftover:
    """One difference from a healed lab."""

    kind: str
    """A key of :data:`KINDS`."""
    node: str | None
    detail: str = ""
    pid: int | None = None
    """The id of a suspended process on its node."""

    @property
    def place(self) -> str:
        """The node, for a kind that has one."""
        assert self.node is not None
        return self.node

    def __str__(self) -> str:
        what = str(KINDS[self.kind].words)
        return " ".join(part for part in (self.node, what, f"({self.detail})" if self.detail else "") if part)


@dataclass(frozen=True, slots=True)
class LeftoverKind:
    """One kind of residue. ``look``: a shell's test that succeeds on a node that has it, if one is enough.
    ``cure`` None: it goes when its node is brought back, or by itself."""

    words: LazyText
    cure: Callable[[LabDriver, Leftover], None] | None = None
    look: str = ""


def _undoing(act: Callable[[str], Action]) -> Callable[[LabDriver, Leftover], None]:
    return lambda driver, one: act(one.place).undo(driver, "")


def _running(script: str) -> Callable[[LabDriver, Leftover], None]:
    return lambda driver, one: run_on(driver.nodes, one.place, script.format(pid=one.pid, unit=one.detail))


_IS_PAUSED = (
    "pgrep -x postgres >/dev/null && timeout 3 sudo -u postgres psql -XAtqc "
    "'select 1 where pg_is_in_recovery() and pg_is_wal_replay_paused()' 2>/dev/null </dev/null | grep -q 1"
)
KINDS: Mapping[str, LeftoverKind] = {
    "journal": LeftoverKind(LazyText("incident in the journal")),
    "rules": LeftoverKind(LazyText("nftables rules"), lambda driver, _: driver.network.drop_table()),
    "namespace": LeftoverKind(
        LazyText("network namespace that nobody uses"), lambda driver, _: driver.client_network.remove()
    ),
    "frozen": LeftoverKind(LazyText("frozen")),
    "stopped": LeftoverKind(LazyText("stopped")),
    "link-down": LeftoverKind(LazyText("network link down")),
    "slow-link": LeftoverKind(LazyText("network link slowed"), _undoing(SlowLink)),
    "unreachable": LeftoverKind(LazyText("does not answer")),
    "suspended": LeftoverKind(LazyText("process suspended"), _running("kill -CONT {pid}")),
    "service-down": LeftoverKind(LazyText("service stopped"), _running("systemctl restart --no-block {unit}")),
    "service-starting": LeftoverKind(LazyText("service that does not come up")),
    "small-disk": LeftoverKind(
        LazyText("small disk for the WAL"), _undoing(SmallDisk), f'grep -q "^{SMALL_DISK} " /proc/mounts'
    ),
    "wal-writer": LeftoverKind(
        LazyText("job that writes WAL continuously"), _undoing(WriteWal), f"systemctl is-active -q {WAL_WRITER}"
    ),
    "replay-paused": LeftoverKind(LazyText("replay paused"), _undoing(PauseReplay), _IS_PAUSED),
    "etcd-removed": LeftoverKind(
        LazyText("etcd outside the cluster of the others"), lambda driver, one: driver.cluster.rejoin_etcd(one.place)
    ),
    "etcd-full": LeftoverKind(
        LazyText("etcd without room, so that nothing can be written"),
        lambda driver, _: driver.cluster.make_room_in_etcd(),
    ),
}


@dataclass(slots=True, repr=False)
class HealReport:
    """The result of healing. ``healthy`` None: there is no cluster.

    ``notes``: remarks about things that healing does not change.
    """

    undone: list[str] = field(default_factory=list)
    repaired: list[str] = field(default_factory=list)
    unresolved: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    healthy: bool | None = None
    cluster: str = ""
    seconds: float = 0.0

    @property
    def ok(self) -> bool:
        return not self.unresolved and self.healthy is not False

    @property
    def sentences(self) -> list[str]:
        lines = [tr("Undone: {what}", what=what) for what in self.undone]
        lines += [tr("Repaired: {what}", what=what) for what in self.repaired]
        lines += [tr("Still there: {what}", what=what) for what in self.unresolved]
        lines += [tr("Note: {what}", what=what) for what in self.notes]
        if not self.undone and not self.repaired and not self.unresolved:
            lines.append(tr("Nothing to undo."))
        if self.healthy is not None:
            state = tr("healthy") if self.healthy else tr("NOT healthy")
            took = in_seconds(self.seconds)
            lines.append(tr("Cluster {state} after {took}: {cluster}", state=state, took=took, cluster=self.cluster))
        return lines

    def __repr__(self) -> str:
        return "\n".join(self.sentences)


# What a node says of itself, one fact a line. `enabled` services only: what a chapter has not set up yet, or has
# disabled on purpose, is as it should be.
_PROBE = """\
echo answers
others=$(cd /etc/patroni 2>/dev/null && basename -s .yml -a [0-9]*.yml | sed 's/^/patroni@/' | grep -Fv -e '*' -e {own})
for unit in etcd {own} $others; do
  systemctl is-enabled -q "$unit" 2>/dev/null || continue
  echo "has $unit"
  case $(systemctl is-active "$unit" 2>/dev/null) in
    active|reloading) ;;
    activating) echo "starting $unit" ;;
    *) echo "down $unit" ;;
  esac
done
[ ! -e {config} ] || sed 's/^/{mark}/' {config}
ps -eo pid=,stat=,comm= | while read -r pid stat comm; do
  case $stat in T*) case $comm in patroni*|postgres|etcd|systemd) echo "suspended $pid $comm" ;; esac ;; esac
done
{looks}
exit 0
"""
_CONFIG = "config: "
_NEEDS_CLUSTER = ("service-down", "service-starting")
_ASLEEP = ("frozen", "stopped", "link-down")
_AT_ONCE = (*_ASLEEP, "etcd-full")
"""Residues whose repair succeeds at once or not at all."""


@dataclass(frozen=True, slots=True)
class Survey:
    """The result of one look at the lab: all residues, and the nodes on which Patroni is set up."""

    leftovers: tuple[Leftover, ...]
    members: tuple[str, ...]


def survey(driver: LabDriver, entries: Sequence[str] = ()) -> Survey:
    """Find everything that incidents, or manual changes, have left behind. ``entries``: the present entries of the
    journal."""
    found = [Leftover("journal", None, entry) for entry in entries]
    if driver.network.table_exists():
        found.append(Leftover("rules", None, driver.network.table))
    if driver.client_network.is_left_behind():
        found.append(Leftover("namespace", None))
    states = driver.containers.states()
    for node, state in states.items():
        if state in ("frozen", "stopped"):
            found.append(Leftover("frozen" if state == "frozen" else "stopped", node))
    found += [Leftover("link-down", node) for node in states if driver.network.is_up(node) is False]
    found += [Leftover("slow-link", node) for node in driver.network.slow_nodes()]
    inside = _inside(driver, [node for node, state in states.items() if state == "running"])
    if not inside.members:
        return Survey((*found, *inside.leftovers), ())
    arbiters = _etcd_members(driver)
    removed = {one.node for one in arbiters}
    rest = [one for one in inside.leftovers if one.node not in removed or one.kind not in _NEEDS_CLUSTER]
    return Survey((*found, *rest, *arbiters), inside.members)


def _etcd_members(driver: LabDriver) -> list[Leftover]:
    """The problems of etcd that can be repaired without data loss."""
    troubles = driver.cluster.etcd_problems()
    return [
        *(Leftover("etcd-removed", each.node, each.line) for each in troubles if each.kind == "etcd-removed"),
        *(Leftover("etcd-full", None) for each in troubles if each.kind == "etcd-full"),
    ]


def find_leftovers(driver: LabDriver, entries: Sequence[str] = ()) -> list[Leftover]:
    """Everything that differs from a healed lab."""
    return list(survey(driver, entries).leftovers)


def _inside(driver: LabDriver, running: Sequence[str]) -> Survey:
    found: list[Leftover] = []
    members: list[str] = []
    patroni = driver.topology.patroni_unit
    looks = "\n".join(f"{kind.look} && echo {name}" for name, kind in KINDS.items() if kind.look)
    probe = _PROBE.format(own=patroni, config=driver.topology.patroni_config, mark=_CONFIG, looks=looks)
    for answer in driver.nodes.try_run(running, probe, timeout=PROBE_SECONDS):
        words = [line.split() for line in answer.stdout.splitlines() if line.strip()]
        if ["answers"] not in words:
            found.append(Leftover("unreachable", answer.node, answer.error or answer.stderr.strip()[-300:]))
            continue
        for word, *rest in words:
            if word == "has" and rest == [patroni]:
                if _scope(answer.stdout) in (None, driver.topology.scope):  # a chapter may run another cluster there
                    members.append(answer.node)
            elif word in ("down", "starting"):
                found.append(Leftover(f"service-{word}", answer.node, rest[0]))
            elif word == "suspended":
                found.append(Leftover("suspended", answer.node, " ".join(rest), pid=int(rest[0])))
            elif word in KINDS:
                found.append(Leftover(word, answer.node))
    if not members:  # while the course still builds the cluster, a service that is down is a step of a chapter
        found = [one for one in found if one.kind not in _NEEDS_CLUSTER]
    return Survey(tuple(found), tuple(members))


def _scope(probed: str) -> str | None:
    """The scope in the node's Patroni configuration; None if it can't be read."""
    lines = (line.removeprefix(_CONFIG) for line in probed.splitlines() if line.startswith(_CONFIG))
    document = yaml_document("\n".join(lines))
    return str(document["scope"]) if "scope" in document else None


def heal(
    engine: Engine,
    *,
    within_seconds: float = HEALTHY_WITHIN_SECONDS,
    wait: bool = True,
    progress: Callable[[str], None] = lambda _: None,
) -> HealReport:
    """Undo everything, repair the rest, and wait at most ``within_seconds`` until the lab is healthy.

    Failures on single nodes, and a lab that is not healthy in time, are in the report. Raises :class:`BusyError`.
    """
    started = time.monotonic()
    report = HealReport()
    for _ in range(UNDOINGS):
        stuck = _undo_all(engine, report, progress)
        members, left = _repair_all(engine, report, progress, stuck, started + REPAIRING_SECONDS * timeout_factor())
        if not stuck:
            break  # otherwise the obstacle may be repaired by now
    report.unresolved = [*stuck.values(), *left]
    if wait and members:
        _wait_until_healthy(engine, report, members, set(stuck), within_seconds, progress)
    again = command_hint("heal", engine.driver.topology.lab)
    report.notes += [
        tr(
            "{what} began during the healing, and was left alone. To undo it: {again}",
            what=label_of(entry),
            again=again,
        )
        for entry in engine.active()
        if entry.id not in stuck
    ]
    report.seconds = time.monotonic() - started
    for sentence in report.sentences[-1:]:
        engine.say(sentence)
    return report


def _undo_all(engine: Engine, report: HealReport, progress: Callable[[str], None]) -> dict[str, str]:
    """Undo the journal's incidents, and return the ids of those that remain, each with the reason."""
    stuck: dict[str, str] = {}
    with engine.journal.locked(tr("healing")):  # waits for an incident that is being injected
        entries = engine.active()
    for entry in entries:
        what = label_of(entry)
        progress(tr("undoing: {what}", what=what))
        try:
            if engine.undo(entry.id, tr("healed")):
                report.undone.append(what)
        except HealIncompleteError as problem:
            stuck[entry.id] = str(problem)
    return stuck


def _repair_all(
    engine: Engine, report: HealReport, progress: Callable[[str], None], stuck: Container[str], deadline: float
) -> tuple[tuple[str, ...], list[str]]:
    """Repair the nodes from outside first (power, freezer, links), then inside, because a thawed node may contain
    suspended processes.

    The journal is locked only during a round of repairs. An incident that began meanwhile (it is not in ``stuck``) is
    not repaired, and no round begins after ``deadline`` (monotonic seconds). Returns the members of the cluster, and
    what could not be repaired.
    """
    driver = engine.driver
    repaired: dict[Leftover, None] = {}
    unrepaired: dict[Leftover, str] = {}
    seen = survey(driver)
    for _ in range(ROUNDS):
        if not seen.leftovers or time.monotonic() > deadline:
            break
        with engine.journal.locked(tr("healing")):
            if any(entry.id not in stuck for entry in engine.active()):
                break
            seen = survey(driver)  # another healing may have repaired it meanwhile
            for residue in seen.leftovers:
                progress(tr("repairing: {residue}", residue=residue))
            for residue in _repair_round(driver, seen.leftovers, unrepaired):
                repaired[residue] = None
        seen = _settled(driver)
    report.repaired += [str(one) for one in repaired if one not in seen.leftovers]
    return seen.members, [unrepaired.get(one, str(one)) for one in seen.leftovers]


def _repair_round(
    driver: LabDriver, residues: Sequence[Leftover], unrepaired: dict[Leftover, str]
) -> Iterator[Leftover]:
    """Repair the residues once, and return the repaired ones. Waiting for nodes is done in parallel."""
    asleep = [one for one in residues if one.kind in _ASLEEP]
    silent = [one for one in residues if _is_silent(one)]
    for group, bring_back in ((asleep, start_or_thaw), (silent, _start)):
        if group:
            _tried(unrepaired, group[0], partial(_bring_back, driver, _nodes_of(group), bring_back))
    for residue in residues:
        cure = KINDS[residue.kind].cure
        if residue in (*asleep, *silent) or (cure and _tried(unrepaired, residue, partial(cure, driver, residue))):
            yield residue


def _is_silent(residue: Leftover) -> bool:
    """Whether the node runs but accepts no commands, because an interrupted goto has suspended its init."""
    return residue.kind == "unreachable" or (residue.kind == "suspended" and residue.pid == INIT)


def _nodes_of(residues: Sequence[Leftover]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(one.node for one in residues if one.node))


def _settled(driver: LabDriver) -> Survey:
    """Wait until the services have settled. Residues that are repaired at once need no wait."""
    seen = Survey((), ())

    def clean() -> bool:
        nonlocal seen
        seen = survey(driver)
        return not seen.leftovers or any(one.kind in _AT_ONCE for one in seen.leftovers)

    with suppress_and_log(WaitTimeoutError):
        wait_until(clean, what="residues", timeout=SETTLE_SECONDS, every=0.5)
    return seen


def _tried(unrepaired: dict[Leftover, str], residue: Leftover, repair: Callable[[], None]) -> bool:
    """Try a repair; if it fails, ``unrepaired`` gets the reason."""
    try:
        repair()
    except Exception as problem:
        unrepaired[residue] = f"{residue}: {problem}"
        return False
    return True


def _start(driver: LabDriver, nodes: Sequence[str]) -> None:
    driver.containers.start(*nodes)


def _bring_back(driver: LabDriver, nodes: Sequence[str], how: Callable[[LabDriver, Sequence[str]], None]) -> None:
    how(driver, nodes)
    wait_until_reachable(driver.nodes, *nodes)


def _wait_until_healthy(
    engine: Engine,
    report: HealReport,
    expected: Sequence[str],
    known: Set[str],
    within_seconds: float,
    progress: Callable[[str], None],
) -> None:
    """Wait for one leader, with the others streaming on its timeline; otherwise report what prevents it.

    ``known``: the incidents that this healing could not undo.
    """

    def broken_again() -> bool:
        return any(entry.id not in known for entry in engine.active())

    outcome = wait_for_health(engine.driver, expected, broken_again, within_seconds, progress)
    report.healthy = outcome.healthy
    for member, trouble in sorted(outcome.remade.items()):
        proof = f" ({trouble.line or trouble.text})"
        if report.healthy:
            report.repaired.append(
                tr("{member} had diverged: rebuilt from the leader{proof}", member=member, proof=proof)
            )
        else:
            report.unresolved.append(
                tr("{member} has diverged: it is being rebuilt from the leader{proof}", member=member, proof=proof)
            )
    told = listed(
        trouble
        for trouble in outcome.problems
        if trouble.node not in outcome.remade and not (report.unresolved and trouble.kind in KINDS)
    )
    if report.healthy is False:
        report.unresolved += told
    else:
        report.notes += told
    silent = tr("Patroni does not answer")
    report.cluster = str(outcome.seen) if outcome.seen else outcome.refused or silent
