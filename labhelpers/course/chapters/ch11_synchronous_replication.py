"""Declares chapter 11, on synchronous replication: at its end pg-1 leads a healthy, asynchronous cluster again."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import flattened
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME, home
from labhelpers.course.chapters.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import AcceptanceTest, CaseStudy, acceptance_tests, isolated_leader
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell
from labhelpers.course.toolkit.probes import failing_nodes
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab


@check("11.settings", title=LazyText("Replication is as it was before"))
def settings(lab: Lab) -> Findings:
    """Check that ``synchronous_mode`` is off."""
    if Settings.from_config(lab.patroni.config()).synchronous != "off":
        yield Finding(
            "synchronous-left",
            HOME,
            observed="synchronous_mode: true",
            expected=tr("synchronous_mode off"),
            hint=tr("What does a commit wait for? Read sync_state in pg_stat_replication on the leader."),
            remedy=tr("Remove synchronous_mode with patronictl edit-config. A lower node count is not enough."),
            command=postgres_cell(HOME, "patronictl edit-config --force -s synchronous_mode=null"),
        )


SYNCHRONOUS = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"mode": ("true", "quorum")},
    injection=(edit_config("synchronous_mode=$mode", "synchronous_mode_strict=true", "synchronous_node_count=2"),),
    repair=(edit_config("synchronous_mode=null", "synchronous_mode_strict=null", "synchronous_node_count=null"),),
)
"""A commit waits for both replicas."""

TWO_PRIMARIES = RepairableFault(
    causes=("patroni", "postgresql"),
    draws={"node": A_REPLICA},
    # The promoted replica must not archive: a node that restarts would follow the newer timeline in the archive.
    injection=(
        Script("node", f"systemctl kill --kill-whom=main -s KILL {UNIT}"),
        Script("node", f"echo \"archive_command = 'false'\" >>{DATA}/postgresql.auto.conf\n"
               f"{BIN}/pg_ctl -D {DATA} reload\n{BIN}/pg_ctl -D {DATA} -w promote", "postgres"),
    ),
    repair=(
        # Not if its Patroni runs again: the trainee has repaired it, and the node may be the leader by now.
        Script("node", f"! systemctl is-active -q {UNIT} || exit 0\n{BIN}/pg_ctl -D {DATA} -w -m immediate stop\n"
               f"mv -T --backup=numbered {DATA} {DATA}.old", "postgres"),
        Script("node", f"systemctl start {UNIT}"),
    ),
)  # fmt: skip
"""A replica whose Patroni has died was promoted by hand."""

_LEVEL_OF_CLICKS = """\
select lower(split_part(setting, '=', 2)) from pg_db_role_setting, unnest(setconfig) as setting
where setrole = to_regrole('clicks') and setting like 'synchronous_commit=%'
and setdatabase in (0, (select oid from pg_database where datname = 'app')) order by setdatabase desc"""
WITHOUT_STANDBY = frozenset({"local", "off", "false", "no", "0"})
"""The values of ``synchronous_commit`` with which a commit does not wait for a standby."""


def commit_level(lab: Lab, node: str) -> str:
    """Return ``synchronous_commit`` in a new session of the application."""
    return str(lab.postgres.value(node, "show synchronous_commit"))


def expect_no_alter_system(lab: Lab, nodes: str, name: str) -> None:
    """Expect that the value in use of a PostgreSQL parameter does not come from ``ALTER SYSTEM``."""
    query = f"select sourcefile like '%.auto.conf' from pg_settings where name = '{name}'"
    if nodes := failing_nodes(lab, nodes, f'! holds "{query}"'):
        raise NotDoneError(
            tr("ALTER SYSTEM has set {name} on {nodes}, which overrides Patroni", name=name, nodes=nodes)
        )


def expect_synchronous_mode(lab: Lab, patroni_settings: Settings) -> None:
    """Expect that the application's commits wait for a standby if there is one, whichever running node leads."""
    nodes = [node for node in lab.topology.postgres if lab.containers.state(node) == "running"]
    expect_no_alter_system(lab, " ".join(nodes), "synchronous_standby_names")
    for node in nodes:
        if (level := commit_level(lab, node)) in WITHOUT_STANDBY:
            raise NotDoneError(
                tr("on {node}, app never waits for a standby (synchronous_commit = {level})", node=node, level=level)
            )
    if patroni_settings.synchronous == "off":
        raise NotDoneError(tr("synchronous mode is off, so Patroni designates no standby") + _ignored(patroni_settings))
    if patroni_settings.synchronous_nodes < 1:
        raise NotDoneError(tr("synchronous_node_count is 0, so Patroni designates no standby"))
    if patroni_settings.paused:
        raise NotDoneError(tr("the cluster is paused, so Patroni would not react to a failure"))


