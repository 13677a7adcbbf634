"""Chapter 10: the cluster is restored to before the mistake, healthy, and backed up again."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04.cluster import cluster_findings
from labhelpers.course.chapters.ch04.patroni_config import read_yaml
from labhelpers.course.chapters.ch09 import held, stores_archiving
from labhelpers.course.chapters.shared_faults import ANOTHER_SCOPE, ASLEEP, PAUSED
from labhelpers.course.toolkit.challenge import Challenge, RepairableFault, edit_config, run_sql
from labhelpers.course.toolkit.chapter import ChapterSpec
from labhelpers.course.toolkit.check import check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import leader_or_first, on_cell, run_probes
from labhelpers.course.toolkit.tasks import LookupTask, on, question, task
from labhelpers.lab.clients.pgbackrest import STANZA

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

CUSTOMERS = 1000
TARGETS = ("recovery_target", *(f"recovery_target_{kind}" for kind in ("time", "xid", "lsn", "name")))
"""The settings that stop a recovery. Other ``recovery_target_…`` settings only choose the timeline or the action, and
are normal on replicas."""
NO_TARGET = "no recovery target specified"
"""PostgreSQL's reason in a history file for a promotion without a recovery target."""
METHOD = "pgbackrest"

_COUNT = (
    "runuser -u postgres -- psql -XAt -F ' ' -d app -c 'select count(*), count(distinct id) filter "
    f"(where id between 1 and {CUSTOMERS}) from customers'"
)
"""Prints how many rows there are, and how many of the thousand customers."""


@check("10.cluster", title=LazyText("The cluster is whole, on one timeline"))
def cluster(lab: Lab) -> Iterator[Finding]:
    yield from cluster_findings.body(lab)


@check("10.rows", title=LazyText("The dropped table is back on every node"))
def rows(lab: Lab) -> Iterator[Finding]:
    facts, silent = run_probes(lab, lab.topology.postgres, {"rows": _COUNT})
    yield from silent
    for node, fact in facts.items():
        if not fact.ok("rows"):
            yield Finding(
                "table-missing",
                node,
                tr("there is no table customers"),
                f"{CUSTOMERS}",
                tr("To which moment did you go back? The log says where recovery stopped."),
                tr(
                    "The target is the moment before the DROP. Stop everything and restore again, to a slightly "
                    "earlier time."
                ),
                on_cell(
                    node,
                    f"grep 'stopping before' /var/log/postgresql/postgresql-{lab.topology.instance}.log | tail -n 1",
                ),
            )
        elif fact["rows"] != f"{CUSTOMERS} {CUSTOMERS}":
            total, right = fact["rows"].split()
            yield Finding(
                "rows-differ", node,
                tr("{total} rows, with {right} of the {customers} customers", total=total, right=right,
                   customers=CUSTOMERS),
                f"{CUSTOMERS}",
                tr("Was it a DROP, or has somebody written to it since then?"),
                tr("The restored table has what it had before the mistake."),
                on_cell("leader", f"psql -d app <<'SQL'\ndelete from customers where id > {CUSTOMERS};\n"
                      f"insert into customers select n, 'customer ' || n from generate_series(1, {CUSTOMERS}) n\n"
                      "where not exists (select from customers where id = n);\nSQL", "--user postgres"),
            )  # fmt: skip


@check("10.config-kept", title=LazyText("The configuration survived, archiving included"))
def config_kept(lab: Lab) -> Iterator[Finding]:
    stored = lab.patroni.config()
    leader = leader_or_first(lab)
    if not stores_archiving(stored):
        yield Finding(
            "config-lost",
            leader,
            tr("the dynamic configuration has no archive_mode"),
            "archive_mode: on",
            tr("What did patronictl remove delete, and where is your copy?"),
            tr("Restore your copy, then restart the members that need it."),
            on_cell("pg-1", "patronictl edit-config --replace config_before.yml", "--user postgres --input y"),
        )
    recovery: Any = (stored.get("postgresql") or {}).get("recovery_conf")
    targets = [name for name in recovery or {} if name in TARGETS]
    if isinstance(recovery, Mapping) and targets:
        yield Finding(
            "recovery-target", leader, f"recovery_conf: {', '.join(targets)}", tr("no recovery target for replicas"),
            tr("Where would the next replica stop?"),
            tr("A target belongs to one restore, not to the cluster."),
            on_cell(leader, f"patronictl edit-config -s postgresql.recovery_conf.{targets[0]}=null",
                  "--user postgres --input y"),
        )  # fmt: skip


