"""Declares chapter 09, on backups with pgBackRest.

It checks that pgBackRest is configured, every node can archive WAL, and a full backup exists.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import is_on
from labhelpers.course.chapters.ch08_configuration import parameters_of
from labhelpers.course.chapters.shared_faults import ANOTHER_SCOPE, PAUSED
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, change_file, run_sql
from labhelpers.course.toolkit.check_helpers import (
    PROBE_SECONDS,
    Facts,
    leader_or_first,
    node_finding,
    on_cell,
    postgres_cell,
    probe,
    run_probes,
)
from labhelpers.course.toolkit.conditions import expect_not_misplaced
from labhelpers.course.toolkit.probes import run_script, script_output
from labhelpers.course.toolkit.repair_tests import HEALTHY_TIMEOUT_SECONDS, RepairTest, switch_over_to_each_node
from labhelpers.course.toolkit.tasks import END, NotDoneError, problem_of, task
from labhelpers.lab.clients.pgbackrest import STANZA, BackupInfoUnreadableError, Stanza
from labhelpers.lab.diagnosis.node_reports import LINES, log_path
from labhelpers.lab.lab import Lab

CONFIG = "/etc/pgbackrest.conf"
READ_FIRST = "/etc/pgbackrest/pgbackrest.conf"
"""pgBackRest's default configuration file. It reads ``CONFIG`` only if this file does not exist.

See https://pgbackrest.org/configuration.html
"""
SCRIPT = "/var/lib/postgresql/leader.sh"
AS_POSTGRES = "runuser -u postgres --"
LOCKS = "/tmp/pgbackrest"
EXCHANGE_KEYS = """\
%%host
cd "$PLAYBOOK"
sudo "$(command -v ansible-playbook)" -i inventory.yml exchange_ssh_keys.yml -f 7 \\
  -e lab="$WORKSHOP_LAB" -e network="$NETWORK\""""
TAKE_BACKUP = postgres_cell(
    "backup", f"pgbackrest --stanza {STANZA} --pg1-host=$(./leader.sh) backup --type=full --log-level-console=info"
)
REFUSED = re.compile("WAL file '([0-9A-F]{24})' already exists")
"""pgBackRest's error 045, ``ArchiveDuplicateError``."""
# A former leader still reports its last failure, because it archives nothing that would clear it.
_ARCHIVER_FAILS = """select not pg_is_in_recovery() and current_setting('archive_mode') <> 'off'
    and last_failed_time > coalesce(last_archived_time, '-infinity') from pg_stat_archiver"""
_SIMULATED_SWITCHOVER = r"""scratch=$(mktemp -d) && trap 'rm -r $scratch' EXIT || exit
install /dev/stdin $scratch/curl <<'END'
#!/bin/bash
set -o pipefail
echo "$*" >>$0.calls
/usr/bin/curl {redirections} "$@" | sed -E -e 's/"{old}"/\n/g; s/"{new}"/"{old}"/g; s/\n/"{new}"/g' \
  -e "s/$(printf {old} | base64)/$(printf {new} | base64)/" -e 's/\[(."name".*), (."name".*)\]/[\2, \1]/'
END
cd; PATH=$scratch:$PATH timeout $((8 * TIME_FACTOR)) bash -c {script}
[ -s $scratch/curl.calls ] || exit 3
! grep -qP 'https:|(-\w*o|--output) (?!/dev/null)' $scratch/curl.calls"""
"""Runs a script with a curl that swaps two members in its requests and responses, and reorders the list of members.

It fails if the output proves nothing: the script does not use curl (status 3), uses TLS, or has curl write to a file.
"""


