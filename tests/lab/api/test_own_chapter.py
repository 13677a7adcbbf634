"""The example of "A chapter of your own" runs on a real cluster, and gets its slides and its handout."""

from __future__ import annotations

import shutil
from pathlib import Path

from bs4 import BeautifulSoup

from labhelpers.course.authoring.catalogue import clone_root
from tests.support.labs import session_lab
from tests.support.own_chapter import COMMANDS, clone_with_chapter, type_in


def test_guides_commands_make_a_run_its_slides_and_its_handout(tmp_path: Path) -> None:
    clone, lab = clone_with_chapter(tmp_path), session_lab("test-own")
    # The copy needs an environment of its own: kernels ignore PYTHONPATH, and would import this clone's package.
    for name in ("workshop", "pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(clone_root() / name, clone)
    for command in COMMANDS:
        result = type_in(clone, command, WORKSHOP_LAB=lab)
        assert result.returncode == 0, result.stdout + result.stderr
    deck, handout = (
        BeautifulSoup((clone / "notebooks/mine" / name).read_text(encoding="utf-8"), "html.parser")
        for name in ("slides/en/50_acme.html", "book/en/handout.html")
    )
    assert deck.select(".missing") == []
    assert [answer.get_text() for answer in deck.select(".quiz .right")] == ["they do"]
    for page in (deck, handout):
        assert page.select("img[src^='data:image/png']") and page.select(".chart svg")
