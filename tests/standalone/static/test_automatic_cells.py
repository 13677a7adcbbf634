"""What the JupyterLab extension relies on in the generated notebooks."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from labhelpers.course.authoring.catalogue import notebooks_directory

COURSE_MAGIC = re.compile(r"^ *%+(load_ext|chapter|task|predict|outcome|check|solution)\b", re.M)

pytestmark = pytest.mark.parametrize(
    "path", sorted(notebooks_directory().glob("??/*.ipynb")), ids=lambda path: f"{path.parent.name}-{path.stem}"
)


def cells_of(path: Path) -> list[Any]:
    return list(json.loads(path.read_bytes())["cells"])


def test_folded_and_course_cells_are_tagged_automatic(path: Path) -> None:
    """JupyterLab draws a folded cell as a grey line, unless the extension hides it."""
    for cell in cells_of(path):
        source, is_folded = "".join(cell["source"]), cell["metadata"].get("jupyter", {}).get("source_hidden")
        if is_folded or (cell["cell_type"] == "code" and COURSE_MAGIC.search(source)):
            assert "automatic" in cell["metadata"].get("tags", ()), source


def test_each_card_is_followed_by_its_exercise_and_its_solution(path: Path) -> None:
    tags = [cell["metadata"].get("tags", ()) for cell in cells_of(path) if cell["cell_type"] == "code"]
    cards = [index for index, names in enumerate(tags) if "task" in names]
    assert all("exercise" in tags[index + 1] for index in cards)
    assert [index for index, names in enumerate(tags) if "solution" in names] == [index + 2 for index in cards]


def test_task_that_needs_an_experiment_has_a_step_above_that_repeats_it(path: Path) -> None:
    since_first_step = ""
    for cell in cells_of(path):
        tags = cell["metadata"].get("tags", ())
        if "experiment" in tags or since_first_step:
            since_first_step = ("" if "experiment" in tags else since_first_step) + "".join(cell["source"])
        if "needs-experiment" in tags:
            assert "task" in tags and re.search(r"\.(start|inject)\(", since_first_step), cell["source"]
