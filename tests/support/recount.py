"""The account of a recording, made again by plain means: JSON lines, and ``psql`` on the node. It shares nothing with
the package that it checks, and imports nothing of it."""

from __future__ import annotations

import json
import subprocess
from collections import Counter
from pathlib import Path


def lost_and_acknowledged(recording: Path, lxc_path: str, leader: str) -> dict[str, tuple[int, int]]:
    """By client: how many commits were acknowledged and are not on the leader, and how many were acknowledged."""
    query = "psql -XAtqd app -c 'select client, sequence from commits'"
    argv = ["lxc-attach", "-P", lxc_path, "-n", leader, "--", "sudo", "-iu", "postgres", "sh", "-c", query]
    there = set(subprocess.run(argv, capture_output=True, text=True, check=True, timeout=60).stdout.split())
    promised = set()
    for line in recording.read_text().splitlines():
        seen = json.loads(line)
        if seen["record"] == "attempt" and seen["outcome"] == "acknowledged":
            promised.add((seen["client"], seen["sequence"]))
    lost = Counter(client for client, number in promised if f"{client}|{number}" not in there)
    return {client: (lost[client], count) for client, count in Counter(client for client, _ in promised).items()}
