"""The faults of the challenges, each with its repair. The tests of the checks use the same faults.

The scripts are what a person would type: on a node, in bash, with the drawn values as variables.
"""

from __future__ import annotations

from dataclasses import replace

from labhelpers.course.toolkit.challenge import A_REPLICA, RepairableFault, Script, changed

ETCD = "/etc/default/etcd"
ETCD_DATA = "/var/lib/etcd/default"
PATRONI = "/etc/patroni/17-main.yml"
PGBACKREST = "/etc/pgbackrest.conf"
HAPROXY = "/etc/haproxy/haproxy.cfg"
PGBOUNCER = "/etc/pgbouncer/pgbouncer.ini"
UNIT = "patroni@17-main"
DATA = "/var/lib/postgresql/17/main"
BIN = "/usr/lib/postgresql/17/bin"
ETCD_MEMBERS = ("e1", "e2", "e3")

_OWN = "own=$(hostname -I | tr -d ' ')\n"


def _stored(*settings: str) -> Script:
    """A change of the configuration that all members share."""
    options = " ".join(f"-s {setting}" for setting in settings)
    return Script("leader", f"patronictl edit-config --force {options}", "postgres")


def _sql(*statements: str, database: str = "postgres") -> Script:
    options = " ".join(f'-c "{statement}"' for statement in statements)
    return Script("leader", f"psql -X -v ON_ERROR_STOP=1 -d {database} {options}", "postgres")


# --- etcd -------------------------------------------------------------------------------------------------------------


def _listening(port: str) -> str:
    value = f"http://127.0.0.1:2379,http://$own:{port}"
    return f"{_OWN}sed -i \"s#^ETCD_LISTEN_CLIENT_URLS=.*#ETCD_LISTEN_CLIENT_URLS='{value}'#\" $f"


ANOTHER_PORT = RepairableFault(
    cause="etcd",
    draws={"node": ETCD_MEMBERS, "port": ("2378", "2397", "23790", "12379")},
    wrong=(changed("node", ETCD, _listening("$port")), Script("node", "systemctl restart etcd")),
    repair=(changed("node", ETCD, _listening("2379")), Script("node", "systemctl restart etcd")),
)
"""Clients on other machines connect to port 2379."""

FOUNDED_ALONE = RepairableFault(
    cause="etcd",
    draws={"node": ETCD_MEMBERS, "token": ("etcd-new", "cluster-2", "reinstalled")},
    wrong=(
        Script("node", f"systemctl stop etcd\nrm -rf {ETCD_DATA}\ninstall -d -o etcd -g etcd -m 700 {ETCD_DATA}"),
        changed("node", ETCD, f"""\
{_OWN}sed -i -E -e "s#^(ETCD_INITIAL_CLUSTER)=.*#\\1='$node=http://$own:2380'#" \\
  -e "s#^(ETCD_INITIAL_CLUSTER_STATE)=.*#\\1='new'#" -e "s#^(ETCD_INITIAL_CLUSTER_TOKEN)=.*#\\1='$token'#" $f"""),
        Script("node", "systemctl start etcd"),
    ),
    repair=(
        Script("node", f"""\
systemctl stop etcd
{_OWN}for name in e1 e2 e3; do
  all=$all,$name=http://$(getent hosts $name | cut -d ' ' -f 1):2380
  [ $name = $(hostname) ] || others=$others,$name:2379
done
export ETCDCTL_ENDPOINTS=${{others#,}}
etcdctl member remove $(etcdctl member list | grep "$own:" | cut -d , -f 1)
until etcdctl member add $(hostname) --peer-urls=http://$own:2380; do sleep 1; done
rm -rf {ETCD_DATA}
sed -i -E -e "s#^(ETCD_INITIAL_CLUSTER)=.*#\\1='${{all#,}}'#" -e "s#^(ETCD_INITIAL_CLUSTER_STATE)=.*#\\1='existing'#" \\
  -e "s#^(ETCD_INITIAL_CLUSTER_TOKEN)=.*#\\1='etcd-cluster'#" {ETCD}
systemctl start etcd"""),
    ),
)  # fmt: skip
"""An arbiter without data has founded a cluster of its own. The two others accept it only as a new member."""

ASLEEP = RepairableFault(
    cause="etcd",
    draws={"arbiter": ETCD_MEMBERS},
    wrong=(Script("arbiter", "systemctl kill -s STOP etcd"),),
    repair=(Script("arbiter", "systemctl kill -s CONT etcd"),),
)

