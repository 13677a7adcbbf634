"""Gives the remedy for the reason why a replica can't connect to the leader.

The messages are those of libpq and of the server in PostgreSQL 17.
"""

from __future__ import annotations

import re

from labhelpers.common.i18n import LazyText
from labhelpers.common.tls_errors import tls_remedy
from labhelpers.lab.nodes.topology import Topology

_REMEDIES = {
    "pg_hba.conf": LazyText(
        "allow this node's replication connection in postgresql.pg_hba (patronictl edit-config {scope}); a hostssl "
        "line also needs an sslmode other than disable"
    ),
    "authentication failed|no password supplied|role .* does not exist": LazyText(
        "compare postgresql.authentication.replication in {file} with the role on {leader}, then: systemctl reload "
        "{unit}"
    ),
    "not permitted to log in|permission denied to start WAL sender": LazyText(
        "on {leader}, give the replication role its rights back: ALTER ROLE … LOGIN REPLICATION"
    ),
    "max_wal_senders": LazyText(
        "on {leader}, end a connection of pg_stat_replication, or raise max_wal_senders (patronictl edit-config "
        "{scope})"
    ),
    "the database system is": LazyText("wait until PostgreSQL on {leader} accepts connections"),
    "timed out|timeout expired|No route to host|Network is unreachable": LazyText(
        "check the network and the firewall between this node and {leader} (nft list ruleset), and "
        "postgresql.connect_address in {file} there"
    ),
    "Connection refused|could not translate host name": LazyText(
        "on {leader}, compare postgresql.connect_address in {file} with the port on which PostgreSQL listens: ss -ltn"
    ),
}


def connection_remedy(message: str, leader: str, topology: Topology) -> str:
    """Return the remedy for a failed replication connection, in the user's language.

    Returns:
        The remedy; empty if the reason is not a known one.
    """
    names = {"leader": leader, "file": topology.patroni_config, "unit": topology.patroni_unit, "scope": topology.scope}
    remedies = (remedy.translate(**names) for pattern, remedy in _REMEDIES.items() if re.search(pattern, message))
    return tls_remedy(message) or next(remedies, "")
