"""Declares chapter 15, on quorum commit and strict mode.

At its end no commit is blocked, the application does not weaken ``synchronous_commit``, and replication is
asynchronous again.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME, home
from labhelpers.course.chapters.ch09_backups import AS_POSTGRES
from labhelpers.course.chapters.ch11_synchronous_replication import (
    WITHOUT_STANDBY,
    commit_level,
    expect_synchronous_mode,
)
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import AcceptanceTest, CaseStudy, isolated_leader
from labhelpers.course.toolkit.challenge import BadPractice, Challenge, Guidance, RepairableFault, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, probe
from labhelpers.course.toolkit.conditions import expect_leader
from labhelpers.course.toolkit.probes import rest_api, script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

_AWAITED_STANDBYS = """\
select current_setting('synchronous_standby_names') where current_setting('synchronous_standby_names') <> ''
and (not exists (select from pg_stat_replication
where sync_state in ('sync', 'quorum') and reply_time > now() - interval '15 s')
or exists (select from pg_stat_activity where wait_event = 'SyncRep' and state_change < now() - interval '3 s'))"""
"""A query that returns ``synchronous_standby_names`` if commits wait for standbys that do not answer.

An unresponsive standby stays in ``pg_stat_replication`` for a minute; a healthy one replies every 10 s
(``wal_receiver_status_interval``).
"""


@check("15.commits", title=LazyText("No commit waits for a standby that does not answer"))
def commits(lab: Lab) -> Findings:
    """Check that commits on the leader do not wait for a standby that is absent or unresponsive."""
    facts = yield from probe(lab, [leader_or_first(lab)], names=f'{AS_POSTGRES} psql -XAtc "{_AWAITED_STANDBYS}"')
    for node, fact in facts.items():
        if fact.require("names"):
            yield Finding(
                "commits-wait",
                node,
                observed=tr("commits wait for: {names}", names=fact["names"]),
                expected=tr("a standby that answers, or none"),
                hint=tr("Who told PostgreSQL to wait for this standby: Patroni's configuration, or somebody else?"),
                remedy=tr(
                    "See which file sets it. In postgresql.auto.conf it was ALTER SYSTEM: reset it, and reload. "
                    "Otherwise strict mode keeps the leader from going on alone."
                ),
                command=postgres_cell(
                    node,
                    "psql -c \"select setting, sourcefile from pg_settings where name = 'synchronous_standby_names'\"\n"
                    "patronictl show-config | grep synchronous",
                ),
            )


@check("15.promise", title=LazyText("The application's sessions have the expected synchronous_commit"))
def promise(lab: Lab) -> Findings:
    """Check that ``synchronous_commit`` is neither ``off`` nor ``local`` in the application's sessions."""
    leader = leader_or_first(lab)
    if (value := commit_level(lab, leader)) in WITHOUT_STANDBY:
        hint = tr("This is what the application's sessions get. The cluster's configuration may say something else.")
        yield Finding(
            "promise-waived",
            leader,
            observed=f"synchronous_commit = {value}",
            expected="synchronous_commit = on",
            hint=hint,
            remedy=tr("A role and a database can have settings of their own. Reset those."),
            command=postgres_cell(leader, r"psql -c '\drds'"),
        )


@check("15.settings", title=LazyText("Replication is as it was before"))
def settings(lab: Lab) -> Findings:
    """Check that the three settings of synchronous mode have their default values."""
    config = lab.patroni.config()
    effective = Settings.from_config(config)
    in_use = {
        "synchronous_mode": effective.synchronous != "off",
        "synchronous_mode_strict": effective.strict,
        "synchronous_node_count": effective.synchronous_nodes != Settings().synchronous_nodes,
    }
    leftovers = [name for name, is_left in in_use.items() if is_left]
    if leftovers:
        reset = " ".join(f"-s {name}=null" for name in leftovers)
        yield Finding(
            "synchronous-left",
            HOME,
            observed=", ".join(f"{name}: {config[name]}" for name in leftovers),
            expected=tr("none of these settings"),
            hint=tr("The chapter uses these settings only for its experiments."),
            remedy=tr("Remove these settings."),
            command=postgres_cell(HOME, f"patronictl edit-config --force {reset}"),
        )


_STILL_OVERRIDDEN = BadPractice(
    run_sql("select name from pg_file_settings where name = 'synchronous_standby_names' and sourcefile ~ 'auto.conf'"),
    LazyText(
        "ALTER SYSTEM still sets {found} on the leader, and would override Patroni's value in synchronous mode. Use "
        "ALTER SYSTEM RESET."
    ),
)

ABSENT_STANDBY = RepairableFault(
    causes=("postgresql",),
    draws={"name": ("paris", "lyon", "standby2", "pg4")},
    injection=(run_sql("alter system set synchronous_standby_names = '$name'", "select pg_reload_conf()"),),
    repair=(run_sql("alter system reset synchronous_standby_names", "select pg_reload_conf()"),),
    bad_practices=(_STILL_OVERRIDDEN,),
)
"""Commits wait for a standby that does not exist, although Patroni's configuration requires none."""

ASYNCHRONOUS_COMMIT = RepairableFault(
    causes=("postgresql",),
    draws={"whose": ("role app", "database app")},
    injection=(run_sql("alter $whose set synchronous_commit = off"),),
    repair=(run_sql("alter role app reset synchronous_commit", "alter database app reset synchronous_commit"),),
)
"""The application's commits are acknowledged before they are on any disk."""

_SYNC_KEY = "/postgresql-common/$instance/sync"


