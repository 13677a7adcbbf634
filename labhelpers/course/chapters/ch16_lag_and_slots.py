"""Declares chapter 16, on replication lag and slots.

At its end a node accepts writes, every replication slot on the leader is active, and the limits are reset.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.chapters import ch14_failsafe_mode
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME, home
from labhelpers.course.chapters.ch08_configuration import parameters_of
from labhelpers.course.chapters.ch09_backups import AS_POSTGRES
from labhelpers.course.chapters.ch11_synchronous_replication import expect_no_alter_system
from labhelpers.course.chapters.ch15_quorum_commit import expect_sole_leader
from labhelpers.course.chapters.shared_faults import UNREAD_SLOT, UNREAD_SLOT_GUIDANCE
from labhelpers.course.chapters.shared_tasks import explain_slot
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, probe
from labhelpers.course.toolkit.conditions import expect_not_misplaced
from labhelpers.course.toolkit.probes import script_outputs
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, problem_of, task
from labhelpers.lab.lab import Lab

KEEP = "max_slot_wal_keep_size"
_LAG = "maximum_lag_on_failover"
_UNUSED = "select string_agg(slot_name, ', ' order by slot_name) from pg_replication_slots where not active"


def _expect_promotion(lab: Lab) -> None:
    expect_sole_leader(lab, "pg-2")
    default = Settings().maximum_lag_bytes
    if str(limit := lab.patroni.config().get(_LAG, default)) != str(default):
        raise NotDoneError(
            tr("{name} has been changed from {default} to {limit}", name=_LAG, default=default, limit=limit)
        )


@check("16.writer", title=LazyText("A leader accepts writes"))
def writer(lab: Lab) -> Findings:
    """Check that the leader accepts writes. During the first experiment, that must be the lagging replica."""
    from labhelpers.recording.session import latest_session  # slow to import

    session = latest_session(lab.name)
    is_recorded = session and not session.stopped and session.name == "16-thin-line"
    if not is_recorded and lab.containers.state("pg-1") != "frozen":
        yield from ch14_failsafe_mode.writer.body(lab)
    elif problem := problem_of(_expect_promotion, lab):
        remedy = tr("If Patroni promotes no replica automatically, an operator can: patronictl has a command for it.")
        yield Finding(
            "not-promoted",
            "",
            observed=problem,
            expected=tr("a leader that accepts writes"),
            hint=tr("Keep pg-1 and pg-3 frozen (lxc-freeze), and undo any change to the configuration."),
            remedy=remedy,
            command="patronictl failover --help",
        )


@check("16.slots", title=LazyText("Each slot of the leader has a consumer"))
def slots(lab: Lab) -> Findings:
    """Check that every replication slot on the leader is active."""
    facts = yield from probe(lab, [leader_or_first(lab)], unused=f'{AS_POSTGRES} psql -XAtc "{_UNUSED}"')
    for node, fact in facts.items():
        if fact.require("unused"):
            yield Finding(
                "slot-unused",
                node,
                observed=tr("slots without a consumer: {slots}", slots=fact["unused"]),
                expected=tr("a connected consumer for each slot"),
                hint=tr("For which consumer does this slot retain WAL, and does that consumer still exist?"),
                remedy=tr(
                    "Patroni drops a member's slot after that member has left the cluster. A permanent slot is in the "
                    "section slots of the dynamic configuration: remove it there, or Patroni creates it again."
                ),
                command=postgres_cell(node, "psql -c 'select * from pg_replication_slots'\npatronictl show-config"),
            )


@check("16.settings", title=LazyText("The limits are as they were before"))
def settings(lab: Lab) -> Findings:
    """Check that the chapter's limits on lag, slots and start time are back at their defaults."""
    config = lab.patroni.config()
    default = Settings().maximum_lag_bytes
    leftovers = {
        _LAG: config.get(_LAG) if Settings.from_config(config).maximum_lag_bytes != default else None,
        "member_slots_ttl": config.get("member_slots_ttl"),
        "primary_start_timeout": config.get("primary_start_timeout"),
        f"postgresql.parameters.{KEEP}": parameters_of(config).get(KEEP),
    }
    leftovers = {name: value for name, value in leftovers.items() if value is not None}
    if leftovers:
        reset = " ".join(f"-s {name}={default if name == _LAG else 'null'}" for name in leftovers)
        yield Finding(
            "limits-left",
            HOME,
            observed=", ".join(f"{name}: {value}" for name, value in leftovers.items()),
            expected=tr("{setting}: {default}, and no limit for slots", setting=_LAG, default=default),
            hint=tr("Which limits does patronictl show-config list, and what does each of them prevent?"),
            remedy=tr("Restore the previous values. null removes a setting."),
            command=postgres_cell(HOME, f"patronictl edit-config --force {reset}"),
        )


