"""Compares the routes from an application to the leader (libpq, HAProxy, PgBouncer) during one incident.

For each route, it measures how long a busy client waits, and what happens when an idle connection is used again::

    freeze = client_routing.start(lab, "17-freeze")  # a client and an idle connection on each route
    freeze.write_again()  # after the incident
    client_routing.compare(switchover, freeze)
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from importlib import resources
from typing import Literal

import pandas as pd
import psycopg

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, seconds, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch17_client_routing import HAPROXY, PGBOUNCER, haproxy
from labhelpers.lab.lab import Lab
from labhelpers.recording import experiment
from labhelpers.recording.analysis.outage import find_fault
from labhelpers.recording.analysis.summary import title_of_fault
from labhelpers.recording.collectors.workload import Writer
from labhelpers.recording.collectors.workload_launcher import Client, ClientSpec
from labhelpers.recording.records import SWITCHOVER, Attempt
from labhelpers.recording.session import Session
from labhelpers.recording.tables import nothing_to_compare
from labhelpers.recording.text_table import NOTHING, TextTable

RATE = 10.0
"""Commits per second of each client behind a proxy."""
STABLE_SECONDS = 3.0
"""A client counts as recovered once all its commits have been acknowledged for this long."""
WRITES_TIMEOUT_SECONDS = 60.0
HAPROXY_TIMEOUT_SECONDS = 30.0
HANGS_SECONDS = 5.0
"""An idle connection counts as hanging if it gets no answer within this time."""
_REPLACE_FILE = """set -e
text=$(cat)
debians=$(dpkg-query -W -f '${Conffiles}\\n' haproxy pgbouncer)
if [ -s "$FILE" ] && [ "$(cat "$FILE")" != "$text" ] && [[ $debians != *"$FILE $(md5sum <"$FILE" | cut -c-32)"* ]]; then
  copy=$FILE.$(date +%Y%m%d-%H%M%S)
  cp -p --backup=numbered "$FILE" "$copy"
  echo "$copy"
fi
printf '%s\\n' "$text" >"$FILE"
"""
"""Writes its input to ``$FILE``. If that was neither this text nor Debian's, it keeps a copy and prints its path."""

type IdleState = Literal["writes", "error", "hangs"]
_STATES: dict[IdleState, LazyText] = {
    "writes": LazyText("writes"),
    "error": LazyText("error"),
    "hangs": LazyText("hangs"),
}


@dataclass(frozen=True, slots=True)
class Route:
    """One route from an application to the leader.

    Attributes:
        name: The identifier.
        title: The label in tables, which begins with that of the route's lane in the chart.
        proxy: The program to which clients connect on the backup server, or None if libpq needs no proxy.
        port: That program's port.
        published: The median outages of the public benchmark in seconds, by the most similar incident of this lab.
    """

    name: str
    title: LazyText
    proxy: str | None = None
    port: int | None = None
    published: Mapping[str, float] = field(default_factory=dict)

    @property
    def client_name(self) -> str:
        """The name of a proxied route's client, such as ``HAProxy:5000``. It labels the client's lane in the chart."""
        return f"{self.proxy}:{self.port}"


ROUTES = (
    Route("libpq", LazyText("multi-host (libpq)"), published={SWITCHOVER: 1.2, "primary-frozen": 21.2}),
    Route("haproxy", LazyText("HAProxy:5000"), "HAProxy", 5000),
    Route(
        "haproxy-closes",
        LazyText("HAProxy:5001 (closes sessions)"),
        "HAProxy",
        5001,
        published={SWITCHOVER: 6.2, "primary-frozen": 29.1},
    ),
    Route("pgbouncer", LazyText("PgBouncer:6432"), "PgBouncer", 6432),
)
"""The routes that are compared.

The medians come from https://github.com/jlluesma/patroni-routing-bench (135 runs, commit d743fa2), rows 01 and 06:
its ``switchover``, and its ``hard_kill`` for the freeze, because in both cases the lease has to expire.
"""


