"""Makes the README's animation and its executed chapter: ``python -m docs.make_front_page {animation,chapter}``.

With ``--lab``, the part is first recorded on that lab, whose state is discarded. The recording stays in
``build/front-page``; without ``--lab``, it is only converted again. See docs/contributing/publishing.md.
"""

from __future__ import annotations

import argparse
import base64
import re
import shutil
import tempfile
import time
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import closing, contextmanager
from html import escape
from pathlib import Path
from typing import Any

import nbformat
from PIL import Image, ImageDraw, ImageFont
from playwright.sync_api import Locator, Page, expect, sync_playwright
from plotly.offline import get_plotlyjs

from labhelpers import incidents, open_lab
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.execution import start_states
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.jupyter.settings import workspace_name
from labhelpers.lab.lab import Lab
from labhelpers.recording.charts.embedding import PLOTLY_MIME
from tests.support import jupyterlab
from tests.support.leaked_secrets import leaks, secrets_of
from tests.support.trainee import Trainee

CHAPTER = clone_root() / "notebooks/en/07_failover.ipynb"
ANIMATION = clone_root() / "notebooks/pictures/failover.gif"
CHAPTER_FOLDER = "../../notebooks/en/"
EXAMPLE = clone_root() / "docs/examples" / f"{CHAPTER.stem}.md"
PICTURES = EXAMPLE.with_suffix("")
FRAMES = clone_root() / "build/front-page/frames"
"""The screenshots, each named after its time in milliseconds."""
EXECUTED = clone_root() / "build/front-page/executed" / CHAPTER.name

WINDOW = {"width": 1040, "height": 720}
"""Small, because a forge shrinks the animation to about 850 pixels."""
PIXEL_RATIO = 1.5
SECONDS_BEFORE, SECONDS_AFTER = 10, 13
"""How long the film runs before the freeze, and after writes have resumed."""
SPEED = 4
FRAME_MILLISECONDS, LAST_FRAME_MILLISECONDS = 200, 3500
CHART_WIDTH = 860

TERMINAL_SHOWS = """text => {
    const terminal = [...window.jupyterapp.shell.widgets('main')].find(widget => widget.content?._term)?.content._term;
    const lines = terminal?.buffer.active;
    return lines && [...Array(lines.length).keys()].some(n => lines.getLine(n).translateToString().includes(text));
}"""
NOTICE = """\
> This is a copy of [chapter 07]({chapter}), executed on a real lab on {date}, with the solution of each task. In
> JupyterLab, the charts are live, and the tasks and predictions are interactive."""
LEFT_OUT = {"setup", "injected-parameters", "task", "exercise", "navigation"}
"""The tags of the cells that only operate the course, or wait for a trainee's answer."""
NOTHING_TO_SHOW = re.compile(r"((host|pg-\d)\s*)+|The task is not done yet.*|The recording's chart appears below.*")
"""The names of nodes that printed nothing, and the notices that only a batch prints."""
TERMINAL_OUTPUT = re.compile(r"\A(host|pg-\d) (?!is |\(timeline)|\S  ")
"""An output that begins with its node, unless it is a sentence about that node, or that has columns."""
TICKED_ANSWER = re.compile(r"^\(x\) ", re.MULTILINE)
"""The default answer of a prediction, which a batch ticks, and which a reader would take for the right one."""
EMBEDDED_FIGURE = re.compile(r"data:image/svg\+xml;base64,([\w+/=]+)")
RELATIVE_LINK = re.compile(r'(?:(?<=\]\()|(?<=href="))(?=[\w./-]+\.(?:ipynb|md))')


@contextmanager
def _browser_page() -> Iterator[Page]:
    # If the pixel ratio is only emulated for the page, the terminal's canvas stays empty.
    flags = [*jupyterlab.FLAGS, f"--force-device-scale-factor={PIXEL_RATIO}"]
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=jupyterlab.CHROMIUM, args=flags) as browser,
        jupyterlab.page_of(browser, viewport=WINDOW, device_scale_factor=PIXEL_RATIO, locale="en") as page,
    ):
        yield page


def record_animation(lab: Lab) -> None:
    """Run chapter 07 in JupyterLab up to its first failover, and take screenshots of that."""
    shutil.rmtree(FRAMES, ignore_errors=True)
    FRAMES.mkdir(parents=True)
    expect.set_options(timeout=jupyterlab.PATIENCE_MILLISECONDS)
    with (
        tempfile.TemporaryDirectory() as directory,
        jupyterlab.serving(Path(directory), lab.name) as server,
        _browser_page() as page,
    ):
        _open_chapter(page, server)
        expect(page.locator(".workshop-chart")).to_contain_text("The lease has")
        _watch_members_in_terminal(page)
        task = _work_until_freeze(Trainee(page))
        expect(page.locator(".workshop-chart")).to_contain_text("pg-1 holds the leader key. Writes succeed.")
        _type_freeze(task)
        try:
            _film_failover(page)
        finally:
            server.close_kernels()
            incidents.heal(lab, wait=False)


