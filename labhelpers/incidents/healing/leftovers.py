"""Finds what incidents and manual changes have left behind.

A leftover is a difference from a healed lab, such as a frozen node. ``KINDS`` lists those that are detected, including
those that the actions declare. Healing and the check for a clean lab (``incidents.leftovers``) use the same inspection,
``survey``. Not every leftover has a repair: ``service-starting`` is only awaited, and reported if it remains.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from typing import get_args

from labhelpers.common.i18n import LazyText
from labhelpers.incidents import actions, site_network, watchdog_device
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.journal import Journal
from labhelpers.lab.clients.transport import yaml_document
from labhelpers.lab.diagnosis.node_reports import UNIT_LISTENS
from labhelpers.lab.diagnosis.restore import restore_probe, restores_in

PROBE_SECONDS = 10.0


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
    "other-rules": LeftoverKind(
        LazyText("nftables rules"), lambda driver, leftover: driver.network.unblock(leftover.detail)
    ),
    "firewall": LeftoverKind(
        LazyText("the lab's firewall rules not loaded"), lambda driver, _: driver.network.load_lab_rules()
    ),
    "namespace": LeftoverKind(LazyText("unused network namespace"), lambda driver, _: driver.client_network.remove()),
    "relay-rules": LeftoverKind(LazyText("nftables rules"), lambda driver, _: driver.network.drop_relay_rules()),
    "helper": LeftoverKind(LazyText("helper program"), lambda driver, leftover: driver.helpers.stop(leftover.detail)),
    "sites": LeftoverKind(LazyText("the sites' network not set up"), lambda driver, _: site_network.ensure(driver)),
    "cpu-limited": LeftoverKind(LazyText("processor time limited")),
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
  case $stat in T*) case $comm in patroni*|postgres|etcd) echo "suspended $pid $comm" ;; esac ;; esac
done
{tests}
exit 0
"""
_CONFIG = "config: "
_OF_SERVICES = ("service-down", "service-starting")
OFFLINE = ("frozen", "stopped", "link-down", "link-detached", "cpu-limited")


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


def survey(driver: LabDriver, *, without_patroni: bool = False) -> Survey:
    """Find everything that incidents, or manual changes, have left behind.

    Args:
        without_patroni: Leave out the members whose Patroni does not run, because the caller will start them in order.

    Returns:
        The leftovers, and the members of the cluster.
    """
    states = driver.containers.states()
    running = [node for node, state in states.items() if state == "running"]
    leftovers = [*_outside_nodes(driver, states), *_probe_host(driver)]
    on_nodes = _probe_nodes(driver, running, without_patroni)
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
    """Yield the leftovers on this machine, and the containers that do not run. An ordered start's rules are none."""
    if isolations := {entry.id for entry in Journal(driver.journal).entries() if entry.is_healing_step}:
        yield from (Leftover("other-rules", None, tag) for tag in sorted(driver.network.tags() - isolations))
    elif driver.network.table_exists():
        yield Leftover("rules", None, driver.network.table)
    helpers = driver.helpers.running()
    if site_network.RELAY in helpers and driver.topology.sites:
        helpers.remove(site_network.RELAY)
    elif driver.network.has_relay_rules():
        yield Leftover("relay-rules", None, f"netdev {driver.network.name}")
    yield from (Leftover("helper", None, tag) for tag in helpers)
    if not site_network.is_in_place(driver):
        yield Leftover("sites", None)
    yield from (Leftover("cpu-limited", node) for node in states if driver.cpu.is_limited(node))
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


def _probe_nodes(driver: LabDriver, running: Sequence[str], without_patroni: bool) -> Survey:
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
    elif without_patroni:
        leftovers = [leftover for leftover in leftovers if leftover.detail != patroni or leftover.node not in members]
    return Survey(tuple(leftovers), tuple(members), tuple(silent), has_etcd, is_restoring)


def _scope(probe_output: str) -> str | None:
    """Return the scope in the node's Patroni configuration; None if it can't be read."""
    lines = (line.removeprefix(_CONFIG) for line in probe_output.splitlines() if line.startswith(_CONFIG))
    document = yaml_document("\n".join(lines))
    return str(document["scope"]) if "scope" in document else None
