"""The chapters' sources have each version and each command once, and hold for each edition."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring.catalogue import chapter_files, clone_root, notebooks_directory
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.runbook_pages import runbook_sources
from labhelpers.course.authoring.template import render, topology_of
from labhelpers.course.authoring.terminal import derived_block, written_block
from labhelpers.lab.edition import DEFAULT_EDITION, NEXT_EDITION
from tests.support.course_files import read_course

SOURCES = [file.source for file in chapter_files()]
RUNBOOKS = runbook_sources(notebooks_directory())
VERSION = r"(?<![\w.])(1[5-9]|2\d)"
INSTANCE_NAME = re.compile(
    rf"{VERSION}([-/ ](main|shop|lyon)\b|\.x\b)|(postgresql[-/@]|client-|pgsql[-/]|docs/|archive/main/){VERSION}\b"
)
SPELLED_OUT = re.compile(
    rf"{INSTANCE_NAME.pattern}"
    r"|\b(trixie|forky)\b|Debian 1\d|patroni_\d"
    r"|patroni@\$\{\{ instance|/etc/patroni/\$\{\{ instance \}\}\.yml"
    r"|\$\{\{ version \}\}-main|postgresql/\$\{\{ version \}\}/(main|bin)"
)
"""A version in a name or a path, or a path that has a variable of its own."""
UPGRADE_VERSIONS = re.compile(r"(?<![\w.])(?<!before )(?<!antérieure à la )(?<!chapter )(?<!chapitre )1[57]\b")
"""In chapter 19, each bare 15 or 17, unless it says since when PostgreSQL has a feature."""
FORWARD_NOTE = re.compile(r"<summary>(With|Avec) (Patroni 4\.\d|PostgreSQL \d)")
CELL = re.compile(r"^(?:\+\+\+ (?P<options>[^\n]*)|```\{(?:code-cell|terminal)\})", re.M)
FENCE = re.compile(r"^ *```(?P<lexer>\w*)\n(?P<body>.*?)^ *```$", re.M | re.S)
BLOCK_ABOVE_CELL = re.compile(
    r"(?<!```\n\n)^```\{terminal\}(?P<arguments>.*)\n(?P<script>(?:(?!```).*\n)*)```\n\n"
    r"```\{code-cell\}.*\n(?::.*\n)*\n?(?:%%solution.*\n)?(?P<code>(?:(?!```).*\n)*)",
    re.M,
)


def matches(pattern: re.Pattern[str], path: Path) -> list[str]:
    lines = path.read_text(encoding="utf-8").splitlines()
    return [
        f"{path.name}:{number}: {match[0]}" for number, line in enumerate(lines, 1) for match in pattern.finditer(line)
    ]


def prose_texts(source: str) -> Iterator[str]:
    """Yield the text after each ``+++``, up to the next cell or terminal block."""
    for start, end in pairwise([*CELL.finditer(source), None]):
        if start and start["options"]:
            yield source[start.end() : end.start() if end else None]


def repeated_fences(source: str) -> list[str]:
    """Return the fenced blocks that hold commands, or that are the same in an English text and its French one."""
    texts = [list(FENCE.finditer(text)) for text in prose_texts(source)]
    commands = [fence["body"] for text in texts for fence in text if fence["lexer"] in ("bash", "sh", "console")]
    pairs = zip(texts[::2], texts[1::2], strict=True)
    return commands + [en["body"] for english, french in pairs for en in english for fr in french if en[0] == fr[0]]


def needless_blocks(source: str) -> list[str]:
    """Return the written terminal blocks that only repeat the cell below them."""
    topology = topology_of(DEFAULT_EDITION)
    return [
        match["script"]
        for match in BLOCK_ABOVE_CELL.finditer(source)
        if not match["code"].startswith("%%on $")  # its nodes are not known before it runs
        and written_block(match["arguments"], match["script"].rstrip(), topology)
        == derived_block(match["code"].rstrip(), topology)
    ]


def test_no_source_spells_out_a_version() -> None:
    [upgrades] = [path for path in SOURCES if path.name.startswith("19_")]
    assert [found for path in (*SOURCES, *RUNBOOKS) for found in matches(SPELLED_OUT, path)] == []
    assert matches(UPGRADE_VERSIONS, upgrades) == []
    assert matches(UPGRADE_VERSIONS, upgrades.parent / "runbooks/major-upgrade.md") == []


@pytest.mark.parametrize(
    "text",
    ["patroni@17-main", "pg_dropcluster 15 shop", "/usr/lib/postgresql/18/bin", "postgresql-client-17", "Debian 13"],
)
def test_spelled_out_version_is_found(text: str) -> None:
    assert SPELLED_OUT.search(text)


def test_text_for_a_later_version_is_marked_and_not_folded() -> None:
    assert [found for path in (*SOURCES, *RUNBOOKS) for found in matches(FORWARD_NOTE, path)] == []


@pytest.mark.parametrize("path", SOURCES, ids=lambda path: path.stem)
@pytest.mark.slow
def test_no_command_is_written_twice(path: Path) -> None:
    source = path.read_text(encoding="utf-8")
    assert repeated_fences(source) == []
    assert needless_blocks(render(path, source, DEFAULT_EDITION).text) == []


def test_repeated_commands_are_found() -> None:
    pair = '+++ {"lang": "en"}\n\n```yaml\nttl: 30\n```\n\n+++ {"lang": "fr"}\n\n```yaml\nttl: 30\n```\n'
    assert repeated_fences(pair) == ["ttl: 30\n"]
    assert repeated_fences(pair.replace("yaml\nttl: 30", "bash\nls", 1)) == ["ls\n"]
    assert needless_blocks("```{terminal} e1\nls\n```\n\n```{code-cell} ipython3\n%%on e1\nls\n```\n") == ["ls\n"]


def test_no_module_spells_out_a_version() -> None:
    files = [path for suffix in ("py", "sh", "yml", "po") for path in clone_root().glob(f"labhelpers/**/*.{suffix}")]
    assert [found for path in files for found in matches(INSTANCE_NAME, path)] == []


@pytest.mark.slow
def test_next_edition_has_its_own_names_in_each_notebook() -> None:
    course = read_course(edition=NEXT_EDITION)
    notebooks = "".join(notebook_json(chapter, language, course) for chapter in course for language in LANGUAGES)
    assert "patroni@18-main" in notebooks
    assert re.findall(r"\b17[-/ ](?:main|shop|lyon|bin)|\$\{\{|\{%|\{terminal\}|# fr:", notebooks) == []
