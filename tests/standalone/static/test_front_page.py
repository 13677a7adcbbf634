"""A forge can show the README's executed chapter. ``docs/make_front_page.py`` makes it."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import nbformat

ROOT = Path(__file__).parents[3]
CHAPTER = ROOT / "notebooks/en/07_failover.ipynb"
EXAMPLE = ROOT / "docs/examples" / CHAPTER.name


def cells_of(path: Path, cell_type: str) -> list[Any]:
    return [cell for cell in nbformat.read(path, as_version=4).cells if cell.cell_type == cell_type]


def test_example_ran_to_its_end_and_has_only_text_and_pictures() -> None:
    cells = cells_of(EXAMPLE, "code")
    outputs = [output for cell in cells for output in cell.outputs]
    assert all(cell.execution_count for cell in cells)
    assert {output.output_type for output in outputs} == {"stream", "display_data"}
    assert {form for output in outputs for form in output.get("data", ())} == {"text/plain", "image/png"}


def test_example_names_no_path_of_the_machine_that_ran_it() -> None:
    outputs = [output for cell in cells_of(EXAMPLE, "code") for output in cell.outputs]
    text = "\n".join(output.get("text") or output.data["text/plain"] for output in outputs)
    assert re.findall(r"\S*(?:/home/|/tmp/|\.venv/|/labhelpers/|/patroni-workshop/)\S*", text) == []


def test_links_of_the_example_lead_to_the_chapters() -> None:
    prose = "\n".join(cell.source for cell in cells_of(EXAMPLE, "markdown"))
    links = re.findall(r'[("]([\w./]+\.ipynb)', prose)
    assert links
    assert [link for link in links if not (EXAMPLE.parent / link).exists()] == []
