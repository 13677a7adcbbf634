"""The ways from an application to the leader, side by side under one fault: how long a busy client waits on each, and
what an idle connection gets when it is used again.

>>> freeze = client_routing.start(lab, "17-freeze")      # a client and an idle connection on each way
>>> freeze.write_again()                              # after the fault
>>> client_routing.compare(switchover, freeze)
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from importlib import resources
from typing import TYPE_CHECKING, Literal, TypeAlias

import pandas as pd
import psycopg

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, seconds, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch17 import haproxy
from labhelpers.recording import experiment
from labhelpers.recording.comparison import NOTHING, Comparison, nothing_to_compare
from labhelpers.recording.events import Attempt
from labhelpers.recording.findings import SWITCHOVER, title_of_fault
from labhelpers.recording.outage import find_fault
from labhelpers.recording.workload import Writer
from labhelpers.recording.workload_process import Client, ClientSpec

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.session import Session

RATE = 10.0
"""Commits a second of each client behind a proxy."""
CALM_SECONDS = 3.0
"""A client writes again once it has had nothing but acknowledged commits for so long."""
WRITES_WITHIN_SECONDS = 60.0
NOTICES_WITHIN_SECONDS = 30.0
HANGS_SECONDS = 5.0
"""An idle connection that has no answer after this time hangs."""

IdleState: TypeAlias = Literal["writes", "error", "hangs"]
_STATES: dict[IdleState, LazyText] = {
    "writes": LazyText("writes"), "error": LazyText("error"), "hangs": LazyText("hangs"),
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Way:
    """``port`` on the backup server is the proxy's; None: libpq knows all databases and needs no proxy.

    ``published``: medians in seconds of the public bench, by the incident here that is most like its own.
    """

    name: str
    title: LazyText
    port: int | None = None
    published: Mapping[str, float] = field(default_factory=dict)


WAYS = (
    Way("libpq", LazyText("libpq, three hosts"), published={SWITCHOVER: 1.2, "primary-frozen": 21.2}),
    Way("haproxy", LazyText("HAProxy"), 5000),
    Way(
        "haproxy-closes",
        LazyText("HAProxy, closes sessions"),
        5001,
        published={SWITCHOVER: 6.2, "primary-frozen": 29.1},
    ),
    Way("pgbouncer", LazyText("PgBouncer, then HAProxy"), 6432),
)
"""The medians are those of https://github.com/jlluesma/patroni-routing-bench (135 runs, commit d743fa2): rows 01 and
06, its ``switchover``, and its ``hard_kill`` beside the freeze, because in both the lease has to run out."""


class RoutingExperiment:
    """One recording with a client on each way, and one idle connection on each. Create it with :func:`start`."""

    def __init__(self, lab: Lab, session: Session, idle: Mapping[str, Writer]) -> None:
        self.lab, self.session, self._idle = lab, session, idle
        self.answers: dict[str, Attempt] = {}

    def client_of(self, way: Way) -> str:
        """The name of the way's client in the recording. The first client is the ordinary one, which uses libpq."""
        clients = self.session.clients
        return next((each.name for each in clients if each.name.startswith(f"{way.name}-at-")), clients[0].name)

    def write_again(self) -> Comparison:
        """Wait until each client writes again, then write one row over each idle connection.

        Returns what the idle connections got. Raises ``WaitTimeoutError``.
        """
        experiment.wait_for_writes(self.session)
        wait_until(self._is_calm, what=tr("a commit on every way"), timeout=WRITES_WITHIN_SECONDS, every=0.5)
        _wait_for_haproxy(self.lab)
        with ThreadPoolExecutor(len(self._idle)) as pool:
            asked = {name: pool.submit(writer.attempt, 1) for name, writer in self._idle.items()}
        self.answers = {name: answer for name, each in asked.items() if (answer := each.result()) is not None}
        self._drop_idle()
        return Comparison([{tr("way"): str(way.title), tr("idle connection"): self._said(way)} for way in WAYS])

    def count(self, state: IdleState) -> int:
        """How many of the idle connections ended like that."""
        return sum(state_of(answer) == state for answer in self.answers.values())

    def stop(self) -> None:
        """End the recording. May be called twice."""
        self._drop_idle()
        self.session.stop()

    def row(self, way: Way) -> dict[str, str]:
        """The way's row of :func:`compare`."""
        fault = find_fault(self.session.recording)
        outage = self.session.outage(client=self.client_of(way))
        published = way.published.get(fault.what) if fault else None
        return {
            tr("incident"): title_of_fault(fault) if fault else NOTHING,
            tr("recording"): self.session.name,
            tr("way"): str(way.title),
            tr("no commit for"): (outage.waited_words if outage else None) or NOTHING,
            tr("idle connection"): self._said(way),
            tr("public bench"): NOTHING if published is None else seconds(published),
        }

    def _said(self, way: Way) -> str:
        answer = self.answers.get(way.name)
        return NOTHING if answer is None else str(_STATES[state_of(answer)])

    def _drop_idle(self) -> None:
        for writer in self._idle.values():
            writer.drop()

    def _is_calm(self) -> bool:
        self.session.check()
        recording = self.session.recording
        for way in WAYS:
            latest = [
                each for each in recording.attempts_of(self.client_of(way))
                if each.finished > recording.end - CALM_SECONDS
            ]  # fmt: skip
            if not latest or any(each.outcome != "acknowledged" for each in latest):
                return False
        return True


