"""The example of "A chapter of your own" runs on a real cluster, and gets its slides, its handout and its sweep."""

from __future__ import annotations

import csv
from pathlib import Path

from bs4 import BeautifulSoup

from tests.support.labs import session_lab
from tests.support.own_chapter import COMMANDS, FILES, SWEEP, save_chapter, type_in


def test_guides_commands_make_a_run_its_slides_and_its_handout(tmp_path: Path) -> None:
    folder = save_chapter(tmp_path)
    result = type_in(tmp_path, COMMANDS, WORKSHOP_LAB=session_lab("test-own"))
    assert result.returncode == 0, result.stdout + result.stderr
    assert "the cluster has Acme's timing" in result.stdout
    assert {str(path.relative_to(tmp_path)) for path in folder.rglob("*") if path.is_file()} == set(FILES)
    deck, handout = (
        BeautifulSoup((tmp_path / "mine" / name).read_text(encoding="utf-8"), "html.parser")
        for name in ("slides/en/50_acme.html", "book/en/handout.html")
    )
    assert deck.select(".missing") == [] and len(deck.select(".quiz .right")) == 1
    for page in (deck, handout):
        assert page.select("img[src^='data:image/svg']") and page.select(".chart svg")
    assert handout.select(".chart") == handout.select(".answers .chart")
    assert "rewind fails" not in handout.get_text()


def test_guides_sweep_measures_an_outage_for_each_value(tmp_path: Path) -> None:
    save_chapter(tmp_path)
    result = type_in(tmp_path, SWEEP, WORKSHOP_LAB=session_lab("test-own"))
    assert result.returncode == 0, result.stdout + result.stderr
    [summary] = tmp_path.glob("mine/runs/*/summary.csv")
    rows = csv.DictReader(summary.read_text(encoding="utf-8-sig").splitlines())
    assert [float(row["loop_wait_seconds"]) for row in rows] == [2, 10]
