"""An output from somebody else runs nothing and fetches nothing in the book, the handout and the slides."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import Browser, expect

from labhelpers.course.authoring.generator import generate
from labhelpers.recording.charts.embedding import PLOTLY_MIME
from labhelpers.trainer.book import build_book
from labhelpers.trainer.selection import Selection, collect
from labhelpers.trainer.slides import make_decks
from tests.support import executed_course
from tests.support.course_files import read_course
from tests.support.jupyterlab import PATIENCE_MILLISECONDS

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

SOURCE = '---\ntitle: {en: Crafted}\n---\n# Crafted\n\n+++ {"slide": "output"}\n\n## Output\n\n```{code-cell}\n1\n```\n'
MARKUP = """
<script>{script}</script>
<img src=x onerror="{script}">
<iframe srcdoc="<script>{script}</script>"></iframe>
<img src="http://{host}/img"><img src="HTTP://{host}/upper">
<!--><img src=x onerror="{script}">-->
<svg><style><img src=x onerror="{script}"></style></svg>
<a id="crafted" href="javascript:{script}">link</a>
<style>@import url(http://{host}/css);</style>
<svg><image href="http://{host}/svg-image" width=9 height=9 /></svg>
<meta http-equiv="refresh" content="0;url=http://{host}/refresh">
<!--><meta http-equiv="refresh" content="0;url=http://{host}/hidden-refresh">-->
<!--><script src="{folder}/local.js"></script><iframe src="{folder}/local.html"></iframe>-->
<section data-background-iframe="{folder}/local.html" data-preload></section>
<section class="present"><a rel="next" href="http://{host}/next">next</a></section>
"""
"""The local files stand for what a class's machine can put beside its notebooks."""


@dataclass
class Attack:
    """The folder with the pages, and the requests that they have sent. Each crafted script sends one too."""

    folder: Path
    host: str
    requests: list[str]


def write_pages(folder: Path, host: str) -> None:
    script = f"void(new Image().src = 'http://{host}/script', top.ran = true)"
    (folder / "local.js").write_text(script)
    (folder / "local.html").write_text(f"<script>{script}</script>")
    course = executed_course.write_course(folder / "notebooks")
    (course / "src/50_crafted.md").write_text(SOURCE)
    generate(read_course(course), course)
    selection = Selection(["50"], ["en"], notebooks=course)
    notebook = collect(selection, []).translations[0].notebook
    markup = MARKUP.format(script=script, host=host, folder=folder.as_uri())
    figure = {"data": [{"y": [1]}], "layout": {"images": [{"source": f"http://{host}/plotly", "sizex": 1, "sizey": 1}]}}
    [cell] = [cell for cell in notebook.cells if cell.cell_type == "code"]
    cell.execution_count = 1
    cell.outputs = [
        nbformat.v4.new_output("display_data", {PLOTLY_MIME: figure}),
        nbformat.v4.new_output("stream", text=f'</pre><img src=x onerror="{script}">\x1b]8;;javascript:1\x07x'),
        nbformat.v4.new_output("display_data", {"text/html": f"<table><tr><td>{markup}</td></tr></table>"}),
    ]
    (folder / "runs").mkdir()
    nbformat.write(notebook, folder / "runs/50_crafted.ipynb")
    build_book(selection, [folder / "runs"], folder / "book")
    make_decks(selection, [folder / "runs"], folder / "slides")


@pytest.fixture(scope="module")
def attack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Attack]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            attack.requests.append(self.path)
            self.send_error(404)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        attack = Attack(tmp_path_factory.mktemp("crafted"), f"127.0.0.1:{server.server_port}", [])
        write_pages(attack.folder, attack.host)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield attack
        server.shutdown()


@pytest.mark.parametrize("name", ["book/en/50_crafted.html", "book/en/handout.html", "slides/en/50_crafted.html"])
def test_crafted_outputs_run_and_fetch_nothing(browser: Browser, attack: Attack, name: str) -> None:
    attack.requests.clear()
    address = f"{attack.folder.as_uri()}/{name}"
    with browser.new_context() as context:
        page = context.new_page()
        page.set_default_timeout(PATIENCE_MILLISECONDS)
        page.goto(address)
        if name.startswith("book/"):
            page.wait_for_selector("figure.chart.live", state="attached")
        expect(page.get_by_text("link").first).to_be_attached()
        page.evaluate("document.querySelector('#crafted')?.click()")
        page.keyboard.press("PageDown")
        # "networkidle" may never come once the policy has refused a picture. A later request of ours marks the end.
        page.evaluate("new Promise((resolve) => requestIdleCallback(() => resolve()))")
        context.new_page().goto(f"http://{attack.host}/end")
        assert attack.requests == ["/end"]
        assert page.evaluate("window.ran") is None
        assert [frame.url.partition("#")[0] for frame in page.frames] == [address]
