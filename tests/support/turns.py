"""An ordinary run of all tests executes each chapter once, and the two languages take turns by the day.

Papermill has the chapters whose work stays, because the wrong states need all of it on one lab. nbval has the others.
"""

from __future__ import annotations

import datetime
import os

from labhelpers.support.i18n import Language

TURN = "WORKSHOP_TEST_TURN"
"""The variable with papermill's language. Without it, each tool executes all chapters."""
BY_PAPERMILL = ("00", "01", "02", "03", "04", "05", "07", "08", "09", "10", "17")


def todays() -> Language:
    """Papermill's language, unless :data:`TURN` names one."""
    wanted = os.environ.get(TURN) or ("en" if datetime.date.today().day % 2 else "fr")
    return "fr" if wanted == "fr" else "en"


def papermills_language() -> Language:
    """In this part of the tests."""
    return "fr" if os.environ.get("WORKSHOP_TEST_PAPERMILL") == "fr" else "en"


def is_for(tool: str, name: str) -> bool:
    """Whether ``papermill`` or ``nbval`` executes the chapter whose name begins so."""
    return TURN not in os.environ or (name[:2] in BY_PAPERMILL) == (tool == "papermill")
