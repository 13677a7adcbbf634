"""JupyterLab as ``workshop start`` opens it, on a copy of the course, and a browser that opens it."""

from __future__ import annotations

import json
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

import httpx2
import nbformat
from playwright.sync_api import Browser, Locator, Page, Playwright, expect, sync_playwright
from playwright.sync_api import TimeoutError as PageTimeout

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.course.authoring.catalogue import chapter_files, clone_root
from labhelpers.course.authoring.installer import deliver
from labhelpers.jupyter.settings import course_arguments, ensure_workspaces
from tests.support import tracebacks
from tests.support.sshd import free_port

CHROMIUM = Path(__file__).with_name("chromium")
FLAGS = ["--no-sandbox", "--disable-gpu", "--disable-background-networking"]
SCREENSHOTS = Path(os.environ.get("WORKSHOP_SCREENSHOTS", "test-screenshots"))
PATIENCE_MILLISECONDS = 60_000 * timeout_factor()
NOTEBOOK = "[...window.jupyterapp.shell.widgets('main')].find(widget => widget.isVisible && widget.content?.activeCell)"
"""A JavaScript expression for the panel of the visible notebook."""
TERMINAL_SAYS = """said => {
    const terminal = [...window.jupyterapp.shell.widgets('main')].find(widget => widget.content?.session?.name);
    const lines = terminal.content._term.buffer.active;
    return [...Array(lines.length).keys()].some(n => lines.getLine(n).translateToString(true).startsWith(said));
}"""
"""A JavaScript function that tells whether a line of the terminal begins with a text."""
WATCH_PATH_OPENING = """Object.defineProperty(window, 'jupyterapp', {configurable: true, set(app) {
    Object.defineProperty(window, 'jupyterapp', {value: app});
    window.isOpeningPath = location.pathname.includes('/tree/');
    let opening;
    app.commands.commandExecuted.connect((_, {id, result}) => {
        if (!['filebrowser:open-path', 'filebrowser:go-to-path'].includes(id)) return;
        opening ??= result.finally(() => { window.isOpeningPath = false });
    });
}})"""
"""JupyterLab opens and focuses the file in its address only after it has restored the workspace, seconds later.
Since 4.7, it only shows the file's folder if the workspace has the file open."""
SETTLING_SECONDS = 10
POLLING_MILLISECONDS = 200
"""Without it, Playwright has the browser draw sixty pictures a second while it waits."""
OWN = "own"
"""The directory of the tests' own notebooks, beside ``en`` and ``fr``."""


@dataclass(frozen=True, slots=True)
class JupyterLab:
    """A server that runs, and the copy of the clone that it runs from."""

    address: str
    token: str
    clone: Path

    @property
    def notebooks(self) -> Path:
        """The user's folder, which the server shows."""
        return self.clone / "notebooks/mine"

    def url(self, path: str) -> str:
        """Return the URL of a page, with the token, which each browser must present once."""
        return f"{self.address}/{path}?token={self.token}"

    def write_notebook(self, name: str, *cells: str) -> str:
        """A notebook of the tests' own, and its path below the root. A cell that begins with ``# `` is prose."""
        new = nbformat.v4
        notebook_cells = [new.new_markdown_cell(c) if c.startswith("# ") else new.new_code_cell(c) for c in cells]
        kernel = {"name": "workshop-en", "display_name": "English", "language": "python"}
        (self.notebooks / OWN).mkdir(exist_ok=True)
        path = f"{OWN}/{name}.ipynb"
        nbformat.write(new.new_notebook(cells=notebook_cells, metadata={"kernelspec": kernel}), self.notebooks / path)
        return path

    def close_kernels(self) -> None:
        """Stop what the last test left running, so that the next test has the processor to itself."""
        for kind, key in (("sessions", "id"), ("terminals", "name")):
            for entry in self._api("GET", kind).json():
                self._api("DELETE", f"{kind}/{entry[key]}")

    def paths_with_kernel(self) -> list[str]:
        """Return the notebook of each running kernel. One that no notebook uses has an empty path."""
        paths = {session["kernel"]["id"]: session["path"] for session in self._api("GET", "sessions").json()}
        return sorted(paths.get(kernel["id"], "") for kernel in self._api("GET", "kernels").json())

    def answers(self) -> bool:
        with suppress(httpx2.HTTPError):
            return self._api("GET", "status").is_success
        return False

    def _api(self, method: str, path: str) -> httpx2.Response:
        headers = {"Authorization": f"token {self.token}"}
        return httpx2.request(
            method, f"{self.address}/api/{path}", headers=headers, timeout=30 * timeout_factor(), trust_env=False
        )


