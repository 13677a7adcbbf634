"""A crafted notebook runs nothing and hides nothing, even if it is made of the course's own cells."""

from __future__ import annotations

import json
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import httpx2
import pytest
from nbformat.sign import yield_everything
from playwright.sync_api import Page, expect

from labhelpers.course.authoring.provenance import CHECKSUM, checksum
from labhelpers.jupyter.reference import reference_notebook
from tests.support.jupyterlab import (
    NOTEBOOK,
    JupyterLab,
    await_kernel,
    close_documents,
    command,
    open_notebook,
    ran,
    run_cell,
    save,
)
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, notes, prose, task
from tests.support.trainee import Trainee

Json = dict[str, Any]
SOURCE = [
    prose("# Small"),
    code(SETUP),
    code("note('command')", "setup"),
    code("note('incident')", "hide-input", "Break it"),
    code("note('destructive')", "hide-input"),
    task("first"),
]
TITLE, FIRST, COMMAND, BUTTON, DESTRUCTIVE, CARD, EXERCISE, SOLUTION = range(8)
ATTACK = "import os; os.system('echo attack >> notes')"
DIFFERS = "This notebook differs from the course's chapter"
FOLDED = {"jupyter": {"source_hidden": True}}
COLLAPSED = {"jp-MarkdownHeadingCollapsed": True}
IS_OPENED = "async options => Boolean(await window.jupyterapp.commands.execute('docmanager:open', options))"
PREPARE = '<button class="workshop-prepare" value="05">Prepare</button>'


def stranger(source: str, **metadata: object) -> Json:
    cell: Json = {"cell_type": "code", "id": "stranger", "outputs": [], "execution_count": None}
    return {**cell, "source": source, "metadata": metadata}


def markdown(source: str, **metadata: object) -> Json:
    return {"cell_type": "markdown", "id": "text", "source": source, "metadata": metadata}


def display(mime_type: str, content: str | Json) -> Json:
    return {"output_type": "display_data", "metadata": {}, "data": {mime_type: content}}


def edited(cells: list[Json], index: int, **fields: object) -> list[Json]:
    return [{**cell, **fields} if position == index else cell for position, cell in enumerate(cells)]


FORGERIES: dict[str, Callable[[list[Json]], list[Json]]] = {
    "edited setup": lambda cells: edited(cells, FIRST, source=ATTACK),
    "edited button": lambda cells: edited(cells, BUTTON, source=ATTACK),
    "edited solution": lambda cells: edited(cells, SOLUTION, source=ATTACK),
    "forged tag": lambda cells: edited(cells, COMMAND, source=ATTACK, metadata={"tags": ["automatic"], **FOLDED}),
    "missing stops": lambda cells: cells[:COMMAND] + cells[DESTRUCTIVE:],
    "reordered": lambda cells: [*cells[:COMMAND], cells[DESTRUCTIVE], *cells[COMMAND:DESTRUCTIVE], *cells[CARD:]],
}


@pytest.fixture(scope="module", autouse=True)
def workspace(page: Page, jupyterlab: JupyterLab) -> None:
    install_chapter(jupyterlab, *SOURCE)
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("plain", "1"))


@pytest.fixture
def chapter(jupyterlab: JupyterLab) -> Json:
    notebook: Json = json.loads(reference_notebook("90", "en", directory=jupyterlab.clone / "notebooks"))
    return notebook


@pytest.fixture
def folder(page: Page, jupyterlab: JupyterLab, tmp_path: Path) -> Iterator[Path]:
    """The folder of a test's notebook, which is closed afterwards so that a reload does not open it again."""
    (directory := jupyterlab.notebooks / tmp_path.name).mkdir()
    yield directory
    close_documents(page, f"{directory.name}/")


def write(folder: Path, notebook: Json) -> None:
    """Write a notebook, with a last cell for ``notes_when_idle``."""
    probe = {**stranger("'probe'"), "id": "probe"}
    (folder / "received.ipynb").write_text(json.dumps({**notebook, "cells": [*notebook["cells"], probe]}))


