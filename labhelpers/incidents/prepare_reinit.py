"""The two steps before a member is reinitialized: check that a new copy can be made, and keep the old data."""

from __future__ import annotations

import json
import shlex
from datetime import UTC, datetime
from importlib.resources import files
from urllib.parse import urlsplit

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.lab.diagnosis.replication_connection_remedies import connection_remedy
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes

COPY_SECONDS = 120.0
"""The timeout for reading or copying all data of a member."""
_CHECK = files(__package__).joinpath("reinit_precheck.py").read_text(encoding="utf-8")
"""Read at the import, because the clone may be moved or deleted during an incident."""
_KEEP = """\
set -e
patroni() {{ systemctl kill --kill-whom=main --signal="$1" {unit}; }}
pg_ctl() {{ runuser -u postgres -- /usr/lib/postgresql/{version}/bin/pg_ctl -s -D {data} "$@"; }}
cd /
trap 'patroni CONT' EXIT
patroni STOP
if pgrep -lx 'pg_rewind|pg_basebackup' >&2; then exit 1; fi
pg_ctl stop -m fast -t 10 || pg_ctl stop -m immediate -t 10 || true  # it may be down already
if pg_ctl status >&2; then exit 1; fi
cp -aLT --reflink=auto {data} {kept} || {{ rm -rf {kept}; exit 1; }}
[ ! -d {configuration} ] || cp -aT {configuration} {kept}/configuration
"""
"""Copies the data with its tablespaces and WAL, and the configuration, which Debian's replica method also removes.

Patroni is suspended meanwhile, or it would start PostgreSQL again."""


class CopyImpossibleError(LabError):
    """A member can't be copied from the leader now. The message is the reason.

    Attributes:
        remedy: What to correct; may be empty.
    """

    def __init__(self, reason: str, remedy: str = "") -> None:
        self.remedy = remedy
        super().__init__(reason)


def check_new_copy(lab: Lab, nodes: Nodes, node: str, *, with_backup: bool) -> None:
    """Check the connection, the credentials, the replica creation method and the space for a new copy of a member.

    Args:
        lab: The member's lab.
        nodes: Runs the check on the node.
        node: The node of the member to rebuild.
        with_backup: True to take a trial backup; False to check the room for keeping the old data instead.

    Raises:
        CopyImpossibleError: A copy would fail, or the check itself did.
        LabError: Patroni or etcd does not answer.
    """
    topology, cluster = lab.topology, lab.patroni.cluster(node)
    if cluster.leader is None or cluster.leader.node == node:
        raise CopyImpossibleError(tr("there is no leader"))
    dynamic = json.dumps(lab.patroni.config(node).get("postgresql") or {})
    others = [member for member in cluster.replicas if member.node != node and member.runs]
    # Patroni picks one of the members with the tag clonefrom at random, and otherwise the leader.
    for source in [member for member in others if member.tags.get("clonefrom")] or [cluster.leader]:
        url = json.loads(lab.etcd.get(lab.etcd.patroni_key(f"members/{source.name}")) or "{}").get("conn_url", "")
        address = urlsplit(url).netloc
        arguments = [topology.patroni_config, address, dynamic, *(["--backup"] if with_backup else [])]
        command = "cd /; " + shlex.join(["python3", "-c", _CHECK, *arguments])
        [result] = nodes.try_run([node], command, user="postgres", timeout=COPY_SECONDS)
        if result.ok:
            continue
        kind, _, details = result.stdout.strip().partition(" ")
        if kind == "connection":
            raise CopyImpossibleError(details, connection_remedy(details, source.name, topology))
        if kind == "space":
            reason = tr("{size} of disk space are missing", size=bytes_text(int(details)))
            raise CopyImpossibleError(reason, tr("free some room (df -h)"))
        if kind == "method":
            reason = tr("none of its replica creation methods is known to work ({methods})", methods=details)
            remedy = tr(
                "add basebackup to create_replica_methods in {file}, then: systemctl reload {unit}",
                file=topology.patroni_config,
                unit=topology.patroni_unit,
            )
            raise CopyImpossibleError(reason, remedy)
        if kind == "reload":
            reason = tr("its Patroni uses another replication password than its file has")
            raise CopyImpossibleError(reason, f"systemctl reload {topology.patroni_unit}")
        raise CopyImpossibleError(_last_error(result))


def keep_old_data(lab: Lab, nodes: Nodes, node: str) -> str:
    """Stop a member's PostgreSQL, and copy its data to a new directory beside the data directory.

    Args:
        lab: The member's lab.
        nodes: Runs the commands on the node.
        node: The node of the member to rebuild.

    Returns:
        The path of the copy on the node. Nothing ever removes it.

    Raises:
        CopyImpossibleError: Patroni is rewinding or copying the member, PostgreSQL does not stop, or the copy failed.
    """
    topology = lab.topology
    data, version = topology.data_directory, topology.postgres_version
    kept = f"{data}.diverged-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    configuration = f"/etc/postgresql/{version}/{topology.instance_name}"
    script = _KEEP.format(
        unit=topology.patroni_unit, version=version, data=data, kept=kept, configuration=configuration
    )
    [result] = nodes.try_run([node], script, timeout=COPY_SECONDS)
    if not result.ok:
        raise CopyImpossibleError(tr("its old data could not be kept ({reason})", reason=_last_error(result)))
    return kept


def _last_error(result: CommandResult) -> str:
    return result.error or result.stderr.strip().rpartition("\n")[2]
