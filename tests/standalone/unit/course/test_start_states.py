"""A chapter tells readers if it does not start from the state that the previous chapter left."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, call

import pytest

from labhelpers.common.errors import PatroniUnreachableError
from labhelpers.common.paths import LabPaths
from labhelpers.course.authoring.build_cells import all_chapter_code, digest, required_chapters
from labhelpers.course.checks import run_check
from labhelpers.course.execution.builder import _ShortLoopWait
from labhelpers.course.execution.start_states import other_start
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.snapshots.records import NOTHING_EXPECTED, Position, write_position
from tests.support import scripted_lab


@pytest.fixture
def lab(state: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A lab that a batch has put where chapter 08 starts."""
    monkeypatch.setenv("WORKSHOP_BATCH", "1")
    paths = LabPaths("test-none")
    write_position(paths, position_before("08"))
    return SimpleNamespace(name="test-none", paths=paths, topology=load_topology("test-none"))


def position_before(chapter: str) -> Position:
    state = digest(required_chapters(chapter, all_chapter_code()))
    return Position("0a1b2c3d", "after", state, True, "f" * 64, NOTHING_EXPECTED)


def test_notice_names_the_chapters_that_a_start_state_skips(lab: Any) -> None:
    notice = other_start(lab, "08")
    assert notice is not None
    assert notice.startswith("This chapter does not need the changes made in 05, 06 and 07")


def test_no_notice_when_a_chapter_builds_on_the_previous_one(lab: Any) -> None:
    write_position(lab.paths, position_before("07"))
    assert other_start(lab, "07") is None


@pytest.mark.parametrize("left", [None, "another"])
def test_no_notice_when_the_lab_ran_the_intermediate_chapters(lab: Any, left: str | None) -> None:
    write_position(lab.paths, replace(position_before("08"), state=left))
    assert other_start(lab, "08") is None


@pytest.mark.parametrize("chapter", ["00", "03", "99"])
def test_no_notice_when_a_chapter_starts_from_fresh_nodes(lab: Any, chapter: str) -> None:
    write_position(lab.paths, position_before(chapter))
    assert other_start(lab, chapter) is None


def test_ha_loop_cycles_are_shortened_once_the_leader_has_written_its_configuration() -> None:
    lab = Mock()
    lab.patroni.config.side_effect = [PatroniUnreachableError("pg-1", "502"), {"loop_wait": 10}]
    haste = _ShortLoopWait(lab)
    for _ in range(3):
        haste.begin()
    haste.end()
    assert lab.patroni.patch_config.mock_calls == [call({"loop_wait": 1}), call({"loop_wait": 10})]


@pytest.mark.parametrize(("scheme", "keys"), [("http", []), ("https", ["already-done"])])
def test_chapter_does_not_start_while_the_rest_api_uses_tls(
    monkeypatch: pytest.MonkeyPatch, scheme: str, keys: list[str]
) -> None:
    monkeypatch.setattr(
        "labhelpers.course.chapters.start_states.cluster_findings", SimpleNamespace(body=lambda lab: [])
    )
    cluster = json.dumps({"members": [{"name": "pg-2", "api_url": f"{scheme}://pg-2:8008/patroni"}]})
    lab = scripted_lab.lab(patroni=SimpleNamespace(leader=lambda: "pg-1", get=lambda node, path: cluster))
    assert [finding.key for finding in run_check(lab, "start.healthy").findings] == keys
