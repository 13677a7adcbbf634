"""Chooses what the slides and the book are made of: the chapters, the languages, and a run of each chapter.

A complete run comes before one that stopped, one with default parameters before any other, and then one with the
current commands, and the newest. Its outputs are shown with the current prose, unless its commands are out of date.
"""

from __future__ import annotations

import copy
import datetime
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.state_files import require_format
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.own_chapters import is_own
from labhelpers.course.authoring.parameters import parameters_of
from labhelpers.course.authoring.provenance import FORMAT, has_tag
from labhelpers.course.authoring.source import FILE_NAME, Chapter
from labhelpers.course.authoring.updates import version_of
from labhelpers.course.validation import select_usable
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.trainer.titles import read_question

State = Literal["unexecuted", "stopped", "executed"]
COURSE_TITLE = "Patroni Workshop"


@dataclass(frozen=True, slots=True)
class Selection:
    """What a trainer has chosen for a class.

    Attributes:
        chapters: The chapters' numbers or names; empty for all.
        languages: The languages to make.
        title: The title of the class.
        author: The trainer's name; may be empty.
        edition: The versions. Notebooks that were executed with others are ignored.
        notebooks: The clone's ``notebooks/`` directory, or another.
    """

    chapters: Sequence[str] = ()
    languages: Sequence[Language] = LANGUAGES
    title: str = COURSE_TITLE
    author: str = ""
    edition: Edition = DEFAULT_EDITION
    notebooks: Path = field(default_factory=notebooks_directory)


@dataclass(frozen=True, slots=True, eq=False)
class Translation:
    """One chapter in one language, with the outputs of a run.

    Attributes:
        chapter: The chapter's source.
        language: The language of the notebook.
        notebook: The notebook, in nbformat's structure.
        state: The extent to which it was executed. A chapter without code counts as executed.
        executed_at: The time of the run in ISO 8601; None without one.
        is_outdated: Whether the run's commands are not the chapter's current ones, so that it has its own prose too.
    """

    chapter: Chapter
    language: Language
    notebook: Any = field(repr=False)
    state: State
    executed_at: str | None = None
    is_outdated: bool = False

    @property
    def page(self) -> str:
        """The file name of the chapter's page."""
        return f"{self.chapter.name}.html"

    @property
    def title(self) -> str:
        """The chapter's title in this language."""
        return self.chapter.title[self.language]

    @property
    def parameters(self) -> str:
        """The run's parameters that differ from the chapter's own values, such as ``ttl = 60``."""
        values = self.notebook.metadata.get("papermill", {}).get("parameters", {})
        defaults = parameters_of(self.chapter) if values else {}
        changed = {name: value for name, value in values.items() if defaults.get(name) != repr(value)}
        return ", ".join(f"{name} = {value}" for name, value in changed.items())


@dataclass(frozen=True, slots=True)
class Material:
    """The chapters of a selection, with their runs.

    Attributes:
        translations: Each chapter in each language, language by language.
        unreadable: The files that were skipped because they are not notebooks.
        errors: The errors of the chapters that were left out.
    """

    translations: tuple[Translation, ...]
    unreadable: tuple[Path, ...]
    errors: tuple[SourceError, ...]

    def in_language(self, language: Language) -> list[Translation]:
        """Return the chapters of one language, in order."""
        return [translation for translation in self.translations if translation.language == language]


def collect(selection: Selection, sources: Iterable[Path]) -> Material:
    """Read the selected chapters, and choose a run of each among the notebooks below ``sources``, at any depth.

    Raises:
        UnknownChapterError: There is no such chapter.
        InvalidSourcesError: A chapter that was named has errors.
    """
    import nbformat

    course, errors = select_usable(selection.chapters, selection.notebooks, selection.edition)
    chosen = {}
    for language in selection.languages:
        for chapter in course:
            notebook = nbformat.reads(notebook_json(chapter, language, course, for_batch=True), as_version=4)
            state: State = "unexecuted" if _code_of(notebook) else "executed"
            chosen[chapter.number, str(language)] = Translation(chapter, language, notebook, state)
    current, unreadable = dict(chosen), []
    for path in _notebooks(sources):
        try:
            run = read_notebook(path)
        except (OSError, ValueError):
            unreadable.append(path)
            continue
        claim = run.metadata.get("workshop", {})
        require_format(path, claim.get("format"), FORMAT)
        key = str(claim.get("chapter")), str(claim.get("language"))
        is_of_edition = claim.get("edition", DEFAULT_EDITION.name) == selection.edition.name
        is_of_chapter = is_of_edition and key in current and not _is_other_clients(path, current[key].chapter)
        if is_of_chapter and current[key].state == "unexecuted" and state_of(run) != "unexecuted":
            chosen[key] = max(chosen[key], _with_run(current[key], run, path), key=_rank)
    return Material(tuple(chosen.values()), tuple(unreadable), tuple(errors))


