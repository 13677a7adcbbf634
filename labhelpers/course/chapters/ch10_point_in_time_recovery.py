"""Declares chapter 10, on point-in-time recovery: the cluster is restored, healthy and backed up again."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import flattened
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch04_patroni.config import read_yaml, unparsable
from labhelpers.course.chapters.ch09_backups import TAKE_BACKUP, expect_valid_call, read_stanza, stores_archiving
from labhelpers.course.chapters.shared_faults import ANOTHER_SCOPE, FROZEN_ETCD_MEMBER, PAUSED
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, edit_config, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, file_text, run_script, script_output
from labhelpers.course.toolkit.tasks import END, NotDoneError, problem_of, task
from labhelpers.lab.clients.pgbackrest import STANZA
from labhelpers.lab.diagnosis.node_reports import log_path
from labhelpers.lab.lab import Lab

CUSTOMERS = 1000
TARGETS = ("recovery_target", *(f"recovery_target_{kind}" for kind in ("time", "xid", "lsn", "name")))
"""The settings that stop a recovery.

Other ``recovery_target_…`` settings only choose the timeline or the action, and are normal on replicas.
"""
NO_TARGET = "no recovery target specified"
"""PostgreSQL's reason in a history file for a promotion without a recovery target."""
METHOD = "pgbackrest"

_COUNT = (
    "runuser -u postgres -- psql -XAt -F ' ' -d app -c 'select count(*), count(distinct id) filter "
    f"(where id between 1 and {CUSTOMERS}) from customers'"
)
"""A command that prints the number of rows, and how many of the thousand original customers exist."""
_FETCH_SEGMENT = """scratch=$(mktemp -d) && trap 'rm -r $scratch' EXIT && chown postgres $scratch || exit
cd $data_dir; command={command}
runuser -u postgres -- timeout -v 10 sh -c "${{command//%p/$scratch/segment}}" </dev/null &>$scratch/output &&
  [ -s $scratch/segment ] || {{ grep -hIvE 'INFO:|DETAIL:' $scratch/* | sed 's/.* P00 *//'; false; }}"""
"""Runs a ``restore_command`` into a scratch path, and prints its errors, also those that it has redirected there."""
_TARGET = "pg_read_file('/var/lib/postgresql/before_the_mistake')::timestamptz"


cluster = cluster_findings.alias("10.cluster", LazyText("All members are running, on one timeline"))


@check("10.rows", title=LazyText("The dropped table is back on every node"))
def rows(lab: Lab) -> Findings:
    """Check that the table ``customers`` has exactly its original rows on every PostgreSQL node."""
    facts = yield from probe(lab, lab.topology.postgres, rows=_COUNT)
    for node, fact in facts.items():
        if not fact.require("rows", unless='"customers"'):
            yield Finding(
                "table-missing",
                node,
                observed=tr("there is no table customers"),
                expected=f"{CUSTOMERS}",
                hint=tr("To which moment did you go back? The log says where recovery stopped."),
                remedy=tr(
                    "The target is the moment before the DROP. Save the orders that have arrived since. Then stop "
                    "everything and restore again, to a slightly earlier time."
                ),
                command=on_cell(node, f"grep 'stopping before' {log_path(lab.topology)} | tail -n 1"),
            )
        elif fact["rows"] != f"{CUSTOMERS} {CUSTOMERS}":
            total, original = fact["rows"].split()
            yield Finding(
                "rows-differ",
                node,
                observed=tr(
                    "{total} rows, with {right} of the {customers} customers",
                    total=total,
                    right=original,
                    customers=CUSTOMERS,
                ),
                expected=f"{CUSTOMERS}",
                hint=tr("Was it a DROP, or has somebody written to it since then?"),
                remedy=tr("The restored table must contain the same rows as before the mistake."),
                command=postgres_cell(
                    "leader",
                    f"psql -d app <<'SQL'\ndelete from customers where id > {CUSTOMERS};\n"
                    f"insert into customers select n, 'customer ' || n from generate_series(1, {CUSTOMERS}) n\n"
                    "where not exists (select from customers where id = n);\nSQL",
                ),
            )


