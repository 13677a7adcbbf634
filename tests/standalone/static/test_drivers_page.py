"""The runbook page ``drivers`` shows the lines with which the programs of ``notebooks/drivers`` are measured."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path

import pytest

from tests.support import drivers

NOTEBOOKS = Path(__file__).parents[3] / "notebooks"
SETTINGS = re.compile(r"^(?P<indent> *)(?:\}? ?else|if \(!.*--defaults).*\n(?P<lines>(?:(?P=indent) +.*\n)+)", re.M)
"""The branch that a program takes without ``--defaults``."""


@pytest.fixture(params=["en", "fr"])
def page(request: pytest.FixtureRequest) -> str:
    return (NOTEBOOKS / request.param / "runbooks" / "drivers.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("language", ["en", "fr"])
@pytest.mark.parametrize("driver", drivers.COMMANDS)
def test_lines_to_copy_are_all_the_settings_of_the_program(driver: str, language: str) -> None:
    program = (NOTEBOOKS / "drivers" / drivers.COMMANDS[driver][1]).read_text(encoding="utf-8")
    settings = SETTINGS.search(program, program.rindex("\n", 0, program.index('"--defaults"')))
    assert drivers.page_lines(driver, language) == textwrap.dedent(settings["lines"])


def test_page_measures_as_the_lab_test_does(page: str) -> None:
    for text in (drivers.PATTERN, drivers.TABLE, f'"PGPORT": {drivers.CLOSING_PORT}'):
        assert text in page


def test_page_has_at_most_1050_words(page: str) -> None:
    assert sum(any(map(str.isalnum, word)) for word in page.split()) <= 1050
