"""Chapters 06, 07 and 11 to 17: the lab around an incident, and rewind, which is made where it is missing."""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.course.chapters import (
    ch07_failover,
    ch11_synchronous_replication,
    ch12_split_brain,
    ch13_network_partitions,
    ch14_failsafe_mode,
    ch15_quorum_commit,
    ch16_lag_and_slots,
    ch17_client_routing,
    shared_faults,
)
from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from labhelpers.recording.collectors.workload import CREATE_TABLE
from labhelpers.recording.records import TABLE
from tests.lab.wrong_states.case import Case, Step, container, edited, faulty, on, psql, right, stored, wrong
from tests.support.instance import CONFIG, SCOPE, UNIT

HISTORY = f"/postgresql-common/{SCOPE}/history"

_ROLE = """psql -X -v ON_ERROR_STOP=1 <<'SQL'
create role wrong_rewind login password 'rewind-pass';
grant execute on function pg_ls_dir(text, boolean, boolean) to wrong_rewind;
grant execute on function pg_stat_file(text, boolean) to wrong_rewind;
grant execute on function pg_read_binary_file(text) to wrong_rewind;
grant execute on function pg_read_binary_file(text, bigint, bigint, boolean) to wrong_rewind;
SQL"""
_NO_ROLE = "psql -X -c 'drop owned by wrong_rewind' -c 'drop role wrong_rewind'"
_LET_IN = "patronictl show-config | sed '{}' | patronictl edit-config --replace - --force"
_LINE = r"/pg_hba:/a\  - host postgres wrong_rewind samenet scram-sha-256"
_LOGIN = "sed -i 's/^  authentication:/&\\n    rewind:\\n"
_LOGIN += "      username: wrong_rewind\\n      password: rewind-pass/' $f"


def _where_missing(check: str, *steps: Step) -> Step:
    """Steps that make the check pass; nothing where it does already."""
    applied_steps: list[Step] = []

    def do(lab: Lab) -> None:
        if run_check(lab, check).passed:
            return
        for step in steps:
            applied_steps.append(step)
            step.do(lab)

    def undo(lab: Lab) -> None:
        while applied_steps:
            applied_steps.pop().undo(lab)

    return Step(do, undo)


REWIND = _where_missing(
    "07.rewind",
    on("leader", _ROLE, _NO_ROLE, user="postgres"),
    on("leader", _LET_IN.format(_LINE), _LET_IN.format("/wrong_rewind/d"), user="postgres"),
    edited(CONFIG, "pg-1 pg-2 pg-3", _LOGIN),
)
NO_REPLAY = Step(lambda lab: incidents.inject(lab, "replica-lag", "pg-3"), lambda lab: incidents.heal(lab, wait=False))
"""A pause alone would last only until Patroni's next HA loop cycle."""
COMMITS = _where_missing(
    "07.one-history",
    psql(
        f"{CREATE_TABLE}; grant all on {TABLE} to app",
        "drop table commits",
        database="app",
    ),
)


def _switch_over_to_every_node(lab: Lab) -> None:
    for node in ("pg-2", "pg-3", "pg-1"):
        lab.patroni.wait_for_healthy(timeout=90)
        lab.patroni.switchover(node)
    lab.patroni.wait_for_healthy(timeout=90)


def _tagged(value: str, back: str) -> Step:
    """The tag nofailover of pg-3, in the file and in use."""

    def script(setting: str) -> str:
        return (
            f"grep -q nofailover: {CONFIG} || printf 'tags:\\n  nofailover: false\\n' >>{CONFIG}; "
            f"sed -i -E 's/nofailover: (true|false)/nofailover: {setting}/' {CONFIG}; "
            f"systemctl reload {UNIT}; "
            f"until [ \"$(curl -s http://pg-3:8008/patroni | jq '.tags.nofailover == true')\" = {setting} ]; "
            "do sleep 0.5; done"
        )

    return on("pg-3", script(value), script(back))


_DROP_IN = f"/etc/systemd/system/{UNIT}.service.d"
_REVERT = f"systemctl revert {UNIT}"
_BACK = (
    f"mkdir -p {_DROP_IN} && printf '[Service]\\nRestart=always\\n' >{_DROP_IN}/restart.conf; systemctl daemon-reload"
)
RESTART = on("pg-1 pg-2 pg-3", _BACK, _REVERT)
SWITCHOVERS = _where_missing("05.history", Step(_switch_over_to_every_node, lambda lab: None))

