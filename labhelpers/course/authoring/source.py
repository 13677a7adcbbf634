"""Reads a chapter's source: a MyST text file with prose in two languages side by side, and the code once.

For example::

    ---
    title: {en: Switchover, fr: Bascule}
    minutes: 30
    builds_on: "04"                     # or a list, or []; without it: the chapter before this one
    ---
    +++ {"lang": "en", "anchor": "first"}
    ## What you will see
    +++ {"lang": "fr"}
    ## Ce que vous verrez
    ```{code-cell} ipython3
    :tags: [solution]
    %chapter 05
    ```

The format is jupytext's (MyST). Reading a file fills in the versions (``template``), and
puts the commands into the prose of both languages (``commands``). On top of that, a chapter follows these
rules, so that both languages run the same code by construction. A violation is reported with file and line:

* every prose cell declares its language, by ``+++ {"lang": …}`` (a line ``lang: en`` of its own would be prose);
* an English cell is immediately followed by its French neighbour, unless the title has only one language. Such a
  chapter need not mark its prose, and its text is used for both notebooks;
* a code cell has a language only where it is all text (``%%predict``, ``%%markdown``, ``%%html``), and then
  has its neighbour too;
* prose is plain Markdown and HTML: MyST's other directives show raw in JupyterLab;
* a slide's text is marked ``+++ {"lang": "en", "slide": "text"}``, and is not in the notebooks. With ``"output"`` or
  ``"question"``, the slide also shows the output or the question of the next code cell. ``"notes"`` is no slide, but
  lines for the trainer, which begin the notes of the slide above;
* an anchor occurs exactly once in each language.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import Any, TypeGuard

from labhelpers.common.errors import did_you_mean
from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.commands import (
    CellKind,
    SourceCell,
    Written,
    split_off_blocks,
    with_commands,
    with_same_blocks,
)
from labhelpers.course.authoring.errors import InvalidSourcesError, SourceError
from labhelpers.course.authoring.template import render, topology_of
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.lab.nodes.topology import Topology

FILE_NAME = re.compile(r"(?P<number>\d\d)_(?P<slug>[a-z0-9_]+)\.md")
NO_BREAK_SPACE = re.compile("[\u00a0\u202f]")
"""Neither Markdown, YAML nor a shell takes it for a space. French prose gets its own when the notebook is generated."""
TRAILING_BLANKS = re.compile(r"^(?P<line_break>(?!```|\+\+\+|\{%).*\S  ) *$|[ \t]+$", re.M)
SLIDE_FILTERS = ("lines", "columns")
TEXT_MAGICS = ("%%predict", "%%markdown", "%%html")
FOLDED_TAGS = frozenset({"predict", "solution", "hide-input"})
"""Cells with these tags are folded: a question is shown below its cell, and a solution only on request."""
AUTOMATIC_TAGS = FOLDED_TAGS | {"parameters"}
AUTOMATIC_LINE = re.compile(r"^ *%(load_ext|chapter|task|outcome|check)\b", re.M)
DIRECTIVE = re.compile(r"^\s*(`{3,}|~{3,}|:{3,})\s*\{(?P<name>[^}]*)\}")
ANCHOR = re.compile(r"""<a\s[^>]*\b(?:id|name)\s*=\s*["'](?P<anchor>[^"']+)["']""")
ANCHOR_RULE = re.compile(r"[a-z0-9][a-z0-9_-]{0,60}")
HEADING = re.compile(r"(?P<level>#{1,6})\s+(?P<text>.+)")
SLIDES = ("text", "output", "question", "notes")
TAG = re.compile(r"[\w-]+")
OPTIONS = ("advice", "anchor", "awaits", "button", "expect", "lang", "slide", "tags", *SLIDE_FILTERS)
"""The course's keys in a cell's metadata. Others, such as Jupyter's, are passed on unless they look like a typo."""
KNOWN_KEYS = {"title", "minutes", "builds_on", "jupytext", "kernelspec", "file_format", "language_info"}


