"""Wrong states for chapter 07."""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.course.chapters import ch07_failover, shared_faults
from labhelpers.recording.collectors.workload import CREATE_TABLE
from labhelpers.recording.records import TABLE
from tests.lab.wrong_states.case import Case, Step, edited, faulty, on, psql, wrong
from tests.lab.wrong_states.cases.shared import REWIND, where_missing
from tests.support.instance import CONFIG, UNIT

NO_REPLAY = Step(lambda lab: incidents.inject(lab, "replica-lag", "pg-3"), lambda lab: incidents.heal(lab, wait=False))
"""A pause alone would last only until Patroni's next HA loop cycle."""
COMMITS = where_missing(
    "07.one-history",
    psql(
        f"{CREATE_TABLE}; grant all on {TABLE} to app",
        "drop table commits",
        database="app",
    ),
)

CASES: tuple[Case, ...] = (
    wrong("Patroni is stopped on a replica that goes on", "07.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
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
)  # fmt: skip
