"""Each runbook is complete, has the same commands in both languages, and is executed by ``tests/runbooks``."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.runbook_text import blocks_of, runbook_texts

ENGLISH, FRENCH = runbook_texts("en"), runbook_texts("fr")
SECTIONS = ["Preconditions", "Steps", "Verification", "Rollback", "Downtime"]

pytestmark = pytest.mark.parametrize("name", ENGLISH)


def test_runbook_has_all_sections(name: str) -> None:
    assert re.findall(r"^### (.+)", ENGLISH[name], re.M) == SECTIONS
    assert len(re.findall(r"^### ", FRENCH[name], re.M)) == len(SECTIONS)


def test_both_languages_have_the_same_commands(name: str) -> None:
    english, french = (
        [(block.nodes, block.user, block.script) for block in blocks_of(texts[name])] for texts in (ENGLISH, FRENCH)
    )
    assert english == french


def test_each_block_names_its_nodes_and_is_valid_bash(name: str) -> None:
    blocks = blocks_of(ENGLISH[name])
    assert len(blocks) == ENGLISH[name].count("```bash")
    for block in blocks:
        assert block.nodes, block
        subprocess.run(["bash", "-n"], input=block.script, text=True, check=True)


def test_a_test_executes_it(name: str) -> None:
    tests = "".join(path.read_text() for path in (Path(__file__).parents[1] / "runbooks").glob("test_*.py"))
    assert f'Runbook(lab, "{name}")' in tests
