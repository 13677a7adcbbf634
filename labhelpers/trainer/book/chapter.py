"""Converts a chapter's notebook to HTML for the book, with nbconvert and some post-processing.

The page needs no network: links to notebooks become links to pages, and scripts of outputs are left out.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import Language, LazyText, speaking, translator
from labhelpers.course.authoring.generator import other
from labhelpers.course.authoring.tasks import TASK_GOAL
from labhelpers.course.authoring.terminal import IN_THE_CELL
from labhelpers.trainer.book.cells import is_own, select_cells
from labhelpers.trainer.book.code_listing import listings
from labhelpers.trainer.book.outputs import best_form, error_text
from labhelpers.trainer.book.tables import split_columns
from labhelpers.trainer.predictions import Predictions

if TYPE_CHECKING:
    from bs4 import BeautifulSoup, Tag

TEMPLATES = Path(__file__).parent / "templates"
NOTEBOOK_LINK = re.compile(r"(?P<page>[^:?#]*)\.ipynb(?:#(?:cell-id=)?(?P<anchor>.+)|#)?")
APPENDIX_LINK = re.compile(r"(?:(?P<kind>runbook)s|\.\./tutorial)/(?P<name>[\w-]+)\.md(?P<fragment>#.*|)")
LOCAL_LINK = re.compile(r"(?![\w+.-]+:|//)[^#]+")
TEXT_COLOUR = re.compile(r"(?<![\w-])color:\s*(#[0-9a-fA-F]{6})\b")
TERMINAL_CAPTION = re.compile(r"(On|Sur) [^.]*:")
"""The paragraph above a terminal block (``labhelpers.course.authoring.terminal``)."""
SEARCHED = ":scope > .listing > *, legend, .chart > .title, figcaption, .outputs :is(caption, th, td)"
"""The parts of a code cell that the search finds. ``search.js`` marks a hit in the same parts."""
PAPER_EMS = 62
"""The width of a task's box on A4, in the font size of a printed table."""


@dataclass(frozen=True, slots=True)
class Section:
    """A heading and the text below it, for the search.

    Attributes:
        anchor: The id of the heading's cell, which is the same in both languages.
        title: The heading's text.
        level: The heading's level, 1 to 3.
        text: The section's text, without markup.
    """

    anchor: str
    title: str
    level: int
    text: str


@dataclass(frozen=True, slots=True)
class ChapterHtml:
    """A converted notebook.

    Attributes:
        html: The HTML of its cells.
        sections: Its sections, in order.
        has_charts: True if it contains a chart.
    """

    html: str
    sections: tuple[Section, ...]
    has_charts: bool


def render_chapter(
    notebook: Any, language: Language, page: str, terms: Mapping[str, str], glossary: str
) -> ChapterHtml:
    """Convert a chapter's notebook to HTML.

    Args:
        notebook: The notebook, as ``read_notebook`` returns it.
        page: The file name of the page that will contain the HTML.
        terms: The glossary's terms with their anchors, from ``terms_of``.
        glossary: The file name of the glossary's page.
    """
    soup = _parsed_cells(notebook, language)
    _split_at_headings(soup)
    sections = tuple(_sections(soup))
    _group_tasks(soup, language)
    if page != glossary:
        _link_terms(soup, terms, glossary)
    _add_heading_links(soup, language, page)
    _make_scrollable(soup, language)
    return ChapterHtml(str(soup), sections, soup.select_one("figure.chart") is not None)


def render_standalone(notebook: Any, language: Language, neighbours: Mapping[str, str]) -> str:
    """Convert a trainee's notebook to HTML, with the trainee's own cells and without links into the book.

    Args:
        notebook: The notebook, which anybody may have written.
        neighbours: The pages beside this one, by their names in the book. A link to any other file becomes text.

    Returns:
        The HTML of its cells, for a page that follows ``labhelpers.trainer.policy``.
    """
    soup = _parsed_cells(notebook, language, with_own=True)
    for link, path in local_links(soup):
        if path in neighbours:
            link["href"] = str(link["href"]).replace(path, neighbours[path], 1)
        else:
            link.unwrap()
    _group_tasks(soup, language)
    _make_scrollable(soup, language)
    return str(soup)


def terms_of(notebook: Any) -> dict[str, str]:
    """Extract the terms of the glossary.

    Returns:
        The anchor of each term, by the term in lower case. A term with two names is listed under both.
    """
    text = "\n".join(cell.source for cell in notebook.cells if cell.cell_type == "markdown")
    entries = re.findall(r'<a id="([^"]+)"></a>\*\*(.+?)\*\*(?!\*)', text)
    return {name: anchor for anchor, words in entries for name in _names_of(words)}


def _names_of(words: str) -> Iterator[str]:
    """Yield a term as it is shown, then each of its names: ``retard (*lag*)``, ``replica, standby``."""
    term = re.sub(r"[`*]", "", words).lower()
    for name in (term, *re.split(r"[(),]", term)):
        if name.strip():
            yield name.strip()