@check("10.backup-after", title=LazyText("A full backup was taken since the restore"))
def backup_after(lab: Lab) -> Iterator[Finding]:
    node = lab.topology.backup[0]
    stanza, silent = held(lab)
    yield from silent
    if silent:
        return
    leader = lab.patroni.cluster().leader
    full = stanza.of_kind("full") if stanza else ()
    newest, timeline = (full[-1].timeline if full else None), (leader.timeline if leader else None)
    if newest is None or timeline is None or newest < _restored_onto(lab, leader.node if leader else node):
        yield Finding(
            "backup-before-restore",
            node,
            tr("the newest full backup is from timeline {newest}", newest=newest or "—"),
            tr("one of the restored cluster"),
            tr("Which past would the next restore start from?"),
            tr("Take a full backup now."),
            on_cell(
                node,
                f"pgbackrest --stanza {STANZA} --pg1-host=$(./leader.sh) backup --type=full --log-level-console=info",
                "--user postgres",
            ),
        )


def _restored_onto(lab: Lab, leader: str) -> int:
    """The timeline created by the last point-in-time recovery, according to the newest history file; 0 if there was
    none."""
    wal = f"{lab.topology.data_directory}/pg_wal"
    newest = f"newest=$(ls {wal}/*.history | tail -n 1); basename $newest .history; cat $newest"
    facts, _ = run_probes(lab, [leader], {"history": newest})
    return restored_onto(facts[leader]["history"] if leader in facts else "")


def restored_onto(text: str) -> int:
    """The timeline created by the last restore in a history. ``text`` is the file's number, then its lines.

    A line has the timeline that ended, where, and why: *before* and a time, a transaction or a position, *at restore
    point*, *reached consistency*; or that there was no target, which is how a replica is promoted.

    >>> restored_onto("00000008\\n6\\t0/11\\tbefore 2026-11-23 17:54:30+00\\n7\\t0/12\\tno recovery target specified")
    7
    """
    number, *rest = text.splitlines() or [""]
    lines = [line.split("\t") for line in rest if line[:1].isdigit()]
    if not number or not lines:
        return 0
    began = [int(line[0]) for line in lines[1:]] + [int(number, 16)]
    return max((new for line, new in zip(lines, began, strict=True) if not line[-1].startswith(NO_TARGET)), default=0)


@check("10.method", title=LazyText("A replica can be built from the backup"))
def method(lab: Lab) -> Iterator[Finding]:
    path, databases = lab.topology.patroni_config, lab.topology.postgres
    facts, silent = run_probes(lab, databases, {"config": f"cat {path}"})
    yield from silent
    judged = {node: _judge_method(lab, node, path, read_yaml(fact["config"])) for node, fact in facts.items()}
    if judged and None not in judged.values():
        wrong = judged.get(databases[-1]) or next(iter(judged.values()))
        if wrong is not None:
            yield wrong
    elif judged and not _has_restore_command(lab):
        node = next(node for node, wrong in judged.items() if wrong is None)
        yield Finding(
            "method-no-archive", node,
            tr("replicas have no restore_command"),
            'restore_command: pgbackrest --stanza=main archive-get %f "%p"',
            tr("The backup is a few hours old. Where does the WAL written since then come from?"),
            tr("From the leader as long as it has it, then from the archive: give the replicas a restore_command."),
            on_cell("leader", "patronictl edit-config -s 'postgresql.recovery_conf.restore_command="
                            "pgbackrest --stanza=main archive-get %f \"%p\"'", "--user postgres --input y"),
        )  # fmt: skip


def _has_restore_command(lab: Lab) -> bool:
    stored: Any = lab.patroni.config().get("postgresql") or {}
    return bool((stored.get("recovery_conf") or {}).get("restore_command"))


def _judge_method(lab: Lab, node: str, path: str, read: tuple[dict[str, Any] | None, str]) -> Finding | None:
    """The reason why the node is not first built from the backup; the method may have any name."""
    document, why = read
    if document is None:
        return Finding(
            "config-yaml", node, tr("not YAML: {why}", why=why), path,
            tr("Count the spaces at the start of the line."),
            tr("Write Debian's own file again, then add the method to it."),
            on_cell(node, f"rm {path}\npg_createconfig_patroni {lab.topology.postgres_version} main\n"
                        f"systemctl reload {lab.topology.patroni_unit}"),
        )  # fmt: skip
    key, found = judge_methods(document.get("postgresql"))
    if key == "method-missing":
        return Finding(
            key,
            node,
            found,
            f"{METHOD}, …",
            tr("Methods are tried in order. Which comes first?"),
            tr("Put the backup before the copy of the leader."),
            _write_method(lab, node, path),
        )
    if key:
        return Finding(
            key,
            node,
            found,
            "command: pgbackrest … restore, no_params: true, keep_data: true",
            tr("Which command does Patroni run, with which arguments?"),
            tr("Without no_params, Patroni adds --scope and others, which pgBackRest refuses."),
            _write_method(lab, node, path),
        )
    return None


