"""The tasks and questions that several chapters use."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.rest_conditions import LEADS, THREE_MEMBERS, api, members_with
from labhelpers.course.toolkit.transient_task_checks import LookupTask, on, question, state, task

LEADER = question(
    "leader",
    LazyText("Find the leader"),
    LookupTask("pg-2", members_with("leader")),
    LazyText("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
PG_1_LEADS = task(
    "pg-1-leads",
    LazyText("pg-1 is the leader"),
    on("pg-1", LEADS),
    LazyText("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
PG_2_LEADS = task(
    "pg-2-leads",
    LazyText("pg-2 is the leader"),
    on("pg-2", LEADS),
    LazyText("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
TTL = question(
    "ttl",
    LazyText("Find the length of the lease, in seconds"),
    LookupTask("pg-2", api("config", lambda config: [config["ttl"]])),
    LazyText("The setting is ttl, in the dynamic configuration."),
    "sudo -iu postgres patronictl show-config",
)
PG_1_FROZEN = task(
    "pg-1-frozen",
    LazyText("pg-1 is frozen"),
    state("pg-1", "frozen"),
    LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-freeze -n …",
)
PG_1_RUNS = task(
    "pg-1-runs",
    LazyText("pg-1 runs again"),
    state("pg-1", "running"),
    LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-unfreeze -n …",
)
PROMOTED_MEMBER = question(
    "promoted-member",
    LazyText("Find the member that took over"),
    LookupTask("pg-2", members_with("leader")),
    LazyText('Its Patroni has written "promoted self".'),
    "journalctl -u patroni@17-main | grep promoted",
)
SYNCHRONOUS = task(
    "synchronous",
    LazyText("The cluster has a synchronous standby"),
    on("pg-2", members_with("sync_standby")),
    LazyText("The setting is synchronous_mode, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s …=true",
)
STANDBY = question(
    "standby",
    LazyText("Find the synchronous standby"),
    LookupTask("pg-2", members_with("sync_standby")),
    LazyText("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
TIMELINE = question(
    "timeline",
    LazyText("Find the present timeline"),
    LookupTask("pg-2", members_with("leader", "timeline")),
    LazyText("It is the column TL."),
    "sudo -iu postgres patronictl list",
)
PAUSED = task(
    "paused",
    LazyText("All members are in maintenance mode"),
    on("postgres", api("patroni", lambda status: status["pause"]), THREE_MEMBERS, "log | tail -n 5 | grep PAUSE"),
    LazyText("patronictl calls it a pause."),
    "patronictl pause --wait",
)
