"""The errors of saves: their names, unsuitable labs, missing disk space."""

from __future__ import annotations

from collections.abc import Iterable

from labhelpers.support.errors import LabError, UsageProblem, did_you_mean, printable
from labhelpers.support.i18n import tr
from labhelpers.support.selected_lab import command


class DiskProblem(LabError):
    """The disks could not be replaced; the message is one sentence."""


class UnknownSave(UsageProblem):
    """There is no such save. ``saves``: the existing ones."""

    def __init__(self, name: str, saves: Iterable[str]) -> None:
        self.name, self.saves = name, tuple(saves)
        names = ", ".join(self.saves) or tr("none")
        super().__init__(
            tr("There is no save {name!r}. Saves: {names}.", name=name, names=names) + did_you_mean(name, self.saves)
        )


class BadSaveName(UsageProblem):
    """The name is invalid. ``proposed`` is a similar valid one."""

    def __init__(self, name: str, proposed: str, lab: str | None = None) -> None:
        self.name, self.proposed = name, proposed
        save = command(f"save {proposed}", lab)
        super().__init__(
            tr(
                "{name!r} can't be a save's name: a lower-case letter, then lower-case letters, digits, '.', '_' or "
                "'-', at most 40 characters. This one can: {save}",
                name=name,
                save=save,
            )
        )


class ReservedSaveName(BadSaveName):
    """The name is reserved for the workshop's own saves."""

    def __init__(self, name: str, reserved: str, proposed: str, lab: str | None = None) -> None:
        super().__init__(name, proposed, lab)
        save = command(f"save {proposed}", lab)
        self.args = (
            printable(
                tr(
                    "Names that begin with {reserved!r} are reserved for the workshop's own saves. You can use "
                    "this one: {save}",
                    reserved=reserved,
                    save=save,
                )
            ),
        )


class SaveExists(UsageProblem):
    """The name is taken. ``way_on`` is the sentence that says what to do."""

    def __init__(self, name: str, way_on: str) -> None:
        self.name = name
        super().__init__(tr("There is a save {name!r} already. {way_on}", name=name, way_on=way_on))


class BadArchive(LabError):
    """The file is not a save."""

    def __init__(self, path: object, why: str) -> None:
        super().__init__(tr("{path} can't be imported: {why}. Nothing was changed.", path=path, why=why))
