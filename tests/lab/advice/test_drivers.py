"""The runbook page ``drivers``, which applies chapter 17's advice to three drivers."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.lab.lab import Lab
from tests.lab.advice.quotes import Command, Sentence, proves
from tests.support import drivers
from tests.support.drivers import Variant

TIMEOUT = Sentence("17", "Give every statement a timeout that closes the connection")
CLOSING_PROXY = Command("17", "on-marked-down shutdown-sessions")
CONTROLS = [Variant(driver, is_proxied=False, has_settings=False) for driver in drivers.COMMANDS]
PROXIED = [Variant(driver, is_proxied=True, has_settings=True) for driver in drivers.COMMANDS]
DIRECT_JDBC = Variant("JDBC", is_proxied=False, has_settings=True)
DIRECT_SQLALCHEMY = Variant("SQLAlchemy", is_proxied=False, has_settings=True)


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("drivers")
    drivers.install(directory)
    return directory


@proves(TIMEOUT, CLOSING_PROXY)
@pytest.mark.parametrize(
    ("incident", "advised", "controls"),
    [
        ("primary-power-cut", [*PROXIED, DIRECT_JDBC, DIRECT_SQLALCHEMY], CONTROLS),
        ("primary-frozen", [*PROXIED, DIRECT_JDBC], [*CONTROLS, DIRECT_SQLALCHEMY]),  # libpq does not detect a freeze
    ],
    ids=["power-cut", "freeze"],
)
def test_programs_recover_with_the_advice_and_hang_with_the_defaults(
    lab: Lab, directory: Path, incident: str, advised: list[Variant], controls: list[Variant]
) -> None:
    drivers.prepare(lab)

    rows = drivers.measure(lab, directory, incident, advised + controls, timeout=60)

    print(*(f"{variant.name}: {drivers.outcome(row)}" for variant, row in rows.items()), sep="\n")
    assert [variant.name for variant in advised if not rows[variant].recovered] == []
    assert [variant.name for variant in controls if rows[variant].resumed] == []
