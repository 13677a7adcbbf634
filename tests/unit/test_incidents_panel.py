"""The incident panel's content and buttons, tested without a browser."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest
from ipywidgets import HTML

from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.eventlog import tail
from labhelpers.incidents.prediction import cached_predictor
from labhelpers.jupyter.widgets.panel_html import card_html, clock_html, summary_html, tiles_html
from labhelpers.jupyter.widgets.panel_model import PanelState, clock, clock_sentence, ended, panel_state, with_outage
from labhelpers.jupyter.widgets.panel_outage_clock import LatestOutage
from labhelpers.jupyter.widgets.panel_view import PanelView
from labhelpers.lab.lab import Lab
from labhelpers.recording.outage import measure_outage
from labhelpers.recording.record_types import Mark
from labhelpers.recording.recording_file import Recording
from labhelpers.recording.session import Session, register
from tests.support import scenes
from tests.support.scenes import predict
from tests.support.scripted_driver import HEALTHY, ScriptedDriver

pytestmark = pytest.mark.usefixtures("english")

PREDICTED = "Predicted: pg-2 or pg-3 leads after 23–33 s. The last commits may be lost."


def state_of(engine: Engine, busy: str = "") -> PanelState:
    return panel_state(engine.lab_state(), busy=busy)


def tile(state: PanelState, node: str) -> str:
    return next(f"{tile.shape}: {tile.line}" for tile in state.tiles if tile.node == node)


def test_every_node_has_a_tile_and_every_incident_a_card(engine: Engine) -> None:
    state = state_of(engine)
    assert [tile.node for tile in state.tiles] == ["e1", "e2", "e3", "pg-1", "pg-2", "pg-3", "backup"]
    assert [tile.key for tile in state.cards] == list(CATALOGUE)
    assert all(card.enabled and "{nodes}" not in card.text + card.button for card in state.cards)


def test_tiles_tell_role_and_timeline(engine: Engine) -> None:
    state = state_of(engine)
    assert tile(state, "pg-1") == "leader: leader · TL 3"
    assert tile(state, "pg-2") == "running: replica · TL 3"
    assert tile(state, "e1") == "running: etcd leader"


def test_unknown_role_is_said_to_be_unknown(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = None
    assert tile(state_of(engine), "pg-1") == "unknown: role unknown"


def test_card_names_the_target_of_now_and_the_prediction(engine: Engine) -> None:
    [card] = [card for card in state_of(engine).cards if card.key == "primary-frozen"]
    assert card.button == "Freeze pg-1" and "pg-2 or pg-3 leads after 23–33 s" in card.note


@pytest.mark.slow
def test_card_promises_no_new_leader_where_no_replica_is_left(engine: Engine, driver: ScriptedDriver) -> None:
    for node in ("pg-2", "pg-3"):
        driver.containers[node] = "frozen"
    [card] = [card for card in state_of(engine).cards if card.key == "primary-frozen"]
    assert card.note == "Simulating …"
    cached_predictor.predict(card.question)
    assert state_of(engine).cards[0].note == "Predicted: Nobody can write until it is healed."


def test_running_card_undoes(engine: Engine) -> None:
    entry = engine.inject("primary-frozen")
    [card] = [card for card in state_of(engine).cards if card.runs]
    assert card.incident_id == entry.id and card.button == "Thaw pg-1" and card.enabled
    assert tile(state_of(engine), "pg-1").startswith("frozen: frozen")


def test_card_that_makes_no_sense_is_disabled_with_the_reason(engine: Engine) -> None:
    engine.inject("primary-frozen")
    [card] = [card for card in state_of(engine).cards if card.key == "primary-power-cut"]
    assert not card.enabled and card.text.startswith("Not now: pg-1 is in")


def test_nothing_can_be_pressed_while_healing(engine: Engine) -> None:
    assert not any(card.enabled for card in state_of(engine, busy="Healing goes on.").cards)


def test_node_frozen_by_hand_gets_a_card(engine: Engine, driver: ScriptedDriver) -> None:
    from labhelpers.common.process_identity import Owner

    owner = Owner.of()
    assert owner is not None
    driver.containers["e1"] = "frozen"
    engine.adopt("e1", owner)
    assert state_of(engine).cards[-1].button == "Thaw e1"


def test_clock_counts_until_another_leads(engine: Engine) -> None:
    entry = engine.inject("primary-frozen")
    running = clock(engine.lab_state(), [(entry.since_monotonic - 50, "pg-1")])
    assert running is not None and running.new_leader is None and running.band == (23, 33)
    leaders = [(entry.since_monotonic - 50, "pg-1"), (entry.since_monotonic + 31, "pg-2")]
    final_clock = clock(engine.lab_state(), leaders)
    assert final_clock is not None and final_clock.new_leader_after_seconds == pytest.approx(31, abs=1)
    assert "<b>pg-2</b> leads after <b>31 s</b>" in clock_sentence(final_clock)


def test_no_clock_without_an_incident(engine: Engine) -> None:
    assert clock(engine.lab_state(), []) is None


def test_result_says_how_long_the_recordings_client_waited_and_stays(engine: Engine) -> None:
    engine.inject("primary-frozen")
    outage = measure_outage(Recording(scenes.frozen_primary()))
    counting = clock(engine.lab_state(), [])
    assert counting is not None and counting.counts
    sentence = "Clients waited <b>32.2 s</b>, now served by <b>pg-2</b>. " + PREDICTED
    assert clock_sentence(with_outage(counting, outage)) == sentence
    assert clock_sentence(ended(counting, outage)) == sentence


def test_result_without_a_recording_is_who_leads(engine: Engine) -> None:
    entry = engine.inject("primary-frozen")
    clock_text = clock(engine.lab_state(), [(entry.since_monotonic + 31, "pg-2")])
    assert clock_text is not None
    assert "<b>pg-2</b> leads after <b>31 s</b>" in clock_sentence(ended(clock_text, None))


def test_result_stays_after_the_undoing_and_the_log_has_the_first_commit(
    engine: Engine, driver: ScriptedDriver, tmp_path: Path
) -> None:
    lab = SimpleNamespace(name="test-scene", paths=SimpleNamespace(log=tmp_path / "log"))
    entry = engine.inject("primary-frozen")
    records = [replace(r, id=entry.id) if isinstance(r, Mark) else r for r in scenes.frozen_primary()]
    session = SimpleNamespace(lab=lab, recording=Recording(records), prediction=lambda _: predict("failover"))
    register(cast(Session, session))
    result = LatestOutage(cast(Lab, lab))
    running = result.update(engine.lab_state(), [])
    engine.undo(entry.id)
    over = result.update(engine.lab_state(), [])
    assert running is not None and over is not None
    assert not running.over and over.over
    assert clock_sentence(over) == "Clients waited <b>32.2 s</b>, now served by <b>pg-2</b>. " + PREDICTED
    assert [line for line in tail(lab.paths.log) if line.endswith("first commit acknowledged, after 32.2 s")]
    engine.inject("replica-frozen")
    following = result.update(engine.lab_state(), [])
    assert following is not None and following.counts


@pytest.mark.slow
def test_clock_promises_nothing_that_the_card_did_not(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = replace(HEALTHY, paused=True)
    prediction = engine.inject("primary-frozen").prediction
    running = clock(engine.lab_state(), [])
    assert running is not None and running.prediction == prediction
    assert running.band is None and clock_sentence(running).endswith("Nobody can write until it is healed.")


def test_message_stands_below_the_clock(engine: Engine) -> None:
    engine.inject("primary-frozen")
    html = clock_html(clock(engine.lab_state(), []), "sudo asks for a password here.")
    assert html.index("Freeze the primary") < html.index("sudo asks")


def test_each_of_two_frozen_replicas_can_be_undone(engine: Engine) -> None:
    first = engine.inject("replica-frozen", ["pg-2"])
    second = engine.inject("replica-frozen", ["pg-3"])
    running = [card for card in state_of(engine).cards if card.runs]
    assert [(card.key, card.incident_id, card.button) for card in running] == [
        ("replica-frozen", first.id, "Thaw pg-2"),
        (second.id, second.id, "Thaw pg-3"),
    ]


def test_card_links_to_the_source_of_its_prediction(engine: Engine) -> None:
    [card] = [card for card in state_of(engine).cards if card.key == "primary-frozen"]
    assert 'href="https://github.com/patroni/patroni/blob/v4.0.7/patroni/ha.py#L1718"' in card_html(card)


def test_pressed_button_keeps_the_focus_and_others_do_not_act(engine: Engine, driver: ScriptedDriver) -> None:
    presses: list[str] = []
    view = PanelView(driver.topology, on_card=presses.append, on_heal=lambda: None)
    view.show(state_of(engine), None, "", [], busy=set())
    view.button("primary-frozen").click()
    view.show(state_of(engine, busy="Healing goes on."), None, "", [], busy={"primary-frozen"})
    assert presses == ["primary-frozen"]
    assert not view.button("primary-frozen").disabled and view.button("postgres-crash").disabled


def test_one_chart_at_a_time_is_kept_in_view(driver: ScriptedDriver) -> None:
    view = PanelView(driver.topology, on_card=print, on_heal=lambda: None)
    first, second = HTML(), HTML()
    view.show_figure(first)
    view.show_figure(second)
    assert first.comm is None and second.comm is not None
    assert view.take_figure() is second and view.take_figure() is None


def test_html_is_escaped(engine: Engine, driver: ScriptedDriver) -> None:
    from labhelpers.lab.cluster_state import Member

    assert driver.cluster.seen is not None
    driver.cluster.seen = replace(driver.cluster.seen, members=(Member("pg-1", "replica", "<script>", 3),))
    html = tiles_html(state_of(engine), driver.topology) + summary_html(state_of(engine), driver.topology, ["<b>"])
    assert "<script>" not in html and "&lt;b&gt;" in html


def test_french_panel_speaks_french(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    [card] = [card for card in state_of(engine).cards if card.key == "primary-frozen"]
    assert card.button == "Geler pg-1" and card.title == "Geler le primaire"
