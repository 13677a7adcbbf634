"""Whether a program has recovered, which of its pauses are ordinary, and when the nodes contradict it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pandas as pd
import pytest

from labhelpers import charts, experiment
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.collectors.output import Output
from labhelpers.recording.records import Awake, ClientInfo, Mark, ProgramEnd
from tests.support.dice import dice
from tests.support.services import END, FAULT, PROMOTED, SHOP, UNDO, Z, samples, service, ticks

pytestmark = pytest.mark.usefixtures("english")

BEFORE, RESUMED = ticks(0, FAULT, 0.1), 56.0
AFTER = ticks(RESUMED, END, 0.1)


def row(session: Any) -> Any:
    return experiment.results(session).iloc[0]


def texts(session: Any) -> list[str]:
    """The headline and the summary."""
    headline = charts.incident_figure(session.recording, accounts=session.accounts).layout.meta
    return [text.replace("\N{NO-BREAK SPACE}", " ") for text in (headline, " ".join(summary_sentences(session)))]


@pytest.mark.parametrize("number", range(24))
def test_printed_log_with_noise_workers_and_batches_gives_the_known_figures(number: int) -> None:
    draw = dice(number)
    every, batch = draw.choice([(0.1, 1), (0.25, 1), (1.0, 5), (2.0, 20), (3.0, 7)])
    names = [f"w{position}" for position in range(draw.randrange(1, 7))]
    hung = draw.sample(names, draw.randrange(len(names)))
    slowdown, resumed_at = draw.choice([1, 1, 2]), draw.uniform(PROMOTED, PROMOTED + 5)
    backlog = ticks(resumed_at, resumed_at + 1, 0.01)
    lines = [(at, f"order {at} failed: timeout") for at in ticks(FAULT, resumed_at, 0.5)]
    for name in names:
        after = (
            ticks(resumed_at, END, every, batch)[::slowdown] if batch > 1 else ticks(resumed_at, END, every * slowdown)
        )
        times = ticks(0, FAULT, every, batch) + (ticks(UNDO, END, every, batch) if name in hung else backlog + after)
        lines += [(at, f"order {name}-{position} saved by {name}") for position, at in enumerate(times)]
    output = Output(SHOP, r"order (?P<key>\S+) saved by (?P<worker>\S+)")
    records = [r for at, line in sorted(lines) for r in output.attempts(output.stdout, f"{line}\n".encode(), Z + at)]
    session = service({}, *records, output.end(Z + END, None), nodes=samples())

    result, rate = row(session), batch / every
    assert result.outage_seconds == pytest.approx(resumed_at - ticks(0, FAULT, every, batch)[-1], abs=0.002)
    assert result.log_lines == sum("failed" in line for _, line in lines)
    assert result.rate_before == pytest.approx(len(names) * rate, rel=0.02)
    assert result.rate_after == pytest.approx((len(names) - len(hung)) * rate / slowdown, rel=0.03)
    assert result.recovered == (not hung and slowdown == 1) and result.resumed and not result.resumed_after_undo
    assert session.outage().pace.idle_workers == tuple(sorted(hung))


@pytest.mark.parametrize(("every", "recovered"), [(0.13, True), (0.137, False)])
def test_three_quarters_of_the_rate_are_a_recovery(every: float, recovered: bool) -> None:
    session = service({None: BEFORE + ticks(RESUMED, END, every)})
    assert row(session).recovered == recovered
    assert all(("did not recover: 7.3 commits a second, 10.0 before." in text) != recovered for text in texts(session))
    assert ("not recovered" in experiment.compare(session)["no commit for"][0]) != recovered


def test_one_hung_worker_among_many_shows_only_by_its_name() -> None:
    workers = {f"w{number}": BEFORE + AFTER for number in range(5)} | {"stuck": BEFORE + ticks(UNDO, END, 0.1)}
    session = service(workers, ProgramEnd(Z + END, SHOP, error="OperationalError: timeout", error_at=Z + 40))
    assert all("no commit from stuck" in text for text in texts(session)) and "OperationalError" in texts(session)[1]
    unnamed = service({None: [at for times in workers.values() for at in times]})
    assert "judged by its rate alone: 50.1 commits a second, 60.2 before" in texts(unnamed)[1]


def test_worker_that_hangs_is_found_although_the_others_never_paused() -> None:
    workers = {f"w{number}": ticks(0, END, 0.1) for number in range(5)} | {"stuck": ticks(0, FAULT + 1, 0.1)}
    assert row(service(workers))[["outage_seconds", "recovered"]].tolist() == [0, False]


def test_slow_worker_is_not_judged_before_its_turn() -> None:
    workers = {"fast": BEFORE + AFTER, "job": [5, 15, 25]}
    assert row(service(workers, undo=RESUMED + 12)).recovered is pd.NA
    assert not row(service(workers, undo=RESUMED + 25)).recovered


def test_too_short_a_time_before_or_after_gives_no_rate() -> None:
    figures = ["rate_before", "rate_after", "recovered"]
    assert row(service({None: BEFORE[-50:] + AFTER}))[figures].isna().all()
    assert row(service({None: BEFORE + AFTER}, undo=RESUMED + 7))[figures].isna().tolist() == [False, True, True]


def test_program_that_hangs_or_crashes_has_not_recovered() -> None:
    assert not row(service({None: BEFORE})).recovered
    until_exit = {None: BEFORE + ticks(RESUMED, UNDO - 1, 0.1)}
    assert not row(service(until_exit, ProgramEnd(Z + UNDO - 1, SHOP, 1))).recovered
    assert row(service({None: BEFORE + ticks(RESUMED, 70, 0.1)}, ProgramEnd(Z + 70, SHOP, 0))).recovered


@pytest.mark.parametrize(("error_at", "is_quoted"), [(RESUMED + 1, False), (END - 1, True)])
def test_error_is_quoted_if_a_recovered_program_keeps_failing(error_at: float, is_quoted: bool) -> None:
    end = ProgramEnd(Z + END, SHOP, error="cannot execute INSERT", error_at=Z + error_at)
    assert ("cannot execute INSERT" in texts(service({None: BEFORE + AFTER}, end))[1]) == is_quoted


def test_pause_between_batches_is_no_outage_and_the_summary_names_the_limit() -> None:
    session = service({None: ticks(0, END, 2, batch=20)}, ClientInfo(Z + 10, SHOP, rate=10, usual_pause=2))
    assert row(session)[["outage_seconds", "resumed_after_undo", "recovered"]].tolist() == [0, False, True]
    assert "a pause below 4.0 s cannot be seen" in texts(session)[1]
    chart_data = chart_data_of(session.recording.records)
    assert [stretch.what for stretch in chart_data.strip_of(chart_data.clients[SHOP])] == ["writing"]


def test_one_accident_before_the_fault_hides_no_outage() -> None:
    times = ticks(0, 10, 0.1) + ticks(15, FAULT, 0.1) + ticks(FAULT + 2, END, 0.1)
    assert row(service({None: times})).outage_seconds == pytest.approx(2.1)


@pytest.mark.parametrize(("stopped_at", "expected"), [(FAULT, True), (UNDO - 0.1, False), (UNDO + 2, False)])
def test_only_a_pause_that_the_undo_ended_counts_as_such(stopped_at: float, expected: bool) -> None:
    result = row(service({None: ticks(0, stopped_at, 0.1) + ticks(UNDO + 4, END, 0.1)}))
    assert result.outage_seconds > 1 and result.resumed_after_undo == expected


def test_commits_without_a_primary_make_the_figures_unknown() -> None:
    session = service({None: BEFORE + ticks(FAULT, RESUMED, 0.5) + AFTER}, nodes=samples())
    session.accounts.append(Account(SHOP, "pg-2", len(session.recording.attempts), (301, 302), 0, 0, 0))
    assert row(session)[["resumed", "recovered", "outage_seconds", "waited_seconds", "lost_commits"]].isna().all()
    assert "while every node was off, frozen or in recovery" in texts(session)[1] and "LOST" not in texts(session)[1]


def test_slow_pattern_makes_the_figures_unknown_and_says_so() -> None:
    session = service({None: BEFORE}, ProgramEnd(Z + FAULT + 1, SHOP, is_pattern_slow=True))
    assert row(session)[["resumed", "recovered", "outage_seconds", "waited_seconds", "lost_commits"]].isna().all()
    assert "its pattern could not keep up" in texts(session)[1]


def test_late_line_is_no_contradiction() -> None:
    assert row(service({None: [*BEFORE, FAULT + 2, *AFTER]}, nodes=samples())).outage_seconds == 24


@pytest.mark.parametrize(
    "state", [{"node_state": "running"}, {"node_state": "running", "role": "leader", "in_recovery": False}, None]
)
def test_node_that_was_not_seen_or_is_a_primary_without_the_key_may_commit(state: Any) -> None:
    kept = (s for s in samples() if state or s.member != "pg-1" or s.at < Z + FAULT + 1)
    nodes = [replace(sample, **state) if state and sample.member == "pg-1" else sample for sample in kept]
    assert row(service({None: ticks(0, END, 0.1)}, nodes=nodes)).outage_seconds == 0


@pytest.mark.parametrize(
    "state", [{"node_state": "frozen"}, {"node_state": "absent"}, {"node_state": "running", "state": "stopped"}]
)
def test_frozen_node_or_stopped_postgres_confirms_nothing(state: Any) -> None:
    nodes = [replace(sample, **state) if sample.node_state == "stopped" else sample for sample in samples()]
    assert service({None: [*BEFORE, FAULT + 4, *AFTER]}, nodes=nodes).outage().is_contradicted


def test_commit_just_before_the_sample_that_shows_a_promotion_is_no_contradiction() -> None:
    assert row(service({None: [*BEFORE, PROMOTED - 1, *AFTER]}, nodes=samples())).outage_seconds == pytest.approx(24.1)


def test_line_that_a_stalled_recording_read_late_is_no_contradiction() -> None:
    awake = [Awake(Z + FAULT, Z, SHOP), Awake(Z + END, Z + FAULT + 8, SHOP)]
    assert not service({None: [*BEFORE, FAULT + 8, *AFTER]}, *awake, nodes=samples()).outage().is_contradicted


@pytest.mark.parametrize(
    ("last_commit_at", "end", "resumed", "recovered"),
    [
        (FAULT, ProgramEnd(Z + FAULT + 1, SHOP, 0), False, False),
        (PROMOTED - 2, ProgramEnd(Z + PROMOTED - 2, SHOP, 1), False, False),
        (UNDO + 5, ProgramEnd(Z + UNDO + 5, SHOP, 1), True, True),
        (70, ProgramEnd(Z + END, SHOP), False, False),
    ],
)
def test_exit_counts_only_until_the_undo(
    last_commit_at: float, end: ProgramEnd, resumed: bool, recovered: bool
) -> None:
    outage = service({None: ticks(0, last_commit_at, 0.1)}, end).outage()
    assert (outage.is_over, outage.recovered, outage.program_end) == (resumed, recovered, end)


def test_baseline_of_a_later_incident_is_the_time_before_the_first() -> None:
    second = Mark(Z + 105, "m2", "replica-frozen", ("pg-3",))
    recovery = service({None: BEFORE + ticks(RESUMED, END, 0.5)}, second).outage().pace
    assert (round(recovery.rate_before), round(recovery.rate_after), recovery.recovered) == (10, 2, False)
