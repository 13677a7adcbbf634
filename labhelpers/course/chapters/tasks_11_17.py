"""The tasks of chapters 11 to 17, in their order."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.tasks import LookupTask, on, question, task

task(
    "synchronous",
    LazyText("The cluster has a synchronous standby"),
    on("pg-2", "api cluster '.members | any(.role == \"sync_standby\")'"),
    LazyText("The setting is synchronous_mode, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=true",
)
question(
    "standby",
    LazyText("Find the synchronous standby"),
    LookupTask("pg-2", "api cluster '.members[] | select(.role == \"sync_standby\").name'"),
    LazyText("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
question(
    "patroni-pid",
    LazyText("Find the number of Patroni's process on pg-1"),
    LookupTask("pg-1", "systemctl show -P MainPID patroni@17-main"),
    LazyText("systemd calls it the Main PID."),
    "systemctl status patroni@17-main",
)
question(
    "timeline",
    LazyText("Find the present timeline"),
    LookupTask("pg-2", "api cluster '.members[] | select(.role == \"leader\").timeline'"),
    LazyText("It is the column TL."),
    "sudo -iu postgres patronictl list",
)
task(
    "failsafe",
    LazyText("Failsafe mode is on"),
    on("pg-1", "api config .failsafe_mode && api failsafe 'length == 3'"),
    LazyText("The setting is failsafe_mode, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=true",
)
question(
    "writer",
    LazyText("Find the node that accepts writes"),
    LookupTask(
        "pg-1",
        "for node in pg-1 pg-2 pg-3; do curl -s -m 3 $node:8008/patroni | jq -r 'select(.role == "
        '"primary").patroni.name\'; done',
    ),
    LazyText("patronictl needs the DCS. Each member's own REST API does not."),
    "curl pg-1:8008/patroni",
)
task(
    "quorum",
    LazyText("Both replicas are quorum standbys"),
    on("pg-1", "api cluster '.members | map(select(.role == \"quorum_standby\")) | length == 2'"),
    LazyText("The setting is synchronous_mode, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=quorum",
)
task(
    "new-leader",
    LazyText("The last replica is the leader"),
    on("e1", "curl -sf -m 2 pg-2:8008/primary || curl -sf -m 2 pg-3:8008/primary"),
    LazyText("Type it on the one PostgreSQL node that runs."),
    "patronictl failover --candidate … --force",
)
question(
    "lag-limit",
    LazyText("Find the limit, in bytes"),
    LookupTask("pg-1", "api config '.maximum_lag_on_failover // 1048576'"),
    LazyText("Its name begins with maximum_lag."),
    "sudo -iu postgres patronictl show-config",
)
task(
    "pg-3-stopped",
    LazyText("Patroni is stopped on pg-3"),
    on("pg-3", "ended patroni@17-main"),
    LazyText("The service is called patroni@17-main."),
    "systemctl stop",
)
task(
    "no-second-start",
    LazyText("primary_start_timeout is 0"),
    on("pg-1", "api config '.primary_start_timeout | tostring == \"0\"'"),
    LazyText("It is a setting of Patroni, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=…",
)
task(
    "slots-limited",
    LazyText("A slot keeps 128 MB at most, and primary_start_timeout is gone"),
    on("pg-1", "shows max_slot_wal_keep_size 128MB && api config '.primary_start_timeout == null'"),
    LazyText("The value null removes a setting."),
    "patronictl edit-config --force -p …=… -s …=null",
)
question(
    "replica-status",
    LazyText("Find the status that a replica gives at /primary"),
    LookupTask("backup", "curl -s -m 3 -o /dev/null -w '%{http_code}' pg-2:8008/primary"),
    LazyText("It is a number of three digits, in the first line of the answer."),
    "curl -i pg-2:8008/primary",
)
question(
    "proxy-target",
    LazyText("Find the server that HAProxy leads to"),
    LookupTask(
        "backup",
        "curl -s -m 3 'localhost:7000/;csv' | awk -F , '$1 == \"leader\" && $2 ~ /^pg/ && $18 == \"UP\" {print $2}'",
    ),
    LazyText("Its statistics are on port 7000 of backup. Look for UP."),
    "curl 'backup:7000/;csv' | cut -d, -f1,2,18",
)
