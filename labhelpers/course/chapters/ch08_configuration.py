"""Declares the checks, tasks, challenges and case study of chapter 08, on configuring PostgreSQL through Patroni.

The checks verify that ``max_connections`` is set in the dynamic configuration and in effect on every member, that no
member has a setting made by ``ALTER SYSTEM``, and that ``loop_wait + 2 * retry_timeout <= ttl``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import TIMES, dynamic_configuration
from labhelpers.course.chapters.ch04_patroni.config import read_yaml, unparsable
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import CaseStudy, acceptance_tests
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, edit_config, run_sql
from labhelpers.course.toolkit.check_helpers import Facts, leader_or_first, postgres_cell, probe
from labhelpers.course.toolkit.conditions import expect_not_misplaced
from labhelpers.course.toolkit.probes import failing_nodes, file_text, script_outputs
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

PARAMETER = "max_connections"
TARGET_VALUE = 123

_RECOVERY = ("restore_command", "recovery_target", "recovery_end_command", "archive_cleanup_command", "primary_")
"""Prefixes of the settings that pgBackRest and Patroni themselves write into ``postgresql.auto.conf``."""


@check("08.applied", title=LazyText("max_connections is stored, and in use on all three nodes"))
def applied(lab: Lab) -> Findings:
    """Check that ``max_connections`` is in the dynamic configuration and in effect, with no restart pending."""
    probes = {
        "value": f"cd /; su postgres -c \"psql -XAtc 'show {PARAMETER}'\"",
        "patroni": f"cat {lab.topology.patroni_config}",
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    for node, fact in facts.items():
        yield from unparsable(node, lab.topology.patroni_config, fact.require("patroni"))
    documents = {node: read_yaml(fact["patroni"])[0] for node, fact in facts.items()}
    storage_findings = list(_not_stored(lab, lab.patroni.config(), documents))
    yield from storage_findings
    if storage_findings:
        return
    pending = {member.name for member in lab.patroni.cluster().members if member.pending_restart}
    for node, fact in facts.items():
        if fact.require("value") != str(TARGET_VALUE):
            yield _not_in_use(lab, node, fact["value"], node in pending)
        elif node in pending:
            yield _pending(lab, node)


def parameters_of(config: Mapping[str, Any] | None) -> Mapping[str, Any]:
    """Return ``postgresql.parameters`` of a configuration by lower-case name, because Patroni ignores the case."""
    return {str(name).lower(): value for name, value in section(config, "postgresql", "parameters").items()}


def _stored_clause(name: str, value: object, wanted: object) -> str:
    if value is None:
        return tr("the dynamic configuration does not set {name} to {value}", name=name, value=wanted)
    key = f"postgresql.parameters.{name}"
    return tr("the dynamic configuration has {key}: {value} instead of {wanted}", key=key, value=value, wanted=wanted)


def _effective_value(config: Mapping[str, Any]) -> Any:
    """Return the value that Patroni passes to PostgreSQL, which is its default if it rejects the stored value."""
    effective = dynamic_configuration({"postgresql": {"parameters": parameters_of(config)}})
    return effective["postgresql"]["parameters"].get(PARAMETER) if effective else None


def _not_stored(lab: Lab, config: Mapping[str, Any], documents: Mapping[str, Mapping[str, Any] | None]) -> Findings:
    leader = leader_or_first(lab)
    edit = postgres_cell(
        leader, f"patronictl edit-config -s postgresql.parameters.{PARAMETER}={TARGET_VALUE}", "--input y"
    )
    expected = f"postgresql.parameters.{PARAMETER}: {TARGET_VALUE}"
    stored_value = parameters_of(config).get(PARAMETER)
    effective = None if stored_value is None else _effective_value(config)
    if effective == TARGET_VALUE:
        return
    observed = _stored_clause(PARAMETER, stored_value, TARGET_VALUE)
    if stored_value is not None and str(effective) != str(stored_value):
        yield Finding(
            "config-invalid",
            leader,
            observed=observed,
            expected=expected,
            hint=tr("PostgreSQL cannot use this value. According to Patroni's log, which one does it use instead?"),
            remedy=tr("At the next restart Patroni would use its own default. Store a number."),
            command=edit,
        )
        return
    for node, document in documents.items():
        if str(parameters_of(section(document, "bootstrap", "dcs")).get(PARAMETER)) == str(TARGET_VALUE):
            observed = tr("the new value is in bootstrap.dcs, but not in the dynamic configuration")
            remedy = tr(
                "bootstrap.dcs is read only when the cluster is created. Change an existing cluster with edit-config."
            )
            yield Finding(
                "config-in-bootstrap",
                node,
                observed=observed,
                expected=expected,
                hint=tr("When is the section bootstrap.dcs read?"),
                remedy=remedy,
                command=edit,
            )
            return
    yield Finding(
        "config-not-stored",
        leader,
        observed=observed,
        expected=expected,
        hint=tr("What does patronictl show-config say below parameters?"),
        remedy=tr("Store the value once, for all members."),
        command=edit,
    )


def _not_in_use(lab: Lab, node: str, value: str, pending: bool) -> Finding:
    is_lowered = value.isdigit() and int(value) > TARGET_VALUE and node != lab.patroni.leader()
    is_raised = value.isdigit() and int(value) < TARGET_VALUE
    restart = f"patronictl restart {lab.topology.scope}"
    if is_lowered:
        remedy = tr("If you lowered the value, restart the leader first, then the replicas.")
        command = f"{restart} --role primary --force\n{restart} --role replica --force"
    elif is_raised:
        remedy = tr("If you raised the value, restart the replicas first, then the leader.")
        command = f"{restart} --role replica --force\n{restart} --role primary --force"
    else:
        remedy = tr("The value is stored, and takes effect after a restart.")
        command = f"{restart} --force"
    cell = postgres_cell("leader", command)
    return Finding(
        "pending-restart" if pending else "value-differs",
        node,
        observed=tr("{wanted} is stored, but PostgreSQL still uses {value}", wanted=TARGET_VALUE, value=value),
        expected=str(TARGET_VALUE),
        hint=tr("A stored value is not yet in use. What does patronictl list say in its last columns?"),
        remedy=remedy,
        command=cell,
    )


def _pending(lab: Lab, node: str) -> Finding:
    return Finding(
        "pending-restart",
        node,
        observed=tr("a restart is pending"),
        expected=tr("no restart pending"),
        hint=tr("For which parameter? patronictl list gives the reason."),
        remedy=tr("Restart the members that need it, at a quiet hour."),
        command=postgres_cell("leader", f"patronictl restart {lab.topology.scope} --force"),
    )


@check("08.one-source", title=LazyText("No instance overrides the dynamic configuration"))
def one_source(lab: Lab) -> Findings:
    """Check that no instance has a setting made by ``ALTER SYSTEM``."""
    path = f"{lab.topology.data_directory}/postgresql.auto.conf"
    facts = yield from probe(lab, lab.topology.postgres, auto=f"cat {path}")
    for node, fact in facts.items():
        settings = _alter_system_settings(fact)
        if settings:
            reset = " ".join(f'-c "alter system reset {name}"' for name in settings)
            yield Finding(
                "alter-system",
                node,
                observed="postgresql.auto.conf: " + ", ".join(f"{name} = {value}" for name, value in settings.items()),
                expected=tr("nothing set by ALTER SYSTEM"),
                hint=tr("Which setting wins on this node, and is it the same on the others?"),
                remedy=tr("ALTER SYSTEM changes one instance only. Reset it, and use edit-config."),
                command=postgres_cell(node, f'psql {reset} -c "select pg_reload_conf()"'),
            )


def _alter_system_settings(fact: Facts) -> dict[str, str]:
    """Return the settings in ``postgresql.auto.conf``, except those written by restores and replication."""
    settings = {}
    for line in fact.require("auto", unless="No such file").splitlines():
        name, equals, value = line.partition("=")
        name = name.strip()
        if equals and not name.startswith(("#", *_RECOVERY)):
            settings[name] = value.strip()
    return settings


@check("08.timeouts", title=LazyText("ttl, loop_wait and retry_timeout are consistent"))
def timeouts(lab: Lab) -> Findings:
    """Check that the dynamic configuration satisfies ``loop_wait + 2 * retry_timeout <= ttl``."""
    # https://patroni.readthedocs.io/en/latest/dynamic_configuration.html
    config = lab.patroni.config()
    configured = {name: config.get(name, default) for name, default in TIMES.items()}
    observed = _format_settings(configured)
    leader = leader_or_first(lab)
    effective = dynamic_configuration(configured)
    if effective is None:
        key, hint = "timeout-invalid", tr("ttl, loop_wait or retry_timeout is not a number.")
    elif adjusted := {name: effective[name] for name, value in configured.items() if effective[name] != int(value)}:
        key, hint = "timeout-sum", tr("Does ttl leave time for one loop_wait and two retry_timeouts?")
        observed = tr("{written}; Patroni uses {changed} instead", written=observed, changed=_format_settings(adjusted))
    else:
        return
    command = postgres_cell(leader, "patronictl edit-config -s ttl=30 -s loop_wait=10 -s retry_timeout=10", "--input y")
    yield Finding(
        key,
        leader,
        observed=observed,
        expected="loop_wait + 2 × retry_timeout ≤ ttl",
        hint=hint,
        remedy=tr("Go back to the defaults."),
        command=command,
    )


def _format_settings(settings: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}: {value}" for name, value in settings.items())


SHORT_LEASE = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"ttl": ("20", "21", "22"), "retry": ("10", "12", "15")},
    injection=(edit_config("ttl=$ttl", "retry_timeout=$retry"),),
    repair=(edit_config("ttl=30", "loop_wait=10", "retry_timeout=10"),),
)
"""The ttl is too short for two retries, so Patroni's HA loop runs every second or two instead of every ten."""

