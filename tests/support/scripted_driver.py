"""A scripted lab for testing incidents without nodes. Its parts have the same protocols as the real ones."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any

from labhelpers.common.errors import CommandFailedError
from labhelpers.common.output_buffer import CommandResult
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.journal import Journal
from labhelpers.incidents.network_faults import Direction
from labhelpers.incidents.prediction import Settings
from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.incidents.prediction.unmodelled import MemberDetails
from labhelpers.incidents.reinit.steps import CopyImpossibleError
from labhelpers.lab.cluster import Cluster, Member, health
from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.nodes.topology import load_topology

HEALTHY = Cluster(
    "17-main",
    (
        Member("pg-1", "leader", "running", 3),
        Member("pg-2", "replica", "streaming", 3),
        Member("pg-3", "replica", "streaming", 3),
    ),
)


class ScriptedContainers(dict[str, str]):
    """States by node. A verb in ``failing`` raises, one in ``failing_once`` the first time only."""

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__(dict.fromkeys(names, "running"))
        self.failing: dict[str, BaseException] = {}
        self.failing_once: dict[str, BaseException] = {}

    def state(self, name: str) -> str:
        return self[name]

    def states(self) -> Mapping[str, str]:
        return dict(self)

    def _set(self, verb: str, nodes: Sequence[str], state: str) -> None:
        if verb in self.failing:
            raise self.failing[verb]
        if verb in self.failing_once:
            raise self.failing_once.pop(verb)
        self.update(dict.fromkeys(nodes, state))

    def freeze(self, *names: str) -> None:
        self._set("freeze", names, "frozen")

    def unfreeze(self, *names: str) -> None:
        self._set("unfreeze", names, "running")

    def start(self, *names: str) -> None:
        self._set("start", names, "running")

    def kill(self, name: str) -> None:
        self._set("kill", [name], "stopped")


class ScriptedNodes:
    """Scripted nodes. ``said`` records the commands run; ``answers`` has each node's output for any command."""

    def __init__(self, containers: ScriptedContainers) -> None:
        self._containers = containers
        self.said: list[tuple[str, str]] = []
        self.answers: dict[str, str] = {}

    def run(self, names: Iterable[str], command: str, *, timeout: float = 60) -> list[CommandResult]:
        results = self.try_run(names, command, timeout=timeout)
        if any(result.failed for result in results):
            raise CommandFailedError(results)
        return results

    def try_run(self, names: Iterable[str], command: str, *, timeout: float = 60) -> list[CommandResult]:
        nodes = list(names)
        self.said += [(node, command) for node in nodes]
        return [
            CommandResult(node, command, 0, "answers\n" + self.answers.get(node, ""), "", 0)
            if self._containers[node] == "running"
            else silent(node, f"the node is {self._containers[node]}")
            for node in nodes
        ]

    def scripts_on(self, node: str) -> list[str]:
        return [script for name, script in self.said if name == node]


def silent(node: str, why: str) -> CommandResult:
    """Return the result for a node that never answered."""
    return CommandResult(node, "", None, "", "", 0, error=why)


class ScriptedNetwork:
    """A scripted network. ``cuts`` holds the blocked directions, by the tag of the partition that blocks them."""

    table = name = "workshop_test_unit"

    def __init__(self) -> None:
        self.cuts: dict[str, set[Direction]] = {}
        self.down: set[str] = set()
        self.detached: set[str] = set()
        self.has_lab_rules = True
        self.diverts = False
        self.scripts: list[tuple[str, str]] = []
        """The scripts that were run on the host, each with its node."""
        self.output = ""
        """The output of any script on the host."""

    def block(self, tag: str, directions: Iterable[Direction], percent: float = 100, periods=()) -> None:
        self.cuts[tag], self.periods = set(directions), periods

    def unblock(self, tag: str) -> None:
        self.cuts.pop(tag, None)

    def blocks(self, tag: str) -> bool:
        return tag in self.cuts

    def tags(self) -> set[str]:
        return set(self.cuts)

    def lacks_lab_rules(self) -> bool:
        return not self.has_lab_rules

    def load_lab_rules(self) -> None:
        self.has_lab_rules = True

    def drop_table(self) -> None:
        self.cuts.clear()

    def table_exists(self) -> bool:
        return bool(self.cuts)

    def has_relay_rules(self) -> bool:
        return self.diverts

    def drop_relay_rules(self) -> None:
        self.diverts = False

    def passes(self, sender: str, receiver: str) -> bool:
        return all((sender, receiver) not in directions for directions in self.cuts.values())

    def is_up(self, node: str) -> bool | None:
        return node not in self.down

    def is_detached(self, node: str) -> bool:
        return node in self.detached

    def attach(self, node: str) -> None:
        self.detached.discard(node)

    def set_link(self, node: str, *, up: bool) -> None:
        (self.down.discard if up else self.down.add)(node)

    def silence(self, tag: str, names: Iterable[str]) -> None:
        self.cuts[tag] = {(name, "host") for name in names}

    def run(self, scripts: Mapping[str, str]) -> str:
        self.scripts += scripts.items()
        return self.output


