"""Detects the format of each configuration source that a user gives, and combines them into one deployment."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Literal

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni import settings
from labhelpers.common.patroni.allowlist import section
from labhelpers.simulation.sources import keys, member_files
from labhelpers.simulation.sources.conflicts import api_passwords_agree, conflicts
from labhelpers.simulation.sources.containers import refuse_container_file
from labhelpers.simulation.sources.deployment import (
    PERSONAL_KEYS,
    Caveat,
    Deployment,
    configured_member,
    dynamic_settings,
    one_cluster,
)
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml, read_text
from labhelpers.simulation.sources.hba import login_settings
from labhelpers.simulation.sources.keys import KeyReport
from labhelpers.simulation.sources.member_files import Fragment
from labhelpers.simulation.sources.rest_api import TlsFiles, is_url, read_rest_api

_ANSIBLE_PREFIXES = ("ansible_", "patroni_", "postgresql_", "postgres_", "etcd_")
_FIRST_HBA = "bootstrap.pg_hba"
_HELM_KEYS = ("replicaCount", "nameOverride", "fullnameOverride", "image", "persistence", "persistentVolume", "rbac")


@dataclass(slots=True)
class _Sources:
    """The user's sources, sorted by kind."""

    fragments: list[Fragment] = field(default_factory=list)
    dynamic: list[Fragment] = field(default_factory=list)
    environments: list[tuple[str, Mapping[str, str]]] = field(default_factory=list)
    caveats: list[Caveat] = field(default_factory=list)
    read_as: Literal["member", "dynamic"] | None = None

    def kind_of_ambiguous(self, source: str) -> Literal["member", "dynamic"]:
        if self.read_as is None:
            reason = tr(
                "this may be a member's file or the output of patronictl show-config, and Patroni ignores different "
                "keys in each. Add --read-as member or --read-as dynamic."
            )
            raise UnusableSourceError(source, reason)
        return self.read_as


def read_sources(names: Sequence[str], tls: TlsFiles, read_as: Literal["member", "dynamic"] | None) -> Deployment:
    """Read everything that the user's sources say about one cluster. Their order only sets ``given_order``.

    Args:
        names: Paths of members' files, directories of fragments, environment files, or the output of
            ``patronictl show-config``; and the URL of one member's REST API.
        read_as: The kind of a document that may be either a member's file or a dynamic configuration.

    Raises:
        UsageError: A source is of no supported kind, ambiguous or a template, or the sources are not one cluster.
        LabError: The REST API does not respond.
    """
    urls = list(filter(is_url, names))
    paths = {Path(name) for name in names if name not in urls}
    if len(urls) > 1:
        raise UsageError(tr("Give the URL of one member only: its REST API lists the others."))
    if not paths:
        return read_rest_api(urls[0], tls)
    sources = _Sources(read_as=read_as)
    for path in sorted(paths, key=lambda path: (path.name, str(path))):
        if path.is_dir():
            _add_directory(sources, path)
        else:
            _add_file(sources, path)
    deployment = _combine(sources, [str(Path(name)) for name in names])
    if urls:
        if sources.dynamic:
            reason = tr(
                "this looks like a dynamic configuration, which the REST API already gives. Use --against to compare "
                "the two, or --read-as member if it is a member's file."
            )
            raise UnusableSourceError(sources.dynamic[0].source, reason)
        deployment = _with_running_cluster(deployment, read_rest_api(urls[0], tls))
    return replace(deployment, keys=tuple(dict.fromkeys(_without_unused_dcs(deployment))))


