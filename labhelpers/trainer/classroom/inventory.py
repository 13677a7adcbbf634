"""Reads a class's machines and their trainees from an Ansible inventory.

Ansible itself reads the file, so every format, group and variable that it knows will do. These variables are the
workshop's own: ``trainee`` (a name), ``language`` (``en`` or ``fr``), ``private_address`` and ``private_port``.
A machine named ``gateway`` is no trainee's: it serves the links.

Examples:
    read_class(Path("class.yml")).hosts[0].trainee  # "Ada"
"""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from math import prod
from pathlib import Path
from string import ascii_letters
from typing import Any

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import LANGUAGES, Language, bytes_text, language, number, tr
from labhelpers.common.yaml_text import YamlMistakeError, load_documents, require_within_limits
from labhelpers.lifecycle.playbook import ansible_playbook

SSH_PORT = 22
GATEWAY = "gateway"
READ_TIMEOUT_SECONDS = 60
LARGEST_BYTES = 250_000
MOST_NAMES_IN_RANGES = 2000

STRICT = {
    "ANSIBLE_DUPLICATE_YAML_DICT_KEY": "error",  # otherwise the last of two equal names wins
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "True",
    "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "True",
    "ANSIBLE_NOCOLOR": "1",
    "ANSIBLE_FORCE_COLOR": "False",
    "ANSIBLE_LOAD_CALLBACK_PLUGINS": "False",  # the user's own plugins would not print JSON
    "ANSIBLE_VERBOSITY": "0",  # otherwise other lines precede the JSON
}

HOST_VARIABLES = (
    "ansible_host", "ansible_port", "ansible_ssh_private_key_file", "ansible_user",
    "ansible_ssh_host", "ansible_ssh_port", "ansible_private_key_file", "ansible_ssh_user",
    "language", "trainee", "private_address", "private_port",
)  # fmt: skip
"""The variables of a machine that a :class:`TraineeHost` is made of."""

YAML_SUFFIXES = (".yml", ".yaml", ".json")
"""Ansible reads a file with another suffix as INI."""

TEMPLATE = re.compile(r"{[{%]")
HOST_RANGE = re.compile(r"\[(\d*|[a-zA-Z]):(\d+|[a-zA-Z])(?::(\d+))?\]", re.ASCII)
"""The first value, the last and the step in ``vm-[01:20]`` or ``vm-[a:f:2]``."""


@dataclass(frozen=True, slots=True)
class TraineeHost:
    """A trainee's machine.

    Attributes:
        name: The host's name in the inventory.
        trainee: The person's name; by default, ``name``.
        language: The trainee's language.
        address: The host name or IP address that SSH connects to.
        user: The account on the machine; None to leave it to SSH's configuration.
        port: The SSH port.
        key: The file with the private key; None to leave it to SSH's configuration.
        private: The address and the SSH port at which the gateway reaches the machine; None for the same as above.
    """

    name: str
    trainee: str
    language: Language
    address: str
    user: str | None
    port: int
    key: str | None = None
    private: tuple[str, int] | None = None


@dataclass(frozen=True, slots=True)
class Classroom:
    """The machines of a class.

    Attributes:
        file: The path of the inventory.
        hosts: The trainees' machines, in the order of the inventory.
        gateway: The machine that serves the links; None if the inventory has none.
    """

    file: Path
    hosts: tuple[TraineeHost, ...]
    gateway: TraineeHost | None = None

    @property
    def directory(self) -> Path:
        """The directory for the trainer's files of this class: ``class/`` beside ``class.yml``."""
        return self.file.with_suffix("") if self.file.suffix else self.file.with_name(f"{self.file.name}.files")

    def chosen(self, names: Collection[str] = ()) -> tuple[TraineeHost, ...]:
        """Select machines by name.

        Args:
            names: The names in the inventory; empty for all machines.

        Returns:
            The machines, in the order of the inventory.

        Raises:
            UsageError: A name is not in the inventory.
        """
        host_names = [host.name for host in self.hosts]
        for name in names:
            if name not in host_names:
                listed = ", ".join(host_names)
                message = tr(
                    "There is no machine {name!r} in this class. The machines are: {listed}.", name=name, listed=listed
                )
                raise UsageError(message + did_you_mean(name, host_names))
        return tuple(host for host in self.hosts if not names or host.name in names)


