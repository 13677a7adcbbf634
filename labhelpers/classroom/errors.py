"""What a trainer can cause or meet. One machine's trouble is no exception: it is in that machine's answer."""

from __future__ import annotations

from pathlib import Path

from labhelpers.support.errors import UsageProblem
from labhelpers.support.i18n import tr


class ClassFileProblem(UsageProblem):
    """The list of the class's machines can't be used."""

    def __init__(self, file: Path, why: str) -> None:
        self.file, self.why = file, why
        super().__init__(
            tr(
                "{file}: {why}. It is an Ansible inventory; docs/trainers.md has an example. Another file: "
                "--inventory FILE",
                file=file,
                why=why,
            )
        )
