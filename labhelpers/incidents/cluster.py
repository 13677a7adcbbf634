"""Reads the present state of a lab's cluster from Patroni and etcd, and makes the repairs that healing needs.

Each unreachable node costs a timeout. So the node that answered last is asked first, and nodes that can't answer are
not asked.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from labhelpers.common.errors import CommandFailedError, EtcdUnreachableError, LabError, PatroniRefusedError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import Settings
from labhelpers.incidents.prediction.inputs import read_member_details, with_versions
from labhelpers.incidents.prediction.unmodelled import MemberDetails
from labhelpers.incidents.reinit import steps
from labhelpers.lab.clients.etcd import NEEDS_ROOT, REFUSED_LOGIN
from labhelpers.lab.clients.transport import yaml_document
from labhelpers.lab.cluster import Cluster
from labhelpers.lab.diagnosis import Problem, assess, failover_warnings, health_problems, rejoin, why_etcd_fails
from labhelpers.lab.diagnosis.etcd_membership import read_membership
from labhelpers.lab.diagnosis.start_order import needs_start_order, read_sync_members, runs_as_leader
from labhelpers.lab.diagnosis.wal_ends import WalEnds, read_wal_ends
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes

SETTINGS_EVERY_SECONDS = 2.0
"""The time for which settings are cached: a panel asks every second, and a member applies changes once per cycle."""
REJOIN_SECONDS = 40.0
"""Enough for an empty etcd to start and to copy the others' data."""
WAL_SWITCH_TIMEOUT_SECONDS = 10.0