def _with_running_cluster(configured: Deployment, running: Deployment) -> Deployment:
    """Add the members' files to what the REST API shows. A file without a name is that of every member."""
    files = {member.name: member for member in configured.members}
    names = [member.name for member in running.members]
    if set(files) - {"", *names} or len({configured.scope, running.scope} - {""}) > 1:
        raise UsageError(
            tr(
                "The files have another scope than the cluster at the URL, or name a member that it does not list. "
                "Its members are: {members}.",
                members=", ".join(names),
            )
        )
    members = []
    for member in running.members:
        file = files.get(member.name) or configured.members[0]
        common = {key: value for key, value in file.settings.items() if key not in PERSONAL_KEYS}
        members.append(
            replace(
                file,
                name=member.name,
                settings=common | dict(member.settings),
                site=member.site or (file.site if member.name in files else ""),
                hosts=member.hosts | (file.hosts if member.name in files else frozenset()),
                unusable_addresses=member.unusable_addresses,
                has_file=file.name in (member.name, ""),
            )
        )
    return replace(
        configured,
        members=tuple(members),
        settings=running.settings,
        login=running.login,
        # The REST API shows whether the replicas stream, whatever became of the first pg_hba.conf.
        keys=(*_superseded(configured.keys, keys.DYNAMIC, _FIRST_HBA), *running.keys),
        caveats=(*running.caveats, *configured.caveats),
        lists_all_members=True,
        leader=running.leader,
        patroni_version=running.patroni_version,
    )


def _add_directory(sources: _Sources, directory: Path) -> None:
    paths = member_files.fragment_paths(directory)
    if not paths:
        raise UnusableSourceError(directory, tr("this directory has no .yml or .yaml file."))
    contents = _Sources()
    for path in paths:
        _add_file(contents, path, in_directory=True)
    if contents.environments:
        raise UnusableSourceError(
            directory, tr("not all files in it are parts of a patroni.yml. Name the files to read.")
        )
    if len({fragment.name for fragment in contents.fragments} - {""}) > 1:
        text = tr(
            "The files in {directory} have different names, so each is taken as one member. Patroni itself would "
            "merge them into one.",
            directory=directory,
        )
        sources.caveats.append(Caveat("directory-of-members", text))
        for path in paths:
            _add_file(sources, path)
    else:
        sources.fragments.append(replace(member_files.merged(contents.fragments), source=str(directory)))


def _add_file(sources: _Sources, path: Path, in_directory: bool = False) -> None:
    source, text = str(path), read_text(path)
    if _is_script(text, source):
        raise UnusableSourceError(
            path, tr("this is a script. Give the configuration or the variables that it produces.")
        )
    refuse_container_file(text, source)
    if text.endswith("\0") or re.search(r"^(export +)?PATRONI_\w+=", text, re.MULTILINE):
        sources.environments.append((source, member_files.parse_variables(text)))
        return
    documents = parse_yaml(text, source)
    if len(documents) > 1:
        raise UnusableSourceError(path, tr("it has several YAML documents, and Patroni reads files with one."))
    document = documents[0] if documents else None
    kind = member_files.document_kind(document)
    if (reason := _why_tool_input(document)) and not (kind and {"restapi", "ttl"} & set(section(document))):
        raise UnusableSourceError(path, reason)
    if document is None or (kind is None and not (in_directory and isinstance(document, Mapping))):
        raise UnusableSourceError(path, _why_foreign())
    if in_directory or (sources.kind_of_ambiguous(source) if kind == "either" else kind) == "member":
        sources.fragments.append(member_files.fragment_of(document, source, text))
    else:
        reports = (
            *keys.account_dynamic(document, source),
            *member_files.overwritten_keys(text, source),
        )
        sources.dynamic.append(Fragment(source, document, reports))


def _is_script(text: str, source: str) -> bool:
    """To Patroni, ``#!`` begins a comment. Pigsty's files and templates begin with ``#!/usr/bin/env patroni``."""
    if not text.startswith("#!") or re.match(r".*\bpatroni *$", text, re.MULTILINE):
        return False
    with suppress(UnusableSourceError):
        return not any(map(member_files.document_kind, parse_yaml(text, source)))
    return True


