"""Checks that Patroni could copy the leader's data to this node, or could rewind this node. It changes no data.

This program runs on the node, as ``postgres`` and with the node's own Python, so that the password stays there:
``python3 precheck.py connection|backup|rewind PATRONI_FILE SOURCE_HOST:PORT DYNAMIC_SECTION_AS_JSON``.
If the check fails, it prints the kind of obstacle and its details, and exits with status 1.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

SPARE_BYTES = 64 * 2**20
"""Room for the WAL that arrives during the copy: four segments."""
DEBIAN_METHOD = "pg_clonecluster_patroni"
"""Debian's replica creation method, a script around ``pg_basebackup``."""
ENVIRONMENT = {**os.environ, "LC_ALL": "C"}
"""The programs' output is parsed, so it must be English."""


class ObstacleError(Exception):
    """A copy would fail. The arguments are the kind of obstacle and its details."""


def check_method(settings: Mapping[str, Any]) -> None:
    """Check that Patroni has a replica creation method that is known to work.

    Args:
        settings: The ``postgresql`` section of Patroni's configuration.

    Raises:
        ObstacleError: Each method is missing, has no backup, or is a program whose result can't be predicted.
    """
    methods = settings.get("create_replica_methods") or settings.get("create_replica_method") or ["basebackup"]
    for method in methods:
        if method == "basebackup":
            return
        program, *arguments = shlex.split((settings.get(method) or {}).get("command", method))
        if shutil.which(program) and (
            Path(program).name == DEBIAN_METHOD or (Path(program).name == "pgbackrest" and _has_backup(arguments))
        ):
            return
    raise ObstacleError("method", ", ".join(methods))


def _has_backup(arguments: list[str]) -> bool:
    stanza = re.findall(r"--stanza[= ](\S+)", " ".join(arguments))
    argv = ["pgbackrest", "info", "--output=json", *(f"--stanza={name}" for name in stanza)]
    result = subprocess.run(argv, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    return result.returncode == 0 and any(entry["status"]["code"] == 0 for entry in json.loads(result.stdout))


def trial_copy(settings: Mapping[str, Any], source: str, *, with_backup: bool) -> int:
    """Take a base backup that the source discards, with the connections and the slot that a real one needs.

    Args:
        settings: The ``postgresql`` section of Patroni's configuration.
        source: The host and the port of the member to copy.
        with_backup: False to try only the connection and the slot.

    Returns:
        The size of the copy in bytes; 0 without a backup.

    Raises:
        ObstacleError: The backup failed.
    """
    dsn, environment = _connection(settings.get("authentication", {}).get("replication", {}), source)
    programs = Path(settings.get("bin_dir") or "")
    # With -Xnone the backup would wait for the WAL archive, which a real one does not.
    backup = [str(programs / "pg_basebackup"), "-wd", dsn, "--target=blackhole", "-Xfetch", "-cfast", "--progress"]
    # psql holds the second connection and the temporary slot, with which a real backup streams its WAL.
    argv = [str(programs / "psql"), "-wXqAt", "-v", "ON_ERROR_STOP=1", "-d", f"{dsn} replication=true"]
    argv += ["-c", f"CREATE_REPLICATION_SLOT trial_{os.getpid()} TEMPORARY PHYSICAL RESERVE_WAL"]
    if with_backup:
        argv += ["-c", rf"\! {shlex.join(backup)}"]
    result = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
    errors = [line for line in result.stderr.splitlines() if re.search(r"\berror: |^ERROR: ", line)]
    sizes = re.findall(r"(\d+)/\d+ kB \(100%\)", result.stderr)
    if errors or result.returncode or (with_backup and not sizes):
        raise ObstacleError("connection", errors[0] if errors else result.stderr.strip()[-300:])
    return 1024 * int(sizes[-1]) if with_backup else 0


def check_rewind(settings: Mapping[str, Any], leader: str) -> None:
    """Check what Patroni needs before it rewinds or reinitializes a diverged member (patroni/postgresql/rewind.py).

    Args:
        settings: The ``postgresql`` section of Patroni's configuration.
        leader: The leader's host and port.

    Raises:
        ObstacleError: Both repairs are turned off, or the leader refuses the login with which Patroni compares their
            timelines.
    """
    if not (settings.get("use_pg_rewind") or settings.get("remove_data_directory_on_diverged_timelines")):
        raise ObstacleError("rewind", "turned off")
    logins = settings.get("authentication", {})
    dsn, environment = _connection(logins.get("rewind") or logins.get("superuser", {}), leader)
    dsn += f" dbname='{_escaped(settings.get('database', 'postgres'))}'"
    argv = [str(Path(settings.get("bin_dir") or "") / "psql"), "-wXqAt", "-d", dsn, "-c", "SELECT 1"]
    result = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
    if re.search("no password supplied|authentication failed|pg_hba.conf", result.stderr):
        raise ObstacleError("rewind", result.stderr)


def _connection(login: Mapping[str, Any], server: str) -> tuple[str, dict[str, str]]:
    """Return the connection string and the environment for one of Patroni's logins."""
    host, _, port = server.rpartition(":")
    options = {name: value for name, value in login.items() if name.startswith("ssl") and value}
    options |= {"host": host, "port": port, "user": login.get("username", ""), "connect_timeout": 5}
    dsn = " ".join(f"{name}='{_escaped(value)}'" for name, value in options.items())
    return dsn, {**ENVIRONMENT, "PGPASSWORD": str(login.get("password") or "")}


def _escaped(value: object) -> str:
    return str(value).replace("\\", "\\\\").replace("'", "\\'")


def check_space(directory: Path, needed_bytes: int) -> None:
    """Check that a file system has room.

    Args:
        needed_bytes: The size of what will be added.

    Raises:
        ObstacleError: It has not. Its details are the missing bytes.
    """
    missing = needed_bytes + SPARE_BYTES - shutil.disk_usage(directory).free
    if missing > 0:
        raise ObstacleError("space", missing)


def _main(subject: str, patroni_file: str, source: str, dynamic_section: str) -> None:
    settings = {**json.loads(dynamic_section), **yaml.safe_load(Path(patroni_file).read_text())["postgresql"]}
    if subject == "rewind":
        check_rewind(settings, source)
        return
    check_method(settings)
    new_bytes = trial_copy(settings, source, with_backup=subject == "backup")
    data = Path(settings["data_dir"])
    usage = subprocess.run(["du", "-sLB1", data], env=ENVIRONMENT, capture_output=True, check=False)
    old_bytes = int(usage.stdout.split()[0])
    if new_bytes:
        check_space(data, new_bytes - old_bytes)  # the new copy replaces the old data
    else:
        check_space(data.parent, old_bytes)  # where the old data will be kept


if __name__ == "__main__":
    try:
        _main(*sys.argv[1:])
    except ObstacleError as obstacle:
        print(*obstacle.args)
        sys.exit(1)
