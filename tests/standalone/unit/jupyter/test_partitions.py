"""The partition explorer without a lab: its sides, what is predicted, and what a recording shows."""

from __future__ import annotations

import threading
from dataclasses import replace
from types import SimpleNamespace
from typing import cast

import pytest

from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.common.waiting import wait_until
from labhelpers.incidents import CATALOGUE
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, Timing
from labhelpers.jupyter.widgets.partition_runs import (
    PartitionOutcome,
    PartitionRun,
    in_roles,
    incident_for,
    is_certain,
    sides_of,
    watch_seconds,
)
from labhelpers.jupyter.widgets.partitions import Explorer, _Map, _picture
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, MemberSample, Record
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.scenes import predict
from tests.support.scripted_lab import topology

pytestmark = pytest.mark.usefixtures("english")

TOPOLOGY = topology()
LEADER = Member("pg-2", "leader", "running")
FIRST, LAST = Member("pg-1", "replica", "streaming"), Member("pg-3", "replica", "streaming")
CLUSTER = Cluster("17-main", (FIRST, LEADER, LAST))
SYNCHRONOUS = Cluster("17-main", (FIRST, LEADER, replace(LAST, role="sync_standby")))
LAB_STATE = LabState(TOPOLOGY, dict.fromkeys(TOPOLOGY.names, "running"), CLUSTER, "e1", ())
SHORT = Timing(20, 6, 6)


@pytest.mark.parametrize(
    ("sides", "found"),
    [
        (("leader", "etcd"), (("pg-2",), ("e1", "e2", "e3"))),
        (("leader", "replicas"), (("pg-2",), ("pg-1", "pg-3"))),
        (("leader,replica", "rest"), (("pg-1", "pg-2"), ("e1", "e2", "e3", "pg-3", "backup"))),
        (("pg-1,e1", "pg-2,e2", "rest"), (("e1", "pg-1"), ("e2", "pg-2"), ("e3", "pg-3", "backup"))),
    ],
)
def test_partition_sides_accept_nodes_groups_and_roles(
    sides: tuple[str, ...], found: tuple[tuple[str, ...], ...]
) -> None:
    assert sides_of(TOPOLOGY, CLUSTER, *sides) == found


def test_isolated_replica_is_the_synchronous_standby_if_there_is_one() -> None:
    assert sides_of(TOPOLOGY, SYNCHRONOUS, "leader,replica", "rest")[0] == ("pg-2", "pg-3")


def test_wrong_sides_are_refused_with_their_reason() -> None:
    with pytest.raises(UnknownNodeError):
        sides_of(TOPOLOGY, CLUSTER, "leader", "pg-9")
    with pytest.raises(LabError, match="needs a leader"):
        sides_of(TOPOLOGY, Cluster("17-main", (FIRST, LAST)), "leader", "etcd")
    with pytest.raises(UsageError, match="only be cut off from the leader"):
        incident_for(LAB_STATE, ("clients", "etcd"), one_way=False)


def test_each_partition_is_an_incident_of_the_catalogue() -> None:
    assert incident_for(LAB_STATE, ("leader", "clients"), one_way=False) == ("primary-cut-from-client", ())
    assert incident_for(LAB_STATE, ("leader", "etcd"), one_way=True)[0] == "one-way-partition"


def test_a_partition_is_described_by_roles() -> None:
    trapped_sides = (("pg-1", "pg-2"), ("e1", "e2", "e3", "pg-3", "backup"))
    assert in_roles(TOPOLOGY, "pg-2", trapped_sides) == "leader\xa0+\xa01 replica | 1 replica\xa0+\xa0etcd"
    assert in_roles(TOPOLOGY, "pg-2", (("pg-2",), ("e1", "e2")), one_way=True) == "leader → e1\xa0+\xa0e2"


