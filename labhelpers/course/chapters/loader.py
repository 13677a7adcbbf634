"""Lists the chapters that have a declaration, and imports each declaration when it is first needed.

The course's declarations are modules of this package. A trainer's is the file ``NN_slug.py`` beside the chapter's text.
"""

from __future__ import annotations

import importlib.util
import pkgutil
import sys
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from types import ModuleType

from labhelpers.common.logs import suppress_and_log
from labhelpers.course.authoring.errors import OWN_NUMBERS, SourceError
from labhelpers.course.authoring.own_chapters import own_sources
from labhelpers.course.toolkit.chapter import ChapterSpec
from labhelpers.course.toolkit.check import TASK

MODULES = {
    module.name[2:4]: f"{__package__}.{module.name}"
    for module in pkgutil.iter_modules([str(Path(__file__).parent)])
    if module.name.startswith("ch")
}
"""The module or package ``chNN_topic`` that declares ``CHAPTER``, by chapter number."""
NUMBERS = tuple(sorted(MODULES))
"""The chapter numbers in course order."""


def load_chapter(number: str) -> ChapterSpec:
    """Return the declaration of a chapter.

    Args:
        number: Two digits, such as ``"07"``.

    Returns:
        The declaration. It is empty for a chapter that has none, such as the glossary.

    Raises:
        SourceError: The declaration fails to import, or is not valid.
    """
    own_file = _own_files().get(number) if number in OWN_NUMBERS else None
    if number not in MODULES and own_file is None:
        return ChapterSpec(number)
    chapter = _import(number, own_file)
    if own_file:
        _require_own_names(chapter, own_file)
    return chapter


def all_chapters() -> Iterator[ChapterSpec]:
    """Yield the declarations in course order, importing each when its turn comes. A faulty one is left out."""
    for number in sorted({*MODULES, *_own_files()}):
        with suppress_and_log(SourceError):  # its own chapter reports it
            yield load_chapter(number)


def _own_files() -> dict[str, Path]:
    files = (source.with_suffix(".py") for source in own_sources(MODULES)[0])
    return {file.name[:2]: file for file in files if file.exists()}


def _import(number: str, own_file: Path | None) -> ChapterSpec:
    path = own_file or Path(__file__).with_name(f"{MODULES[number].rpartition('.')[2]}.py")
    try:
        module = _execute(path, path.read_bytes()) if own_file else importlib.import_module(MODULES[number])
    except (Exception, SystemExit) as error:  # a trainer's draft may raise anything
        raise SourceError.of(error, path) from error
    chapter = getattr(module, "CHAPTER", None)
    if not isinstance(chapter, ChapterSpec) or chapter.number != number:
        raise SourceError.at(path, "CHAPTER", f'this file must define CHAPTER = ChapterSpec("{number}", …)')
    return chapter


@lru_cache  # by content, so that a running JupyterLab sees an edit
def _execute(path: Path, code: bytes) -> ModuleType:
    """Import a trainer's file. Python's own loader would leave ``__pycache__`` in their folder."""
    spec = importlib.util.spec_from_file_location(f"own_chapter_{path.stem}", path)
    assert spec  # its suffix is .py
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    exec(compile(code, path, "exec", dont_inherit=True), vars(module))
    return module


def _require_own_names(chapter: ChapterSpec, path: Path) -> None:
    """Checks are found by name, so one with another chapter's name would silently be replaced by that one."""
    for check in chapter.checks:
        if check.chapter != chapter.number:
            reason = f'the name of a check begins with its chapter\'s number: .alias("{chapter.number}.word")'
            raise SourceError.at(path, "checks=", reason)
    own_files = {number: file for number, file in _own_files().items() if number < chapter.number}
    known: dict[str, object] = {}
    for number in (*MODULES, *own_files):
        with suppress_and_log(SourceError):
            known |= {task.name: task for task in _import(number, own_files.get(number)).tasks}
    for task in chapter.tasks:
        if known.setdefault(task.name, task) is not task:
            name = task.name.removeprefix(f"{TASK}.")
            raise SourceError.at(path, f'"{name}"', f"another task is already named {name!r}: rename this one")