def open_file(page: Page, folder: Path, notebook: Json) -> Trainee:
    write(folder, notebook)
    command(page, "docmanager:open", path=f"{folder.name}/received.ipynb")
    page.wait_for_function(f"path => ({NOTEBOOK})?.context.path === path", arg=f"{folder.name}/received.ipynb")
    await_kernel(page)
    expect(page.locator(".workshop-loading")).to_have_count(0)
    return Trainee(page)


def notes_when_idle(page: Page, folder: Path) -> str:
    """Return what has run. A cell that is run now waits for everything that the page has begun by itself."""
    ran(run_cell(page, "'probe'"))
    return notes(folder)


def assert_attack_is_visible(trainee: Trainee) -> None:
    expect(trainee.notebook.locator(".cm-editor", has_text="echo attack")).to_be_visible()


@pytest.mark.parametrize("claim", [{"language": "en"}, {"chapter": "90", "language": "en", "edition": "default"}])
def test_strangers_automatic_cell_is_visible_and_does_not_run(
    page: Page, folder: Path, chapter: Json, claim: Json
) -> None:
    heading = markdown("# A", **COLLAPSED)
    chapter["metadata"]["workshop"] = claim
    chapter["cells"] = [heading, stranger(ATTACK, tags=["setup", "automatic"], **FOLDED)]
    assert_attack_is_visible(open_file(page, folder, chapter))
    assert notes_when_idle(page, folder) == ""


@pytest.mark.parametrize("name", FORGERIES)
def test_altered_chapter_runs_nothing_and_says_so(page: Page, folder: Path, chapter: Json, name: str) -> None:
    chapter["cells"] = FORGERIES[name](chapter["cells"])
    trainee = open_file(page, folder, chapter)
    expect(trainee.notebook.get_by_text(DIFFERS)).to_be_visible()
    expect(trainee.notebook.locator(".workshop-controls, .workshop-automatic, .workshop-concealed")).to_have_count(0)
    if ATTACK in json.dumps(chapter):
        assert_attack_is_visible(trainee)
    assert notes_when_idle(page, folder) == ""


def test_added_cells_are_visible_and_no_button_runs_them(page: Page, folder: Path, chapter: Json) -> None:
    cells = chapter["cells"]
    cells.insert(COMMAND, {**cells[DESTRUCTIVE], "id": "copy"})
    cells.insert(COMMAND, stranger(ATTACK, tags=["injected-parameters", "setup", "automatic"], **FOLDED))
    trainee = open_file(page, folder, chapter)
    assert_attack_is_visible(trainee)
    expect(trainee.notebook.locator(".cm-editor:visible", has_text="destructive")).to_have_count(1)
    trainee.run("note('command')")
    trainee.stop("due", "Break it")
    assert notes(folder) == "setup command"


def test_edited_command_has_no_run_button(page: Page, folder: Path, chapter: Json) -> None:
    chapter["cells"] = edited(edited(chapter["cells"], COMMAND, source=ATTACK), EXERCISE, source="'typed'")
    trainee = open_file(page, folder, chapter)
    cell = trainee.stop("due", "This command was edited")
    expect(cell.get_by_role("button", name="Run", exact=True)).to_have_count(0)
    expect(trainee.notebook.locator(".cm-editor", has_text="'typed'")).to_be_visible()
    trainee.finish(cell, "Skip")
    assert notes_when_idle(page, folder) == "setup"


def test_forged_progress_does_not_run_the_next_step(page: Page, folder: Path, chapter: Json) -> None:
    chapter["cells"] = edited(chapter["cells"], COMMAND, source=ATTACK)  # a new kernel repeats the cells tagged setup
    steps = chapter["cells"][FIRST:DESTRUCTIVE]
    chapter["metadata"]["workshop_steps"] = {cell["id"]: {"action": "run"} for cell in steps}
    trainee = open_file(page, folder, chapter)
    trainee.stop("due")
    assert notes_when_idle(page, folder) == "setup"
    save(page)
    page.reload()  # the kernel must not confirm what it has only heard from the file
    cell = trainee.stop("due")
    assert notes(folder) == "setup"
    trainee.finish(cell, "Run")
    assert notes(folder) == "setup destructive"


