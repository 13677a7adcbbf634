"""An outage: its length and phases, whether it was as predicted, and which records belong to it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.incidents.prediction import Prediction
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.pauses import least_gap_seconds
from labhelpers.recording.analysis.timeline import last_holder
from labhelpers.recording.analysis.times import Phase
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import (
    Attempt,
    Awake,
    ClientEnd,
    ClientInfo,
    KeyEvent,
    Mark,
    NodeChange,
    NodeEvent,
    Record,
)
from labhelpers.recording.stalls import SAMPLER, Stall
from labhelpers.recording.storage import Recording

pytestmark = pytest.mark.usefixtures("english")

FAILOVER = Outage(
    fault_at=10, fault_source="mark", client="app", last_commit_at=10, key_gone_at=35, key_taken_at=37,
    promoted_at=38, first_commit_at=41, old_leader="pg-1", new_leader="pg-2", old_timeline=3, new_timeline=4,
    promoted_source="history file", prediction=None, observed_until=50,
)  # fmt: skip
RESTART = replace(
    FAILOVER,
    key_gone_at=None,
    key_taken_at=None,
    promoted_at=None,
    promoted_source=None,
    first_commit_at=14,
    new_leader="pg-1",
    new_timeline=3,
)
UNDISTURBED = replace(RESTART, last_commit_at=None, first_commit_at=None)
ONGOING = replace(RESTART, first_commit_at=None)
STALL = (Stall(15, 35),)

EXPECT_FAILOVER = Prediction("failover", 20, 40, ("pg-2",))
EXPECT_TWO_LEADERS = Prediction("two-leaders", 20, 40)
EXPECT_READ_ONLY = Prediction("read-only", 10, 20)
EXPECT_NOTHING = Prediction("none")


# The length and the phases


@pytest.mark.parametrize(
    ("outage", "bounds", "seconds", "text"),
    [
        pytest.param(FAILOVER, (31, 31), 31, "31.0 s", id="over"),
        pytest.param(UNDISTURBED, (0, 0), 0, None, id="undisturbed"),
        pytest.param(ONGOING, (40, 40), None, None, id="still waiting"),
        pytest.param(
            replace(FAILOVER, stalls=STALL), (11, 31), None, "at least 11.0 s, at most 31.0 s", id="client stalled"
        ),
        pytest.param(
            replace(FAILOVER, stalls=(Stall(20, 20, slept_seconds=60),)),
            (31, 91),
            None,
            "at least 31.0 s, at most 91.0 s",
            id="machine slept",
        ),
        pytest.param(
            replace(FAILOVER, first_commit_at=40, stalls=(Stall(20, 23),)),
            (27, 30),
            30,
            "30.0 s",
            id="a tenth unmeasured",
        ),
    ],
)
def test_outage_has_an_exact_duration_only_if_the_test_client_was_running(
    outage: Outage, bounds: tuple[float, float], seconds: float | None, text: str | None
) -> None:
    assert (outage.bounds, outage.outage_seconds, outage.waited_words) == (bounds, seconds, text)
    assert outage.seconds == (seconds or None)


def test_each_phase_begins_where_the_previous_one_ends() -> None:
    assert replace(FAILOVER, last_commit_at=15).phases == (
        Phase("writes go on", 0, 5, "client"),
        Phase("detect", 5, 20, "etcd watch"),
        Phase("elect", 25, 2, "etcd watch"),
        Phase("promote", 27, 1, "history file"),
        Phase("reconnect", 28, 3, "client"),
    )


def test_phases_are_titled_by_name() -> None:
    phases = [*replace(FAILOVER, last_commit_at=15).phases, *RESTART.phases]
    assert [phase.title for phase in phases] == [phase.name for phase in phases]


def test_outage_without_an_end_or_a_key_change_has_no_phases() -> None:
    assert replace(ONGOING, last_commit_at=15).phases == ()


@pytest.mark.parametrize(
    ("outage", "sentence"),
    [
        (UNDISTURBED, "Clients noticed nothing: writes continued."),
        (ONGOING, "Writes had not resumed after 40.0 s."),
        (RESTART, "pg-1 remained the leader; clients waited 4.0 s."),
        (replace(RESTART, old_leader=None, new_leader=None), "the leader remained the leader; clients waited 4.0 s."),
        (
            replace(FAILOVER, last_commit_at=15),
            "pg-2 (timeline 4) took over from pg-1; clients waited 26.0 s "
            "(counted from the incident: writes go on 5.0 s, "
            "detect 20.0 s, elect 2.0 s, promote 1.0 s, reconnect 3.0 s).",
        ),
        (
            replace(FAILOVER, key_gone_at=None, promoted_at=None, new_timeline=None),
            "pg-2 took over from pg-1; clients waited 31.0 s (elect 27.0 s, reconnect 4.0 s).",
        ),
    ],
)
def test_outage_summary_names_the_leader_and_how_long_clients_waited(outage: Outage, sentence: str) -> None:
    assert outage.sentence() == sentence


# The comparison with the prediction


@pytest.mark.parametrize(
    ("outage", "prediction", "is_as_predicted"),
    [
        (FAILOVER, None, None),
        (FAILOVER, Prediction("unknown"), None),
        (replace(FAILOVER, old_leader=None), EXPECT_FAILOVER, None),
        (FAILOVER, EXPECT_FAILOVER, True),
        (FAILOVER, replace(EXPECT_FAILOVER, leaders=("pg-3",)), False),
        (FAILOVER, EXPECT_TWO_LEADERS, True),
        (ONGOING, EXPECT_FAILOVER, None),
        (RESTART, EXPECT_FAILOVER, False),
        (UNDISTURBED, EXPECT_FAILOVER, False),
        (ONGOING, EXPECT_READ_ONLY, True),
        (replace(FAILOVER, fault_until=36), EXPECT_READ_ONLY, True),
        (replace(FAILOVER, fault_until=37), EXPECT_READ_ONLY, False),
    ],
)
def test_outcome_is_as_predicted_if_the_predicted_member_leads(
    outage: Outage, prediction: Prediction | None, is_as_predicted: bool | None
) -> None:
    assert replace(outage, prediction=prediction).outcome_predicted is is_as_predicted


@pytest.mark.parametrize(
    ("outage", "prediction", "seconds", "is_within"),
    [
        pytest.param(FAILOVER, None, 31, None, id="no prediction"),
        pytest.param(FAILOVER, EXPECT_FAILOVER, 31, True, id="first commit"),
        pytest.param(RESTART, EXPECT_FAILOVER, 4, False, id="first commit, too early"),
        pytest.param(ONGOING, EXPECT_FAILOVER, None, None, id="no commit yet"),
        pytest.param(FAILOVER, EXPECT_TWO_LEADERS, 28, True, id="promotion"),
        pytest.param(replace(FAILOVER, promoted_at=None), EXPECT_TWO_LEADERS, 27, True, id="leader key instead"),
        pytest.param(replace(FAILOVER, stalls=STALL), EXPECT_TWO_LEADERS, 28, True, id="needs no client"),
        pytest.param(replace(ONGOING, last_commit_at=25), EXPECT_READ_ONLY, 15, True, id="last commit"),
        pytest.param(replace(ONGOING, last_commit_at=9), EXPECT_READ_ONLY, 0, False, id="last commit before the fault"),
        pytest.param(replace(ONGOING, stalls=STALL), EXPECT_READ_ONLY, None, None, id="client stalled"),
        pytest.param(UNDISTURBED, EXPECT_NOTHING, 0, True, id="no pause"),
        pytest.param(RESTART, EXPECT_NOTHING, 4, False, id="pause"),
    ],
)
def test_prediction_is_compared_with_the_event_that_it_predicts(
    outage: Outage, prediction: Prediction | None, seconds: float | None, is_within: bool | None
) -> None:
    outage = replace(outage, prediction=prediction)
    assert (outage.measured_seconds, outage.within_prediction) == (seconds, is_within)


def test_outage_summary_reports_a_wrong_prediction() -> None:
    assert replace(RESTART, prediction=EXPECT_FAILOVER).sentence() == (
        f"{RESTART.sentence()} The outcome was not as predicted. The prediction: {EXPECT_FAILOVER.short()}"
    )
    assert replace(RESTART, prediction=Prediction("unknown")).sentence() == RESTART.sentence()


@pytest.mark.parametrize(("low", "high", "comparison"), [(20, 40, "within"), (20, 25, "above"), (35, 40, "below")])
def test_outage_summary_compares_with_the_prediction_without_repeating_the_duration(
    low: float, high: float, comparison: str
) -> None:
    outage = replace(FAILOVER, last_commit_at=FAILOVER.fault_at - 0.1)
    predicted = replace(outage, prediction=replace(EXPECT_FAILOVER, low_seconds=low, high_seconds=high))
    verdict = f"That is {comparison} the simulated range of {low}–{high} s."
    assert predicted.sentence() == f"{outage.sentence()} {verdict}"


def test_outage_summary_times_the_promotion_if_that_is_the_predicted_event() -> None:
    sentence = replace(FAILOVER, prediction=EXPECT_TWO_LEADERS).sentence()
    assert "The promotion came 28.0 s after the fault. That is within" in sentence


@pytest.mark.parametrize("outage", [FAILOVER, RESTART, ONGOING], ids=["right", "wrong", "open"])
def test_outage_summary_names_once_what_was_not_simulated(outage: Outage) -> None:
    prediction = replace(EXPECT_FAILOVER, unmodelled=("pre_promote (pg-2)",))
    assert replace(outage, prediction=prediction).sentence().count("pre_promote (pg-2)") == 1


# Which records belong to an outage

CLIENT = ClientInfo(0, "app", rate=1)
FAULT = Mark(10, "fault", "primary-frozen", ("pg-1",))


def commits(*times: float, client: str = "app", timeline: int | None = 3) -> list[Attempt]:
    return [Attempt(at, at, client, int(at), 1, "acknowledged", timeline=timeline) for at in times]


def outage_of(*records: Record, **options: Any) -> Outage:
    """pg-1 holds the leader key at first, and the recording ends after 50 seconds."""
    recording = Recording([KeyEvent(0, "held", "pg-1"), *records, NodeChange(50, "e1", "running")])
    outage = measure_outage(recording, **options)
    assert outage is not None
    return outage


@pytest.mark.parametrize(("rate", "seconds"), [(None, 0.3), (100, 0.3), (2, 1.5)])
def test_outage_is_at_least_three_missed_commits(rate: float | None, seconds: float) -> None:
    assert least_gap_seconds(rate) == seconds


@pytest.mark.parametrize(
    ("times", "gap_begin"),
    [
        pytest.param((10, 11, 13, 14, 15, 17, 18, 19), None, id="one missed commit"),
        pytest.param((10, 11, 12, 15, 16, 17, 18, 19), 12, id="three seconds are an outage"),
        pytest.param((10, 13, 19), 13, id="the longest"),
        pytest.param((10, 14, 18, 19), 10, id="the first of equals"),
        pytest.param((0, 10, 13, 14, 15, 16, 17, 18, 19), 10, id="not one that ended with the fault"),
        pytest.param(tuple(range(10, 17)), 16, id="still waiting at the end"),
        pytest.param((*range(10, 19), 40), None, id="not one that belongs to the next fault"),
    ],
)
def test_outage_is_the_longest_gap_after_the_fault(times: tuple[float, ...], gap_begin: float | None) -> None:
    faults = replace(FAULT, at=10.5), Mark(20, "next", "partition")
    end = ClientEnd(max(20, times[-1]), "app")
    assert outage_of(CLIENT, *faults, *commits(*times), end, fault=faults[0]).last_commit_at == gap_begin


def test_failover_is_assembled_from_the_client_the_watch_and_the_history_file() -> None:
    outage = outage_of(
        CLIENT,
        replace(FAULT, until=45),
        *commits(9, 10),
        *commits(*range(41, 51), timeline=4),
        KeyEvent(35, "absent"),
        KeyEvent(36, "absent"),
        KeyEvent(37, "held", "pg-2"),
        NodeEvent(37.5, "pg-2", "leads", 4, "patroni api"),
        NodeEvent(38, "pg-2", "promoted", 4, "history file"),
    )
    counted = {"pauses": outage.pauses, "failed_attempts": 0, "pace": outage.pace, "holders": ("pg-2",)}
    assert outage == replace(FAILOVER, fault_until=45, fault=replace(FAULT, until=45), least_gap_seconds=3, **counted)


def test_promotion_is_the_new_leaders_first_after_the_key_expired() -> None:
    promotions = [NodeEvent(at, node, "promoted", 4) for at, node in [(20, "pg-2"), (36, "pg-3"), (45, "pg-2")]]
    keys = KeyEvent(35, "absent"), KeyEvent(37, "held", "pg-2")
    outage = outage_of(FAULT, *keys, *promotions, NodeEvent(38, "pg-2", "promoted", 5))
    assert (outage.promoted_at, outage.new_timeline) == (38, 5)
    assert outage_of(FAULT, NodeEvent(38, "pg-1", "promoted", 5)).promoted_at is None


@pytest.mark.parametrize(
    ("keys", "gone_at", "taken_at", "leader"),
    [
        pytest.param([KeyEvent(20, "held", "pg-1")], None, None, "pg-1", id="renewed"),
        pytest.param([KeyEvent(20, "unknown")], None, None, "pg-1", id="etcd has no majority"),
        pytest.param([KeyEvent(20, "absent")], 20, None, None, id="expired"),
        pytest.param([KeyEvent(20, "absent"), KeyEvent(22, "held", "pg-1")], 20, 22, "pg-1", id="taken again"),
        pytest.param([KeyEvent(22, "held", "pg-2")], 22, 22, "pg-2", id="expiry not observed"),
        pytest.param([KeyEvent(2, "absent"), KeyEvent(3, "held", "pg-3")], None, None, "pg-3", id="before the fault"),
    ],
)
def test_leader_key_changes_only_by_expiry_or_another_holder(
    keys: list[KeyEvent], gone_at: float | None, taken_at: float | None, leader: str
) -> None:
    outage = outage_of(FAULT, *keys)
    assert (outage.key_gone_at, outage.key_taken_at, outage.new_leader) == (gone_at, taken_at, leader)


def test_leader_is_unknown_before_the_first_key_event() -> None:
    keys = [KeyEvent(5, "held", "pg-1"), KeyEvent(6, "absent")]
    assert [last_holder(keys, at) for at in (4, 5, 7)] == [None, keys[0], keys[0]]


@pytest.mark.parametrize(
    ("records", "fault_at", "source"),
    [
        pytest.param([FAULT, NodeChange(11, "pg-1", "frozen")], 11, "lxc", id="freeze"),
        pytest.param([FAULT, NodeChange(20, "pg-1", "frozen")], 20, "lxc", id="slow freeze"),
        pytest.param([FAULT, NodeChange(21, "pg-1", "frozen")], 10, "mark", id="later freeze"),
        pytest.param([FAULT, NodeChange(9, "pg-1", "frozen")], 10, "mark", id="earlier freeze"),
        pytest.param([FAULT, NodeChange(11, "pg-2", "frozen")], 10, "mark", id="another node"),
        pytest.param(
            [FAULT, NodeChange(15, "pg-1", "frozen"), Awake(5, 0, SAMPLER), Awake(50, 15, SAMPLER)],
            10,
            "mark",
            id="freeze noticed late",
        ),
        pytest.param([NodeChange(0, "pg-1", "running"), NodeChange(12, "pg-1", "stopped")], 12, "lxc", id="by hand"),
        pytest.param(
            [NodeChange(0, "pg-3", "stopped"), KeyEvent(5, "absent", exact=False), KeyEvent(30, "absent")],
            30,
            "etcd watch",
            id="only the key expired",
        ),
    ],
)
def test_fault_time_comes_from_the_most_exact_source(records: list[Record], fault_at: float, source: str) -> None:
    outage = outage_of(*records)
    assert (outage.fault_at, outage.fault_source) == (fault_at, source)


@pytest.mark.parametrize(
    ("last_commit_at", "fault_at", "source"), [(7, 10, "mark"), (8, 8, "client"), (9, 9, "client"), (10, 10, "mark")]
)
def test_fault_time_is_the_last_commit_if_writes_stop_during_the_injection(
    last_commit_at: float, fault_at: float, source: str
) -> None:
    outage = outage_of(CLIENT, replace(FAULT, ordered_at=8), *commits(last_commit_at))
    assert (outage.fault_at, outage.fault_source) == (fault_at, source)


@pytest.mark.parametrize(("client", "last_commit_at"), [(None, 9), ("app", 9), ("reports", 10)])
@pytest.mark.parametrize("clients", [[], [CLIENT, ClientInfo(0, "reports")]], ids=["undeclared", "declared"])
def test_chosen_client_is_measured_or_else_the_first(
    clients: list[ClientInfo], client: str | None, last_commit_at: float | None
) -> None:
    outage = outage_of(*clients, FAULT, *commits(9), *commits(10, client="reports"), client=client)
    assert (outage.client, outage.last_commit_at) == (client or "app", last_commit_at)


def test_unknown_client_is_refused_with_the_known_names() -> None:
    with pytest.raises(UsageError, match=r"no client 'absent'.*'multi-host'"):
        outage_of(CLIENT, FAULT, *commits(9), client="absent")


def test_stall_after_the_outage_does_not_affect_its_duration() -> None:
    attempts = [*commits(10), *commits(20, 21, 22, 48, 49, 50, timeline=4)]
    outage = outage_of(CLIENT, FAULT, *attempts, Awake(22, 0, "app"), Awake(50, 48, "app"))
    assert (outage.client_seconds, outage.old_timeline, outage.new_timeline) == (10, 3, 4)


def test_client_that_was_stopped_is_not_waiting() -> None:
    outage = outage_of(CLIENT, FAULT, *commits(*range(20)), ClientEnd(20, "app"))
    assert outage.undisturbed and outage.is_over


def test_outage_ends_at_the_next_incident_and_not_at_a_label() -> None:
    label, incident = Mark(15, "label", "note", is_incident=False), Mark(30, "next", "partition")
    outage = outage_of(FAULT, label, incident, KeyEvent(31, "held", "pg-2"), fault=FAULT)
    assert (outage.observed_until, outage.failed_over) == (29.7, False)
    assert outage_of(FAULT, label).fault_at == 10


def test_leader_that_lost_the_key_in_between_did_not_remain_the_leader() -> None:
    outage = replace(RESTART, key_gone_at=RESTART.fault_at + 1, key_taken_at=RESTART.fault_at + 2)
    assert outage.sentence().startswith("pg-1 lost the leader key and acquired it again; clients waited 4.0 s")
