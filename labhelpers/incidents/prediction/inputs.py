"""Reads on the nodes what a prediction needs and Patroni's list of members does not report."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import msgspec

from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.allowlist import section
from labhelpers.incidents.prediction.unmodelled import PARAMETERS, MemberDetails
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.transport import yaml_document
from labhelpers.lab.diagnosis.pending_restart import PENDING_PARAMETERS
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology

QUERY_SECONDS = 2
READ_SECONDS = 4.0

_SEPARATOR = "--- configuration file ---"
_QUERY = f"""\
select jsonb_build_object(
  'parameters', (
    select jsonb_object_agg(name, setting) from pg_settings where name = any('{{{",".join(PARAMETERS)}}}')),
  'wal_senders', array( -- pg_stat_replication is a join, and does not keep their order
    select application_name from pg_stat_get_wal_senders() with ordinality
    join pg_stat_activity using (pid) order by ordinality),
  'has_pending_restart', exists({PENDING_PARAMETERS}),
  'is_replay_paused', case when pg_is_in_recovery() then pg_is_wal_replay_paused() else false end,
  'is_archiving_behind', not pg_is_in_recovery() and (
    exists(select from pg_stat_archiver where last_failed_time > coalesce(last_archived_time, '-infinity'))
    or exists(select from pg_ls_archive_statusdir()
      where name like '%.ready' and modification < now() - interval '10s')),
  'has_role_setting', exists(
    select from pg_db_role_setting, unnest(setconfig) as item where item ~ '^synchronous_commit=(?!on$)'))"""


def read_member_details(nodes: Nodes, topology: Topology, names: Sequence[str]) -> dict[str, MemberDetails]:
    """Read the details of members, in parallel.

    The configuration file is read as it is on the disk, which may differ from what Patroni has loaded.

    Returns:
        The details by node. What a node does not tell within 4 seconds is empty.
    """
    script = f"""\
cd /
runuser -u postgres -- timeout $(({QUERY_SECONDS} * TIME_FACTOR)) psql -XAtw -p {topology.port} -c {shlex.quote(_QUERY)}
systemctl show -p ExecStop -p ExecStopPost {topology.patroni_unit}
echo '{_SEPARATOR}'
cat {topology.patroni_config}"""
    return {result.node: _parse(result.stdout) for result in nodes.try_run(names, script, timeout=READ_SECONDS)}


def with_versions(details: Mapping[str, MemberDetails], patroni: Patroni) -> dict[str, MemberDetails]:
    """Add the version that each member's REST API reports. After an upgrade, it changes only when Patroni restarts."""

    def add_version(node: str) -> MemberDetails:
        status = patroni.node_status(node) if details[node].config else None
        return replace(details[node], patroni_version=str(section(status, "patroni").get("version") or ""))

    with ThreadPoolExecutor() as pool:
        return dict(zip(details, pool.map(add_version, details), strict=True))


def _parse(output: str) -> MemberDetails:
    head, _, config = output.partition(f"{_SEPARATOR}\n")
    details = MemberDetails()
    with suppress_and_log(msgspec.DecodeError):  # PostgreSQL did not answer: the prediction says so
        details = msgspec.json.decode(head.partition("\n")[0], type=MemberDetails)
    stop_commands = dict.fromkeys(re.findall(r"^(ExecStop\w*)=.", head, re.MULTILINE))
    return replace(details, config=yaml_document(config), stop_commands=tuple(stop_commands))
