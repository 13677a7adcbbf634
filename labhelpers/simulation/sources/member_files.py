"""Recognises Patroni configuration files, and merges a member's files and ``PATRONI_*`` variables as Patroni does."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from labhelpers.common.i18n import tr
from labhelpers.common.patroni import settings
from labhelpers.common.patroni.allowlist import section
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml, refuse_placeholders, repeated_keys
from labhelpers.simulation.sources.keys import (
    DYNAMIC,
    KeyReport,
    account_local,
    has_known_key,
    printable_key,
    similar,
    top_level_keys,
)

_ASSIGNMENT = re.compile(r"""^[ \t]*(?:export +)?([A-Za-z_]\w*)=(?:"([^"]*)"|'([^']*)'|(.*?))(?: +#.*)?[ \t]*$""", re.M)
WHOLE_CONFIGURATION = "PATRONI_CONFIGURATION"


@dataclass(frozen=True, slots=True)
class Fragment:
    """A member's local configuration, or a part of it. It still contains the user's secrets.

    Attributes:
        source: Its file.
        config: Its contents.
        keys: A report on each of its keys.
    """

    source: str
    config: Mapping[Any, Any] = field(repr=False)
    keys: tuple[KeyReport, ...] = ()

    @property
    def name(self) -> str:
        """The member's name, or an empty string if this part has none."""
        return str(self.config.get("name") or section(self.config, "postgresql").get("name") or "")


def document_kind(document: object) -> Literal["member", "dynamic", "either"] | None:
    """Return whether a document is a member's file, a dynamic configuration or has keys of both; None if of neither.

    A document is Patroni's if Patroni knows at least half of its top-level keys, and a key in one of its sections.
    """
    if not isinstance(document, Mapping) or not document:
        return None
    local_keys, dynamic_keys = top_level_keys(dynamic=False), top_level_keys(dynamic=True)
    if 2 * sum(bool(similar(name, local_keys | dynamic_keys)) for name in document) < len(document):
        return None
    if any(name in document for name in ("name", "scope", "restapi", "bootstrap", *settings.dcs_sections())):
        has_setting = any(has_known_key(section(document, name), name) for name in local_keys)
        if (dynamic_keys - local_keys) & set(document):
            return "either"
        return "member" if has_setting or "scope" in document or set(document) <= local_keys else None
    if any(similar(name, dynamic_keys - local_keys) for name in document):
        return "dynamic"
    postgresql = section(document, "postgresql")
    if set(document) == {"postgresql"} and not any(name in postgresql for name in _ONLY_LOCAL):
        return "dynamic" if has_known_key(postgresql, f"{DYNAMIC}postgresql") else None
    return "member" if any(has_known_key(section(document, name), name) for name in local_keys) else None


_ONLY_LOCAL = ("listen", "connect_address", "proxy_address", "config_dir", "data_dir", "pgpass", "authentication")


def fragment_of(document: Mapping[Any, Any], source: str, text: str = "") -> Fragment:
    """Account for the keys of a member's file, or of a part of one.

    Args:
        text: The file's text, in which repeated keys are looked for.

    Raises:
        UnusableSourceError: See ``account_local``.
    """
    return Fragment(source, document, (*account_local(document, source), *overwritten_keys(text, source)))


def overwritten_keys(text: str, source: str) -> Iterator[KeyReport]:
    """Report the keys that have no effect because the same mapping repeats them."""
    for name, line in repeated_keys(text):
        reason = tr("line {line} is overwritten by a later key of the same name", line=line)
        yield KeyReport(source, printable_key(name, line), "ignored", reason)


def fragment_paths(directory: Path) -> list[Path]:
    """Return the files that Patroni reads from a directory, in its order (``Config._load_config_path``)."""
    return sorted(
        (path for path in directory.iterdir() if path.suffix in (".yml", ".yaml") and path.is_file()), key=str
    )


def merged(fragments: Sequence[Fragment]) -> Fragment:
    """Merge fragments with Patroni's own function.

    Args:
        fragments: The parts of one member's configuration. A later one takes precedence.
    """
    from patroni.utils import patch_config

    config: dict[Any, Any] = {}
    for fragment in fragments:
        patch_config(config, deepcopy(dict(fragment.config)))
    sources = ", ".join(dict.fromkeys(fragment.source for fragment in fragments))
    return Fragment(sources, config, tuple(report for fragment in fragments for report in fragment.keys))


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables of an environment file, or of the output of ``env`` or ``env -0``."""
    if "\0" in text:
        return {name: value for name, _, value in (entry.partition("=") for entry in text.split("\0"))}
    return {match[1]: match[2] or match[3] or match[4] or "" for match in _ASSIGNMENT.finditer(text)}


def with_variables(base: Fragment | None, variables: Mapping[str, str], source: str) -> Fragment:
    """Return the configuration that Patroni builds from a file and its environment.

    Variables take precedence over the file. ``PATRONI_CONFIGURATION`` counts only without a file, and then alone.

    Args:
        base: The member's file, or None if it has none.
        variables: The member's environment. Only names that begin with ``PATRONI_`` are looked at.

    Raises:
        UnusableSourceError: A variable cannot be parsed.
    """
    own_variables = {name: value for name, value in variables.items() if name.startswith("PATRONI_")}
    if base is None and (text := own_variables.pop(WHOLE_CONFIGURATION, "")):
        reason = tr("not read beside PATRONI_CONFIGURATION")
        unread = tuple(KeyReport(source, printable_key(name, ""), "ignored", reason) for name in own_variables)
        return merged([_embedded_fragment(text, source), Fragment(source, {}, unread)])
    try:
        config, unread_names = settings.environment_configuration(own_variables)
    except ValueError:
        raise UnusableSourceError(source, tr("a PATRONI_* variable has an invalid name or value.")) from None
    for name, value in own_variables.items():
        # Patroni parses a list as YAML, which would drop or garble a placeholder.
        if name.endswith("_HOSTS"):
            refuse_placeholders({name: value}, source)
    # Kubernetes defines PATRONI_SERVICE_HOST for a Service named patroni. Patroni parses it into an unused section.
    for name in [name for name in config if not similar(name, top_level_keys(dynamic=False))]:
        unread_names += [f"PATRONI_{name}_{key}".upper() for key in section(config.pop(name))]
    reason = tr("not one of Patroni's variables, although a start script may use it")
    unread = tuple(KeyReport(source, printable_key(name, ""), "ignored", reason) for name in unread_names)
    return merged([*([base] if base else []), fragment_of(config, source), Fragment(source, {}, unread)])


def _embedded_fragment(text: str, source: str) -> Fragment:
    """Parse a member's configuration that is the value of a variable."""
    documents = parse_yaml(text, source)
    if len(documents) != 1 or not isinstance(documents[0], Mapping):
        raise UnusableSourceError(source, tr("Patroni cannot load it. Check it with: patroni --validate-config"))
    return fragment_of(documents[0], source, text)
