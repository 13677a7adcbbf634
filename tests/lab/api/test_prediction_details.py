"""What a prediction leaves out is read from real nodes."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import experiment, incidents
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.prediction.inputs import read_member_details
from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import cluster_lab


@pytest.fixture
def lab(monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    lab = cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    lab.close()


def test_switchover_prediction_names_paused_replay_only_on_its_candidate(
    lab: Lab, capsys: pytest.CaptureFixture[str]
) -> None:
    paused, other = (member.node for member in lab.patroni.wait_for_healthy().replicas)

    def prediction(candidate: str) -> str:
        experiment.predict(lab, "switchover", candidate)
        return capsys.readouterr().out

    def call(function: str) -> str:
        return lab.nodes[paused].run(f"psql -Atc 'select {function}()'", user="postgres").stdout.strip()

    def prediction_during_pause(candidate: str) -> str:
        def attempt() -> str | None:  # Patroni resumes the replay in each of its cycles
            call("pg_wal_replay_pause")
            text = prediction(candidate)
            return text if call("pg_is_wal_replay_paused") == "t" else None

        return wait_until(attempt, goal="a prediction between two cycles of Patroni", timeout=60)

    wait_until(lambda: "Not simulated" not in prediction(paused), goal="a prediction without a caveat", timeout=30)
    try:
        assert f"paused WAL replay ({paused})" in prediction_during_pause(paused)
        assert "paused WAL replay" not in prediction_during_pause(other)
    finally:
        call("pg_wal_replay_resume")


def test_members_file_is_read_while_its_postgresql_hangs(lab: Lab) -> None:
    [node] = incidents.inject(lab, "postgres-hung").nodes
    try:
        details = read_member_details(lab.nodes, lab.topology, [node])[node]
    finally:
        assert incidents.heal(lab).ok
    assert details.config.get("name") == node
    assert not details.parameters
