"""Chapter 05: a switchover while one replica has silently stopped receiving WAL."""

from __future__ import annotations

import pytest

from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import orders, place
from tests.lab.advice.quotes import Sentence, proves
from tests.support.instance import SCOPE
from tests.support.production_cluster import as_postgres
from tests.support.sql import wait_for_sql

DISCONNECTED = Sentence("05", "A switchover to a disconnected replica can lose commits.")
ORDERS = set(range(200))
DROP_WAL = "nft 'table ip wal { chain input { type filter hook input priority 0; tcp sport 5432 drop; }; }'"


@proves(DISCONNECTED)
@pytest.mark.parametrize(("candidate", "kept"), [("pg-2", ORDERS), ("pg-3", set())], ids=["advice", "control"])
def test_the_orders_survive_only_if_the_candidate_is_connected(lab: Lab, candidate: str, kept: set[int]) -> None:
    lab.patroni.patch_config({"postgresql": {"parameters": {"wal_sender_timeout": "15s"}}})  # the shutdown waits for it
    wait_for_sql(lab, "pg-1", "current_setting('wal_sender_timeout') = '15s'")
    lab.nodes["pg-3"].run(DROP_WAL)
    place(lab, "pg-1", ORDERS)
    assert all(member.state == "streaming" for member in lab.patroni.cluster().replicas)

    as_postgres(lab, "pg-1", f"patronictl switchover {SCOPE} --candidate {candidate} --force")

    wait_for_sql(lab, candidate, "not pg_is_in_recovery()")
    assert orders(lab, candidate) == kept