def read_class(file: Path) -> Classroom:
    """Read an inventory.

    Args:
        file: The inventory, in any format that Ansible knows.

    Returns:
        The class, with at least one machine.

    Raises:
        UsageError: The file is missing or invalid, or exceeds a limit.
        HostError: Ansible is not installed.
    """
    if not file.is_file():
        raise _inventory_error(file, tr("there is no such file"))
    _check_text(file)
    listing = json.loads(_run_ansible(file, "ansible-inventory", "--list"))
    _fill_in_templates(file, listing["_meta"]["hostvars"])
    hosts = {host.name: host for host in hosts_in(listing, file)}
    gateway = hosts.pop(GATEWAY, None)
    return Classroom(file.resolve(), tuple(hosts.values()), gateway)


def _check_text(file: Path) -> None:
    """Refuse what Ansible would misread or report obscurely, and what would keep it busy for minutes."""
    if file.stat().st_size > LARGEST_BYTES:
        raise _inventory_error(file, tr("it is larger than {size}", size=bytes_text(LARGEST_BYTES)))
    try:
        text = file.read_text(encoding="utf-8")
        # Only Ansible knows these tags, and it reads INI under any name.
        if file.suffix in YAML_SUFFIXES and not re.search(r"(?m)!(vault|unsafe)|^\[[\w:-]+\]", text):
            load_documents(text)
        else:
            require_within_limits(text)
    except OSError as error:
        raise _inventory_error(file, tr("it can't be read ({reason})", reason=error.strerror)) from None
    except UnicodeDecodeError:
        raise _inventory_error(file, tr("save it as UTF-8, without a byte order mark")) from None
    except YamlMistakeError as mistake:
        raise _inventory_error(file, str(mistake)) from None
    is_yaml = re.search(r"(?m)^\s+\"?hosts\"?:", text)
    if is_yaml and file.suffix not in ("", *YAML_SUFFIXES):
        raise _inventory_error(file, tr("it is YAML, so its name must end in .yml"))
    if text.startswith("\N{BYTE ORDER MARK}") and not is_yaml:  # in INI, it becomes part of the first name
        raise _inventory_error(file, tr("save it as UTF-8, without a byte order mark"))
    words = re.sub(r"(?m)(^|\s)[#;].*", "", text).split()
    if (
        sum(prod(map(_range_size, ranges)) for ranges in map(HOST_RANGE.findall, words) if ranges)
        > MOST_NAMES_IN_RANGES
    ):
        raise _inventory_error(file, tr("its ranges have more than {limit} names", limit=number(MOST_NAMES_IN_RANGES)))


def _range_size(bounds: Sequence[str]) -> int:
    first, last, step = (ascii_letters.index(text) if text.isalpha() else int(text[:30] or 0) for text in bounds)
    return max(last - first, 0) // (step or 1) + 1


def _run_ansible(file: Path, program: str, *arguments: str) -> str:
    """Run an Ansible program on the inventory and return its output; raise ``UsageError`` if it fails."""
    argv = [str(Path(ansible_playbook()).with_name(program)), "-i", str(file.resolve()), *arguments]
    try:
        process = subprocess.run(
            argv, env=os.environ | STRICT, capture_output=True, text=True, timeout=READ_TIMEOUT_SECONDS
        )
    except subprocess.TimeoutExpired:
        reason = tr("Ansible has not read it within {limit} s", limit=READ_TIMEOUT_SECONDS)
        raise _inventory_error(file, reason) from None
    if process.returncode:
        raise _inventory_error(file, _first_error(process.stderr + process.stdout))
    return process.stdout


def _fill_in_templates(file: Path, variables: Mapping[str, dict[str, Any]]) -> None:
    """Replace templates, such as ``{{ inventory_hostname }}.example.org``, by their values.

    ``ansible-inventory`` lists them as they are written. Evaluating them takes another second, which is spent only
    if the inventory has templates.
    """
    templates = {
        host: {
            name: f"{{{{ hostvars[{host!r}].{name} }}}}"
            for name in HOST_VARIABLES
            if TEMPLATE.search(str(host_variables.get(name)))
        }
        for host, host_variables in variables.items()
    }
    if any(templates.values()):
        output = _run_ansible(file, "ansible", "localhost", "-m", "debug", "-a", json.dumps({"msg": templates}))
        for host, values in json.loads(output.partition("=> ")[2])["msg"].items():
            variables[host].update(values)


