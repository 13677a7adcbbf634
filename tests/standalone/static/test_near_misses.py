"""Each practical task has near misses, which ``./workshop test tasks`` tries on a lab."""

from __future__ import annotations

import re

from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.course.checks import find_check
from labhelpers.course.toolkit.questions import QuestionCheck
from tests.lab.tasks.declarations import read_attempts


def test_each_practical_task_has_a_near_miss_in_a_chapter_that_sets_it() -> None:
    practical_tasks, tried_tasks = set(), set()
    for file in chapter_files():
        tasks = re.findall(r"(?m)^%task (\S+)", file.source.read_text(encoding="utf-8"))
        practical_tasks |= {name for name in tasks if not isinstance(find_check(name), QuestionCheck)}
        for name, attempts in read_attempts(file.number).items():
            assert name in tasks, file.name
            if any(attempt.do and attempt.shows for attempt in attempts):
                tried_tasks.add(name)
    assert practical_tasks and practical_tasks - tried_tasks == set()
