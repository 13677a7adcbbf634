"""A server without Patroni, on port 5433 of a node: the other end of a subscription."""

from __future__ import annotations

from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import ORDERS, REPLICATOR
from tests.support.instance import VERSION
from tests.support.production_cluster import as_postgres
from tests.support.sql import psql

PORT = 5433
CREATE = f"""\
set -e
pg_createcluster {VERSION} shop -p {PORT} -o listen_addresses='*' -o wal_level=logical
echo '{REPLICATOR}' >> /etc/postgresql/{VERSION}/shop/pg_hba.conf
pg_ctlcluster {VERSION} shop start
psql -p {PORT} -c "create user replicator replication password 'rep-pass'" -c 'create database app'
"""


def create_shop(lab: Lab, node: str) -> Lab:
    """Create the server with an empty table ``orders``, and return the lab's view of it."""
    as_postgres(lab, node, CREATE)
    shop = lab.for_instance(f"{VERSION}-shop", PORT)
    psql(shop, node, ORDERS)
    return shop


def shop_conninfo(node: str) -> str:
    return f"host={node} port={PORT} dbname=app user=replicator password=rep-pass"


def subscribe_to_shop(lab: Lab, node: str) -> Lab:
    """Create the server, and on ``pg-1`` the subscription ``shop`` to its orders. Return the lab's view of it."""
    shop = create_shop(lab, node)
    psql(shop, node, "grant select on orders to replicator; create publication shop for all tables")
    publisher = shop_conninfo(node)
    psql(lab, "pg-1", f"create subscription shop connection '{publisher}' publication shop with (copy_data = off)")
    return shop
