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


@pytest.mark.parametrize("file", [file for _, file in drivers.COMMANDS.values()])
def test_lines_to_copy_are_all_the_settings_of_the_program(page: str, file: str) -> None:
    program = (NOTEBOOKS / "drivers" / file).read_text(encoding="utf-8")
    settings = SETTINGS.search(program, program.rindex("\n", 0, program.index('"--defaults"')))
    [section] = [section for section in page.split("\n## ")[1:] if f"/drivers/{file})" in section]
    assert re.findall(r"```\w+\n(.*?)```", section, re.S) == [textwrap.dedent(settings["lines"])]


def test_page_measures_as_the_lab_test_does(page: str) -> None:
    for text in (drivers.PATTERN, drivers.TABLE, f'"PGPORT": {drivers.CLOSING_PORT}'):
        assert text in page


def test_page_has_at_most_900_words(page: str) -> None:
    assert sum(any(map(str.isalnum, word)) for word in page.split()) <= 900