CASES: tuple[Case, ...] = (
    wrong("the timeline history is lost", "05.history", "history-truncated", None,
          on("e1", f"set -e; etcdctl get --print-value-only {HISTORY} >/root/history.kept; etcdctl del {HISTORY}",
             f"etcdctl put {HISTORY} </root/history.kept; rm /root/history.kept")).given(SWITCHOVERS),
    wrong("an etcd member is stopped like a machine", "06.cluster", "node-stopped", "e3",
          container("stop", "start", "e3")),
    wrong("a replica was promoted by hand", "06.writers", "writers", "pg-1",
          faulty(ch11_synchronous_replication.TWO_PRIMARIES, node="pg-3")),
    wrong("Patroni is stopped on a replica that goes on", "07.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("an etcd member is frozen", "06.etcd", "node-frozen", "e2", container("freeze", "unfreeze", "e2"),
          fast=True),
    wrong("an etcd member's service is frozen", "06.etcd", "etcd-silent", "e3",
          faulty(shared_faults.FROZEN_ETCD_MEMBER, etcd_member="e3")),
    wrong("patroni is paused after an incident", "07.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("one node has no rewind role", "07.rewind", "rewind-unset", "pg-2",
          edited(CONFIG, "pg-2", "sed -i '/^    rewind:/,/password:/d' $f")).given(REWIND),
    wrong("the rewind role may not read files", "07.rewind", "rewind-grant", None,
          faulty(ch07_failover.REWIND_RIGHTS, function="pg_read_binary_file(text)")).given(REWIND),
    wrong("one node has another rewind role", "07.rewind", "rewind-login", "pg-3",
          faulty(ch07_failover.REWIND_LOGIN, node="pg-3", login="rewinder"), fast=True).given(REWIND),
    wrong("a replica has stopped replaying", "07.one-history", "other-history", "pg-3",
          NO_REPLAY,
          psql("insert into commits (client, sequence) values ('wrong', 1)",
               "delete from commits where client = 'wrong'", database="app"))
    .given(COMMITS),
    wrong("the clients' table is not there", "07.one-history", "commits-missing", None,
          psql("alter table commits rename to kept", "alter table kept rename to commits", database="app"))
    .given(COMMITS),
    wrong("nobody said that the last member must not lead", "90.never-leads", "tag-not-in-use", None,
          _tagged("false", "true"), fast=True).given(_tagged("true", "false")),
    wrong("Patroni is stopped on a replica after a comparison", "11.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a comparison", "11.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("synchronous mode was left on", "11.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true"), fast=True),
    wrong("commits wait for a standby that there is not", "15.commits", "commits-wait", None,
          faulty(ch15_quorum_commit.ABSENT_STANDBY, name="paris"), fast=True),
    wrong("the application's commits wait for nothing", "15.promise", "promise-waived", None,
          faulty(ch15_quorum_commit.ASYNCHRONOUS_COMMIT, whose="role app")),
    wrong("Patroni is stopped on a replica after a forced failover", "15.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a forced failover", "15.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("quorum and strict mode were left on", "15.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="quorum")),
    wrong("a replica was promoted behind Patroni's back", "12.writers", "writers", "pg-1",
          faulty(ch11_synchronous_replication.TWO_PRIMARIES, node="pg-2")),
    wrong("systemd leaves one Patroni dead", "12.restart", "restart-off", "pg-2",
          on("pg-2", _REVERT, _BACK)).given(RESTART),
    wrong("Patroni is frozen on a replica", "12.alive", "patroni-frozen", "pg-3",
          faulty(ch12_split_brain.FROZEN_PATRONI, node="pg-3")),
    wrong("a member requires a watchdog that there is not", "12.watchdog", "watchdog-missing", "pg-2",
          faulty(ch12_split_brain.NO_WATCHDOG, node="pg-2", device="/dev/no-watchdog"), fast=True),
    wrong("Patroni is stopped on a replica after a split brain", "12.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a split brain", "12.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("quorum mode was left on", "12.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="quorum")),
    wrong("HAProxy is stopped", "17.haproxy", "haproxy-silent", "backup",
          on("backup", "systemctl stop haproxy", "systemctl start haproxy")),
    wrong("HAProxy takes every healthy member", "17.haproxy", "wrong-servers", "backup",
          faulty(ch17_client_routing.WRONG_HEALTH_CHECK, path="/health"), fast=True),
    wrong("HAProxy checks PostgreSQL's port", "17.haproxy", "wrong-servers", "backup",
          on("backup", "true", "systemctl restart haproxy"),
          edited(ch17_client_routing.HAPROXY, "backup", "sed -i 's/ port 8008//' $f; systemctl restart haproxy")),
    wrong("PgBouncer is stopped", "17.pooler", "pooler-stopped", "backup",
          on("backup", "systemctl stop pgbouncer", "systemctl start pgbouncer")),
    wrong("PgBouncer knows one member only", "17.pooler", "pooler-bypasses", "backup",
          faulty(ch17_client_routing.POOLER_BYPASSES_HAPROXY, node="pg-2")),
    wrong("PgBouncer's file is corrected, but not loaded", "17.pooler", "pooler-on-replica", "backup",
          faulty(ch17_client_routing.POOLER_BYPASSES_HAPROXY, node="pg-2"),
          edited(ch17_client_routing.PGBOUNCER, "backup", "sed -i 's/pg-2 port=5432/127.0.0.1 port=5001/' $f")),
    wrong("HAProxy takes its time", "17.quick", "slow-checks", "backup",
          edited(ch17_client_routing.HAPROXY, "backup", "sed -i 's/inter 1s/inter 5s/' $f")),
    wrong("the table of orders is not there", "17.orders", "orders-missing", None,
          psql("alter table orders rename to kept_orders", "alter table kept_orders rename to orders",
               database="app")),
    wrong("Patroni is stopped on a replica behind a proxy", "17.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused behind a proxy", "17.home", "paused", None, faulty(shared_faults.PAUSED)),
    right("HAProxy asks more often still", "17.quick",
          on("backup", f"sed -i 's/inter 1s/inter 500ms/' {ch17_client_routing.HAPROXY} && systemctl reload haproxy",
             f"sed -i 's/inter 500ms/inter 1s/' {ch17_client_routing.HAPROXY} && systemctl reload haproxy")),
    wrong("a chapter begins without the rewind role", "start.rewind", "rewind-unset", "pg-2",
          edited(CONFIG, "pg-2", "sed -i '/^    rewind:/,/password:/d' $f")).given(REWIND),
    wrong("a replica reaches one etcd member only", "13.network", "unreachable", "pg-3",
          faulty(ch13_network_partitions.ONE_ETCD_MEMBER_LEFT, node="pg-3", etcd_member="e2"), fast=True),
    wrong("a firewall hides a member's Patroni from the others", "13.network", "unreachable", "pg-1",
          faulty(ch13_network_partitions.CLOSED_API, node="pg-2", table="hardening")),
    wrong("Patroni is stopped on a replica after a network partition", "13.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a network partition", "13.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("synchronous mode was left on after a network partition", "13.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true")),
    wrong("two etcd members are frozen, and no member accepts writes", "16.writer", "no-writer", None,
          on("e1 e2", "systemctl kill -s STOP etcd", "systemctl kill -s CONT etcd")),
    wrong("Patroni is stopped on a replica that was dead", "16.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a full disk", "16.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("a slot keeps WAL for nobody", "16.slots", "slot-unused", None,
          faulty(shared_faults.UNREAD_SLOT, slot="reports")),
    wrong("no replica that lags by a byte may be promoted", "16.settings", "limits-left", None,
          faulty(ch16_lag_and_slots.TIGHT_LIMIT, limit="1"), fast=True),
    right("synchronous mode stored as off", "11.settings",
          stored({"synchronous_mode": False}, {"synchronous_mode": None})),
    wrong("two etcd members are frozen and nobody can write", "14.writer", "no-writer", None,
          on("e1 e2", "systemctl kill -s STOP etcd", "systemctl kill -s CONT etcd")),
    wrong("the only primary has a frozen Patroni", "14.writer", "writer-not-leader", "pg-1",
          on("pg-1", f"systemctl kill --kill-whom=main -s STOP {UNIT}", f"systemctl kill -s CONT {UNIT}")),
    wrong("Patroni is stopped on a replica after etcd is back", "14.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after etcd is back", "14.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("failsafe mode was left on", "14.settings", "failsafe-left", None,
          faulty(ch14_failsafe_mode.FAILSAFE, setting="true"), fast=True),
    right("failsafe mode stored as off", "14.settings", stored({"failsafe_mode": False}, {"failsafe_mode": None})),
)  # fmt: skip