ALTERED_SYSTEM = RepairableFault(
    causes=("postgresql",),
    draws={"value": ("64kB", "128kB", "256kB", "512kB")},
    injection=(run_sql("alter system set work_mem = '$value'", "select pg_reload_conf()"),),
    repair=(run_sql("alter system reset work_mem", "select pg_reload_conf()"),),
)
"""A setting made by ALTER SYSTEM, only on the leader."""

_NO_ROLE_SETTING = "select count(*) = 0 from pg_db_role_setting, unnest(setconfig) as entry where entry ~ '^work_mem='"
_SYSTEM_SETTING = "select setting from pg_file_settings where name = 'work_mem' and sourcefile like '%.auto.conf'"


def _expect_dynamic_work_mem(lab: Lab) -> None:
    """Expect that every instance uses 8 MB, and takes that value from the dynamic configuration."""
    from patroni.utils import parse_int  # slow to import

    expect_not_misplaced(lab, "work_mem")
    if parse_int(stored_value := parameters_of(lab.patroni.config()).get("work_mem"), "kB") != 8192:
        raise NotDoneError(_stored_clause("work_mem", stored_value, "8MB"))
    if failing_nodes(lab, "postgres", f'holds "{_NO_ROLE_SETTING}"'):
        raise NotDoneError(tr("a role or a database has its own work_mem, which overrides the dynamic configuration"))
    system_settings = script_outputs(lab, "postgres", f'sql "{_SYSTEM_SETTING}"')
    for node, value in script_outputs(lab, "postgres", "sql 'show work_mem'").items():
        document, error = read_yaml(file_text(lab, node, "$patroni_config"))
        if error:
            raise NotDoneError(
                tr("Patroni cannot read its configuration file on {node}: {error}", node=node, error=error)
            )
        is_local = "work_mem" in parameters_of(document)
        if value != "8MB" and (is_local or system_settings[node]):  # finding the node and the source is the task
            raise NotDoneError(tr("a node still overrides the dynamic configuration, and uses {value}", value=value))
        if system_settings[node]:
            raise NotDoneError(tr("on {node}, ALTER SYSTEM still overrides the dynamic configuration", node=node))
        if is_local:
            raise NotDoneError(
                tr("on {node}, the local configuration still overrides the dynamic configuration", node=node)
            )
        if value != "8MB":
            raise NotDoneError(
                tr("{node} still uses {value}: Patroni has not reloaded its settings", node=node, value=value)
            )


