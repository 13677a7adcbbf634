"""Reads the runbooks' pages, so that the tests execute the text that a reader sees."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.runbook_pages import read_runbook, runbook_sources
from tests.support.instance import EDITION

GUIDES = ("alerts", "drivers", "index", "messages")
"""The pages that lie among the runbooks, but are none."""
HEADING_OR_BLOCK = re.compile(
    r"^(?P<level>#{2,4}) (?:\d+\. )?(?P<heading>[^\n]+)$|^(?P<caption>[^\n]+)\n\n```bash\n(?P<script>.*?)^```$",
    re.M | re.S,
)


@dataclass(frozen=True)
class Block:
    """A terminal block, with its unnumbered headings and the nodes and the user that its caption names."""

    headings: tuple[str, ...]
    nodes: tuple[str, ...]
    user: str
    script: str

    @property
    def is_guarded(self) -> bool:
        """Whether the block acts on the cluster. The others set variables."""
        return self.script.startswith("(")


@cache
def runbook_texts(language: Language) -> dict[str, str]:
    """Return the Markdown of each runbook by its name, such as ``switchover``."""
    sources = runbook_sources(notebooks_directory())
    return {source.stem: read_runbook(source, EDITION)[language] for source in sources if source.stem not in GUIDES}


def blocks_of(text: str) -> list[Block]:
    """Return a runbook's terminal blocks in order."""
    blocks: list[Block] = []
    headings: tuple[str, ...] = ()
    for match in HEADING_OR_BLOCK.finditer(text):
        if match["heading"]:
            headings = (*headings[: len(match["level"]) - 2], match["heading"])
        else:
            *nodes, user = re.findall(r"`([^`]+)`", match["caption"])
            blocks.append(Block(headings, tuple(nodes), user, match["script"]))
    return blocks
