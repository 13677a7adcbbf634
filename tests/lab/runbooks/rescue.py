"""What the operator and the application's owner do with the exports of the split-brain runbook."""

from __future__ import annotations

import shlex

from labhelpers.lab.lab import Lab
from tests.support.sql import psql
from tests.support.writing_client import TABLE, WritingClient

RESCUED = "/srv/rescued"


def only_on_orphan(lab: Lab, leader: str, orphan: str, table: str) -> list[list[str]]:
    """Return the rows that the comparison has found missing on the leader."""
    path = shlex.quote(f"{RESCUED}/{orphan}/app.{table}.only-on-orphan")
    return [line.split("\t") for line in lab.nodes[leader].run(f"cat {path}").stdout.splitlines()]


def restore_lost_rows(lab: Lab, client: WritingClient, leader: str, orphan: str) -> None:
    """Assert that the comparison has found every lost commit of the client, and insert those rows again."""
    assert client.lost() <= {int(number) for number, _ in only_on_orphan(lab, leader, orphan, TABLE)}
    psql(lab, leader, f"\\copy {TABLE} from {RESCUED}/{orphan}/app.{TABLE}.only-on-orphan")
    assert not client.lost()
