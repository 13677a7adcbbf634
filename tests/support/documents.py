"""Helpers to check the ``--json`` output of commands."""

from __future__ import annotations

import json

import click
import msgspec

from labhelpers.cli.main import COMMANDS, workshop


def _takes_json(command: str) -> bool:
    subcommand = workshop.get_command(click.Context(workshop), command)
    return subcommand is not None and "as_json" in {parameter.name for parameter in subcommand.params}


WITH_JSON = tuple(name for name in COMMANDS if _takes_json(name))
"""The commands that have the option."""


def read_document[Document](printed: str, shape: type[Document]) -> Document:
    """Parse the single printed document, which must have exactly the fields that ``shape`` documents."""
    document: Document = json.loads(printed)
    assert msgspec.convert(document, shape) == document, "it has fields that are not documented"
    return document