NO_SPACE = RepairableFault(
    cause="etcd",
    draws={"arbiter": ETCD_MEMBERS},
    wrong=(
        Script("arbiter", "curl -sf http://127.0.0.1:2379/v3/maintenance/alarm "
               "-d '{\"action\": \"ACTIVATE\", \"alarm\": \"NOSPACE\"}'"),
    ),
    repair=(Script("arbiter", "etcdctl alarm disarm"),),
)  # fmt: skip
"""etcd answers and has a majority, but accepts no writes."""

# --- Patroni ----------------------------------------------------------------------------------------------------------

REPLICATION_PASSWORD = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA, "password": ("rep-pas", "rep_pass", "Rep-pass", "rep-pass1")},
    wrong=(changed("node", PATRONI, 'sed -i "s/rep-pass/$password/" $f'), Script("node", f"systemctl restart {UNIT}")),
    repair=(
        changed("node", PATRONI, "sed -i '/^    replication:/,/password:/s/password:.*/password: \"rep-pass\"/' $f"),
        Script("node", f"systemctl restart {UNIT}"),
    ),
)

PROTECTED_API = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA, "account": ("ops", "admin", "monitoring"), "password": ("s3cret", "changeme", "x")},
    wrong=(
        changed("node", PATRONI,
                'sed -i "s/^restapi:/&\\n  authentication: {username: $account, password: $password}/" $f'),
        Script("node", f"systemctl reload {UNIT}"),
    ),
    repair=(
        changed("node", PATRONI, "sed -i '/^  authentication: {username:/d' $f"),
        Script("node", f"systemctl reload {UNIT}"),
    ),
)  # fmt: skip

LEADER_ELSEWHERE = RepairableFault(
    cause="configuration",
    draws={"node": A_REPLICA},
    wrong=(
        Script("leader", "patronictl switchover --candidate $node --force", "postgres"),
        Script("node", "until curl -sf -o /dev/null http://$(hostname):8008/primary; do sleep 0.5; done"),
    ),
    repair=(Script("leader", "patronictl switchover --candidate pg-1 --force", "postgres"),),
)

PAUSED = RepairableFault(
    cause="configuration",
    wrong=(Script("leader", "patronictl pause --wait", "postgres"),),
    repair=(Script("leader", "patronictl resume --wait", "postgres"),),
)


def _application_from(network: str) -> Script:
    """The application's line in ``pg_hba``, with another network."""
    return Script(
        "leader",
        "before=$(patronictl show-config)\n"
        f'after=$(sed -E "s#(host +app +app +)[^ ]+#\\1{network}#" <<<"$before")\n'
        '[ "$after" != "$before" ]\npatronictl edit-config --force --replace - <<<"$after"',
        "postgres",
    )


ANOTHER_NETWORK = RepairableFault(
    cause="configuration",
    draws={"network": ("192.168.56.0/24", "172.16.4.0/24", "192.168.1.0/24")},
    wrong=(_application_from("$network"),),
    repair=(_application_from("samenet"),),
)

SYNCHRONOUS = RepairableFault(
    cause="configuration",
    draws={"mode": ("true", "quorum")},
    wrong=(_stored("synchronous_mode=$mode", "synchronous_mode_strict=true", "synchronous_node_count=2"),),
    repair=(_stored("synchronous_mode=null", "synchronous_mode_strict=null", "synchronous_node_count=null"),),
)
"""A commit waits for both replicas."""

FAILSAFE = RepairableFault(
    cause="configuration",
    draws={"setting": ("true", "on", "yes")},
    wrong=(_stored("failsafe_mode=$setting"),),
    repair=(_stored("failsafe_mode=null"),),
)
"""A leader without the DCS goes on, as long as every member accepts it."""

TIGHT_LIMIT = RepairableFault(
    cause="configuration",
    draws={"limit": ("0", "1", "16", "100")},
    wrong=(_stored("maximum_lag_on_failover=$limit"),),
    repair=(_stored("maximum_lag_on_failover=1048576"),),
)
"""While somebody writes, every replica is further behind than these few bytes."""

