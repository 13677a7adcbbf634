"""The labs on which the notebooks are tested: one for each language, created and removed by the tests.

The tests' own labs carry a mark, so that no person's lab is mistaken for one of them.
"""

from __future__ import annotations

import itertools
import os
import sys
from pathlib import Path

from labhelpers.common.i18n import Language
from labhelpers.common.paths import LabPaths
from labhelpers.lifecycle.list_labs import lab_names

KEEP = "WORKSHOP_KEEP_LABS"
"""Set it, and the labs stay after the tests: to look into one that failed, or to test a chapter again at once."""


def lab_of(language: Language) -> str:
    """The notebooks of a language have a lab of their own, so that both can be tested side by side: ``test-en``, or the
    next name where a person has a lab of that one."""
    names = itertools.chain([f"test-{language}"], (f"test-{language}-{number}" for number in itertools.count(2)))
    return next(name for name in names if not is_a_persons(name))


def is_a_persons(lab: str) -> bool:
    return lab in lab_names() and not _mark(lab).exists()


def make_fresh(lab: str) -> None:
    """The lab as a trainee finds it at the first chapter."""
    from labhelpers.lifecycle.down import destroy

    destroy(lab)
    make_up(lab)


def make_up(lab: str) -> None:
    """The lab as it was left by tests that were told to keep it; a new one where there is none."""
    from labhelpers.lifecycle.up import ensure_up

    _say(f"making the lab {lab}")
    ensure_up(lab)
    _mark(lab).touch()
    _say(f"the lab {lab} is up")


def leave(lab: str) -> None:
    if os.environ.get(KEEP):
        _say(f"the lab {lab} stays: workshop down --lab {lab}")
        return
    from labhelpers.lifecycle.down import destroy

    destroy(lab)


def _mark(lab: str) -> Path:
    return LabPaths(lab).root / "made-by-tests"


def _say(text: str) -> None:
    print(f"\n({text})", file=sys.stderr, flush=True)
