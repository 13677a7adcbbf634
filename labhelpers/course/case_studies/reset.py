"""Records the lab's settings when a case study begins, and restores them afterwards.

The record covers the dynamic configuration, the settings of roles and databases, and the files of ``FILES``. It lies
in the lab's current generation, so that a ``goto`` discards it together with the settings.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters.ch17_client_routing import HAPROXY, PGBOUNCER
from labhelpers.course.chapters.shared_faults import DATA, PATRONI, UNIT
from labhelpers.course.toolkit.challenge import Script, run_scripts
from labhelpers.course.toolkit.check import TASK
from labhelpers.course.toolkit.check_helpers import leader_or_first, query_rows, run_probes
from labhelpers.lab import progress
from labhelpers.lab.lab import Lab
from labhelpers.recording.parameters import DEFAULT_TTL_SECONDS, Lease, set_lease

FILES = {
    PATRONI: f"systemctl reload {UNIT}",
    f"{DATA}/postgresql.auto.conf": f"kill -HUP $(head -n 1 {DATA}/postmaster.pid)",
    HAPROXY: "systemctl try-reload-or-restart haproxy",
    PGBOUNCER: "systemctl try-restart pgbouncer",
}
"""The files that a trainee may change for a case study, each with the command that applies it."""
UNSET_IN_THE_COURSE = (
    "synchronous_mode",
    "synchronous_mode_strict",
    "synchronous_node_count",
    "failsafe_mode",
    "primary_start_timeout",
    "pause",
    "postgresql.parameters.synchronous_commit",
)
"""The chapters expect these unset, so they are removed even if they were set before the case study."""

_ROLE_SETTINGS = """
select case when setrole = 0 and setdatabase <> 0 then format('database %I', datname)
            else 'role ' || coalesce(quote_ident(rolname), 'all')
                 || coalesce(' in database ' || quote_ident(datname), '')
       end || ' set ' || setting
