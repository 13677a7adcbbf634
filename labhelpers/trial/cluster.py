"""Builds a trial's lab and cluster, and puts them into the same state before each run.

Patroni's unit is never enabled, so a restored snapshot has etcd and stopped members. They are then started one by one,
which decides the leader and the synchronous standbys as chance does in production.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from string import Template
from typing import Any

import yaml

from labhelpers.common import locks
from labhelpers.common.errors import BusyError, LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.patroni.settings import Settings, streams
from labhelpers.common.waiting import wait_until
from labhelpers.incidents import watchdog_process
from labhelpers.incidents.deferred_signals import signals_blocked
from labhelpers.incidents.watchdog_device import FIFO
from labhelpers.lab.clients.postgres import CLIENT_DATABASE, CLIENT_ROLE
from labhelpers.lab.edition import Edition
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
from labhelpers.lifecycle import packages, sites
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.playbook import ProgressCallback
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.compatibility import why_unusable
from labhelpers.lifecycle.snapshots.records import FRESH, read_snapshots
from labhelpers.lifecycle.stop import stop
from labhelpers.lifecycle.up import ensure_up
from labhelpers.recording.collectors.program import program_environment
from labhelpers.trial.plan import Case, Layout, Plan

START = "trial-start"
"""The snapshot from which each run begins."""
INSTALL_SECONDS, START_SECONDS = 600.0, 90.0

_APT = "set -e\nexport DEBIAN_FRONTEND=noninteractive\napt-get install -y -q"
_ETCD = f"""{_APT} etcd-server etcd-client
systemctl stop etcd && rm -r /var/lib/etcd/default
address=$(hostname -I | cut -d' ' -f1)
cat >/etc/default/etcd <<END
ETCD_LISTEN_PEER_URLS=http://$address:2380
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379,http://$address:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$address:2380
ETCD_ADVERTISE_CLIENT_URLS=http://$address:2379
ETCD_INITIAL_CLUSTER=$peers
END
systemctl start etcd
"""
_POSTGRES = f"{_APT} $postgres_package patroni python3-etcd\npg_dropcluster --stop $version main"
_UNIT = """\
mkdir -p /etc/systemd/system/patroni@.service.d
printf '[Service]\\nRestart=%s\\n' {restart} >/etc/systemd/system/patroni@.service.d/restart.conf
systemctl daemon-reload
"""


@contextmanager
def own_lab(name: str, edition: Edition | None, progress: ProgressCallback) -> Iterator[Lab]:
    """Build or start a trial's lab, and stop it at the end of the ``with`` block, whatever happens.

    Raises:
        UsageError: A lab of that name exists, and no trial has built it.
        BusyError: Another trial is using the lab.
    """
    paths = LabPaths(name)
    mark = paths.root / "trial"
    if paths.exists and not mark.exists():
        message = tr("The lab {lab!r} was not built by a trial, which would erase it. Give --lab a new name.", lab=name)
        raise UsageError(message)
    with ExitStack() as cleanup:
        if is_built := paths.exists:
            if not (lock := locks.take(mark, "trial")):
                raise BusyError(tr("Another trial is using the lab {lab!r}. Wait, or give --lab a new name.", lab=name))
            cleanup.enter_context(lock)
        try:
            ensure_up(name, progress, edition=edition)
            if not is_built and (lock := locks.take(mark, "trial")):
                cleanup.enter_context(lock)
            with closing(open_lab(name)) as lab:
                yield lab
        finally:
            with signals_blocked():
                _stop(name, mark, progress)


def _stop(name: str, mark: Path, progress: ProgressCallback) -> None:
    progress(tr("Stopping the lab {lab}", lab=name), {})
    if not mark.exists():  # its build was interrupted, and the next trial would take it for somebody else's
        destroy(name)
        return
    with closing(open_lab(name)) as lab:
        for node in lab.topology.postgres:  # their state is discarded, and a broken cluster is slow to stop
            lab.containers.kill(node)
        stop(lab)


def create(lab: Lab, plan: Plan, release: str, setup: Sequence[str], progress: ProgressCallback) -> None:
    """Create the user's cluster with a release of Patroni, run the command ``setup``, and take the snapshot.

    Raises:
        LabError: A step on the lab fails, or ``setup`` does.
    """
    layout, spec = plan.layout, plan.layout.spec
    leader, nodes = layout.members[spec.leader], list(layout.members.values())
    replicas = [node for node in nodes if node != leader]
    with allow_for_pressure_of(lab.name):
        _install(lab, release, progress)
        progress(tr("Creating the cluster"), {})
        lab.nodes.run(nodes, _UNIT.format(restart=spec.cluster.restart))
        start_members(lab, layout, [spec.leader])
        lab.patroni.wait_for_leader(leader, timeout=START_SECONDS)
        start_members(lab, layout, list(layout.members))
        _await_members(lab, layout, layout.members)
        role = f"create role {CLIENT_ROLE} login password '{lab.secret(CLIENT_ROLE)}' in role pg_monitor"
        sql = f"set synchronous_commit = local; {role}; create database {CLIENT_DATABASE} owner {CLIENT_ROLE};"
        lab.nodes[leader].run("psql -X -v ON_ERROR_STOP=1", input=sql, user="postgres")
        if setup:
            progress(tr("Running --setup"), {})
            _run_setup(lab, setup)
        progress(tr("Taking the snapshot {name}", name=START), {})
        lag = "select 1 from pg_stat_replication where replay_lsn < pg_current_wal_lsn()"
        wait_until(lambda: not lab.postgres.query(leader, lag)[1], goal=tr("the replicas to catch up"), timeout=600)
        for group in (replicas, [leader]):
            lab.nodes.run(group, f"systemctl stop {lab.topology.patroni_unit}", timeout=START_SECONDS)
        if spec.sites:
            nodes_of_sites = {layout.sites[site]: layout.nodes(machines) for site, machines in spec.sites.items()}
            sites.define(lab, nodes_of_sites, round_trip_ms=plan.round_trip_ms)
        operations.take(lab, START, replace=True)


def _install(lab: Lab, release: str, progress: ProgressCallback) -> None:
    """Go to nodes with a running etcd and the packages, and keep that state for later trials."""
    topology, name = lab.topology, f"patroni-{release}"
    progress(tr("Installing etcd, PostgreSQL and Patroni {release}", release=release), {})
    if any(snapshot.name == name and not why_unusable(lab, snapshot) for snapshot in read_snapshots(lab.paths)):
        operations.goto(lab, name, keep=False)
        return
    operations.goto(lab, FRESH, keep=False)
    peers = ",".join(f"{node}=http://{topology.node(node).address}:2380" for node in topology.etcd)
    lab.nodes.run(topology.etcd, f"peers={peers}\n{_ETCD}", timeout=INSTALL_SECONDS)
    lab.nodes.run(topology.postgres, topology.fill(_POSTGRES), timeout=INSTALL_SECONDS)
    if lab.nodes[topology.postgres[0]].run("patroni --version").stdout.split()[-1] != release:
        packages.provide(lab, packages.NEWEST_PATRONI, release)
        install = f"dpkg --force-confold -i {packages.DIRECTORY}/{packages.NEWEST_PATRONI}/*.deb"
        lab.nodes.run(topology.postgres, install, timeout=INSTALL_SECONDS)
    operations.take(lab, name, replace=True)


def _run_setup(lab: Lab, argv: Sequence[str]) -> None:
    try:
        process = subprocess.run(
            argv, env=program_environment(lab, {}), stdin=subprocess.DEVNULL, stdout=sys.stderr, check=False
        )
    except OSError as error:
        message = tr("--setup cannot start {command}: {reason}.", command=argv[0], reason=error.strerror)
        raise UsageError(message) from error
    if process.returncode:
        raise LabError(tr("--setup has failed with status {status}. Correct it.", status=process.returncode))


def member_file(lab: Lab, layout: Layout, member: str) -> dict[str, Any]:
    """Return a member's configuration. Its ``loop_wait`` is 1 s, because each step of a start waits for a cycle."""
    from patroni.utils import patch_config

    topology, cluster, node = lab.topology, layout.spec.cluster, layout.members[member]
    hosts = [name if cluster.etcd_has_two_names else topology.node(name).address for name in topology.etcd]
    text = Template(Path(__file__).with_name("member.yml").read_text(encoding="utf-8")).substitute(
        topology.variables,
        node=node,
        address=topology.node(node).address,
        etcd_hosts=",".join(f"{host}:2379" for host in hosts),
        password=lab.secret("replicator"),
    )
    config = yaml.safe_load(text)
    config["bootstrap"]["dcs"] = layout.dynamic | {"loop_wait": 1}
    patch_config(config, layout.local(member))
    if member in cluster.watchdogs:
        config["watchdog"] = config.get("watchdog", {}) | {"driver": "testing", "device": FIFO}
    return config


