"""Generates the two notebooks of each chapter, reproducibly and without outputs.

``notebooks/en/05_switchover.ipynb`` and ``notebooks/fr/05_switchover.ipynb`` are generated and committed; a
check generates them again and names those that differ. A link above the title, and the navigation at the end,
lead to the same place in the other language: both notebooks give the same ID to the same cell, and
JupyterLab follows ``#cell-id=…``. French prose gets its no-break spaces here
(:mod:`labhelpers.common.typography`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import LANGUAGES, Language, LazyText
from labhelpers.common.state_files import write_text
from labhelpers.common.typography import french
from labhelpers.course.authoring.catalogue import MINE, PATH_TITLES, PATHS
from labhelpers.course.authoring.figures import with_figures
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.course.authoring.placeholder import with_prompt
from labhelpers.course.authoring.provenance import CHECKSUM, FORMAT, checksum
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.course.authoring.tasks import notebook_cells
from labhelpers.course.authoring.updates import version_of
from labhelpers.course.authoring.user_files import is_users, keep, record_generated

NAVIGATION_ID = "navigation"
PREDICT_CAPTION = LazyText("▶ run this cell (Shift+Enter) to see the question")
RUN_CAPTION = LazyText("▶ run this cell (Shift+Enter)")
CHECK_CAPTION = LazyText("▶ run this cell (Shift+Enter) to check the lab")
OUTCOME_CAPTION = LazyText("▶ run this cell (Shift+Enter) to compare the result with your prediction")
INTERNAL_LINE = re.compile(r"^ *%outcome |\A%check +[^\s#].*\Z", re.M)
"""``%outcome``, whose condition gives the answer away, or a cell that only runs checks by name."""
SETUP_CODE = re.compile(r"^%load_ext |\Apanel\.open\(.*\Z", re.M)
"""Code that a new kernel needs in the middle of a chapter, and that is safe to repeat."""
PATH_ENDS = LazyText("This is the last chapter of the learning path ({paths}).")
LANGUAGE_INFO = {"name": "python", "file_extension": ".py", "mimetype": "text/x-python"}
PREVIOUS, NEXT = LazyText("Previous"), LazyText("Next")


def other(language: Language) -> Language:
    """Return the course's other language.

    Args:
        language: ``en`` or ``fr``.
    """
    return "fr" if language == "en" else "en"


def notebook_json(chapter: Chapter, language: Language, course: Sequence[Chapter], *, for_batch: bool = False) -> str:
    """Return the text of a chapter's ``.ipynb`` file.

    Args:
        course: All chapters in order, for the links to the previous and the next one.
        for_batch: Keep the prose of the solutions, because an executed notebook has no interactive cards to show it.
            Add no caption to checks and outcomes, because a batch's report names each cell by its first line.
    """
    import nbformat

    cells = [
        _notebook_cell(chapter, cell if for_batch else _fold_internal_names(cell, language), language)
        for cell in notebook_cells(chapter, language, has_cards=not for_batch)
    ]
    cells.append(_markdown(NAVIGATION_ID, _navigation(chapter, language, course), {"tags": ["navigation"]}))
    if not for_batch:
        for cell in cells:
            _lock(cell)
            cell["metadata"][CHECKSUM] = checksum(cell)
    notebook = nbformat.from_dict(
        {
            "nbformat": 4,
            "nbformat_minor": 5,
            "metadata": {
                "kernelspec": KERNELS[language].in_notebook(),
                "language_info": LANGUAGE_INFO,
                "workshop": {
                    "chapter": chapter.number,
                    "edition": chapter.edition.name,
                    "format": FORMAT,
                    "language": language,
                    "title": chapter.title[language],
                    "minutes": chapter.minutes,
                    "version": version_of(cells),
                },
            },
            "cells": cells,
        }
    )
    nbformat.validate(notebook)
    return nbformat.writes(notebook, version=4).rstrip("\n") + "\n"


def _notebook_cell(chapter: Chapter, cell: Cell, language: Language) -> dict[str, Any]:
    metadata = {name: value for name, value in cell.metadata.items() if name not in ("advice", "anchor", "awaits")}
    text = french(cell.text) if cell.lang == "fr" else cell.text
    if text and "exercise" in metadata.get("tags", ()):
        text = with_prompt(text, language)
    if text.startswith("%%predict "):  # the first line is all that a folded cell shows
        text = text.replace("\n", f"  # {PREDICT_CAPTION.translate(language)}\n", 1)
    if advice := cell.metadata.get("advice"):
        sentence = french(advice["fr"]) if language == "fr" else advice["en"]
        text = text.replace("\n", f' --advice "{sentence}"\n', 1)
    if cell.is_automatic:
        metadata["tags"] = _automatic_tags(cell)
    if labels := metadata.get("button"):
        metadata["button"] = french(labels["fr"]) if language == "fr" else labels["en"]
    if cell.kind == "code":
        return {
            "cell_type": "code",
            "id": cell.id,
            "metadata": metadata,
            "source": text,
            "outputs": [],
            "execution_count": None,
        }
    if cell.heading_level == 1 and not chapter.only_language:
        text = f"{_language_switch(chapter, cell, language)}\n\n{text}"
    return _markdown(cell.id, with_figures(text, cell, chapter), metadata)


def _lock(cell: dict[str, Any]) -> None:
    """Keep Jupyter from deleting a cell, and from editing any but a visible command.

    https://nbformat.readthedocs.io/en/latest/format_description.html#cell-metadata
    """
    cell["metadata"]["deletable"] = False
    if cell["cell_type"] != "code" or "automatic" in cell["metadata"].get("tags", ()):
        cell["metadata"]["editable"] = False


def _automatic_tags(cell: Cell) -> list[str]:
    """Return the tags of an automatic cell, with those that the JupyterLab extension reads (``steps.js``)."""
    tags = list(cell.metadata.get("tags", ()))
    if cell.is_task:
        tags.append("task")
    if "setup" not in tags and ("parameters" in tags or SETUP_CODE.search(cell.text)):
        tags.append("setup")
    return [*tags, "automatic"]


def _fold_internal_names(cell: Cell, language: Language) -> Cell:
    """Fold a cell that has an internal name. JupyterLab still shows its first line, so a caption becomes that line."""
    if cell.kind != "code" or cell.text.startswith("%%") or not INTERNAL_LINE.search(cell.text):
        return cell
    caption = {"%outcome": OUTCOME_CAPTION, "%check": CHECK_CAPTION}.get(cell.text.split()[0], RUN_CAPTION)
    metadata = {**cell.metadata, "jupyter": {"source_hidden": True}}
    return replace(cell, text=f"# {caption.translate(language)}\n{cell.text}", metadata=metadata)


def _markdown(cell_id: str, text: str, metadata: dict[str, Any]) -> dict[str, Any]:
    return {"cell_type": "markdown", "id": cell_id, "metadata": metadata, "source": text}


def _link(chapter: Chapter, language: Language, cell_id: str) -> str:
    return f"../{language}/{chapter.name}.ipynb#cell-id={cell_id}"


def _language_switch(chapter: Chapter, cell: Cell, language: Language) -> str:
    """Return the link to the other language. It goes above a heading, to stay out of the table of contents."""
    other_language = other(language)
    return (
        f'<div align="right"><small><a href="{_link(chapter, other_language, cell.id)}">'
        f"{KERNELS[other_language].display_name}</a></small></div>"
    )


def _navigation(chapter: Chapter, language: Language, course: Sequence[Chapter]) -> str:
    names = [entry.name for entry in course]
    position = names.index(chapter.name)
    other_language = other(language)
    links = []
    if position > 0:
        previous = course[position - 1]
        links.append(
            f"← {PREVIOUS.translate(language)}: [{previous.number} {previous.title[language]}]({previous.name}.ipynb)"
        )
    if not chapter.only_language:
        links.append(f"[{KERNELS[other_language].display_name}]({_link(chapter, other_language, NAVIGATION_ID)})")
    text = "\n\n".join(["---", " &nbsp;·&nbsp; ".join(links), *_next_links(chapter, language, course)])
    return french(text.replace(": [", " : [")) if language == "fr" else text


def _next_links(chapter: Chapter, language: Language, course: Sequence[Chapter]) -> Iterator[str]:
    """Yield a paragraph for each way to continue. In JupyterLab, only those of the chosen learning path are shown."""
    later_chapters = [entry for entry in course if entry.number > chapter.number]
    if not later_chapters:
        return
    ending_paths = [name for name, numbers in PATHS.items() if numbers[-1] == chapter.number]
    if ending_paths:
        yield _only_on(ending_paths, PATH_ENDS.translate(language).format(paths=_titles(ending_paths, language)))
    paths_by_next: dict[str, list[str]] = {later_chapters[0].number: []}
    # A reader who has left their path continues in order, but is not led into a chapter that is on no path.
    on_a_path = {number for numbers in PATHS.values() for number in numbers}
    is_before_optional = chapter.number in on_a_path and later_chapters[0].number not in on_a_path
    for name, numbers in PATHS.items():
        if chapter.number in numbers:  # a path need not be in the order of the numbers
            remaining = list(numbers[numbers.index(chapter.number) + 1 :])
        else:
            remaining = [number for number in numbers if is_before_optional and number > chapter.number]
        candidates = [number for number in remaining if any(entry.number == number for entry in course)]
        paths_by_next.setdefault(candidates[0] if candidates else later_chapters[0].number, []).append(name)
    for following in course:
        if (paths := paths_by_next.get(following.number)) is not None:
            label = NEXT.translate(language)
            if following is not later_chapters[0]:
                label += f" ({_titles(paths, language)})"
            link = f"[{following.number} {following.title[language]}]({following.name}.ipynb)"
            yield _only_on(paths, f"{label}: {link} →")


def _titles(paths: Sequence[str], language: Language) -> str:
    return ", ".join(PATH_TITLES[name].translate(language).lower() for name in paths)


def _only_on(paths: Sequence[str], text: str) -> str:
    classes = " ".join(["workshop-next", *(f"workshop-on-{name}" for name in paths)])
    return f'<span class="{classes}">{text}</span>'


def generate(course: Sequence[Chapter], directory: Path) -> list[Path]:
    """Write the notebooks that are missing or outdated, and remove those whose source is gone.

    Args:
        course: All chapters, in order.
        directory: The ``notebooks/`` directory, which has a subdirectory for each language.

    Returns:
        The paths that were written or removed.
    """
    return list(write_outdated(notebook_texts(course, directory), directory))


def notebook_texts(course: Sequence[Chapter], directory: Path) -> dict[Path, str]:
    """Return the text of each notebook, by path.

    Args:
        course: All chapters, in order.
        directory: The ``notebooks/`` directory.
    """
    return {
        directory / language / f"{chapter.name}.ipynb": notebook_json(chapter, language, course)
        for chapter in course
        for language in LANGUAGES
    }


def outdated_paths(texts: dict[Path, str], directory: Path) -> list[Path]:
    """Return the generated files that are missing or differ, and the notebooks whose source is gone.

    Args:
        directory: The ``notebooks/`` directory.
    """
    notebooks = {path for language in LANGUAGES for path in (directory / language).glob("*.ipynb")}
    current = {path for path, text in texts.items() if path.exists() and path.read_text(encoding="utf-8") == text}
    return sorted((notebooks | texts.keys()) - current)


def write_outdated(texts: dict[Path, str], directory: Path) -> dict[Path, Path | None]:
    """Write or remove the files that ``outdated_paths`` returns for the same arguments.

    Returns:
        Each of those paths, with the copy that was first kept in ``notebooks/mine`` if the file was a user's.
    """
    own = directory / MINE
    record_generated(texts.values(), own)
    copies = {}
    for path in outdated_paths(texts, directory):
        name = path.relative_to(directory if path.is_relative_to(directory) else directory.parent)
        copies[path] = keep(path, own, name) if path.exists() and is_users(path, own) else None
        if path in texts:
            write_text(path, texts[path])
        else:
            path.unlink()
    return copies
