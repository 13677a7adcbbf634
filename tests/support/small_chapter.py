"""The parts of a small chapter that needs no lab. Its cells note in a file that they have run."""

from __future__ import annotations

from pathlib import Path

from labhelpers.jupyter.reference import reference_notebook
from tests.support.jupyterlab import JupyterLab

NAME = "90_going_further"
DECLARATION = """
from pathlib import Path
from labhelpers.common.i18n import LazyText
from labhelpers.course.chapters.loader import ChapterSpec
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task

def noting(word):
    @task(word, LazyText(word), LazyText("Use note()."), "note")
    def is_noted(lab):
        if word not in Path("notes").read_text().split():
            raise NotDoneError("not done yet")
    return is_noted

product = question("product", LazyText("6 times 7"), LookupTask("pg-1", lambda *_: [42]), LazyText("Multiply."), "*")
CHAPTER = ChapterSpec("90", tasks=(noting("first"), noting("second"), product), needs_lab=False)
"""
SETUP = """%load_ext labhelpers
%chapter 90
import os, time
def note(word): os.system(f"echo {word} >> notes")
def wait_for(file):
    while not os.path.exists(file): time.sleep(0.1)
note("setup")"""


def prose(text: str) -> str:
    return "".join(f'+++ {{"lang": "{code}"}}\n{text}\n\n{"A long paragraph. " * 150}\n\n' for code in ("en", "fr"))


def code(text: str, tag: str = "", button: str = "") -> str:
    option = f":button: {{en: {button}, fr: {button}}}\n" if button else ""
    return f"```{{code-cell}} ipython3\n:tags: [{tag}]\n{option}\n{text}\n```\n"


def task(word: str) -> str:
    solution = f"%%solution task.{word}\nassert not os.path.exists('broken')\nnote('solved {word}')"
    return code(f"%task task.{word}", "hide-input") + code("pass", "exercise") + code(solution, "solution")


def install_chapter(jupyterlab: JupyterLab, *parts: str) -> Path:
    """Replace chapter 90 in the server's copy of the course, and return the English notebook."""
    notebooks = jupyterlab.clone / "notebooks"
    (jupyterlab.clone / f"labhelpers/course/chapters/ch{NAME}.py").write_text(DECLARATION)
    (notebooks / f"src/{NAME}.md").write_text("".join(["---\ntitle: {en: Small, fr: Petit}\n---\n", *parts]))
    notebook = jupyterlab.notebooks / f"en/{NAME}.ipynb"
    notebook.write_text(reference_notebook("90", "en", directory=notebooks), encoding="utf-8")
    return notebook


def notes(folder: Path) -> str:
    """Return the words that the cells have noted in the kernel's directory."""
    return " ".join((folder / "notes").read_text().split()) if (folder / "notes").exists() else ""