class RoutingExperiment:
    """A recording with one busy client and one idle connection on each route. Create it with ``start``.

    Args:
        session: The running recording, with a client on each route.
        idle: The open idle connections, by route name.

    Attributes:
        answers: The result of the write over each idle connection, by route name. Empty until ``write_again`` has run.
    """

    def __init__(self, lab: Lab, session: Session, idle: Mapping[str, Writer]) -> None:
        self.lab = lab
        self.session = session
        self._idle = idle
        self.answers: dict[str, Attempt] = {}

    def client_of(self, route: Route) -> str:
        """Return the name of a route's client in the recording.

        Args:
            route: One of ``ROUTES``.

        Returns:
            The name. For the route without a proxy it is that of the recording's first client, which uses libpq.
        """
        clients = self.session.clients
        return next((client.name for client in clients if client.name.startswith(route.client_name)), clients[0].name)

    def write_again(self) -> TextTable:
        """Wait until every client commits again, then write one row over each idle connection and close it.

        Returns:
            A table with the result of each route's idle connection.

        Raises:
            WaitTimeoutError: A client does not commit again in time, or HAProxy does not route to the leader.
        """
        experiment.wait_for_writes(self.session)
        wait_until(
            self._all_clients_write, goal=tr("a commit on every route"), timeout=WRITES_TIMEOUT_SECONDS, every=0.5
        )
        _wait_for_haproxy(self.lab)
        with ThreadPoolExecutor(len(self._idle)) as pool:
            futures = {name: pool.submit(writer.attempt, 1) for name, writer in self._idle.items()}
        self.answers = {name: answer for name, future in futures.items() if (answer := future.result()) is not None}
        self._drop_idle()
        return TextTable(
            [{tr("route"): str(route.title), tr("idle connection"): self._idle_result(route)} for route in ROUTES]
        )

    def count(self, state: IdleState) -> int:
        """Count the idle connections that had a given result in ``write_again``.

        Args:
            state: ``"writes"``, ``"error"`` or ``"hangs"``.

        Returns:
            The number of routes with that result.
        """
        return sum(state_of(answer) == state for answer in self.answers.values())

    def stop(self) -> None:
        """Close the idle connections and stop the recording. A second call is harmless."""
        self._drop_idle()
        self.session.stop()

    def row(self, route: Route) -> dict[str, str]:
        """Return a route's row in the table of ``compare``.

        Args:
            route: One of ``ROUTES``.

        Returns:
            The text of each cell, by translated column title.
        """
        fault = find_fault(self.session.recording)
        outage = self.session.outage(client=self.client_of(route))
        published = route.published.get(fault.what) if fault else None
        return {
            tr("incident"): title_of_fault(fault) if fault else NOTHING,
            tr("recording"): self.session.name,
            tr("route"): str(route.title),
            tr("no commit for"): (outage.waited_words if outage else None) or NOTHING,
            tr("idle connection"): self._idle_result(route),
            tr("public benchmark"): NOTHING if published is None else seconds(published),
        }

    def _idle_result(self, route: Route) -> str:
        answer = self.answers.get(route.name)
        return NOTHING if answer is None else str(_STATES[state_of(answer)])

    def _drop_idle(self) -> None:
        for writer in self._idle.values():
            writer.drop()

    def _all_clients_write(self) -> bool:
        self.session.check()
        recording = self.session.recording
        for route in ROUTES:
            attempts = recording.attempts_of(self.client_of(route))
            recent_attempts = [attempt for attempt in attempts if attempt.finished > recording.end - STABLE_SECONDS]
            if not recent_attempts or any(attempt.outcome != "acknowledged" for attempt in recent_attempts):
                return False
        return True