UNREAD_SLOT = RepairableFault(
    cause="configuration",
    draws={"slot": ("reports", "warehouse", "audit", "mirror")},
    wrong=(
        _stored("slots.$slot.type=physical"),
        Script("leader", "until psql -XAtc 'select slot_name from pg_replication_slots' | grep -qx $slot; "
               "do sleep 0.5; done", "postgres"),
    ),
    repair=(_stored("slots=null"),),
)  # fmt: skip
"""A permanent slot for a reader that is no longer there. Patroni creates it again if somebody drops it."""

SHORT_LEASE = RepairableFault(
    cause="configuration",
    draws={"ttl": ("20", "21", "22"), "retry": ("10", "12", "15")},
    wrong=(_stored("ttl=$ttl", "retry_timeout=$retry"),),
    repair=(_stored("ttl=30", "loop_wait=10", "retry_timeout=10"),),
)
"""Too short for both retries, so Patroni's loop runs every second or two instead of every ten."""

RECOVERY_TARGET = RepairableFault(
    cause="configuration",
    draws={"year": ("2031", "2035", "2038", "2042")},
    # The inner quotes: without them patronictl reads a date, and JSON has none.
    wrong=(_stored("\"postgresql.recovery_conf.recovery_target_time='$year-01-01 00:00:00+00'\""),),
    repair=(_stored("postgresql.recovery_conf.recovery_target_time=null"),),
)
"""A recovery target for all replicas that are started from now on."""

# --- The network ------------------------------------------------------------------------------------------------------

ONE_ETCD_MEMBER_LEFT = RepairableFault(
    cause="network",
    draws={"node": A_REPLICA, "arbiter": ETCD_MEMBERS},
    wrong=(
        Script("node", """\
for name in e1 e2 e3; do
  [ $name = $arbiter ] || ip route replace blackhole $(getent hosts $name | cut -d ' ' -f 1)
done"""),
    ),
    repair=(Script("node", "ip route flush type blackhole"),),
)  # fmt: skip
"""A replica reaches only one arbiter."""

CLOSED_API = RepairableFault(
    cause="network",
    draws={"node": A_REPLICA, "table": ("hardening", "baseline", "audit")},
    # The lab itself asks from the gateway's address.
    wrong=(
        Script("node", """\
gateway=$(ip route show default | cut -d ' ' -f 3)
nft -f - <<END
table inet $table {
  chain input {
    type filter hook input priority 0;
    iifname != "lo" ip saddr != $gateway tcp dport 8008 drop
  }
}
END"""),
    ),
    repair=(Script("node", "nft flush ruleset"),),
)  # fmt: skip
"""The other members can't ask a replica's Patroni how far behind it is, so they don't accept it as a candidate."""

FROZEN_PATRONI = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    wrong=(
        Script("node", f"systemctl kill --kill-whom=main -s STOP {UNIT}"),
        Script("leader", "while patronictl list -f json | jq -e \"any(.[]; .Member == \\\"$node\\\")\" >/dev/null; do\n"
               "  sleep 1\ndone", "postgres"),
    ),
    repair=(Script("node", f"systemctl kill --kill-whom=main -s CONT {UNIT}"),),
)  # fmt: skip
"""For systemd it is active. Its key in the DCS lives for another ttl."""

NO_WATCHDOG = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA, "device": ("/dev/no-watchdog", "/dev/lost-watchdog", "/dev/old-watchdog")},
    wrong=(
        changed("node", PATRONI, 'printf "watchdog:\\n  mode: required\\n  device: $device\\n" >>$f'),
        Script("node", f"systemctl reload {UNIT}\n"
               "until curl -s http://$(hostname):8008/patroni | jq -e .watchdog_failed >/dev/null; do sleep 0.5; done"),
    ),
    repair=(
        changed("node", PATRONI, "sed -i '/^watchdog:/,/^[^ ]/{/^watchdog:/d; /^ /d}' $f"),
        Script("node", f"systemctl reload {UNIT}\n"
               "while curl -s http://$(hostname):8008/patroni | jq -e .watchdog_failed >/dev/null; do sleep 0.5; done"),
    ),
)  # fmt: skip
"""It requires a device that there is not. Never a real one: it would be the host's."""

# --- PostgreSQL and pgBackRest ----------------------------------------------------------------------------------------

_REWIND_ROLE = (
    "role=$(python3 -c \"import yaml; print(yaml.safe_load(open('/etc/patroni/17-main.yml'))['postgresql']"
    "['authentication']['rewind']['username'])\")\n"
)