@check("09.config", title=LazyText("pgBackRest knows the instance and the repository"))
def config(lab: Lab) -> Findings:
    """Check the pgBackRest configuration on the PostgreSQL nodes and on the backup server."""
    nodes = (*lab.topology.postgres, *lab.topology.backup)
    print_path = f"if [ -e {READ_FIRST} ]; then echo {READ_FIRST}; else echo {CONFIG}; fi"
    # The help validates the configuration and shows an option's value. It needs neither SSH keys nor a repository.
    show_option = f"{AS_POSTGRES} pgbackrest --stanza={STANZA} help backup"
    probes = {
        "there": "command -v pgbackrest",
        "path": print_path,
        "file": f"cat $({print_path})",
        "readable": f"{AS_POSTGRES} test -r $({print_path})",
        "pg_path": f"{show_option} pg1-path 2>&1",
        "repo_host": f"{show_option} repo1-host 2>&1",
        "repo_user": f"{show_option} repo1-host-user 2>&1",
    }
    facts = yield from probe(lab, nodes, **probes)
    for node, fact in facts.items():
        path = fact["path"]
        if not fact["there"]:
            yield _not_installed(node)
        elif not fact.ok("readable"):
            chown = on_cell(node, f"chown postgres:postgres {path}\nchmod 640 {path}")
            yield Finding(
                "config-unreadable",
                node,
                observed=tr("postgres can't read {path}", path=path),
                expected="postgres:postgres 640",
                hint=tr("Which user does pgBackRest run as, and who owns the file?"),
                remedy=tr("Make postgres its owner."),
                command=chown if fact["file"] else _config_cell(lab, node, path),
            )
        else:
            yield from _config_findings(lab, node, path, fact)


def _config_cell(lab: Lab, node: str, path: str) -> str:
    """Return a cell that writes the node's whole pgBackRest configuration, as the chapter does."""
    datadir = lab.topology.data_directory
    if node in lab.topology.backup:
        lines = ["[global]", "repo1-path=/var/lib/pgbackrest", "repo1-retention-full=2", "start-fast=y",
                 "log-level-console=detail", "", f"[{STANZA}]", f"pg1-path={datadir}", "pg1-host-user=postgres",
                 "pg1-user=postgres", "pg1-port=5432"]  # fmt: skip
    else:
        lines = [f"[{STANZA}]", f"pg1-path={datadir}", "pg1-socket-path=/var/run/postgresql", "pg1-port=5432", "",
                 "[global]", "log-level-file=detail", "log-level-console=detail",
                 f"repo1-host={lab.topology.backup[0]}", "repo1-host-user=postgres"]  # fmt: skip
    return f"%%file {path} {node} --owner postgres:postgres --mode 640\n" + "\n".join(lines)


def _current_value(option_help: str) -> str:
    """Return the configured value in pgBackRest's help for an option, or an empty string."""
    match = re.search(r"^current:\s+(?:\w+1: )?(.*)", option_help, re.MULTILINE)
    return match[1] if match else ""


def _config_findings(lab: Lab, node: str, file: str, fact: Facts) -> Findings:
    data_directory = lab.topology.data_directory
    repair = _config_cell(lab, node, file)
    if not fact.ok("pg_path"):
        yield Finding(
            "config-rejected",
            node,
            observed=tr("pgBackRest rejects its configuration: {reason}", reason=quoted(fact["pg_path"])),
            expected=tr("a valid configuration"),
            hint=tr("Which option or line does the message name?"),
            remedy=tr("Correct it in {file}.", file=file),
            command=repair,
        )
        return
    path, host, user = (_current_value(fact.require(name)) for name in ("pg_path", "repo_host", "repo_user"))
    if not path and f"[{STANZA}]" not in map(str.strip, fact.require("file").splitlines()):
        yield Finding(
            "stanza-section",
            node,
            observed=tr("{file} has no section [{stanza}]", file=file, stanza=STANZA),
            expected=f"[{STANZA}]",
            hint=tr("What is the stanza called in the commands?"),
            remedy=tr("The section has the stanza's name."),
            command=repair,
        )
        return
    if path.rstrip("/") != data_directory:
        hint = tr("Does this directory exist on the PostgreSQL nodes?")
        yield Finding(
            "stanza-path",
            node,
            observed=f"pg1-path={path or '—'}",
            expected=f"pg1-path={data_directory}",
            hint=hint,
            remedy=tr("pg1-path is the instance's data directory: show data_directory."),
            command=repair,
        )
    backup = lab.topology.backup[0]
    if node in lab.topology.backup:
        if host:
            yield _repo_host(node, host, tr("no repo1-host: the repository is here"), repair)
    elif host not in (backup, lab.topology.node(backup).address):
        yield _repo_host(node, host, f"repo1-host={backup}", repair)
    elif user != "postgres":
        yield Finding(
            "repo-user",
            node,
            observed=f"repo1-host-user={user or '—'}",
            expected="repo1-host-user=postgres",
            hint=tr("As which user does this node log in to the backup server?"),
            remedy=tr("Without this line pgBackRest logs in as pgbackrest, which does not exist here."),
            command=repair,
        )


