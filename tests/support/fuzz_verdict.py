"""Checks how a call with hostile input ends."""

from __future__ import annotations

import unicodedata

LONGEST_SENTENCE = 20_000
"""A limit in characters. Errors echo the input, and one of the cases is 5,000 characters long."""


class BrokenError(AssertionError):
    """The call ended in a way that no person should see."""


def check_sentence(text: str) -> None:
    """Check for a short, non-empty message without traceback or control codes. Raises ``BrokenError``."""
    sentence = text.strip()
    if not sentence:
        raise BrokenError("it failed without a word")
    if "Traceback (most recent call last)" in sentence:
        raise BrokenError(f"a traceback: {sentence[-500:]!r}")
    if len(sentence) > LONGEST_SENTENCE:
        raise BrokenError(f"a sentence of {len(sentence)} characters")
    raw = {character for character in sentence if unicodedata.category(character) == "Cc" and character not in "\n\t"}
    if raw:
        raise BrokenError(f"what was typed drives the terminal: {sorted(raw)!r} in {sentence[:300]!r}")
