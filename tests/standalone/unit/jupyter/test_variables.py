"""What a chapter's steps have measured outlasts the kernel, until the chapter begins anew."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from IPython.core.events import EventManager, available_events

from labhelpers.jupyter.variables import KeptVariables


class Kernel:
    def __init__(self, file: Path, *, is_resumed: bool = True) -> None:
        self.user_ns: dict[str, Any] = {}
        self.events = EventManager(self, available_events, print_on_error=False)
        self.metadata: dict[str, Any] = {}
        self.variables = KeptVariables(self)
        self.variables.begin(file, is_resumed=is_resumed)

    def get_parent(self) -> dict[str, Any]:
        return {"metadata": self.metadata}

    def assign(self, *, is_step: bool = True, **values: object) -> None:
        self.metadata = {"cellId": "a", "workshop": {}} if is_step else {}
        self.events.trigger("pre_run_cell", None)
        self.user_ns.update(values)
        self.events.trigger("post_run_cell", None)


def test_new_kernel_gets_the_plain_values_of_steps(tmp_path: Path) -> None:
    plain = {"timeline": 3, "leader": "no", "labels": {"a", "b"}, "started": datetime.now(UTC)}
    kernel = Kernel(tmp_path / "kept", is_resumed=False)
    kernel.assign(is_step=False, own=1)
    kernel.assign(replaced="pg-1", recording=object(), **plain)
    kernel.assign(replaced=object())
    Kernel(tmp_path / "kept").assign(later=1)
    assert Kernel(tmp_path / "kept").user_ns == plain | {"later": 1}


def test_chapter_that_begins_anew_forgets_them(tmp_path: Path) -> None:
    Kernel(tmp_path / "kept").assign(timeline=3)
    kernel = Kernel(tmp_path / "kept")
    kernel.variables.begin(tmp_path / "kept", is_resumed=False)
    assert kernel.user_ns == Kernel(tmp_path / "kept").user_ns == {}


def test_damaged_file_does_not_stop_the_chapter(tmp_path: Path) -> None:
    for content in (b"", b"\0\0", b"[1", b"text"):
        (tmp_path / "kept").write_bytes(content)
        assert Kernel(tmp_path / "kept").user_ns == {}