def _explain_wait_event(lab: Lab, answer: str) -> str | None:
    if answer == "ipc":
        return tr("IPC is the type of the wait event; its name is in the column wait_event")
    if answer == "clientread":
        return tr("ClientRead belongs to an idle session, which waits for its client")
    return None


def expect_sole_leader(lab: Lab, node: str) -> None:
    """Expect that a member leads an unpaused cluster, while the other PostgreSQL nodes are still down."""
    for other in lab.topology.postgres:
        if other != node and lab.containers.state(other) == "running":
            raise NotDoneError(
                tr("{other} is running again, but in this task only {node} may run", other=other, node=node)
            )
    status = rest_api(lab, node)
    if status.get("pause"):
        raise NotDoneError(tr("the cluster is paused, so Patroni would not react to a failure"))
    if status.get("role") == "replica":
        raise NotDoneError(tr("{node} is still a read-only replica", node=node))
    expect_leader(lab, node)


@task(
    "leader-commits-alone",
    LazyText("The leader commits alone until a replica returns"),
    LazyText("Two settings begin with synchronous_. Only one of them forbids the leader to commit alone."),
    "patronictl edit-config --force -s …=null",
    holds_until="task.pg-1-frozen",
)
def leader_commits_alone(lab: Lab) -> None:
    expect_sole_leader(lab, "pg-1")
    patroni_settings = Settings.from_config(lab.patroni.config())
    expect_synchronous_mode(lab, patroni_settings)
    if (names := script_output(lab, "pg-1", "sql 'show synchronous_standby_names'")) or patroni_settings.strict:
        raise NotDoneError(
            tr("commits still wait for a standby (synchronous_standby_names: {names})", names=names or "—")
        )


@task(
    "new-leader",
    LazyText("The last replica is the leader"),
    LazyText("A switchover needs a running leader. patronictl --help lists a command that does not."),
    "patronictl failover --candidate … --force",
)
def new_leader(lab: Lab) -> None:
    expect_sole_leader(lab, "pg-3")
    if Settings.from_config(lab.patroni.config()).synchronous == "off":
        raise NotDoneError(tr("pg-3 is the leader, but synchronous mode has been turned off"))


def _explain_key(lab: Lab, answer: str) -> str | None:
    name = answer.rpartition("/")[2]
    if name == "leader":
        return tr("the leader key has expired, so it prevents no promotion")
    if name == "sync_standby":
        return tr("sync_standby is a field in the value; give the name of the etcd key that contains it")
    if name in ("config", "status", "history", "initialize"):
        return tr("the key {name} does not say which members may be promoted", name=name)
    return None


CHAPTER = ChapterSpec(
    "15",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(commits, promise, cluster_findings.alias("15.cluster"), home.alias("15.home"), settings),
    leaves_no_trace=True,
    tasks=(
        question(
            "commit-wait-event",
            LazyText("Find what the blocked session is waiting for"),
            LookupTask("pg-1", "sql \"select distinct wait_event from pg_stat_activity where wait_event = 'SyncRep'\""),
            LazyText("The view pg_stat_activity has one row for each session. Look at those of the user app."),
            "psql -c 'select usename, state, … from pg_stat_activity'",
            explain=_explain_wait_event,
        ),
        leader_commits_alone,
        shared_tasks.pg_1_frozen,
        question(
            "excluding-key",
            LazyText("Find the key in etcd that excludes pg-3"),
            LookupTask("e1", f"etcdctl get {_SYNC_KEY} | grep -q . && printf '%s\\n' sync /sync {_SYNC_KEY}"),
            LazyText("Look for a key that exists only in synchronous mode, and whose value names members."),
            "etcdctl get --prefix /postgresql-common/$instance/",
            explain=_explain_key,
        ),
        new_leader,
    ),
    challenges=(
        Challenge(
            "endless-checkout",
            LazyText(
                "Since this morning nobody can finish an order: the last click gets no answer. Reading works, the "
                "disks have room, and every list shows a leader and two streaming replicas."
            ),
            (ABSENT_STANDBY,),
            ("15.commits", "15.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "On the leader, read wait_event in pg_stat_activity, and the sourcefile of "
                    "synchronous_standby_names in pg_settings."
                ),
                problem=LazyText(
                    "ALTER SYSTEM has set synchronous_standby_names to {name} on the leader, so commits wait for a "
                    "standby that does not exist."
                ),
                repair=LazyText(
                    "On the leader, run ALTER SYSTEM RESET synchronous_standby_names, then SELECT pg_reload_conf()."
                ),
            ),
            stops_writes=True,
            needs=("08",),
        ),
        Challenge(
            "confirmed-and-gone",
            LazyText(
                "PostgreSQL crashed on the leader and was back after a few seconds, on the same node. Since then, "
                "orders are missing that the shop had confirmed."
            ),
            (ASYNCHRONOUS_COMMIT,),
            ("15.promise", "15.cluster"),
            guidance=Guidance(
                hint=LazyText("Roles and databases can have their own settings. List them in psql with \\drds."),
                problem=LazyText(
                    "synchronous_commit is off for the application's sessions, so commits are acknowledged before "
                    "they are on disk."
                ),
                repair=LazyText("On the leader, run: alter {whose} reset synchronous_commit"),
            ),
            needs=("11",),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "No acknowledged payment may be lost. The loss of the leader may cost 50 seconds, but that of a "
            "replica only five."
        ),
        may_lose=False,
        always=(isolated_leader(50), AcceptanceTest("replica-frozen", 5, "{replica}")),
        drawn=(AcceptanceTest("primary-power-cut", 50), AcceptanceTest("replica-power-cut", 5, "{other}")),
    ),
)
