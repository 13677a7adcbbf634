"""Which faults make one incident, and to which incident a lost commit, a split brain or a latency belongs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.results import (
    IncidentResult,
    credible,
    lost_elsewhere,
    result_of,
    results_of,
)
from labhelpers.recording.analysis.timeline import Row, Timeline
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, MemberSample, ProgramEnd
from labhelpers.recording.storage import Damage, Recording
from tests.support import scenes
from tests.support.services import END, SHOP, samples, service, ticks

APP = "app"
FAULTS = [Mark(at, f"m{at}", "partition", until=at + 50) for at in (100, 200, 300)]
KEYS = [
    KeyEvent(0, "held", "pg-1"),
    KeyEvent(119, "absent"),
    KeyEvent(120, "held", "pg-2"),
    KeyEvent(320, "held", "pg-3"),
]
"""The first and the third incident replace the leader."""


def commit(at: float, node: str | None = None, client: str = APP, seconds: float = 0.0) -> Attempt:
    return Attempt(at - seconds, at, client, round(at * 10), 1, "acknowledged", node)


def recording_of(*records, faults=FAULTS, keys=KEYS) -> Recording:
    """The clients commit so seldom that they have no outage, which would join the incidents."""
    names = dict.fromkeys(record.client for record in records if isinstance(record, Attempt))
    clients = [ClientInfo(0, name, rate=0.001) for name in names]
    return Recording([scenes.header(0), *clients, *records, *keys, *faults, KeyEvent(400, "unknown")])


def account(recording: Recording, client: str, *lost: Attempt) -> Account:
    sequences = tuple(commit.sequence for commit in lost if commit.client == client)
    return Account(client, "pg-3", len(recording.commits[client]), sequences, 0, 0, 0)


def losses(lost: Attempt, *surviving: Attempt, **scene) -> list:
    recording = recording_of(lost, *surviving, **scene)
    accounts = [account(recording, client, lost) for client in recording.commits]
    return [result.lost_commits for result in results_of(recording, accounts)]


@pytest.mark.parametrize(
    ("lost", "surviving", "expected"),
    [
        pytest.param(commit(99, "pg-1"), [commit(125, "pg-2")], [1, 0, 0], id="just before a failover"),
        pytest.param(commit(199, "pg-2"), [commit(325, "pg-3")], [0, 0, 1], id="no survivor until a later failover"),
        pytest.param(commit(199, "pg-2"), [commit(150, "pg-2")], [0, 0, 1], id="no survivor at all"),
        pytest.param(commit(250, "pg-1"), [commit(251, "pg-2")], [1, 0, 0], id="on a former leader"),
        pytest.param(commit(350, "pg-1"), [commit(351, "pg-3")], [1, 0, 0], id="on the leader before the last"),
        pytest.param(commit(250, "pg-3"), [commit(251, "pg-2")], [0, 1, 0], id="on a node that has never led"),
        pytest.param(commit(199, "pg-2"), [commit(210, "pg-2")], [0, 1, 0], id="in a crash without a failover"),
        pytest.param(commit(199, "pg-2"), [commit(201, "pg-2", seconds=1.5)], [0, 1, 0], id="survivor ends later"),
        pytest.param(commit(199.8, "pg-2"), [commit(210, "pg-2")], [0, 1, 0], id="just before the mark"),
        pytest.param(commit(250, "pg-2"), [commit(251, "pg-2")], [0, 1, 0], id="on the leader"),
        pytest.param(commit(250, client=SHOP), [commit(251, "pg-2")], [1, 0, 0], id="on an unknown node"),
        pytest.param(commit(50, "pg-1"), [commit(51, "pg-1")], [1, 0, 0], id="before the first incident"),
        pytest.param(commit(250, "pg-2"), [commit(251, client=SHOP)], [0, 0, 1], id="a program is no witness"),
        pytest.param(
            commit(250, "pg-2"), [commit(251, "pg-2", seconds=2), commit(330)], [0, 0, 1], id="survivor began earlier"
        ),
    ],
)
def test_lost_commit_counts_for_the_incident_that_lost_it(lost: Attempt, surviving: list, expected: list) -> None:
    assert losses(lost, *surviving) == expected


def test_survivors_of_all_clients_count_also_with_two_incidents() -> None:
    others = [commit(10, "pg-1"), commit(330, "pg-3"), commit(251, "pg-2", "other")]
    assert losses(commit(250, "pg-2"), *others, faults=FAULTS[1:]) == [1, 0]


def test_commit_of_a_client_without_an_audit_is_no_survivor() -> None:
    recording = recording_of(lost := commit(250, "pg-2"), commit(251, "pg-2", "other"))
    results = results_of(recording, [account(recording, APP, lost)])
    assert [[client.lost_commits for client in result.clients] for result in results] == [
        [0, None],
        [0, None],
        [1, None],
    ]
    assert [lost_elsewhere(results, result) for result in results] == [1, 1, 0]
    assert [result.lost_commits for result in results_of(recording)] == [None] * 3


def test_audit_of_a_running_recording_says_nothing_about_later_incidents() -> None:
    recording = recording_of(commit(50, "pg-1"), lost := commit(199, "pg-2"), commit(199.5, "pg-2"), commit(350))
    early = replace(account(recording, APP), acknowledged=2)
    assert [result.lost_commits for result in results_of(recording, [early])] == [0, None, None]
    assert [result.lost_commits for result in results_of(recording, [replace(early, acknowledged=3)])] == [0, 0, 0]
    recording = recording_of(lost, commit(199.5, "pg-2", seconds=1), commit(210, "pg-2"))
    early = replace(account(recording, APP, lost), acknowledged=1)
    assert [result.lost_commits for result in results_of(recording, [early])] == [0, 1, None]


def test_lost_commit_that_the_recording_lacks_makes_all_losses_unknown() -> None:
    recording = recording_of(commit(50, "pg-1"))
    assert [result.lost_commits for result in results_of(recording, [account(recording, APP, commit(60))])] == [
        None
    ] * 3


def test_damage_makes_its_own_incident_unknown_and_every_loss_that_it_may_have_moved() -> None:
    records = [first := commit(150, "pg-2"), commit(210, "pg-2"), Damage(), commit(220, "pg-2")]
    recording = recording_of(*records)
    results = results_of(recording, [account(recording, APP)])
    assert [(result.lost_commits, result.split_brain_seconds) for result in results] == [(0, 0), (None, None), (0, 0)]
    assert [result.lost_commits for result in results_of(recording, [account(recording, APP, first)])] == [None] * 3
    for faults, expected in ((FAULTS[2:], [1]), ([FAULTS[0], FAULTS[2]], [None, None])):
        recording = recording_of(*records, faults=faults)
        assert [result.lost_commits for result in results_of(recording, [account(recording, APP, first)])] == expected
    calm = results_of(Recording([scenes.header(0), *records]))
    assert [(result.row.faults, result.two_primaries_seconds) for result in calm] == [((), None)]


def test_split_brains_add_up_for_the_incident_that_replaced_the_leader() -> None:
    commits = [commit(at, node, node) for at in (250, 251, 260, 260.5) for node in ("pg-1", "pg-2")]
    roles = [
        MemberSample(at, node, "running", True, role="leader") for at in range(350, 355) for node in ("pg-2", "pg-3")
    ]
    results = results_of(recording_of(*commits, *roles))
    figures = [
        (result.split_brain_seconds, result.two_primaries_seconds, result.has_idle_primary) for result in results
    ]
    assert figures == [(1.5, 1.5, False), (0, 0, False), (0, 4, True)]


@pytest.mark.parametrize(("commits", "roles", "expected"), [(0, 1, True), (2, 2.9, False), (None, None, False)])
def test_primary_is_idle_if_commits_lack_a_second_of_the_overlap(commits: float, roles: float, expected: bool) -> None:
    assert IncidentResult(Row(0), None, (), commits, roles, 0, {}).has_idle_primary == expected


def test_latency_is_the_median_before_the_first_incident() -> None:
    commits = [commit(at, seconds=seconds) for at, seconds in ((70, 1), (80, 2), (90, 6), (100.5, 4))]
    results = results_of(recording_of(*commits, commit(10, client=SHOP), ClientInfo(0, "idle")))
    latencies = [[client.writes.latency_ms for client in result.clients] for result in results]
    assert latencies == [[2000, None, None]] * 3
    assert [[client.client.client for client in part] for part in (results[0].built_in, results[0].programs)] == [
        [APP, "idle"],
        [SHOP],
    ]


def test_each_client_has_its_own_outage_and_end() -> None:
    commits, end = [commit(99), commit(130), commit(99, client=SHOP)], ProgramEnd(210, SHOP, 1)
    results = results_of(recording_of(*commits, end))
    for result, fault in zip(results, FAULTS, strict=True):
        assert (result.row.faults, result.outage) == ((fault,), result.clients[0].outage)
        assert [(client.outage.client, client.outage.fault) for client in result.clients] == [
            (APP, fault),
            (SHOP, fault),
        ]
        assert result_of(results, result.outage) is result
    assert [result.clients[1].program_end for result in results] == [None, end, end]
    assert result_of(results, None) is result_of(results, replace(results[0].outage, fault=None)) is results[-1]


def test_recording_without_a_fault_has_one_result() -> None:
    recording = Recording(
        [scenes.header(0), lost := commit(9, seconds=1), commit(9, client=SHOP), ProgramEnd(9, SHOP, 1)]
    )
    [result] = results_of(recording, [account(recording, APP, lost)])
    assert (result.outage, result.lost_commits, result.clients[0].writes.latency_ms) == (
        measure_outage(recording),
        1,
        1000,
    )
    assert result.clients[1].program_end == ProgramEnd(9, SHOP, 1) and result_of([result], None) is result


def test_only_the_audit_of_a_contradicted_program_is_left_out() -> None:
    built_in = [commit(scenes.ZERO + at) for at in range(60)]
    recording = service({None: ticks(0, END, 1)}, *built_in, nodes=samples()).recording
    accounts = [account(recording, client) for client in (APP, SHOP)]
    assert credible(recording, accounts) == accounts[:1]
    assert [client.lost_commits for client in results_of(recording, accounts)[0].clients] == [None, 0]


@pytest.mark.parametrize(
    ("faults", "rows"),
    [
        ([Mark(10, "a", "freeze"), Mark(20, "b", "cut")], ["a", "ab"]),
        ([Mark(10, "a", "freeze", until=20), Mark(20, "b", "cut")], ["a", "b"]),
        ([Mark(10, "a", "freeze", until=21), Mark(15, "b", "freeze")], ["ab"]),
        ([Mark(10, "a", "freeze", until=21), Mark(15.1, "b", "freeze")], ["a", "ab"]),
        ([Mark(10, "a", "slow", strength={"ms": 1}), Mark(11, "b", "slow", strength={"ms": 2})], ["a", "ab"]),
        ([Mark(10, "a", "freeze", until=11), Mark(12, "b", "freeze")], ["a", "b"]),
        ([Mark(100, "a", "freeze", until=110), Mark(119.5, "b", "cut")], ["ab"]),
        ([Mark(10, "a", "freeze", until=15), Mark(20, "b", "freeze")], ["a", "b"]),
        ([Mark(10, "a", "freeze"), Mark(130, "b", "freeze")], ["a", "ab"]),
        ([Mark(10, "a", "switchover"), Mark(20, "b", "cut")], ["a", "b"]),
        ([Mark(-5, "a", "freeze"), Mark(20, "b", "cut")], ["ab"]),
        ([Mark(0, "a", "freeze"), Mark(20, "b", "cut")], ["a", "ab"]),
        ([Mark(-5, "a", "freeze")], ["a"]),
        ([], [""]),
    ],
)
def test_row_has_the_faults_that_are_in_force(faults: list[Mark], rows: list[str]) -> None:
    assert ["".join(fault.id for fault in row.faults) for row in Timeline(recording_of(faults=faults)).rows] == rows
