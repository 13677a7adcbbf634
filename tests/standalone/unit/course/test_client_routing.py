"""Client routing: the outcome for idle connections, the table by fault and route, and a client behind a proxy."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import Any

import pytest
from psycopg.conninfo import conninfo_to_dict

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.chapters.ch17_client_routing import route_comparison
from labhelpers.course.chapters.ch17_client_routing.route_comparison import (
    ROUTES,
    RoutingExperiment,
    compare,
    state_of,
)
from labhelpers.lab.clients.postgres import Postgres
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.collectors.workload_launcher import Client
from labhelpers.recording.records import Attempt, ClientInfo, Mark, client_label
from labhelpers.recording.storage import Recording
from tests.support.course_files import read_course
from tests.support.drivers import libpq_options
from tests.support.scripted_lab import topology

NAMES = {"libpq": "app-1", **{way.name: f"{way.client_name}-1" for way in ROUTES if way.port}}


def idle(outcome: Any, seconds: float = 0.0) -> Attempt:
    return Attempt(10.0, 10.0 + seconds, "idle", 1, 1, outcome)


def trial(name: str, fault: str, waited: dict[str, float]) -> RoutingExperiment:
    """Each client writes ten times a second, but for its outage, which begins at 5 s."""
    records: list[Any] = [Mark(5.0, fault, fault, ("pg-1",))]
    for way, client in NAMES.items():
        records.append(ClientInfo(0.0, client, None, 10.0))
        times = [tick / 10 for tick in range(300) if not 5.0 < tick / 10 < 5.0 + waited[way]]
        records += [Attempt(at, at, client, n, 1, "acknowledged", "pg-1", 1) for n, at in enumerate(times)]
    recording = Recording(records)
    session = SimpleNamespace(
        name=name,
        recording=recording,
        clients=[SimpleNamespace(name=client) for client in NAMES.values()],
        outage=lambda client: measure_outage(recording, client=client),
    )
    experiment = RoutingExperiment(None, session, {})  # type: ignore[arg-type]
    experiment.answers = {
        "libpq": idle("unknown", 5.0),
        "haproxy": idle("unknown", 5.1),
        "haproxy-closes": idle("unknown"),
        "pgbouncer": idle("acknowledged"),
    }
    return experiment


def test_hanging_and_failed_connections_are_distinguished() -> None:
    assert [state_of(outcome) for outcome in (idle("acknowledged"), idle("refused"), idle("unknown"))] == [
        "writes",
        "error",
        "error",
    ]
    assert state_of(idle("unknown", route_comparison.HANGS_SECONDS)) == "hangs"


def test_routing_comparison_shows_measured_outages_beside_the_public_benchmark(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    freeze = trial("freeze", "primary-frozen", dict(zip(NAMES, (20, 24, 23, 22), strict=True)))
    table = compare(freeze)
    assert list(table["no commit for"]) == ["20.0 s", "24.0 s", "23.0 s", "22.0 s"]
    assert list(table["idle connection"]) == ["hangs", "hangs", "error", "writes"]
    assert list(table["public benchmark"]) == ["21.2 s", "—", "29.1 s", "—"]
    assert "recording" not in table
    assert (freeze.count("hangs"), freeze.count("writes")) == (2, 1)


def test_two_recordings_of_one_fault_are_told_apart_by_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    wait_seconds = dict.fromkeys(NAMES, 2.0)
    table = compare(trial("slow", "switchover", wait_seconds), trial("quick", "switchover", wait_seconds))
    assert list(table["recording"].unique()) == ["slow", "quick"]


def test_empty_comparison_gives_a_clear_error() -> None:
    with pytest.raises(UsageError, match=r"client_routing\.compare\(switchover, freeze\)"):
        compare()


def test_proxied_client_connects_only_to_the_proxy() -> None:
    lab_topology = topology()
    lab = SimpleNamespace(topology=lab_topology, postgres=Postgres(lab_topology, lambda user: "secret"))
    parameters = conninfo_to_dict(Client(lab, proxy=("backup", 5000)).settings.conninfo)  # type: ignore[arg-type]
    assert (parameters["host"], parameters["port"], parameters["target_session_attrs"]) == ("backup", "5000", "any")


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_chapter_recommends_the_timeouts_of_the_drivers_page(language: Language) -> None:
    (chapter,) = (candidate for candidate in read_course() if candidate.number == "17")
    text = "\n".join(cell.text for cell in chapter.cells_in(language))
    (conninfo,) = re.findall(r"```\n\s*(host=pg-1[^`]*)```", text)
    expected_parameters = {"host": "pg-1,pg-2,pg-3", "target_session_attrs": "read-write"}
    timeouts = {name: str(value) for name, value in libpq_options().items()}
    assert conninfo_to_dict(conninfo) == expected_parameters | timeouts


@pytest.mark.parametrize("language", ["en", "fr"])
def test_tables_name_each_route_as_the_chart_does(language: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", language)
    for route in ROUTES:
        assert str(route.title).startswith(client_label(NAMES[route.name].removesuffix("-1")))
