"""SQL on a node, through its Unix socket."""

from __future__ import annotations

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.support.instance import BIN


def psql(lab: Lab, node: str, query: str) -> str:
    """Run SQL as ``postgres`` in the database ``app`` of the lab's instance, and return the unaligned output."""
    command = f"{BIN}/psql -XAtq -v ON_ERROR_STOP=1 -p {lab.topology.port} -d app"
    return lab.nodes[node].run(command, user="postgres", input=query).stdout.strip()


def wait_for_sql(lab: Lab, node: str, condition: str) -> None:
    """Wait until ``select CONDITION`` is true on a node, whose PostgreSQL may be restarting."""
    command = f"{BIN}/psql -XAtq -p {lab.topology.port} -d app"
    wait_until(
        lambda: lab.nodes[node].try_run(command, user="postgres", input=f"select {condition}").stdout.strip() == "t",
        goal=f"{condition} on {node}",
        timeout=90,
        every=0.5,
    )
