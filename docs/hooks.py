"""MkDocs hooks that add the runbooks and the docstrings of the Python API, and adapt the links that leave ``docs/``."""

from __future__ import annotations

import inspect
import re
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

from mkdocs.structure.files import File, Files

from labhelpers.course.authoring.catalogue import LINKED_FOLDERS
from labhelpers.course.authoring.runbook_pages import RUNBOOKS, documentation_pages

NOTEBOOKS = Path(__file__).parents[1] / "notebooks"
MARKER = re.compile(r"^<!-- docstrings: (?P<heading>\S+) (?P<location>\S+) -->$", re.MULTILINE)
SPHINX_ROLE = re.compile(r":(?:attr|class|data|exc|func|meth|mod):(?=<code>)")
FILE_LINK = re.compile(r"\.\./notebooks/(?:en/)?(?=(?:pictures|monitoring|production|drivers|runbooks)/[^\s)]*\))")
CHAPTER_LINK = re.compile(r"\[(?P<text>[^]]+)\]\([./]+notebooks/en/\w+\.ipynb\)")


def _directive(marker: re.Match[str]) -> str:
    """Return the mkdocstrings directive for a marker that ``labhelpers/cli/api_reference.py`` has written."""
    heading = marker["heading"].removeprefix("widgets.")
    # In a class, the last option would also list every undocumented attribute.
    is_class = inspect.isclass(resolve_name(marker["location"]))
    options = f'heading: "{heading}", toc_label: "{heading}", show_if_no_docstring: {not is_class}'
    return f"\n::: {marker['location']}\n    options: {{{options}}}\n"


def on_files(files: Files, config: Any) -> None:
    """Add the runbooks, the pictures and the other files that the documents share with the notebooks."""
    for name, text in documentation_pages(NOTEBOOKS).items():
        files.append(File.generated(config, f"{RUNBOOKS}/{name}.md", content=text))
    paths = [path for folder in (NOTEBOOKS / "pictures", *LINKED_FOLDERS) for path in folder.glob("*.*")]
    for path in paths:
        files.append(File.generated(config, path.relative_to(NOTEBOOKS).as_posix(), abs_src_path=str(path)))


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Expand the markers, link to the copies of shared files, and unlink the chapters, which the site lacks."""
    return CHAPTER_LINK.sub(r"\g<text>", FILE_LINK.sub("", MARKER.sub(_directive, markdown)))


def on_page_content(html: str, **_: Any) -> str:
    """Remove the Sphinx roles of docstrings, which Markdown would show as text."""
    return SPHINX_ROLE.sub("", html)
