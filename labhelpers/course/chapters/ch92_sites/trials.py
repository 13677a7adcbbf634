"""The experiments of chapter 92. Each waits for what Patroni decides, and never for a time."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from IPython.display import display

from labhelpers import incidents
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch91_slow_faults.trials import REJOIN_SECONDS, return_home
from labhelpers.course.chapters.ch92_sites import SURVIVOR, WITNESS
from labhelpers.course.toolkit.probes import failing_nodes, script_output
from labhelpers.lab.edition import NEXT_EDITION
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
from labhelpers.lifecycle import packages, sites
from labhelpers.lifecycle.requirements import features_lacking_for
from labhelpers.recording import experiment
from labhelpers.recording.analysis.audit import account_on, lost_commits
from labhelpers.recording.impact import await_commit
from labhelpers.recording.records import Attempt
from labhelpers.recording.session import Session
from labhelpers.recording.text_table import TextTable

SITES = {"A": "pg-1,pg-2,e1", "B": "pg-3,e2", "C": "e3"}
ROUND_TRIP_MS = 10
TTL_SECONDS = 20
COMMITS = 20
"""So many commits show that a client writes, and include one for which the processor was free."""
WAIT_SECONDS = 90.0
CLIENT_IN_A = experiment.ClientSpec(site="A")
SHOP = experiment.Program(
    [sys.executable, Path(__file__).with_name("shop.py")],
    name="shop",
    site="A",
    stored="select key from workshop_baskets",
    pattern=r"basket (?P<key>\S+) saved in (?P<ms>[\d.]+) ms",
)

_ASYNCHRONOUS = dict.fromkeys(
    ("synchronous_mode", "synchronous_mode_strict", "synchronous_node_count", "synchronous_cross_site")
)
_NOT_PROMOTED = "not the healthiest node"
_COMMITS_DELAYED = "Commits will be delayed"


def set_up(lab: Lab) -> None:
    """Define the sites, shorten the waits, and let pg-1 lead with pg-2 as its synchronous standby."""
    lab.patroni.patch_config({**_ASYNCHRONOUS, "loop_wait": 2, "retry_timeout": 9, **_wal_sender_timeout("10s")})
    _define_sites(lab)
    experiment.adjust(lab, TTL_SECONDS)
    return_home(lab)
    # Patroni chooses among the replicas that stream, and keeps its choice.
    lab.nodes[SURVIVOR].run(f"systemctl stop {lab.topology.patroni_unit}")
    try:
        lab.patroni.patch_config({"synchronous_mode": True})
        lab.patroni.wait_for_healthy("pg-1", "pg-2")
    finally:
        lab.nodes[SURVIVOR].run(f"systemctl start {lab.topology.patroni_unit}")
    lab.patroni.wait_for_healthy(timeout=REJOIN_SECONDS)


def tear_down(lab: Lab) -> None:
    """Remove the sites and the chapter's settings, and return to the lab's own Patroni, with pg-1 as the leader."""
    lab.patroni.patch_config({**_ASYNCHRONOUS, **_wal_sender_timeout(None)})
    with _restarting_patroni(lab):
        sites.clear(lab, ask_for_restart=False)
        _install(lab, lab.topology.fill("$patroni_deb"))
    return_home(lab)
    with lab.postgres.connect(attributes="read-write") as connection:
        connection.execute("drop table if exists workshop_baskets")
    experiment.adjust(lab)


def _wal_sender_timeout(value: str | None) -> dict[str, object]:
    return {"postgresql": {"parameters": {"wal_sender_timeout": value}}}


def tell_patroni_the_sites(lab: Lab) -> None:
    """Run the newest Patroni on all members, each with its ``site``."""
    packages.provide(lab, packages.NEWEST_PATRONI)
    with _restarting_patroni(lab):
        _install(lab, f"{packages.DIRECTORY}/{packages.NEWEST_PATRONI}/*.deb")
        _define_sites(lab)


def _define_sites(lab: Lab) -> None:
    round_trip_ms = 0 if features_lacking_for("distance") else ROUND_TRIP_MS
    sites.define(lab, SITES, round_trip_ms, ask_for_restart=False)  # the chapter has its own step for that


def _install(lab: Lab, package: str) -> None:
    if lab.topology.edition.patroni_version != NEXT_EDITION.patroni_version:
        lab.nodes.run(["postgres"], f"dpkg --force-confold -i {package} && systemctl daemon-reload", timeout=300)


@contextmanager
def _restarting_patroni(lab: Lab) -> Iterator[None]:
    """Restart every Patroni after the block, in maintenance mode, so that PostgreSQL keeps running.

    After an error the cluster stays paused: resuming without the leader's Patroni would cause a split brain.
    """

    def are_all(paused: bool) -> bool:
        statuses = [lab.patroni.node_status(node) or {} for node in lab.topology.postgres]
        return all(status.get("state") == "running" and bool(status.get("pause")) == paused for status in statuses)

    def wait_for_all(paused: bool) -> None:
        goal = tr("every member to be in maintenance mode") if paused else tr("every member to resume")
        wait_until(lambda: are_all(paused), goal=goal, timeout=WAIT_SECONDS, every=0.5)

    lab.patroni.patch_config({"pause": True})
    wait_for_all(paused=True)
    yield
    lab.nodes.run(["postgres"], f"systemctl restart {lab.topology.patroni_unit}", timeout=WAIT_SECONDS)
    wait_for_all(paused=True)
    lab.patroni.wait_for_healthy(timeout=WAIT_SECONDS)
    lab.patroni.patch_config({"pause": None})
    wait_for_all(paused=False)


def start(lab: Lab, name: str, in_a: experiment.ClientSpec | experiment.Program = CLIENT_IN_A) -> Session:
    """Start a recording with a client in each data centre.

    etcd's leader is moved to the witness first. Elsewhere, an election would lengthen some runs and not others.
    """
    lab.etcd.move_leader(WITNESS)
    return experiment.start(lab, name, others=[in_a], site="B")


def cut_link(lab: Lab, session: Session) -> None:
    """Cut the link between A and B, and wait until A commits without B, or its leader has refused to."""
    leader = lab.patroni.wait_for_leader()
    refusals = _count_in_log(lab, leader, _COMMITS_DELAYED)
    incidents.inject(lab, "partition", "A", "B")
    commits = len(_commits(session, "A"))

    def has_decided() -> bool:
        has_resumed = len(_commits(session, "A")) >= commits + 2 * COMMITS
        return has_resumed or _count_in_log(lab, leader, _COMMITS_DELAYED) > refusals

    wait_until(has_decided, goal=tr("the leader to notice the partition"), timeout=WAIT_SECONDS, every=1.0)


def cut_power(lab: Lab) -> str | None:
    """Cut the power of A, and return the new leader; None once pg-3 has refused twice to take the free leader key."""
    refusals = _count_in_log(lab, SURVIVOR, _NOT_PROMOTED)
    incidents.inject(lab, "site-power-cut", "A")

    def has_decided() -> bool:
        return _is_promoted(lab) or _count_in_log(lab, SURVIVOR, _NOT_PROMOTED) >= refusals + 2

    wait_until(has_decided, goal=tr("the leader race in B"), timeout=WAIT_SECONDS, every=1.0)
    return SURVIVOR if _is_promoted(lab) else None


def _is_promoted(lab: Lab) -> bool:
    return not failing_nodes(lab, SURVIVOR, "holds 'select not pg_is_in_recovery()'")


def missing_in_b(lab: Lab, session: Session) -> int | None:
    """Count the acknowledged commits that pg-3 lacks, whether or not it leads."""
    clients = [client.name for client in session.clients]
    return lost_commits(account_on(lab, session.recording, clients, (), SURVIVOR))


def what_b_does(lab: Lab, session: Session) -> str:
    """Return ``replica`` unless pg-3 was promoted; then ``COMMIT`` if its client commits, or else ``SyncRep``."""
    if not _is_promoted(lab):
        return "replica"
    commits = len(_commits(session, "B"))

    def outcome() -> str | None:
        if len(_commits(session, "B")) > commits:
            return "COMMIT"
        waits = "holds \"select bool_or(wait_event = 'SyncRep') from pg_stat_activity\""
        return None if failing_nodes(lab, SURVIVOR, waits) else "SyncRep"

    return wait_until(outcome, goal=tr("the client's next commit"), timeout=WAIT_SECONDS, every=1.0)


def restore(lab: Lab, session: Session) -> None:
    """Bring A and the link back, and stop the recording once the cluster is healthy and its client commits."""
    with session, allow_for_pressure_of(lab.name):  # three nodes boot at once
        if _is_promoted(lab):  # healing the whole lab would copy a member again if its rewind is slow
            for incident in incidents.active(lab):
                incidents.heal(lab, incident)
        else:
            incidents.heal(lab)  # it lets the former leader win the race, so that no member needs a rewind
        lab.patroni.wait_for_healthy(timeout=REJOIN_SECONDS)
        await_commit(session)


def request_ms(session: Session) -> int:
    """Return the duration of the fastest of the shop's next requests. A median would measure this machine's load."""
    earlier = len(_commits(session, "A"))

    def later() -> list[Attempt]:
        return _commits(session, "A")[earlier:]

    wait_until(lambda: len(later()) >= COMMITS, goal=tr("the shop's next requests"), timeout=WAIT_SECONDS, every=0.5)
    return round(min(request.printed_ms for request in later() if request.printed_ms))


def compare_requests(session: Session, far_ms: int) -> None:
    """Stop the shop's recording, and display its fastest request with the leader in B and now, in A."""
    with session:
        near_ms = request_ms(session)
    display(TextTable({tr("the leader is in"): ["B", "A"], tr("fastest request"): [f"{far_ms} ms", f"{near_ms} ms"]}))


def _commits(session: Session, site: str) -> list[Attempt]:
    """Return the acknowledged commits of a site's client."""
    session.check()
    [client] = (client for client in session.clients if client.site == site)
    return session.recording.commits[client.name]


def _count_in_log(lab: Lab, node: str, words: str) -> int:
    return int(script_output(lab, node, f"log | grep -c '{words}'"))
