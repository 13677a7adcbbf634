"""The messages that chapter 23 and the page of messages quote from Patroni occur in the installed Patroni's source."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import patroni
import pytest

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.runbook_pages import read_runbook
from tests.support.course_files import read_course

VARIABLE_PART = re.compile(
    r"…|[Ss]witchover|Failover|412|503|None|graceful|offline|immediate-nolock|Linux watchdog device|from leader"
    r"|(?:standby_)?(?=leader to bootstrap)|(?= in progress)|(?:failed|result unknown)(?=, details)"
)
"""What Patroni inserts into a message. The page spells out the usual values, so that a search finds them."""


def _quoted_messages(language: Language, heading: str) -> list[str]:
    """Return the code spans of the section's table, except those in the column that explains a message."""
    (text,) = (cell.text for chapter in read_course() for cell in chapter.cells_in(language) if heading in cell.text)
    section = text.partition(heading)[2].partition("\n## ")[0]
    rows = re.findall(r"^\| (`.+`) \| .+ \| (.+) \|$", section, re.M)
    return [quote for message, next_step in rows for quote in re.findall(r"`([^`]+)`", message + next_step)]


def _string_literals(path: Path) -> list[str]:
    """Return a module's strings, without its docstrings."""
    nodes = list(ast.walk(ast.parse(path.read_bytes())))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    constants = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in constants if isinstance(node.value, str)]


def _listed_messages(language: Language, program: str = "") -> list[str]:
    """Return the messages that the page lists under a label that begins with ``program``."""
    page = read_runbook(notebooks_directory() / "src/runbooks/messages.md")[language]
    return re.findall(r"`([^`]+)`", "".join(re.findall(rf"^- {program}.*", page, re.M | re.I)))


@cache
def _patroni_strings() -> str:
    return "\n".join(text for path in Path(patroni.__file__).parent.rglob("*.py") for text in _string_literals(path))


def _occurs_in_patroni(message: str) -> bool:
    return all(part in _patroni_strings() for part in VARIABLE_PART.split(message))


def test_each_message_of_chapter_23_occurs_in_patroni() -> None:
    messages = _quoted_messages("en", "## Why did the leader change?")
    assert messages
    assert messages == _quoted_messages("fr", "## Pourquoi le leader a-t-il changé")
    assert [message for message in messages if not _occurs_in_patroni(message)] == []


def test_each_message_that_the_page_attributes_to_patroni_occurs_in_it() -> None:
    messages = _listed_messages("en", "patroni")
    assert messages
    assert [message for message in messages if not _occurs_in_patroni(message)] == []


def test_refused_rewind_login_is_not_explained_as_a_failure_of_replication() -> None:
    page = read_runbook(notebooks_directory() / "src/runbooks/messages.md")["en"]
    [entry] = (entry for entry in page.split("\n### ") if "`Exception when working with leader`" in entry)
    assert "rewind" in entry and "new copy" not in entry


def test_page_lists_the_same_messages_in_both_languages() -> None:
    assert _listed_messages("en") == _listed_messages("fr")


@pytest.mark.parametrize("message", ["Master crashed. Failing over.", "Switchover state unknown", "node … is foreign"])
def test_misquoted_message_is_noticed(message: str) -> None:
    assert not _occurs_in_patroni(message)
