"""The valid parameters of a batch run, all of which satisfy Patroni's rule for its lease settings."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.incidents.prediction import Timing
from labhelpers.recording import experiment
from labhelpers.recording.analysis.pauses import MIN_MISSED_COMMITS
from labhelpers.recording.parameters import LEAST_RATE, Lease, ordinary_client, set_lease


@pytest.mark.parametrize("ttl", [20, 21, 29, 30, 31, 60, 300])
def test_every_lease_obeys_patronis_rule(ttl: int) -> None:
    lease = Lease.of(ttl)
    assert lease.ttl == ttl and lease.loop_wait + 2 * lease.retry_timeout <= ttl


def test_default_lease_matches_patronis_defaults() -> None:
    assert Timing.from_config(Lease.of(30).to_config()) == Timing()


@pytest.mark.parametrize("ttl", [19, 0, -30, 30.5, "thirty", None, True])
def test_invalid_lease_gives_a_clear_error(ttl: Any) -> None:
    with pytest.raises(UsageError, match="20 or more"):
        Lease.of(ttl)


@pytest.mark.parametrize("pace", [0, -1, 0.1, 4.9, 1001, "fast", None, float("nan"), True])
def test_invalid_pace_gives_a_clear_error(pace: Any) -> None:
    with pytest.raises(UsageError, match="commits a second"):
        ordinary_client(pace)


def test_the_client_has_the_pace_that_was_asked_for() -> None:
    assert ordinary_client(5).rate == 5.0
    assert ordinary_client().pinned_to is None


def test_outage_of_one_second_is_detected_at_every_allowed_pace() -> None:
    assert MIN_MISSED_COMMITS / LEAST_RATE < 1.0


def test_default_client_has_its_own_network_namespace() -> None:
    assert ordinary_client().own_network


class ScriptedLab:
    """A cluster whose leader takes a new lease a few polls after the ttl was changed."""

    def __init__(self, config: dict[str, int], looks: int = 3) -> None:
        self.patroni = self.etcd = self
        self.patched: list[dict[str, int]] = []
        self._config, self._looks, self.lease_id = config, looks, "a"

    def config(self) -> dict[str, int]:
        return self._config

    def patch_config(self, changes: dict[str, int]) -> None:
        self.patched.append(changes)

    def leader_key(self) -> SimpleNamespace:
        answer = SimpleNamespace(lease_id=self.lease_id)
        if self.patched:
            self._looks -= 1
            self.lease_id = "a" if self._looks > 0 else "b"
        return answer


def test_set_lease_does_nothing_if_the_ttl_is_unchanged() -> None:
    lab: Any = ScriptedLab(Lease.of(30).to_config())
    assert set_lease(lab, 30) == {} and lab.patched == []


def test_set_lease_waits_for_the_new_lease() -> None:
    lab: Any = ScriptedLab(Lease.of(30).to_config())
    assert set_lease(lab, 60) == {"ttl": (30, 60)}
    assert lab.patched == [{"ttl": 60}]
    assert lab.lease_id == "b"


@pytest.mark.parametrize(
    ("before", "arguments", "changes"),
    [
        ((40, 10, 15), {"ttl": 40}, ""),
        ((30, 5, 12), {"ttl": 40}, "ttl 30 → 40 s"),
        ((40, 10, 15), {"ttl": 30}, "ttl 40 → 30 s, retry_timeout 15 → 10 s"),
        ((30, 10, 10), {"ttl": 20}, "ttl 30 → 20 s, loop_wait 10 → 6 s, retry_timeout 10 → 6 s"),
        ((30, 5, 12), {}, "loop_wait 5 → 10 s, retry_timeout 12 → 10 s"),
        ((20, 6, 6), {"ttl": 40, "reset": True}, "ttl 20 → 40 s, loop_wait 6 → 10 s, retry_timeout 6 → 10 s"),
    ],
)
def test_adjust_changes_only_what_it_must_and_names_it(
    before: Any, arguments: Any, changes: str, capsys: pytest.CaptureFixture[str]
) -> None:
    lab: Any = ScriptedLab(Lease(*before).to_config(), looks=1)
    experiment.adjust(lab, **arguments)
    assert capsys.readouterr().out == (changes and f"Changed in the dynamic configuration: {changes}.\n")
    assert [name for patch in lab.patched for name in patch] == re.findall(r"[a-z_]{3,}", changes)


def test_chapters_do_not_depend_on_the_timings_that_an_earlier_one_left() -> None:
    sources = "".join(file.source.read_text(encoding="utf-8") for file in chapter_files())
    calls = re.findall(r"experiment\.adjust\(lab, .*", sources)
    assert calls and all(call.endswith("reset=True)") for call in calls)