class LiveCluster:
    """The running cluster of one lab."""

    def __init__(self, lab: Lab, nodes: Nodes) -> None:
        self._lab, self._nodes = lab, nodes
        self._settings, self._settings_at = Settings(), float("-inf")
        self._last_etcd_leader: str | None = None
        self._refused = ""
        self._details: dict[str, MemberDetails] = {}
        self._details_at = float("-inf")

    def look(self) -> Cluster | None:
        """Ask Patroni for the cluster's state.

        Only running nodes are asked, and none while etcd has no majority: they would answer late or never.

        Returns:
            The state, or None if no Patroni reports it.
        """
        states = self._lab.containers.states()
        etcd_members = self._lab.topology.etcd
        running = _running(self._lab.topology.postgres, states)
        if not running or 2 * len(_running(etcd_members, states)) <= len(etcd_members):
            return None
        try:
            cluster = self._lab.patroni.cluster(*running)
        except LabError as error:
            if isinstance(error, PatroniRefusedError):
                self._refused = str(error)
            return None
        self._refused = ""
        return cluster

    def is_healthy(self, expected: Sequence[str]) -> bool:
        """Return whether the cluster is healthy according to the DCS and to its members.

        Returns:
            False also if the cluster's state can't be read.
        """
        cluster = self.look()
        return cluster is not None and self._lab.patroni.is_healthy(cluster, expected)

    def postgres_started(self, node: str) -> datetime | None:
        """Return the time at which a node's PostgreSQL was started, according to its Patroni.

        Args:
            node: The node to ask. Its clock is this machine's.

        Returns:
            The time; None if PostgreSQL does not run, or this is unknown.
        """
        status = self.status(node)
        start_time = status.get("postmaster_start_time") if status.get("state") == "running" else None
        try:
            return datetime.fromisoformat(start_time) if start_time else None
        except ValueError:
            return None

    def etcd_leader(self) -> str | None:
        """Return the node that leads etcd, or None if no running member claims to."""
        running = _running(self._lab.topology.etcd, self._lab.containers.states())
        for node in sorted(running, key=lambda node: node != self._last_etcd_leader):
            with suppress_and_log(LabError):
                if self._lab.etcd.status(node).is_leader:
                    self._last_etcd_leader = node
                    return node
        return None

    def etcd_has_quorum(self) -> bool:
        """Return whether a majority of etcd's members can serve a read."""
        return self._lab.etcd.has_quorum()

    def needs_start_order(self, *, is_partitioned: bool) -> bool:
        """Return whether nobody leads, and the order in which the members come back would decide who does."""
        return needs_start_order(self._lab, self._nodes, is_partitioned=is_partitioned)

    def wal_ends(self) -> WalEnds:
        """Return the end of the WAL of each member that has data; None if it can't be read."""
        return read_wal_ends(self._nodes, self._lab.topology)

    def sync_members(self) -> list[str]:
        """Return the leader and then the standbys of the ``/sync`` key; none in asynchronous mode."""
        return read_sync_members(self._lab)

    def status(self, node: str) -> Mapping[str, Any]:
        """Return a member's answer to ``GET /patroni``; empty if it gives none."""
        return self._lab.patroni.node_status(node) or {}

    def key_holder(self) -> str | None:
        """Return the member that holds the leader key; None if there is none, or etcd does not tell."""
        with suppress_and_log(EtcdUnreachableError):
            return self._lab.etcd.get(self._lab.etcd.leader_key_path)
        return None

    def ttl_seconds(self) -> float:
        """Return the ``ttl`` that is stored in etcd, for a time when no Patroni answers yet."""
        with suppress_and_log(EtcdUnreachableError):
            config = yaml_document(self._lab.etcd.get(self._lab.etcd.patroni_key("config")) or "")
            return Settings.from_config(config).timing.ttl_seconds
        return self.settings().timing.ttl_seconds

    def leader_among(self, nodes: Sequence[str]) -> str | None:
        """Return the one of these nodes that holds the leader key and was promoted, if any."""
        for node in nodes:
            status = self.status(node)
            if runs_as_leader(status) and not status.get("cluster_unlocked"):
                with suppress_and_log(EtcdUnreachableError):  # with etcd's authentication, only Patroni can tell
                    key = self._lab.etcd.leader_key()
                    if not key or key.holder != status.get("patroni", {}).get("name", node):
                        continue
                return node
        return None

    def etcd_voters(self) -> dict[str, bool]:
        """Return whether each voting member of etcd answers; nothing if etcd gives no member list."""
        membership = read_membership(self._lab.etcd, self._lab.containers.states(), self._lab.topology)
        return {voter: voter in membership.answering for voter in membership.voters} if membership.members else {}

    def settings(self) -> Settings:
        """Return the cluster's settings, read every few seconds; the last known ones if it does not answer."""
        now = time.monotonic()
        if now - self._settings_at > SETTINGS_EVERY_SECONDS:
            running = _running(self._lab.topology.postgres, self._lab.containers.states())
            with suppress_and_log(LabError):
                self._settings, self._settings_at = Settings.from_config(self._lab.patroni.config(*running)), now
        return self._settings

    def details(self, nodes: Sequence[str], max_age_seconds: float = 0.0) -> dict[str, MemberDetails]:
        """Read what a prediction needs and the REST API does not report, such as Patroni's configuration file.

        Args:
            max_age_seconds: The age up to which the last reading of the same nodes is returned instead.

        Returns:
            The details by node; empty ones for a node that does not answer.
        """
        if self._details.keys() != set(nodes) or time.monotonic() - self._details_at >= max_age_seconds:
            self._details = with_versions(
                read_member_details(self._nodes, self._lab.topology, nodes), self._lab.patroni
            )
            self._details_at = time.monotonic()
        return self._details

    def problems(self) -> list[Problem]:
        """Return the present problems of the cluster, after a test commit."""
        return health_problems(self._lab, self.look(), self._nodes)

    def assess(self) -> list[Problem]:
        """Return the present problems as ``status`` lists them: at least one for each member that does not work."""
        return assess(self._lab, self.look(), self._nodes)

    def failover_warnings(self, cluster: Cluster, problems: Sequence[Problem]) -> list[Problem]:
        """Return what would keep the members that have none of these problems from taking over."""
        return failover_warnings(self._lab, cluster, self._nodes, problems)

    def etcd_problems(self) -> list[Problem]:
        """Return the present problems of etcd."""
        return why_etcd_fails(self._lab.etcd, self._nodes, self._lab.containers.states(), self._lab.topology)

    def rejoin_etcd(self, node: str) -> None:
        """Make a node's etcd a member of the others' cluster again.

        This is done only if that cluster has Patroni's keys: otherwise this node may have the last copy.

        Raises:
            EtcdUnreachableError: No other member has Patroni's keys.
            LabError: The commands on the node failed, or etcd's authentication is on.
        """
        others = [other for other in self._lab.topology.etcd if other != node and self._holds_patroni(other)]
        if not others:
            reason = tr("no other etcd member holds Patroni's keys, so its data was not removed")
            raise EtcdUnreachableError(node, reason, self._lab.name)
        script = rejoin(node, self._lab.etcd.members(via=others[0]), others, self._lab.topology)
        try:
            self._nodes.run([node], script, timeout=REJOIN_SECONDS)
        except CommandFailedError as error:
            if REFUSED_LOGIN.search(error.failed[0].stderr):
                raise LabError(NEEDS_ROOT.translate(node=others[0])) from error
            raise

    def _holds_patroni(self, etcd_member: str) -> bool:
        with suppress_and_log(EtcdUnreachableError):
            return self._lab.etcd.get(self._lab.etcd.patroni_key("initialize"), via=etcd_member) is not None
        return False

    def make_room_in_etcd(self) -> None:
        """Free space in a full etcd, so that it accepts writes again.

        Raises:
            EtcdUnreachableError: etcd does not answer.
            LabError: etcd still accepts no writes.
        """
        self._lab.etcd.make_room()

    def begin_wal_file(self, leader: str) -> None:
        """Switch the leader to a new WAL file.

        Args:
            leader: The node on which ``pg_switch_wal()`` is called.

        Raises:
            CommandFailedError: The call failed.
        """
        self._nodes.run(
            [leader], "runuser -u postgres -- psql -qXAtc 'select pg_switch_wal()'", timeout=WAL_SWITCH_TIMEOUT_SECONDS
        )

    def refused(self) -> str:
        """Return the reason why Patroni refuses requests; empty if it accepts them or does not answer."""
        return self._refused

    def patroni_can_repair(self, node: str) -> bool:
        """Return whether a member's Patroni could rewind or reinitialize it by itself; True also if that is unknown."""
        return steps.patroni_can_repair(self._lab, self._nodes, node)

    def check_new_copy(self, node: str, *, with_backup: bool) -> None:
        """Check that a member could be copied from the leader now.

        Args:
            with_backup: True to take a trial backup; False to check the room for keeping the old data instead.

        Raises:
            CopyImpossibleError: It could not.
            LabError: Patroni does not answer.
        """
        steps.check_new_copy(self._lab, self._nodes, node, with_backup=with_backup)

    def keep_old_data(self, node: str) -> str:
        """Stop a member's Patroni and PostgreSQL, and copy its data aside.

        Returns:
            The path of the copy on the node.

        Raises:
            CopyImpossibleError: The copy could not be made.
        """
        return steps.keep_old_data(self._lab.topology, self._nodes, node)

    def discard_data(self, node: str) -> list[str]:
        """Empty a stopped member's data directory, and return the older copies of it that were removed too.

        Raises:
            CopyImpossibleError: Something could not be removed.
        """
        return steps.discard_data(self._lab.topology, self._nodes, node)

    def start_patroni(self, node: str) -> None:
        """Start a member's Patroni, which copies the leader if its data directory is empty.

        Raises:
            CommandFailedError: The node does not answer, or systemd refuses.
        """
        self._nodes.run([node], f"systemctl start {self._lab.topology.patroni_unit}")


def _running(nodes: Sequence[str], states: Mapping[str, str]) -> list[str]:
    return [node for node in nodes if states.get(node) == "running"]