class ScriptedHelpers(dict[str, Any]):
    """The arguments of each running helper, by its tag."""

    def __init__(self, network: ScriptedNetwork) -> None:
        self._network = network

    def start(self, tag: str, program: str, **arguments: object) -> None:
        self[tag] = arguments
        self._network.diverts |= program == "relay"

    def runs(self, tag: str) -> bool:
        return tag in self

    def running(self) -> list[str]:
        return list(self)

    def stop(self, tag: str) -> None:
        self.pop(tag, None)


class ScriptedCpuLimits(dict[str, float]):
    def limit(self, node: str, percent: float) -> None:
        self[node] = percent

    def lift(self, node: str) -> None:
        self.pop(node, None)

    def is_limited(self, node: str) -> bool:
        return node in self


class ScriptedClientNetwork:
    def __init__(self) -> None:
        self.left = self.is_whole = self.was_killed = False
        self.sites: dict[str, ScriptedClientNetwork] = {}

    def in_site(self, site: str) -> ScriptedClientNetwork:
        return self.sites.setdefault(site, ScriptedClientNetwork())

    def is_left_behind(self) -> bool:
        return self.left

    def ensure(self) -> None:
        self.is_whole = True

    def kill_processes(self) -> None:
        self.was_killed = True

    def remove(self) -> None:
        self.left = self.is_whole = False

    def remove_sites(self) -> None:
        self.sites.clear()


