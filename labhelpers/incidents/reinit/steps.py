"""The steps of rebuilding a member: check that a new copy can be made, keep the old data, and start without it.

Patroni is stopped while the data directory is copied and emptied. Its REST API's ``reinitialize`` is not used: with
``force`` it does not wait for a task that has been scheduled but has not begun, such as a restart of PostgreSQL.
"""

from __future__ import annotations

import json
import shlex
from datetime import UTC, datetime
from importlib.resources import files
from urllib.parse import urlsplit

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.incidents.reinit import old_data
from labhelpers.lab.cluster import Member
from labhelpers.lab.diagnosis.remedies import connection_remedy
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology

COPY_SECONDS = 120.0
"""The timeout for reading or copying all data of a member."""
# Read at the import, because the clone may be moved or deleted during an incident.
_CHECK = files(__package__).joinpath("precheck.py").read_text(encoding="utf-8")
_OLD_DATA = files(__package__).joinpath("old_data.py").read_text(encoding="utf-8")
_KEEP = """\
set -e
pg_ctl() {{ runuser -u postgres -- /usr/lib/postgresql/{version}/bin/pg_ctl -s -D {data} "$@"; }}
cd /
if pgrep -lx 'pg_rewind|pg_basebackup|pg_clonecluster' >&2; then exit 1; fi
systemctl stop {unit}
pg_ctl stop -m fast -t 10 || pg_ctl stop -m immediate -t 10 || true  # Patroni has usually stopped it
if pg_ctl status >&2; then exit 1; fi
cp -aLT --reflink=auto {data} {kept} || {{ rm -rf {kept}; exit 1; }}
[ ! -d {configuration} ] || cp -aT {configuration} {kept}/configuration
{mark}
"""
"""Copies the data with its tablespaces and WAL, and the configuration, which Debian's replica method also removes."""
_DISCARD = """\
set -e
trap '' HUP INT PIPE TERM  # Patroni neither starts nor replaces a data directory that is half empty
shopt -s nullglob
for directory in {data}/pg_tblspc/* {data}/pg_wal {data}; do
  [ ! -d "$directory" ] || find -H "$directory" -mindepth 1 -delete
done
"""
"""Empties the data directory, and the tablespaces and the WAL directory that it links to."""


class CopyImpossibleError(LabError):
    """A member can't be copied from the leader now. The message is the reason.

    Attributes:
        remedy: What to correct; may be empty.
    """

    def __init__(self, reason: str, remedy: str = "") -> None:
        self.remedy = remedy
        super().__init__(reason)


def patroni_can_repair(lab: Lab, nodes: Nodes, node: str) -> bool:
    """Return whether a member's Patroni could rewind or reinitialize it by itself; True also if that is unknown.

    Raises:
        LabError: Patroni or etcd does not answer.
    """
    leader = lab.patroni.cluster(node).leader
    return leader is None or not _precheck(lab, nodes, node, leader, "rewind").stdout.startswith("rewind ")


def check_new_copy(lab: Lab, nodes: Nodes, node: str, *, with_backup: bool) -> None:
    """Check the connection, the credentials, the replica creation method and the space for a new copy of a member.

    Args:
        node: The node of the member to rebuild. Its Patroni may be stopped.
        with_backup: True to take a trial backup; False to check the room for keeping the old data instead.

    Raises:
        CopyImpossibleError: A copy would fail, or the check itself did.
        LabError: Patroni or etcd does not answer.
    """
    topology, cluster = lab.topology, lab.patroni.cluster()
    if cluster.leader is None or cluster.leader.node == node:
        raise CopyImpossibleError(tr("there is no leader"))
    others = [member for member in cluster.replicas if member.node != node and member.runs]
    # Patroni picks one of the members with the tag clonefrom at random, and otherwise the leader.
    for source in [member for member in others if member.tags.get("clonefrom")] or [cluster.leader]:
        result = _precheck(lab, nodes, node, source, "backup" if with_backup else "connection")
        if result.ok:
            continue
        kind, _, details = result.stdout.strip().partition(" ")
        if kind == "connection":
            raise CopyImpossibleError(details, connection_remedy(details, source.name, topology))
        if kind == "space":
            reason = tr("{size} of disk space are missing", size=bytes_text(int(details)))
            raise CopyImpossibleError(reason, tr("free disk space (df -h)"))
        if kind == "method":
            reason = tr("none of its replica creation methods is known to work ({methods})", methods=details)
            remedy = tr(
                "add basebackup to create_replica_methods in {file}, then: systemctl reload {unit}",
                file=topology.patroni_config,
                unit=topology.patroni_unit,
            )
            raise CopyImpossibleError(reason, remedy)
        raise CopyImpossibleError(_last_error(result))


def _precheck(lab: Lab, nodes: Nodes, node: str, source: Member, subject: str) -> CommandResult:
    dynamic = json.dumps(lab.patroni.config(source.node).get("postgresql") or {})
    url = json.loads(lab.etcd.get(lab.etcd.patroni_key(f"members/{source.name}")) or "{}").get("conn_url", "")
    command = _python(_CHECK, subject, lab.topology.patroni_config, urlsplit(url).netloc, dynamic)
    [result] = nodes.try_run([node], f"cd /; {command}", user="postgres", timeout=COPY_SECONDS)
    return result


def keep_old_data(topology: Topology, nodes: Nodes, node: str) -> str:
    """Stop a member's Patroni and PostgreSQL, and copy its data to a new directory beside the data directory.

    Returns:
        The path of the copy on the node.

    Raises:
        CopyImpossibleError: Patroni is rewinding or copying the member, PostgreSQL does not stop, or the copy failed.
    """
    data, version = topology.data_directory, topology.postgres_version
    kept = old_data.copy_of(data, f"{datetime.now(UTC):%Y%m%d-%H%M%S}")
    script = _KEEP.format(
        unit=topology.patroni_unit,
        version=version,
        data=data,
        kept=kept,
        configuration=f"/etc/postgresql/{version}/{topology.instance_name}",
        mark=_python(_OLD_DATA, "mark", kept),
    )
    [result] = nodes.try_run([node], script, timeout=COPY_SECONDS)
    if not result.ok:
        raise CopyImpossibleError(tr("its old data could not be kept ({reason})", reason=_last_error(result)))
    return kept


def discard_data(topology: Topology, nodes: Nodes, node: str) -> list[str]:
    """Empty a stopped member's data directory, and remove the older copies of it that nobody has touched.

    Returns:
        The paths of the copies that were removed.

    Raises:
        CopyImpossibleError: Something could not be removed.
    """
    script = _DISCARD.format(data=topology.data_directory) + _python(_OLD_DATA, "prune", topology.data_directory)
    [result] = nodes.try_run([node], script, timeout=COPY_SECONDS)
    if not result.ok:
        raise CopyImpossibleError(_last_error(result))
    return result.stdout.split()


def _python(program: str, *arguments: str) -> str:
    return shlex.join(["python3", "-I", "-c", program, *arguments])


def _last_error(result: CommandResult) -> str:
    return result.error or result.stderr.strip().rpartition("\n")[2]
