"""Names the cause and the remedy when a client can't connect to the leader, or can't commit there."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

import msgspec

from labhelpers.common.i18n import LazyText, in_seconds, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.clients.commit_probe import APPLICATION_NAME
from labhelpers.lab.clients.postgres import CLIENT_DATABASE, CLIENT_ROLE
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.ssh import Node
from labhelpers.lab.nodes.topology import Topology

_NO_SLOT = "too many|connection slots"
_REFUSALS = {
    r"pg_hba\.conf": LazyText(
        "in postgresql.pg_hba (patronictl edit-config {scope}), put this before any line that rejects it: "
        "host app app {subnet} scram-sha-256. If it is there already, correct the node's pg_hba.conf, and reload"
    ),
    _NO_SLOT: LazyText(
        "end idle sessions (pg_stat_activity, pg_terminate_backend), or raise max_connections or the CONNECTION LIMIT "
        "of the role or database"
    ),
    "password authentication failed": LazyText("give the role app the lab's password again; this shows how: {check}"),
    "No space left": LazyText("free disk space (df -h)"),
    '(role|database) "': LazyText(
        "in psql, see whether the role app may log in to the database app: \\du app, \\l app"
    ),
}
"""The remedy for each of PostgreSQL's reasons to refuse a connection."""
_NO_SLOT_FOR_SUPERUSER = LazyText(
    "postgres can't connect either. On the node, list the sessions with ps -u postgres -o pid,args, stop the client "
    "that opens them, and end idle ones with kill PID. Do not use kill -9, which restarts the whole server"
)
_OTHER_REFUSAL = LazyText("correct the cause of this error")
_EVERY_ADDRESS = {"*", "0.0.0.0"}


def client_problem(kind: str, node: str, text: str, remedy: str, *, is_permanent: bool = True) -> Problem:
    """Describe a reason why the test commit fails.

    Args:
        text: The cause, in the user's language.
        is_permanent: Whether waiting does not repair it.
    """
    return Problem(kind, node, text, remedy=remedy, is_permanent=is_permanent, affects_clients=True)


def why_port_is_closed(node: str, error: OSError, state: ServerState | None, topology: Topology) -> Problem:
    """Explain why no TCP connection to the leader's PostgreSQL can be made.

    Args:
        state: The server's state, or None if it can't be queried on the node either.
    """
    reason = error.strerror or tr("no answer")
    text = tr("clients can't connect to the leader's port {port} ({reason})", port=topology.port, reason=reason)
    if state is None:
        text += tr(", and its PostgreSQL can't be queried on the node either")
        remedy = f"df -h; journalctl -u {topology.patroni_unit} -n 20"
        return client_problem("leader-down", node, text, remedy, is_permanent=False)
    addresses = {address.strip() for address in state.listen_addresses.split(",")}
    if addresses.isdisjoint({*_EVERY_ADDRESS, node, topology.node(node).address}):
        text += tr(", because listen_addresses is {addresses!r}", addresses=state.listen_addresses)
        remedy = tr(
            "correct postgresql.listen in {file}, then: systemctl restart {unit}",
            file=topology.patroni_config,
            unit=topology.patroni_unit,
        )
        return replace(client_problem("not-listening", node, text, remedy), starts="patroni")
    text += tr(", although PostgreSQL runs: a firewall or a route blocks new connections")
    remedy = tr("on {node}, find the rule and delete it: nft -a list ruleset; ip route", node=node)
    return client_problem("port-blocked", node, text, remedy)


