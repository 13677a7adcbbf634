"""The first slide of each deck has the same four notes for the trainer."""

from __future__ import annotations

import re

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.trainer.slides.lesson import lesson_of
from tests.support.course_files import read_course

LABELS = {
    "en": ["The idea", "Demonstrate", "Likely mistakes", "If time is short"],
    "fr": ["L'idée", "À montrer", "Erreurs probables", "Si le temps manque"],
}
NOTE = re.compile(r"^- \*\*(.+?)\s?:\*\* \S", re.M)


@pytest.mark.parametrize("language", LANGUAGES)
def test_first_slide_of_each_deck_has_the_trainers_notes(language: Language) -> None:
    labels = {
        chapter.number: NOTE.findall(lesson_of(chapter, language)[0].trainer_notes)
        for chapter in read_course()
        if chapter.slides and not chapter.only_language
    }
    assert labels
    assert {number: found for number, found in labels.items() if found != LABELS[language]} == {}
