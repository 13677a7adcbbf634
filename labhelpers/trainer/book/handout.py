"""Rearranges a chapter of the book for paper, where nothing folds: its solutions and answers move to its end."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import TYPE_CHECKING

from labhelpers.common.i18n import speaking, tr
from labhelpers.course.authoring.own_chapters import is_own
from labhelpers.trainer.book.chapter import ChapterHtml
from labhelpers.trainer.predictions import has_failed
from labhelpers.trainer.selection import Translation

if TYPE_CHECKING:
    from bs4 import BeautifulSoup, Tag
    from bs4.element import PageElement

ONLY_ON_SCREEN = ".place, .folded, .if-right, .if-wrong, .chart:not(.plain) :is(.drawn, script), input"
"""Links to headings, the cells that operate the course, and what a chart with a picture does not need."""
CLOSING_QUESTION = re.compile(r"\d+\. ")
STATUS_CHARACTERS = 60
"""In the course, an output of at most this length, without its command, only says that a hidden step has ended."""
NEAR_CHARACTERS = 1000
"""With more prose between them, and its commands, a reader no longer sees an outcome together with its question."""
CHAPTER_LINK = re.compile(r"(?:(?P<number>\d\d)_\w+\.html)?(?:#(?P<anchor>.+))?")


def for_print(translation: Translation, chapter: ChapterHtml) -> str:
    """Return a chapter's HTML for the handout. Its IDs begin with ``cNN-``, because other chapters share the page."""
    from bs4 import BeautifulSoup

    soup = BeautifulSoup(chapter.html, "html.parser")
    for tag in soup.select(ONLY_ON_SCREEN):
        tag.extract()
    with speaking(translation.language):
        for tag in list(_repetitions(soup, translation)):
            tag.extract()
        _unfold_outputs(soup)
        answers = list(_take_answers(soup))
        if answers:
            ending = soup.new_tag("section", attrs={"class": "answers"})
            ending.extend([_tag(soup, "h2", tr("Solutions and answers")), *answers])
            soup.append(ending)
    for outcome in soup.select(".outcome"):  # the answers have it
        outcome.extract()
    for fold in soup.select("details"):
        fold["open"] = ""
    limit = 0 if is_own(translation.chapter.path) else STATUS_CHARACTERS
    for cell in soup.select("section.code"):
        if len(cell.get_text(strip=True)) <= limit and not cell.select("pre, table, img, svg, .incident"):
            cell.extract()
    for output in soup.select(".outputs pre[style]"):
        if widths := [len(line) for line in output.get_text().splitlines() if line.startswith("+-")]:
            output["style"] = f"{output['style']};--columns:{max(widths)}"  # book.css fits such a table to the page
    _make_links_local(soup, translation.chapter.number)
    return str(soup)


def _tag(soup: BeautifulSoup, name: str, text: str, classes: str = "") -> Tag:
    return soup.new_tag(name, attrs={"class": classes} if classes else {}, string=text)


def _repetitions(soup: BeautifulSoup, translation: Translation) -> Iterator[Tag]:
    """Yield what repeats a listing: its form for a terminal, the echo of ``%watch``, and the diff of a plain file."""
    for task in soup.select(".task"):  # soupsieve 4 rejects a combinator in the middle of :has()
        if task.select_one(".cell > .listing:not(.python) pre"):
            yield from task.select(".in-terminal")
    for fold in soup.select(".prose:has(+ .code) > details:last-child"):
        code = fold.parent and fold.parent.find_next_sibling(True)
        if _is_terminal_form(fold) and code and code.select_one(":scope > .listing:not(.python)"):
            yield fold
    yield from (echo for echo in soup.select(".listing + .outputs > .html > pre") if echo.get_text().startswith("$ "))
    files = {
        cell.get("id")
        for cell in translation.notebook.cells
        if cell.cell_type == "code" and "%%file " in cell.source and "{{" not in cell.source and not has_failed(cell)
    }
    for cell in soup.select("section.code"):
        if cell["id"] in files:
            yield from cell.select(".listing + .outputs")


def _is_terminal_form(tag: Tag) -> bool:
    return tag.summary is not None and tag.summary.get_text() == tr("In a terminal")


def _unfold_outputs(soup: BeautifulSoup) -> None:
    """Remove the fold around the beginning of a long output, unless its title says that lines were dropped."""
    for summary in soup.select(".outputs details > summary"):
        title = summary.get_text()
        if summary.parent and title == tr("{count} earlier lines", count=title.partition(" ")[0]):
            summary.parent.unwrap()
            summary.extract()


