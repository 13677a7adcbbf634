"""Chapters 22 and 27: the etcd user of another cluster tries to run a command on this cluster's leader."""

from __future__ import annotations

import json

from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import place
from tests.lab.advice.quotes import Cell, Command, proves
from tests.support.instance import CONFIG, SCOPE, UNIT, VERSION
from tests.support.sql import psql, wait_for_sql

GRANT = Cell("22", f"readwrite /postgresql-common/{SCOPE}/")
ONE_USER_EACH = Command("27", "/NAMESPACE/SCOPE/")
TRACE = "/var/lib/postgresql/intruder"


def create_user(lab: Lab, name: str, grant: str) -> None:
    """Repeat the chapter's commands for the user and its role, with another name and another permission."""
    lines = [line for line in GRANT.script.splitlines() if "patroni" in line]
    lab.nodes["e1"].run("\n".join(["set -e", *lines]).replace("patroni", name).replace(GRANT.text, grant))


def change_archive_command(lab: Lab, user: str) -> CommandResult:
    config = lab.patroni.config()
    config["postgresql"]["parameters"]["archive_command"] = f"touch {TRACE}"
    put = f"etcdctl --user {user}:dcs-pass put /postgresql-common/{SCOPE}/config"
    return lab.nodes["e1"].try_run(put, input=json.dumps(config))


@proves(GRANT, ONE_USER_EACH)
def test_a_user_that_is_limited_to_its_scope_cannot_run_commands_on_another_cluster(lab: Lab) -> None:
    lab.nodes["e1"].run(f"set -e\n{GRANT.script}")
    create_user(lab, "neighbour", GRANT.text.replace(SCOPE, f"{VERSION}-shop"))
    create_user(lab, "control", "readwrite /postgresql-common/")
    lab.nodes.run(["postgres"], f"systemctl stop {UNIT}")
    lab.nodes["e1"].run("etcdctl auth enable")
    credentials = r"sed -i '/^etcd3:/a\  username: patroni\n  password: dcs-pass'"
    lab.nodes.run(["postgres"], f"{credentials} {CONFIG} && systemctl start {UNIT}")
    leader = lab.topology.replicas(lab.patroni.wait_for_leader(timeout=90))[0]
    lab.patroni.wait_for_healthy()
    lab.patroni.switchover(leader)  # the narrow permission is enough for Patroni

    assert "permission denied" in change_archive_command(lab, "neighbour").stderr

    assert change_archive_command(lab, "control").ok
    wait_for_sql(lab, leader, f"current_setting('archive_command') = 'touch {TRACE}'")
    place(lab, leader, [1])
    psql(lab, leader, "select pg_switch_wal()")
    wait_until(lambda: lab.nodes[leader].try_run(f"test -O {TRACE}", user="postgres").ok, goal=TRACE, timeout=30)