def _open_chapter(page: Page, server: jupyterlab.JupyterLab) -> None:
    path = f"en/{CHAPTER.name}"
    page.goto(server.url(f"lab/workspaces/{workspace_name('en')}/tree/{path}"))
    jupyterlab.opened(page)
    # The workspace also restores the first chapter, which may come to the front late.
    expect(page.locator(".jp-NotebookPanel")).to_have_count(2)
    page.evaluate(
        """async path => {
            await window.jupyterapp.restored;
            [...window.jupyterapp.shell.widgets('main')].find(tab => tab.context && tab.context.path !== path).dispose()
        }""",
        path,
    )
    in_front = f"path => ({jupyterlab.NOTEBOOK})?.context.path === path && ({jupyterlab.NOTEBOOK}).isRevealed"
    jupyterlab.await_in_page(page, in_front, path)
    jupyterlab.await_kernel(page)


def _watch_members_in_terminal(page: Page) -> None:
    jupyterlab.open_terminal(page)
    jupyterlab.await_in_page(page, TERMINAL_SHOWS, "@")  # the prompt
    page.keyboard.type("ssh -t pg-2 sudo -iu postgres watch -n 3 patronictl list\n")
    jupyterlab.await_in_page(page, TERMINAL_SHOWS, "Leader")


def _work_until_freeze(trainee: Trainee) -> Locator:
    """Return the card of the task that freezes the leader."""
    trainee.predict("more than fifteen")
    trainee.predict("one of them")
    trainee.press("Start the two clients")
    return trainee.task(1)


def _type_freeze(task: Locator) -> None:
    page = task.page
    task.locator("xpath=following-sibling::*[1]").locator(".cm-content").click()
    page.keyboard.press("Control+A")
    page.keyboard.insert_text('%%host\nsudo lxc-freeze -P "$LXC_PATH" -n pg-1')
    page.mouse.move(0, 0)
    instruction = page.get_by_role("paragraph").filter(has_text="and leave it frozen")

    def scroll() -> object:
        instruction.evaluate("text => { text.style.scrollMarginTop = '12px'; text.scrollIntoView() }")
        return task.bounding_box()

    jupyterlab.standing_still(scroll)