def _ignored(patroni_settings: Settings) -> str:
    """Return a remark on settings that are misspelt or misplaced, which edit-config accepts."""
    names = flattened(patroni_settings.written).keys() - {*patroni_settings.by_name, "synchronous_node_count"}
    related = ", ".join(sorted(name for name in names if "sync" in name or "strict" in name))
    return related and " " + tr("({names} does not change that: check the name and the section)", names=related)


@task(
    "synchronous",
    LazyText("Commits wait for one synchronous standby"),
    LazyText("The setting is synchronous_mode, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=true",
    holds_until="task.asynchronous-role",
)
def synchronous(lab: Lab) -> None:
    patroni_settings = Settings.from_config(lab.patroni.config())
    expect_synchronous_mode(lab, patroni_settings)
    if patroni_settings.synchronous == "quorum":
        raise NotDoneError(tr("synchronous_mode is quorum (chapter 15), which designates no Sync Standby"))
    if patroni_settings.synchronous_nodes > 1:
        raise NotDoneError(tr("synchronous_node_count makes commits wait for more than one replica"))
    if (count := sum(member.role == "sync_standby" for member in lab.patroni.cluster().members)) != 1:
        raise NotDoneError(tr("synchronous mode is on, but the number of Sync Standbys is still {count}", count=count))


@task(
    "asynchronous-role",
    LazyText("Commits of the role app wait for the standby, and those of the role clicks do not"),
    LazyText("The parameter is synchronous_commit. A role can have its own value of a parameter."),
    "alter role … set … = …",
)
def asynchronous_role(lab: Lab) -> None:
    expect_synchronous_mode(lab, Settings.from_config(lab.patroni.config()))
    _, levels = lab.postgres.query(leader_or_first(lab), _LEVEL_OF_CLICKS)
    if not levels:
        raise NotDoneError(
            tr("no setting of the role clicks exempts its new sessions in the database app from the wait")
        )
    if (level := levels[0][0]) not in WITHOUT_STANDBY:
        raise NotDoneError(tr("with the value {level}, the commits of clicks still wait for the standby", level=level))


CHAPTER = ChapterSpec(
    "11",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(cluster_findings.alias("11.cluster"), home.alias("11.home"), settings),
    leaves_no_trace=True,
    tasks=(synchronous, shared_tasks.STANDBY, asynchronous_role),
    challenges=(
        Challenge(
            "waiting-application",
            LazyText(
                "Since last week's experiments, the application hangs whenever a replica hangs. The shop accepts "
                "losing its last orders in a failover, but no commit may ever wait for a replica."
            ),
            (SYNCHRONOUS,),
            ("11.settings", "11.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "Read sync_state in pg_stat_replication on the leader, and the synchronous settings in "
                    "patronictl show-config."
                ),
                problem=LazyText(
                    "synchronous_mode is on, so every commit waits for a replica. With a lower "
                    "synchronous_node_count it still waits for one."
                ),
                repair=LazyText(
                    "This shop prefers losing its last orders to waiting, so remove synchronous_mode, "
                    "synchronous_mode_strict and synchronous_node_count with patronictl edit-config."
                ),
            ),
        ),
        Challenge(
            "sold-twice",
            LazyText(
                "The shop has sold its last chair twice within a minute. Both orders were confirmed, each on a "
                "different PostgreSQL node."
            ),
            (TWO_PRIMARIES,),
            ("06.writers", "11.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "On each PostgreSQL node, run SELECT pg_is_in_recovery() and systemctl status $patroni_unit."
                ),
                problem=LazyText(
                    "Patroni has died on {node}, and somebody has promoted its PostgreSQL by hand: a split brain."
                ),
                repair=LazyText(
                    "Stop PostgreSQL on {node} with pg_ctl, move its data directory away to keep its orders, then "
                    "start Patroni there."
                ),
            ),
            needs=("12",),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "No acknowledged order may be lost. One PostgreSQL node may die, or be cut off from the other nodes, "
            "at any time. An outage of half a minute is acceptable."
        ),
        may_lose=False,
        always=(isolated_leader(30),),
        drawn=(
            *acceptance_tests(30, "primary-frozen", "primary-power-cut"),
            AcceptanceTest("replica-frozen", 30, "{replica}"),
        ),
    ),
)