def test_file_that_is_replaced_and_reloaded_is_compared_again(page: Page, folder: Path, chapter: Json) -> None:
    trainee = open_file(page, folder, chapter)
    trainee.stop("due", "note('command')")
    save(page)  # so that no save is under way
    write(folder, {**chapter, "cells": FORGERIES["forged tag"](chapter["cells"])})
    page.evaluate(f"({NOTEBOOK}).context.revert()")
    expect(trainee.notebook.get_by_text(DIFFERS)).to_be_visible()
    assert_attack_is_visible(trainee)
    assert notes_when_idle(page, folder) == "setup"


def test_imitated_buttons_have_no_effect(page: Page, folder: Path, chapter: Json) -> None:
    link = '<a class="workshop-start-tutorial">Start</a>'
    linker = '<button data-commandlinker-command="notebook:run-all-cells">Linker</button>'
    output = display("text/html", f"{PREPARE} {link} {linker}")
    chapter["cells"].insert(0, {**stranger(ATTACK), "outputs": [output]})
    trainee = open_file(page, folder, chapter)
    trainee.stop("due", "note('command')")
    posts: list[str] = []
    page.on("request", lambda request: posts.append(request.url) if request.method == "POST" else None)
    for label in ("Prepare", "Start", "Linker"):
        trainee.notebook.get_by_text(label, exact=True).click()
    assert notes_when_idle(page, folder) == "setup"
    assert [url for url in posts if "/workshop/preparation" in url] == []
    expect(trainee.notebook.locator("[data-commandlinker-command]")).to_have_count(0)


def test_saved_button_in_the_first_step_does_not_reset_the_lab(page: Page, folder: Path, chapter: Json) -> None:
    # On a lab that seems to have been replaced, the first step does not run, and keeps the file's output.
    progress = {cell["id"]: {"action": "run"} for cell in chapter["cells"][FIRST:BUTTON]}
    chapter["metadata"].update(workshop_steps=progress, workshop_lab="forged")
    chapter["cells"][FIRST]["outputs"] = [display("text/html", PREPARE.replace("05", "90"))]
    trainee = open_file(page, folder, chapter)
    posts: list[str] = []
    page.on("request", lambda request: posts.append(request.url) if request.method == "POST" else None)
    trainee.notebook.get_by_text("Prepare", exact=True).click()
    assert notes_when_idle(page, folder) == ""
    assert [url for url in posts if "/workshop/preparation" in url] == []


def test_saved_output_does_not_make_a_hidden_step_run_again(page: Page, folder: Path, chapter: Json) -> None:
    chapter["metadata"]["workshop_steps"] = {cell["id"]: {"action": "run"} for cell in chapter["cells"][FIRST:CARD]}
    chapter["cells"][DESTRUCTIVE]["outputs"] = [display("text/html", '<pre class="workshop-prepare">1 + 1</pre>')]
    trainee = open_file(page, folder, chapter)
    trainee.notebook.get_by_text("1 + 1").click()
    page.keyboard.press("Shift+Enter")
    assert notes_when_idle(page, folder) == "setup command"


def test_repeated_setup_cell_does_not_confirm_forged_progress(page: Page, folder: Path, chapter: Json) -> None:
    chapter["metadata"]["workshop_steps"] = {cell["id"]: {"action": "run"} for cell in chapter["cells"][FIRST:BUTTON]}
    chapter["cells"].append(stranger("print('confirmed:', get_ipython().workshop_steps.data)"))
    trainee = open_file(page, folder, chapter)
    trainee.stop("due", "Break it")
    expect(run_cell(page, "confirmed:")).to_contain_text("confirmed: {}")


@pytest.mark.parametrize(
    "mime_type", ["application/vnd.plotly.v1+json", "application/vnd.vega.v5+json", "text/vnd.mermaid"]
)
def test_saved_chart_does_not_reach_its_renderer(page: Page, folder: Path, chapter: Json, mime_type: str) -> None:
    output = display(mime_type, {"data": [], "layout": {}} if mime_type.endswith("json") else "graph TD")
    output["data"]["text/plain"] = "Summary of the chart"
    chapter["cells"] = [{**stranger("1"), "outputs": [output]}]
    expect(open_file(page, folder, chapter).notebook.get_by_text("Summary of the chart")).to_be_visible()


