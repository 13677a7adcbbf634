"""Chooses the release of Patroni for a user's sources. That release then reads them, so nothing here imports one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.simulation.patroni_versions import MAIN_RELEASES, closest_release, version_key
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml, read_text
from labhelpers.simulation.sources.keys import ADDED_KEYS, DYNAMIC, is_newer
from labhelpers.simulation.sources.member_files import WHOLE_CONFIGURATION, fragment_paths, parse_variables
from labhelpers.simulation.sources.rest_api import RestApi, TlsFiles, is_url, reported_version


@dataclass(frozen=True, slots=True)
class PatroniChoice:
    """The release of Patroni to simulate.

    Attributes:
        release: Its number, such as ``4.0.7``.
        reason: What has decided.
        keys: For the reason ``keys``, those that an older release ignores, as in ``ADDED_KEYS``.
    """

    release: str
    reason: Literal["option", "rest-api", "keys", "default"]
    keys: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """A translated sentence with the release and the reason."""
        reasons = {
            "option": tr("as you asked"),
            "rest-api": tr("chosen by the version that the REST API reports"),
            "keys": tr("chosen by the keys in the configuration (--patroni)"),
            "default": tr("the version of Debian 13 (--patroni)"),
        }
        return f"Patroni {self.release}, {reasons[self.reason]}."

    def warnings(self) -> Iterator[str]:
        """Yield which older versions ignore the keys that have decided."""
        for release in sorted({ADDED_KEYS[path] for path in self.keys}, key=version_key):
            names = {path.removeprefix(DYNAMIC) for path in self.keys if ADDED_KEYS[path] == release}
            yield tr(
                "Before version {version}, Patroni ignores {keys}. If you run such a version, name it with --patroni.",
                version=release,
                keys=", ".join(sorted(names)),
            )


def choose_release(names: Sequence[str], tls: TlsFiles, requested: str | None) -> PatroniChoice:
    """Return the requested release, else the running cluster's, else the oldest main one that knows every key.

    Args:
        names: See ``read_sources``, which reports what is wrong with a file.

    Raises:
        LabError: The REST API does not respond.
    """
    if requested:
        return PatroniChoice(requested, "option")
    if url := next(filter(is_url, names), None):
        version = reported_version(RestApi(url, tls).get("/patroni"))
        if version_key(version):
            return PatroniChoice(closest_release(version), "rest-api")
    paths = [Path(name) for name in names if not is_url(name)]
    files = (file for path in paths for file in (fragment_paths(path) if path.is_dir() else [path]))
    keys = tuple(sorted({key for file in files for key in _added_keys(file)}))
    release = next(release for release in MAIN_RELEASES if not any(is_newer(key, release) for key in keys))
    return PatroniChoice(release, "keys" if keys else "default", keys)


def _added_keys(file: Path) -> Iterator[str]:
    """Yield those of ``ADDED_KEYS`` that a file has, as a member's keys, as dynamic settings or as variables."""
    with suppress(UnusableSourceError):
        text = read_text(file)
        variables = parse_variables(text)
        yield from (key for key in ADDED_KEYS if variables.get(f"PATRONI_{key.replace('.', '_').upper()}"))
        for document in parse_yaml(variables.get(WHOLE_CONFIGURATION, text), str(file)):
            for key in ADDED_KEYS:
                spellings = (path.split(".") for path in (key, key.removeprefix(DYNAMIC)))
                if any(name in section(document, *parents) for *parents, name in spellings):
                    yield key
