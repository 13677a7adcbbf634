"""Prints each event of a playbook as one line of JSON, as soon as it happens, for
``labhelpers.trainer.classroom.ansible``.

Ansible's own callbacks print for people. ``ansible.posix.jsonl`` would do, but is not part of ansible-core.
"""

from __future__ import annotations

import json
from typing import Any

from ansible.plugins.callback import CallbackBase

DOCUMENTATION = """
name: one_line
type: stdout
short_description: one line of JSON for each event
description: [For labhelpers.trainer.classroom.ansible.]
"""

KEPT = ("stdout", "stderr", "msg", "rc")


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "one_line"

    def _tell(self, event: str, host: Any, task: Any, result: Any = None) -> None:
        kept = {name: result[name] for name in KEPT if name in result} if result else {}
        line = {"event": event, "seat": host.get_name(), "task": task.get_name(), **kept}
        self._display.display(json.dumps(line, default=str))

    def v2_runner_on_start(self, host: Any, task: Any) -> None:
        self._tell("start", host, task)

    def v2_runner_on_ok(self, result: Any) -> None:
        self._tell("ok", result.host, result.task, result.result)

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        self._tell("ok" if ignore_errors else "failed", result.host, result.task, result.result)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        self._tell("unreachable", result.host, result.task, result.result)