@check("10.config-kept", title=LazyText("The configuration survived, archiving included"))
def config_kept(lab: Lab) -> Findings:
    """Check that the dynamic configuration still enables archiving and sets no recovery target."""
    config = lab.patroni.config()
    leader = leader_or_first(lab)
    if not stores_archiving(config):
        yield Finding(
            "config-lost",
            leader,
            observed=tr("the dynamic configuration has no archive_mode"),
            expected="archive_mode: on",
            hint=tr("What did patronictl remove delete, and where is your copy?"),
            remedy=tr("Restore your copy, then restart the members that need it."),
            command=postgres_cell("pg-1", "patronictl edit-config --replace config_before.yml", "--input y"),
        )
    recovery: Any = (config.get("postgresql") or {}).get("recovery_conf")
    targets = [name for name in recovery or {} if name in TARGETS]
    if isinstance(recovery, Mapping) and targets:
        yield Finding(
            "recovery-target",
            leader,
            observed=f"recovery_conf: {', '.join(targets)}",
            expected=tr("no recovery target for replicas"),
            hint=tr("At which point would a new replica stop its recovery?"),
            remedy=tr("A recovery target applies to one restore; it must not stay in the cluster's configuration."),
            command=postgres_cell(
                leader, f"patronictl edit-config -s postgresql.recovery_conf.{targets[0]}=null", "--input y"
            ),
        )


@check("10.backup-after", title=LazyText("A full backup was taken since the restore"))
def backup_after(lab: Lab) -> Findings:
    """Check that the newest full backup is not from a timeline before the last restore."""
    node = lab.topology.backup[0]
    stanza, failures = read_stanza(lab)
    yield from failures
    if failures:
        return
    leader = lab.patroni.cluster().leader
    full_backups = stanza.of_kind("full") if stanza else ()
    newest, timeline = (full_backups[-1].timeline if full_backups else None), (leader.timeline if leader else None)
    if newest is None or timeline is None or newest < _last_restore_timeline(lab, leader.node if leader else node):
        yield Finding(
            "backup-before-restore",
            node,
            observed=tr("the newest full backup is from timeline {newest}", newest=newest or "—"),
            expected=tr("a full backup of the restored cluster"),
            hint=tr("Which backup would the next restore start from, and on which timeline was it taken?"),
            remedy=tr("Take a full backup now."),
            command=TAKE_BACKUP,
        )


def _last_restore_timeline(lab: Lab, leader: str) -> int:
    """Return the timeline created by the last restore according to the newest history file, or 0."""
    wal = f"{lab.topology.data_directory}/pg_wal"
    script = f"newest=$(ls {wal}/*.history | tail -n 1); basename $newest .history; cat $newest </dev/null"
    return restored_onto(script_output(lab, leader, script))


def restored_onto(text: str) -> int:
    r"""Return the timeline created by the last point-in-time recovery in a timeline history file, or 0.

    Each line of the file has the timeline that ended, the position, and the reason. After a restore, the reason is
    "before" with a time, a transaction or a position, "at restore point", or "reached consistency". After the promotion
    of a replica, the reason is that there was no recovery target.

    Args:
        text: A line with the file's hexadecimal timeline number, followed by the file's content.

    Examples:
        >>> restored_onto("00000008\n6\t0/11\tbefore 2026-11-23 17:54:30+00\n7\t0/12\tno recovery target specified")
        7
    """
    number, *rest = text.splitlines() or [""]
    lines = [line.split("\t") for line in rest if line[:1].isdigit()]
    if not number or not lines:
        return 0
    next_timelines = [int(line[0]) for line in lines[1:]] + [int(number, 16)]
    reasons = zip((line[-1] for line in lines), next_timelines, strict=True)
    return max((timeline for reason, timeline in reasons if not reason.startswith(NO_TARGET)), default=0)


@check("10.method", title=LazyText("A replica can be built from the backup"))
def method(lab: Lab) -> Findings:
    """Check that at least one node creates its replica from the backup, and that ``restore_command`` works.

    Patroni does not publish its local configuration, so the method is read from the file.
    """
    path, nodes = lab.topology.patroni_config, lab.topology.postgres
    facts = yield from probe(lab, nodes, config=f"cat {path}")
    findings = {node: _method_finding(lab, node, path, fact.require("config")) for node, fact in facts.items()}
    if unread := [finding for finding in findings.values() if finding and finding.key == "config-yaml"]:
        yield from unread
    elif findings and None not in findings.values():
        finding = findings.get(nodes[-1]) or next(iter(findings.values()))
        if finding is not None:
            yield finding
    elif findings and (problems := restore_command.run(lab).findings):
        node = next(node for node, finding in findings.items() if finding is None)
        remedy = tr(
            "The WAL comes from the leader as long as the leader has it, then from the archive: give the replicas a "
            "restore_command."
        )
        command = 'timeout 5 pgbackrest --stanza=main archive-get %f "%p"'
        setting = f"postgresql.recovery_conf.restore_command={command}"
        yield Finding(
            "method-no-archive",
            node,
            observed=problems[0].observed,
            expected=f"restore_command: {command}",
            hint=tr("The backup is a few hours old. Where does the WAL written since then come from?"),
            remedy=remedy,
            command=postgres_cell("leader", f"patronictl edit-config -s '{setting}'", "--input y"),
        )


