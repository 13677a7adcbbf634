"""Each test of ``tests/lab/advice`` names the words that it proves, and its chapter still has them."""

from __future__ import annotations

import importlib
import pkgutil

import pytest

from tests.lab import advice
from tests.lab.advice.quotes import Cell, Command, Sentence

MODULES = [
    importlib.import_module(module.name) for module in pkgutil.iter_modules(advice.__path__, f"{advice.__name__}.")
]
QUOTES_BY_TEST = {
    name: [quote for mark in getattr(test, "pytestmark", ()) if mark.name == "proves" for quote in mark.args]
    for module in MODULES
    for name, test in vars(module).items()
    if name.startswith("test_")
}
QUOTES = list(dict.fromkeys(quote for quotes in QUOTES_BY_TEST.values() for quote in quotes))


def test_each_test_names_what_it_proves() -> None:
    assert [name for name, quotes in QUOTES_BY_TEST.items() if not quotes] == []


def test_each_quote_belongs_to_a_test() -> None:
    assert {value for module in MODULES for value in vars(module).values() if isinstance(value, Sentence)} == {*QUOTES}


@pytest.mark.parametrize("quote", QUOTES, ids=lambda quote: f"{quote.chapter} {quote.text}")
def test_the_chapter_has_the_words_that_a_test_proves(quote: Sentence) -> None:
    tests = [name for name, quotes in QUOTES_BY_TEST.items() if quote in quotes]
    assert quote.is_in_chapter(), f"Restore these words, or quote the new ones and run on a lab: {', '.join(tests)}"


@pytest.mark.parametrize(
    "quote",
    [
        Sentence("17", "Retries are always safe"),
        Command("17", "Your turn"),  # only in English
        Cell("17", "Your turn"),  # only in the text
        Cell("17", "psql"),  # in several cells
    ],
)
def test_words_in_the_wrong_place_do_not_count(quote: Sentence) -> None:
    assert not quote.is_in_chapter()
