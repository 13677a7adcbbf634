"""Draws the chapters' figures from their SVG templates, and embeds them in the prose.

A line ``![](figures/lease.svg)`` in a chapter's source stands for the template ``figures/lease.svg.j2`` beside it. A
trainer's own picture is a PNG or SVG file in that folder: ``![Our two sites](figures/sites.png)``.
The picture is embedded as a data URI, so it stays visible when a notebook or a page is moved. A notebook's attachment
would move too, but JupyterLab shows no SVG attachment in an untrusted notebook.
"""

from __future__ import annotations

import re
import traceback
from base64 import b64encode
from contextlib import suppress
from functools import cache
from html import escape
from pathlib import Path
from xml.etree import ElementTree

from jinja2 import Environment, FileSystemLoader, StrictUndefined, TemplateError

from labhelpers.common.errors import did_you_mean
from labhelpers.common.i18n import Language
from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.course.authoring.template import variables
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.recording.charts import palette

REFERENCE = re.compile(r"(?<!`)!\[(?P<description>[^]]*)\]\((?!\w+:)(?P<path>[^)]+)\)")
"""A picture in a file. ``require_figures`` refuses one with a URL."""
URL = re.compile(r"\s*(?!data:)(\w+:|//)", re.IGNORECASE)
PICTURE = re.compile(r"figures/(?P<name>[^/]+)\.(?P<type>(?i:png|svg))")
PNG_SIGNATURE = b"\x89PNG\r\n\x1a\n"
SVG_ROOT = "{http://www.w3.org/2000/svg}svg"
SUFFIX = ".svg.j2"
MACROS = "shapes.j2"
COLOURS = {
    **dict(zip(("PG1", "PG2", "PG3"), palette.MEMBER_COLOURS, strict=False)),
    "RED": palette.RED,
    "PLUM": palette.PLUM,
    "GREY": palette.GREY,
    "TEXT": palette.TEXT,
    "FAINT": palette.FAINT,
}


def figure_templates(sources: Path) -> dict[str, Path]:
    """Return the template of each figure by its name, given the directory of the chapters' sources."""
    return {path.name.removesuffix(SUFFIX): path for path in sorted(sources.glob(f"figures/*{SUFFIX}"))}


@cache
def _environment(directory: Path) -> Environment:
    jinja = Environment(loader=FileSystemLoader(directory), undefined=StrictUndefined, autoescape=True)
    jinja.globals.update(COLOURS)
    jinja.filters["dark"] = palette.behind_white
    return jinja


def draw(template: Path, language: Language, edition: Edition = DEFAULT_EDITION) -> str:
    """Return a figure as an SVG document, whose ``<desc>`` is its alternative text.

    Raises:
        SourceError: The template has an error, or its result is not XML.
    """

    def translate(english: str, french: str) -> str:
        return french if language == "fr" else english

    jinja = _environment(template.parent)
    try:
        macros = vars(jinja.get_template(MACROS).module)
        svg = jinja.get_template(template.name).render(macros | variables(edition), t=translate)
        ElementTree.fromstring(svg)  # a browser would show a broken picture, and no reason
    except (TemplateError, TypeError, ElementTree.ParseError) as error:
        frames = reversed(traceback.extract_tb(error.__traceback__))
        line = next((frame.lineno for frame in frames if frame.filename == str(template)), None)
        raise SourceError(template, line or 1, str(error)) from None
    return re.sub(r"\s*\n\s*", "\n", svg.strip()) + "\n"


def with_figures(text: str, cell: Cell, chapter: Chapter) -> str:
    """Replace each reference to a figure by the picture.

    Args:
        text: The cell's Markdown, after typesetting.

    Raises:
        SourceError: There is no such figure or picture, or its file has an error.
    """

    def image(reference: re.Match[str]) -> str:
        picture, templates = PICTURE.fullmatch(reference["path"]), figure_templates(chapter.path.parent)
        if picture and picture["type"] == "svg" and picture["name"] in templates:
            svg = draw(templates[picture["name"]], cell.lang or "en", chapter.edition)
            description = " ".join(ElementTree.fromstring(svg).findtext("{*}desc", "").split())
            return _image("workshop-figure", description, "image/svg+xml", svg.encode())
        try:
            mime_type, content = _read_picture(chapter.path.parent, reference["path"])
        except ValueError as error:
            raise SourceError(chapter.path, cell.line, str(error)) from None
        return _image("workshop-figure workshop-picture", reference["description"], mime_type, content)

    return REFERENCE.sub(image, text)


def figure_files(chapter: Chapter) -> set[Path]:
    """Return the files from which the figures and pictures of a valid chapter are made."""
    sources, files = chapter.path.parent, set()
    for cell in (cell for cell in (*chapter.cells, *chapter.slides) if cell.kind == "markdown"):
        for reference in REFERENCE.finditer(cell.text):
            template = sources / f"{reference['path']}.j2"
            is_drawn = template.name.endswith(SUFFIX) and template.exists()
            files |= {template, template.with_name(MACROS)} if is_drawn else {sources / reference["path"]}
    return files


def require_figures(chapter: Chapter) -> None:
    """Raise ``SourceError``, at the chapter's line, unless all of its figures and pictures can be embedded."""
    for cell in (*chapter.cells, *chapter.slides):
        try:
            if cell.kind == "markdown":
                with_figures(cell.text, cell, chapter)
                _refuse_urls(cell, chapter)
        except SourceError as error:
            raise error if error.path == chapter.path else SourceError(chapter.path, cell.line, str(error)) from None


def _refuse_urls(cell: Cell, chapter: Chapter) -> None:
    """Raise ``SourceError`` for a picture with a URL, in any notation: the book and the slides use no network."""
    if not re.search(r"!\[|<img", REFERENCE.sub("", cell.text), re.IGNORECASE):
        return  # the renderer is slow to import
    from bs4 import BeautifulSoup
    from nbconvert.filters import markdown2html

    for image in BeautifulSoup(markdown2html(cell.text), "html.parser").select("img[src]"):
        if URL.match(str(image["src"])):
            folder = chapter.path.parent / "figures"
            message = f"a picture can't have a URL. Save it in {folder}, and write: ![Its text](figures/NAME.png)"
            raise SourceError(chapter.path, cell.line, message)


def _read_picture(sources: Path, name: str) -> tuple[str, bytes]:
    """Return a picture's MIME type and content, or raise ``ValueError``. No link may lead out of the folder."""
    path, picture = sources / name, PICTURE.fullmatch(name)
    if picture is None or path.resolve().parent != (sources / "figures").resolve():
        raise ValueError(f"a picture is a PNG or SVG file in {sources / 'figures'}: ![Its text](figures/NAME.png)")
    if not path.is_file():
        names = [other.name.removesuffix(".j2") for other in sources.glob("figures/*")]
        raise ValueError(f"there is no figure {path.name!r}." + did_you_mean(path.name, names))
    content = path.read_bytes()
    if picture["type"].lower() == "png" and content.startswith(PNG_SIGNATURE):
        return "image/png", content
    with suppress(ElementTree.ParseError):
        if picture["type"].lower() == "svg" and ElementTree.fromstring(content).tag == SVG_ROOT:
            return "image/svg+xml", content
    raise ValueError(f"{name} is not a valid {picture['type'].upper()} file")


def _image(classes: str, description: str, mime_type: str, content: bytes) -> str:
    """Return HTML, because several Markdown renderers refuse an SVG data URI. In an ``<img>``, no script runs."""
    address = f"data:{mime_type};base64,{b64encode(content).decode()}"
    return f'<p class="{classes}"><img alt="{escape(description)}" src="{address}"></p>'
