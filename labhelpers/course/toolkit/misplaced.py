"""Explains a setting that has no effect because of where it is written. Patroni ignores it there without a message.

A path is dotted, such as ``postgresql.pg_hba``. Call these functions only once the setting is known to have no effect:
a stray copy of a setting that works is no reason to refuse a task.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.lab.lab import Lab


def misplacement(document: object, *paths: str, besides: str = "") -> str:
    """Return a clause on the first of these settings that is in another section, or whose section is no mapping.

    Args:
        *paths: Where the settings belong.
        besides: A section that has keys of the same names for another purpose.

    Returns:
        The clause; empty if the document has no such mistake.
    """
    for path in paths:
        *parents, key = path.split(".")
        for depth, name in enumerate(parents):
            value, parent = section(document, *parents[:depth]).get(name), ".".join(parents[: depth + 1])
            if isinstance(value, list):
                return tr(
                    "{section} is a list, but needs lines of the form name: value, without a dash", section=parent
                )
            if isinstance(value, str):
                return tr(
                    "{section} holds “{value}”, but needs lines of the form name: value",
                    section=parent,
                    value=quoted(value),
                )
        for found in _sections_with(document, key):
            if found != parents and not (besides and ".".join([*found, key]).startswith(besides)):
                return tr(
                    "{key} is {found}, but belongs {expected}", key=key, found=_place(found), expected=_place(parents)
                )
    return ""


def stored_in_vain(lab: Lab, *keys: str) -> str:
    """Return a clause on the first of these local settings that is in the dynamic configuration; otherwise ""."""
    config = lab.patroni.config()
    key = next((key for key in keys if list(_sections_with(config, key))), None)
    return tr("{key} is in the dynamic configuration, but belongs in each member's own file", key=key) if key else ""


def _sections_with(document: object, key: str) -> Iterator[list[str]]:
    if isinstance(document, Mapping):
        for name, value in document.items():
            if name == key and value is not None:
                yield []
            yield from ([str(name), *path] for path in _sections_with(value, key))


def _place(sections: list[str]) -> str:
    return tr("under {section}", section=quoted(".".join(sections))) if sections else tr("at the top level")
