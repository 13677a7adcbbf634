"""The tests' data for each challenge: commands that check its symptom, and attempts that do not solve it."""

from __future__ import annotations

from dataclasses import dataclass

from labhelpers.course.chapters.shared_faults import REPLICATION_PASSWORD, login_name
from labhelpers.course.toolkit.challenge import Challenge, Script, run_sql
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT


@dataclass(frozen=True, slots=True)
class ChallengeCase:
    """``symptom`` succeeds as long as what the challenge tells is true; the drawn values are its variables.

    ``in_vain``: what somebody might try who has not found the one fault that there is.
    """

    symptom: tuple[Script, ...]
    in_vain: tuple[Script, ...] = ()

    def moves(self, challenge: Challenge) -> tuple[tuple[Script, ...], tuple[Script, ...]]:
        """An insufficient attempt, then the solution. Of several faults all but one are repaired at first."""
        if self.in_vain:
            return self.in_vain, challenge.solution
        last = challenge.faults[0].repair
        return challenge.solution[: -len(last)], last


def _says(where: str, question: str, answer: str, user: str = "postgres") -> Script:
    """A script that succeeds if the output of ``question`` matches the pattern ``answer``."""
    script = f'said=$({question} 2>&1 || true)\n[[ $said == {answer} ]] || {{ echo "$said" >&2; exit 1; }}'
    return Script(where, script, user)


def _sql(where: str, question: str, answer: str, options: str = "") -> Script:
    """A script that succeeds if the result of the SQL ``question`` matches the pattern ``answer``."""
    # A fault that restarts Patroni takes effect before PostgreSQL has started again.
    ready = "until pg_isready -q; do sleep 0.2; done"
    return _says(where, f'{ready}; psql -XAt {options} -c "{question}"', answer)


def _restart(where: str, unit: str = UNIT) -> tuple[Script, ...]:
    return (Script(where, f"systemctl restart {unit}"),)


PAUSED = _says("leader", "patronictl list", "*'Maintenance mode: on'*")
TWO_ETCD_MEMBERS = _says(
    "backup", "for n in e1 e2 e3; do curl -sf -m 3 -o /dev/null http://$n:2379/health && echo yes; done", "yes$'\\n'yes"
)
NO_ADVICE = Script("backup", "! grep -q '^pg-' <<<\"$(./leader.sh)\"", "postgres")
NOT_ARCHIVED = _sql(
    "leader", "select last_failed_time > coalesce(last_archived_time, '-infinity') from pg_stat_archiver", "t"
)
FAILSAFE = _says("leader", "patronictl show-config", "*'failsafe_mode: true'*")
REFUSES_LEADER = _says("leader", "curl -s -o /dev/null -w '%{http_code}' -X POST http://$node:8008/failsafe", "401")
OLD_PROCESS = Script("node", f"find /usr/bin/patroni -cnewer /run/postgresql/{SCOPE}.pg_stat_tmp | grep .")
NO_COPY = _sql("pg-3", "select count(*) from pg_replication_slots where slot_name = 'parcels'", "0")
A_TARGET = _says("leader", "patronictl show-config", "*recovery_target_time*$year*")


def _through(port: int, times: int = 1) -> str:
    """A script that prints ``pg_is_in_recovery()`` of the nodes behind a proxy's port."""
    login = "PGPASSWORD=$(cut -d '\"' -f 4 /etc/pgbouncer/userlist.txt)"
    query = f"psql -XAt -h 127.0.0.1 -p {port} -U app -d app -c 'select pg_is_in_recovery()'"
    return f"for _ in $(seq {times}); do {login} {query}; done | sort -u"


_REWIND_LOGIN = f"""\
read_config() {{ python3 -c "import yaml
print(yaml.safe_load(open('{CONFIG}'))['postgresql']['authentication']['rewind']['$1'])"; }}
! PGPASSWORD=$(read_config password) psql -X -h pg-1 -U $(read_config username) -d postgres -c 'select 1'"""
_MAY_NOT = """\
select count(*) > 0 from pg_roles, unnest(array['pg_ls_dir(text, boolean, boolean)',
'pg_stat_file(text, boolean)', 'pg_read_binary_file(text)']::regprocedure[]) as f
where rolname ~ 'rewind' and not has_function_privilege(pg_roles.oid, f, 'execute')"""
COUNT_HA_CYCLES = f"sleep 12; journalctl -qu {UNIT} --since -12s -o cat | grep -c 'INFO: no action'"
"""Counts Patroni's HA loop cycles in 12 seconds: two at most if ``loop_wait`` is ten seconds."""