@task(
    "work-mem",
    LazyText("All three instances use a work_mem of 8 MB"),
    LazyText(
        "A value under postgresql.parameters in the dynamic configuration reaches all members within "
        "loop_wait. Units are case-sensitive: Patroni ignores an invalid value, and logs a warning."
    ),
    "patronictl edit-config --force -p …=…",
)
def work_mem(lab: Lab) -> None:
    _expect_dynamic_work_mem(lab)


@task(
    "work-mem-restored",
    LazyText("No node overrides work_mem"),
    LazyText(
        "pg_settings shows which source wins. After you have removed one, reload and look again. Patroni "
        "writes postgresql.conf from both the dynamic and the local configuration."
    ),
    "select setting, sourcefile from pg_settings where name = 'work_mem'",
)
def work_mem_restored(lab: Lab) -> None:
    _expect_dynamic_work_mem(lab)


def _explain_connections(lab: Lab, answer: str) -> str | None:
    if answer == str(TARGET_VALUE):
        return tr("{value} is in use now, but is no longer stored anywhere", value=answer)
    if answer in ("lots", "0"):
        return tr("Patroni does not pass an invalid value to PostgreSQL, which would start normally")
    return None


CHAPTER = ChapterSpec(
    "08",
    requires=("start.nodes", "start.healthy", "start.default-connections"),
    checks=(applied, one_source, timeouts),
    tasks=(
        work_mem,
        work_mem_restored,
        question(
            "connections-after-restart",
            LazyText("Find the max_connections that a restart would apply"),
            LookupTask("pg-2", lambda lab, _: [_effective_value(lab.patroni.config())]),
            LazyText(
                "Each Patroni logs how it handles a new value, and patronictl list shows the "
                "reason for a pending restart."
            ),
            "sudo -iu postgres patronictl list",
            explain=_explain_connections,
        ),
    ),
    challenges=(
        Challenge(
            "one-of-three",
            LazyText(
                "The same query sorts on disk on one node, and in memory on the two others. The dynamic configuration "
                "is the same for the three."
            ),
            (ALTERED_SYSTEM,),
            ("08.one-source", "04.cluster"),
            guidance=Guidance(
                hint=LazyText("On each PostgreSQL node, read the value and the sourcefile of work_mem in pg_settings."),
                problem=LazyText(
                    "ALTER SYSTEM has set work_mem to {value} on one node, where it overrides the dynamic "
                    "configuration."
                ),
                repair=LazyText(
                    "On the node that differs, run ALTER SYSTEM RESET work_mem, then SELECT pg_reload_conf()."
                ),
            ),
        ),
        Challenge(
            "busy-etcd",
            LazyText(
                "Since Monday the etcd members have had several times as many requests as before. Nodes and clients "
                "are still the same."
            ),
            (SHORT_LEASE,),
            ("08.timeouts", "04.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "See how often Patroni logs an HA loop cycle, and compare that with patronictl show-config."
                ),
                problem=LazyText(
                    "ttl {ttl} and retry_timeout {retry} break the rule loop_wait + 2 × retry_timeout ≤ ttl, so "
                    "Patroni has shortened loop_wait."
                ),
                repair=LazyText(
                    "Restore values that satisfy the rule: patronictl edit-config -s ttl=30 -s loop_wait=10 -s "
                    "retry_timeout=10"
                ),
            ),
            needs=("07",),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "An extension of ours crashes PostgreSQL now and then. That must not cost more than ten seconds, and "
            "neither may the loss of a replica or of an etcd member."
        ),
        may_lose=True,
        always=acceptance_tests(10, "postgres-crash"),
        drawn=acceptance_tests(10, "replica-frozen", "replica-power-cut", "etcd-node-lost"),
        needs=("04.client",),
    ),
)
