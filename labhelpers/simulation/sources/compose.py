"""Reads the members of a cluster from a Docker Compose file, with their variables and the files that they mount.

https://docs.docker.com/reference/compose-file/services/
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.simulation.allowlist import section
from labhelpers.simulation.model import RestartPolicy
from labhelpers.simulation.sources import member_files
from labhelpers.simulation.sources.deployment import (
    NAME,
    SPILO_SETTINGS,
    Caveat,
    ConfiguredMember,
    Deployment,
    configured_member,
    member_count,
    one_cluster,
)
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml, read_text
from labhelpers.simulation.sources.keys import KeyReport
from labhelpers.simulation.sources.member_files import Fragment

_MEMBER_VARIABLES = ("PATRONI_NAME", "PATRONI_CONFIGURATION", "SPILO_CONFIGURATION")
_SPILO_DCS = ("zookeeper", "exhibitor", "consul", "etcd3", "etcd")
"""Spilo takes the first of these for which it has a variable."""
_INTERPOLATION = re.compile(r"\$\$|\$(\w+)|\$\{(\w+)(?::?-([^}]*)|:?\?[^}]*)?\}")
_RESTART: Mapping[str, RestartPolicy] = {"always": "always", "unless-stopped": "always", "on-failure": "on-failure"}


def is_compose_file(document: object) -> bool:
    """Return whether a document is a Compose file.

    Args:
        document: A parsed YAML document of any shape.
    """
    services = section(document, "services")
    return any(key in section(services, name) for name in services for key in ("image", "build", "environment"))


def read_compose_file(document: Mapping[Any, Any], path: Path, image_files: Sequence[Fragment]) -> Deployment:
    """Return the cluster that a Compose file defines.

    Args:
        document: The parsed file.
        path: Its path, from which ``.env``, ``env_file`` and mounted files are found.
        image_files: The members' files that the user gave beside it, for services that mount none.

    Raises:
        UsageError: No service runs Patroni, a member's file is missing or unused, or the members are not one cluster.
    """
    dotenv = path.with_name(".env")
    document = _interpolated(
        document,
        member_files.parse_variables(read_text(dotenv)) if dotenv.is_file() else {},
    )
    services = {str(name): section(document, "services", name) for name in document["services"]}
    members: list[ConfiguredMember] = []
    reports: list[KeyReport] = []
    policies: set[RestartPolicy | None] = set()
    member_services, without_file, unused_files = {}, [], list(image_files)
    for name, service in services.items():
        source = f"{path} ({name})"
        base, variables = _mounted_file(service, document, path.parent), _variables(service, path.parent)
        is_spilo = _runs_spilo(service, variables) and not _runs_file(name, service, base)
        if not (is_spilo or any(key in variables for key in _MEMBER_VARIABLES) or _runs_file(name, service, base)):
            continue
        member_services[name] = service
        policies.add("always" if is_spilo else _restart_policy(service))  # in Spilo, runit restarts a killed Patroni
        reports += _missing_env_files(service, path.parent, source)
        slots = _slots(service, source)
        for slot in slots:
            host = str(service.get("hostname") or name) if len(slots) == 1 else f"{name}-{slot}"
            own_variables = {key: value.replace("{{.Task.Slot}}", str(slot)) for key, value in variables.items()}
            if is_spilo:
                own_file: Fragment | None = _spilo_file(own_variables, source)
                own_variables.pop("PATRONI_CONFIGURATION", None)
            else:
                own_file = base or file_for(own_variables.get("PATRONI_NAME", host), image_files, source)
            unused_files = [file for file in unused_files if file is not own_file]
            if own_file is None and "PATRONI_CONFIGURATION" not in own_variables:
                without_file.append(name)
            fragment = member_files.with_variables(own_file, own_variables, source)
            member = configured_member({"name": host, **fragment.config}, source)
            members.append(replace(member, hosts=member.hosts | {name}))
            reports += fragment.keys
    if not members:
        reason = tr(
            "no service of this Compose file has PATRONI_NAME or mounts a Patroni configuration. Give the members' "
            "own files instead."
        )
        raise UnusableSourceError(path, reason)
    if unused_files:
        reason = tr("no service of {path} reads it. Give either this file or the Compose file.", path=path)
        raise UnusableSourceError(unused_files[0].source, reason)
    if not any(member.dcs for member in members) and without_file:
        reason = tr(
            "the configuration of {services} is inside the image. Give that file too, after {path}.",
            services=", ".join(dict.fromkeys(without_file)),
            path=path,
        )
        raise UnusableSourceError(path, reason)
    others = {name: service for name, service in services.items() if name not in member_services}
    return Deployment(
        one_cluster(members),
        keys=tuple(reports),
        caveats=(_image_caveat(without_file),) if without_file else (),
        lists_all_members=len(members) > 1,  # a file with one member is often deployed on each of several hosts
        dcs_servers=_dcs_servers(others, members, str(path)),
        platform="containers",
        has_watchdog_device=all("watchdog" in str(service.get("devices")) for service in member_services.values()),
        restart=policies.pop() if len(policies) == 1 else None,
        has_haproxy=any("haproxy" in f"{name} {service.get('image')}" for name, service in others.items()),
    )


def _image_caveat(services: Sequence[str]) -> Caveat:
    text = tr(
        "Only the variables of {services} were read. If the image contains a patroni.yml, give that file too: its "
        "settings are missing here.",
        services=", ".join(sorted(set(services))),
    )
    return Caveat("file-in-image", text, is_blocking=True)


def file_for(name: str, candidates: Sequence[Fragment], source: str) -> Fragment | None:
    """Return the file to which a member's variables apply: the only one, or the one with the member's name.

    Args:
        name: The member's name.
        candidates: The members' files that the user gave.
        source: The file that defines the variables, for the error message.

    Returns:
        The file, or None if there are no candidates.

    Raises:
        UnusableSourceError: There are several files, and none has that name.
    """
    if len(candidates) <= 1:
        return candidates[0] if candidates else None
    for candidate in candidates:
        if candidate.name == name:
            return candidate
    raise UnusableSourceError(source, tr("none of the members' files has its name. Give the members' files alone."))


def _interpolated(value: Any, variables: Mapping[str, str]) -> Any:
    """Replace ``${NAME}`` by its value in ``.env`` or by its default. Any other stays, and counts as a placeholder."""

    def substitute(match: re.Match[str]) -> str:
        default = "$" if match[0] == "$$" else match[0] if match[3] is None else match[3]
        return variables.get(match[1] or match[2]) or default

    if isinstance(value, Mapping):
        return {key: _interpolated(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [_interpolated(item, variables) for item in value]
    return _INTERPOLATION.sub(substitute, value) if isinstance(value, str) else value


def _entries(service: Mapping[Any, Any], key: str) -> list[Any]:
    value = service.get(key) or []
    return value if isinstance(value, list) else [value]


def _env_files(service: Mapping[Any, Any], directory: Path) -> list[Path]:
    return [directory / str(section(entry).get("path", entry)) for entry in _entries(service, "env_file")]


def _missing_env_files(service: Mapping[Any, Any], directory: Path, source: str) -> Iterator[KeyReport]:
    if not all(path.is_file() for path in _env_files(service, directory)):
        yield KeyReport(source, "env_file", "not-simulated", tr("The file is missing, so its variables were not read."))


def _variables(service: Mapping[Any, Any], directory: Path) -> dict[str, str]:
    variables: dict[str, str] = {}
    for path in filter(Path.is_file, _env_files(service, directory)):
        variables |= member_files.parse_variables(read_text(path))
    environment = section(service, "environment") or {
        name: value if equals else None
        for name, equals, value in (str(entry).partition("=") for entry in _entries(service, "environment"))
    }
    # A variable without a value takes that of the shell in which Compose runs.
    return variables | {str(name): f"${name}" if value is None else str(value) for name, value in environment.items()}


def _mounted_file(service: Mapping[Any, Any], document: Mapping[Any, Any], directory: Path) -> Fragment | None:
    """Return the Patroni configuration among a service's bind mounts, configs and secrets."""
    mounts = [str(section(entry).get("source", entry)).partition(":")[0] for entry in _entries(service, "volumes")]
    mounts = [mount for mount in mounts if mount.startswith(".")]  # an absolute path is on another machine
    for kind in ("configs", "secrets"):
        names = (str(section(entry).get("source", entry)) for entry in _entries(service, kind))
        mounts += [str(file) for name in names if (file := section(document, kind, name).get("file"))]
    fragments = []
    for mount in mounts:
        path = directory / mount
        paths = member_files.fragment_paths(path) if path.is_dir() and "patroni" in mount.lower() else [path]
        fragments += [fragment for path in paths if (fragment := _member_file(path))]
    if len({fragment.name for fragment in fragments} - {""}) > 1:
        return None  # all members' files are mounted, and only the command chooses one
    return member_files.merged(fragments) if fragments else None