def _first_error(output: str) -> str:
    """Return Ansible's error in one line, without its advice."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    errors = [line for line in lines if "Failed to parse" in line or line.startswith("[ERROR]")] or lines
    if not errors:
        return tr("Ansible refuses it")
    return errors[0].removeprefix("[ERROR]:").removeprefix("[WARNING]:").strip(" :.")


def hosts_in(listing: Mapping[str, Any], file: Path) -> tuple[TraineeHost, ...]:
    """Extract the machines from Ansible's listing of an inventory.

    Args:
        listing: The output of ``ansible-inventory --list``, decoded.

    Returns:
        The machines, in the order of the inventory.

    Raises:
        UsageError: There is no trainee's machine, two have the same address and port, a group is named ``gateway``,
            or a variable is misspelt or invalid.
    """
    variables: Mapping[str, Mapping[str, Any]] = listing["_meta"]["hostvars"]
    names = dict.fromkeys(name for group in listing.values() for name in group.get("hosts", ()))
    hosts = tuple(_host(name, variables.get(name, {}), file) for name in names)
    if GATEWAY in listing:  # the playbooks would leave its machines out
        raise _inventory_error(file, tr("gateway must be the name of a machine, not of a group"))
    if names.keys() <= {GATEWAY}:
        raise _inventory_error(file, tr("it names no machine"))
    names_by_address: dict[tuple[str, int], str] = {}
    for host in hosts:
        other = names_by_address.setdefault((host.address, host.port), host.name)
        if other != host.name:
            reason = tr(
                "{first} and {second} are the same machine, {address}",
                first=other,
                second=host.name,
                address=host.address,
            )
            raise _inventory_error(file, reason)
    return hosts


def _check_variables(host: str, variables: Mapping[str, Any], file: Path) -> None:
    """Refuse the typing mistakes that Ansible takes for another variable, or for a part of the value."""
    for name, value in variables.items():
        meant = re.split(r"\W", name)[0].lower()  # such as Trainee, or trainee:Ada without a space
        if meant not in HOST_VARIABLES:
            continue
        if name != meant:
            reason = tr("{name}: {typed!r} is not read as the variable {meant}", name=host, typed=name, meant=meant)
        elif value in (None, ""):
            reason = tr("{name}: {variable} has no value", name=host, variable=name)
        elif name != "trainee" and re.search(r"\s[#;]", str(value)):
            reason = tr("{name}: the comment after {variable} needs a line of its own", name=host, variable=name)
        else:
            continue
        raise _inventory_error(file, reason)


def _host(name: str, variables: Mapping[str, Any], file: Path) -> TraineeHost:
    _check_variables(name, variables, file)

    def ssh(option: str, default: object = None) -> Any:
        """Return a setting of SSH. Of its two names, Ansible prefers the longer."""
        return variables.get(f"ansible_ssh_{option}", variables.get(f"ansible_{option}", default))

    host_language = variables.get("language", language())
    if host_language not in LANGUAGES:
        reason = tr("{name}: the language {language!r} is neither en nor fr", name=name, language=host_language)
        raise _inventory_error(file, reason)
    port, private_port = ssh("port", SSH_PORT), variables.get("private_port", SSH_PORT)
    for given in (port, private_port):
        if not str(given).isdecimal():
            raise _inventory_error(file, tr("{name}: {port!r} is not a port", name=name, port=given))
    key = ssh("private_key_file")
    return TraineeHost(
        name=name,
        trainee=str(variables.get("trainee", name)),
        language=host_language,
        address=str(ssh("host", name)),
        user=ssh("user"),
        port=int(port),
        key=None if key is None else os.path.expanduser(key),  # noqa: PTH111 (Ansible accepts what is no path of ours)
        private=(str(variables["private_address"]), int(private_port)) if "private_address" in variables else None,
    )


def _inventory_error(file: Path, reason: str) -> UsageError:
    message = tr(
        "{file}: {why}. It is an Ansible inventory; docs/machines.md has an example. Another file: --inventory FILE",
        file=file,
        why=reason,
    )
    return UsageError(message)
