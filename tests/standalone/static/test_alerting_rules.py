"""Each alerting rule of the file to take home is triggered on a real lab, and links to a page that exists."""

from __future__ import annotations

import re

import pytest
import yaml

from labhelpers.course.authoring.catalogue import MONITORING, clone_root
from tests.support.course_files import read_course

GROUPS = yaml.safe_load((MONITORING / "patroni.rules.yml").read_text(encoding="utf-8"))["groups"]
RULES = {rule["alert"]: rule for group in GROUPS for rule in group["rules"]}


def test_each_alerting_rule_is_tested_with_an_incident() -> None:
    (chapter,) = (chapter for chapter in read_course() if chapter.number == "23")
    code = "\n".join(cell.text for cell in chapter.cells if cell.kind == "code")
    code += (clone_root() / "tests" / "lab" / "production" / "test_alerts.py").read_text(encoding="utf-8")
    awaited = re.findall(r'"(\w+)"', "".join(re.findall(r"alerts\.wait_for\(([^)]*)\)", code)))
    assert set(awaited) == set(RULES)


@pytest.mark.parametrize("name", RULES)
def test_rule_links_to_a_runbook_that_the_index_names_for_it(name: str) -> None:
    page, _, anchor = RULES[name]["annotations"]["runbook_url"].removeprefix("REPOSITORY_URL/").partition("#")
    text = (clone_root() / page).read_text(encoding="utf-8")
    assert not anchor or f"## {anchor}" in text.lower().splitlines()
    index = (clone_root() / "notebooks/en/runbooks/index.md").read_text(encoding="utf-8").splitlines()
    link = page.removeprefix("notebooks/en/runbooks/") + (f"#{anchor}" if anchor else "")
    assert any(f"`{name}`" in row and link in row for row in index)