def _repo_host(node: str, host: str, expected: str, repair: str) -> Finding:
    remedy = tr("Set repo1-host to the backup server on the PostgreSQL nodes, and leave it out on the backup server.")
    return Finding(
        "repo-host",
        node,
        observed=f"repo1-host={host or '—'}",
        expected=expected,
        hint=tr("Where is the repository, seen from this node?"),
        remedy=remedy,
        command=repair,
    )


@check("09.keys", title=LazyText("postgres logs in without a password, both ways"))
def keys(lab: Lab) -> Findings:
    """Check that postgres can use SSH without a password between the backup server and each PostgreSQL node."""
    backup = lab.topology.backup[0]
    ssh = f"{AS_POSTGRES} ssh -o BatchMode=yes -o ConnectTimeout=4"
    backup_probes = {node: f"{ssh} {node} true 2>&1" for node in lab.topology.postgres}
    facts, unreachable = run_probes(lab, lab.topology.postgres, {backup: f"{ssh} {backup} true 2>&1"})
    backup_facts, backup_unreachable = run_probes(lab, [backup], backup_probes)
    yield from [*unreachable, *backup_unreachable]
    for node, fact in {**facts, **backup_facts}.items():
        for other, text in fact.texts.items():
            if not fact.ok(other):
                yield _ssh_refused(node, other, text)


def _ssh_refused(node: str, other: str, output: str) -> Finding:
    last_line = (output.splitlines() or ["—"])[-1]
    observed = f"ssh {other}: {last_line}"
    expected = tr("postgres on {node} reaches {other} without a password", node=node, other=other)
    key, hint = "ssh-refused", tr("Whose keys are in authorized_keys of postgres on {other}?", other=other)
    if "host key verification failed" in output.lower():
        key, hint = "ssh-host-unknown", tr("Does {node} know the host {other}?", node=node, other=other)
    return Finding(
        key,
        node,
        observed=observed,
        expected=expected,
        hint=hint,
        remedy=tr("The playbook exchanges all SSH keys; run it again."),
        command=EXCHANGE_KEYS,
    )


@check("09.stanza", title=LazyText("The stanza belongs to this cluster"))
def stanza(lab: Lab) -> Findings:
    """Check that the repository has a stanza with the cluster's system identifier."""
    yield from _verified_stanza(lab)[1]


def read_stanza(lab: Lab) -> tuple[Stanza | None, list[Finding]]:
    """Read the cluster's stanza from the repository on the backup server.

    Returns:
        The stanza, or None if it is missing or unreadable; and the findings that explain why the repository cannot be
        read. A missing stanza gives no finding.
    """
    backup = lab.topology.backup[0]
    finding = node_finding(lab, backup)
    if finding:
        return None, [finding]
    try:
        return lab.pgbackrest.stanza(), []
    except BackupInfoUnreadableError as error:
        facts, unreachable = run_probes(lab, [backup], {"there": "command -v pgbackrest"})
        if unreachable:
            return None, unreachable
        if not facts[backup]["there"]:
            return None, [_not_installed(backup)]
        observed = tr("pgbackrest info fails: {why}", why=error.why)
        expected = tr("pgbackrest info lists the backups")
        hint = tr("Run it yourself, as postgres on this node.")
        remedy = tr("Repair what it reports, then run pgbackrest check.")
        return None, [
            Finding(
                "repository-silent",
                backup,
                observed=observed,
                expected=expected,
                hint=hint,
                remedy=remedy,
                command="%check",
            )
        ]


