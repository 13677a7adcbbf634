"""The lab's watchdog cuts a node's power when Patroni's keepalives stop, and only then; nothing of it stays behind."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from queue import SimpleQueue

import pytest
from patroni.watchdog import linux

from labhelpers.common.locks import is_locked
from labhelpers.common.processes import Owner
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.engine import DEFAULT_MINUTES, Engine
from labhelpers.incidents.errors import JournalUnwritableError
from labhelpers.incidents.healing.leftovers import survey
from labhelpers.incidents.healing.repair import heal
from labhelpers.incidents.journal import Incident, Journal
from labhelpers.incidents.prediction.query import parts_of
from labhelpers.incidents.prediction.unmodelled import MemberDetails
from labhelpers.incidents.watchdog_device import FIFO, READ_FIFO, REMOVE_SECTION, unconfigure
from labhelpers.incidents.watchdog_process import guard
from tests.support.clock import Clock
from tests.support.scripted_driver import ScriptedDriver, engine_with

OBSERVED_SECONDS = 200
ARM = {0: "timeout=15"}
HOLD_LOCK = """
import sys, time
from pathlib import Path
from labhelpers.common import locks
with locks.held(Path(sys.argv[1]), "watchdog"):
    print("held", flush=True)
    time.sleep(60)
"""


def power_cut_at(engine: Engine, driver: ScriptedDriver, events: Mapping[int, str]) -> int | None:
    """Play messages and states of pg-1, by second; return the second in which its watchdog cut the power, if any."""
    clock, messages, pending = Clock(), SimpleQueue[str](), dict(events)
    start = clock.now

    def is_reading() -> bool:
        event = pending.pop(int(clock.now - start), None)
        if event in ("running", "frozen", "stopped"):
            driver.containers["pg-1"] = event
        elif event is not None:
            messages.put(event)
        return clock.now - start < OBSERVED_SECONDS

    with pytest.MonkeyPatch.context() as monkeypatch:
        clock.rule(monkeypatch, "incidents.watchdog_process")
        guard(engine, "pg-1", messages, is_reading)
    return round(clock.now - start) if "pg-1" in driver.network.down else None


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        pytest.param({}, None, id="never armed"),
        pytest.param(ARM, 15, id="no keepalive"),
        pytest.param({**ARM, 6: "1", 12: "1"}, 27, id="keepalives stop"),
        pytest.param({**dict.fromkeys(range(0, OBSERVED_SECONDS, 14), "1"), **ARM}, None, id="keepalives continue"),
        pytest.param({**ARM, 6: "V"}, None, id="magic close"),
        pytest.param({**ARM, 6: "V", 50: "timeout=25"}, 75, id="armed again"),
        pytest.param({**ARM, 5: "frozen", 105: "running"}, 115, id="frozen node"),
        pytest.param({**ARM, 5: "stopped", 8: "running"}, None, id="stopped node"),
        pytest.param({**ARM, 1: "timeout=" + "9" * 5000, 2: "timeout=-1", 3: "pg-2"}, 18, id="nonsense"),
    ],
)
def test_power_is_cut_when_a_keepalive_is_overdue(
    engine: Engine, driver: ScriptedDriver, events: Mapping[int, str], expected: int | None
) -> None:
    assert power_cut_at(engine, driver, events) == expected
    assert [entry.nodes for entry in engine.active()] == ([] if expected is None else [("pg-1",)])


def test_healing_powers_on_a_node_that_already_had_an_incident(engine: Engine, driver: ScriptedDriver) -> None:
    engine.inject("patroni-frozen")
    power_cut_at(engine, driver, ARM)
    assert driver.containers["pg-1"] == "stopped"
    assert len(heal(engine).undone) == 2
    assert survey(driver).leftovers == ()


def test_power_is_not_cut_without_an_entry_in_the_journal(driver: ScriptedDriver) -> None:
    class FullDisk(Journal):
        def write(self, entry: Incident) -> None:
            raise JournalUnwritableError(self.directory, "full")

    with pytest.raises(JournalUnwritableError):
        power_cut_at(engine_with(FullDisk, driver), driver, ARM)
    assert survey(driver).leftovers == ()


def test_power_cut_lasts_as_long_as_the_notebook_or_else_for_the_default_time(engine: Engine) -> None:
    kernel = Owner.of()
    assert kernel is not None
    engine.cut_power("pg-1", "")
    engine.journal.open_notebook(kernel)
    engine.cut_power("pg-2", "")
    alone, in_notebook = engine.active()
    assert alone.remaining_seconds == pytest.approx(60 * DEFAULT_MINUTES, abs=10)
    assert (in_notebook.owner, in_notebook.until_monotonic) == (kernel, None)


@pytest.fixture
def lock(engine: Engine) -> Iterator[Path]:
    """The lock of pg-2's watchdog, held by another process."""
    path = engine.journal.watchdog_lock("pg-2")
    with subprocess.Popen([sys.executable, "-c", HOLD_LOCK, str(path)], stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None and holder.stdout.readline() == b"held\n"
        yield path
        holder.kill()


def test_healing_ends_the_process_and_removes_the_device(engine: Engine, driver: ScriptedDriver, lock: Path) -> None:
    driver.nodes.answers["pg-2"] = "watchdog\n"

    def repaired(_: str) -> None:
        driver.nodes.answers.clear()

    assert heal(engine, progress=repaired).ok
    assert not is_locked(lock)
    assert any(REMOVE_SECTION in script for script in driver.nodes.scripts_on("pg-2"))


@pytest.mark.parametrize("keep_data", [True, False])
def test_stopping_the_lab_ends_the_process(engine: Engine, driver: ScriptedDriver, lock: Path, keep_data: bool) -> None:
    engine.forget(keep_data=keep_data)
    assert not is_locked(lock)
    assert any(REMOVE_SECTION in script for script in driver.nodes.scripts_on("pg-2")) == keep_data


def test_only_a_section_for_the_labs_device_is_removed(driver: ScriptedDriver, tmp_path: Path) -> None:
    text = "name: pg-1\nwatchdog:\n  mode: required\n  device: {}\ntags:\n  nosync: true\n"
    ours, other = tmp_path / "17-main.yml", tmp_path / "17-shop.yml"
    ours.write_text(text.format(FIFO))
    other.write_text(text.format("/dev/no-watchdog"))
    unconfigure(driver)
    [script] = driver.nodes.scripts_on("pg-1")
    subprocess.run(["bash", "-c", script.replace("/etc/patroni", str(tmp_path))], check=True)
    assert ours.read_text() == "name: pg-1\ntags:\n  nosync: true\n"
    assert other.read_text() == text.format("/dev/no-watchdog")


def test_watchdog_reader_understands_patronis_driver_and_removes_the_fifo(tmp_path: Path) -> None:
    fifo = tmp_path / "watchdog"
    with subprocess.Popen(["bash", "-c", READ_FIFO.replace(FIFO, str(fifo))], stdout=subprocess.PIPE) as reader:
        try:
            wait_until(fifo.is_fifo, goal="the FIFO", timeout=10)
            device = linux.TestingWatchdogDevice(str(fifo))
            for timeout in (15, 25):  # the reader outlasts a close
                device.open()
                device.set_timeout(timeout)
                device.keepalive()
                device.close()
            assert reader.stdout is not None
            lines = [reader.stdout.readline() for _ in range(6)]
        finally:
            reader.terminate()
    assert b"".join(lines).split() == [b"timeout=15", b"1", b"V", b"timeout=25", b"1", b"V"]
    assert list(tmp_path.iterdir()) == []


def test_prediction_includes_the_labs_watchdog_device(engine: Engine, driver: ScriptedDriver) -> None:
    driver.cluster.details_of = {
        "pg-1": MemberDetails(config={"watchdog": {"mode": "required", "driver": "testing"}}),
        "pg-2": MemberDetails(config={"watchdog": {"mode": "required"}}),
    }
    question = CATALOGUE["patroni-frozen"].question(engine.lab_state(), ("pg-1",))
    assert question is not None
    cluster, *_ = parts_of(question.text)
    assert [question.with_names(member) for member in cluster.watchdogs] == ["pg-1"]
