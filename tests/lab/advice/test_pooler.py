"""Chapter 17: one client of PgBouncer gives up synchronous replication for its own commits."""

from __future__ import annotations

import psycopg

from labhelpers import incidents
from labhelpers.course.chapters.ch17_client_routing.route_comparison import set_up
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import fail_over, is_acknowledged, make_synchronous, orders, wait_for_health_checks
from tests.lab.advice.quotes import Command, proves

SET_LOCAL = Command("17", "SET LOCAL")
PGBOUNCER_PORT = 6432


@proves(SET_LOCAL)
def test_set_local_does_not_take_the_guarantee_from_the_pools_other_clients(lab: Lab) -> None:
    set_up(lab)
    make_synchronous(lab, strict=True)
    wait_for_health_checks(lab)
    pool = f"host={lab.topology.node('backup').address} port={PGBOUNCER_PORT} user=app password={lab.secret('app')}"
    incidents.inject(lab, "partition", "pg-1", "pg-2,pg-3")

    def is_acknowledged_after(command: str, key: int) -> bool:
        with psycopg.connect(pool) as other_client:
            other_client.execute(f"{command} synchronous_commit = local")
        return is_acknowledged(lab, "pg-1", f"insert into orders values ({key})", pool)

    assert not is_acknowledged_after(SET_LOCAL.text, 1)
    assert is_acknowledged_after("SET", 2)
    assert 2 not in orders(lab, fail_over(lab))  # the control's acknowledged order is lost