def _method_finding(lab: Lab, node: str, path: str, text: str) -> Finding | None:
    """Return a finding unless the node's first replica creation method, whatever its name, restores the backup."""
    document, _ = read_yaml(text)
    if document is None:
        return next(unparsable(node, path, text))
    key, observed = judge_methods(document.get("postgresql"))
    if key == "method-missing":
        return Finding(
            key,
            node,
            observed=observed,
            expected=f"{METHOD}, …",
            hint=tr("Methods are tried in order. Which comes first?"),
            remedy=tr("In create_replica_methods, put pgbackrest before basebackup."),
            command=_write_method(lab, node, path),
        )
    if key:
        return Finding(
            key,
            node,
            observed=observed,
            expected="command: pgbackrest … restore, no_params: true, keep_data: true",
            hint=tr("Which command does Patroni run, with which arguments?"),
            remedy=tr("Without no_params, Patroni adds --scope and others, which pgBackRest refuses."),
            command=_write_method(lab, node, path),
        )
    name = _method_names(document["postgresql"])[0]
    command = str(document["postgresql"][name]["command"])
    if observed := problem_of(expect_valid_call, lab, node, f"{name}.command", command):
        return Finding(
            "method-command",
            node,
            observed=observed,
            expected=f"pgbackrest --stanza={STANZA} --delta restore",
            hint=tr("Which command does Patroni run, with which arguments?"),
            remedy=tr("Correct the command, then reload Patroni. When a method fails, Patroni uses the next one."),
            command=_write_method(lab, node, path),
        )
    return None


def _method_names(options: Mapping[str, Any]) -> list[str]:
    methods = options.get("create_replica_methods") or options.get("create_replica_method") or []
    return [str(method) for method in (methods if isinstance(methods, list) else [methods])]


def judge_methods(section: Any) -> tuple[str, str]:
    """Return the finding's key and the wrong setting, unless the section ``postgresql`` restores from pgBackRest first.

    Examples:
        >>> judge_methods({"create_replica_methods": ["basebackup"]})
        ('method-missing', 'create_replica_methods: basebackup')
    """
    options: Mapping[str, Any] = section if isinstance(section, Mapping) else {}
    names = _method_names(options)
    first = names[0] if names else ""
    settings: Any = options.get(first) or {}
    command = str(settings.get("command", "")) if isinstance(settings, Mapping) else ""
    if first != METHOD and "pgbackrest" not in command:
        return "method-missing", f"create_replica_methods: {', '.join(names) or '—'}"
    if "pgbackrest" not in command or "restore" not in command or not settings.get("no_params"):
        return "method-settings", f"{first}: {settings or '—'}"
    return "", ""


def _write_method(lab: Lab, node: str, path: str) -> str:
    """Return a cell that puts the chapter's replica creation method before the others."""
    body = (
        r"pgbackrest:\n    command: pgbackrest --stanza=main --delta restore\n    keep_data: true\n    no_params: true"
    )
    return on_cell(
        node,
        f"f={path}\n"
        "sed -i -e '/^  pgbackrest:/,/^  [a-z]/{/^  pgbackrest:/d;/^    /d}' -e '/^    - pgbackrest$/d' $f\n"
        f"sed -i 's/^  create_replica_methods*:.*/  {body}\\n  create_replica_methods:\\n    - pgbackrest/' $f\n"
        f"systemctl reload {lab.topology.patroni_unit}",
    )


RECOVERY_TARGET = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"year": ("2031", "2035", "2038", "2042")},
    # Without the inner quotes, patronictl parses the value as a date, which JSON cannot represent.
    injection=(edit_config("\"postgresql.recovery_conf.recovery_target_time='$year-01-01 00:00:00+00'\""),),
    repair=(edit_config("postgresql.recovery_conf.recovery_target_time=null"),),
    repaired_if="10.config-kept",
)
"""A recovery target for all replicas that are started from now on."""

DELETED_ROW = RepairableFault(
    causes=("postgresql",),
    draws={"customer": tuple(str(number) for number in range(2, 1000))},
    injection=(run_sql("delete from customers where id = $customer", database="app"),),
    repair=(
        run_sql(
            "delete from customers where id > 1000",
            "insert into customers select n, 'customer ' || n from generate_series(1, 1000) n "
            "where not exists (select from customers where id = n)",
            database="app",
        ),
    ),
)