def _why_tool_input(document: object) -> str:
    """Return why a document is taken for Ansible variables or Helm values; empty if it is not."""
    for name, value in section(document).items():
        if str(name).startswith(_ANSIBLE_PREFIXES) or {"vars", "children"} & set(section(value)):
            kind = tr("Ansible variables")
        elif name in _HELM_KEYS:
            kind = tr("the values of a Helm chart")
        elif (isinstance(value, Mapping) and "patroni" in str(name).lower()) or section(value, "bootstrap", "dcs"):
            kind = tr("input for a Helm chart or an Ansible role")
        else:
            continue
        return tr(
            "this looks like {kind} ({key}), which Patroni does not read. Give the patroni.yml that is made from it, "
            "or the output of patronictl show-config.",
            kind=kind,
            key=keys.printable_key(name, value),
        )
    return ""


def _why_foreign() -> str:
    return tr(
        "there is no Patroni setting in it. Give a member's patroni.yml or directory, PATRONI_* variables, the "
        "output of patronictl show-config, or the address of a REST API."
    )


def _combine(sources: _Sources, names: Sequence[str]) -> Deployment:
    if len(sources.dynamic) > 1 or sources.fragments or sources.read_as == "member":
        # Beside another dynamic configuration, a document with nothing but a postgresql section is a fragment.
        for fragment in [fragment for fragment in sources.dynamic if set(fragment.config) == {"postgresql"}]:
            if len(sources.dynamic) > 1 or sources.kind_of_ambiguous(fragment.source) == "member":
                sources.dynamic.remove(fragment)
                sources.fragments.append(member_files.fragment_of(fragment.config, fragment.source))
        sources.fragments.sort(key=lambda fragment: (Path(fragment.source).name, fragment.source))
    if len(sources.dynamic) > 1:
        raise UsageError(
            tr(
                "A cluster has only one dynamic configuration, but each of these files is one: {files}. To compare "
                "two, use --against.",
                files=", ".join(fragment.source for fragment in sources.dynamic),
            )
        )
    _pair_by_file_name(sources)
    fragments = _with_environments(_member_files(sources), sources.environments)
    if not sources.dynamic and not any(_has_setting(fragment) for fragment in fragments):
        raise UnusableSourceError(fragments[0].source, _why_foreign())
    files = [(configured_member(fragment.config, fragment.source), fragment.config) for fragment in fragments]
    reports = tuple(report for fragment in fragments for report in fragment.keys)
    deployment = Deployment(
        one_cluster([member for member, _ in files]),
        keys=_superseded(reports, _FIRST_HBA) if all(_manages_hba(one, sources) for one in fragments) else reports,
        caveats=(*sources.caveats, *conflicts(files)),
        api_passwords_agree=api_passwords_agree([fragment.config for fragment in fragments]),
        given_order=tuple(fragment.name for fragment in sorted(fragments, key=partial(_positions, names))),
    )
    return _with_dynamic(deployment, sources.dynamic[0]) if sources.dynamic else deployment


def _positions(names: Sequence[str], member: Fragment) -> list[int]:
    """Return where a member's sources stand among all that the user has named."""
    return [position for position, name in enumerate(names) if f", {name}, " in f", {member.source}, "]


def _manages_hba(member: Fragment, sources: _Sources) -> bool:
    """Return whether a member has ``postgresql.pg_hba``, with which Patroni replaces the whole ``pg_hba.conf``."""
    dynamic = sources.dynamic[0].config if sources.dynamic else section(member.config, "bootstrap", "dcs")
    return any(section(config, "postgresql").get("pg_hba") for config in (member.config, dynamic))


def _pair_by_file_name(sources: _Sources) -> None:
    """Apply ``db1.env`` to ``db1.yml`` alone, and so on, if there are several such pairs. Either may have the name."""
    positions = {fragment.source.rsplit(".", 1)[0]: index for index, fragment in enumerate(sources.fragments)}
    paired = [item for item in sources.environments if item[0].removesuffix(".env") in positions]
    for source, variables in paired if len(paired) > 1 else ():
        index = positions[source.removesuffix(".env")]
        sources.fragments[index] = member_files.with_variables(sources.fragments[index], variables, source)
        sources.environments.remove((source, variables))


