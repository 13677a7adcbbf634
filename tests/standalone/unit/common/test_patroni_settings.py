"""Settings and tags have the values that Patroni uses."""

from __future__ import annotations

import logging
import os
import subprocess
import sys
from typing import Any

import pytest

from labhelpers.common.patroni.settings import Settings, Timing, dynamic_configuration, is_on, unreadable_times
from labhelpers.lab.cluster import Member

HOSTILE: tuple[object, ...] = (
    None,
    True,
    "",
    "abc",
    "1e400",
    "9" * 5000,
    float("inf"),
    float("nan"),
    10**400,
    [],
    [1],
    {},
    {"a": 1},
    "\0",
)


def test_timing_defaults_match_patroni() -> None:
    own = dynamic_configuration({})
    assert own is not None
    assert Timing() == Timing(own["ttl"], own["loop_wait"], own["retry_timeout"])
    assert Settings.from_config({}) == Settings()


@pytest.mark.parametrize(
    ("config", "used"),
    [
        ({"ttl": "60"}, (60, 10, 10)),
        ({"ttl": 60.7}, (60, 10, 10)),
        ({"ttl": 5}, (20, 1, 9)),
        ({"loop_wait": 20}, (30, 10, 10)),
        ({"retry_timeout": 20}, (30, 1, 14)),
        ({"ttl": 60, "retry_timeout": 1}, (60, 10, 3)),
        ({"ttl": "abc", "loop_wait": 5}, (30, 10, 10)),
        ({"ttl": None, "loop_wait": 5}, (30, 10, 10)),
        ({"ttl": 60, "postgresql": "abc"}, (30, 10, 10)),
    ],
)
def test_ttl_loop_wait_and_retry_timeout_are_cast_clamped_or_reset_to_defaults(
    config: dict[str, Any], used: tuple[int, int, int]
) -> None:
    assert Timing.from_config(config) == Timing(*used)


def test_timing_setting_that_patroni_cannot_parse_is_reported() -> None:
    assert unreadable_times({"ttl": "abc", "loop_wait": "5", "retry_timeout": 0}) == {"ttl": "abc"}


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ({"synchronous_mode": "on"}, {"synchronous": "on"}),
        ({"synchronous_mode": "off"}, {}),
        ({"synchronous_mode": "Quorum"}, {"synchronous": "quorum"}),
        ({"synchronous_mode": True, "standby_cluster": {"host": "dr"}}, {}),
        ({"synchronous_node_count": "0"}, {"synchronous_nodes": 0}),
        ({"synchronous_node_count": "0", "synchronous_mode_strict": "yes"}, {"synchronous_nodes": 1, "strict": True}),
        ({"maximum_lag_on_failover": "1e5"}, {"maximum_lag_bytes": 100_000}),
        ({"maximum_lag_on_failover": "1MB"}, {}),
        ({"maximum_lag_on_failover": -1}, {"maximum_lag_bytes": -1}),
        ({"pause": "true", "failsafe_mode": 1, "check_timeline": "no"}, {"paused": True, "failsafe": True}),
        ({"master_start_timeout": "0"}, {"primary_start_timeout_seconds": 0}),
    ],
)
def test_each_setting_has_the_value_that_patroni_uses(config: dict[str, Any], expected: dict[str, Any]) -> None:
    assert Settings.from_config(config) == Settings(**expected)


@pytest.mark.parametrize(
    ("tags", "leads"),
    [
        ({}, True),
        ({"failover_priority": "0"}, False),
        ({"failover_priority": "-1"}, False),
        ({"failover_priority": "high"}, True),
        ({"nofailover": "yes"}, False),
        ({"nofailover": 1}, False),
        ({"nofailover": "false"}, False),
        ({"nofailover": False, "failover_priority": 0}, True),
        ({"clonefrom": True}, True),
    ],
)
def test_nofailover_and_failover_priority_tags_decide_whether_a_member_can_be_promoted(
    tags: dict[str, Any], leads: bool
) -> None:
    assert Member("pg-1", "replica", "streaming", tags=tags).may_lead is leads


@pytest.mark.parametrize(("nostream", "may_stream"), [("on", False), (True, False), ("off", True), ("nonsense", True)])
def test_nostream_tag_decides_whether_a_member_may_stream(nostream: object, may_stream: bool) -> None:
    assert Member("pg-1", "replica", "running", tags={"nostream": nostream}).may_stream is may_stream


@pytest.mark.parametrize("value", HOSTILE, ids=lambda value: repr(value)[:12])
def test_no_setting_value_makes_parsing_fail(value: object) -> None:
    names = ("ttl", "loop_wait", "retry_timeout", "pause", "failsafe_mode", "synchronous_mode", "check_timeline",
             "synchronous_mode_strict", "synchronous_node_count", "maximum_lag_on_failover", "primary_start_timeout",
             "standby_cluster", "postgresql")  # fmt: skip
    for name in names:
        assert isinstance(Settings.from_config({name: value}), Settings)
    tags = dict.fromkeys(("nofailover", "failover_priority", "nostream"), value)
    assert Member("pg-1", "replica", "running", tags=tags).may_stream in (True, False)
    assert Member("pg-1", "replica", "running", tags={"failover_priority": value}).may_lead in (True, False)
    assert is_on(value) in (True, False)


def test_parsing_settings_changes_no_environment_variable_and_logs_nothing(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("PATRONI_TTL", "77")
    monkeypatch.setenv("PATRONI_CONFIGURATION", "ttl: 88")
    before = dict(os.environ)
    assert Timing.from_config({"ttl": 5}).ttl_seconds == 20
    assert dynamic_configuration({"ttl": "abc"}) is None
    assert dict(os.environ) == before and caplog.records == []
    logging.getLogger("patroni.config").warning("still heard")
    assert [record.message for record in caplog.records] == ["still heard"]


def test_importing_patroni_does_not_change_the_umask() -> None:
    """Importing Patroni makes all files that the process creates later unreadable for other users."""
    code = (
        "import os, sys; from labhelpers.common.patroni.settings import Timing; os.umask(0o022)\n"
        "Timing.from_config({'ttl': 5}); sys.exit(os.umask(0) != 0o022)"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_patronis_code_is_imported_only_where_it_is_needed() -> None:
    code = (
        "import sys; from labhelpers.common.patroni.settings import Timing; "
        "from labhelpers.lab.cluster import Member\n"
        "Timing.from_config({'ttl': 30, 'loop_wait': 10}); Member('pg-1', 'replica', 'streaming').may_lead\n"
        "sys.exit('patroni' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
