"""The errors that only the magics raise."""

from __future__ import annotations

from collections.abc import Iterable

from labhelpers.support.errors import LabError
from labhelpers.support.i18n import tr


class Interrupted(LabError):
    """A person stopped a running cell."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)
        listed = ", ".join(self.nodes)
        super().__init__(
            tr(
                "Interrupted: the command was stopped on {listed}. The nodes and the notebook still work; run "
                "the cell again when you like.",
                listed=listed,
            )
        )


class WrongState(LabError):
    """The lab is not in the state that the chapter starts from."""