def _has_setting(fragment: Fragment) -> bool:
    return any(report.status != "ignored" and report.path != "name" for report in fragment.keys)


def _member_files(sources: _Sources) -> list[Fragment]:
    """Merge the fragments of each member in the order of their file names. One without a name belongs to all."""
    names = sorted({fragment.name for fragment in sources.fragments} - {""}) or [""]
    files = []
    for name in names if sources.fragments else ():
        parts = [fragment for fragment in sources.fragments if fragment.name in (name, "")]
        files.append(member_files.merged(parts))
        if len({str(section(part.config, "restapi").get("connect_address") or "") for part in parts} - {""}) > 1:
            reason = tr("these files have different addresses, but not different names. Give each member its own name.")
            raise UnusableSourceError(files[-1].source, reason)
        whole_files = [part.config for part in parts if "scope" in part.config]
        if any(config != whole_files[0] for config in whole_files):
            text = tr(
                "These files differ, but are taken as one member: {files}. Give each member its own name or, if "
                "Patroni merges them, give their directory.",
                files=files[-1].source,
            )
            sources.caveats.append(Caveat("files-conflict", text))
        elif len(parts) > 1:
            text = tr("Merged into one member's configuration, in this order: {files}.", files=files[-1].source)
            sources.caveats.append(Caveat("merged-fragments", text))
    return files


def _with_environments(
    files: Sequence[Fragment], environments: Sequence[tuple[str, Mapping[str, str]]]
) -> list[Fragment]:
    """Apply environment files. One that names a member stands for that member, and any other applies to all."""
    if not environments:
        return list(files)
    named = [item for item in environments if {"PATRONI_NAME", "PATRONI_CONFIGURATION"} & set(item[1])]
    common = {name: value for item in environments if item not in named for name, value in item[1].items()}
    pairs = [(_file_for(own.get("PATRONI_NAME", ""), files, source), own, source) for source, own in named]
    unused_files = [base for base in files if not any(base is pair[0] for pair in pairs)]
    pairs += [(base, {}, environments[0][0]) for base in unused_files]
    return [
        member_files.with_variables(base, {**common, **own}, source)
        for base, own, source in pairs or [(None, {}, environments[0][0])]
    ]


def _file_for(name: str, files: Sequence[Fragment], source: str) -> Fragment | None:
    """Return the file to which a member's variables apply: the only one, or the one with the member's name."""
    file = next((file for file in files if file.name == name or len(files) == 1), None)
    if files and file is None:
        raise UnusableSourceError(source, tr("none of the members' files has its name. Give the members' files alone."))
    return file


def _with_dynamic(deployment: Deployment, dynamic: Fragment) -> Deployment:
    """Let the current dynamic configuration replace ``bootstrap.dcs``."""
    reports = (*_superseded(deployment.keys, keys.DYNAMIC), *dynamic.keys)
    settings = dynamic_settings(dynamic.config, dynamic.source)
    return replace(deployment, settings=settings, login=login_settings(dynamic.config, is_dynamic=True), keys=reports)


def _superseded(reports: Sequence[KeyReport], *prefixes: str) -> tuple[KeyReport, ...]:
    """Return the reports, given that something else has replaced the keys with these prefixes."""
    return tuple(keys.irrelevant(report) if report.path.startswith(prefixes) else report for report in reports)


def _without_unused_dcs(deployment: Deployment) -> Iterator[KeyReport]:
    """Yield the reports, with the keys of every DCS section but the one that Patroni chooses marked as ignored."""
    dcs = deployment.dcs
    for report in deployment.keys:
        name = report.path.partition(".")[0]
        is_kept = report.status == "ignored" or report.path == "zookeeper.exhibitor"
        if dcs and name != dcs.section and name in settings.dcs_sections() and not is_kept:
            yield replace(
                report, status="ignored", reason=tr("Patroni uses the {section} section", section=dcs.section)
            )
        else:
            yield report