def why_client_is_refused(node: str, error: str, state: ServerState | None, topology: Topology) -> Problem:
    """Explain why the leader's PostgreSQL refuses the application's connection.

    Args:
        state: The server's state, or None if it can't be queried on the node either.
    """
    if "timeout expired" in error:
        text = tr("the leader's port is open, but the application's login does not complete in time")
        remedy = tr("see what the sessions wait for (wait_event in pg_stat_activity), and check the disk: df -h")
        return client_problem("connection-hangs", node, text, remedy, is_permanent=False)
    reason = error.rpartition("FATAL: ")[2].partition(" Multiple connection attempts")[0].strip()
    advice = next((advice for pattern, advice in _REFUSALS.items() if re.search(pattern, reason)), _OTHER_REFUSAL)
    if state is None and advice is _REFUSALS[_NO_SLOT]:
        advice = _NO_SLOT_FOR_SUPERUSER
    check = command_hint("check 04 --solution", topology.lab)
    remedy = advice.translate(scope=topology.scope, subnet=topology.subnet, check=check)
    text = tr("the leader refuses the application's connections ({reason})", reason=reason)
    if "the database system is" in reason:  # starting up, shutting down, or in crash recovery
        remedy = f"journalctl -u {topology.patroni_unit} -n 20"
        return client_problem("leader-down", node, text, remedy, is_permanent=False)
    return client_problem("client-refused", node, text, remedy)


def why_still_in_recovery(node: str, state: ServerState, topology: Topology) -> Problem:
    """Explain why the holder of the leader key has not been promoted."""
    text = tr("it holds the leader key, but its PostgreSQL is still in recovery and accepts no writes")
    remedy = tr("if this lasts, see what the promotion waits for: journalctl -u {unit}", unit=topology.patroni_unit)
    if state.startup_wait == "RestoreCommand":
        text += tr(": the promotion waits for restore_command ({command})", command=state.restore_command)
        remedy = tr("make the archive reachable, or correct restore_command and end the running one")
    return client_problem("leader-in-recovery", node, text, remedy, is_permanent=False)


def why_read_only(node: str, source: str) -> Problem:
    """Explain why the application's transactions on a primary are read-only.

    Args:
        source: The ``source`` of ``default_transaction_read_only`` in ``pg_settings``, in the application's session.
    """
    owner = {"user": "role app", "database": "database app", "database user": "role app in database app"}
    if scope := (owner | {"global": "role all"}).get(source):
        remedy = f"psql -c 'alter {scope} reset default_transaction_read_only'"
    else:
        remedy = tr(
            "remove it where pg_file_settings shows it (ALTER SYSTEM RESET, or patronictl edit-config), and reload"
        )
    text = tr("clients can't write, because default_transaction_read_only is on")
    return client_problem("read-only", node, text, remedy)


def why_commit_waits(node: str, state: ServerState, settings: Settings, timeout: float, topology: Topology) -> Problem:
    """Explain why the test commit did not return.

    Args:
        timeout: Seconds after which the commit was cancelled.
    """
    text = tr("a test commit did not return within {timeout}", timeout=in_seconds(timeout))
    if not state.standby_names:
        remedy = tr("see what the sessions wait for (wait_event in pg_stat_activity), and check the disk: df -h")
        return client_problem("commit-hangs", node, text, remedy, is_permanent=False)
    text += tr(": commits wait for a standby (synchronous_standby_names = {names!r})", names=state.standby_names)
    is_altered = (state.standby_names_file or "").endswith("postgresql.auto.conf")
    if is_altered:
        remedy = "psql -c 'alter system reset synchronous_standby_names' -c 'select pg_reload_conf()'"
    elif settings.synchronous == "off":
        remedy = tr("bring that standby back, or remove synchronous_standby_names from postgresql.parameters")
    else:
        remedy = tr(
            "Patroni replaces a lost standby, but keeps a slow one. If another replica is healthy, set the tag "
            "nosync: true in {file} on the slow one until it is repaired, and run there: systemctl reload {unit}",
            file=topology.patroni_config,
            unit=topology.patroni_unit,
        )
        if settings.strict:
            remedy += tr(". If none is, bring one back: with synchronous_mode_strict, the leader does not commit alone")
    return client_problem("commits-wait", node, text, remedy, is_permanent=is_altered or settings.synchronous == "off")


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

    Returns:
        The state, or None if the node or its PostgreSQL does not answer.
    """
    result = node.try_run(f"psql -p {topology.port} -XAtq", user="postgres", input=_QUERY, timeout=TIMEOUT_SECONDS)
    try:
        return msgspec.json.decode(result.stdout, type=ServerState)
    except msgspec.DecodeError:
        return None
