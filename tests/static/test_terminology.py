"""No retired word is left in the messages or the documents. CONTRIBUTING.md, "The words to use", has the replacements.

Only unambiguous words are searched for. "Round", "cut", "key" and "alarm" also have correct uses, and need a reader.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from babel.messages.pofile import read_po

ROOT = Path(__file__).parents[2]
CATALOGUE = ROOT / "labhelpers/locale/fr/LC_MESSAGES/labhelpers.po"
DOCUMENTS = sorted(str(path.relative_to(ROOT)) for path in (*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")))

RETIRED_WORDS = (
    r"arbiters?|arbitres?|referees?",
    r"agrégats?",
    r"jetons?",
    r"bascules? (?:manuelle|automatique)s?",
    r"shared configuration|configuration partagée",
    r"(?:a|named|automatic) saves?",
    r"commissions?",
    r"rehears[a-z]*",
    r"fore(?:cast|see|saw|sight|tell|told)[a-z]*",
    r"standstills?",
)
# Unlike \b, these boundaries also find a word inside a snake_case identifier.
RETIRED = re.compile(rf"(?<![^\W_])(?:{'|'.join(RETIRED_WORDS)})(?![^\W_])", re.IGNORECASE)

ALLOWED_USES = (
    r"`(?:commission|rehearse)`",  # the former commands, named as aliases
    r"\{arbiter\}",  # a key in the state file of a running challenge
    r"(?:deaf|reinstalled|busy)-arbiters?|06\.arbiters",  # names of challenges and checks, stored in progress logs
    r"^Le jeton fait partie .*|JupyterLab [^.]* un jeton",  # the tokens of etcd and of JupyterLab
    r"^\| \d\d [^|]+ \| \d+ \| .*",  # the README's table, which quotes the chapters' titles and questions
    r"^## The words to use\n(?s:.*?)(?=^## )",  # the list of retired words in CONTRIBUTING.md
    r"^## 0\.2\.0 (?s:.*)",  # the released versions in CHANGELOG.md
)
ALLOWED = re.compile("|".join(ALLOWED_USES), re.MULTILINE)


def retired_words(text: str) -> list[str]:
    """Find the retired words in prose or source code.

    Args:
        text: A message, or the content of a file.

    Returns:
        Each occurrence outside the allowed uses, in order.
    """
    return RETIRED.findall(ALLOWED.sub("", text))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("Arbiters hold le jeton.", ["Arbiters", "jeton"]),
        ("first_arbiter = rehearsal()", ["arbiter", "rehearsal"]),
        ("An arbitrary value; `rehearse` is an alias.", []),
    ],
)
def test_retired_words_are_found_in_prose_and_identifiers(text: str, words: list[str]) -> None:
    assert retired_words(text) == words


def test_messages_have_no_retired_word() -> None:
    with CATALOGUE.open("rb") as file:
        catalogue = read_po(file)
    texts: list[str] = []
    for message in catalogue:
        for forms in (message.id, message.string or ""):
            texts += [forms] if isinstance(forms, str) else forms
    assert [text for text in texts if retired_words(text)] == []


@pytest.mark.parametrize("document", DOCUMENTS)
def test_document_has_no_retired_word(document: str) -> None:
    assert retired_words((ROOT / document).read_text(encoding="utf-8")) == []
