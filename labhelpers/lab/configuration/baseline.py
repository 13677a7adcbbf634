"""Stores the baseline, which is the configuration of the last working cluster, and compares the lab with it."""

from __future__ import annotations

import math
import os
import re
import secrets
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from operator import itemgetter

from labhelpers.common.errors import LabError, printable
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.output_buffer import shortened
from labhelpers.common.state_files import try_read, write
from labhelpers.lab.configuration.files import File, read_dynamic_configuration, read_files
from labhelpers.lab.configuration.lines import Line, differences
from labhelpers.lab.lab import Lab

LONGEST_CHANGE = 700
MOST_LINES_OF_NEW_FILE = 3
_SYNCHRONOUS_MODE = re.compile(r'synchronous_mode: "?(true|on|yes|1|quorum)', re.IGNORECASE)
_WRITTEN_BY_PATRONI = ("/postgresql.conf", "/pg_hba.conf", "/pg_ident.conf")
_CREATED_WITH_A_COPY = ("/etc/postgresql/", "/var/log/postgresql/")
"""Debian's replica method creates these again, with the group and the umask of Patroni's process."""
_OF_GROUP_AND_OTHERS = re.compile(r":\S+|..$")


@dataclass(frozen=True, slots=True)
class Baseline:
    """The configuration of a working cluster.

    Attributes:
        recorded_at: The time of the reading, in seconds since 1970.
        salt: The salt for the digests of secrets.
        dynamic: The dynamic configuration.
        files: The files, by node and path.
        snapshot: The id of the snapshot that the lab had just been put at, if any.
    """

    recorded_at: float
    salt: str
    dynamic: tuple[Line, ...]
    files: dict[str, dict[str, File]]
    snapshot: str = ""


def record_baseline(lab: Lab, snapshot: str = "") -> None:
    """Make the present configuration the baseline. The previous one stays if anything can't be read or written.

    Call this only after all nodes have started with it: a running service does not show a mistake in its files.
    """
    salt, nodes = secrets.token_hex(16), lab.topology.names
    with suppress_and_log(LabError, OSError):  # the goto has succeeded nevertheless
        files, errors = read_files(lab, nodes, salt)
        if errors:
            raise LabError(str(errors))
        baseline = Baseline(time.time(), salt, read_dynamic_configuration(lab, nodes, salt), files, snapshot)
        write(lab.paths.baseline, baseline, mode=0o600, owner=lab.paths.root.stat() if os.geteuid() == 0 else None)


def read_baseline(lab: Lab) -> Baseline | None:
    """Return the lab's baseline, or None if it has none."""
    return try_read(lab.paths.baseline, Baseline)


def changes_since(lab: Lab, baseline: Baseline) -> tuple[list[str], list[str]]:
    """Compare the running nodes and the dynamic configuration with a baseline.

    Returns:
        A line for each change, and a line for each part that could not be read.
    """
    running = [node for node in lab.topology.names if lab.containers.state(node) == "running"]
    files, errors = read_files(lab, running, baseline.salt)
    place, dynamic = tr("dynamic configuration"), baseline.dynamic
    try:
        dynamic = read_dynamic_configuration(lab, list(files), baseline.salt)
    except LabError as error:
        errors[place] = str(error)
    changes = [f"{place}: {text}" for text in differences(baseline.dynamic, dynamic)]
    is_synchronous = any(_SYNCHRONOUS_MODE.match(line.text) for line in (*baseline.dynamic, *dynamic))
    changes += _file_changes(baseline.files, files, is_synchronous)
    failures = [tr("Not compared: {place} ({reason})", place=name, reason=reason) for name, reason in errors.items()]
    return list(map(_one_line, changes)), list(map(_one_line, failures))


def _one_line(text: str) -> str:
    return shortened(printable(text).replace("\n", r"\n").replace("\t", r"\t"), LONGEST_CHANGE)


def _file_changes(
    before: Mapping[str, Mapping[str, File]], after: Mapping[str, Mapping[str, File]], is_synchronous: bool
) -> list[str]:
    """List each change once, the latest first. Files that Patroni writes come last: they repeat other changes."""
    changes = []
    for node, files in after.items():
        old_files = before.get(node, {})
        for path in {**old_files, **files}:
            old, new = old_files.get(path), files.get(path)
            order = path.endswith(_WRITTEN_BY_PATRONI), -new.changed_at if new else -math.inf
            is_managed = is_synchronous and path.endswith("/postgresql.conf")
            ignored = ("synchronous_standby_names",) if is_managed else ()
            changes += [(order, node, f"{path}: {text}") for text in _file_differences(path, old, new, ignored)]
    nodes_by_change: dict[str, set[str]] = {}
    for _, node, change in sorted(changes, key=itemgetter(0)):
        nodes_by_change.setdefault(change, set()).add(node)
    return [f"{', '.join(sorted(nodes))} {change}" for change, nodes in nodes_by_change.items()]


def _file_differences(path: str, old: File | None, new: File | None, ignored: tuple[str, ...]) -> Iterator[str]:
    def lines_of(file: File | None) -> list[Line]:
        return [line for line in (file.lines or () if file else ()) if not line.text.startswith(ignored)]

    def permissions_of(file: File) -> str:
        is_owner_enough = path.startswith(_CREATED_WITH_A_COPY) and file.permissions.startswith("postgres:")
        return _OF_GROUP_AND_OTHERS.sub("", file.permissions) if is_owner_enough else file.permissions

    if old and new and permissions_of(old) != permissions_of(new):
        yield tr("owner and mode {old} → {new}", old=old.permissions, new=new.permissions)
    if old and old.lines is not None and new is None:
        yield tr("the file was removed")
    elif new and new.lines is not None and old is None and not 0 < len(new.lines) <= MOST_LINES_OF_NEW_FILE:
        yield tr("the file is new")
    else:
        yield from differences(lines_of(old), lines_of(new))