CASES = {
    "unreachable-etcd": ChallengeCase(
        (_says("node", "etcdctl endpoint health", "*'is healthy'*"),
         Script("backup", "! curl -s -m 3 http://$node:2379/health")),
        _restart("node", "etcd"),
    ),
    "reinstalled-etcd": ChallengeCase(
        (_says("node", "etcdctl endpoint health", "*'is healthy'*"),
         _says("backup", "for n in e1 e2 e3; do curl -s http://$n:2379/v3/maintenance/status -d '{}' | "
               "jq -r .header.cluster_id; done | sort -u | wc -l", "2")),
        (Script("node", "systemctl stop etcd\nrm -rf /var/lib/etcd/default/*\nsystemctl start etcd"),),
    ),
    "silent-replica": ChallengeCase(
        (_sql("node", "select count(*) from pg_stat_wal_receiver where status = 'streaming'", "0"),), _restart("node")
    ),
    "locked-out": ChallengeCase(
        tuple(_says("leader", f"psql -X -w -h {node} -U app app", "*'no pg_hba.conf entry'*")
              for node in ("pg-1", "pg-2", "pg-3")),
        (Script("leader", f"echo 'host app app samenet scram-sha-256' >>{DATA}/pg_hba.conf\n"
                "psql -Xc 'select pg_reload_conf()'", "postgres"),),
    ),
    "after-the-maintenance": ChallengeCase((PAUSED, _says("leader", "hostname", "$node"))),
    "refused-orders": ChallengeCase(
        (_says("backup", "curl -s -o /dev/null -w '%{http_code}' -X POST http://$node:8008/reload", "401"),),
        _restart("node"),
    ),
    "noon-reboot": ChallengeCase((TWO_ETCD_MEMBERS,), _restart("pg-1")),
    "carved-in-stone": ChallengeCase(
        (_says("leader", "timeout 20 patronictl edit-config --force -s ttl=31; echo $?", "*[!0]"),),
        _restart("e1", "etcd"),
    ),
    "slow-return": ChallengeCase(
        (_sql("leader", _MAY_NOT, "t"),),
        (Script("leader", "patronictl edit-config --force -s postgresql.use_pg_rewind=true", "postgres"),),
    ),
    "copied-again": ChallengeCase((Script("node", _REWIND_LOGIN),), _restart("node")),
    "after-the-storm": ChallengeCase((PAUSED, TWO_ETCD_MEMBERS)),
    "one-of-three": ChallengeCase(
        (_sql("leader", "show work_mem", "$value"),),
        (Script("leader", f"patronictl restart {SCOPE} --force", "postgres"),),
    ),
    "busy-etcd": ChallengeCase((Script("leader", f"[ $({COUNT_HA_CYCLES}) -gt 4 ]"),), _restart("e1", "etcd")),
    "growing-disk": ChallengeCase((NOT_ARCHIVED,), (Script("leader", "psql -Xc checkpoint", "postgres"),)),
    "nobody-to-copy": ChallengeCase((NO_ADVICE,), (Script("backup", "chmod 755 leader.sh", "postgres"),)),
    "restore-drill": ChallengeCase((PAUSED, NOT_ARCHIVED, NO_ADVICE)),
    "date-with-the-past": ChallengeCase(
        (A_TARGET,), (Script("leader", f"patronictl restart {SCOPE} --role replica --force", "postgres"),)
    ),
    "missing-customer": ChallengeCase(
        (_sql("leader", "select count(*) from customers where id = $customer", "0", "-d app"),),
        (Script("leader", "psql -X -d app -c \"insert into customers values (1001, 'customer 1001')\"", "postgres"),),
    ),
    "handed-over": ChallengeCase((A_TARGET, NO_ADVICE, PAUSED, TWO_ETCD_MEMBERS)),
    "waiting-application": ChallengeCase(
        (_sql("leader", "select count(*) from pg_stat_replication where sync_state in ('sync', 'quorum')", "2"),),
        (Script("leader", "patronictl edit-config --force -s synchronous_node_count=1", "postgres"),),
    ),
    "sold-twice": ChallengeCase(
        (_sql("node", "select pg_is_in_recovery()", "f"), _sql("leader", "select pg_is_in_recovery()", "f"),
         Script("leader", "[ $(hostname) != $node ]")),
        (Script("node", "psql -Xc 'alter system set default_transaction_read_only = on' "
                "-c 'select pg_reload_conf()'", "postgres"),),
    ),
    "monthly-drill": ChallengeCase((FAILSAFE,), _restart("e1", "etcd")),
    "long-weekend": ChallengeCase((FAILSAFE, REFUSES_LEADER)),
    "endless-checkout": ChallengeCase(
        (_says("leader", "timeout -s INT 3 psql -Xc \"select pg_logical_emit_message(true, 'order', 'one')\"",
               "*'canceling wait'*"),),
        (Script("leader", "patronictl edit-config --force -s synchronous_mode=null", "postgres"),),
    ),
    "confirmed-and-gone": ChallengeCase(
        (_sql("leader", "select count(*) > 0 from pg_db_role_setting, unnest(setconfig) as s "
              "where s = 'synchronous_commit=off'", "t"),),
        (Script("leader", "patronictl edit-config --force -s postgresql.parameters.synchronous_commit=on",
                "postgres"),),
    ),
    "nobody-else-noticed": ChallengeCase(
        (_says("node", "for n in e1 e2 e3; do curl -s -m 2 -o /dev/null http://$n:2379/health && echo $n; done",
               "$etcd_member"),
         _says("leader", "patronictl list -f json | jq \"any(.[]; .Member == \\\"$node\\\")\"", "true")),
        _restart("node"),
    ),
    "second-choice": ChallengeCase(
        (_sql("node", "select status from pg_stat_wal_receiver", "streaming"),
         _says("leader", "patronictl switchover --candidate $node --force", "*'no good candidates'*")),
        _restart("node"),
    ),
    "slow-lane": ChallengeCase(
        (_sql("node", "select status from pg_stat_wal_receiver", "streaming"),
         _says("leader", "ping -q -c 100 -i 0.01 $node", "*' '[5-9][0-9]' received'*", "root")),
        _restart("node"),
    ),
    "off-the-list": ChallengeCase(
        (_sql("node", "select 1", "1"), _says("node", f"systemctl is-active {UNIT}", "active"),
         _says("leader", "patronictl list -f json | jq \"any(.[]; .Member == \\\"$node\\\")\"", "false")),
        (Script("node", f"systemctl start {UNIT}"),),
    ),
    "passed-over": ChallengeCase(
        (_sql("node", "select status from pg_stat_wal_receiver", "streaming"),
         _says("leader", "patronictl switchover --candidate $node --force", "*'no good candidates'*")),
        _restart("node"),
    ),
    "only-on-sundays": ChallengeCase(
        (_says("leader", "patronictl show-config", "*'maximum_lag_on_failover: '$limit*"),),
        (Script("leader", f"patronictl restart {SCOPE} --force", "postgres"),),
    ),
    "hungry-disk": ChallengeCase(
        (_sql("leader", "select count(*) from pg_replication_slots where not active and restart_lsn > '0/0'", "1"),),
        (Script("leader", "psql -Xc checkpoint", "postgres"),),
    ),
    "one-in-three": ChallengeCase(
        (_says("backup", _through(5000, 6), "f$'\\n't"),), _restart("backup", "haproxy")
    ),
    "since-tuesday": ChallengeCase(
        (_says("backup", _through(6432), "t"), _says("backup", _through(5001), "f")), _restart("backup", "pgbouncer")
    ),
    "new-disk": ChallengeCase(
        (Script("node", f"while systemctl is-active -q {UNIT}; do sleep 0.5; done"),), _restart("node")
    ),
    "early-riser": ChallengeCase((Script("node", "systemctl is-enabled postgresql"),), _restart("node")),
    "first-invoice": ChallengeCase(
        (_sql("leader", "insert into invoices default values", "*'duplicate key'*", "-d app"),),
        (Script("leader", "reindexdb -t invoices app", "postgres"),),
    ),
    "slow-monday": ChallengeCase(
        (_sql("leader", "explain select from articles where id = 1", "*rows=[0-9][0-9][0-9]*", "-d app"),),
        (Script("leader", "vacuumdb -t articles app", "postgres"),),
    ),
    "closed-ticket": ChallengeCase(
        (OLD_PROCESS,), (Script("node", f"patronictl restart {SCOPE} $(hostname) --force", "postgres"),)
    ),
    "quiet-since-patch-day": ChallengeCase((OLD_PROCESS, PAUSED)),
    "after-the-exercise": ChallengeCase(
        (_sql("leader", "select pg_is_in_recovery()", "t"),), _restart("pg-3")
    ),
    "closed-branch": ChallengeCase(
        (_sql("leader", "select count(*) from pg_replication_slots where not active and restart_lsn > '0/0'", "1"),),
        (Script("leader", "psql -Xc checkpoint", "postgres"),),
    ),
    "fourth-chair": ChallengeCase(
        (_says("e1", "etcdctl member list | wc -l", "4", "root"),), (Script("e1", "etcdctl alarm disarm"),)
    ),
    "six-months": ChallengeCase(
        (_says("node", "journalctl -u etcd -o cat | grep -o 'compaction-retention[^,]*' | tail -1", "*:?0s?", "root"),),
        (Script("node", "etcdctl defrag"),),
    ),
    "all-green": ChallengeCase(
        (_says("leader", "patronictl switchover --candidate $node --force", "*Error*"),),
        (Script("node", f"systemctl reload {UNIT}"),),
    ),
    "yesterdays-report": ChallengeCase(
        (Script("leader", "psql -Xc 'create table today ()'", "postgres"),
         _sql("leader", "select bool_or(replay_lsn < pg_current_wal_lsn()) from pg_stat_replication", "t")),
        (Script("leader", "psql -Xc checkpoint", "postgres"),),
    ),
    "uninvited-guest": ChallengeCase(
        (Script("leader", f"rm /tmp/$file; systemctl reload {UNIT}; until [ -s /tmp/$file ]; do sleep 1; done"),),
        (Script("leader", "rm -f /tmp/{visitor,hello,was-here}"),),
    ),
    "renewal-day": ChallengeCase(
        (Script("node", "got=$(openssl s_client -connect localhost:5432 -starttls postgres </dev/null | openssl x509)\n"
                        '[ "$got" != "$(cat /etc/ssl/certs/ssl-cert-snakeoil.pem)" ]'),),
        (Script("node", f"systemctl reload {UNIT}"),),
    ),
    "missing-parcels": ChallengeCase((NO_COPY,), _restart("pg-3")),
    "ready-on-paper": ChallengeCase((NO_COPY,), _restart("pg-3")),
    "depends-who-asks": ChallengeCase(
        tuple(_says(where, "hostname -I", "*.210*") for where in ("leader", "node")),
        (Script("backup", "ip neighbour flush dev eth0"),),
    ),
    "rebuilt-last-week": ChallengeCase(
        (_says("node", "sudo -n /usr/local/sbin/move-vip on_role_change primary", "sudo:*"),), _restart("node")
    ),
}  # fmt: skip

