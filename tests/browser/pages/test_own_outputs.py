"""A trainer's own figures, tables and code, from a real batch, on each page that is made of it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.book_links import broken
from tests.support.book_page import PHONE, WIDE, reading
from tests.support.own_chapter import type_in

CHAPTER = '''\
---
title: {en: Shop}
builds_on: []
---
# 51 · Shop
This program connects. See [chapter 07](07_failover.ipynb), and [our offer](offer.pdf).
```{code-cell} ipython3
import pandas, plotly.express as px
from IPython.display import HTML, Markdown
PROGRAM = """
import psycopg
psycopg.connect(tcp_user_timeout=3000)
"""
table = pandas.DataFrame({"client": ["till", "web"], "waited": [29, 4]})
table
```
## Who waited
```{code-cell} ipython3
:tags: [hide-input]
px.bar(table, x="waited", y="client", color=["a client with a pool of connections", "a client without"])
```
```{code-cell} ipython3
px.scatter(x=range(1500), y=range(1500), labels={"x": "attempt"})
```
```{code-cell} ipython3
px.scatter_3d(table, x="waited", y="waited", z="waited").show()
display(HTML("<div id=place></div><script>place.append('drawn by a script')</script>"))
```
```{code-cell} ipython3
:tags: [hide-input]
Markdown("No order was lost.")
```
```{code-cell} ipython3
table.style.set_caption("Seconds of waiting")
```
'''
BOOK, HANDOUT = "mine/book/en/51_shop.html", "mine/book/en/handout.html"
REPORT, REPORT_PAGE = "run/report.html", "run/report-51_shop.html"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("own")
    (folder / "acme").mkdir()
    (folder / "acme/51_shop.md").write_text(CHAPTER, encoding="utf-8")
    declaration = 'from labhelpers.chapter_tools import ChapterSpec\nCHAPTER = ChapterSpec("51", needs_lab=False)\n'
    (folder / "acme/51_shop.py").write_text(declaration, encoding="utf-8")
    commands = "workshop run 51 --language en --output run\nworkshop book 51 --language en --from run"
    result = type_in(folder, commands, WORKSHOP_LAB="test-none")
    assert result.returncode == 0, result.stdout + result.stderr
    return folder


def assert_drawn(page: Page, position: int, label: str, mark: str, count: int) -> None:
    figure = page.locator("figure.chart").nth(position)
    expect(figure.get_by_text(label, exact=True)).to_be_visible()
    expect(figure.locator(mark)).to_have_count(count)
    box = figure.locator("svg.main-svg").first.bounding_box()
    assert box["height"] > 200 and box["x"] + box["width"] <= page.viewport_size["width"]


@pytest.mark.parametrize("viewport", [PHONE, {"width": 1024, "height": 800}, WIDE], ids=lambda size: size["width"])
@pytest.mark.parametrize("name", [BOOK, HANDOUT, REPORT, REPORT_PAGE])
def test_plain_figures_are_drawn(browser: Browser, folder: Path, name: str, viewport: dict[str, int]) -> None:
    with reading(browser, (folder / name).as_uri(), viewport=viewport) as page:
        assert_drawn(page, 0, "till", ".bars .point", 2)
        if name != REPORT:  # which allows WebGL
            assert_drawn(page, 1, "attempt", ".points .point", 1500)


@pytest.mark.parametrize("name", [BOOK, HANDOUT, REPORT_PAGE])
def test_paper_has_the_figures_the_table_the_program_and_notices(browser: Browser, folder: Path, name: str) -> None:
    with reading(browser, (folder / name).as_uri()) as page:
        page.emulate_media(media="print")
        expect(page.locator("figure.chart img:visible")).to_have_count(2)
        assert "till" in page.locator("figure.chart img").first.get_attribute("src")
        expect(page.locator(".outputs .notice:visible")).to_have_count(2)
        expect(page.locator("pre:visible", has_text="import psycopg\npsycopg.connect(tcp_user")).to_have_count(1)
        expect(page.get_by_text("No order was lost.")).to_be_visible()
        expect(page.get_by_role("cell", name="web")).not_to_have_css("padding-left", "0px")


@pytest.mark.parametrize("name", [BOOK, REPORT])
def test_on_a_phone_the_legend_is_below_the_plot_and_its_labels(browser: Browser, folder: Path, name: str) -> None:
    with reading(browser, (folder / name).as_uri(), viewport=PHONE) as page:
        figure = page.locator("figure.chart").first
        expect(figure.locator(".legendtext")).to_have_count(2)
        plot, title, legend = (figure.locator(part).bounding_box() for part in (".nsewdrag", ".xtitle", "g.legend"))
        assert plot["width"] > 200 and legend["y"] >= title["y"] + title["height"]


def test_caption_of_a_styled_table_has_its_light_background_in_the_dark(browser: Browser, folder: Path) -> None:
    with reading(browser, (folder / BOOK).as_uri(), color_scheme="dark") as page:
        expect(page.locator("caption")).to_have_css("background-color", re.compile(r"rgb\(2\d\d, 2\d\d, 2\d\d\)"))


def test_without_scripts_a_figures_place_says_so(browser: Browser, folder: Path) -> None:
    with reading(browser, (folder / HANDOUT).as_uri(), java_script_enabled=False) as page:
        expect(page.locator("figure.chart .notice:visible")).to_have_count(2)


def test_search_finds_the_program_and_the_contents_lead_to_the_runbooks(browser: Browser, folder: Path) -> None:
    with reading(browser, (folder / "mine/book/en/index.html").as_uri()) as page:
        page.get_by_role("main").get_by_role("link", name="Runbooks").click()
        page.get_by_role("navigation").get_by_role("link", name="Write your own experiment").click()
        page.get_by_role("searchbox").fill("psycopg.connect(tcp_user_timeout=3000)")
        expect(page.locator("search .count")).to_have_text("1 match")
        page.locator("search .results a").click()
        expect(page.locator(".listing mark")).to_be_visible()


def test_report_titles_its_charts_and_its_pages_lead_back(browser: Browser, folder: Path) -> None:
    with reading(browser, (folder / REPORT_PAGE).as_uri()) as page:
        page.get_by_role("link", name="Report").click()
        expect(page.locator("figure.chart").first.get_by_role("heading")).to_have_text("Who waited")
    assert broken(folder / "run") == broken(folder / "mine/book") == []
