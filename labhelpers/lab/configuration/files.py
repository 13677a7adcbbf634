"""Reads the configuration files on the nodes, and the dynamic configuration."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import msgspec

from labhelpers.common.errors import EtcdUnreachableError, LabError, failure_reason
from labhelpers.common.i18n import tr
from labhelpers.lab.configuration.lines import Line, split_lines
from labhelpers.lab.lab import Lab

TIMEOUT_SECONDS = 10.0
LARGEST_OUTPUT_BYTES = 1 << 20

_CONTENTS = """
/etc/patroni/{*.yml,env.conf} /etc/default/etcd /etc/hosts /etc/pgbackrest.conf /etc/pgbackrest/{,conf.d/}*.conf
/etc/postgresql/$instance/{,conf.d/}*.conf $data/postgresql.auto.conf
/etc/haproxy/haproxy.cfg /etc/pgbouncer/pgbouncer.ini
/{etc,run,usr/lib}/systemd/system/{patroni,etcd,postgresql}*.service{,.d/*.conf}
"""
_OWNERS = """
/etc/patroni{,/*,/*/*} /etc/postgresql/$instance{,/conf.d} /etc/pgbackrest /etc/ssl/private{,/*}
/var/lib/postgresql{,/*,/.ssh,/.ssh/*} $data{,/*,/global/pg_control} /run/postgresql /var/log/postgresql{,/*.log}
/var/lib/etcd{,/*,/*/member{,/*,/snap/db,/wal/*.wal}}
/var/lib/pgbackrest{,/*,/*/*,/*/*/*.info} /{tmp,var/log,var/spool}/pgbackrest
"""
"""Of these paths, only the owner and the mode are read."""
_READER = """\
import grp, json, os, pwd, sys
users, groups = ({entry[2]: entry[0] for entry in table} for table in (pwd.getpwall(), grp.getgrall()))
files, contents = {}, sys.argv[1:sys.argv.index("--")]
for path in filter(os.path.exists, sys.argv[1:]):
    status, text = os.stat(path), None
    if path in contents and os.path.isfile(path):
        text = open(path, "rb").read(1 << 17).decode(errors="replace")
    elif path in contents:
        text = "-> " + os.path.realpath(path)  # a masked unit
    user, group = users.get(status.st_uid, status.st_uid), groups.get(status.st_gid, status.st_gid)
    files[path] = f"{user}:{group} {status.st_mode & 0o7777:o}", status.st_ctime, text
json.dump(files, sys.stdout)
"""
_RECOVERY_SETTING = re.compile(r"primary_(conninfo|slot_name)|recovery_(target|min|end)|(restore|archive_cleanup)_comm")
"""The settings that Patroni adds to postgresql.conf, or removes from it, when a member's role changes."""


@dataclass(frozen=True, slots=True)
class File:
    """A file or directory on a node.

    Attributes:
        permissions: Its owner, group and mode, such as ``postgres:postgres 700``.
        changed_at: The time of its last change, in seconds since 1970.
        lines: Its content; None if that is not compared.
    """

    permissions: str
    changed_at: float
    lines: tuple[Line, ...] | None


def read_files(lab: Lab, nodes: Sequence[str], salt: str) -> tuple[dict[str, dict[str, File]], dict[str, str]]:
    """Read the configuration files of several nodes in parallel.

    Returns:
        The files by node and path, and the error of each node that could not be read.
    """
    topology = lab.topology
    paths = " ".join(f"{_CONTENTS} -- {_OWNERS}".split())
    script = (
        f"set -o pipefail; instance={topology.postgres_version}/{topology.instance_name} "
        f"data={topology.data_directory}\npython3 -BISc '{_READER}' {paths} | head -c {LARGEST_OUTPUT_BYTES}"
    )
    files, errors = {}, {}
    for result in lab.nodes.try_run(nodes, script, timeout=TIMEOUT_SECONDS):
        try:
            entries = msgspec.json.decode(result.stdout, type=dict[str, tuple[str, float, str | None]])
        except msgspec.DecodeError as error:
            errors[result.node] = failure_reason(result) if result.failed else str(error)
        else:
            files[result.node] = {
                path: File(permissions, changed_at, None if text is None else _lines(path, text, salt))
                for path, (permissions, changed_at, text) in entries.items()
            }
    return files, errors


def _lines(path: str, text: str, salt: str) -> tuple[Line, ...]:
    is_patronis = path.endswith("/postgresql.conf")
    return tuple(line for line in split_lines(text, salt) if not (is_patronis and _RECOVERY_SETTING.match(line.text)))


def read_dynamic_configuration(lab: Lab, nodes: Sequence[str], salt: str) -> tuple[Line, ...]:
    """Read the dynamic configuration in etcd, which also works if no Patroni runs.

    Args:
        nodes: The nodes that answer. The etcd nodes among them are queried in turn.

    Returns:
        A line for each value, such as ``postgresql.use_slots: true``; none if there is no dynamic configuration.

    Raises:
        LabError: No etcd member serves the read, or the value is not JSON.
    """
    reason = tr("no answer")
    for node in (node for node in lab.topology.etcd if node in nodes):
        try:
            document = json.loads(lab.etcd.get(lab.etcd.patroni_key("config"), via=node) or "{}")
            return split_lines("\n".join(_flattened("", document)), salt)
        except EtcdUnreachableError as error:
            reason = f"etcd: {error.reason}"
        except (ValueError, RecursionError) as error:
            reason = f"JSON: {error}"
    raise LabError(reason)


def _flattened(name: str, value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for key in sorted(value):
            yield from _flattened(f"{name}.{key}".removeprefix("."), value[key])
    elif isinstance(value, list):
        for item in value:
            yield from _flattened(name, item)
    elif value is not None:
        yield f"{name}: {json.dumps(value)}"
