"""Tells the page that this machine can't run nodes, and what works without them. The browser's side: ``no_lab.js``."""

from __future__ import annotations

import asyncio
import base64
import mimetypes
import re
from pathlib import Path
from typing import Any

from jupyter_server.base.handlers import APIHandler, JupyterHandler
from jupyter_server.utils import url_path_join
from tornado import web

from labhelpers.common.i18n import language, speaking, tr
from labhelpers.common.installation import COURSE_FILES
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.quiz import parse_question
from labhelpers.jupyter.learning_paths import page_language
from labhelpers.jupyter.reference import CLAIM_KEYS, find_reference
from labhelpers.lifecycle.requirements import MissingRequirement

MISSING_REQUIREMENT = "workshop_missing_requirement"
"""The key of the ``MissingRequirement`` in the settings of the server's application."""
SIMULATOR_CELL = "#cell-id=simulated-cluster"
EXAMPLE = "docs/examples/07_failover.md"


class NoLabHandler(APIHandler):
    """The handler of ``/workshop/no-lab?chapter=07&language=fr&edition=default``."""

    @web.authenticated
    async def get(self) -> None:
        """Answer with the ``notice`` above a chapter and its ``questions``, or with neither if the chapter can run."""
        missing = self.settings.get(MISSING_REQUIREMENT)
        claim = {name: self.get_argument(name, "") for name in CLAIM_KEYS}
        if missing is None or not load_chapter(claim["chapter"]).needs_lab:
            self.finish({})
            return
        questions = await asyncio.to_thread(_questions_of, claim)
        with speaking(page_language(self)):
            self.finish({"notice": self._notice(missing), "questions": questions})

    def _notice(self, missing: MissingRequirement) -> dict[str, Any]:
        notebooks = {file.number: f"{language()}/{file.name}.ipynb" for file in chapter_files()}
        restart = tr("Stop the course with Ctrl-C in its terminal before you start it again.")
        example = {
            "label": tr("Read chapter 07 with real outputs"),
            "url": url_path_join(self.base_url, "workshop/example"),
        }
        return {
            "text": tr("There is no lab on this machine. You can read every chapter, and run chapters 01 and 27."),
            "refusal": tr("This chapter's commands need a lab."),
            "summary": tr("Why, and how to get a lab"),
            "details": f"{missing}\n{restart}",
            "simulator": {"label": tr("Try a simulated failover"), "path": notebooks["27"], "id": SIMULATOR_CELL},
            "example": example if (COURSE_FILES / EXAMPLE).exists() else None,
        }


def _questions_of(claim: dict[str, str]) -> dict[str, list[str]]:
    """Return the text of each prediction, followed by its answers, by the ID of its cell."""
    notebook, questions = find_reference(claim), {}
    for cell in notebook["cells"] if notebook else ():
        if "predict" in cell["metadata"].get("tags", ()):
            quiz = parse_question(cell["id"], "".join(cell["source"]).partition("\n")[2])
            questions[cell["id"]] = [quiz.text, *(answer.label for answer in quiz.answers)]
    return questions


class ExampleHandler(JupyterHandler):
    """The handler of ``/workshop/example``."""

    @web.authenticated
    async def get(self) -> None:
        """Answer with the executed chapter 07 as a page, in which no cell can be run and lose its output."""
        file = COURSE_FILES / EXAMPLE
        if not file.exists():
            raise web.HTTPError(404)
        self.finish(await asyncio.to_thread(example_page, file))


def example_page(file: Path) -> str:
    """Return a Markdown file as a page in the book's style, with its pictures and without its links to other files."""
    from nbconvert.exporters import get_exporter  # only here, because it loads slowly
    from nbformat.v4 import new_markdown_cell, new_notebook

    def embedded(source: re.Match[str]) -> str:
        picture = file.parent / source[1]
        return f'src="data:{mimetypes.guess_type(picture)[0]};base64,{base64.b64encode(picture.read_bytes()).decode()}"'

    cell = new_markdown_cell(re.sub(r'src="([^"]+)"', embedded, file.read_text(encoding="utf-8")))
    page, _ = get_exporter("workshop")().from_notebook_node(
        new_notebook(cells=[cell]), {"metadata": {"name": file.stem}}
    )
    return re.sub(r' href="\.\./[^"]*"', "", page)