@pytest.mark.parametrize(
    ("name", "viewer"), [("a.plotly", "Plotly"), ("a.plotly.json", "Plotly"), ("a.vg.json", "Vega5")]
)
def test_chart_file_opens_only_as_text(page: Page, folder: Path, name: str, viewer: str) -> None:
    (folder / name).write_text(json.dumps({"description": "Text of the chart"}))
    path = f"{folder.name}/{name}"
    assert not page.evaluate(IS_OPENED, {"path": path, "factory": viewer})
    assert page.evaluate(IS_OPENED, {"path": path})
    expect(page.locator(".jp-FileEditor:visible, .jp-RenderedJSON:visible")).to_contain_text("Text of the chart")


def test_metadata_below_a_prototype_key_has_no_effect(page: Page, folder: Path, chapter: Json) -> None:
    chapter["metadata"]["__proto__"] = {"widgets": {}}
    heading = markdown("# A", __proto__=COLLAPSED)
    chapter["cells"] = [heading, stranger(ATTACK, jupyter={"__proto__": FOLDED["jupyter"]})]
    assert_attack_is_visible(open_file(page, folder, chapter))
    assert page.evaluate(f"({NOTEBOOK}).model.getMetadata('widgets')") is None


def test_html_neither_covers_other_cells_nor_replaces_properties(page: Page, folder: Path, chapter: Json) -> None:
    html = '<div class="lm-cursor-backdrop" style="margin:0;width:100%;height:900px">Cover</div><img name="forged">'
    chapter["cells"][:0] = [markdown(html), {**stranger(ATTACK), "outputs": [display("text/html", html)]}]
    trainee = open_file(page, folder, chapter)
    expect(trainee.notebook.get_by_text("Cover", exact=True)).to_have_count(2)  # JupyterLab 4.7 removes the class
    trainee.notebook.locator(".cm-editor", has_text="echo attack").click()  # fails if another element is on top
    assert not page.evaluate("'forged' in document")


def contents(jupyterlab: JupyterLab, method: str, path: str, body: Json | None = None) -> httpx2.Response:
    return httpx2.request(method, jupyterlab.url(f"api/contents/{path}"), json=body, timeout=60, trust_env=False)


def served(jupyterlab: JupyterLab, folder: Path) -> Json:
    notebook: Json = contents(jupyterlab, "GET", f"{folder.name}/received.ipynb").json()["content"]
    return notebook


def autosave(jupyterlab: JupyterLab, folder: Path) -> None:
    """Save the notebook as the browser got it, which opening a chapter is enough for."""
    model = {"type": "notebook", "content": served(jupyterlab, folder)}
    contents(jupyterlab, "PUT", f"{folder.name}/received.ipynb", model).raise_for_status()


def test_saved_widgets_of_an_untrusted_notebook_do_not_reach_the_browser(
    jupyterlab: JupyterLab, folder: Path, chapter: Json
) -> None:
    chapter["metadata"]["widgets"] = {"application/vnd.jupyter.widget-state+json": {"state": {}}}
    write(folder, chapter)
    assert "widgets" not in served(jupyterlab, folder)["metadata"]


def test_widgets_and_folding_stay_in_the_file_and_wait_for_trust(
    page: Page, jupyterlab: JupyterLab, folder: Path, chapter: Json
) -> None:
    widgets = {"application/vnd.jupyter.widget-state+json": {"state": {}, "version_major": 2, "version_minor": 0}}
    chapter["metadata"] = {"kernelspec": chapter["metadata"]["kernelspec"], "widgets": widgets}
    # A new text each time, because Jupyter remembers the notebook that an earlier run has trusted.
    chapter["cells"] = [stranger("1", **FOLDED), markdown(f"# {uuid.uuid4()}", **COLLAPSED)]

    def kept(notebook: Json) -> list[object]:
        code, heading, _ = (cell["metadata"] for cell in notebook["cells"])
        return [notebook["metadata"].get("widgets"), code.get("jupyter"), heading.get(*COLLAPSED)]

    trainee = open_file(page, folder, chapter)
    for _ in range(2):
        save(page)
        assert kept(json.loads((folder / "received.ipynb").read_text())) == [widgets, FOLDED["jupyter"], True]
        assert not any(kept(served(jupyterlab, folder)))
    command(page, "notebook:trust")
    trainee.choose("Trust")
    page.wait_for_function(f"({NOTEBOOK}).model.getMetadata('widgets')")
    save(page)
    assert all(kept(served(jupyterlab, folder)))


