"""All challenges by name, in the order of the chapters that declare them."""

from __future__ import annotations

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters.loader import all_chapters
from labhelpers.course.toolkit.challenge import Challenge

CHALLENGES = {challenge.name: challenge for chapter in all_chapters() for challenge in chapter.challenges}


def find(name: str) -> Challenge:
    """Return a challenge by name.

    Args:
        name: A key of ``CHALLENGES``.

    Raises:
        UsageError: There is no such challenge.
    """
    if name not in CHALLENGES:
        listing = command_hint("challenge")
        raise UsageError(
            tr("There is no challenge {name!r}. List them: {listing}.", name=name, listing=listing)
            + did_you_mean(name, CHALLENGES)
        )
    return CHALLENGES[name]