@contextmanager
def serving(directory: Path, lab: str, *options: str) -> Iterator[JupyterLab]:
    """``workshop start`` from a copy of the course in ``directory``, so that the clone's notebooks stay as they are."""
    # The layout is stored per lab, and a first-time user would not find the layout of an earlier test run.
    shutil.rmtree(LabPaths(lab).jupyter, ignore_errors=True)
    with _serving(directory, ["-m", "labhelpers.cli", "start", "--lab", lab, *options], {}) as jupyterlab:
        yield jupyterlab


@contextmanager
def serving_without_lab(directory: Path) -> Iterator[JupyterLab]:
    """The course's JupyterLab, with its settings, layout and extensions, for a lab that does not exist."""
    workspaces = directory / "workspaces"
    ensure_workspaces(workspaces, chapter_files()[0])
    arguments = [
        "-c",
        "import sys; from labhelpers.jupyter.server import serve; serve(sys.argv[1:])",
        "--allow-root",
        *course_arguments(directory / "course/notebooks/mine", workspaces),
    ]
    with _serving(directory, arguments, {"WORKSHOP_LAB": "test-absent"}) as jupyterlab:
        yield jupyterlab


@contextmanager
def _serving(directory: Path, arguments: list[str], variables: dict[str, str]) -> Iterator[JupyterLab]:
    course = directory / "course"
    for part in ("labhelpers", "notebooks", "docs/examples"):
        shutil.copytree(clone_root() / part, course / part, ignore=shutil.ignore_patterns("__pycache__", "mine"))
    deliver(course / "notebooks", course / "notebooks/mine")
    configuration = directory / "configuration"
    configuration.mkdir(exist_ok=True)
    (configuration / "jupyter_lab_config.json").write_text(json.dumps({"LabApp": {"expose_app_in_browser": True}}))
    port, token = free_port(), secrets.token_hex(8)
    environment = {
        **os.environ,
        **variables,
        "PYTHONPATH": str(course),
        "JUPYTER_TOKEN": token,
        "JUPYTER_CONFIG_DIR": str(configuration),
        "JUPYTERLAB_SETTINGS_DIR": str(directory / "settings"),
        "WORKSHOP_LANGUAGE": "en",
    }
    argv = [sys.executable, *arguments, "--no-browser", "--port", str(port)]
    with (directory / "server.log").open("wb") as log:
        server = subprocess.Popen(argv, stdout=log, stderr=log, env=environment, cwd=course)
    jupyterlab = JupyterLab(f"http://localhost:{port}", token, course)
    try:
        wait_until(jupyterlab.answers, goal="JupyterLab", timeout=90, every=0.3)
        yield jupyterlab
    finally:
        try:
            wait_until(
                lambda: _stop(server),
                goal="the end of JupyterLab",
                timeout=60,
                last_state=lambda: (directory / "server.log").read_text()[-3000:],
            )
        finally:
            server.kill()


def _stop(server: subprocess.Popen[bytes]) -> bool:
    """Send SIGTERM, and return whether the server has ended. Jupyter abandons a shutdown while a kernel starts."""
    server.terminate()
    with suppress(subprocess.TimeoutExpired):
        server.wait(15)
    return server.returncode is not None


def choose_path(page: Page, title: str) -> None:
    """Click a learning path on the English landing page, reset a lab that has changes, and wait for the chapter."""
    page.get_by_role("link", name=title, exact=True).click()
    reset, ready = page.get_by_role("button", name="Reset the lab"), page.get_by_text("The lab is ready for chapter")
    patience = 3 * PATIENCE_MILLISECONDS  # the start state may have to be built
    expect(reset.or_(ready)).to_be_visible(timeout=patience)
    if reset.is_visible():
        reset.click()
        expect(ready).to_be_visible(timeout=patience)
    expect(page.locator(".jp-Dialog")).to_have_count(0)


def launch(playwright: Playwright, *flags: str) -> Browser:
    return playwright.chromium.launch(executable_path=CHROMIUM, args=[*FLAGS, *flags])


@contextmanager
def page_of(browser: Browser, **context: Any) -> Iterator[Page]:
    """Open a page with its own browser storage."""
    own = browser.new_context(**{"viewport": {"width": 1600, "height": 1000}, **context})
    own.set_default_timeout(PATIENCE_MILLISECONDS)
    own.add_init_script(WATCH_PATH_OPENING)
    tracebacks.watch(own)
    try:
        yield own.new_page()
    finally:
        own.close()


