"""The incident panel's content, buttons and chart, tested without a browser."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import Mock

import pytest

from labhelpers.common.i18n import speaking
from labhelpers.common.paths import LabPaths
from labhelpers.common.processes import Owner
from labhelpers.incidents import HealReport
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.prediction import healthy
from labhelpers.jupyter.widgets.display import WIDGET_MIME
from labhelpers.jupyter.widgets.panel.chart import PanelChart
from labhelpers.jupyter.widgets.panel.html import chips_html, summary_html
from labhelpers.jupyter.widgets.panel.model import IncidentButton, PanelState, panel_state
from labhelpers.jupyter.widgets.panel.panel import Panel, add_beside
from labhelpers.jupyter.widgets.panel.view import PanelView
from labhelpers.lab.cluster import Member
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lifecycle.snapshots.records import Expected, Position, write_position
from labhelpers.recording.monitor import Monitor
from labhelpers.recording.records import KeyEvent, Mark, MemberSample, Record
from labhelpers.recording.session import Session, register
from labhelpers.recording.storage import Recording, RecordingWriter
from tests.support import scenes
from tests.support.scripted_driver import ScriptedDriver

pytestmark = pytest.mark.usefixtures("english")


def state_of(engine: Engine, busy: str = "") -> PanelState:
    return panel_state(engine.lab_state(), busy=busy)


def chip(state: PanelState, node: str) -> str:
    return next(f"{chip.shape}: {chip.status}" for chip in state.chips if chip.node == node)


def button(engine: Engine, key: str) -> IncidentButton:
    return next(button for button in state_of(engine).buttons if button.key == key)


def test_every_node_has_a_chip_and_every_incident_a_button(engine: Engine) -> None:
    state = state_of(engine)
    assert [chip.node for chip in state.chips] == ["e1", "e2", "e3", "pg-1", "pg-2", "pg-3", "backup"]
    assert [button.key for button in state.buttons] == list(CATALOGUE)
    assert all("{nodes}" not in button.label for button in state.buttons)
    obstacles = {button.key: button.obstacle for button in state.buttons if button.obstacle}
    assert obstacles == {"site-power-cut": "Not possible now: the lab has no sites."}


def test_node_chips_show_the_role(engine: Engine) -> None:
    state = state_of(engine)
    assert chip(state, "pg-1") == "leader: leader"
    assert chip(state, "pg-2") == "replica: replica"
    assert chip(state, "e1") == "etcd-leader: etcd leader"


def test_unknown_role_is_reported_as_unknown(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.seen = None
    assert chip(state_of(engine), "pg-1") == "unknown: role unknown"


def test_button_names_the_present_target_and_predicts_nothing(engine: Engine) -> None:
    assert button(engine, "primary-frozen") == IncidentButton("primary-frozen", "Freeze the primary", "Freeze pg-1")


def test_button_of_a_running_incident_undoes_it(engine: Engine) -> None:
    entry = engine.inject("primary-frozen")
    [undo] = [button for button in state_of(engine).buttons if button.runs]
    assert (undo.incident_id, undo.label, undo.obstacle) == (entry.id, "Thaw pg-1", "")
    assert chip(state_of(engine), "pg-1") == "frozen: frozen"


def test_inject_from_a_cell_reuses_the_incident_of_a_click(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labhelpers.incidents.engine", lambda _: engine)
    monkeypatch.setattr("labhelpers.incidents.active", lambda _: engine.lab_state().active)
    monkeypatch.setattr(Panel, "_toggle", lambda *_: pytest.fail("the button was pressed again"))
    clicked = engine.inject("primary-frozen")
    lab = cast(Lab, SimpleNamespace(topology=engine.lab_state().topology))
    assert Panel(lab).inject("primary-frozen").id == clicked.id


def test_heal_from_a_cell_waits_for_the_healing_of_a_click(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    may_finish, report = threading.Event(), object()
    wait_for = Panel._wait_for

    def finish_and_wait(*arguments: Any) -> Any:
        may_finish.set()
        return wait_for(*arguments)

    monkeypatch.setattr("labhelpers.incidents.engine", lambda _: engine)
    monkeypatch.setattr(Panel, "_heal", lambda _: may_finish.wait(10) and report)
    monkeypatch.setattr(Panel, "_wait_for", finish_and_wait)
    panel = Panel(cast(Lab, SimpleNamespace(topology=engine.lab_state().topology)))
    panel._heal_clicked()
    assert panel.heal() is report


@pytest.fixture
def panel(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> Panel:
    monkeypatch.setattr("labhelpers.incidents.engine", lambda _: engine)
    return Panel(cast(Lab, SimpleNamespace(topology=engine.lab_state().topology)))


@pytest.mark.parametrize("is_healthy", [True, False])
def test_switchover_clears_only_a_successful_healing_message(
    panel: Panel, driver: ScriptedDriver, monkeypatch: pytest.MonkeyPatch, is_healthy: bool
) -> None:
    for name in ("require_no_challenge", "ensure_up_after_reboot", "describe_changes"):
        monkeypatch.setattr(f"{Panel.__module__}.{name}", lambda *_: [])
    monkeypatch.setattr("labhelpers.incidents.heal", Mock(return_value=HealReport(healthy=is_healthy)))
    panel.heal()
    panel.refresh()
    assert "healthy" in panel.view._message.value
    driver.cluster.seen = healthy(("pg-2", "pg-1", "pg-3"), scenes.ETCD).cluster
    panel.refresh()
    assert ("healthy" not in panel.view._message.value) == is_healthy


def test_double_click_on_thaw_freezes_nothing(panel: Panel, engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(f"{Panel.__module__}.time", clock := Mock(monotonic=lambda: 0))
    monkeypatch.setattr(panel, "_undo", engine.undo)
    engine.inject("primary-frozen")
    panel.refresh()
    clock.monotonic = lambda: 30
    thaw = panel._button_clicked("primary-frozen")
    assert thaw is not None
    thaw.result(10)
    clock.monotonic = lambda: 30.5
    assert panel._button_clicked("primary-frozen") is None


def test_side_panel_leaves_no_summary_in_the_notebook(panel: Panel, capsys: pytest.CaptureFixture[str]) -> None:
    panel._sidecar = object()
    panel.refresh()
    panel.draw_summary()
    assert capsys.readouterr().out == ""


def test_inapplicable_button_is_disabled_with_the_reason(engine: Engine) -> None:
    engine.inject("primary-frozen")
    assert button(engine, "primary-power-cut").obstacle.startswith("Not possible now: pg-1 has had")


def test_nothing_can_be_pressed_while_healing(engine: Engine) -> None:
    assert all(button.obstacle for button in state_of(engine, busy="Healing is in progress.").buttons)


def test_node_frozen_by_hand_gets_a_button(engine: Engine, driver: ScriptedDriver) -> None:
    owner = Owner.of()
    assert owner is not None
    driver.containers["e1"] = "frozen"
    engine.adopt("e1", owner)
    assert state_of(engine).buttons[-1].label == "Thaw e1"


def test_buttons_of_the_chapter_and_of_running_incidents_are_outside_the_menu(
    engine: Engine, driver: ScriptedDriver
) -> None:
    view = PanelView(driver.topology, ["primary-frozen"], on_incident=print, on_heal=print)
    entries = [engine.inject("replica-frozen", [node]) for node in ("pg-2", "pg-3")]
    view.show(state_of(engine), "", busy=set())
    assert [widget.description for widget in view.buttons.values()] == ["Freeze pg-1", "Thaw pg-2", "Thaw pg-3"]
    for entry in entries:
        engine.undo(entry.id)
    view.show(state_of(engine), "", busy=set())
    assert list(view.buttons) == ["primary-frozen"] and list(view.menu_buttons) == list(CATALOGUE)


def test_pressed_button_keeps_the_focus_and_others_do_not_act(engine: Engine, driver: ScriptedDriver) -> None:
    presses: list[str] = []
    view = PanelView(driver.topology, ["primary-frozen", "postgres-crash"], on_incident=presses.append, on_heal=print)
    view.show(state_of(engine), "", busy=set())
    view.buttons["primary-frozen"].click()
    view.show(state_of(engine, busy="Healing is in progress."), "", busy={"primary-frozen"})
    assert presses == ["primary-frozen"]
    assert not view.buttons["primary-frozen"].disabled and view.buttons["postgres-crash"].disabled


def test_html_is_escaped(engine: Engine, driver: ScriptedDriver) -> None:
    assert driver.cluster.seen is not None
    driver.cluster.seen = replace(driver.cluster.seen, members=(Member("pg-1", "replica", "<script>", 3),))
    for render in (chips_html, summary_html):
        html = render(state_of(engine), driver.topology)
        assert "<script>" not in html and "&lt;script&gt;" in html


def test_french_panel_is_translated(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    assert button(engine, "primary-frozen") == IncidentButton("primary-frozen", "Geler le primaire", "Geler pg-1")


class ScriptedMonitor:
    """A monitor that begins at 100 s, when pg-3 leads."""

    def __init__(self) -> None:
        self.unread: list[Record] = [scenes.header(scenes.ZERO + 100), KeyEvent(scenes.ZERO + 100, "held", "pg-3")]
        self.is_outdated = self.is_stopped = False

    def records(self) -> Iterator[Record]:
        while self.unread:
            yield self.unread.pop(0)

    def stop(self) -> None:
        self.is_stopped = True


@pytest.mark.parametrize("change", ["incident", "goto", "reinit", "snapshot"])
def test_chart_follows_the_lab_then_its_recording_and_keeps_that_until_the_lab_changes(
    tmp_path: Path, state: Path, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    monitors: list[ScriptedMonitor] = []
    paths, topology = LabPaths(f"t-{change}"), SimpleNamespace(scope=scenes.header().scope)
    lab = cast(Lab, SimpleNamespace(name=paths.lab, paths=paths, topology=topology))

    def start_monitor(_: Lab) -> Monitor:
        monitors.append(ScriptedMonitor())
        return cast(Monitor, monitors[-1])

    def headline() -> Any:
        chart.update()
        return chart.drawing.figure["layout"]["meta"]

    chart = PanelChart(lab, fills=False, start_monitor=start_monitor)
    assert headline() == "pg-3 holds the leader key."

    records = scenes.until(scenes.frozen_primary(end=16), 15)
    with closing(RecordingWriter(tmp_path / "scene.jsonl")) as writer:
        for record in records:
            writer.write(record)
    session = SimpleNamespace(
        lab=lab, path=tmp_path / "scene.jsonl", header=scenes.header(), recording=Recording(records), accounts=[]
    )
    session.stopped = False
    register(cast(Session, session))
    assert headline() == "pg-1 holds the leader key. Writes succeed."
    assert monitors[0].is_stopped

    session.stopped = True
    assert headline().startswith("pg-1 was still the leader. Writes did not stop. This recording ended at")

    monitors[1].unread += [
        MemberSample(scenes.ZERO + at, member, "running", True, "patroni", "leader")
        for at in (101, 101.5, 102, 102.5)
        for member in ("pg-1", "pg-3")
    ]
    assert "This recording ended at" in headline(), "a split brain that goes on is no new event"
    monitors[1].unread.append(MemberSample(scenes.ZERO + 103, "pg-1", "running", True, "patroni", "replica"))

    monitors[1].unread += [
        MemberSample(scenes.ZERO + at, "pg-1", "running", True, "patroni", "replica", state)
        for at, state in ((103.5, "streaming"), (104, "running"))
    ]
    assert "This recording ended at" in headline(), "nor is a diverged replica that tries to stream"

    if change == "reinit":
        sample = MemberSample(scenes.ZERO + 105, "pg-1", "running", True, "patroni", None, "creating replica")
        monitors[1].unread.append(sample)
    elif change == "snapshot":
        monitors[1].unread += [Mark(scenes.ZERO + 120, "m", "etcd-node-lost", ("e1",))]
        (paths.root / "current").mkdir(parents=True)
        write_position(paths, Position("1", "mine", None, False, None, Expected(), "snapshot mine"))
        with monkeypatch.context() as patch:
            patch.setattr("labhelpers.lifecycle.snapshots.records.is_held", lambda _lab: True)
            assert headline() == "The nodes are restarting for a snapshot."
    elif change == "goto":
        monitors[1].is_outdated = True
    else:
        monitors[1].unread += [Mark(scenes.ZERO + 120, "m", "etcd-node-lost", ("e1",))]
    assert headline().startswith("pg-3 holds the leader key.")
    assert ("e1 frozen" in str(chart.drawing.figure["layout"]["annotations"])) == (change == "incident")
    chart.stop()
    assert all(monitor.is_stopped for monitor in monitors)


def test_panel_of_another_cluster_has_its_name_and_no_chips_and_closes_once(panel: Panel) -> None:
    chart = panel._chart = Mock(scope="17-shop", is_finished=False)
    note, chips = panel.view.widget.children[1:3]
    panel.view.reveal()
    panel.refresh()
    assert 'data-scope="17-shop" data-requests="1" data-open="True"' in note.value
    assert chips.layout.display == "none"
    chart.is_finished = True
    panel.refresh()
    panel.refresh()
    assert 'data-requests="2" data-open="False"' in note.value
    chart.scope = panel.lab.topology.scope
    panel.refresh()
    assert chips.layout.display is None


def test_panel_is_in_the_cell_where_there_is_no_side_area(panel: Panel, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_BATCH", "0")
    monkeypatch.delenv("JPY_SESSION_NAME", raising=False)
    monkeypatch.setattr(f"{Panel.__module__}._replace", lambda *_: panel)
    monkeypatch.setattr("IPython.display.display", display := Mock())
    add_beside(panel.lab, is_open=True)
    assert display.call_args.args[0][WIDGET_MIME]["model_id"] == panel.view.widget.model_id


@pytest.mark.parametrize("state", ["stopped", "starting", "start failed", "creating replica"])
def test_chip_translates_patronis_state(engine: Engine, state: str) -> None:
    lab_state = engine.lab_state()
    assert lab_state.cluster
    members = tuple(replace(member, state=state) for member in lab_state.cluster.members)
    with speaking("fr"):
        panel = panel_state(replace(lab_state, cluster=replace(lab_state.cluster, members=members)))
    assert state not in chip(panel, "pg-2")


def test_field_shows_the_strength_of_its_running_incident(engine: Engine, driver: ScriptedDriver) -> None:
    view = PanelView(driver.topology, [], on_incident=print, on_heal=print)
    field = view.fields["fsync_ms"]
    entry = engine.inject("slow-disk", strength={"fsync_ms": 250})
    view.show(state_of(engine), "", busy=set())
    assert (field.value, field.disabled) == ("250", True)
    engine.undo(entry.id)
    view.show(state_of(engine), "", busy=set())
    assert (field.value, field.disabled) == ("250", False)


@pytest.mark.parametrize(
    ("typed", "result"),
    [
        ("2,5", "pg-1, 2.5 % lost"),
        (" 2.5 ", "pg-1, 2.5 % lost"),
        ("", "“Packets lost (%)”: it is empty. Type a number from 0 to 100."),
        ("2,5,1", "“Packets lost (%)”: '2,5,1' is not a number."),
        ("1,000", "“Packets lost (%)”: '1,000' could mean 1000 or 1."),
        ("101", "“Packets lost (%)” must be a number from 0 to 100, not 101."),
        ("0,001", "“Packets lost (%)” must be 0 or at least 0.01"),
    ],
)
def test_field_injects_what_was_typed_or_nothing(panel: Panel, engine: Engine, monkeypatch, typed, result) -> None:
    monkeypatch.setattr("labhelpers.incidents._refuse_while_busy", lambda _: None)
    panel.refresh()
    panel.view.fields["loss_percent"].value = typed
    error = panel._button_clicked("packet-loss").exception(10)
    assert [entry.summary for entry in engine.active()] == ([] if error else [result])
    assert not error or panel._message.startswith(result)


@pytest.fixture
def with_sites(monkeypatch: pytest.MonkeyPatch) -> None:
    sites = Sites({"A": ("e1", "pg-1", "pg-2"), "B": ("e2", "pg-3")}, (("A", "B", 8.0),))
    monkeypatch.setattr("labhelpers.lab.nodes.topology.read_sites", lambda _: sites)


@pytest.mark.usefixtures("with_sites")
def test_chips_and_buttons_know_the_sites(engine: Engine, driver: ScriptedDriver) -> None:
    html = chips_html(state_of(engine), driver.topology).striptags().replace("★", "●")
    assert html == "Site A● e1pg-1 leaderpg-2 replicaSite B● e2pg-3 replica● e3● backup"
    assert button(engine, "site-power-cut").label == "Cut the power of A"


def test_flapping_link_takes_each_strength_from_its_field_unless_it_is_given(panel: Panel, monkeypatch) -> None:
    monkeypatch.setattr("labhelpers.incidents.inject", inject := Mock())
    panel.view.fields["down_seconds"].value, panel.view.fields["times"].value = "4", "nonsense"
    panel._toggle("link-flaps", None, "A", "B", times=2).result(10)
    inject.assert_called_once_with(
        panel.lab, "link-flaps", "A", "B", owned=True, down_seconds=4, up_seconds=20, times=2
    )
