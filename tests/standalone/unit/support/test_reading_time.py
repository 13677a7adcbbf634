"""The pauses of a batch at a reader's pace, and the comparison of outputs with the prose."""

from __future__ import annotations

import re

import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_output

from labhelpers.course.execution.executor import CellStarted
from tests.support.course_files import read_course
from tests.support.expected_outputs import unmet_expectations
from tests.support.reading_time import SlowReader


def test_a_reader_pauses_for_visible_text_and_takes_one_break_during_an_incident() -> None:
    cells = [
        new_markdown_cell("word " * 98 + "<details><summary>Solution</summary>" + "folded " * 500 + "</details>"),
        new_code_cell("freeze"),
        new_markdown_cell("word " * 200),
        new_code_cell(""),
        new_code_cell("folded code", metadata={"jupyter": {"source_hidden": True}}),
        new_code_cell("thaw"),
    ]
    pauses: list[float] = []
    states = iter([[], ["primary-frozen"], ["primary-frozen"]])
    reader = SlowReader(cells, lambda: next(states), pauses.append)
    for index in (1, 2, 3):
        reader(CellStarted(index, 3, ""))
    assert pauses == pytest.approx([30, 60, 600, 0.3])
    assert reader.break_during == ["primary-frozen"]


def test_an_output_that_contradicts_the_prose_is_reported() -> None:
    cell = new_code_cell("show", metadata={"expect": ["^ttl: 30$", "lag 0"]})
    outputs = [new_output("stream", text="a\nttl: 30\n"), new_output("display_data", {"text/plain": "lag 2"})]
    assert unmet_expectations(cell, outputs).startswith("['lag 0'] not in")
    assert not unmet_expectations(cell, [*outputs, new_output("stream", text="lag 0")])


@pytest.mark.slow
def test_each_expectation_of_the_course_is_a_list_of_expressions_that_can_fail() -> None:
    for chapter in read_course():
        for cell in chapter.cells:
            patterns = cell.metadata.get("expect", [])
            assert isinstance(patterns, list), f"{chapter.name}:{cell.line}"
            assert not any(re.search(pattern, "") for pattern in patterns), f"{chapter.name}:{cell.line}"