def start_members(lab: Lab, layout: Layout, members: Sequence[str]) -> None:
    """Start Patroni where it does not run, after its watchdog. A snapshot removes that from the file."""
    nodes = [layout.members[member] for member in members]
    for member, node in zip(members, nodes, strict=True):
        text = yaml.safe_dump(member_file(lab, layout, member))
        lab.nodes[node].write(lab.topology.patroni_config, text, owner="postgres:postgres", mode="600")
        if member in layout.spec.cluster.watchdogs:
            watchdog_process.attach(lab, node)
    lab.nodes.run(nodes, f"systemctl start {lab.topology.patroni_unit}")


def restore(lab: Lab) -> None:
    """Return to the state that ``create`` has left."""
    operations.goto(lab, START, keep=False)


def start(lab: Lab, layout: Layout, case: Case) -> None:
    """Start the cluster with the leader, the standbys and etcd's leader of a case."""
    leader = layout.spec.leader
    with allow_for_pressure_of(lab.name):
        lab.etcd.move_leader(layout.etcd[case.etcd_leader])
        start_members(lab, layout, [leader])
        lab.patroni.wait_for_leader(layout.members[leader], timeout=START_SECONDS)
        start_members(lab, layout, case.standbys)
        _await_members(lab, layout, [leader, *case.standbys], case.standbys)
        start_members(lab, layout, [member for member in layout.members if member not in (leader, *case.standbys)])
        _await_members(lab, layout, layout.members, case.standbys)
        lab.patroni.patch_config({"loop_wait": layout.dynamic.get("loop_wait")})


def _await_members(lab: Lab, layout: Layout, members: Collection[str], standbys: Collection[str] = ()) -> None:
    """Wait until these members lead or stream, as far as their tags allow, and Patroni has chosen these standbys."""
    nodes = [layout.members[name] for name in members if streams(layout.local(name).get("tags", {}))]
    is_chosen_by_patroni = Settings.from_config(layout.dynamic).synchronous != "off"
    wanted = {layout.members[name] for name in standbys if is_chosen_by_patroni}

    def is_ready() -> bool:
        cluster = lab.patroni.cluster()
        chosen = {member.node for member in cluster.replicas if member.is_synchronous}
        return chosen >= wanted and lab.patroni.is_healthy(cluster, nodes)

    goal = tr("the cluster {scope} to be healthy", scope=lab.topology.scope)
    wait_until(is_ready, goal=goal, timeout=START_SECONDS, last_state=lambda: str(lab.patroni.cluster()))