def _is_other_clients(run: Path, chapter: Chapter) -> bool:
    """Return whether a run is named after another chapter. Each folder of own chapters may have its chapter 50."""
    return is_own(chapter.path) and run.stem != chapter.name and bool(FILE_NAME.fullmatch(f"{run.stem}.md"))


def _rank(run: Translation) -> tuple[object, ...]:
    is_executed = run.executed_at is not None
    return is_executed, run.state == "executed", not run.parameters, not run.is_outdated, run.executed_at or ""


def _code_of(notebook: Any) -> list[Any]:
    return [cell for cell in notebook.cells if cell.cell_type == "code" and not has_tag(cell, "injected-parameters")]


def _with_run(current: Translation, run: Any, path: Path) -> Translation:
    is_outdated = version_of(_code_of(run)) != version_of(_code_of(current.notebook))
    notebook = run if is_outdated else _with_outputs(current.notebook, run)
    return Translation(current.chapter, current.language, notebook, state_of(run), _executed_at(path, run), is_outdated)


def _with_outputs(current: Any, run: Any) -> Any:
    """Return the current notebook with the outputs of a run that has the same commands."""
    notebook = copy.deepcopy(current)
    notebook.metadata.papermill = run.metadata.get("papermill", {})
    labels: dict[tuple[str, str], str] = {}  # an outcome names the right answers, which may have been reworded
    for cell, executed in zip(_code_of(notebook), _code_of(run), strict=True):
        cell.outputs, cell.execution_count = executed.outputs, executed.execution_count
        if (new := read_question(cell.source)) and (old := read_question(executed.source)):
            labels |= {(old.key, before): after for before, after in zip(old.answers, new.answers, strict=False)}
        for report in (output.get("metadata", {}).get("workshop") for output in cell.outputs):
            if isinstance(report, dict) and report.get("kind") == "outcome":
                report["right"] = [labels.get((report["name"], label), label) for label in report["right"]]
    return notebook


def _notebooks(directories: Iterable[Path]) -> Iterator[Path]:
    for directory in directories:
        for path in sorted(directory.rglob("*.ipynb")):
            if ".ipynb_checkpoints" not in path.parts:
                yield path


def read_notebook(path: Path) -> Any:
    """Read a notebook in nbformat's version 4. Raises ``OSError``, or ``ValueError`` if the file is not one."""
    import nbformat
    from nbformat.reader import NotJSONError

    try:
        return nbformat.read(path, as_version=4)
    except (NotJSONError, nbformat.ValidationError, AttributeError, KeyError, TypeError) as error:
        raise ValueError(f"{path}: {error}") from error


def state_of(notebook: Mapping[str, Any]) -> State:
    """Return the extent to which a notebook was executed. It has ``stopped`` if a cell failed or was not run."""
    cells = [cell for cell in notebook["cells"] if cell["cell_type"] == "code" and cell["source"].strip()]
    executed = [cell for cell in cells if cell.get("execution_count") is not None]
    if not executed:
        return "unexecuted"
    failed = any(output["output_type"] == "error" for cell in cells for output in cell["outputs"])
    failed = failed or bool(notebook["metadata"].get("papermill", {}).get("exception"))
    return "stopped" if failed or len(executed) < len(cells) else "executed"


def _executed_at(path: Path, notebook: Mapping[str, Any]) -> str:
    end_time = notebook["metadata"].get("papermill", {}).get("end_time")
    return str(end_time or datetime.datetime.fromtimestamp(path.stat().st_mtime, datetime.UTC).isoformat())