def _member_file(path: Path) -> Fragment | None:
    if not path.is_file() or not {".yml", ".yaml"} & set(path.suffixes):
        return None
    text = read_text(path)
    if not re.search(r"^(scope|restapi|bootstrap|postgresql|watchdog|tags|etcd3?|consul):", text, re.MULTILINE):
        return None  # another program's file, whose errors do not matter
    documents = parse_yaml(text, str(path))
    if len(documents) != 1 or member_files.document_kind(documents[0]) is None:
        return None
    return member_files.fragment_of(documents[0], str(path), text)


def _runs_file(name: str, service: Mapping[Any, Any], mounted_file: Fragment | None) -> bool:
    """Return whether a service runs Patroni with a mounted file, and does not just use it for ``patronictl``."""
    command = f"{name} {service.get('entrypoint')} {service.get('command')}"
    sections = set(mounted_file.config) if mounted_file else set()
    return bool(sections & {"postgresql", "bootstrap"}) and "patronictl" not in command


def _runs_spilo(service: Mapping[Any, Any], variables: Mapping[str, str]) -> bool:
    """Return whether Spilo configures a service. With a command of its own, the image may run only etcd."""
    has_own_command = "command" in service or "entrypoint" in service
    has_image = "spilo" in str(service.get("image")) and ("SCOPE" in variables or not has_own_command)
    return has_image or "SPILO_CONFIGURATION" in variables