from pg_db_role_setting left join pg_roles on pg_roles.oid = setrole
     left join pg_database on pg_database.oid = setdatabase, unnest(setconfig) as setting"""


@dataclass(frozen=True, slots=True)
class Baseline:
    """The settings of a lab at one moment.

    Attributes:
        chapter: The number of the case study that began then.
        at: The moment, in seconds since 1970.
        config: The dynamic configuration.
        role_settings: The settings of roles and databases, each like ``role app set work_mem=8MB``.
        files: The content of those of ``FILES`` that exist, by node and path.
    """

    chapter: str
    at: float
    config: dict[str, Any]
    role_settings: list[str]
    files: dict[str, dict[str, str]]


def _path_of(paths: LabPaths) -> Path:
    return paths.root / "current" / "case-study.json"


def read_baseline(paths: LabPaths) -> Baseline | None:
    """Read the settings from before the present case study.

    Returns:
        The record. None if there is none, or if the trainee has since done a task of another chapter, whose work a
        reset must not undo.
    """
    baseline = state_files.try_read(_path_of(paths), Baseline)
    if baseline is None:
        return None
    later_lines = (line for line in progress.read(paths) if line.at.timestamp() > baseline.at)
    chapters = {line.chapter for line in later_lines if line.name.startswith(f"{TASK}.")}
    return baseline if chapters <= {baseline.chapter} else None


def remember_settings(lab: Lab, chapter: str) -> None:
    """Record the lab's settings, unless a case study has already begun.

    Args:
        lab: A lab with a healthy cluster.

    Raises:
        LabError: A node does not answer.
    """
    if read_baseline(lab.paths) is None:
        state_files.write(_path_of(lab.paths), _present_settings(lab, chapter), mode=0o600)  # it has passwords


def reset_settings(lab: Lab) -> str:
    """Undo the trainee's changes since the case study began, and restore the course's timeouts.

    Returns:
        A message that lists what was changed, and says what could not be known.

    Raises:
        LabError: A node does not answer, or Patroni cannot be reconfigured.
    """
    baseline, present = read_baseline(lab.paths), _present_settings(lab)
    target = baseline or present
    changes = [
        *_reset_config(lab, present.config, target.config),
        *_reset_role_settings(lab, present.role_settings, target.role_settings),
        *_reset_files(lab, present.files, target.files),
    ]
    _path_of(lab.paths).unlink(missing_ok=True)
    lines = [tr("Undone:"), *(f"  {change}" for change in changes)] if changes else [tr("There was nothing to undo.")]
    if baseline:
        lines.append(
            tr(
                "The dynamic configuration, ALTER SYSTEM, the settings of roles and databases, and the files of "
                "Patroni and the proxies are as before the case study, with the course's timeouts and replication mode."
            )
        )
    else:
        lines.append(
            tr(
                "There is no record of the settings before the case study, so only the timeouts and the replication "
                "and failover modes were reset. To undo everything else: {goto}",
                goto=command_hint("goto NN", lab.name),
            )
        )
    return "\n".join(lines)


def config_changes(present: Mapping[str, Any], target: Mapping[str, Any]) -> dict[tuple[str, ...], tuple[Any, Any]]:
    """Compare the dynamic configuration with the one that a reset leads to.

    Args:
        target: The configuration before the case study. The course's timeouts and ``UNSET_IN_THE_COURSE`` override it.

    Returns:
        The present and the new value of each setting that differs, by its path of keys. None stands for unset.
    """
    present_values = dict(_flatten(present))
    target_values = dict(_flatten({**target, **Lease.of(DEFAULT_TTL_SECONDS).to_config()}))
    for name in UNSET_IN_THE_COURSE:
        target_values.pop(tuple(name.split(".")), None)
    pairs = {path: (present_values.get(path), target_values.get(path)) for path in present_values | target_values}
    return {path: (old, new) for path, (old, new) in pairs.items() if old != new}


def _flatten(config: Mapping[str, Any]) -> Iterator[tuple[tuple[str, ...], Any]]:
    for key, value in config.items():
        if isinstance(value, Mapping):
            yield from (((key, *path), leaf) for path, leaf in _flatten(value))
        else:
            yield (key,), value


def _present_settings(lab: Lab, chapter: str = "") -> Baseline:
    config = lab.patroni.config()
    facts, failures = run_probes(
        lab, (*lab.topology.postgres, *lab.topology.backup), {path: lab.topology.fill(f"cat {path}") for path in FILES}
    )
    for failure in failures:
        raise LabError(f"{failure.node}: {failure.observed}. {failure.remedy}")
    files = {node: {path: fact[path] for path in FILES if fact.ok(path)} for node, fact in facts.items()}
    role_settings = [row for _, row in query_rows(lab, [leader_or_first(lab)], _ROLE_SETTINGS)]
    return Baseline(chapter, time.time(), config, role_settings, files)


def _reset_config(lab: Lab, present: Mapping[str, Any], target: Mapping[str, Any]) -> list[str]:
    changes, patch = config_changes(present, target), dict[str, Any]()
    set_lease(lab, DEFAULT_TTL_SECONDS)
    for (*parents, name), (_, value) in changes.items():
        section = patch
        for parent in parents:
            section = section.setdefault(parent, {})
        section[name] = value
    if patch:
        lab.patroni.patch_config(patch)
    unset = tr("unset")
    return [
        f"{'.'.join(path)}: {unset if old is None else old} → {unset if new is None else new}"
        for path, (old, new) in changes.items()
    ]


def _reset_role_settings(lab: Lab, present: list[str], target: list[str]) -> list[str]:
    from psycopg import sql

    statements = [f"alter {row.partition('=')[0].replace(' set ', ' reset ')}" for row in present if row not in target]
    for setting, _, value in (row.partition("=") for row in target if row not in present):
        statements.append(f"alter {setting} = {sql.quote(value)}")
    scripts = [Script("leader", f"psql -X -c {shlex.quote(statement)}", "postgres") for statement in statements]
    run_scripts(lab, scripts, {})
    return statements


def _reset_files(lab: Lab, present: dict[str, dict[str, str]], target: dict[str, dict[str, str]]) -> Iterator[str]:
    for node, files in present.items():
        for path, present_text in files.items():
            text = target.get(node, {}).get(path, present_text)
            if text != present_text:
                run_scripts(lab, [Script(node, f"printenv content >{path}\n{FILES[path]}")], {"content": text})
                yield f"{node}: {lab.topology.fill(path)}"