def _film_failover(page: Page) -> None:
    page.screenshot()  # the first one is slow
    started_at = time.monotonic()
    result = page.locator(".workshop-chart", has_text=re.compile(r"took over\.\s?Client multi-host: writes\s?stopped"))

    def take_frame() -> None:
        page.screenshot(path=FRAMES / f"{(time.monotonic() - started_at) * 1000:06.0f}.png")

    def film(seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            take_frame()
            page.wait_for_timeout(300)

    def has_failed_over() -> bool:
        take_frame()
        return result.is_visible()

    film(SECONDS_BEFORE)
    jupyterlab.command(page, "notebook:run-cell")
    wait_until(has_failed_over, goal="the failover in the panel", timeout=90, every=0.3)
    film(SECONDS_AFTER)


def encode_animation() -> None:
    """Write the screenshots as a GIF that runs ``SPEED`` times as fast as the recording, and says so."""
    paths = sorted(FRAMES.glob("*.png"))
    times = [int(path.stem) for path in paths]
    moments = range(times[0], times[-1], FRAME_MILLISECONDS * SPEED)
    frames = [_labelled(paths[bisect_right(times, moment) - 1]) for moment in moments]
    # With one palette and no dithering, an unchanged pixel stays the same, and only the changes are stored.
    palette = _palette_of([frames[0], frames[len(frames) // 2], frames[-1]])
    first, *others = (frame.quantize(palette=palette, dither=Image.Dither.NONE) for frame in frames)
    durations = [FRAME_MILLISECONDS] * len(others) + [LAST_FRAME_MILLISECONDS]
    first.save(ANIMATION, save_all=True, append_images=others, duration=durations, loop=0, optimize=True)
    print(f"{ANIMATION}: {sum(durations) / 1000:.1f} s, {ANIMATION.stat().st_size / 1e6:.2f} MB")


def _labelled(path: Path) -> Image.Image:
    """Return a screenshot with the label in the empty part of JupyterLab's menu bar."""
    frame = Image.open(path).convert("RGB")
    draw, font = ImageDraw.Draw(frame), ImageFont.load_default(15 * PIXEL_RATIO)
    height = 27 * PIXEL_RATIO
    left, right = frame.width * 0.43, frame.width * 0.67  # between the menus and the buttons
    draw.rectangle((left, 0, right, height), fill="#1F2328")
    draw.text(((left + right) / 2, height / 2), f"A real failover, sped up {SPEED} times", "white", font, "mm")
    return frame


def _palette_of(frames: list[Image.Image]) -> Image.Image:
    sheet = Image.new("RGB", (frames[0].width, frames[0].height * len(frames)))
    for position, frame in enumerate(frames):
        sheet.paste(frame, (0, position * frame.height))
    return sheet.quantize(255)  # the last entry is left for the transparency of unchanged pixels


def record_chapter(lab: Lab) -> None:
    """Execute chapter 07, and fail if a cell does or if an output has one of the lab's secrets."""
    result = execute_notebook(CHAPTER, EXECUTED, lab=lab.name, language="en")
    if result.outcome != "passed":
        raise SystemExit(f"{EXECUTED}: {result.reason}")
    if leaked := leaks(secrets_of(LabPaths(lab.name).keys), [EXECUTED.parent]):
        EXECUTED.unlink()
        raise SystemExit(f"Secrets in the outputs: {leaked}")


def convert_chapter() -> None:
    """Write the executed chapter as Markdown with pictures, which every forge shows, without its hidden code."""
    notebook = nbformat.read(EXECUTED, as_version=4)
    run = notebook.metadata.papermill
    if run["exception"] or not run["end_time"]:
        raise SystemExit(f"{EXECUTED} did not run to its end.")
    shutil.rmtree(PICTURES, ignore_errors=True)
    PICTURES.mkdir(parents=True)
    blocks = [NOTICE.format(chapter=CHAPTER_FOLDER + CHAPTER.name, date=run["end_time"][:10])]
    with _browser_page() as page:
        page.set_content('<!doctype html><div id="chart" style="display: inline-block"></div>')
        page.add_script_tag(content=get_plotlyjs())
        for cell in notebook.cells:
            if not LEFT_OUT.intersection(cell.metadata.get("tags", ())):
                blocks += _code_blocks(cell, page) if cell.cell_type == "code" else [_prose(cell.source)]
    EXAMPLE.write_text("\n\n".join(blocks) + "\n", encoding="utf-8")
    print(EXAMPLE)


def _prose(source: str) -> str:
    """Return a cell's Markdown with its figures in files, because a forge shows no embedded picture."""
    source = EMBEDDED_FIGURE.sub(lambda figure: _save_picture(base64.b64decode(figure[1]), ".svg"), source)
    return RELATIVE_LINK.sub(CHAPTER_FOLDER, source)


def _code_blocks(cell: Any, page: Page) -> Iterator[str]:
    """Yield a cell's command, if a trainee sees it, and its outputs as text and pictures."""
    if "solution" in cell.metadata.get("tags", ()):
        yield _fenced(cell.source.partition("\n")[2], "shell")
    elif not cell.metadata.get("jupyter", {}).get("source_hidden"):
        yield _fenced(cell.source, "shell")
    for output in cell.outputs:
        text = output.text if output.output_type == "stream" else output.data["text/plain"]
        text = TICKED_ANSWER.sub("( ) ", text)
        if figure := output.get("data", {}).get(PLOTLY_MIME):
            sized = {"data": figure["data"], "layout": {**figure["layout"], "width": CHART_WIDTH}}
            page.evaluate("async figure => { await Plotly.newPlot('chart', figure) }", sized)
            address = _save_picture(page.locator("#chart").screenshot(), ".png")
            yield f'<img alt="{escape(" ".join(text.split()))}" src="{address}" width="{CHART_WIDTH}">'
        elif NOTHING_TO_SHOW.fullmatch(text.strip()):
            continue
        elif TERMINAL_OUTPUT.search(text):
            yield _fenced(text, "text")
        else:  # sentences, which a forge wraps only outside a code block
            yield "  \n".join(f"> {escape(line.strip(), quote=False)}" for line in text.strip().splitlines())


def _fenced(text: str, language: str) -> str:
    return f"```{language}\n{text.rstrip()}\n```"


def _save_picture(content: bytes, suffix: str) -> str:
    """Write the next picture, and return its address from the example."""
    path = PICTURES / f"{len(list(PICTURES.iterdir())) + 1:02}{suffix}"
    path.write_bytes(content)
    return path.relative_to(EXAMPLE.parent).as_posix()


PARTS = {"animation": (record_animation, encode_animation), "chapter": (record_chapter, convert_chapter)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--lab", help="record on this lab, whose name must begin with 'test'")
    arguments = parser.parse_args()
    record, convert = PARTS[arguments.part]
    if arguments.lab:
        if not arguments.lab.startswith("test"):
            parser.error("the lab's state is discarded, so its name must begin with 'test'")
        with closing(open_lab(arguments.lab)) as lab:
            start_states.prepare(lab, "07", keep=False)
            record(lab)
    convert()


if __name__ == "__main__":
    main()