def set_up(lab: Lab) -> None:
    """Install HAProxy and PgBouncer on the backup server, and wait until they lead to the leader.

    Raises :class:`LabError`.
    """
    node = lab.nodes[lab.topology.backup[0]]
    node.run("apt-get install -y -qq haproxy pgbouncer postgresql-client-17", login=True, timeout=300)
    for name in ("haproxy.cfg", "pgbouncer.ini"):
        text = (
            resources.files("labhelpers.course.chapters.ch17").joinpath(f"proxies/{name}").read_text(encoding="utf-8")
        )
        node.write(f"/etc/{name.partition('.')[0]}/{name}", text)
    script = """printf '"app" "%s"\\n' "$PASSWORD" >/etc/pgbouncer/userlist.txt; systemctl restart haproxy pgbouncer"""
    node.run(script, env={"PASSWORD": lab.secret("app")})
    _wait_for_haproxy(lab)


def start(lab: Lab, name: str) -> RoutingExperiment:
    """Open an idle connection on each way, then start a recording with a client on each.

    Raises :class:`LabError` without a connection, ``WaitTimeoutError`` while HAProxy does not know the leader,
    and what ``experiment.start`` raises.
    """
    _wait_for_haproxy(lab)
    proxy = lab.topology.backup[0]
    idle: dict[str, Writer] = {}
    specs = []
    with ExitStack() as on_failure:
        for way in WAYS:
            through = (proxy, way.port) if way.port else None
            client = Client(lab, name=f"idle-{way.name}", statement_timeout_seconds=HANGS_SECONDS, proxy=through)
            idle[way.name] = Writer(client.settings, lambda attempt: None, threading.Event())
            on_failure.callback(idle[way.name].drop)
            if through:
                specs.append(ClientSpec(name=f"{way.name}-at", rate=RATE, proxy=through))
            try:
                idle[way.name].connect()
            except psycopg.Error as error:
                reason = " ".join(str(error).split())
                raise LabError(
                    tr("{way}: no connection ({reason}). Find out why: %check 17.haproxy", way=way.title, reason=reason)
                ) from error
        session = experiment.start(lab, name, others=specs)
        on_failure.pop_all()
    return RoutingExperiment(lab, session, idle)


def _wait_for_haproxy(lab: Lab) -> None:
    """Wait until HAProxy has noticed who leads. Before that, it also opens connections to the former leader."""
    what = tr("HAProxy to lead to the leader only (%check 17.haproxy)")
    wait_until(lambda: haproxy.run(lab).passed, what=what, timeout=NOTICES_WITHIN_SECONDS, every=1.0)


def state_of(answer: Attempt) -> IdleState:
    """What an idle connection did when it was used again."""
    if answer.outcome == "acknowledged":
        return "writes"
    return "hangs" if answer.seconds >= HANGS_SECONDS else "error"


def compare(*trials: RoutingExperiment) -> Comparison:
    """One row for each fault and way: the client's outage, what the idle connection got, and the public bench's median
    where it has one. An empty column is left out. Raises :class:`UsageError`."""
    if not trials:
        raise nothing_to_compare("client_routing.compare(switchover, freeze)")
    table = pd.DataFrame([trial.row(way) for trial in trials for way in WAYS])
    if table[tr("incident")].nunique() == len(trials):
        table = table.drop(columns=tr("recording"))
    return Comparison(table[[column for column in table.columns if any(table[column] != NOTHING)]])
