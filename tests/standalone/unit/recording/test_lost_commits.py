"""The two invariants of a recording: no acknowledged commit is lost, and only one node at a time acknowledges."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.errors import LabError
from labhelpers.recording.analysis.audit import Account, account_for, account_on, lost_commits
from labhelpers.recording.analysis.invariants import dual_acknowledgement
from labhelpers.recording.records import Attempt, AttemptOutcome, Reading
from labhelpers.recording.storage import Recording
from tests.support.scenes import report_on

pytestmark = pytest.mark.usefixtures("english")

NO_LOSS = Account("app", "pg-2", acknowledged=10, lost=(), unknown_present=0, unknown_absent=0, refused_attempts=0)
TWO_LOST = replace(NO_LOSS, lost=(9, 10), lost_acknowledged_by={"pg-1": 2})


def attempts_on(node: str | None, *times: float, outcome: AttemptOutcome = "acknowledged") -> list[Attempt]:
    return [Attempt(at, at, "app", sequence, 1, outcome, node) for sequence, at in enumerate(times, start=1)]


# Two writers


@pytest.mark.parametrize("outcome", ["refused", "unknown", "cancelled"])
def test_node_that_acknowledges_nothing_is_no_second_writer(outcome: AttemptOutcome) -> None:
    attempts = attempts_on("pg-1", 1, 2, 3) + attempts_on("pg-2", 1, 2, 3, outcome=outcome)
    assert dual_acknowledgement(attempts) == 0
    assert [line.holds for line in report_on(attempts, []).judged] == [True]


def test_commits_of_an_unknown_node_make_no_second_writer() -> None:
    assert dual_acknowledgement(attempts_on("pg-1", 1, 2, 3) + attempts_on(None, 1, 2, 3)) == 0


@pytest.mark.parametrize(
    ("second_writer_times", "seconds"),
    [
        pytest.param((2, 3, 4), 2, id="a pause of one second does not end the overlap"),
        pytest.param((2, 3.5, 5), 0, id="single commits"),
        pytest.param((4, 2, 3), 2, id="recorded out of order"),
        pytest.param((1, 2, 5, 5.5), 1.5, id="two overlaps add up"),
        pytest.param((8, 9, 10, 11), 1, id="outlasts the first writer"),
        pytest.param((9, 10), 0, id="takes over"),
    ],
)
def test_overlap_of_two_writers_is_measured(second_writer_times: tuple[float, ...], seconds: float) -> None:
    first_writer, second_writer = attempts_on("pg-1", *range(10)), attempts_on("pg-2", *second_writer_times)
    assert dual_acknowledgement(first_writer + second_writer) == seconds
    assert dual_acknowledgement(second_writer + first_writer) == seconds


# The account


@pytest.mark.parametrize(("accounts", "count"), [([], None), ([NO_LOSS], 0), ([TWO_LOST, NO_LOSS, TWO_LOST], 4)])
def test_lost_commits_add_up_and_are_unknown_without_a_count(accounts: list[Account], count: int | None) -> None:
    assert lost_commits(accounts) == count


def test_every_attempt_of_the_client_is_accounted_for_once() -> None:
    counts: dict[AttemptOutcome, int] = {"acknowledged": 4, "unknown": 3, "cancelled": 3, "refused": 2}
    outcomes = [outcome for outcome, count in counts.items() for _ in range(count)]
    attempts = [Attempt(0, 0, "other", 4, 1, "acknowledged", "pg-3")]
    attempts += [Attempt(0, n / 2, "app", n, 1, outcome, "pg-1") for n, outcome in enumerate(outcomes, start=1)]
    rows = {"pg-2": {"app": {1, 5, 8}}, "pg-1": {"app": {1, 2, 3}}, "pg-3": {"other": {4}}}
    readings = [Reading(0, "app", 1, "pg-1"), Reading(0, "app", 2, "pg-1"), Reading(0, "other", 3, "pg-1")]
    assert account_for("app", attempts, rows, "pg-2", readings) == Account(
        client="app",
        counted_on="pg-2",
        acknowledged=4,
        lost=(2, 3, 4),
        unknown_present=1,
        unknown_absent=2,
        refused_attempts=2,
        lost_acknowledged_by={"pg-1": 3},
        lost_still_on={"pg-1": 2},
        lost_within_seconds=1.0,
        cancelled_present=1,
        cancelled_absent=2,
        lost_were_read=1,
    )


def test_commit_that_is_acknowledged_on_retry_is_no_longer_unknown() -> None:
    attempts = attempts_on("pg-1", 1, outcome="unknown") + attempts_on("pg-2", 2)
    assert account_for("app", attempts, {"pg-2": {"app": {1}}}, "pg-2") == replace(NO_LOSS, acknowledged=1)


def test_lost_commit_counts_although_its_node_is_unknown() -> None:
    account = account_for("app", attempts_on(None, 1), {"pg-2": {}}, "pg-2")
    assert (account.lost, account.lost_acknowledged_by) == ((1,), {"?": 1})


def test_unacknowledged_commits_are_not_reported_as_lost() -> None:
    account = replace(NO_LOSS, unknown_absent=2, refused_attempts=7, cancelled_absent=2)
    assert account.sentence() == "Client multi-host: no commit lost, out of 10 acknowledged."


@pytest.mark.parametrize(("name", "label"), [("at-pg-1-0a1b2c", "pinned to pg-1"), ("haproxy-0a1b2c", "haproxy")])
def test_lost_commits_summary_names_its_client(name: str, label: str) -> None:
    assert replace(NO_LOSS, client=name).sentence().startswith(f"Client {label}: no commit lost")


def test_lost_commits_summary_gives_the_count_and_nodes_but_no_transient_details() -> None:
    account = replace(
        TWO_LOST,
        lost_acknowledged_by={"pg-1": 1, "pg-3": 1},
        lost_within_seconds=0.5,
        lost_were_read=1,
        lost_still_on={"pg-1": 2, "pg-3": 1},
    )
    assert account.sentence() == (
        "Client multi-host: 2 commits LOST, out of 10 acknowledged (written on pg-1, pg-3, not found on pg-2)."
    )


# Counting on the nodes


def lab_with(tables: dict[str, list[tuple[str, int]]], leader: str | None, queries: list[str] | None = None) -> Any:
    """A lab in which only the nodes in ``tables`` answer. Its queries are appended to ``queries``."""

    def query(node: str, sql: str) -> tuple[list[str], list[tuple[str, int]]]:
        if queries is not None:
            queries.append(sql)
        if node not in tables:
            raise LabError(f"{node} does not answer")
        return ["client", "sequence"], tables[node]

    patroni, postgres = SimpleNamespace(leader=lambda: leader), SimpleNamespace(query=query)
    return SimpleNamespace(name="test-count", patroni=patroni, postgres=postgres)


@pytest.mark.parametrize(("chosen_node", "counted_on", "lost"), [(None, "pg-2", (2,)), ("pg-1", "pg-1", ())])
def test_commits_are_counted_on_the_leader_unless_a_node_is_chosen(
    chosen_node: str | None, counted_on: str, lost: tuple[int, ...]
) -> None:
    lab = lab_with({"pg-1": [("app", 1), ("app", 2)], "pg-2": [("app", 1), ("other", 2)]}, leader="pg-2")
    recording = Recording([*attempts_on("pg-1", 1, 2), Reading(2, "app", 2, "pg-1")])
    [account] = account_on(lab, recording, ["app"], ["pg-3", "pg-1"], chosen_node)
    assert (account.client, account.counted_on, account.lost) == ("app", counted_on, lost)
    assert (account.lost_were_read, account.lost_still_on) == (len(lost), {"pg-1": 1} if lost else {})


@pytest.mark.parametrize(("leader", "reason"), [(None, "there is no leader"), ("pg-2", "pg-2 does not answer")])
def test_unreachable_leader_is_an_error_and_not_a_total_loss(leader: str | None, reason: str) -> None:
    message = rf"^The commits cannot be counted: {reason}\. Wait .*workshop status --lab test-count\)\.$"
    with pytest.raises(LabError, match=message):
        account_on(lab_with({"pg-1": []}, leader), Recording(attempts_on("pg-1", 1)), ["app"], ["pg-1"], None)


def test_each_node_is_queried_once_with_the_clients_as_sql_literals() -> None:
    queries: list[str] = []
    account_on(lab_with({"pg-1": []}, "pg-1", queries), Recording(), ["app", "o'neil"], ["pg-1"], None)
    assert queries == ["select client, sequence from commits where client in ('app', 'o''neil')"]


# The report


def test_invariants_hold_without_lost_commits() -> None:
    result = report_on(attempts_on("pg-1", 1), [NO_LOSS])
    assert result.holds
    assert str(result).splitlines() == [
        "What must hold",
        "  ✓ no acknowledged commit is lost (0 lost of 10)",
        "  ✓ only one node at a time acknowledges commits",
    ]


def test_one_lost_commit_breaks_the_no_data_loss_invariant() -> None:
    result = report_on(attempts_on("pg-1", 1), [replace(NO_LOSS, lost=(10,))])
    assert not result.holds
    assert [line.holds for line in result.judged] == [False, True]


def test_report_separates_broken_invariants_from_observations() -> None:
    attempts = attempts_on("pg-1", 1, 2, 3) + attempts_on("pg-2", 2, 3)
    accounts = [replace(TWO_LOST, lost_were_read=1), replace(NO_LOSS, cancelled_absent=3)]
    assert str(report_on(attempts, accounts)).splitlines() == [
        "What must hold",
        "  ✗ no acknowledged commit is lost (2 lost of 20)",
        "  ✗ only one node at a time acknowledges commits: two did for 1.0 s",
        "Other observations",
        "  · 1 of the lost rows had already been read by a client",
        "  · commits whose wait for the standby was cancelled: 0 kept, 3 gone",
    ]


def test_report_warns_when_the_commits_were_not_counted() -> None:
    result = report_on(attempts_on("pg-1", 1), [])
    assert result.holds is None
    assert str(result).endswith("· the commits were not counted, so it is unknown whether any were lost")
