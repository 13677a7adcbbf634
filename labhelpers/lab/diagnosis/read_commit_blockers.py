"""Reads, as a superuser on a node, the state of PostgreSQL that explains a failed test commit."""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from labhelpers.lab.clients.commit_probe import APPLICATION_NAME
from labhelpers.lab.clients.postgres import CLIENT_DATABASE, CLIENT_ROLE
from labhelpers.lab.nodes.ssh import Node
from labhelpers.lab.nodes.topology import Topology

TIMEOUT_SECONDS = 5.0

# It also ends a test commit that still waits, because its cancellation failed or its process was killed.
_QUERY = f"""\
select row_to_json(state) from (select
  pg_is_in_recovery() as in_recovery,
  (select wait_event from pg_stat_activity where backend_type = 'startup') as startup_wait,
  to_regrole('{CLIENT_ROLE}') is not null
    or exists (select from pg_database where datname = '{CLIENT_DATABASE}') as has_client,
  current_setting('listen_addresses') as listen_addresses,
  current_setting('restore_command') as restore_command,
  current_setting('recovery_min_apply_delay') as apply_delay,
  current_setting('synchronous_standby_names') as standby_names,
  (select sourcefile from pg_settings where name = 'synchronous_standby_names') as standby_names_file,
  (select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = '{APPLICATION_NAME}'
    and wait_event = 'SyncRep' and query_start < now() - interval '2 s') as terminated
) as state"""


@dataclass(frozen=True, slots=True)
class ServerState:
    """Settings and activity of one PostgreSQL server.

    Attributes:
        in_recovery: Whether it is in recovery.
        startup_wait: The wait event of its startup process, such as ``RestoreCommand``; None if there is none.
        has_client: Whether the application's role or database exists. Chapter 04 creates them.
        listen_addresses: The setting of that name.
        restore_command: The setting of that name.
        apply_delay: The setting ``recovery_min_apply_delay``, with its unit unless it is ``0``.
        standby_names: The setting ``synchronous_standby_names``.
        standby_names_file: The path of the file that sets it; None if none does.
    """

    in_recovery: bool = False
    startup_wait: str | None = None
    has_client: bool = True
    listen_addresses: str = "*"
    restore_command: str = ""
    apply_delay: str = "0"
    standby_names: str = ""
    standby_names_file: str | None = None


def read_server_state(node: Node, topology: Topology) -> ServerState | None:
    """Query a node's PostgreSQL through its Unix socket.

    Args:
        node: A PostgreSQL node.
        topology: The topology that has the instance's port.

    Returns:
        The state, or None if the node or its PostgreSQL does not answer.
    """
    result = node.try_run(f"psql -p {topology.port} -XAtq", user="postgres", input=_QUERY, timeout=TIMEOUT_SECONDS)
    try:
        return msgspec.json.decode(result.stdout, type=ServerState)
    except msgspec.DecodeError:
        return None
