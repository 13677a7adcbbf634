"""The book, a report and the folder that JupyterLab shows have no broken link, and need no clone unless they say so."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

import nbformat
import pytest
from bs4 import BeautifulSoup
from nbconvert.filters import markdown2html

from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.installer import deliver
from labhelpers.course.execution.results import ChapterRecord, RunRecord
from labhelpers.trainer.batch.report import write_report
from labhelpers.trainer.book import build_book
from labhelpers.trainer.book.report_pages import ensure_chapter_pages
from labhelpers.trainer.selection import Selection
from tests.support.book_links import broken

OF_A_CLONE = re.compile(r"(?<![\w/])(\./workshop|\.venv|docs/)")


def clone_only(pages: Iterable[Path]) -> list[str]:
    """Return the paragraphs that name what only a clone has, without saying so. A block's text may say it."""
    found = []
    for page in pages:
        for part in parsed(page).select("p, li, tr, pre"):
            text = part.get_text()
            introduction = part.find_previous("p") if part.name == "pre" else None
            if OF_A_CLONE.search(text) and "clone" not in text + (introduction.get_text() if introduction else ""):
                found.append(f"{page.name}: {text[:100]}")
    return found


@cache
def parsed(path: Path) -> BeautifulSoup:
    """Return a page, or the prose of a notebook or a Markdown file."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".ipynb":
        cells = nbformat.reads(text, as_version=4).cells
        text = "".join(f'<a id="cell-id={cell.id}"></a>' for cell in cells)
        text += "".join(markdown2html(cell.source) for cell in cells if cell.cell_type == "markdown")
    return BeautifulSoup(markdown2html(text) if path.suffix == ".md" else text, "html.parser")


@pytest.mark.slow
@pytest.mark.parametrize("selection", [Selection(), Selection(["01", "17", "90"], ["en"])], ids=["all", "few"])
def test_course_pages_have_no_broken_links(tmp_path: Path, selection: Selection) -> None:
    notebook = nbformat.read(notebooks_directory() / "en" / "01_principles.ipynb", as_version=4)
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.execution_count = 1
    nbformat.write(notebook, tmp_path / "01_principles.ipynb")
    book = build_book(selection, [tmp_path], tmp_path / "book")
    [english] = [
        translation
        for translation in book.material.translations
        if (translation.chapter.number, translation.language) == ("01", "en")
    ]
    assert english.state == "executed"
    assert broken(book.directory) == []
    assert clone_only(book.directory.glob("??/*index.html")) == []


def report_of(notebooks: list[Path], directory: Path, batches: Iterable[int]) -> None:
    """Write a report as a batch does, after each of these numbers of chapters."""
    chapters = [
        ChapterRecord(one.name[:2], one.stem, "", "en", "passed", 1, None, notebook=one.name) for one in notebooks
    ]
    for count in batches:
        for notebook in notebooks[:count]:
            if not (directory / notebook.name).exists():
                shutil.copyfile(notebook, directory / notebook.name)
        record = RunRecord("test", "en", "2026-11-24T03:00:00", 1, tuple(chapters[:count]))
        ensure_chapter_pages(record, directory)
        write_report(record, directory)


@pytest.mark.slow
def test_report_of_all_chapters_has_no_broken_links(tmp_path: Path) -> None:
    notebooks = sorted(notebooks_directory().glob("en/*.ipynb"))
    report_of(notebooks, tmp_path, [len(notebooks)])
    assert broken(tmp_path) == []


@pytest.mark.slow
def test_report_of_a_few_chapters_links_back_and_to_those_that_it_has(tmp_path: Path) -> None:
    report_of(sorted(notebooks_directory().glob("en/9[09]*.ipynb")), tmp_path, [1, 2])
    assert broken(tmp_path) == []
    links = {link["href"] for link in parsed(tmp_path / "report-90_going_further.html").select("a")}
    assert {"report.html", "report-99_glossary.html"} <= links


@pytest.mark.slow
def test_each_link_in_the_delivered_folder_leads_into_it(tmp_path: Path) -> None:
    deliver(notebooks_directory(), tmp_path)
    pages = [*tmp_path.glob("[!.]*/*.ipynb"), *tmp_path.glob("[!.]*/**/*.md")]
    assert {tmp_path / "fr/runbooks/alerts.md", tmp_path / "tutorial/experiment.md"} <= set(pages)
    dead_ends = []
    for page in pages:
        for link in (str(link["href"]) for link in parsed(page).select("a[href]:not(.anchor-link)")):
            if (address := urlsplit(link)).scheme:
                continue
            target = (page.parent / address.path).resolve() if address.path else page
            is_shown = target.is_relative_to(tmp_path) and target.is_file()
            # As in JupyterLab, the ID of a heading keeps its capitals.
            if not is_shown or (address.fragment and not parsed(target).find(id=unquote(address.fragment))):
                dead_ends.append((page.name, link))
    assert dead_ends == []
    assert clone_only(pages) == []