def _parse_order(line: str) -> tuple[int, datetime] | None:
    number, _, time = line.replace('"', "").partition(",")
    try:
        return int(number), datetime.fromisoformat(time.strip())
    except ValueError:
        return None


def _orders(lab: Lab, condition: str) -> dict[int, datetime]:
    lines = script_output(lab, "pg-1", f'sql "select id, at from orders where {condition}" -F , -d app').splitlines()
    return dict(filter(None, map(_parse_order, lines)))


def _saved_orders(lab: Lab) -> dict[int, datetime]:
    """Expect a valid ``late_orders.csv``, and return the time of each order in it, by id."""
    lines = script_output(lab, "pg-1", "sed '1{/^id,at/d}' ~postgres/late_orders.csv").splitlines()
    if not lines:
        raise NotDoneError(tr("~postgres/late_orders.csv on pg-1 is missing or empty"))
    orders: dict[int, datetime] = {}
    for line in lines:
        if not (order := _parse_order(line)):
            raise NotDoneError(
                tr("the file's line {line!r} is not an id and a time, separated by a comma", line=line[:60])
            )
        if order[0] in orders:
            raise NotDoneError(tr("order {id} is in the file twice", id=order[0]))
        orders[order[0]] = order[1]
    if early_ids := orders.keys() & _orders(lab, f"at <= {_TARGET}"):
        raise NotDoneError(
            tr("the file has orders that the recovery itself brings back, such as order {id}", id=max(early_ids))
        )
    return orders


@task(
    "late-orders-saved",
    LazyText("The orders that the recovery may lose are saved in late_orders.csv"),
    LazyText("The recovery replays the archived WAL up to the target. Compare the column at with that time."),
    'psql -d app -c "copy (select … where …) to stdout (format csv)" > late_orders.csv',
)
def late_orders_saved(lab: Lab) -> None:
    saved_orders = _saved_orders(lab)
    late_orders = _orders(lab, f"at > {_TARGET}")
    if missing_ids := late_orders.keys() - saved_orders.keys():
        raise NotDoneError(tr("order {id} would be lost, and is not in the file", id=min(missing_ids)))
    if differences := saved_orders.items() - late_orders.items():
        raise NotDoneError(
            tr("order {id} does not have exactly the same time in the file and in the table", id=min(differences)[0])
        )


@task(
    "restored",
    LazyText("pg-1 is restored, with the saved time as its target"),
    LazyText("pgBackRest needs the type of the target and its value. The time contains a space, so quote it."),
    "pgbackrest --stanza main --delta --type=time --target=… --target-action=promote restore",
)
def restored(lab: Lab) -> None:
    if failing_nodes(lab, "pg-1", "[ -e $data_dir/global/pg_control ]"):  # pgBackRest restores this file last
        raise NotDoneError(tr("the data directory of pg-1 is incomplete: no restore has finished"))
    text = file_text(lab, "pg-1", "$data_dir/postgresql.auto.conf")
    settings = dict(re.findall(r"(?m)^recovery_target_(\w+) *= *'?([^'\n]*)", text))
    if not (target := quoted(settings.get("time", ""))):
        raise NotDoneError(tr("pg-1 has not been restored with a time as its recovery target"))
    is_saved_time = f'[ "$(date -d {shlex.quote(target)} -Ins)" = "$(date -f ~postgres/before_the_mistake -Ins)" ]'
    if failing_nodes(lab, "pg-1", is_saved_time):
        raise NotDoneError(
            tr("the recovery target is {target}, which is not exactly the time in before_the_mistake", target=target)
        )
    if (action := settings.get("action", "pause")) != "promote":
        raise NotDoneError(
            tr("pg-1 would not accept writes, because its action at the target is {action}", action=quoted(action))
        )
    if failing_nodes(lab, "pg-1", "[ -e $data_dir/recovery.signal ] || [ ! -e $data_dir/backup_label ]"):
        raise NotDoneError(tr("pg-1 would not recover from the archive, because recovery.signal is missing"))