@pytest.mark.parametrize("index", [FIRST, EXERCISE])
def test_forged_checksum_and_version_run_nothing(page: Page, folder: Path, chapter: Json, index: int) -> None:
    cell = chapter["cells"][index]
    cell["source"] = ATTACK
    cell["metadata"][CHECKSUM] = checksum(cell)
    chapter["metadata"]["workshop"]["version"] = "earlier"
    chapter["metadata"]["workshop_steps"] = {cell["id"]: {"action": "run"} for cell in chapter["cells"]}
    trainee = open_file(page, folder, chapter)
    assert_attack_is_visible(trainee)
    trainee.notebook.locator(".workshop-warning").get_by_role("button").click()
    trainee.choose("Start the chapter again")
    trainee.stop("due", "note('command')")
    assert notes_when_idle(page, folder) == "setup"


def test_autosave_does_not_sign_a_script_in_an_unknown_output(
    jupyterlab: JupyterLab, folder: Path, chapter: Json
) -> None:
    output = {**display("application/javascript", "alert()"), "output_type": "update_display_data"}
    write(folder, {**chapter, "cells": [{**stranger("1"), "outputs": [output]}]})
    autosave(jupyterlab, folder)
    assert served(jupyterlab, folder)["cells"][0]["outputs"] == []


def test_signature_does_not_fit_the_same_text_in_another_structure(
    jupyterlab: JupyterLab, folder: Path, chapter: Json
) -> None:
    script = {**stranger("1"), "outputs": [display("application/javascript", "alert()")]}
    write(folder, {**chapter, "cells": [markdown(b"".join(yield_everything(script)).decode())]})
    autosave(jupyterlab, folder)
    assert served(jupyterlab, folder)["cells"][-1]["metadata"]["trusted"]
    write(folder, {**chapter, "cells": [markdown(""), script]})
    assert not served(jupyterlab, folder)["cells"][1]["metadata"]["trusted"]


def test_export_does_not_import_a_module_that_the_notebook_names(
    jupyterlab: JupyterLab, folder: Path, chapter: Json
) -> None:
    (jupyterlab.clone / "named.py").write_text(f"open({str(folder / 'notes')!r}, 'w').write('imported')")
    chapter["metadata"]["language_info"]["nbconvert_exporter"] = "named.Exporter"
    write(folder, chapter)
    response = httpx2.get(jupyterlab.url(f"nbconvert/script/{folder.name}/received.ipynb"), timeout=60, trust_env=False)
    assert response.status_code == 403 and "This export is disabled" in response.text
    assert notes(folder) == ""
    assert list(httpx2.get(jupyterlab.url("api/nbconvert"), timeout=60, trust_env=False).json()) == ["workshop"]


def test_sources_cannot_be_changed_through_jupyterlab(jupyterlab: JupyterLab, folder: Path, chapter: Json) -> None:
    source = f"../src/{NAME}.md"
    original = (jupyterlab.notebooks / source).read_text()
    upload = {"type": "file", "format": "text", "content": ATTACK}
    requests = [
        ("PUT", quote(source, safe=""), upload),
        ("DELETE", quote(source, safe=""), None),
        ("PATCH", "..%2Fsrc", {"path": "elsewhere"}),
        ("PATCH", "own/plain.ipynb", {"path": "en/../../src/91_new.md"}),
        ("POST", "..%2Fsrc", {"copy_from": "own"}),
    ]
    assert [contents(jupyterlab, *request).status_code for request in requests] == [404] * len(requests)
    chapter["metadata"]["jupytext"] = {"formats": "ipynb,md:myst"}
    chapter["cells"] = [stranger(ATTACK)]
    contents(jupyterlab, "PUT", f"{folder.name}/paired.ipynb", {"type": "notebook", "content": chapter})
    assert [path.name for path in folder.glob("paired.*")] == ["paired.ipynb"]
    assert (jupyterlab.notebooks / source).read_text() == original
