"""``%%wait``: its loop in a real shell on this machine, and its output and errors with scripted nodes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from labhelpers.common.errors import CommandFailedError, LabError, UsageError
from labhelpers.jupyter.magics.shell.wait import wait
from tests.support.scripted_lab import RecordingCanvas, lab

THIRD_ATTEMPT = "attempt=$((attempt + 1))\necho attempt $attempt\n[ $attempt = 3 ]  # a comment ends the cell"


def test_finished_wait_shows_only_the_output_of_its_last_attempt() -> None:
    canvas = RecordingCanvas()
    wait(lab({}), ["host"], THIRD_ATTEMPT, canvas, timeout=30)
    assert canvas.plain == "host attempt 3"


@pytest.mark.parametrize(("condition", "quiet"), [("true", False), ("echo found", True)])
def test_finished_wait_without_output_shows_nothing(condition: str, quiet: bool) -> None:
    canvas = RecordingCanvas()
    wait(lab({}), ["host"], condition, canvas, timeout=30, quiet=quiet)
    assert canvas.drawn == []


def test_timeout_shows_the_last_error_and_gives_the_advice_and_the_command(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    canvas = RecordingCanvas()
    with pytest.raises(LabError, match=r"after 0.s \(host\)\. Is etcd frozen\? This command still fails: echo refused"):
        wait(lab({}), ["host"], "echo refused >&2; false", canvas, timeout=0, advice="Is etcd frozen?", quiet=True)
    assert "refused" in canvas.plain
    assert list(tmp_path.iterdir()) == []


def test_node_that_does_not_answer_is_not_reported_as_a_timeout_of_the_wait() -> None:
    with pytest.raises(CommandFailedError, match="no answer"):
        wait(lab({"e1": (0, "", ""), "e2": (None, "", "")}), ["e1", "e2"], "true", RecordingCanvas(), timeout=60)


@pytest.mark.parametrize("option", [{"user": "postgres"}, {"secrets": {"PASSWORD": "sesame"}}], ids=["user", "secret"])
def test_options_for_nodes_are_refused_on_the_host(option: dict[str, Any], tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="only on nodes"):
        wait(lab({}), ["host"], f"touch {tmp_path}/ran", RecordingCanvas(), timeout=30, **option)
    assert not (tmp_path / "ran").exists()


def test_secret_is_hidden() -> None:
    canvas = RecordingCanvas()
    wait(lab({"e1": (0, "password=sesame\n", "")}), ["e1"], "env", canvas, timeout=60, secrets={"PASSWORD": "sesame"})
    assert "password=" in canvas.plain
    assert "sesame" not in canvas.plain
