"""The report on a recording keeps invariants, which pass or fail, apart from other observations."""

from __future__ import annotations

from dataclasses import replace

import pytest

from labhelpers.recording.analysis.audit import account_for
from labhelpers.recording.analysis.invariants import dual_acknowledgement, report
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.records import Attempt, AttemptOutcome, Reading
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.incident_series import CLIENTS, Series
from tests.support.scenes import report_on

pytestmark = pytest.mark.usefixtures("english")


def acknowledged(node: str, *moments: float) -> list[Attempt]:
    return [Attempt(at, at, f"at-{node}", n, 1, "acknowledged", node) for n, at in enumerate(moments, 1)]


def test_two_nodes_that_acknowledge_at_once_are_counted_in_seconds() -> None:
    old = acknowledged("pg-1", 1.0, 1.5, 2.0, 60.0, 60.2, 60.4)  # frozen from 2 to 60
    new = acknowledged("pg-2", *(30 + tick / 4 for tick in range(200)))
    assert dual_acknowledgement([*old, *new]) == pytest.approx(0.4)


def test_consecutive_writers_are_not_a_split_brain() -> None:
    moments = [tick / 4 for tick in range(20)]
    assert dual_acknowledgement([*acknowledged("pg-1", *moments), *acknowledged("pg-2", 5, 5.5, 6)]) == 0


def test_old_leader_without_patroni_breaks_the_single_writer_invariant() -> None:
    recording = Recording(scenes.two_leaders())
    both = [*recording.attempts, *acknowledged("pg-2", *(scenes.ZERO + 37 + tick / 4 for tick in range(80)))]
    result = report_on(both, [])
    assert [finding.holds for finding in result.judged] == [False] and not result.holds
    assert "two did for 19.8 s" in str(result)


def test_commits_that_were_not_counted_are_not_judged() -> None:
    text = str(report_on(acknowledged("pg-1", 1.0), []))
    assert "no acknowledged commit is lost" not in text
    assert "the commits were not counted" in text
    assert "counted" not in str(report_on([], []))


def test_lossless_failover_keeps_both_invariants_and_reports_the_outage() -> None:
    recording = Recording(scenes.frozen_primary())
    rows = {"pg-2": {"app-1": {a.sequence for a in recording.attempts if a.outcome == "acknowledged"}}}
    accounts = [account_for("app-1", recording.attempts, rows, "pg-2")]
    result = report_on(recording.records, accounts)
    assert result.holds
    assert str(result).endswith("clients waited for 32.2 s")


def test_report_ticks_nothing_for_a_program_whose_losses_and_node_are_unknown() -> None:
    session = Series().failover("primary-power-cut", dict.fromkeys(CLIENTS, 8)).session()
    accounts = session.accounts[:2]
    text = str(report_on(session.recording.records, accounts))
    assert text.splitlines() == [
        "What must hold",
        "  ✓ multi-host: no acknowledged commit is lost (0 lost of 261)",
        "  ✓ reports: no acknowledged commit is lost (0 lost of 261)",
        "  ✓ multi-host, reports: only one node at a time acknowledges commits",
        "Other observations",
        "  · shop: the commits were not counted, so it is unknown whether any were lost",
        "  · shop: it is unknown which node acknowledged the commits",
        "  · clients waited for 8.0 s",
        "  · Client shop: writes stopped for 8.0 s.",
    ]


def test_report_names_the_program_that_lost_or_repeated_commits() -> None:
    session = Series().failover("primary-power-cut", dict.fromkeys(CLIENTS, 8), lost=2).session()
    accounts = [*session.accounts[:2], replace(session.accounts[2], duplicates=1)]
    text = str(report_on(session.recording.records, accounts))
    assert "✗ shop: no acknowledged commit is lost (2 lost of 261)" in text
    assert "· shop: 1 key is stored more than once" in text


def test_two_primaries_of_which_one_commits_are_named_apart_from_a_split_brain() -> None:
    recording = Recording(scenes.two_leaders())
    results = results_of(recording)
    assert (results[0].two_primaries_seconds, results[0].split_brain_seconds) == (23.5, 0)
    assert "· two nodes were primaries for 23.5 s" in str(report(results, []))


def one(sequence: int, outcome: AttemptOutcome, at: float = 0.0) -> Attempt:
    return Attempt(at, at, "app", sequence, 1, outcome, "pg-1")


def test_lost_rows_that_a_client_had_already_read_are_counted() -> None:
    attempts = [one(n, "acknowledged", at=n / 100) for n in range(1, 102)]
    readings = [Reading(0.5, "app", 50, "pg-1"), Reading(0.5, "app", 51, "pg-1"), Reading(0.5, "other", 60, "pg-1")]
    account = account_for("app", attempts, {"pg-2": {"app": range(1, 51)}}, "pg-2", readings)
    assert (len(account.lost), account.lost_were_read) == (51, 1)
    assert account.lost_within_seconds == pytest.approx(0.5)
    assert "1 of the lost rows had already been read by a client" in str(report_on(attempts, [account]))


def test_commit_whose_wait_was_cancelled_is_no_acknowledgement() -> None:
    account = account_for("app", [one(1, "cancelled"), one(2, "cancelled")], {"pg-2": {"app": {1}}}, "pg-2")
    assert (account.acknowledged, account.lost, account.unknown) == (0, (), 0)
    assert (account.cancelled_present, account.cancelled_absent) == (1, 1)
    assert "cancelled: 1 kept, 1 gone" in str(report_on([], [account]))