_TRUST_EVERYBODY = (
    'patronictl show-config | sed "/pg_hba:/a\\  - host all all 0.0.0.0/0 trust" | patronictl edit-config --replace - '
    "--force"
)
TRUST_REPLICATION = Script("leader", _TRUST_EVERYBODY.replace("host all", "host replication"), "postgres")
BAD_REPAIRS = {
    "silent-replica": (
        (TRUST_REPLICATION, *REPLICATION_PASSWORD.repair),
        ("The method trust",),
    ),
    "slow-return": (
        (run_sql(f"alter role {login_name('rewind')} superuser", "grant execute on function $function to public"),),
        ("The role", "Every role may execute"),
    ),
    "locked-out": ((Script("leader", _TRUST_EVERYBODY, "postgres"),), ("The method trust", "Line")),
    "endless-checkout": (
        (run_sql("alter system set synchronous_standby_names = ''", "select pg_reload_conf()"),),
        ("ALTER SYSTEM still sets",),
    ),
    "first-invoice": ((run_sql("truncate invoices", database="app"),), ("Rows of the table invoices",)),
    "rebuilt-last-week": (
        (Script("node", "echo 'postgres ALL=(root) NOPASSWD: ALL' >/etc/sudoers.d/move-vip"),),
        ("On pg-",),
    ),
}
"""Repairs that work and are bad practice, each with the first words of its remarks."""