@contextmanager
def page_beside(pid: int, directory: Path) -> Iterator[Page]:
    """Open a browser in the network of that process, such as a Docker engine or a machine's first process."""
    chromium = directory / "chromium"
    enter = shlex.join(["nsenter", f"--target={pid}", "--net", str(CHROMIUM)])
    chromium.write_text(f'#!/bin/sh\nexec {enter} "$@"\n', encoding="utf-8")
    chromium.chmod(0o755)
    with (
        sync_playwright() as playwright,
        page_of(playwright.chromium.launch(executable_path=chromium, args=FLAGS)) as page,
    ):
        try:
            yield page
        finally:
            page.screenshot(path=SCREENSHOTS / f"{directory.name}-last.png")


def open_notebook(page: Page, jupyterlab: JupyterLab, path: str) -> None:
    """The notebook, alone in JupyterLab, with its kernel ready."""
    workspace = re.sub("[^a-z0-9]+", "-", path.lower())
    page.goto(f"{jupyterlab.url(f'lab/workspaces/{workspace}/tree/{path}')}&reset")
    opened(page)
    command(page, "application:toggle-left-area")
    await_kernel(page)


def opened(page: Page) -> None:
    """Wait until JupyterLab has loaded and the notebook is rendered."""
    cell = "document.querySelector('.jp-Notebook:not(.workshop-loading) .jp-Cell')"
    await_in_page(page, f"window.jupyterapp && !window.isOpeningPath && {cell}")


def await_kernel(page: Page) -> None:
    """Wait for the kernel, without which JupyterLab would ask the user to select one.

    JupyterLab learns the kernel's state only from a request, so requests are repeated until it shows as idle.
    """
    await_in_page(
        page,
        """() => {
            const kernel = (NOTEBOOK)?.sessionContext.session?.kernel;
            if (kernel?.connectionStatus === 'connected' && kernel.status !== 'idle') kernel.requestKernelInfo();
            return kernel?.status === 'idle';
        }""".replace("NOTEBOOK", NOTEBOOK),
    )


def open_terminal(page: Page) -> None:
    """Open the terminal with its button, unless it is open, and give it the keyboard."""
    terminal = page.locator(".jp-Terminal")
    if not terminal.is_visible():
        page.get_by_role("button", name="Terminal", exact=True).click()
    terminal.locator(".xterm-screen").click()
    expect(terminal.locator("textarea")).to_be_focused()


def await_in_page(page: Page, condition: str, argument: object = None) -> None:
    """Wait until this expression or function of JavaScript is true. The error's first line, which is all that a
    summary shows, has the condition and the page's last complaints."""
    try:
        page.wait_for_function(condition, arg=argument, polling=POLLING_MILLISECONDS)
    except PageTimeout as late:
        errors = [
            f"{message.text} {message.location['url']}"
            for message in page.console_messages()
            if message.type == "error"
        ]
        dialogs = page.locator(".jp-Dialog").all_inner_texts()
        description = f"never true: {condition}; dialogs: {dialogs}; errors: {[error[:200] for error in errors[-5:]]}"
        raise AssertionError(" ".join(description.split())) from late


def cell_with(page: Page, text: str) -> Locator:
    """The first code cell whose source has ``text``, scrolled to and selected: JupyterLab draws cells when seen."""
    index = page.evaluate(
        """async text => {
            const panel = NOTEBOOK, notebook = panel.content;
            window.jupyterapp.shell.activateById(panel.id);
            const has = cell => cell.model.type === 'code' && cell.model.sharedModel.source.includes(text);
            const index = notebook.widgets.findIndex(has);
            if (index >= 0) { notebook.activeCellIndex = index; await notebook.scrollToItem(index); }
            return index;
        }""".replace("NOTEBOOK", NOTEBOOK),
        text,
    )
    assert index >= 0, f"no code cell has {text!r}"
    return page.locator(f".jp-NotebookPanel:not(.lm-mod-hidden) .jp-Cell[data-windowed-list-index='{index}']")


def await_in_cell(page: Page, text: str, selector: str) -> None:
    """Wait until ``selector`` is visible in the cell.

    A newly loaded page may jump back to the top, so the cell is scrolled to again. That is not done at once, because
    a cell that comes into view is rendered again.
    """

    def is_visible() -> bool:
        element = cell_with(page, text).locator(selector).first
        return holds(lambda: expect(element).to_be_visible(timeout=SETTLING_SECONDS * 1000 * timeout_factor()))

    wait_until(is_visible, goal=f"{selector} in the cell with {text}", timeout=60)


