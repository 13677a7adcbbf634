"""The errors of challenges."""

from __future__ import annotations

from labhelpers.support.errors import LabError
from labhelpers.support.i18n import tr
from labhelpers.support.selected_lab import command


class ChallengeInProgress(LabError):
    def __init__(self, name: str, lab: str) -> None:
        self.name = name
        on, end = command("challenge", lab), command("challenge --give-up", lab)
        super().__init__(
            tr(
                "The challenge {name!r} is still in this lab. Continue it: {on}. Give it up: {end}",
                name=name,
                on=on,
                end=end,
            )
        )


class NoChallenge(LabError):
    def __init__(self, lab: str) -> None:
        listing = command("challenge", lab)
        super().__init__(tr("No challenge is in this lab. List them: {listing}", listing=listing))
