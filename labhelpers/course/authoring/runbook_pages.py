"""Generates the runbooks' Markdown pages from ``notebooks/src/runbooks``.

A source is written like a chapter without code cells: an English text, its French neighbour, the ``{terminal}`` blocks
of both, and so on. Its links are relative to its pages, which lie in ``runbooks/`` beside each language's notebooks.
"""

from __future__ import annotations

import re
from pathlib import Path

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.typography import french
from labhelpers.course.authoring.errors import InvalidSourcesError, SourceError
from labhelpers.course.authoring.template import render, topology_of
from labhelpers.course.authoring.terminal import written_block
from labhelpers.lab.edition import DEFAULT_EDITION, Edition

RUNBOOKS = "runbooks"
"""The name of the folder, among the sources and the notebooks."""
PART_START = re.compile(r"^(?=\+\+\+|```\{)", re.M)
TEXT = re.compile(r'\+\+\+ \{"lang": "(?P<language>en|fr)"\}\n(?P<text>.*)', re.S)
TERMINAL = re.compile(r"```\{terminal\}(?P<arguments>[^\n]*)\n(?P<script>(?:(?!\n```).)*)\n```\s*", re.S)


def runbook_sources(notebooks: Path) -> list[Path]:
    """Return the sources of the folder's pages. A file whose name begins with ``_`` is only included."""
    return sorted((notebooks / "src" / RUNBOOKS).glob("[a-z]*.md"))


def read_runbook(path: Path, edition: Edition = DEFAULT_EDITION) -> dict[Language, str]:
    """Return a runbook's Markdown in each language.

    Raises:
        InvalidSourcesError: The source has an error; it names the file and the line.
    """
    rendered = render(path, path.read_text(encoding="utf-8"), edition)
    parts: dict[Language, list[str]] = {language: [] for language in LANGUAGES}
    line = 1
    try:
        for part in filter(None, PART_START.split(rendered.text)):
            _add_part(parts, part, edition)
            line += part.count("\n")
        if len(parts["en"]) != len(parts["fr"]):
            raise ValueError("the last English text has no French neighbour")
    except ValueError as error:
        raise InvalidSourcesError([SourceError(path, rendered.source_line(line), str(error))]) from None
    return {"en": "\n\n".join(parts["en"]) + "\n", "fr": french("\n\n".join(parts["fr"])) + "\n"}


def _add_part(parts: dict[Language, list[str]], part: str, edition: Edition) -> None:
    next_language: Language = "fr" if len(parts["en"]) > len(parts["fr"]) else "en"
    if (text := TEXT.fullmatch(part)) and text["language"] == next_language:
        parts[next_language].append(text["text"].strip())
    elif next_language == "fr":
        raise ValueError("the English text above has no French neighbour")
    elif terminal := TERMINAL.fullmatch(part):
        block = written_block(terminal["arguments"], terminal["script"], topology_of(edition))
        for language in LANGUAGES:
            parts[language].append(block.markdown(language))
    else:
        raise ValueError('prose begins with a line +++ {"lang": "en"}, also after a terminal block')


def course_pages(notebooks: Path, edition: Edition = DEFAULT_EDITION) -> dict[Path, str]:
    """Return the pages that accompany the notebooks, by a relative path such as ``fr/runbooks/split-brain.md``."""
    return {
        Path(language, RUNBOOKS, source.name): text
        for source in runbook_sources(notebooks)
        for language, text in read_runbook(source, edition).items()
    }
