"""Wrong states for chapter 17."""

from __future__ import annotations

from labhelpers.course.chapters import ch17_client_routing, shared_faults
from tests.lab.wrong_states.case import Case, edited, faulty, on, psql, right, wrong
from tests.support.instance import UNIT

_LEAVE_READ_ONLY = """PGPASSWORD=$(cut -d'"' -f4 /etc/pgbouncer/userlist.txt) \\
  psql -Xw -h localhost -p 6432 app app -c 'set default_transaction_read_only = on'"""

CASES: tuple[Case, ...] = (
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
    wrong("a client has left a read-only setting in the pool", "17.pooler", "pooler-read-only", "backup",
          on("backup", _LEAVE_READ_ONLY, "systemctl restart pgbouncer")),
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
)  # fmt: skip
