"""Nothing that the course itself says to a French trainee is English."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.tasks import notebook_cells
from tests.support.course_files import read_course

SHOWS_TEXT = {"print", "draw", "draw_card", "draw_success", "Chip", "Button", "Finding", "NotDoneError", "command_hint"}
PROSE = re.compile(r"\b(the|is|are|no|not|has|was|does|cannot|your?|this|of|to|for|with|and)\b [a-z]", re.I)
PLACEHOLDER = re.compile(r"\b(NODE|NAME|WORD|FILE)\b")
PRINTED = re.compile(r"""(?:\becho |\bprintf |\bprint\(f?)(["'])(?P<text>(?:(?!\1).)*)\1(?! *>>? |.* \| )""")
EXPANSION = re.compile(r"\$\(.*?\)|\$\w+|\{.*?\}")


def untranslated(code: str) -> Iterator[str]:
    """Yield the English literals that Python code hands directly to something that shows them."""
    for call in ast.walk(ast.parse(code)):
        if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] in SHOWS_TEXT:
            for value in (*call.args, *(keyword.value for keyword in call.keywords if keyword.arg != "command")):
                for part in value.values if isinstance(value, ast.JoinedStr) else [value]:
                    text = str(part.value) if isinstance(part, ast.Constant) else ""
                    if PROSE.search(text) or PLACEHOLDER.search(text):
                        yield text


def messages(code: str) -> set[str]:
    """Return the phrases that a cell prints. A file's text, and what is piped or written to a file, is data."""
    texts = () if code.startswith("%%file ") else (match["text"] for match in PRINTED.finditer(code))
    return {text for text in texts if re.search(r"[A-Za-z]{2,},? [a-z]{2,}", EXPANSION.sub("", text))}


def test_english_is_detected() -> None:
    assert list(untranslated('Finding("key", hint=f"{node} is not up", remedy=tr("It is up"))')) == [" is not up"]
    assert messages("a || echo 'the same'; echo 'host all all' >> f; echo \"$(ip a)\"") == {"the same"}


@pytest.mark.slow
def test_cards_and_checks_translate_their_text() -> None:
    paths = [path for name in ("jupyter", "course") for path in (clone_root() / "labhelpers" / name).rglob("*.py")]
    assert [(path.name, text) for path in paths for text in untranslated(path.read_text(encoding="utf-8"))] == []


@pytest.mark.slow
def test_cells_print_french_in_the_french_chapters() -> None:
    shared = [
        (chapter.number, text)
        for chapter in read_course()
        for english, french in zip(*(notebook_cells(chapter, name, has_cards=True) for name in LANGUAGES), strict=True)
        if english.kind == "code"
        for text in messages(english.text) & messages(french.text)
    ]
    assert shared == []