def standing_still[T](look: Callable[[], T]) -> T:
    """Return the value once it has stayed the same for a second."""
    values = [look()]

    def is_still() -> bool:
        values.append(look())
        return values[-1] == values[-2]

    wait_until(is_still, goal="the page to stand still", timeout=30, every=1.0)
    return values[-1]


def holds(expectation: Callable[[], None]) -> bool:
    """Whether the expectation about the page is met within its own time limit."""
    with suppress(AssertionError):
        expectation()
        return True
    return False


def run_cell(page: Page, text: str) -> Locator:
    """Run the cell whose source has ``text``; returns it at once."""
    cell = cell_with(page, text)
    command(page, "notebook:run-cell")
    return cell


def ran(cell: Locator) -> None:
    """Wait until the cell has run. Asks the notebook, because a cell with folded source shows no execution count."""
    index = int(cell.get_attribute("data-windowed-list-index") or -1)
    model = f"({NOTEBOOK}).content.widgets[{index}].model"
    over = f"{model}.executionCount !== null && {model}.executionState !== 'running'"
    await_in_page(cell.page, over)


def command(page: Page, name: str, **arguments: str) -> None:
    """One of JupyterLab's own commands."""
    page.evaluate("([name, args]) => { window.jupyterapp.commands.execute(name, args) }", [name, arguments])


def close_documents(page: Page, folder: str = "") -> None:
    """Close the documents below a folder, and end their kernels. Closing one during a save would open a dialog."""
    page.evaluate(
        """folder => {
            window.areClosed = false;
            const panels = [...window.jupyterapp.shell.widgets('main')].filter(w => w.context?.path.startsWith(folder));
            Promise.all(panels.map(async panel => {
                const { context } = panel;
                const lastSave = context.path.endsWith('.ipynb') && context.save();  // it waits for the earlier ones
                context.save = async () => {};
                await lastSave;
                await context.sessionContext.shutdown();
                panel.dispose();
            })).then(() => { window.areClosed = true });
        }""",
        folder,
    )
    await_in_page(page, "window.areClosed || document.querySelector('.jp-Dialog')")
    assert page.evaluate("window.areClosed"), f"not closed: {page.locator('.jp-Dialog').all_inner_texts()}"


def save(page: Page) -> None:
    """Save the notebook. ``page.evaluate`` has no time limit, so it is not given the command's promise to wait for."""
    page.evaluate(
        """() => {
            window.isSaved = false;
            window.jupyterapp.commands.execute('docmanager:save').then(() => { window.isSaved = true });
        }"""
    )
    await_in_page(page, "window.isSaved || document.querySelector('.jp-Dialog')")
    assert page.evaluate("window.isSaved"), f"not saved: {page.locator('.jp-Dialog').all_inner_texts()}"


@contextmanager
def dark(page: Page, wanted: bool = True) -> Iterator[None]:
    """JupyterLab's dark theme, and the light one again at the end."""
    if wanted:
        _set_theme(page, "JupyterLab Dark", "false")
    yield
    if wanted:
        _set_theme(page, "JupyterLab Light", "true")


def _set_theme(page: Page, name: str, light: str) -> None:
    command(page, "apputils:change-theme", theme=name)
    expect(page.locator(f"body[data-jp-theme-light='{light}']")).to_be_attached()


def settled[T](read: Callable[[], T], wanted: object) -> T:
    """The value of ``read`` once it is the wanted one, or the last value: the page may still be drawing at first."""
    values: list[T] = []

    def is_wanted() -> bool:
        values.append(read())
        return values[-1] == wanted

    with suppress(WaitTimeoutError):
        wait_until(is_wanted, goal="the page", timeout=SETTLING_SECONDS)
    return values[-1]


def extent(element: Locator, side: Literal["width", "height"]) -> float:
    """The element's width or height in pixels; 0 where it is not seen."""
    box = element.bounding_box()
    return box[side] if box else 0.0


def sideways(page: Page, selector: str) -> list[str]:
    """The HTML elements below ``selector`` that are wider than the place they have."""
    return page.locator(selector).first.evaluate(
        """top => [top, ...top.querySelectorAll('*')]
            .filter(e => e instanceof HTMLElement && e.scrollWidth > e.clientWidth + 1 && e.clientWidth > 0
                && getComputedStyle(e).display !== 'inline')
            .map(e => `${e.tagName}.${e.className} ${e.scrollWidth} > ${e.clientWidth}`)"""
    )
