"""The words for a batch's outcomes, which its pages and the terminal share."""

from __future__ import annotations

from labhelpers.course.records import Outcome
from labhelpers.support.i18n import Language, Message, in_each_language

MARKS: dict[Outcome, str] = {"passed": "✓", "failed": "✗", "skipped": "–", "interrupted": "✗", "not run": "–"}
_OUTCOMES: dict[Outcome, Message] = {
    "passed": Message("passed"),
    "failed": Message("failed"),
    "skipped": Message("skipped"),
    "interrupted": Message("interrupted"),
    "not run": Message("not run"),
}
_LANGUAGES: dict[Language, Message] = {
    "en": Message("English"),
    "fr": Message("French"),
}

OUTCOMES = in_each_language(_OUTCOMES)
LANGUAGE_NAMES = in_each_language(_LANGUAGES)