@dataclass(frozen=True, slots=True)
class Cell:
    """One cell of a chapter: code for both languages, or text in one language.

    Attributes:
        id: The cell's ID, the same in both notebooks. An English cell shares it with its French neighbour.
        kind: ``markdown`` or ``code``.
        lang: The language, or None for shared code.
        text: The cell's text, with the edition's values and the terminal blocks.
        metadata: The cell's metadata, without ``lang``.
        line: The line at which the cell begins in the source, from 1.
    """

    id: str
    kind: CellKind
    lang: Language | None
    text: str
    metadata: dict[str, Any]
    line: int

    @property
    def heading_level(self) -> int | None:
        """The level of the heading with which the cell begins (2 for ``## Section``), or None if there is none."""
        match = HEADING.match(self.text)
        return len(match["level"]) if match and self.kind == "markdown" else None

    @property
    def is_task(self) -> bool:
        """Whether the cell shows a task's card."""
        return self.kind == "code" and self.text.startswith("%task ")

    @property
    def is_automatic(self) -> bool:
        """Whether the cell only operates the course, so that the course's JupyterLab hides its code and runs it."""
        has_tag = not AUTOMATIC_TAGS.isdisjoint(self.metadata.get("tags", ()))
        return self.kind == "code" and (has_tag or AUTOMATIC_LINE.search(self.text) is not None)


@dataclass(frozen=True, slots=True)
class Chapter:
    """One chapter, parsed and validated.

    Attributes:
        path: The source file.
        number: The two-digit number, such as ``05``.
        slug: The part of the file's stem after the number, such as ``switchover``.
        title: The title in each language.
        minutes: The duration that the header states, if any.
        builds_on: The chapters whose final state this one starts from, or None for the previous chapter.
        cells: The cells of both notebooks.
        slides: The texts of the slides. Their line numbers give their position among the cells.
        edition: The versions that were filled in.
        only_language: The language of a chapter that has no translation; otherwise None.
    """

    path: Path
    number: str
    slug: str
    title: dict[Language, str]
    minutes: int | None
    builds_on: tuple[str, ...] | None
    cells: tuple[Cell, ...]
    slides: tuple[Cell, ...] = ()
    edition: Edition = DEFAULT_EDITION
    only_language: Language | None = None

    @property
    def name(self) -> str:
        """The stem of the source and of both notebooks, such as ``05_switchover``."""
        return f"{self.number}_{self.slug}"

    def cells_in(self, language: Language) -> Iterator[Cell]:
        """Return the cells of one notebook: the shared code and the text in its language."""
        return (cell for cell in self.cells if cell.lang in (None, language))


def read_chapter(path: Path, edition: Edition = DEFAULT_EDITION) -> Chapter:
    """Read and validate a chapter's source.

    Args:
        path: The source file, named ``NN_slug.md``.

    Raises:
        InvalidSourcesError: The source has errors; it lists each with its file and line.
    """
    return parse_chapter(path, read_source(path), edition)