@pytest.mark.parametrize(
    ("prediction", "effect"),
    [
        (predict("failover", leaders=("pg-2", "pg-3")), PartitionOutcome("another", True)),
        (predict("none", leaders=("pg-1",)), PartitionOutcome("same", True)),
        (predict("read-only"), PartitionOutcome("nobody", False)),
        (Prediction("until-healed", leaders=("pg-1",)), PartitionOutcome("same", False)),
        (Prediction("unknown"), None),
    ],
)
def test_a_prediction_says_who_is_leader_and_whether_clients_can_write(
    prediction: Prediction, effect: PartitionOutcome | None
) -> None:
    assert PartitionOutcome.predicted(prediction, "pg-1") == effect


@pytest.mark.parametrize(
    ("prediction", "seconds"),
    [
        (Prediction("failover", 15, 24, ("pg-2",), old_leader="pg-1"), 29),
        (Prediction("read-only", 6, 18, old_leader="pg-1"), 29),  # only then is it certain that nobody takes over
        (predict("none", leaders=("pg-1",)), 18),
        (Prediction("until-healed", leaders=("pg-1",), old_leader="pg-1"), 18),
        (Prediction("standby", 59, 66, ("pg-1",), old_leader="pg-1"), 69),
    ],
)
def test_a_partition_lasts_until_its_effect_is_certain(
    prediction: Prediction, seconds: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("WORKSHOP_SLOWNESS", raising=False)
    assert watch_seconds(prediction, SHORT) == seconds


def recorded(until: float, *, in_recovery: bool, new_leader: str | None = None) -> Recording:
    """A partition after 10 s. The client wrote up to ``until``; afterwards there is another leader, or none."""
    zero = scenes.ZERO
    records: list[Record] = [scenes.header(), ClientInfo(zero, "app", None, 10.0), KeyEvent(zero, "held", "pg-1", 1)]
    records += [
        Attempt(zero + n / 10, zero + n / 10 + 0.01, "app", n, 1, "acknowledged", "pg-1", 3)
        for n in range(1, int(until * 10))
    ]
    records += [Mark(zero + 10, "m1", "partition", ("pg-1", "e1")), MemberSample(zero, "pg-1", in_recovery=False)]
    if new_leader:
        records += [
            KeyEvent(zero + 30, "absent"),
            KeyEvent(zero + 32, "held", new_leader),
            Attempt(zero + 33, zero + 33.1, "app", 900, 1, "acknowledged", new_leader, 4),
        ]
    return Recording([*records, MemberSample(zero + 40, "pg-1", in_recovery=in_recovery)])


@pytest.mark.parametrize(
    ("recording", "effect"),
    [
        (recorded(40, in_recovery=False), PartitionOutcome("same", True)),
        (recorded(10, in_recovery=False), PartitionOutcome("same", False)),
        (recorded(20, in_recovery=True), PartitionOutcome("nobody", False)),
        (recorded(20, in_recovery=True, new_leader="pg-3"), PartitionOutcome("another", True)),
    ],
)
def test_partition_outcome_is_read_from_the_recording(recording: Recording, effect: PartitionOutcome) -> None:
    outage = measure_outage(recording)
    assert outage is not None
    assert PartitionOutcome.measured(outage, recording) == effect


@pytest.mark.parametrize(("last_commit", "certain"), [(40, True), (39, False), (20, True)])
def test_short_client_pause_is_not_a_certain_outcome(last_commit: float, certain: bool) -> None:
    outage = measure_outage(recorded(last_commit, in_recovery=False))
    assert outage is not None and outage.interrupted is (last_commit < 40)
    assert is_certain(outage, watch_for_seconds=25) is certain
    assert not is_certain(outage, watch_for_seconds=35)


def test_continued_writes_imply_an_unchanged_leader() -> None:
    """A busy machine may have missed the latest sample."""
    recording = Recording([*recorded(40, in_recovery=False).records, MemberSample(scenes.ZERO + 40, "pg-1")])
    outage = measure_outage(recording)
    assert outage is not None and PartitionOutcome.measured(outage, recording) == PartitionOutcome("same", True)


def test_partition_diagram_renders_without_a_kernel_and_labels_its_sides() -> None:
    groups = (("pg-2",), ("e1", "e2", "e3"))
    html, plain = _picture(LAB_STATE, groups, predict("failover", leaders=("pg-1", "pg-3")))
    assert "pg-2 A" in plain and "e3 B" in plain and "pg-1," in plain
    assert "pg-1 or pg-3 leads" in plain and "pg-1 or pg-3 leads" in html
    assert "<style" not in html and "var(" not in html.replace("var(--jp-code-font-family,monospace)", "")


class ScriptedExplorer:
    leader = "pg-2"

    def __init__(self) -> None:
        self.asked: list[object] = []
        self.may_end = threading.Event()

    def run(self, *sides: str, one_way: bool) -> SimpleNamespace:
        assert self.may_end.wait(10)
        return SimpleNamespace(measured="same leader")

    def predict(self, *sides: str, one_way: bool) -> Prediction:
        self.asked.append((sides, one_way))
        return predict("none", leaders=("pg-1",))


def test_a_click_moves_a_node_to_the_next_side() -> None:
    explorer = ScriptedExplorer()
    map_widget = _Map(cast(Explorer, explorer), TOPOLOGY)
    for node, clicks in (("pg-1", 1), ("e1", 2), ("e2", 2), ("e3", 4)):
        for _ in range(clicks):
            map_widget._buttons[node].click()
    wait_until(lambda: "Writes go on." in map_widget._message.value, goal="the prediction", timeout=10)
    assert map_widget.sides == ["pg-1", "e1,e2"] and (("pg-1", "e1,e2"), False) in explorer.asked
    assert map_widget._buttons["e1"].description == "e1 · B" and not map_widget._run_button.disabled
    assert "Writes go on." in map_widget._message.value and "Leader: pg-2" in map_widget._leader.value


def map_with(explorer: ScriptedExplorer, sides: str) -> _Map:
    """A map on which the first etcd members are on the sides with these letters."""
    map_widget = _Map(cast(Explorer, explorer), TOPOLOGY)
    for node, letter in zip(TOPOLOGY.etcd, sides, strict=False):
        while not map_widget._buttons[node].description.endswith(letter):
            map_widget._buttons[node].click()
    return map_widget


@pytest.mark.parametrize("sides", ["AB", "BC", "CAB"])
def test_one_way_checkbox_names_every_blocked_direction(sides: str) -> None:
    map_widget, letter = map_with(ScriptedExplorer(), sides), dict(zip(TOPOLOGY.etcd, sides, strict=False))
    kind, groups = incident_for(LAB_STATE, map_widget.sides, one_way=True)
    fault = CATALOGUE[kind].action(TOPOLOGY, *groups).fault
    assert fault is not None
    blocked = sorted(f"{letter[source]} → {letter[destination]}" for source, destination in fault.blocked_pairs)
    assert map_widget._one_way.description == f"block only {', '.join(blocked)}"


def test_map_says_that_its_experiment_runs_and_cannot_be_changed_meanwhile() -> None:
    map_widget = map_with(explorer := ScriptedExplorer(), "AB")
    controls = [*map_widget._buttons.values(), map_widget._one_way, map_widget._run_button]
    map_widget._run_button.click()
    map_widget._predict(map_widget.sides, False)  # a prediction that comes late
    assert "The experiment is running" in map_widget._message.value and all(each.disabled for each in controls)
    explorer.may_end.set()
    wait_until(lambda: not any(each.disabled for each in controls), goal="the end", timeout=10)
    assert "measured: same leader" in map_widget._message.value


def test_empty_table_does_not_deny_the_partitions_of_an_earlier_kernel() -> None:
    with pytest.raises(UsageError, match="since the kernel started"):
        Explorer.table(cast(Explorer, SimpleNamespace(runs=[])))


def test_uncounted_commits_are_not_reported_as_kept() -> None:
    session = SimpleNamespace(accounts=[], outage=lambda: None)
    partition_run = PartitionRun(
        "leader | etcd", "asynchronous", None, PartitionOutcome("nobody", False), cast(Session, session)
    )
    assert partition_run.lost is None and partition_run.row()["commits lost"] == "—"
