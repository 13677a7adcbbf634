"""Passes variables to ``ansible-playbook``, and reads its events, for a lab's playbooks and for those of a class."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

JSON_LINES = {
    "ANSIBLE_STDOUT_CALLBACK": "json_lines",
    "ANSIBLE_CALLBACK_PLUGINS": str(Path(__file__).with_name("callback_plugins")),
    "ANSIBLE_NOCOLOR": "1",
    "PYTHONUNBUFFERED": "1",
}
"""The environment in which Ansible prints each event as it happens, for ``event_in``."""


def event_in(line: str) -> dict[str, Any] | None:
    """Decode a line of Ansible's output; None if it is one of Ansible's own, such as a warning."""
    return json.loads(line) if line.startswith('{"event":') else None


def extra_variables(variables: Mapping[str, Any]) -> list[str]:
    """Return the options that set variables. No string in them is a template: ``{{ 7*7 }}`` stays as it is."""
    return ["-e", json.dumps(_as_text(variables))]


def _as_text(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _as_text(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_as_text(item) for item in value]
    return {"__ansible_unsafe": value} if isinstance(value, str) else value
