"""What many of these tests need: English sentences, a scripted lab and its incidents."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import settings

from labhelpers.incidents.engine import Engine
from tests.support.scripted_driver import ScriptedDriver

# The same examples in every run.
settings.register_profile("repeatable", derandomize=True, database=None)
settings.load_profile("repeatable")


@pytest.fixture
def english(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sentences are English, whoever runs the tests."""
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")


@pytest.fixture
def driver(tmp_path: Path) -> ScriptedDriver:
    return ScriptedDriver(tmp_path)


@pytest.fixture
def engine(driver: ScriptedDriver) -> Engine:
    """It injects and undoes without the process that undoes on its own."""
    return Engine(driver, ensure_auto_undo=lambda: None)


@pytest.fixture
def host_in_paris() -> Iterator[None]:
    """This machine's zone differs from that of the nodes."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("TZ", "CET-1CEST")
        time.tzset()
        yield
    time.tzset()
