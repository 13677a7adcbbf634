"""The header of the production ``patroni.yml`` says what the simulator's table shows, and what it leaves out."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys

from labhelpers.course.authoring.catalogue import PRODUCTION
from labhelpers.simulation.patroni_versions import patroni_version

BEYOND_THE_CLAIM = {"replica-then-primary", "switchover-slow-stop", "replay-lagging"}
"""The rows that are no single failure: two lost members, and a shutdown or a replay of a minute or more."""


def test_table_and_warnings_are_those_that_the_header_describes() -> None:
    header = (PRODUCTION / "patroni.yml").read_text(encoding="utf-8").partition("\n\n")[0]
    [arguments] = re.findall(r"(?m)^# +workshop (simulate .*)", header)
    [seconds] = re.findall(r"for more than (\d+) s", header)
    command = [sys.executable, "-m", "labhelpers.cli", *shlex.split(arguments), "--json"]
    document = json.loads(subprocess.run(command, cwd=PRODUCTION, stdout=subprocess.PIPE, check=True).stdout)

    harmful = {
        row["name"]
        for row in document["scenarios"]
        if row["worst_outage_seconds"] > int(seconds) or row["worst_lost_seconds"] or row["worst_two_writers_seconds"]
    }
    [defective] = re.findall(r"With Patroni (\S+) or (\S+), the row\n# dcs-no-leader", header)
    assert harmful == BEYOND_THE_CLAIM | ({"dcs-no-leader"} if patroni_version() in defective else set())
    assert document["caveats"] == document["ignored"] == []
    keys = [path.rpartition("recovery_conf.")[2] for path in document["not_simulated"]]
    assert keys and all(key in header for key in keys)