def _take_answers(soup: BeautifulSoup) -> Iterator[Tag]:
    """Remove each solution, result and answer from its place, and yield it with a title, in the chapter's order."""
    prediction_count = 0
    parts: Sequence[PageElement]
    for place in soup.select(".task, .prediction, .prose > details:has(> summary)"):
        classes = place.get_attribute_list("class")
        title, summary = place.select_one(".kind"), place.select_one("summary")
        if "task" in classes and title and (subtitle := place.select_one(".worked")):
            heading, parts = title.get_text(), subtitle.find_next_siblings(True)
            subtitle.extract()
        elif "prediction" in classes and title:
            prediction_count += 1
            title.string = heading = tr("Prediction {number}", number=prediction_count)
            question = _tag(soup, "p", place.select("legend")[0].get_text())
            moved = _spoilers(place)
            parts = [question, *place.select(".result"), *moved]
            if moved:
                place.append(_tag(soup, "p", tr("What happened is at the end of the chapter."), "measured"))
        elif summary and "case-answer" in classes:
            heading, parts = tr("Case study"), summary.find_next_siblings(True)
            place.extract()
        elif summary and CLOSING_QUESTION.match(summary.get_text()):
            heading = tr("Question {number}", number=summary.get_text().partition(".")[0])
            parts = summary.find_next_siblings(True)
            place.name, summary.name = "div", "p"
        else:
            continue
        answer = soup.new_tag("div", attrs={"class": "answer prose"})
        answer.extend([_tag(soup, "p", heading, "kind"), *parts])
        yield answer


def _spoilers(prediction: Tag) -> list[Tag]:
    """Return what would answer a prediction, in order: the experiment's outputs, its explanation, and marked cells."""
    marked, experiment = list(_marked_cells(prediction)), _experiment(prediction)
    outputs = [part for cell in marked + experiment for part in cell.select(":scope:not(.solution) > .outputs")]
    texts = [part for cell in marked for part in cell.select(":scope.prose > *") if not _is_terminal_form(part)]
    if experiment and not texts and (following := experiment[-1].find_next_sibling(True)):
        texts = _explanation(following)
    moved = set(map(id, outputs + texts))
    return [tag for tag in prediction.find_all_next(True) if id(tag) in moved]


def _experiment(prediction: Tag) -> list[Tag]:
    """Return the cells from a prediction up to the text after its outcome; none if that is far from the question."""
    cells: list[Tag] = []
    characters = 0
    for cell in prediction.find_all_next("section", class_="cell"):
        cells.append(cell)
        if cell.find(True, class_="outcome", attrs={"data-question": str(prediction["data-question"])}):
            return [*cells, *takewhile(_has_no_text, cell.find_next_siblings(True))]
        characters += sum(len(paragraph.get_text()) for paragraph in cell.select(":scope.prose > p"))
        if characters > NEAR_CHARACTERS:
            break
    return []


def _has_no_text(cell: Tag) -> bool:
    return cell.css.match(".code") or not cell.select(":scope > :not(details)")


def _explanation(cell: Tag) -> list[Tag]:
    """Return the paragraph with which a text begins, and the figure above it.

    A question leads on, and stays. So does a single sentence above a command.
    """
    parts = cell.select(":scope > p:first-child, :scope > .workshop-figure:first-child + p")
    text = parts[-1].get_text() if parts else ""
    introduces_command = ". " not in text and len(cell.select(":scope:has(+ .code) > p")) == 1
    return parts if cell.css.match(".prose") and not text.endswith("?") and not introduces_command else []


def _marked_cells(prediction: Tag) -> Iterator[Tag]:
    """Yield the cells with the tag ``answer`` between a prediction and the next one."""
    for cell in prediction.find_all_next("section", class_=["prediction", "reveals"]):
        if "prediction" in cell.get_attribute_list("class"):
            return
        yield cell


def _make_links_local(soup: BeautifulSoup, number: str) -> None:
    for tag in soup.select("section[id], a[id]"):
        tag["id"] = f"c{number}-{tag['id']}"
    for link in soup.select("a[href]:not([href^='http'])"):
        if target := CHAPTER_LINK.fullmatch(str(link["href"])):
            link["href"] = "-".join(filter(None, [f"#c{target['number'] or number}", target["anchor"]]))
        else:
            link.unwrap()  # a runbook or a file, which is not on this page
