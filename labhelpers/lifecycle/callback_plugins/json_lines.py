"""An Ansible callback plugin that prints each event of a playbook as one line of JSON, as soon as it happens.

``labhelpers.lifecycle.ansible_io`` reads the lines. Ansible's own callbacks print for people.
``ansible.posix.jsonl`` would do, but is not part of ansible-core.
"""

from __future__ import annotations

import json
from typing import Any

from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
name: json_lines
type: stdout
short_description: one line of JSON for each event
description: [For labhelpers.lifecycle.ansible_io.]
"""

RESULT_FIELDS = ("stdout", "stderr", "msg", "rc")


class CallbackModule(CallbackBase):
    """The ``json_lines`` callback, which Ansible finds by this class name."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "json_lines"

    def _print_event(self, event: str, host: Any, task: Any, result: Any = None) -> None:
        fields = {name: result[name] for name in RESULT_FIELDS if name in result} if result else {}
        line = {"event": event, "host": host.get_name(), "task": task.get_name(), **fields}
        self._display.display(json.dumps(line, default=str))

    def v2_runner_on_start(self, host: Any, task: Any) -> None:
        """Print that a task has begun on a host."""
        self._print_event("start", host, task)

    def v2_runner_on_ok(self, result: Any) -> None:
        """Print that a task has succeeded."""
        self._print_event("ok", result.host, result.task, result.result)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        """Print that a task has failed, or that it has succeeded if its errors are ignored."""
        self._print_event("ok" if ignore_errors else "failed", result.host, result.task, result.result)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Print that a host is unreachable."""
        self._print_event("unreachable", result.host, result.task, result.result)

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Print that the playbook has reached its end."""
        self._display.display(json.dumps({"event": "end"}))
