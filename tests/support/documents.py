"""What commands print with ``--json``."""

from __future__ import annotations

import json
from typing import TypeVar

import click
import msgspec

from labhelpers.cli.main import COMMANDS, workshop

Document = TypeVar("Document")


def _takes_json(command: str) -> bool:
    found = workshop.get_command(click.Context(workshop), command)
    return found is not None and "as_json" in {each.name for each in found.params}


WITH_JSON = tuple(name for name in COMMANDS if _takes_json(name))
"""The commands that have the option."""


def read_document(printed: str, shape: type[Document]) -> Document:
    """The one document that was printed. It has the fields that ``shape`` documents, and no other."""
    document: Document = json.loads(printed)
    assert msgspec.convert(document, shape) == document, "it has fields that are not documented"
    return document