class ScriptedCluster:
    """The scripted state and problems of Patroni and etcd."""

    def __init__(self) -> None:
        self.seen: Cluster | None = HEALTHY
        self.set_to = DEBIANS
        self.details_of: dict[str, MemberDetails] = {}
        self.etcd_leads: str | None = "e1"
        self.voters: dict[str, bool] = {}
        self.confirmed_after = 0
        """The number of health checks in which the members still contradict the DCS."""
        self.refusal = ""
        """The reason that Patroni gives for refusing all requests."""
        self.started: dict[str, datetime] = {}
        """The start time of each node's PostgreSQL. It is not running on nodes that are missing here."""
        self.diverged: set[str] = set()
        """Nodes that count as diverged until they stream."""
        self.with_foreign_wal: set[str] = set()
        """Nodes that have diverged but still stream, until they are reinitialized."""
        self.ails: list[Problem] = []
        """Other problems that the nodes' logs show."""
        self.warnings: list[Problem] = []
        self.incurable: dict[str, Exception] = {}
        """The error that a repair raises, by kind of problem."""
        self.obstacle: CopyImpossibleError | None = None
        """The reason why no member can be copied."""
        self.backup_obstacle: CopyImpossibleError | None = None
        """The reason why a trial backup fails although the connection works."""
        self.can_repair = True
        """Whether Patroni is configured to repair a diverged member."""
        self.stopped_patroni: set[str] = set()
        self.kept: list[str] = []
        self.reinitialised: list[str] = []
        self.files_begun_by: list[str] = []

    def look(self) -> Cluster | None:
        return self.seen

    def refused(self) -> str:
        return self.refusal

    def is_healthy(self, expected: Sequence[str]) -> bool:
        self.confirmed_after -= 1
        return self.seen is not None and health(self.seen, expected).ok and self.confirmed_after < 0

    def settings(self) -> Settings:
        return self.set_to

    def details(self, nodes: Sequence[str], max_age_seconds: float = 0.0) -> Mapping[str, MemberDetails]:
        return {node: details for node, details in self.details_of.items() if node in nodes}

    def etcd_leader(self) -> str | None:
        return self.etcd_leads

    def needs_start_order(self, *, is_partitioned: bool) -> bool:
        return False

    def etcd_voters(self) -> dict[str, bool]:
        return self.voters

    def postgres_started(self, node: str) -> datetime | None:
        return self.started.get(node)

    def problems(self) -> list[Problem]:
        cluster = self.look()
        working_nodes = {member.node for member in cluster.members if member.works} if cluster else set()
        diverged_nodes = sorted((self.diverged - working_nodes) | self.with_foreign_wal)
        divergences = [Problem("diverged", node, "it has diverged", diverged=True) for node in diverged_nodes]
        return [*self.ails, *divergences]

    def assess(self) -> list[Problem]:
        return self.problems()

    def failover_warnings(self, cluster: Cluster, problems: Sequence[Problem]) -> list[Problem]:
        return self.warnings

    def etcd_problems(self) -> list[Problem]:
        return [problem for problem in self.ails if problem.kind.startswith("etcd-")]

    def patroni_can_repair(self, node: str) -> bool:
        return self.can_repair

    def check_new_copy(self, node: str, *, with_backup: bool) -> None:
        assert node in self.kept or not with_backup, "the WAL switch of a backup may overwrite its WAL"
        if obstacle := self.obstacle or (with_backup and self.backup_obstacle):
            raise obstacle

    def keep_old_data(self, node: str) -> str:
        self.stopped_patroni.add(node)
        self.kept.append(node)
        return "/old/data"

    def discard_data(self, node: str) -> list[str]:
        assert node in self.kept, "its data would be lost"
        assert node in self.stopped_patroni, "Patroni would work on the same directory"
        self.reinitialised.append(node)
        self.with_foreign_wal.discard(node)
        return ["/older/data"]

    def start_patroni(self, node: str) -> None:
        self.stopped_patroni.discard(node)

    def rejoin_etcd(self, node: str) -> None:
        self._cure("etcd-removed", node)

    def make_room_in_etcd(self) -> None:
        self._cure("etcd-full", None)

    def begin_wal_file(self, leader: str) -> None:
        self.files_begun_by.append(leader)

    def _cure(self, kind: str, node: str | None) -> None:
        if kind in self.incurable:
            raise self.incurable[kind]
        self.ails = [problem for problem in self.ails if (problem.kind, problem.node) != (kind, node)]


class ScriptedDriver(LabDriver):
    """All the scripted parts together."""

    containers: ScriptedContainers  # type: ignore[assignment]
    nodes: ScriptedNodes  # type: ignore[assignment]
    network: ScriptedNetwork  # type: ignore[assignment]
    client_network: ScriptedClientNetwork  # type: ignore[assignment]
    cluster: ScriptedCluster  # type: ignore[assignment]

    def __init__(self, directory: Path) -> None:
        topology, cluster = load_topology("test-unit"), ScriptedCluster()
        containers = ScriptedContainers(topology.names)
        network = ScriptedNetwork()
        parts: tuple[Any, Any, Any, Any, Any, Any, Any] = (
            containers,
            ScriptedNodes(containers),
            network,
            ScriptedClientNetwork(),
            ScriptedHelpers(network),
            ScriptedCpuLimits(),
            cluster,
        )
        super().__init__(topology, *parts, journal=directory / "journal", log=directory / "log")


def engine_with(journal: type[Journal], driver: ScriptedDriver) -> Engine:
    """An engine whose journal is of that kind, such as one on a full disk."""

    class Other(Engine):
        @property
        def journal(self) -> Journal:
            return journal(self.driver.journal)

    return Other(driver, ensure_auto_undo=lambda: None)