def judge_methods(section: Any) -> tuple[str, str]:
    """The kind of fault in a node's section ``postgresql`` and what was found; "" if the backup comes first.

    >>> judge_methods({"create_replica_methods": ["basebackup"]})
    ('method-missing', 'create_replica_methods: basebackup')
    """
    part: Mapping[str, Any] = section if isinstance(section, Mapping) else {}
    methods = part.get("create_replica_methods") or part.get("create_replica_method") or []
    listed = [str(method) for method in (methods if isinstance(methods, list) else [methods])]
    first = listed[0] if listed else ""
    settings: Any = part.get(first) or {}
    command = str(settings.get("command", "")) if isinstance(settings, Mapping) else ""
    if first != METHOD and "pgbackrest" not in command:
        return "method-missing", f"create_replica_methods: {', '.join(listed) or '—'}"
    if "pgbackrest" not in command or "restore" not in command or not settings.get("no_params"):
        return "method-settings", f"{first}: {settings or '—'}"
    return "", ""


def _write_method(lab: Lab, node: str, path: str) -> str:
    """A cell that puts the chapter's method before the others."""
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
    cause="configuration",
    draws={"year": ("2031", "2035", "2038", "2042")},
    # The inner quotes: without them patronictl reads a date, and JSON has none.
    wrong=(edit_config("\"postgresql.recovery_conf.recovery_target_time='$year-01-01 00:00:00+00'\""),),
    repair=(edit_config("postgresql.recovery_conf.recovery_target_time=null"),),
)
"""A recovery target for all replicas that are started from now on."""

DELETED_ROW = RepairableFault(
    cause="postgresql",
    draws={"customer": tuple(str(number) for number in range(2, 1000))},
    wrong=(run_sql("delete from customers where id = $customer", database="app"),),
    repair=(
        run_sql(
            "delete from customers where id > 1000",
            "insert into customers select n, 'customer ' || n from generate_series(1, 1000) n "
            "where not exists (select from customers where id = n)",
            database="app",
        ),
    ),
)

CHAPTER = ChapterSpec(
    "10",
    requires=("start.nodes", "start.healthy", "start.backup"),
    checks=(cluster, rows, config_kept, backup_after, method),
    tasks=(
        question(
            "backup-label",
            LazyText("Find the label of the newest backup"),
            LookupTask(
                "backup", "runuser -u postgres -- pgbackrest info --output=json | jq -r '.[0].backup[-1].label'"
            ),
            LazyText("Ask pgBackRest, as postgres on backup."),
            "pgbackrest --stanza main info",
        ),
        question(
            "orders",
            LazyText("Count the orders"),
            LookupTask("pg-1", "sql 'select count(*) from orders' -d app"),
            LazyText("The table orders is in the database app."),
            "sudo -iu postgres psql -d app",
        ),
        task(
            "replicas-stopped",
            LazyText("Patroni is stopped on both replicas"),
            on("pg-2 pg-3", "ended patroni@17-main"),
            LazyText("The service is called patroni@17-main."),
            "systemctl stop",
        ),
        task(
            "restored",
            LazyText("pg-1 is restored, with a moment as its target"),
            on(
                "pg-1",
                "cd /var/lib/postgresql/17/main && [ -e recovery.signal ] && [ -e global/pg_control ] && "
                "grep ^recovery_target_time postgresql.auto.conf && grep "
                "'^recovery_target_action.*promote' postgresql.auto.conf",
            ),
            LazyText("Work as postgres. The moment contains a space, so quote it."),
            "pgbackrest --stanza main --delta --type=time --target=… --target-action=promote restore",
        ),
        task(
            "cluster-forgotten",
            LazyText("The DCS has forgotten 17-main"),
            on("e1", 'keys=$(etcdctl get --prefix --keys-only /postgresql-common/17-main/) && [ -z "$keys" ]'),
            LazyText("patronictl has a command for it, which takes the cluster's name."),
            "patronictl remove",
        ),
        task(
            "replicas-started",
            LazyText("Patroni runs on pg-2 and pg-3"),
            on("pg-2 pg-3", "active patroni@17-main"),
            LazyText("First empty /var/lib/postgresql/17/main there, and never on pg-1."),
            "rm -r; systemctl start",
        ),
        task(
            "restore-command",
            LazyText("All members have a restore_command"),
            on("pg-1", "api config '.postgresql.recovery_conf.restore_command | test(\"archive-get.*%f.*%p\")'"),
            LazyText("It belongs below postgresql.recovery_conf."),
            "patronictl edit-config --force -s …=…",
        ),
    ),
    challenges=(
        Challenge(
            "date-with-the-past",
            LazyText(
                "The restore went well, and the cluster is whole again. An auditor claims that from {year} on, no "
                "replica will follow the leader any more."
            ),
            (RECOVERY_TARGET,),
            ("10.config-kept", "10.cluster"),
        ),
        Challenge(
            "missing-customer",
            LazyText("Customer {customer} has not been able to log in since the restore. The other 999 can."),
            (DELETED_ROW,),
            ("10.rows", "10.cluster"),
        ),
        Challenge(
            "handed-over",
            LazyText(
                "Your predecessor restored the cluster on his last day, and left no note. It works; find what he did "
                "not finish."
            ),
            (RECOVERY_TARGET, ANOTHER_SCOPE, PAUSED, ASLEEP),
            ("06.arbiters", "07.home", "09.leader-script", "10.config-kept", "10.cluster"),
        ),
    ),
)
