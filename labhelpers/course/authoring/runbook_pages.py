"""Converts the runbook that closes a chapter into a Markdown page of ``docs/runbooks``."""

from __future__ import annotations

import re
from collections.abc import Iterable

from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.source import Cell, Chapter

ANCHOR_PREFIX = "runbook-"
NOTEBOOKS = "../../notebooks"
"""The path from a page to ``notebooks/``."""
FUNCTIONS = "shared/runbook.sh"
FOLDED_RUNBOOK = re.compile(r"## Runbook: (?P<title>[^\n]+)\n\n<details>[^\n]*\n\n(?P<body>.*)</details>", re.S)
RELATIVE_LINK = re.compile(r"\]\((?P<target>\d\d_\w+\.ipynb|\.\./[^)#]+)(?:#cell-id=(?P<cell>[\w-]+))?\)")


def runbook_pages(course: Iterable[Chapter]) -> dict[str, str]:
    """Return the English page of each runbook, by the runbook's name, such as ``split-brain``.

    Args:
        course: All chapters.

    Raises:
        SourceError: A runbook does not have the form of the others.
    """
    return {
        cell.id.removeprefix(ANCHOR_PREFIX): _page(chapter, cell)
        for chapter in course
        for cell in chapter.cells_in("en")
        if cell.id.startswith(ANCHOR_PREFIX)
    }


def _page(chapter: Chapter, cell: Cell) -> str:
    """Return the runbook unfolded, with its headings one level higher, and a link in place of the shell functions."""
    runbook = FOLDED_RUNBOOK.fullmatch(cell.text)
    functions = (chapter.path.parent / FUNCTIONS).read_text(encoding="utf-8")
    installation = f"```bash\ncat > /root/runbook.sh <<'END'\n{functions}END\n```"
    if not runbook or installation not in runbook["body"]:
        reason = f'a runbook is "## Runbook: TITLE" and one <details>, in which a block installs {FUNCTIONS} unchanged'
        raise SourceError(chapter.path, cell.line, reason)
    download = f"Download [`runbook.sh`]({NOTEBOOKS}/src/{FUNCTIONS}), and save it as `/root/runbook.sh` on each node."
    before, _, after = RELATIVE_LINK.sub(_page_link, runbook["body"]).partition(installation)
    without_caption = before.rstrip().rpartition("\n\n")[0]
    body = f"{without_caption}\n\n{download}{after}"
    body = body.replace("\n\n###", "\n\n##").replace("<details>", "<details markdown>")  # the attribute is for MkDocs
    title = runbook["title"]
    origin = f"*From [chapter {chapter.number}]({NOTEBOOKS}/en/{chapter.name}.ipynb). [All runbooks](index.md).*"
    return f"# {title[0].upper()}{title[1:]}\n\n{origin}\n\n{body.rstrip()}\n"


def _page_link(link: re.Match[str]) -> str:
    """Adapt a link of a notebook: to another runbook, to a chapter, or to a file beside the notebooks' folder."""
    target, cell_id = link["target"], link["cell"] or ""
    if cell_id.startswith(ANCHOR_PREFIX):
        return f"]({cell_id.removeprefix(ANCHOR_PREFIX)}.md)"
    return f"]({NOTEBOOKS}/{target.removeprefix('../') if target.startswith('../') else f'en/{target}'})"