def _parsed_cells(notebook: Any, language: Language, *, with_own: bool = False) -> BeautifulSoup:
    from bs4 import BeautifulSoup
    from nbconvert.exporters import HTMLExporter

    cells = list(select_cells(notebook, with_own=with_own))
    exporter = HTMLExporter(
        template_name="cells",
        extra_template_basedirs=[str(TEMPLATES)],
        exclude_anchor_links=True,
        filters={"listings": listings, "forms": best_form, "error_text": error_text},
    )
    exporter.environment.globals.update(
        tr=translator(language), predictions=Predictions(cells), is_own=lambda cell: with_own and is_own(cell)
    )
    with speaking(language):
        html, _ = exporter.from_notebook_node(type(notebook)({**notebook, "cells": cells}))
    soup = BeautifulSoup(html, "html.parser")
    make_inert(soup)
    _make_legible(soup)
    _drop_notebook_markup(soup)
    _rewrite_links(soup)
    return soup


def make_inert(soup: BeautifulSoup) -> None:
    """Remove the usual scripts and remote pictures, which the page's policy would only refuse. This is no defence."""
    for tag in soup.select("script:not([type='application/json']), link, iframe, object, embed"):
        tag.decompose()
    for tag in soup.find_all(True):
        for name in [name for name in tag.attrs if name.startswith("on")]:
            del tag[name]
    for image in soup.select("img[src^='http:'], img[src^='https:']"):
        image.replace_with(str(image.get("alt", "")))


def _make_legible(soup: BeautifulSoup) -> None:
    """Make the outputs' colours, which are the same for every background, readable on the page's own."""
    for tag in soup.select(".outputs [style*='color:']"):
        tag["style"] = TEXT_COLOUR.sub(r"color:color-mix(in srgb, \1 65%, var(--text))", str(tag["style"]))


def _drop_notebook_markup(soup: BeautifulSoup) -> None:
    for link in soup.select("div[align=right] > small > a[href*='#cell-id=']"):
        link.find_parent("div").decompose()  # type: ignore[union-attr]
    for heading in soup.select("thead"):
        if not heading.get_text(strip=True):
            heading.decompose()


def _rewrite_links(soup: BeautifulSoup) -> None:
    for link in soup.select("a[href]"):
        if match := NOTEBOOK_LINK.fullmatch(str(link["href"])):
            anchor = f"#{match['anchor']}" if match["anchor"] else ""
            link["href"] = f"{match['page']}.html{anchor}"
        elif match := APPENDIX_LINK.fullmatch(str(link["href"])):
            link["href"] = f"{match['kind'] or 'tutorial'}-{match['name']}.html{match['fragment']}"


def local_links(soup: BeautifulSoup) -> Iterator[tuple[Tag, str]]:
    """Yield each link to another file, with that file's relative path."""
    for link in soup.select("a[href]"):
        if match := LOCAL_LINK.match(str(link["href"])):
            yield link, match[0]


def _split_at_headings(soup: BeautifulSoup) -> None:
    """Give each heading in the middle of a cell a cell of its own, with an ID that is the same in both languages."""
    for cell in soup.select("section.prose"):
        headings = [heading for heading in cell.select(":scope > :is(h2, h3)") if heading.find_previous_sibling(True)]
        for number, heading in reversed(list(enumerate(headings, start=2))):
            part = soup.new_tag("section", attrs={"class": "cell prose", "id": f"{cell['id']}-{number}"})
            part.extend([heading, *heading.next_siblings])
            cell.insert_after(part)


def _sections(soup: BeautifulSoup) -> Iterator[Section]:
    """Divide the page into sections, at cells that begin with a heading of the first three levels."""
    anchor = ""
    title = ""
    level = 1
    texts: list[str] = []
    for cell in soup.select("section.cell"):
        if heading := _heading(cell):
            if anchor:
                yield Section(anchor, title, level, " ".join(texts))
            anchor = str(cell["id"])
            title = heading.get_text()
            level = int(heading.name[1])
            texts = []
        for part in [cell] if "prose" in cell["class"] else cell.select(SEARCHED):
            texts.append(_flat(part.get_text()).removeprefix(_flat(title)).strip())
    if anchor:
        yield Section(anchor, title, level, " ".join(texts))


def _flat(text: str) -> str:
    """Return the text on one line, with ordinary spaces."""
    return " ".join(text.replace("\u200b", "").split())


def _heading(cell: Tag) -> Tag | None:
    first = cell.find(True) if "prose" in cell["class"] else None
    return first if first and first.name in ("h1", "h2", "h3") else None