def set_up(lab: Lab) -> None:
    """Install HAProxy and PgBouncer on the backup server, and wait until HAProxy routes to the leader.

    Their configuration is replaced by that of chapter 17. An edited file is first copied, and the copy's path printed.

    Raises:
        LabError: A command fails on the backup server, or HAProxy does not route to the leader in time.
    """
    node = lab.nodes[lab.topology.backup[0]]
    client = f"postgresql-client-{lab.topology.postgres_version}"
    node.run(f"apt-get install -y -qq haproxy pgbouncer {client}", login=True, timeout=300)
    proxies = resources.files(__package__) / "proxies"
    files = {
        HAPROXY: (proxies / "haproxy.cfg").read_text(encoding="utf-8"),
        PGBOUNCER: (proxies / "pgbouncer.ini").read_text(encoding="utf-8"),
        "/etc/pgbouncer/userlist.txt": f'"app" "{lab.secret("app")}"',
    }
    for path, text in files.items():
        if copy := node.run(_REPLACE_FILE, env={"FILE": path}, input=text).stdout.strip():
            print(tr("{path} on {node} was edited; it is kept as {copy}.", path=path, node=node.name, copy=copy))
    node.run("systemctl restart haproxy pgbouncer")
    _wait_for_haproxy(lab)


def start(lab: Lab, name: str) -> RoutingExperiment:
    """Open an idle connection on each route, then start a recording with a client on each route.

    The errors of ``experiment.start`` are passed on.

    Args:
        name: The recording's name, such as ``"17-freeze"``.

    Returns:
        The running experiment.

    Raises:
        LabError: An idle connection cannot be opened.
        WaitTimeoutError: HAProxy does not route to the leader in time.
    """
    _wait_for_haproxy(lab)
    proxy = lab.topology.backup[0]
    idle: dict[str, Writer] = {}
    specs = []
    with ExitStack() as on_failure:
        for route in ROUTES:
            endpoint = (proxy, route.port) if route.port else None
            client = Client(lab, name=f"idle-{route.name}", statement_timeout_seconds=HANGS_SECONDS, proxy=endpoint)
            idle[route.name] = Writer(client.settings, lambda attempt: None, threading.Event())
            on_failure.callback(idle[route.name].drop)
            if endpoint:
                specs.append(ClientSpec(name=route.client_name, rate=RATE, proxy=endpoint))
            try:
                idle[route.name].connect()
            except psycopg.Error as error:
                reason = " ".join(str(error).split())
                message = LazyText("{route}: no connection ({reason}). Run %check to find out why.")
                raise LabError(message.translate(route=route.title, reason=reason)) from error
        session = experiment.start(lab, name, others=specs)
        on_failure.pop_all()
    return RoutingExperiment(lab, session, idle)


def _wait_for_haproxy(lab: Lab) -> None:
    """Wait until HAProxy routes only to the leader. Until then, it also connects to the former leader."""
    description = tr("HAProxy to route only to the leader (%check shows the cause)")
    wait_until(lambda: haproxy.run(lab).passed, goal=description, timeout=HAPROXY_TIMEOUT_SECONDS, every=1.0)


def state_of(answer: Attempt) -> IdleState:
    """Classify the result of using an idle connection again.

    Args:
        answer: The attempt to write over the connection.

    Returns:
        ``"writes"`` if the commit was acknowledged, ``"hangs"`` if the attempt failed after ``HANGS_SECONDS`` or more,
        and ``"error"`` if it failed sooner.
    """
    if answer.outcome == "acknowledged":
        return "writes"
    return "hangs" if answer.seconds >= HANGS_SECONDS else "error"


def compare(*experiments: RoutingExperiment) -> TextTable:
    """Tabulate the client's outage, the idle connection's result and the public benchmark's median, if any.

    Args:
        *experiments: The experiments to compare, each with one incident.

    Returns:
        A table with one row for each experiment and route. Empty columns are omitted.

    Raises:
        UsageError: No experiment was given.
    """
    if not experiments:
        raise nothing_to_compare("client_routing.compare(switchover, freeze)")
    table = pd.DataFrame([run.row(route) for run in experiments for route in ROUTES])
    if table[tr("incident")].nunique() == len(experiments):
        table = table.drop(columns=tr("recording"))
    return TextTable(table[[column for column in table.columns if any(table[column] != NOTHING)]])
