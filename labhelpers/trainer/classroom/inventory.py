"""The class's machines and who uses them, from an Ansible inventory.

Ansible itself reads it, so every format, group and variable that it knows will do. Two variables are ours: ``trainee``
(a name) and ``language`` (``en`` or ``fr``).

>>> read_class(Path("class.yml")).seats[0].trainee
'Ada'
"""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import LANGUAGES, Language, language, tr
from labhelpers.lifecycle.provision import ansible_playbook

SSH_PORT = 22
READ_SECONDS = 60

STRICT = {
    "ANSIBLE_DUPLICATE_YAML_DICT_KEY": "error",  # otherwise the last of two equal names wins
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "True",
    "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "True",
    "ANSIBLE_NOCOLOR": "1",
    "ANSIBLE_FORCE_COLOR": "False",
    "ANSIBLE_LOAD_CALLBACK_PLUGINS": "False",  # the person's own would print something else than JSON
}

HOST_VARIABLES = ("ansible_host", "ansible_port", "ansible_ssh_private_key_file", "ansible_user", "language", "trainee")
"""The variables of a machine that a :class:`TraineeHost` is made of."""

TEMPLATE = re.compile(r"{[{%]")


@dataclass(frozen=True, slots=True)
class TraineeHost:
    """A trainee's machine. ``name`` is the host's in the inventory, ``trainee`` the person's (by default, ``name``).

    ``user`` is the account on the machine, and ``key`` the file with the private key for it; None: SSH's own
    configuration decides.
    """

    name: str
    trainee: str
    language: Language
    address: str
    user: str | None
    port: int
    key: str | None = None


@dataclass(frozen=True, slots=True)
class Classroom:
    """The seats of an inventory, in its order."""

    file: Path
    seats: tuple[TraineeHost, ...]

    @property
    def directory(self) -> Path:
        """Where the trainer's files of this class go: ``class/`` beside ``class.yml``."""
        return self.file.with_suffix("") if self.file.suffix else self.file.with_name(f"{self.file.name}.files")

    def chosen(self, names: Collection[str] = ()) -> tuple[TraineeHost, ...]:
        """The seats with these names, in the order of the inventory; all, if there is no name.

        Raises :class:`UsageError`.
        """
        known = [seat.name for seat in self.seats]
        for name in names:
            if name not in known:
                listed = ", ".join(known)
                raise UsageError(
                    tr(
                        "There is no machine {name!r} in this class. The machines are: {listed}.",
                        name=name,
                        listed=listed,
                    )
                    + did_you_mean(name, known)
                )
        return tuple(seat for seat in self.seats if not names or seat.name in names)


def read_class(file: Path) -> Classroom:
    """Read the inventory. Raises :class:`UsageError`, and :class:`HostError` if Ansible is missing."""
    if not file.is_file():
        raise _unusable(file, tr("there is no such file"))
    listing = json.loads(_ask(file, "ansible-inventory", "--list"))
    _fill_in_templates(file, listing["_meta"]["hostvars"])
    return Classroom(file.resolve(), hosts_in(listing, file))


def _ask(file: Path, program: str, *arguments: str) -> str:
    """What a program of Ansible's prints for this inventory. Raises :class:`UsageError` if it refuses it."""
    asked = subprocess.run(
        [str(Path(ansible_playbook()).with_name(program)), "-i", str(file.resolve()), *arguments],
        env={**os.environ, **STRICT}, capture_output=True, text=True, timeout=READ_SECONDS, check=False,
    )  # fmt: skip
    if asked.returncode:
        raise _unusable(file, _complaint(asked.stderr + asked.stdout))
    return asked.stdout


def _fill_in_templates(file: Path, variables: Mapping[str, dict[str, Any]]) -> None:
    """Replace templates, such as ``{{ inventory_hostname }}.example.org``, by their values.

    ``ansible-inventory`` lists them as they are written. To know their values takes another second, which an inventory
    without templates does not cost.
    """
    wanted = {
        host: {
            name: f"{{{{ hostvars[{host!r}].{name} }}}}"
            for name in HOST_VARIABLES
            if TEMPLATE.search(str(its.get(name)))
        }
        for host, its in variables.items()
    }
    if any(wanted.values()):
        said = _ask(file, "ansible", "localhost", "-m", "debug", "-a", json.dumps({"msg": wanted}))
        for host, values in json.loads(said.partition("=> ")[2])["msg"].items():
            variables[host].update(values)


def _complaint(said: str) -> str:
    """What Ansible found wrong, in one line, without its advice."""
    lines = [line.strip() for line in said.splitlines() if line.strip()]
    told = [line for line in lines if "Failed to parse" in line or line.startswith("[ERROR]")] or lines
    return (
        told[0].removeprefix("[ERROR]:").removeprefix("[WARNING]:").strip(" :.") if told else tr("Ansible refuses it")
    )


def hosts_in(listing: Mapping[str, Any], file: Path) -> tuple[TraineeHost, ...]:
    """The seats in the document of ``ansible-inventory --list``. Raises :class:`UsageError`."""
    variables: Mapping[str, Mapping[str, Any]] = listing["_meta"]["hostvars"]
    names = dict.fromkeys(name for group in listing.values() for name in group.get("hosts", ()))
    seats = tuple(_host(name, variables.get(name, {}), file) for name in names)
    if not seats:
        raise _unusable(file, tr("it names no machine"))
    places: dict[tuple[str, int], str] = {}
    for seat in seats:
        other = places.setdefault((seat.address, seat.port), seat.name)
        if other != seat.name:
            raise _unusable(
                file, tr("{first} and {second} are the same machine, {address}", first=other, second=seat.name,
                         address=seat.address)
            )  # fmt: skip
    return seats


def _host(name: str, variables: Mapping[str, Any], file: Path) -> TraineeHost:
    spoken = variables.get("language", language())
    if spoken not in LANGUAGES:
        raise _unusable(file, tr("{name}: the language {language!r} is neither en nor fr", name=name, language=spoken))
    port = variables.get("ansible_port", SSH_PORT)
    if not str(port).isdecimal():
        raise _unusable(file, tr("{name}: {port!r} is not a port", name=name, port=port))
    key = variables.get("ansible_ssh_private_key_file")
    return TraineeHost(
        name=name,
        trainee=str(variables.get("trainee", name)),
        language=spoken,
        address=str(variables.get("ansible_host", name)),
        user=variables.get("ansible_user"),
        port=int(port),
        key=None if key is None else os.path.expanduser(key),  # noqa: PTH111 (Ansible accepts what is no path of ours)
    )


def _unusable(file: Path, why: str) -> UsageError:
    return UsageError(
        tr(
            "{file}: {why}. It is an Ansible inventory; docs/trainers.md has an example. Another file: "
            "--inventory FILE",
            file=file,
            why=why,
        )
    )
