"""Runs the programs of ``notebooks/drivers`` through an incident, for their lab test and their benchmark."""

from __future__ import annotations

import ast
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Collection
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pandas as pd

from labhelpers import experiment, incidents
from labhelpers.chapter_tools import client_routing
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.host import as_root

PROGRAMS = notebooks_directory() / "drivers"
COMMANDS = {
    "SQLAlchemy": (sys.executable, "baskets.py"),
    "node-postgres": ("node", "baskets.mjs"),
    "JDBC": ("java", "Baskets.java"),
}
PATTERN = r"basket (?P<key>\S+) saved by (?P<worker>\S+)"
TABLE = "create table if not exists baskets (key uuid primary key)"
JAVA_PACKAGES = ("default-jdk-headless", "libhikaricp-java", "libpostgresql-jdbc-java", "libslf4j-java")
CLASSPATH = ":".join(f"/usr/share/java/{jar}.jar" for jar in ("HikariCP", "postgresql", "slf4j-api", "slf4j-simple"))
CLOSING_PORT = 5001
INSTALL_SECONDS = 600
STANDBY_FROZEN = "synchronous-standby-frozen"


class Variant(NamedTuple):
    """One program, with the page's settings or without, through HAProxy or not."""

    driver: str
    is_proxied: bool
    has_settings: bool

    @property
    def name(self) -> str:
        route = "HAProxy" if self.is_proxied else "direct"
        return f"{self.driver} {route} {'settings' if self.has_settings else 'defaults'}"


def page_lines(driver: str, language: str = "en") -> str:
    """Return the lines that the runbook page tells the users of a driver to copy."""
    page = (notebooks_directory() / language / "runbooks" / "drivers.md").read_text(encoding="utf-8")
    [section] = [section for section in page.split("\n## ")[1:] if f"/drivers/{COMMANDS[driver][1]})" in section]
    [lines] = re.findall(r"```\w+\n(.*?)```", section, re.S)
    return str(lines)


def libpq_options() -> dict[str, int | str]:
    """Return the page's options for libpq."""
    timeouts, options = re.findall(r'(?m)^\w+ = ([{"].*)', page_lines("SQLAlchemy"))
    return dict(ast.literal_eval(timeouts), options=ast.literal_eval(options))


def install(directory: Path) -> None:
    """Copy the programs into a directory, with the latest SQLAlchemy and node-postgres. Java is installed by APT."""
    shutil.copytree(PROGRAMS, directory, dirs_exist_ok=True)
    as_root(["apt-get", "install", "-y", "--no-install-recommends", *JAVA_PACKAGES], timeout=INSTALL_SECONDS)
    uv = [sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, "--target", ".", "sqlalchemy"]
    for command in (uv, ["npm", "install", "--prefix", ".", "pg@latest"]):
        subprocess.run(command, cwd=directory, stdout=subprocess.DEVNULL, timeout=INSTALL_SECONDS, check=True)


def prepare(lab: Lab) -> None:
    """Give a healthy lab HAProxy and the programs' table."""
    client_routing.set_up(lab)
    lab.postgres.query(lab.patroni.wait_for_leader(), TABLE)


def measure(
    lab: Lab, directory: Path, incident: str, variants: Collection[Variant], *, timeout: float, delay: float = 0.0
) -> dict[Variant, pd.Series]:
    """Record all variants in one incident, heal the lab, and return their rows of ``results``.

    Args:
        incident: An incident of the catalogue, ``switchover``, or ``STANDBY_FROZEN``, which runs in synchronous mode.
        timeout: Seconds after which a program without a commit counts as hung.
        delay: Seconds to wait before the incident, which move it in the HA loop cycle.
    """
    lab.patroni.patch_config({"synchronous_mode": incident == STANDBY_FROZEN or None})
    cluster = lab.patroni.wait_for_healthy(timeout=120)
    leader = cluster.leader.node
    programs = [_program(lab, directory, variant, leader) for variant in variants]
    with experiment.start(lab, f"drivers-{incident}", others=programs) as run, ExitStack() as undo:
        time.sleep(delay)
        if incident == "switchover":
            run.mark("switchover")
            lab.patroni.switchover(lab.topology.replicas(leader)[0])
        elif incident == STANDBY_FROZEN:
            [standby] = [member.node for member in cluster.members if member.is_synchronous]
            undo.enter_context(incidents.incident(lab, "replica-frozen", standby))
        else:
            undo.enter_context(incidents.incident(lab, incident))
        experiment.wait_for_writes(run, timeout, client=[program.name for program in programs])
        run.stop()  # before the undo, which would free the programs that hang
    report = incidents.heal(lab)
    assert report.ok, report
    results = experiment.results(run).set_index("client")
    return {variant: results.loc[variant.name] for variant in variants}


def _program(lab: Lab, directory: Path, variant: Variant, leader: str) -> experiment.Program:
    interpreter, file = COMMANDS[variant.driver]
    env: dict[str, object] = {"CLASSPATH": CLASSPATH}
    if variant.is_proxied:
        env |= {"PGHOST": lab.topology.node(lab.topology.backup[0]).address, "PGPORT": CLOSING_PORT}
    elif variant.driver == "node-postgres":  # it takes no list of hosts
        env["PGHOST"] = lab.topology.node(leader).address
    argv = [interpreter, directory / file, *([] if variant.has_settings else ["--defaults"])]
    return experiment.Program(argv, name=variant.name, pattern=PATTERN, stored="select key from baskets", env=env)


def outcome(row: pd.Series) -> float | str:
    """Return the outage in seconds if the program recovered, or ``exited``, ``hung``, ``partly`` or ``unknown``."""
    if pd.notna(row.exit_status):
        return "exited"
    if pd.notna(row.resumed) and not row.resumed:
        return "hung"
    if pd.isna(row.recovered) or pd.isna(row.outage_seconds):
        return "unknown"
    return float(row.outage_seconds) if row.recovered else "partly"