def _group_tasks(soup: BeautifulSoup, language: Language) -> None:
    """Put each task's goal, the trainee's own cells and the worked solution into one numbered box."""
    for number, solution in enumerate(soup.select("section.solution"), start=1):
        box = solution.wrap(soup.new_tag("div", attrs={"class": "task"}))
        explanation = box.find_previous_sibling("section")
        fold = explanation.select_one(":scope > details:only-child") if explanation else None
        if explanation and fold and fold.summary and fold.summary.get_text() == "Solution":
            box.insert(0, explanation)
            _drop_copy_of_cell(fold, language)
            terminal = _terminal_fold(soup, fold, language)
            fold.summary.decompose()
            fold.unwrap()
            box.extend(terminal)
        own_cells = list(takewhile(lambda tag: "own" in tag.get_attribute_list("class"), box.find_previous_siblings()))
        first_cell = own_cells[-1] if own_cells else box
        questions = list(takewhile(_is_prediction, first_cell.find_previous_siblings()))  # the goal asks for them
        goal = soup.new_tag("div", attrs={"class": "prose"})
        goal.extend(_goal_before(questions[-1] if questions else first_cell))
        title = soup.new_tag("p", attrs={"class": "kind"})
        title.string = LazyText("Task {number}").translate(language, number=number)
        subtitle = soup.new_tag("p", attrs={"class": "kind worked"})
        subtitle.string = LazyText("Worked solution").translate(language)
        for element in (subtitle, *own_cells, *questions, goal, title):
            box.insert(0, element)


def _is_prediction(cell: Tag) -> bool:
    return "prediction" in cell.get_attribute_list("class")


def _drop_copy_of_cell(solution: Tag, language: Language) -> None:
    """Remove the block that says what to type into the task's cell. The page shows the solution's cell below it."""
    for listing in solution.select(":scope > p + .highlight"):
        caption = listing.find_previous_sibling("p")
        if caption and caption.get_text().startswith(IN_THE_CELL.translate(language)):
            caption.decompose()
            listing.decompose()


def _terminal_fold(soup: BeautifulSoup, solution: Tag, language: Language) -> list[Tag]:
    """Move a solution's terminal blocks, which repeat the commands of its cell, into a fold of their own."""
    captions = solution.select(":scope > p:has(+ .highlight)")
    first = next((paragraph for paragraph in captions if TERMINAL_CAPTION.fullmatch(paragraph.get_text())), None)
    if first is None:
        return []
    fold, summary = soup.new_tag("details"), soup.new_tag("summary")
    summary.string = LazyText("In a terminal").translate(language)
    fold.extend([summary, first, *first.find_next_siblings(True)])
    wrapper = soup.new_tag("div", attrs={"class": "prose in-terminal"})
    wrapper.append(fold)
    return [wrapper]


def _goal_before(box: Tag) -> list[Tag]:
    """Return the end of the text before a task: from its last "Your turn" on, or else its last paragraph."""
    prose = box.find_previous_sibling(True)
    if prose is None or "prose" not in prose.get_attribute_list("class"):
        return []
    for lead in reversed(prose.select(":scope > p > strong:first-child, :scope > h2, :scope > h3")):
        if TASK_GOAL.match(lead.get_text()):
            paragraph = lead.find_parent("p")
            return [paragraph, *paragraph.find_next_siblings(True)] if paragraph else [*lead.find_next_siblings(True)]
    return list(prose.select(":scope > p:last-child"))


def _link_terms(soup: BeautifulSoup, terms: Mapping[str, str], glossary: str) -> None:
    """Link each new term to the glossary where it is in bold."""
    for strong in soup.select(".prose strong"):
        anchor = next((terms[name] for name in _names_of(strong.get_text()) if name in terms), None)
        if anchor and not strong.find_parent("a"):
            strong.wrap(soup.new_tag("a", attrs={"class": "term", "href": f"{glossary}#{anchor}"}))


def _add_heading_links(soup: BeautifulSoup, language: Language, page: str) -> None:
    """Add to each heading a link to itself, and one to the same place in the other language."""
    other_language = other(language)
    for heading in soup.select("h1, h2, h3, h4"):
        # the cell has the anchor; one made from the heading's text would differ between the languages
        del heading["id"]
    for cell in soup.select("section.prose"):
        title = _heading(cell)
        if title is None or title.name != "h2":
            continue
        wrapper = title.wrap(soup.new_tag("div", attrs={"class": "heading"}))
        label = LazyText("Link to “{title}”").translate(language, title=title.get_text())
        self_link = soup.new_tag("a", attrs={"class": "place", "href": f"#{cell['id']}", "aria-label": label})
        self_link.string = "#"
        address = f"../{other_language}/{page}#{cell['id']}"
        translation_link = soup.new_tag("a", attrs={"class": "place", "href": address, "lang": other_language})
        label = LazyText("The same place in English").translate(other_language)
        translation_link["aria-label"] = f"{other_language}: {label}"  # voice control goes by the visible text
        translation_link.string = other_language
        wrapper.extend([self_link, translation_link])


def _make_scrollable(soup: BeautifulSoup, language: Language) -> None:
    """Make wide contents scrollable on their own, also by keyboard. Paper gets a wide table in parts."""
    name = LazyText("Table").translate(language)
    for table in soup.select("table"):
        label = {"class": "scroll", "tabindex": "0", "role": "region", "aria-label": name}
        box = table.wrap(soup.new_tag("div", attrs=label))
        if table.find_parent(class_="outputs") and len(parts := split_columns(table, PAPER_EMS)) > 1:
            on_paper = soup.new_tag("div", attrs={"class": "parts"})
            on_paper.extend(parts)
            box.insert_after(on_paper)
    for block in soup.select("pre"):
        block["tabindex"] = "0"