def _of_rewind(statement: str) -> Script:
    """SQL on the role that the node's configuration names, ``$role``."""
    return Script("leader", f'{_REWIND_ROLE}psql -X -v ON_ERROR_STOP=1 -c "{statement}"', "postgres")


REWIND_RIGHTS = RepairableFault(
    cause="postgresql",
    draws={
        "function": (
            "pg_read_binary_file(text)",
            "pg_ls_dir(text, boolean, boolean)",
            "pg_stat_file(text, boolean)",
        )
    },
    wrong=(_of_rewind("revoke execute on function $function from $role"),),
    repair=(
        _of_rewind(
            "grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), "
            "pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to $role"
        ),
    ),
)


def _rewind_login(name: str) -> Script:
    """The node logs in for pg_rewind with another name."""
    script = f'name={name}\nsed -i -E "/^    rewind:/,/password:/s/(username: *)[^ ]+/\\1$name/" $f'
    return changed("node", PATRONI, script)


REWIND_LOGIN = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA, "login": ("rewinder", "pg_rewind", "replicator", "postgres")},
    wrong=(_rewind_login("$login"), Script("node", f"systemctl reload {UNIT}")),
    repair=(
        _rewind_login("$(runuser -u postgres -- psql -XAtc \"select rolname from pg_roles where rolname ~ 'rewind'\")"),
        Script("node", f"systemctl reload {UNIT}"),
    ),
)

TWO_PRIMARIES = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    # It must not archive: a node that restarts would find a newer timeline in the archive and follow it.
    wrong=(
        Script("node", f"systemctl kill --kill-whom=main -s KILL {UNIT}"),
        Script("node", f"echo \"archive_command = 'false'\" >>{DATA}/postgresql.auto.conf\n"
               f"{BIN}/pg_ctl -D {DATA} reload\n{BIN}/pg_ctl -D {DATA} -w promote", "postgres"),
    ),
    repair=(
        Script("node", f"{BIN}/pg_ctl -D {DATA} -w -m immediate stop\nrm -rf {DATA}", "postgres"),
        Script("node", f"systemctl start {UNIT}"),
    ),
)  # fmt: skip
"""A replica whose Patroni has died was promoted by hand."""

ALTERED_SYSTEM = RepairableFault(
    cause="postgresql",
    draws={"value": ("64kB", "128kB", "256kB", "512kB")},
    wrong=(_sql("alter system set work_mem = '$value'", "select pg_reload_conf()"),),
    repair=(_sql("alter system reset work_mem", "select pg_reload_conf()"),),
)
"""A setting made by ALTER SYSTEM, only on the leader."""

ABSENT_STANDBY = RepairableFault(
    cause="postgresql",
    draws={"name": ("paris", "lyon", "standby2", "pg4")},
    wrong=(_sql("alter system set synchronous_standby_names = '$name'", "select pg_reload_conf()"),),
    repair=(_sql("alter system reset synchronous_standby_names", "select pg_reload_conf()"),),
)
"""Commits wait for a standby that there is not. Patroni's own configuration asks for none."""

WAIVED_PROMISE = RepairableFault(
    cause="postgresql",
    draws={"whose": ("role app", "database app")},
    wrong=(_sql("alter $whose set synchronous_commit = off"),),
    repair=(_sql("alter role app reset synchronous_commit", "alter database app reset synchronous_commit"),),
)
"""The application's commits are acknowledged before they are on any disk."""


def _instance(version: str) -> Script:
    script = f'sed -i "s#^pg1-path=.*#pg1-path=/var/lib/postgresql/{version}/main#" $f'
    return changed("leader", PGBACKREST, script)


NO_ARCHIVE = RepairableFault(
    cause="backup",
    draws={"version": ("14", "15", "16")},
    wrong=(
        _instance("$version"),
        _sql("select pg_logical_emit_message(false, 'archive', 'now')", "select pg_switch_wal()"),
    ),
    repair=(_instance("17"), Script("leader", "pgbackrest --stanza=main check", "postgres")),
)
"""pgBackRest looks for the leader's WAL in the directory of another version."""


