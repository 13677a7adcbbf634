"""Declares chapter 11, on synchronous replication: at its end pg-1 leads a healthy, asynchronous cluster again."""

from __future__ import annotations

from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME, home
from labhelpers.course.chapters.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import (
    AcceptanceTest,
    CaseStudy,
    acceptance_tests,
    isolated_leader,
)
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    Challenge,
    Guidance,
    RepairableFault,
    Script,
    edit_config,
)
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.rest_conditions import api
from labhelpers.lab.lab import Lab
from labhelpers.simulation.settings import Settings


@check("11.settings", title=LazyText("Replication is as it was before"))
def settings(lab: Lab) -> Findings:
    """Check that ``synchronous_mode`` is off."""
    if Settings.from_config(lab.patroni.config()).synchronous != "off":
        expected = tr("synchronous_mode off")
        hint = tr("synchronous_mode is on, so commits wait for a replica. See patronictl show-config.")
        remedy = tr("Remove synchronous_mode with patronictl edit-config. A lower node count is not enough.")
        command = postgres_cell(HOME, "patronictl edit-config --force -s synchronous_mode=null")
        yield Finding("synchronous-left", HOME, "synchronous_mode: true", expected, hint, remedy, command)


SYNCHRONOUS = RepairableFault(
    cause="configuration",
    draws={"mode": ("true", "quorum")},
    injection=(edit_config("synchronous_mode=$mode", "synchronous_mode_strict=true", "synchronous_node_count=2"),),
    repair=(edit_config("synchronous_mode=null", "synchronous_mode_strict=null", "synchronous_node_count=null"),),
)
"""A commit waits for both replicas."""

TWO_PRIMARIES = RepairableFault(
    cause="patroni",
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

_COMMIT_LEVELS = """\
select rolname, coalesce(
  (select lower(split_part(setting, '=', 2)) from pg_db_role_setting, unnest(setconfig) as setting
   where setrole = pg_roles.oid and setting like 'synchronous_commit=%'
   and setdatabase in (0, (select oid from pg_database where datname = current_database()))
   order by setdatabase desc limit 1),
  current_setting('synchronous_commit'))
from pg_roles where rolname in ('app', 'clicks') order by rolname"""
_WITHOUT_STANDBY = frozenset({"local", "off", "false", "no", "0"})
"""The values of ``synchronous_commit`` with which a commit does not wait for a standby."""


def _commit_levels(lab: Lab) -> dict[str, str]:
    """Return ``synchronous_commit`` by role. A role without its own value is given that of a session of app."""
    return dict(lab.postgres.query(leader_or_first(lab), _COMMIT_LEVELS)[1])


def _only_app_waits(lab: Lab) -> bool:
    levels = _commit_levels(lab)
    return levels.get("clicks") in _WITHOUT_STANDBY and levels["app"] not in _WITHOUT_STANDBY


def _commit_levels_text(lab: Lab) -> str:
    waiting = [role for role, level in _commit_levels(lab).items() if level not in _WITHOUT_STANDBY]
    return tr("roles whose commits wait for the standby: {roles}", roles=", ".join(waiting) or "—")


def _standby_problem(lab: Lab) -> str | None:
    """Say why the application's commits do not wait for exactly one Sync Standby; None if they do."""
    members = lab.patroni.cluster().members
    patroni_settings = Settings.from_config(lab.patroni.config())
    if patroni_settings.synchronous == "off":
        return tr("synchronous mode is off (edit-config accepts even a name that Patroni does not know)")
    if patroni_settings.synchronous == "quorum":
        return tr("synchronous_mode is quorum (chapter 15), which designates no Sync Standby")
    standby_count = sum(member.role == "sync_standby" for member in members)
    if standby_count > 1:
        return tr("synchronous_node_count makes commits wait for more than one replica")
    if standby_count == 0:
        roles = ", ".join(f"{member.node}: {member.role.replace('_', ' ')}" for member in members)
        return tr("synchronous mode is on, but no replica is a Sync Standby yet ({roles})", roles=roles)
    if (level := _commit_levels(lab)["app"]) in _WITHOUT_STANDBY:
        return tr("with synchronous_commit = {level}, commits do not wait for the Sync Standby", level=level)
    return None


def _strict_state(lab: Lab) -> str:
    if Settings.from_config(lab.patroni.config()).synchronous == "off":
        return tr("synchronous_mode is no longer true, so the leader always commits alone")
    return tr("without a standby, the leader would commit alone")


def _is_strict(config: dict[str, Any]) -> bool:
    patroni_settings = Settings.from_config(config)
    return patroni_settings.synchronous != "off" and patroni_settings.strict


CHAPTER = ChapterSpec(
    "11",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(cluster_findings.alias("11.cluster"), home.alias("11.home"), settings),
    leaves_no_trace=True,
    tasks=(
        task(
            "synchronous",
            LazyText("Commits wait for one synchronous standby"),
            lambda lab: [HOME] if _standby_problem(lab) else [],
            LazyText("The setting is synchronous_mode, at the top of the dynamic configuration."),
            "patronictl edit-config --force -s …=true",
            observe=lambda lab: _standby_problem(lab) or tr("not done yet"),
        ),
        shared_tasks.STANDBY,
        task(
            "asynchronous-role",
            LazyText("The commits of app wait for the standby, and those of clicks do not"),
            lambda lab: [] if _only_app_waits(lab) else [leader_or_first(lab)],
            LazyText("The parameter is synchronous_commit. A role can have its own value of a parameter."),
            "alter role … set … = …",
            observe=_commit_levels_text,
        ),
        task(
            "never-alone",
            LazyText("The leader may not commit alone when no standby is left"),
            on("pg-1", api("config", _is_strict)),
            LazyText("Patroni's synchronous mode has a strict variant, which is a second setting."),
            "patronictl edit-config --force -s synchronous_mode_strict=…",
            observe=_strict_state,
        ),
    ),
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
