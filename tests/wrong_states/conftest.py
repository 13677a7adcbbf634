"""The lab that is broken here."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.down import destroy
from tests.support import course_labs, turns
from tests.wrong_states.course import go_through_the_course


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """The lab that papermill leaves behind (``workshop test``); otherwise it is made here."""
    name = course_labs.lab_of(turns.papermills_language())
    course_labs.make_up(name)
    lab = open_lab(name)
    go_through_the_course(lab)
    yield lab
    lab.close()
    destroy(name)
