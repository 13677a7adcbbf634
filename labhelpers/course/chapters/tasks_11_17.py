"""The tasks of chapters 11 to 17, in their order."""

from __future__ import annotations

from labhelpers.common.i18n import Message
from labhelpers.course.checks.tasks import Question, on, question, task

task(
    "synchronous",
    Message("The cluster has a synchronous standby"),
    on("pg-2", "api cluster '.members | any(.role == \"sync_standby\")'"),
    Message("The setting is synchronous_mode, at the top of the shared configuration."),
    "patronictl edit-config --force -s …=true",
)
question(
    "standby",
    Message("Find the synchronous standby"),
    Question("pg-2", "api cluster '.members[] | select(.role == \"sync_standby\").name'"),
    Message("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
question(
    "patroni-pid",
    Message("Find the number of Patroni's process on pg-1"),
    Question("pg-1", "systemctl show -P MainPID patroni@17-main"),
    Message("systemd calls it the Main PID."),
    "systemctl status patroni@17-main",
)
question(
    "timeline",
    Message("Find the present timeline"),
    Question("pg-2", "api cluster '.members[] | select(.role == \"leader\").timeline'"),
    Message("It is the column TL."),
    "sudo -iu postgres patronictl list",
)
task(
    "failsafe",
    Message("Failsafe mode is on"),
    on("pg-1", "api config .failsafe_mode && api failsafe 'length == 3'"),
    Message("The setting is failsafe_mode, at the top of the shared configuration."),
    "patronictl edit-config --force -s …=true",
)
question(
    "writer",
    Message("Find the node that accepts writes"),
    Question(
        "pg-1",
        "for node in pg-1 pg-2 pg-3; do curl -s -m 3 $node:8008/patroni | jq -r 'select(.role == "
        '"primary").patroni.name\'; done',
    ),
    Message("patronictl needs the DCS. Each member's own REST API does not."),
    "curl pg-1:8008/patroni",
)
task(
    "quorum",
    Message("Both replicas are quorum standbys"),
    on("pg-1", "api cluster '.members | map(select(.role == \"quorum_standby\")) | length == 2'"),
    Message("The setting is synchronous_mode, at the top of the shared configuration."),
    "patronictl edit-config --force -s …=quorum",
)
task(
    "new-leader",
    Message("The last replica is the leader"),
    on("e1", "curl -sf -m 2 pg-2:8008/primary || curl -sf -m 2 pg-3:8008/primary"),
    Message("Type it on the one database that runs."),
    "patronictl failover --candidate … --force",
)
question(
    "lag-limit",
    Message("Find the limit, in bytes"),
    Question("pg-1", "api config '.maximum_lag_on_failover // 1048576'"),
    Message("Its name begins with maximum_lag."),
    "sudo -iu postgres patronictl show-config",
)
task(
    "pg-3-stopped",
    Message("Patroni is stopped on pg-3"),
    on("pg-3", "ended patroni@17-main"),
    Message("The service is called patroni@17-main."),
    "systemctl stop",
)
task(
    "no-second-start",
    Message("primary_start_timeout is 0"),
    on("pg-1", "api config '.primary_start_timeout | tostring == \"0\"'"),
    Message("It is a setting of Patroni, at the top of the shared configuration."),
    "patronictl edit-config --force -s …=…",
)
task(
    "slots-limited",
    Message("A slot keeps 128 MB at most, and primary_start_timeout is gone"),
    on("pg-1", "shows max_slot_wal_keep_size 128MB && api config '.primary_start_timeout == null'"),
    Message("The value null removes a setting."),
    "patronictl edit-config --force -p …=… -s …=null",
)
question(
    "replica-status",
    Message("Find the status that a replica gives at /primary"),
    Question("backup", "curl -s -m 3 -o /dev/null -w '%{http_code}' pg-2:8008/primary"),
    Message("It is a number of three digits, in the first line of the answer."),
    "curl -i pg-2:8008/primary",
)
question(
    "proxy-target",
    Message("Find the server that HAProxy leads to"),
    Question(
        "backup",
        "curl -s -m 3 'localhost:7000/;csv' | awk -F , '$1 == \"leader\" && $2 ~ /^pg/ && $18 == \"UP\" {print $2}'",
    ),
    Message("Its statistics are on port 7000 of backup. Look for UP."),
    "curl 'backup:7000/;csv' | cut -d, -f1,2,18",
)
