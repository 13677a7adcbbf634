"""SQL on a node, through its Unix socket."""

from __future__ import annotations

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.support.instance import BIN


def psql(lab: Lab, node: str, query: str) -> str:
    """Run SQL as ``postgres`` in the database ``app`` of the lab's instance, and return the unaligned output."""
    command = f"{BIN}/psql -XAtq -v ON_ERROR_STOP=1 -p {lab.topology.port} -d app"
    return lab.nodes[node].run(command, user="postgres", input=query).stdout.strip()


def try_psql(lab: Lab, node: str, query: str) -> str:
    """Like ``psql``, for a node whose PostgreSQL may be restarting: the output is then empty."""
    command = f"{BIN}/psql -XAtq -p {lab.topology.port} -d app"
    return lab.nodes[node].try_run(command, user="postgres", input=query).stdout.strip()


def wait_for_sql(lab: Lab, node: str, condition: str) -> None:
    """Wait until ``select CONDITION`` is true on a node."""
    goal = f"{condition} on {node}"
    wait_until(lambda: try_psql(lab, node, f"select {condition}") == "t", goal=goal, timeout=90, every=0.5)
