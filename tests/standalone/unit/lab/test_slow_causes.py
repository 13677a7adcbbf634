"""A slow disk or a lossy link is named from its evidence, and replaces the guesses that it disproves."""

from __future__ import annotations

from collections.abc import Mapping
from types import SimpleNamespace

import pytest

from labhelpers.lab.diagnosis import Problem, assessment, slow_disk
from tests.support import scripted_lab
from tests.support.scripted_driver import HEALTHY

SLOW_FSYNC = (
    '{{"level":"warn","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"{}","expected-duration":"1s"}}\n'
)
METRICS = """
etcd_disk_wal_fsync_duration_seconds_bucket{{le="0.512"}} 7
etcd_disk_wal_fsync_duration_seconds_count {}
"""
NO_LEADER = Problem("etcd-no-leader", None, "", remedy="read its log", endangers_failover=True)


def fsyncs(*durations: str) -> str:
    return "".join(map(SLOW_FSYNC.format, durations))


def pings(**received: int) -> str:
    return "".join(
        f"{peer.replace('_', '-')} 100 packets transmitted, {count} received, {100 - count}% packet loss, time 431ms\n"
        for peer, count in received.items()
    )


@pytest.fixture
def assess(monkeypatch: pytest.MonkeyPatch):
    """Assess a cluster with the ``known`` problems. ``printed`` has the nodes' output, by a word of the script."""

    def assess(*known: Problem, **printed: Mapping[str, str]) -> dict[tuple[str, str | None], Problem]:
        def reply(node: str, script: str) -> tuple[int, str, str]:
            return 0, "".join(outputs.get(node, "") for word, outputs in printed.items() if word in script), ""

        monkeypatch.setattr(assessment, "health_problems", lambda *_: list(known))
        monkeypatch.setattr(assessment, "with_start_order", lambda problems, *_: problems)
        monkeypatch.setattr(slow_disk, "commits", lambda *_: True)
        etcd = SimpleNamespace(metrics=lambda node: METRICS.format(7 + bool(printed.get("fdatasync", {}).get(node))))
        lab = scripted_lab.lab(reply, patroni=SimpleNamespace(), etcd=etcd)
        return {(problem.kind, problem.node): problem for problem in assessment.assess(lab, HEALTHY, lab.nodes)}

    return assess


@pytest.mark.parametrize(
    ("durations", "is_slow"),
    [((), False), (("1.204s",), False), (("2.001s", "2.002s"), True), (("15.0s",), True), (("1m0.5s",), True)],
)
def test_etcd_disk_is_named_after_more_than_a_hiccup(assess, durations: tuple[str, ...], is_slow: bool) -> None:
    problems = assess(fdatasync={"e2": fsyncs(*durations)})
    assert list(problems) == [("etcd-slow-disk", "e2")] * is_slow
    assert all(problem.is_warning and durations[-1] in problem.line for problem in problems.values())


def test_slow_etcd_disk_is_the_only_problem_with_a_remedy_among_its_effects(assess) -> None:
    down = [Problem("etcd-down", node, "", remedy="restart it") for node in ("e2", "e3")]
    problems = assess(NO_LEADER, *down, fdatasync={"e2": fsyncs("15.0s")})
    assert [key for key, problem in problems.items() if problem.remedy] == [
        ("etcd-slow-disk", "e2"),
        ("etcd-down", "e3"),
    ]


def test_node_at_which_lossy_links_meet_is_named_once(assess) -> None:
    lossy = {"e2": pings(e1=100), "pg-2": pings(e1=64, pg_1=70), "pg-3": pings(pg_1=100, pg_2=61)}
    [(key, problem)] = assess(ping=lossy).items()
    assert key == ("packet-loss", "pg-2") and problem.is_warning
    assert "e1, pg-1 and pg-3: 105 of 300" in problem.text


def test_single_lossy_link_blames_neither_end(assess) -> None:
    [(key, problem)] = assess(ping={"pg-2": pings(pg_1=80, e1=100)}).items()
    assert key == ("packet-loss", None) and "pg-1 and pg-2" in problem.text and not problem.halts_patroni


@pytest.mark.parametrize("received", [100, 98, 0])
def test_late_last_answers_and_a_partition_are_no_packet_loss(assess, received: int) -> None:
    assert assess(ping={"pg-2": pings(pg_1=received)}) == {}


@pytest.mark.parametrize(
    ("flushing", "found"),
    [
        ({"pg-1": 14}, [("postgres-slow-disk", "pg-1")]),
        ({"pg-2": 14}, [("postgres-slow-disk", "pg-2"), ("commits-wait", "pg-1")]),
        ({"pg-1": 1}, [("commits-wait", "pg-1")]),
    ],
)
def test_standby_is_not_blamed_for_the_leaders_disk(assess, flushing: dict[str, int], found: list[object]) -> None:
    samples = {node: "flushing\n" * count for node, count in flushing.items()}
    assert list(assess(Problem("commits-wait", "pg-1", ""), walsync=samples)) == found


def test_busy_disk_is_not_slow_while_commits_are_on_time(assess) -> None:
    assert assess(walsync={"pg-1": "flushing\n" * 15}) == {}