def _leader_script(scope: str) -> Script:
    """The chapter's ``leader.sh`` on the backup server, which asks for the leader of ``scope``."""
    return Script(
        "backup",
        f"wanted={scope}\n"
        """\
cat >leader.sh <<'END'
#! /bin/bash
SCOPE='SCOPE'
KEY=$(printf "/postgresql-common/$SCOPE/leader" | base64 -w 0)
curl -s http://e1:2379/v3/kv/range -d "{\\"key\\": \\"$KEY\\"}" | jq -r '.kvs[0].value | @base64d'
END
sed -i "s/'SCOPE'/'$wanted'/" leader.sh""",
        "postgres",
    )


ANOTHER_SCOPE = RepairableFault(
    cause="backup",
    draws={"scope": ("14-main", "15-main", "main", "17-test")},
    wrong=(_leader_script('"$scope"'),),
    repair=(_leader_script("17-main"),),
)

DELETED_ROW = RepairableFault(
    cause="postgresql",
    draws={"customer": tuple(str(number) for number in range(2, 1000))},
    wrong=(_sql("delete from customers where id = $customer", database="app"),),
    repair=(
        _sql(
            "delete from customers where id > 1000",
            "insert into customers select n, 'customer ' || n from generate_series(1, 1000) n "
            "where not exists (select from customers where id = n)",
            database="app",
        ),
    ),
)

# --- the proxies ------------------------------------------------------------------------------------------------------


def _asked(path: str) -> Script:
    """HAProxy asks each Patroni for this path."""
    return changed("backup", HAPROXY, f'sed -i -E "s#(httpchk +OPTIONS +)[^ ]+#\\1{path}#" $f')


ANYBODY_WILL_DO = RepairableFault(
    cause="proxy",
    draws={"path": ("/health", "/read-only")},
    wrong=(_asked("$path"), Script("backup", "systemctl reload haproxy")),
    repair=(_asked("/primary"), Script("backup", "systemctl reload haproxy")),
)
"""HAProxy passes connections on to every healthy database, not only to the leader."""


def _pooled(target: str) -> Script:
    return changed("backup", PGBOUNCER, f'sed -i -E "s#^app *=.*#app = {target}#" $f')


POOL_OF_ONE = RepairableFault(
    cause="proxy",
    draws={"node": A_REPLICA},
    wrong=(_pooled("host=$node port=5432"), Script("backup", "systemctl restart pgbouncer")),
    repair=(_pooled("host=127.0.0.1 port=5001"), Script("backup", "systemctl restart pgbouncer")),
)
"""PgBouncer goes straight to a node that used to be the leader."""

# --- the second year --------------------------------------------------------------------------------------------------

FOREIGN_DATA = RepairableFault(
    cause="postgresql",
    draws={"node": A_REPLICA},
    wrong=(
        Script("node", f"systemctl stop {UNIT}\nrm -rf {DATA}/*\nrunuser -u postgres -- {BIN}/initdb -N -D {DATA}\n"
               f"systemctl start {UNIT}"),
    ),
    repair=(Script("node", f"systemctl stop {UNIT}\nrm -rf {DATA}/*\nsystemctl start {UNIT}"), _sql("checkpoint")),
)  # fmt: skip
"""A replica has the empty instance that Debian creates, with another system identifier."""

STARTS_AT_BOOT = RepairableFault(
    cause="postgresql",
    draws={"node": A_REPLICA},
    wrong=(Script("node", "systemctl enable -q postgresql postgresql@17-main"),),
    repair=(Script("node", "systemctl disable -q postgresql postgresql@17-main"),),
)

SEQUENCE_BEHIND = RepairableFault(
    cause="postgresql",
    draws={"rows": ("120", "350", "800")},
    wrong=(
        _sql("create table if not exists invoices (id serial primary key)",
             "insert into invoices select generate_series(1, $rows) on conflict do nothing",
             "alter sequence invoices_id_seq restart", database="app"),
    ),
    repair=(_sql("select setval('invoices_id_seq', max(id)) from invoices", database="app"),),
)  # fmt: skip

NO_STATISTICS = RepairableFault(
    cause="postgresql",
    draws={"rows": ("20000", "30000", "50000")},
    wrong=(
        _sql("create table if not exists articles (id int) with (autovacuum_enabled = off)",
             "insert into articles select generate_series(1, $rows)",
             "delete from pg_statistic where starelid = 'articles'::regclass", database="app"),
    ),
    repair=(_sql("analyze", database="app"),),
)  # fmt: skip

