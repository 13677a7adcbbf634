"""Chapter 17: the retry of an order whose first attempt was committed only on the leader."""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import fail_over, is_acknowledged, make_synchronous, orders
from tests.lab.advice.quotes import Cell, proves

DO_UPDATE = Cell("17", "on conflict (key) do update set key = excluded.key")


@proves(DO_UPDATE)
def test_a_retry_with_do_update_is_not_acknowledged_before_a_standby_has_the_order(lab: Lab) -> None:
    advised = f"insert into orders values (1) {DO_UPDATE.text}"
    control = "insert into orders values (2) on conflict (key) do nothing"
    make_synchronous(lab, strict=True)
    incidents.inject(lab, "partition", "pg-1", "pg-2,pg-3")
    assert not is_acknowledged(lab, "pg-1", advised)
    assert not is_acknowledged(lab, "pg-1", control)

    assert not is_acknowledged(lab, "pg-1", advised)
    assert is_acknowledged(lab, "pg-1", control)  # so this client stops retrying

    leader = fail_over(lab)
    assert is_acknowledged(lab, leader, advised)
    assert orders(lab, leader) == {1}  # the control's acknowledged order is lost