def _spilo_file(variables: Mapping[str, str], source: str) -> Fragment:
    """Return the file that Spilo writes from its defaults and variables (``configure_spilo.py``)."""
    if any(value and re.fullmatch("STANDBY_(HOST|WAL.*_(PREFIX|BUCKET))", name) for name, value in variables.items()):
        raise UnusableSourceError(source, tr("it is a standby cluster, which is not simulated."))
    fragments = [Fragment(source, {"scope": variables.get("SCOPE"), "bootstrap": {"dcs": SPILO_SETTINGS}})]
    for dcs in _SPILO_DCS:
        prefix = f"{dcs.upper()}_"
        values: dict[str, Any] = {
            name.removeprefix(prefix).lower(): value for name, value in variables.items() if name.startswith(prefix)
        }
        if "hosts" in values:  # a YAML list, with or without brackets
            values["hosts"] = re.findall(r"""[^-\s,'"\[\]][^\s,'"\[\]]*""", values["hosts"])
        if values:
            fragments.append(member_files.fragment_of({dcs: values}, source))
            break
    if text := variables.get("SPILO_CONFIGURATION") or variables.get("PATRONI_CONFIGURATION"):
        fragments.append(member_files.embedded_fragment(text, source))
    return member_files.merged(fragments)


def _slots(service: Mapping[Any, Any], source: str) -> range:
    """Return the numbers of a service's containers."""
    return range(
        1, member_count(section(service, "deploy").get("replicas", service.get("scale", 1)), source, "replicas") + 1
    )


def _restart_policy(service: Mapping[Any, Any]) -> RestartPolicy | None:
    if "restart" not in service and "deploy" in service:
        return None  # Swarm restarts by default, and Compose does not
    return _RESTART.get(str(service.get("restart")).partition(":")[0], "no")


def _dcs_servers(
    services: Mapping[str, Mapping[Any, Any]], members: Sequence[ConfiguredMember], source: str
) -> tuple[str, ...]:
    """Return the containers of the DCS: those with the image of a service to which the members connect."""
    hosts = {host for member in members if member.dcs for host, _ in member.dcs.endpoints}
    products = ("etcd", "consul", "zoo")
    candidates = {
        name: service
        for name, service in services.items()
        if NAME.fullmatch(name) and any(product in f"{name} {service.get('image')}" for product in products)
    }
    images = {
        str(service.get("image"))
        for name, service in candidates.items()
        if hosts & {name, str(service.get("hostname")), str(service.get("container_name"))}
    }
    servers: list[str] = []
    for name, service in candidates.items():
        if str(service.get("image")) in images and not re.search("agent|client|init|setup", name):
            slots = _slots(service, source)
            servers += [name] if len(slots) == 1 else [f"{name}-{slot}" for slot in slots]
    return tuple(servers)