NOT_RESTARTED = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    wrong=(Script("node", "dpkg --force-confold -i /var/cache/apt/archives/patroni_4.0*.deb"),),
    repair=(Script("node", f"systemctl restart {UNIT}"),),
)

STANDBY_CLUSTER = RepairableFault(
    cause="configuration",
    draws={"port": ("5441", "5442", "5443")},
    wrong=(
        _stored("standby_cluster.host=backup", "standby_cluster.port=$port"),
        Script("pg-1", "until curl -s pg-1:8008/cluster | grep -q standby_leader; do sleep 0.5; done"),
        Script("leader", "until pg_isready -q; do sleep 0.5; done"),
    ),
    repair=(Script("pg-1", "patronictl edit-config --force -s standby_cluster=null", "postgres"),),
)
"""The cluster follows a site that is not there."""

SLOT_OF_A_SITE = replace(UNREAD_SLOT, draws={"slot": ("lyon", "lille", "nantes")})

FOURTH_ETCD_MEMBER = RepairableFault(
    cause="etcd",
    draws={"port": ("2380", "2382", "12380")},
    wrong=(Script("e1", "until etcdctl member add e4 --peer-urls=http://backup:$port; do sleep 1; done"),),
    repair=(Script("e1", "etcdctl member remove $(etcdctl member list | grep unstarted | cut -d , -f 1)"),),
)
"""It was announced and never started, so that a majority needs all three others."""

NO_COMPACTION = RepairableFault(
    cause="etcd",
    draws={"node": ETCD_MEMBERS},
    wrong=(changed("node", ETCD, "sed -i '/^ETCD_AUTO_COMPACTION/d' $f"), Script("node", "systemctl restart etcd")),
    repair=(
        changed("node", ETCD, "echo ETCD_AUTO_COMPACTION_RETENTION=1h >>$f"),
        Script("node", "systemctl restart etcd"),
    ),
)

NEVER_LEADS = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    wrong=(
        changed(
            "node",
            PATRONI,
            "sed -i '/^tags:/,/^[^ ]/{/^tags:/d; /^ /d}' $f\nprintf 'tags:\\n  nofailover: true\\n' >>$f",
        ),
        Script("node", f"systemctl reload {UNIT}"),
    ),
    repair=(
        changed("node", PATRONI, "sed -i '/^tags:/d; /^  nofailover:/d' $f"),
        Script("node", f"systemctl reload {UNIT}"),
    ),
)

DELAYED_REPLAY = RepairableFault(
    cause="configuration",
    draws={"delay": ("12h", "18h", "1d")},
    wrong=(_stored("postgresql.recovery_conf.recovery_min_apply_delay=$delay"),),
    repair=(_stored("postgresql.recovery_conf.recovery_min_apply_delay=null"),),
)


def _logical_slot(failover: str, copying: str) -> tuple[Script, ...]:
    """The slot of a consumer that reads now and then."""
    return (
        _stored("postgresql.parameters.wal_level=logical", "'ignore_slots=[{name: parcels}]'", *_copying(copying)),
        Script("leader", """\
patronictl show-config | grep 'all replicator' || patronictl show-config |
  sed '/pg_hba:/a\\  - host all replicator samenet scram-sha-256' | patronictl edit-config --replace - --force
[ "$(psql -XAtc 'show wal_level')" = logical ] || {
  until curl -s $(hostname):8008/cluster | jq -e '.members | all(.pending_restart)' >/dev/null; do sleep 0.5; done
  patronictl restart 17-main --force
}""", "postgres"),
        _sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = 'parcels'",
             f"select pg_create_logical_replication_slot('parcels', 'test_decoding', failover => {failover})",
             database="app"),
    )  # fmt: skip


def _copying(value: str) -> list[str]:
    return [f"postgresql.parameters.{name}={value}" for name in ("sync_replication_slots", "hot_standby_feedback")]


SLOT_STAYS = RepairableFault(
    cause="postgresql",
    draws={"on": ("on", "true", "yes")},
    wrong=_logical_slot("false", "$on"),
    repair=(
        Script(
            "leader",
            "psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT parcels (failover)'",
            "postgres",
        ),
    ),
)

SLOT_NOT_COPIED = RepairableFault(
    cause="configuration",
    draws={"off": ("off", "false", "null")},
    wrong=_logical_slot("true", "$off"),
    repair=(_stored(*_copying("on")),),
)