def read_source(path: Path) -> str:
    """Return a source's text, without what editors add unseen. Raises ``InvalidSourcesError``."""
    try:
        text = path.read_text(encoding="utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise InvalidSourcesError([SourceError(path, line, "the file is not in UTF-8")]) from None
    except OSError as error:
        raise InvalidSourcesError([SourceError(path, 1, f"the file can't be read: {error.strerror}")]) from None
    return TRAILING_BLANKS.sub(r"\g<line_break>", NO_BREAK_SPACE.sub(" ", unicodedata.normalize("NFC", text)))


def read_header(path: Path) -> Chapter:
    """Read a chapter without its cells, which is enough to link to it and much faster than ``read_chapter``.

    Args:
        path: The source file, named ``NN_slug.md``.

    Raises:
        InvalidSourcesError: The header has errors.
    """
    errors: list[SourceError] = []
    header, _ = _take_header(path, read_source(path))
    title, minutes, builds_on = _check_header(path, header, errors)
    if errors:
        raise InvalidSourcesError(errors)
    number, _, slug = path.stem.partition("_")
    return Chapter(path, number, slug, title, minutes, builds_on, cells=())


@lru_cache(maxsize=64)  # parsing the whole course takes more than a second
def parse_chapter(path: Path, text: str, edition: Edition = DEFAULT_EDITION) -> Chapter:
    """Parse and validate a chapter's source.

    Args:
        path: The file's path, which supplies the chapter's number and slug and appears in errors. It is not read.

    Raises:
        InvalidSourcesError: The source has errors; it lists each with its file and line.
    """
    name_match = FILE_NAME.fullmatch(path.name)
    if not name_match:
        raise InvalidSourcesError(
            [SourceError(path, 1, "a chapter's file is named NN_slug.md, such as 05_switchover.md")]
        )
    metadata, source_cells, source_slides, errors = _read_cells(path, text, edition)
    title, minutes, builds_on = _check_header(path, metadata, errors)
    if option_errors := list(_option_errors(path, [*source_cells, *source_slides])):
        raise InvalidSourcesError(errors + option_errors)
    cells = _with_ids(name_match["number"], source_cells)
    slides = _with_ids(name_match["number"], source_slides)
    errors += _language_errors(path, cells)
    errors += _anchor_errors(path, cells)
    errors += _label_errors(path, cells)
    errors += _task_errors(path, cells)
    errors += _language_errors(path, slides)
    errors += _slide_errors(path, cells, slides)
    if errors:
        distinct_errors = {str(error): error for error in errors}.values()
        raise InvalidSourcesError(sorted(distinct_errors, key=lambda error: error.line))
    chapter = Chapter(path, name_match["number"], name_match["slug"], title, minutes, builds_on, tuple(cells))
    return replace(chapter, slides=tuple(slides), edition=edition, only_language=_only_language(metadata))


def _read_cells(
    path: Path, text: str, edition: Edition
) -> tuple[dict[str, Any], list[SourceCell], list[SourceCell], list[SourceError]]:
    """Return the header, the cells, the slides and the errors in the prose, all with the lines of the source file."""
    rendered, topology = render(path, text, edition), topology_of(edition)

    def in_source(errors: Iterable[SourceError]) -> list[SourceError]:
        return [SourceError(path, rendered.source_line(error.line), error.why) for error in errors]

    try:
        header, jupytext_cells = _split(path, rendered.text)
        if language := _only_language(header):
            parts = list(_in_both_languages(path, jupytext_cells, language, topology))
        else:
            parts = [part for cell in jupytext_cells for part in split_off_blocks(path, cell, topology)]
        written = [part for part in parts if isinstance(part, Written)]
        texts = list(with_same_blocks(path, [part for part in parts if isinstance(part, SourceCell)]))
        slides = [cell for cell in texts if "slide" in cell.metadata]
        others = [cell for cell in texts if "slide" not in cell.metadata]
        cells = with_commands(path, sorted([*others, *written], key=lambda part: part.line), topology)
    except InvalidSourcesError as error:
        raise InvalidSourcesError(in_source(error.errors)) from None
    cells, slides = ([replace(cell, line=rendered.source_line(cell.line)) for cell in some] for some in (cells, slides))
    return header, cells, slides, in_source(_prose_errors(path, others))


def _only_language(header: dict[str, Any]) -> Language | None:
    title = header.get("title")
    return next((language for language in LANGUAGES if isinstance(title, dict) and set(title) == {language}), None)


def _in_both_languages(
    path: Path, cells: Iterable[SourceCell], language: Language, topology: Topology
) -> Iterator[SourceCell | Written]:
    """Yield the parts of a chapter in one language, with each text twice, as if it were its own translation."""
    for cell in cells:
        metadata = dict(cell.metadata)
        if metadata.pop("lang", language) != language:
            reason = "this cell's language is not the title's: for two languages, write title: {en: …, fr: …}"
            raise InvalidSourcesError([SourceError(path, cell.line, reason)])
        if label := metadata.get("button"):
            metadata["button"] = dict.fromkeys(LANGUAGES, label.get(language) if isinstance(label, dict) else label)
        for part in split_off_blocks(path, replace(cell, metadata=metadata), topology):
            if isinstance(part, Written) or part.kind == "code":
                yield part
            else:
                yield from (replace(part, metadata=metadata | {"lang": each}) for each in LANGUAGES)


def _split(path: Path, text: str) -> tuple[dict[str, Any], list[SourceCell]]:
    """Return the header, and the cells as parsed by jupytext."""
    from jupytext.myst import MystMetadataParsingError, myst_to_notebook

    header, body = _take_header(path, text)
    try:
        notebook = myst_to_notebook(body, add_source_map=True)
    except MystMetadataParsingError as error:
        raise InvalidSourcesError([SourceError(path, _line_of(str(error)), " ".join(str(error).split()))]) from None
    lines = body.splitlines()
    cells = [
        SourceCell(cell.cell_type, cell.source, dict(cell.metadata), _first_text_line(lines, start))
        for cell, start in zip(notebook.cells, notebook.metadata.pop("source_map"), strict=True)
        if cell.source.strip() or cell.cell_type == "code"
    ]
    return header, cells


def _take_header(path: Path, text: str) -> tuple[dict[str, Any], str]:
    """Return the parsed YAML header, and the text with empty lines in its place so that line numbers stay valid."""
    from labhelpers.common.yaml_text import YamlMistakeError, load_prose

    lines = text.splitlines()
    if not lines or lines[0].strip() != "---" or "---" not in (line.strip() for line in lines[1:]):
        raise InvalidSourcesError([SourceError(path, 1, "the file begins with a header between two lines ---")])
    end = next(number for number, line in enumerate(lines[1:], start=1) if line.strip() == "---")
    try:
        header = load_prose("\n".join(lines[1:end]), typed=True)
    except YamlMistakeError as mistake:
        reason = f"the header can't be read: {mistake.reason}"
        raise InvalidSourcesError([SourceError(path, mistake.line + 1, reason)]) from None
    if not isinstance(header, dict):
        raise InvalidSourcesError([SourceError(path, 1, "the header is a mapping, such as title: {en: …, fr: …}")])
    return header, "\n".join([""] * (end + 1) + lines[end + 1 :])


def _line_of(message: str) -> int:
    match = re.search(r"line (\d+)", message)
    return int(match[1]) if match else 1


def _first_text_line(lines: Sequence[str], start: int) -> int:
    while start < len(lines) and not lines[start].strip():
        start += 1
    return start + 1


def _read_builds_on(builds_on: Any) -> tuple[str, ...] | None:
    """Return the two-digit chapter numbers in a header's ``builds_on``, or None if the header has none.

    Raises:
        ValueError: An item is not a chapter number.
    """
    if builds_on is None:
        return None
    items = list(builds_on) if isinstance(builds_on, list | tuple) else [builds_on]
    if not all(re.fullmatch(r"\d{1,2}", str(item)) for item in items):
        raise ValueError(f'builds_on is a list of chapter numbers, such as ["04"], not {builds_on!r}')
    return tuple(f"{int(item):02d}" for item in items)  # YAML reads 04 without quotes as the number 4


def _is_translated(value: Any) -> TypeGuard[dict[Language, str]]:
    return (
        isinstance(value, dict)
        and set(value) == set(LANGUAGES)
        and all(isinstance(text, str) for text in value.values())
    )


def _check_header(
    path: Path, metadata: dict[str, Any], errors: list[SourceError]
) -> tuple[dict[Language, str], int | None, tuple[str, ...] | None]:
    def report(reason: str) -> None:
        errors.append(SourceError(path, 1, reason))

    title = metadata.get("title")
    titles: dict[Language, str] = {}
    if only_language := _only_language(metadata):
        title = dict.fromkeys(LANGUAGES, metadata["title"][only_language])
    if _is_translated(title):
        titles = {language: title[language] for language in LANGUAGES}
    else:
        report("the header needs a title in each language, or in the only one: title: {en: …, fr: …}")
    minutes = metadata.get("minutes")
    if minutes is not None and (not isinstance(minutes, int) or minutes <= 0):
        report(f"minutes is a whole number of minutes, not {minutes!r}")
    for key in sorted(set(metadata) - KNOWN_KEYS, key=str):
        report(f"the header has an unknown key {key!r}; it may have title, minutes and builds_on")
    builds_on = None
    try:
        builds_on = _read_builds_on(metadata.get("builds_on"))
    except ValueError as error:
        report(str(error))
    return titles, minutes if isinstance(minutes, int) else None, builds_on


def _text_id(number: str, kind: str, text: str, occurrence: int) -> str:
    """Return the ID of a chapter's cell, given how many of its cells up to this one have that kind and text."""
    return hashlib.sha256(f"{number}\0{kind}\0{text}\0{occurrence}".encode(errors="replace")).hexdigest()[:12]


def _identifying_text(cell: SourceCell, cells_above: Sequence[Cell]) -> str:
    """A task is identified by its check, and an exercise by its task, so that an answer survives an update."""
    if cell.kind == "code" and cell.text.startswith("%task "):
        return " ".join(cell.text.split()[:2])
    if "exercise" in cell.metadata.get("tags", ()):
        above = next((above for above in reversed(cells_above) if above.kind == "code"), None)
        return f"exercise {above.id if above and above.is_task else cell.text}"
    return cell.text


def _with_ids(number: str, cells: Sequence[SourceCell]) -> list[Cell]:
    """Give the cells IDs derived from their contents, so that a new paragraph does not change the cells below it.

    A French cell gets the ID of the English one before it, so that a link leads to the same place in both languages.
    """
    result: list[Cell] = []
    occurrences: dict[str, int] = {}
    for cell in cells:
        language = cell.metadata.get("lang")
        previous = result[-1] if result else None
        if language == "fr" and previous and previous.lang == "en" and previous.kind == cell.kind:
            cell_id = previous.id
        else:
            text = _identifying_text(cell, result)
            key = f"{cell.kind}\0{text}"
            occurrences[key] = occurrences.get(key, 0) + 1
            cell_id = str(cell.metadata.get("anchor") or _text_id(number, cell.kind, text, occurrences[key]))
        metadata = {name: value for name, value in cell.metadata.items() if name != "lang"}
        if not FOLDED_TAGS.isdisjoint(metadata.get("tags", [])):
            metadata["jupyter"] = {**metadata.get("jupyter", {}), "source_hidden": True}
        result.append(Cell(cell_id, cell.kind, language, cell.text, metadata, cell.line))
    return result


def _option_errors(path: Path, cells: Sequence[SourceCell]) -> Iterator[SourceError]:
    for cell in cells:
        for name, value in cell.metadata.items():
            if name not in OPTIONS and (suggestion := did_you_mean(str(name), OPTIONS)):
                yield SourceError(path, cell.line, f"a cell has no option {name!r}.{suggestion}")
            elif name == "tags" and not _is_tag_list(value):
                yield SourceError(
                    path, cell.line, f"tags are a list of different words, as in [hide-input], not {value!r}"
                )
        if cell.kind == "code" and cell.text.split() == ["%task"]:
            yield SourceError(path, cell.line, "%task needs the name of its check")


def _is_tag_list(value: Any) -> bool:
    are_words = isinstance(value, list) and all(isinstance(tag, str) and TAG.fullmatch(tag) for tag in value)
    return are_words and len(set(value)) == len(value)


def _language_errors(path: Path, cells: Sequence[Cell]) -> Iterator[SourceError]:
    for index, cell in enumerate(cells):
        previous = cells[index - 1] if index else None
        following = cells[index + 1] if index + 1 < len(cells) else None
        if cell.lang is None:
            if cell.kind != "code":
                reason = 'prose without a language: put a line +++ {"lang": "en"} or "fr" before it'
                yield SourceError(path, cell.line, reason)
        elif cell.lang not in LANGUAGES:
            yield SourceError(path, cell.line, f'the language {cell.lang!r} is neither "en" nor "fr"')
        elif cell.kind == "code" and not cell.text.startswith(TEXT_MAGICS):
            reason = f"code is the same in both languages; only a cell of {', '.join(TEXT_MAGICS)} may have one"
            yield SourceError(path, cell.line, reason)
        elif cell.lang == "en" and not (following and following.lang == "fr" and following.kind == cell.kind):
            yield SourceError(path, cell.line, "this English cell is not followed by its French neighbour")
        elif cell.lang == "fr" and not (previous and previous.lang == "en" and previous.kind == cell.kind):
            yield SourceError(path, cell.line, "this French cell does not follow its English neighbour")


def _prose_errors(path: Path, cells: Sequence[SourceCell]) -> Iterator[SourceError]:
    for cell in cells:
        if cell.kind == "code":
            continue
        for number, line in enumerate(cell.text.splitlines(), cell.line):
            if directive := DIRECTIVE.match(line):
                reason = (
                    f"the directive {{{directive['name']}}} shows raw in JupyterLab: use plain Markdown or"
                    " <details> (and a code-cell or a terminal block begins at the margin)"
                )
                yield SourceError(path, number, reason)


def _anchor_errors(path: Path, cells: Sequence[Cell]) -> Iterator[SourceError]:
    anchor_lines: dict[tuple[str, Language], int] = {}
    for cell in cells:
        anchors = ANCHOR.findall(cell.text) if cell.kind == "markdown" else []
        metadata_anchor = cell.metadata.get("anchor")
        if metadata_anchor is not None:
            if not isinstance(metadata_anchor, str) or not ANCHOR_RULE.fullmatch(metadata_anchor):
                reason = f"an anchor is made of lower-case letters, digits, - and _, not {metadata_anchor!r}"
                yield SourceError(path, cell.line, reason)
                continue
            anchors.append(metadata_anchor)
        for anchor in anchors:
            for language in [cell.lang] if cell.lang else LANGUAGES:
                if (anchor, language) in anchor_lines:
                    first_line = anchor_lines[anchor, language]
                    yield SourceError(path, cell.line, f"the anchor {anchor!r} is already at line {first_line}")
                else:
                    anchor_lines[anchor, language] = cell.line
    metadata_anchors = {cell.metadata["anchor"] for cell in cells if isinstance(cell.metadata.get("anchor"), str)}
    for (anchor, language), line in anchor_lines.items():
        other: Language = "fr" if language == "en" else "en"
        # An anchor in the metadata is the id of both neighbours, so the English one is enough.
        if anchor not in metadata_anchors and (anchor, other) not in anchor_lines:
            yield SourceError(path, line, f"the anchor {anchor!r} is not in the other language's cell")


def _task_errors(path: Path, cells: Sequence[Cell]) -> Iterator[SourceError]:
    checks: list[list[str]] = []
    for cell in cells:
        if cell.is_task and "anchor" not in cell.metadata:
            if (check := cell.text.split()[:2]) in checks:
                yield SourceError(path, cell.line, "another task has this check: give the newer one an :anchor:")
            checks.append(check)


def _label_errors(path: Path, cells: Sequence[Cell]) -> Iterator[SourceError]:
    for option, name in (("button", "a button"), ("awaits", "a wait"), ("advice", "advice")):
        for cell in (cell for cell in cells if option in cell.metadata):
            if not _is_translated(cell.metadata[option]):
                yield SourceError(path, cell.line, f'{name} has a label in each language: {{en: "…", fr: "…"}}')
            elif not cell.is_automatic:
                yield SourceError(path, cell.line, f"a cell with {name} needs the tag hide-input")
            elif option == "advice" and (
                not cell.text.startswith("%%wait ") or '"' in "".join(cell.metadata[option].values())
            ):
                yield SourceError(path, cell.line, "advice belongs to a %%wait cell, and has no double quotes")


def _slide_errors(path: Path, cells: Sequence[Cell], slides: Sequence[Cell]) -> Iterator[SourceError]:
    for slide in slides:
        kind = slide.metadata["slide"]
        following = next((cell for cell in cells if cell.kind == "code" and cell.line > slide.line), None)
        is_question = following is not None and following.text.startswith("%%predict")
        if kind not in SLIDES:
            yield SourceError(path, slide.line, f"a slide is one of {', '.join(SLIDES)}, not {kind!r}")
        elif kind == "notes":
            if slide.line == slides[0].line:
                yield SourceError(path, slide.line, "notes belong to the slide above them, and there is none")
        elif slide.heading_level not in (1, 2):
            yield SourceError(path, slide.line, "a slide is prose that begins with a heading, # or ##")
        elif kind == "question" and not is_question:
            yield SourceError(path, slide.line, "the code cell after this slide is not a question (%%predict)")
        elif kind == "output" and (following is None or is_question):
            yield SourceError(path, slide.line, "the code cell after this slide has no output to show")
        yield from _filter_errors(path, slide)


def _filter_errors(path: Path, slide: Cell) -> Iterator[SourceError]:
    for name in SLIDE_FILTERS:
        try:
            re.compile(slide.metadata.get(name, ""))
        except (re.error, TypeError) as error:
            yield SourceError(path, slide.line, f'"{name}" is not a regular expression: {error}')