TIGHT_LIMIT = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"limit": ("0", "1", "16", "100")},
    injection=(edit_config("maximum_lag_on_failover=$limit"),),
    repair=(edit_config("maximum_lag_on_failover=1048576"),),
)
"""``maximum_lag_on_failover`` is only a few bytes, so every replica exceeds it while a client writes."""


def _explain_setting(lab: Lab, answer: str) -> str | None:
    if answer in ("ttl", "loop_wait", "retry_timeout"):
        return tr("{name} decides when the leader key expires, and that has already happened", name=answer)
    if answer.isdecimal() or "replication lag" in answer:
        return tr("the answer is the name of the setting, not its value or the log's message")
    return None


@task(
    "slots-limited",
    LazyText("On every member, a slot retains 128 MB at most"),
    LazyText("Search pg_settings for names that contain slot. Then set the parameter for the whole cluster."),
    "patronictl edit-config --force -p …=128MB",
    holds_until="16.cluster",
)
def slots_limited(lab: Lab) -> None:
    from patroni.utils import parse_bool, parse_int  # slow to import

    config = lab.patroni.config()
    if not parse_bool(section(config, "postgresql").get("use_slots", True)):
        raise NotDoneError(tr("use_slots is off, so Patroni does not keep the slots"))
    if "member_slots_ttl" in config:
        raise NotDoneError(tr("member_slots_ttl has been set: it limits how long a slot is kept, not its size"))
    expect_no_alter_system(lab, "postgres", KEEP)
    expect_not_misplaced(lab, KEEP)
    if (value := parameters_of(config).get(KEEP)) is None:
        raise NotDoneError(tr("no parameter in the dynamic configuration limits the WAL that a slot retains"))
    limits = script_outputs(lab, "postgres", f"sql \"select setting from pg_settings where name = '{KEEP}'\"")
    for node, limit in limits.items():
        if not limit.isdecimal():
            raise NotDoneError(
                tr("{node} has no limit: {value} is not a valid size, or not applied yet", node=node, value=value)
            )
        if limit != "128":
            raise NotDoneError(tr("the limit on {node} is {limit} MB, not 128 MB", node=node, limit=limit))
    if (parse_int(size := parameters_of(config).get("wal_keep_size"), "MB") or 0) > 128:
        raise NotDoneError(tr("wal_keep_size retains {size} of WAL, whatever the limit of the slots", size=size))


CHAPTER = ChapterSpec(
    "16",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(writer, cluster_findings.alias("16.cluster"), home.alias("16.home"), slots, settings),
    leaves_no_trace=True,
    tasks=(
        question(
            "promotion-limit",
            LazyText("Find the setting that prevents the promotion"),
            LookupTask("pg-2", f"log | grep 'exceeds maximum replication lag' >/dev/null && echo {_LAG}"),
            LazyText("Read the line that Patroni logs before each decision, then the dynamic configuration."),
            "journalctl -u $patroni_unit -n 10; sudo -iu postgres patronictl show-config",
            explain=_explain_setting,
        ),
        question(
            "oldest-slot",
            LazyText("Find the slot that retains the most WAL"),
            LookupTask("pg-1", "sql 'select slot_name from pg_replication_slots order by restart_lsn limit 1'"),
            LazyText("A slot retains all WAL from its restart_lsn on."),
            "psql -c 'select slot_name, … from pg_replication_slots'",
            explain=lambda lab, answer: explain_slot(lab, answer) or tr("another slot has the oldest restart_lsn"),
        ),
        slots_limited,
    ),
    challenges=(
        Challenge(
            "only-on-sundays",
            LazyText(
                "Last night the leader died while the shop was busy, and nobody took over. In every drill, on a quiet "
                "Sunday, another node took over within a minute."
            ),
            (TIGHT_LIMIT,),
            ("16.settings", "16.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "In patronictl show-config, look for a limit that excludes a replica from the leader race."
                ),
                problem=LazyText("maximum_lag_on_failover is {limit} bytes, so under load no replica may take over."),
                repair=LazyText("Restore the default: patronictl edit-config -s maximum_lag_on_failover=1048576"),
            ),
        ),
        Challenge(
            "hungry-disk",
            LazyText(
                "The leader's disk fills a little more each day. The tables have not grown, both replicas stream, and "
                "the archive, where there is one, works."
            ),
            (UNREAD_SLOT,),
            ("16.slots", "16.cluster"),
            guidance=UNREAD_SLOT_GUIDANCE,
        ),
    ),
)
