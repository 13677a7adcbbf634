"""Neither the reading edition of the whole course nor the folder that JupyterLab shows has a broken link."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

import nbformat
import pytest
from bs4 import BeautifulSoup
from nbconvert.filters import markdown2html

from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.installer import deliver
from labhelpers.trainer.book import build_book
from labhelpers.trainer.selection import Selection
from tests.support.book_links import broken


@pytest.mark.slow
def test_course_pages_have_no_broken_links(tmp_path: Path) -> None:
    notebook = nbformat.read(notebooks_directory() / "en" / "01_principles.ipynb", as_version=4)
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.execution_count = 1
    nbformat.write(notebook, tmp_path / "01_principles.ipynb")
    book = build_book(Selection(), [tmp_path], tmp_path / "book")
    [english] = [
        translation
        for translation in book.material.translations
        if (translation.chapter.number, translation.language) == ("01", "en")
    ]
    assert english.state == "executed"
    assert broken(book.directory) == []


@cache
def links_and_anchors(path: Path) -> tuple[set[str], set[str]]:
    """Return a page's links, and its fragments as JupyterLab knows them: a heading's keeps its capitals."""
    cells = nbformat.read(path, as_version=4).cells if path.suffix == ".ipynb" else []
    texts = [cell.source for cell in cells if cell.cell_type == "markdown"] or [path.read_text(encoding="utf-8")]
    page = BeautifulSoup("".join(map(markdown2html, texts)), "html.parser")
    anchors = {str(tag["id"]) for tag in page.select("[id]")} | {f"cell-id={cell.id}" for cell in cells}
    return {str(link["href"]) for link in page.select("a[href]:not(.anchor-link)")}, anchors


@pytest.mark.slow
def test_each_link_in_the_delivered_folder_leads_into_it(tmp_path: Path) -> None:
    deliver(notebooks_directory(), tmp_path)
    pages = [*tmp_path.glob("??/*.ipynb"), *tmp_path.glob("??/runbooks/*.md")]
    assert tmp_path / "fr/runbooks/alerts.md" in pages
    dead_ends = []
    for page in pages:
        for link in links_and_anchors(page)[0]:
            if (address := urlsplit(link)).scheme:
                continue
            target = (page.parent / address.path).resolve() if address.path else page
            is_shown = target.is_relative_to(tmp_path) and target.is_file()
            if not is_shown or (address.fragment and unquote(address.fragment) not in links_and_anchors(target)[1]):
                dead_ends.append((page.name, link))
    assert dead_ends == []
