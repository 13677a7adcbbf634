"""Compares a trainee's answer with the right ones.

The answer may be the value itself, or a pasted line that contains exactly one value of the kind that was asked for. A
node's address stands for its name, and a duration or a size may have its unit.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.i18n import tr

LONGEST_LINE = 400
"""Characters. The card's field joins pasted lines, so a longer answer is taken for several lines."""
TABLE_RULE = re.compile(r"-{3,}\+|\+-{3,}|─{3,}")
ADDRESS = re.compile(r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\d)")
QUANTITY = re.compile(r"(?<![\w./-])(?<!\d[:,])(?P<number>\d+(?:\.\d+|,\d\d?)?) ?(?P<unit>[^\W\d]*)(?![\w/-]|[.:,]\d)")
"""A number with the word after it, unless it is part of a name, an address, a date, a time or an LSN."""
UNITS = {
    **dict.fromkeys(("ms", "millisecond", "milliseconds", "milliseconde", "millisecondes"), 0.001),
    **dict.fromkeys(("min", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hour", "hours", "heure", "heures"), 3600),
    **dict.fromkeys(("kb", "kib", "ko", "kio"), 1024),
    **dict.fromkeys(("mb", "mib", "mo", "mio"), 1024**2),
    **dict.fromkeys(("gb", "gib", "go", "gio"), 1024**3),
}
"""The factors to seconds and to bytes. As in PostgreSQL, a kB is 1024 bytes."""


@dataclass(frozen=True, slots=True)
class AnswerMatch:
    """The result of comparing an answer.

    Attributes:
        is_right: True if the answer is accepted.
        value: The one value in the answer or, if there is none, the whole answer; in lower case.
        problem: A translated clause that says what is wrong with the answer's form; empty if nothing is.
        is_ambiguous: True if the answer has several values, so that it is neither right nor wrong.
    """

    is_right: bool
    value: str
    problem: str = ""
    is_ambiguous: bool = False


def normalise(answer: str) -> str:
    """Return an answer in lower case, without surrounding quotes and without separators between thousands.

    >>> normalise(' "Trixie". '), normalise("1,048,576 bytes")
    ('trixie', '1048576 bytes')
    """
    text = " ".join(answer.split()).strip(" \"'`.").casefold()
    grouped = re.fullmatch(r"(\d{1,3}(?:[ ,]\d{3})+)( ?[^\W\d]*)", text)
    return re.sub("[ ,]", "", grouped[1]) + grouped[2] if grouped else text


def match_answer(answer: str, right_answers: Sequence[str], addresses: Mapping[str, str]) -> AnswerMatch:
    """Compare an answer with the right ones.

    Args:
        right_answers: At least one value. The first determines the kind: a node, an address, a number, or other text.
        addresses: The address of each node, by its name.

    Returns:
        The verdict, and the value that it is about.
    """
    text, right_values = normalise(answer), [normalise(value) for value in right_answers]
    if text in right_values:
        return AnswerMatch(True, text)
    if len(text) > LONGEST_LINE or "\n" in answer.strip() or TABLE_RULE.search(text):
        problem = tr("it has several lines; give only the value, or the line with it")
        return AnswerMatch(False, text, problem, is_ambiguous=True)
    example = right_values[0]
    if example in addresses:
        names = {**{address: name for name, address in addresses.items()}, **{name: name for name in addresses}}
        values = [names[word] for word in re.findall(r"\w+(?:-\w+|\.\d+)*", text) if word in names]
        missing = tr("the answer is the name of a node, one of: {nodes}", nodes=", ".join(addresses))
    elif ADDRESS.fullmatch(example):
        values, missing = ADDRESS.findall(text), tr("the answer is an IP address, and yours contains none")
    elif example.isdecimal():
        quantities = [(number.replace(",", "."), unit) for number, unit in QUANTITY.findall(text)]
        values = [f"{float(number) * UNITS[unit]:.15g}" if unit in UNITS else number for number, unit in quantities]
        missing = tr("the answer is a number, and yours contains none")
        if len(values) == 1 and values[0] not in right_values and quantities[0][1] in UNITS:
            return AnswerMatch(False, text, tr("it is not {answer}; try the number without a unit", answer=text))
    else:
        values, missing = _similar_words(text, right_values), ""
    return _match_values(text, list(dict.fromkeys(values)), right_values, missing)


def _similar_words(text: str, right_values: Sequence[str]) -> list[str]:
    """Return the words of the text that are spelt like a right answer, provided that one of them is right."""
    for right_value in right_values:
        classes = _character_classes(right_value)
        if " " in classes:
            words = re.findall(rf"(?<!\w){re.escape(right_value)}(?!\w)", text)
        else:
            signs = re.escape("".join(classes - {"a", "9"} | {"-"}))
            words = [word.strip(".:") for word in re.findall(rf"[\w{signs}]+", text)]
        if right_value in words:
            return [word for word in words if _character_classes(word) == classes]
    return []


def _character_classes(word: str) -> set[str]:
    return {"9" if character.isdigit() else "a" if character.isalpha() else character for character in word}


def _match_values(text: str, values: Sequence[str], right_values: Sequence[str], missing: str) -> AnswerMatch:
    if not values:
        return AnswerMatch(False, text, missing)
    is_right = set(values) <= set(right_values)
    if is_right or len(values) == 1:
        return AnswerMatch(is_right, values[0])
    listed = ", ".join(values[:4]) + (", …" if len(values) > 4 else "")
    problem = tr("it contains several values ({listed}); give only one", listed=listed)
    return AnswerMatch(False, text, problem, is_ambiguous=True)
