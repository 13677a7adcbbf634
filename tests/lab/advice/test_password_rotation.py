"""Chapter 26: an intruder streams the WAL with the old password while that password is rotated."""

from __future__ import annotations

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.quotes import Cell, proves
from tests.support.instance import BIN
from tests.support.sql import psql, wait_for_sql

DISABLE = Cell("26", "alter role replicator nologin")
END_SESSIONS = Cell("26", "pg_terminate_backend(pid)")
RECEIVER = "from pg_stat_replication where application_name = 'pg_receivewal'"


def intruder_has(lab: Lab, text: str) -> bool:
    return lab.nodes["backup"].try_run(f"grep -rqa {text} /root/stolen").ok


@proves(DISABLE, END_SESSIONS)
def test_ending_the_sessions_of_the_old_role_stops_an_intruders_stream(lab: Lab) -> None:
    intruder = lab.nodes["backup"]
    receive = f"{BIN}/pg_receivewal --no-loop -h pg-1 -U replicator -D /root/stolen"
    psql(lab, "pg-1", "create table secrets (secret text)")
    intruder.run(f"mkdir /root/stolen; systemd-run -q -u intruder -E PGPASSWORD=rep-pass {receive}")
    wait_for_sql(lab, "pg-1", f"exists (select {RECEIVER} and state = 'streaming')")

    psql(lab, "pg-1", DISABLE.text)
    psql(lab, "pg-1", "insert into secrets values ('after-nologin')")
    wait_until(lambda: intruder_has(lab, "after-nologin"), goal="the control's row on the intruder's disk", timeout=30)

    lab.nodes.run(["postgres"], END_SESSIONS.script, user="postgres", login=True)
    psql(lab, "pg-1", "insert into secrets values ('after-the-advice')")
    wait_until(lambda: intruder.try_run("systemctl is-active intruder").failed, goal="the stream's end", timeout=30)
    assert not intruder_has(lab, "after-the-advice")
    assert "not permitted to log in" in intruder.try_run(f"PGPASSWORD=rep-pass {receive}").stderr
