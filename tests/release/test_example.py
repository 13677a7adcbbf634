"""The README's executed chapter is current. Making it again takes a lab, so only the release check asks for that."""

from __future__ import annotations

import re

import nbformat

from tests.standalone.static.test_front_page import ROOT, TEXT


def test_example_has_the_visible_commands_of_the_chapter() -> None:
    cells = nbformat.read(ROOT / "notebooks/en/07_failover.ipynb", as_version=4).cells
    sources = [cell.source for cell in cells if cell.cell_type == "code" and not is_hidden(cell)]
    commands = [re.sub(r"\A%%solution.*\n", "", source).strip() for source in sources]
    shown = re.findall(r"^```shell\n(.*?)\n```", TEXT, re.S | re.M)
    assert shown == commands, "execute it again: see docs/contributing/publishing.md"


def is_hidden(cell: nbformat.NotebookNode) -> bool:
    return bool({"automatic", "exercise"} & set(tags := cell.metadata.get("tags", ()))) and "solution" not in tags
