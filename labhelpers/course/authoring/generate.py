"""Generates the two notebooks of each chapter, without outputs and always with the same bytes.

``notebooks/en/05_switchover.ipynb`` and ``notebooks/fr/05_switchover.ipynb`` are generated and committed; a
check generates them again and names those that differ. A link at each section, and the navigation at the end,
lead to the same place in the other language: both notebooks give the same identity to the same cell, and
JupyterLab follows ``#cell-id=…``. French prose gets its no-break spaces here (:mod:`labhelpers.common.typography`).
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import LANGUAGES, Language, LazyText
from labhelpers.common.state_files import write_text
from labhelpers.common.typography import french
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.course.authoring.source import Cell, Chapter

NAVIGATION_ID = "navigation"
PREVIOUS, NEXT = LazyText("Previous"), LazyText("Next")


def other(language: Language) -> Language:
    return "fr" if language == "en" else "en"


def notebook_json(chapter: Chapter, language: Language, course: Sequence[Chapter]) -> str:
    """The chapter's notebook in that language; ``course`` is all chapters in order, for the links."""
    import nbformat

    cells = [_notebook_cell(chapter, cell, language) for cell in chapter.cells_in(language)]
    cells.append(_markdown(NAVIGATION_ID, _navigation(chapter, language, course), {"tags": ["navigation"]}))
    notebook = nbformat.from_dict(
        {
            "nbformat": 4,
            "nbformat_minor": 5,
            "metadata": {
                "kernelspec": KERNELS[language].in_notebook(),
                "language_info": {"name": "python", "file_extension": ".py", "mimetype": "text/x-python"},
                "workshop": {
                    "chapter": chapter.number,
                    "language": language,
                    "title": chapter.title[language],
                    "minutes": chapter.minutes,
                },
            },
            "cells": cells,
        }
    )
    nbformat.validate(notebook)
    return nbformat.writes(notebook, version=4).rstrip("\n") + "\n"


def _notebook_cell(chapter: Chapter, cell: Cell, language: Language) -> dict[str, Any]:
    metadata = {name: value for name, value in cell.metadata.items() if name != "anchor"}
    text = french(cell.text) if cell.lang == "fr" else cell.text
    if cell.kind == "code":
        return {
            "cell_type": "code",
            "id": cell.id,
            "metadata": metadata,
            "source": text,
            "outputs": [],
            "execution_count": None,
        }
    if cell.heading_level in (1, 2):
        text = f"{_language_switch(chapter, cell, language)}\n\n{text}"
    return _markdown(cell.id, text, metadata)


def _markdown(identity: str, text: str, metadata: dict[str, Any]) -> dict[str, Any]:
    return {"cell_type": "markdown", "id": identity, "metadata": metadata, "source": text}


def _link(chapter: Chapter, language: Language, cell_id: str) -> str:
    return f"../{language}/{chapter.name}.ipynb#cell-id={cell_id}"


def _language_switch(chapter: Chapter, cell: Cell, language: Language) -> str:
    """The link to the other language, above a section's heading so that it is not in the table of contents."""
    there = other(language)
    return (
        f'<div align="right"><small><a href="{_link(chapter, there, cell.id)}">'
        f"{KERNELS[there].display_name}</a></small></div>"
    )


def _navigation(chapter: Chapter, language: Language, course: Sequence[Chapter]) -> str:
    names = [one.name for one in course]
    here = names.index(chapter.name)
    there = other(language)
    links = []
    if here > 0:
        before = course[here - 1]
        links.append(
            f"← {PREVIOUS.translate(language)}: [{before.number} {before.title[language]}]({before.name}.ipynb)"
        )
    links.append(f"[{KERNELS[there].display_name}]({_link(chapter, there, NAVIGATION_ID)})")
    if here + 1 < len(course):
        after = course[here + 1]
        links.append(f"{NEXT.translate(language)}: [{after.number} {after.title[language]}]({after.name}.ipynb) →")
    text = "---\n\n" + " &nbsp;·&nbsp; ".join(links)
    return french(text.replace(": [", " : [")) if language == "fr" else text


def generate(course: Sequence[Chapter], directory: Path) -> list[Path]:
    """Writes all notebooks, removes those whose source is gone, and returns the paths that changed."""
    wanted = _wanted(course, directory)
    changed = _differing(wanted, directory)
    for path in changed:
        if path in wanted:
            write_text(path, wanted[path])
        else:
            path.unlink()
    return changed


def differences(course: Sequence[Chapter], directory: Path) -> list[Path]:
    """The notebooks that :func:`generate` would write or remove."""
    return _differing(_wanted(course, directory), directory)


def _wanted(course: Sequence[Chapter], directory: Path) -> dict[Path, str]:
    return {
        directory / language / f"{chapter.name}.ipynb": notebook_json(chapter, language, course)
        for chapter in course
        for language in LANGUAGES
    }


def _differing(wanted: dict[Path, str], directory: Path) -> list[Path]:
    present = {path for language in LANGUAGES for path in (directory / language).glob("*.ipynb")}
    same = {path for path in present & wanted.keys() if path.read_text(encoding="utf-8") == wanted[path]}
    return sorted((present | wanted.keys()) - same)
