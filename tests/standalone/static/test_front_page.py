"""A forge can show the README's executed chapter. ``docs/make_front_page.py`` makes it."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
EXAMPLE = ROOT / "docs/examples/07_failover.md"
TEXT = EXAMPLE.read_text(encoding="utf-8")


def test_example_has_no_hidden_code() -> None:
    assert re.findall(r"%(?:task|outcome|watch|check|%predict|%solution|%wait)|experiment\.\w+\(|▶ run", TEXT) == []


def test_example_ticks_no_answer() -> None:
    assert set(re.findall(r"^> (\(.\)) ", TEXT, re.M)) == {"( )"}


def test_example_names_no_path_of_the_machine_that_ran_it() -> None:
    assert re.findall(r"\S*(?:/home/|/tmp/|\.venv/|/labhelpers/|/patroni-workshop/)\S*", TEXT) == []


def test_links_and_pictures_of_the_example_are_files() -> None:
    addresses = re.findall(r'(?:\]\(|(?:src|href)=")(?!https:|#)([^)"#?]+)', TEXT)
    assert {Path(address).suffix for address in addresses} >= {".ipynb", ".svg", ".png"}
    assert [address for address in addresses if not (EXAMPLE.parent / address).exists()] == []