@task(
    "late-orders-back",
    LazyText("The saved orders are back, and the sequence is past their numbers"),
    LazyText("COPY keeps the numbers in the file. Then compare the sequence orders_id_seq with the highest id."),
    "psql -d app -c '\\copy orders from … (format csv)' -c \"select setval(…)\"",
    holds_until=END,
)
def late_orders_back(lab: Lab) -> None:
    saved_orders = _saved_orders(lab)
    orders = _orders(lab, "true")
    if copies := [number for number, time in orders.items() - saved_orders.items() if time in saved_orders.values()]:
        raise NotDoneError(tr("a saved order is in the table under a new number, {id}", id=min(copies)))
    if missing_ids := saved_orders.keys() - orders.keys():
        raise NotDoneError(tr("order {id} is in the file, but not in the table", id=min(missing_ids)))
    if differences := saved_orders.items() - orders.items():
        raise NotDoneError(
            tr("order {id} does not have exactly the same time in the file and in the table", id=min(differences)[0])
        )
    if min(orders) in saved_orders:
        raise NotDoneError(tr("the orders from before the recovery target are no longer in the table"))
    sequence_is_ahead = f"holds 'select last_value + is_called::int > {max(orders)} from orders_id_seq' -d app"
    if failing_nodes(lab, "pg-1", sequence_is_ahead):
        raise NotDoneError(
            tr("the saved orders are back, but the sequence would give the number {id} again", id=max(orders))
        )


@task(
    "restore-command",
    LazyText("All members have a restore_command that works"),
    LazyText("The command needs the stanza's name, archive-get, and then the segment's name and path."),
    "patronictl edit-config --force -s 'postgresql.recovery_conf.restore_command=timeout 5 pgbackrest …'",
    holds_until=END,
)
def restore_command(lab: Lab) -> None:
    config, path = lab.patroni.config(), "postgresql.recovery_conf.restore_command"
    if not (command := str(flattened(config).get(path) or "")):
        raise NotDoneError(misplacement(config, path) or tr("the dynamic configuration has no {name}", name=path))
    # Any other command is not run, because it might write to the repository or the data directory.
    if "archive-get" not in command:
        raise NotDoneError(
            tr("restore_command lacks pgBackRest's command for fetching a segment: {found}", found=quoted(command))
        )
    if not re.search("%f.*%p", command):
        raise NotDoneError(
            tr("archive-get needs the segment's name, and then its destination: {found}", found=quoted(command))
        )
    info = f"runuser -u postgres -- pgbackrest --stanza={STANZA} --output=json info"
    if not (segment := script_output(lab, "backup", f"{info} | jq -r '.[0].archive[-1].max // empty'")):
        raise NotDoneError(tr("pgbackrest info lists no archived segment with which to try restore_command"))
    command = command.replace("%f", segment).replace(f"{lab.topology.data_directory}/%p", "%p")
    for result in run_script(lab, "postgres", _FETCH_SEGMENT.format(command=shlex.quote(command))):
        if result.failed:
            reason = quoted(result.stdout) or tr("no segment arrives at %p")
            raise NotDoneError(
                tr("restore_command fails as postgres on {node}: {reason}", node=result.node, reason=reason)
            )


CHAPTER = ChapterSpec(
    "10",
    requires=("start.nodes", "start.healthy", "start.backup"),
    checks=(cluster, rows, config_kept, backup_after, method),
    tasks=(late_orders_saved, restored, late_orders_back, restore_command),
    challenges=(
        Challenge(
            "date-with-the-past",
            LazyText(
                "The restore went well, and all members are running again. An auditor claims that from {year} on, no "
                "replica will follow the leader any more."
            ),
            (RECOVERY_TARGET,),
            ("10.config-kept", "10.cluster"),
            guidance=Guidance(
                hint=LazyText("Look for recovery settings in patronictl show-config."),
                problem=LazyText("The dynamic configuration gives every replica a recovery_target_time in {year}."),
                repair=LazyText(
                    "Remove the target: patronictl edit-config -s postgresql.recovery_conf.recovery_target_time=null"
                ),
            ),
        ),
        Challenge(
            "missing-customer",
            LazyText("Customer {customer} has not been able to log in since the restore. The other 999 can."),
            (DELETED_ROW,),
            ("10.rows", "10.cluster"),
            guidance=Guidance(
                hint=LazyText("In the database app, look for the row {customer} of the table customers."),
                problem=LazyText(
                    "The row {customer} was deleted from the table customers, and the replicas have replayed the "
                    "deletion."
                ),
                repair=LazyText(
                    "Insert the row again on the leader, like its neighbours. Restoring the whole cluster would lose "
                    "every later commit."
                ),
            ),
        ),
        Challenge(
            "handed-over",
            LazyText(
                "Your predecessor restored the cluster on his last day, and left no note. It works; find what he did "
                "not finish."
            ),
            (RECOVERY_TARGET, ANOTHER_SCOPE, PAUSED, FROZEN_ETCD_MEMBER),
            ("06.etcd", "09.leader-script", "10.config-kept", "10.cluster"),
            needs=("06", "09"),
        ),
    ),
)
