"""Chapter 17: the retry of an order whose first attempt was committed without an answer."""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import fail_over, is_acknowledged, make_synchronous, orders
from tests.lab.advice.quotes import Cell, Command, proves
from tests.support.sql import psql

DO_UPDATE = Cell("17", "on conflict (key) do update set key = excluded.key")
COUNT_ATTEMPTS = Command("17", "do update set attempts = orders.attempts + 1 returning attempts")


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


@proves(COUNT_ATTEMPTS)
def test_counting_the_attempts_keeps_a_retry_from_paying_twice(lab: Lab) -> None:
    psql(lab, "pg-1", "alter table orders add attempts int default 1; create table payments (key int)")
    advised = f"""with placed as (insert into orders values (1) on conflict (key) {COUNT_ATTEMPTS.text})
        insert into payments select 1 from placed where attempts = 1"""
    control = f"insert into orders values (2) {DO_UPDATE.text}; insert into payments values (2)"

    for transaction in (advised, advised, control, control):
        psql(lab, "pg-1", transaction)

    assert orders(lab, "pg-1") == {1, 2}
    assert psql(lab, "pg-1", "select key from payments order by key").split() == ["1", "2", "2"]