def _not_installed(node: str) -> Finding:
    return Finding(
        "package-missing",
        node,
        observed=tr("pgBackRest is not installed"),
        expected="pgbackrest",
        hint=tr("Which of the seven nodes need pgBackRest?"),
        remedy=tr("Install it on the three PostgreSQL nodes and the backup server."),
        command=on_cell(node, "apt-get install -y pgbackrest", "--timeout 300"),
    )


def _locked_by_root(lab: Lab, node: str) -> Finding | None:
    """Return a finding if root has left pgBackRest's lock directory on a node, which postgres then cannot use."""
    facts, _ = run_probes(lab, [node], {"files": f"find {LOCKS} -user root"})
    if node not in facts or not facts[node].ok("files") or not facts[node]["files"]:
        return None
    return Finding(
        "stanza-as-root",
        node,
        observed=tr("there is no stanza, and pgBackRest was run as root: {path} belongs to root", path=LOCKS),
        expected=STANZA,
        hint=tr("Only postgres has SSH keys for the backup server. It also needs to write its lock file (error 050)."),
        remedy=tr("As root on {node}, give that directory to postgres. Then create the stanza as postgres.", node=node),
        command=on_cell(node, f"chown -R postgres: {LOCKS}"),
    )


def _verified_stanza(lab: Lab) -> tuple[Stanza | None, list[Finding]]:
    """Return the stanza, and findings if it is unreadable, is missing or belongs to another cluster."""
    repository, failures = read_stanza(lab)
    if failures:
        return None, failures
    backup = lab.topology.backup[0]
    create = postgres_cell("leader", f"pgbackrest --stanza {STANZA} stanza-create")
    leader = leader_or_first(lab)
    if repository is None:
        if finding := _locked_by_root(lab, leader):
            return None, [finding]
        observed = tr("the repository has no stanza {stanza}", stanza=STANZA)
        hint = tr("What does pgbackrest info say on the backup server?")
        remedy = tr("Create the stanza once, as postgres on the leader.")
        return None, [
            Finding(
                "stanza-missing", backup, observed=observed, expected=STANZA, hint=hint, remedy=remedy, command=create
            )
        ]
    script = "set -o pipefail; $bin_dir/pg_controldata $data_dir | sed -n 's/^Database system identifier: *//p'"
    facts, failures = run_probes(lab, [leader], {"system": lab.topology.fill(script)})
    if failures:
        return repository, failures
    if facts[leader].require("system") != str(repository.system_id):
        observed = tr("the stanza belongs to system {system_id}", system_id=repository.system_id)
        expected = facts[leader]["system"]
        hint = tr("Has the cluster been created again since then?")
        remedy = tr(
            "stanza-create refuses to overwrite another cluster's identity. stanza-upgrade adds the new one "
            "and keeps the old backups."
        )
        command = postgres_cell("leader", f"pgbackrest --stanza {STANZA} stanza-upgrade")
        return repository, [
            Finding(
                "stanza-mismatch",
                backup,
                observed=observed,
                expected=expected,
                hint=hint,
                remedy=remedy,
                command=command,
            )
        ]
    return repository, []


@check("09.archiving", title=LazyText("Every node can archive, and the leader does"))
def archiving(lab: Lab) -> Findings:
    """Check that every PostgreSQL node is configured to archive with pgBackRest, and that archiving does not fail."""
    _, stanza_findings = _verified_stanza(lab)
    if stanza_findings:
        yield from stanza_findings
        return
    psql = f"{AS_POSTGRES} psql -XAt -F' ' -c '"
    probes = {
        "mode": psql + "show archive_mode'",
        "command": psql + "show archive_command'",
        "failing": f'{AS_POSTGRES} psql -XAtc "{_ARCHIVER_FAILS}"',
        "timeline": psql + "select timeline_id from pg_control_checkpoint()'",
        "refused": f"tail -n {LINES} {log_path(lab.topology)} | grep -F 'with a different checksum'",
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    is_stored = stores_archiving(lab.patroni.config())
    for node, fact in facts.items():
        yield from _archiving_findings(lab, node, fact, is_stored)


def stores_archiving(config: Mapping[str, Any]) -> bool:
    """Return whether a dynamic configuration enables WAL archiving."""
    mode = parameters_of(config).get("archive_mode")
    return is_on(mode) or str(mode).lower() == "always"


def _archiving_findings(lab: Lab, node: str, fact: Facts, is_stored: bool) -> Findings:
    archive_command = f"archive_command=pgbackrest --stanza={STANZA} archive-push %p"
    edit = postgres_cell("leader", f"patronictl edit-config -p archive_mode=on -p '{archive_command}'", "--input y")
    if fact.require("mode") not in ("on", "always"):
        observed = f"archive_mode: {fact['mode'] or '—'}"
        if is_stored:
            yield Finding(
                "archive-pending",
                node,
                observed=observed,
                expected="archive_mode: on",
                hint=tr("Is the setting in effect, or is a restart pending? See patronictl list."),
                remedy=tr("It needs a restart."),
                command=postgres_cell("leader", f"patronictl restart {lab.topology.scope} --force"),
            )
        else:
            remedy = tr("Set it in the dynamic configuration, together with archive_command, then restart PostgreSQL.")
            yield Finding(
                "archive-off",
                node,
                observed=observed,
                expected="archive_mode: on",
                hint=tr("Error 087. Where is this parameter set for all nodes at once?"),
                remedy=remedy,
                command=edit,
            )
    elif observed := problem_of(_expect_archive_push, lab, node, fact.require("command")):
        yield Finding(
            "archive-command",
            node,
            observed=observed,
            expected="pgbackrest --stanza=main archive-push %p",
            hint=tr("What does PostgreSQL run for each finished segment?"),
            remedy=tr("Use pgBackRest's archive-push, with %p for the segment's path."),
            command=edit,
        )
    elif fact.require("failing") == "t" and (segment := _refused_segment(fact)):
        status = f"{lab.topology.data_directory}/pg_wal/archive_status/{segment}"
        yield Finding(
            "archive-refused",
            node,
            observed=tr("pgBackRest refuses {segment}: the archive has it, with other content", segment=segment),
            expected=tr("segments arrive in the repository"),
            hint=tr("The first eight digits are the segment's timeline. Which one is the cluster on now?"),
            remedy=tr(
                "That timeline has ended, and the archive has the version of its last leader. Mark the segment as "
                "archived: PostgreSQL then goes on with the next one."
            ),
            command=postgres_cell(node, f"mv {status}.ready {status}.done"),
        )
    elif fact["failing"] == "t":
        yield Finding(
            "archive-failing",
            node,
            observed=tr("the last attempt to archive failed"),
            expected=tr("segments arrive in the repository"),
            hint=tr("PostgreSQL's log contains pgBackRest's message."),
            remedy=tr("Repair what it reports, then run pgbackrest check."),
            command=postgres_cell(node, f"pgbackrest --stanza {STANZA} check"),
        )


def _refused_segment(fact: Facts) -> str | None:
    """Return the last segment that the archive refused for its content, if the segment's timeline has ended.

    After a failover, a rewound node may try to archive such a segment. PostgreSQL retries it forever, and archives
    nothing else.
    """
    segments = REFUSED.findall(fact["refused"])
    return segments[-1] if segments and int(segments[-1][:8], 16) < int(fact["timeline"] or 0) else None


@check("09.leader-script", title=LazyText("leader.sh on the backup server names the leader"))
def leader_script(lab: Lab) -> Findings:
    """Check that postgres can run ``leader.sh`` on the backup server, and that it prints the leader's name."""
    backup, leader = lab.topology.backup[0], lab.patroni.leader()
    probes = {
        "there": f"test -e {SCRIPT}",
        "executable": f"{AS_POSTGRES} test -x {SCRIPT}",
        "says": f"cd /var/lib/postgresql; {AS_POSTGRES} timeout $((8 * TIME_FACTOR)) bash -c {SCRIPT}",
    }
    facts = yield from probe(lab, [backup], **probes)
    for node, fact in facts.items():
        repair = (
            f"%%file {SCRIPT} {node} --owner postgres:postgres --mode 755\n#! /bin/bash\n"
            "curl -s http://pg-1:8008/cluster | jq -r '.members[] | select(.role == \"leader\") | .name'"
        )
        if not fact.ok("there"):
            observed = tr("{script} is not there", script=SCRIPT)
            yield Finding(
                "script-missing",
                node,
                observed=observed,
                expected=SCRIPT,
                hint=tr("Use the script of the PostgreSQL nodes, with a fixed scope."),
                remedy=tr("Ask etcd by its v3 API, or Patroni's /cluster."),
                command=repair,
            )
        elif not fact.ok("executable"):
            observed = tr("postgres is not allowed to execute it")
            yield Finding(
                "script-not-executable",
                node,
                observed=observed,
                expected="755",
                hint=tr("What does ls -l say?"),
                remedy=tr("Make postgres its owner, and make it executable."),
                command=on_cell(node, f"chown postgres: {SCRIPT}\nchmod 755 {SCRIPT}"),
            )
        elif fact["says"] != leader:
            output = quoted(fact["says"]) or fact.errors.get("says") or tr("nothing")
            observed = tr("the script prints {says} instead of the leader's name", says=output)
            if output == f'"{leader}"':
                observed = tr("the script prints {says}: the quotes would become part of the host name", says=output)
            remedy = tr(
                "In Patroni's /cluster, select the member whose role is leader. In etcd, the scope is {scope}; the v3 "
                "API requires base64, and v2 is disabled.",
                scope=lab.topology.scope,
            )
            yield Finding(
                "script-wrong",
                node,
                observed=observed,
                expected=leader or "—",
                hint=tr("Does the script select the leader, and print only its name, without quotes (jq -r)?"),
                remedy=remedy,
                command=repair,
            )
        elif observed := problem_of(_expect_any_leader, lab, node, fact["says"]):
            yield Finding(
                "script-constant",
                node,
                observed=observed,
                expected=tr("the present leader"),
                hint=tr("What would it print after a failover?"),
                remedy=tr("Ask etcd or Patroni for the leader each time."),
                command=repair,
            )


def _expect_any_leader(lab: Lab, backup: str, old: str) -> None:
    """Expect that ``leader.sh``, which names the present leader ``old``, would also name another."""
    new = next(node for node in lab.topology.postgres if node != old)
    swaps = {old: new, new: old, lab.topology.node(old).address: new, lab.topology.node(new).address: old}
    redirections = " ".join(f"--connect-to {host}::{other}:" for host, other in swaps.items())
    script = _SIMULATED_SWITCHOVER.format(script=SCRIPT, old=old, new=new, redirections=redirections)
    result = lab.nodes[backup].try_run(script, user="postgres", timeout=PROBE_SECONDS)
    if result.ok and result.stdout.strip() != new and lab.patroni.node_status(new):
        raise NotDoneError(
            tr("the script prints {old} now, but not {new} after a simulated switchover to it", old=old, new=new)
        )
    offline = f"cd ~postgres; unshare --net {AS_POSTGRES} timeout $((2 * TIME_FACTOR)) bash -c {SCRIPT} 2>/dev/null"
    if result.exited == 3 and script_output(lab, backup, offline) == old:
        raise NotDoneError(
            tr("the script prints {old} even without a network, so it queries neither etcd nor Patroni", old=old)
        )


@check("09.backup", title=LazyText("There is a full backup, and it has no errors"))
def backup(lab: Lab) -> Findings:
    """Check that a full backup exists, and that neither it, a later backup nor the stanza reports an error."""
    node = lab.topology.backup[0]
    repository, stanza_findings = _verified_stanza(lab)
    yield from stanza_findings
    if repository is None:
        return
    full_backups = repository.of_kind("full")
    if not full_backups:
        remedy = tr(
            "Take a full backup as postgres, and name the leader with --pg1-host. If pgBackRest may not use its lock "
            "file (error 050), it was run as root before: as root on that node, run chown -R postgres: /tmp/pgbackrest"
        )
        yield Finding(
            "no-backup",
            node,
            observed=tr("the stanza has no full backup"),
            expected=tr("a full backup"),
            hint=tr("What does pgbackrest info list below the archive?"),
            remedy=remedy,
            command=TAKE_BACKUP,
        )
    elif (
        any(entry.failed for entry in repository.backups[repository.backups.index(full_backups[-1]) :])
        or not repository.is_ok
    ):
        yield Finding(
            "backup-error",
            node,
            observed=f"status: {repository.status}",
            expected="status: ok",
            hint=tr("pgbackrest info tells which backup has an error."),
            remedy=tr("Find the damaged page, and take a new full backup."),
            command=TAKE_BACKUP,
        )


def _set_pg1_path(version: str) -> Script:
    script = f'sed -i "s#^pg1-path=.*#pg1-path=/var/lib/postgresql/{version}/main#" $f'
    return change_file("leader", CONFIG, script)


NO_ARCHIVE = RepairableFault(
    causes=("backup",),
    draws={"wrong_version": ("12", "13", "14")},
    injection=(
        _set_pg1_path("$wrong_version"),
        run_sql("select pg_logical_emit_message(false, 'archive', 'now')", "select pg_switch_wal()"),
    ),
    repair=(_set_pg1_path("$version"), Script("leader", "pgbackrest --stanza=main check", "postgres")),
    repaired_if="09.config",
)
"""pgBackRest looks for the leader's WAL in the directory of another version."""


def _each_node_archives(lab: Lab) -> None:
    def archive(node: str) -> None:
        lab.nodes[node].run(f"pgbackrest --stanza={STANZA} check", user="postgres", timeout=HEALTHY_TIMEOUT_SECONDS)

    switch_over_to_each_node(lab, archive)


ARCHIVE = RepairTest(LazyText("each node becomes leader once, and archives"), _each_node_archives)


def expect_valid_call(lab: Lab, node: str, setting: str, command: str) -> None:
    """Expect that a setting is one call of pgBackRest on the stanza. pgBackRest validates it without executing it."""
    try:
        program, *arguments = shlex.split(command)
    except ValueError:
        raise NotDoneError(tr("{setting} is empty, or has an unclosed quote", setting=setting)) from None
    if PurePosixPath(program).name != "pgbackrest":
        raise NotDoneError(
            tr("{setting} runs {program} instead of pgBackRest itself", setting=setting, program=quoted(program))
        )
    if operator := re.search("[<>|;&]+", command):
        raise NotDoneError(
            tr("{setting} is more than a call of pgBackRest: it has {sign}", setting=setting, sign=operator[0])
        )
    show_stanza = shlex.join([program, "help", *(word for word in arguments if "%" not in word), "stanza"])
    [result] = run_script(lab, node, f"{AS_POSTGRES} {show_stanza} 2>&1")
    if result.failed:
        raise NotDoneError(tr("{setting} would fail: {reason}", setting=setting, reason=quoted(result.stdout)))
    if _current_value(result.stdout) != STANZA:
        raise NotDoneError(tr("{setting} does not name the stanza {stanza}", setting=setting, stanza=STANZA))


def _expect_archive_push(lab: Lab, node: str, command: str) -> None:
    if command and "archive-push" not in command.split():
        raise NotDoneError(
            tr("archive_command lacks pgBackRest's command for sending a segment: {found}", found=quoted(command))
        )
    expect_valid_call(lab, node, "archive_command", command)
    paths = [word for word in shlex.split(command) if "%" in word]
    if [path.removeprefix(f"{lab.topology.data_directory}/") for path in paths] not in (["%p"], ["pg_wal/%f"]):
        raise NotDoneError(
            tr(
                "archive-push takes one argument, the segment's path, but gets {found} (%p stands for pg_wal/%f)",
                found=quoted(" ".join(paths)) or tr("nothing"),
            )
        )
    if command.index("%") < command.index("archive-push"):
        raise NotDoneError(tr("the segment's path comes before archive-push, so pgBackRest takes it for a command"))


@task(
    "archiving-stored",
    LazyText("Archiving is in the dynamic configuration"),
    LazyText("Set archive_mode and archive_command. The command needs the stanza's name and the segment's path."),
    "patronictl edit-config --force -p archive_mode=… -p 'archive_command=pgbackrest … archive-push …'",
    holds_until=END,
)
def archiving_stored(lab: Lab) -> None:
    expect_not_misplaced(lab, "archive_mode", "archive_command")
    config, leader = lab.patroni.config(), leader_or_first(lab)
    if not stores_archiving(config):
        raise NotDoneError(tr("archive_mode is not on in the dynamic configuration"))
    if not (command := parameters_of(config).get("archive_command")):
        raise NotDoneError(tr("the dynamic configuration has no {name}", name="archive_command"))
    _expect_archive_push(lab, leader, str(command))
    if script_output(lab, leader, f'sql "{_ARCHIVER_FAILS}"') == "t":
        raise NotDoneError(
            tr("pg_stat_archiver on {node} shows that archiving fails; PostgreSQL's log says why", node=leader)
        )


CHAPTER = ChapterSpec(
    "09",
    requires=("start.nodes", "start.healthy", "start.no-archiving"),
    checks=(config, keys, stanza, archiving, leader_script, backup),
    tasks=(archiving_stored,),
    challenges=(
        Challenge(
            "growing-disk",
            LazyText(
                "The leader's disk fills up, a little more each hour. The application writes as much as it always has."
            ),
            (NO_ARCHIVE,),
            ("09.config", "09.archiving", "04.cluster"),
            ARCHIVE,
            guidance=Guidance(
                hint=LazyText("On the leader, read pg_stat_archiver, then PostgreSQL's log."),
                problem=LazyText(
                    "WAL archiving fails because pg1-path in the leader's /etc/pgbackrest.conf names version "
                    "{wrong_version} instead of $version."
                ),
                repair=LazyText(
                    "Correct pg1-path, then run pgbackrest --stanza=main check. Never delete files from pg_wal."
                ),
            ),
        ),
        Challenge(
            "nobody-to-copy",
            LazyText("Last night's backup failed, for the first time in months. It did not know which node to copy."),
            (ANOTHER_SCOPE,),
            ("09.leader-script", "04.cluster"),
            guidance=Guidance(
                hint=LazyText("On the node backup, run ~postgres/leader.sh and read the script."),
                problem=LazyText(
                    "leader.sh on the node backup looks for the leader key of the scope {scope} instead of $instance."
                ),
                repair=LazyText(
                    "Set SCOPE to $instance in ~postgres/leader.sh, and check that the script prints the leader's name."
                ),
            ),
        ),
        Challenge(
            "restore-drill",
            LazyText(
                "The yearly restore drill is tomorrow, and last night's backup has failed. Somebody worked on the "
                "cluster last week, and since then it has not survived a single failure of its leader."
            ),
            (NO_ARCHIVE, ANOTHER_SCOPE, PAUSED),
            ("09.config", "09.archiving", "09.leader-script", "04.cluster"),
            ARCHIVE,
            needs=("06",),
        ),
    ),
)
