"""Recording features that chapters use: faults injected by hand, and the time at which clients write again."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, cast

import pytest

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.recording import experiment
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.marks import Marks
from labhelpers.recording.records import Attempt, ClientInfo, KeyEvent, Mark, NodeChange, Record
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording
from tests.support import scenes

pytestmark = pytest.mark.usefixtures("english")

Z = scenes.ZERO


@dataclass
class Scripted:
    """A session whose recording is written by the test; marks go into it as a real one's do."""

    records: list[Record]
    name: str = "07-scene"
    accounts: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.marks = Marks(lambda: self.recording, self.records.append, lambda mark, leader: None)

    @property
    def recording(self) -> Recording:
        return Recording(self.records)

    def outage(self, client: str | None = None) -> Outage | None:
        return measure_outage(self.recording, client=client)

    def prediction(self) -> None: ...

    def check(self) -> None: ...


def session(*records: Record) -> Session:
    return cast(Session, Scripted([scenes.header(), KeyEvent(Z, "held", "pg-1", 1), *records]))


def frozen(*nodes: str, at: float = 10.0) -> list[Record]:
    return [
        *(NodeChange(Z, node, "running") for node in nodes),
        *(NodeChange(Z + at + 0.1 * place, node, "frozen") for place, node in enumerate(nodes)),
    ]


@pytest.mark.parametrize(
    ("nodes", "kind"),
    [
        (("pg-1",), "primary-frozen"),
        (("pg-2",), "replica-frozen"),
        (("e2",), "etcd-node-lost"),
        (("e1", "e3"), "dcs-majority-lost"),
        (("e1", "e2", "e3"), "dcs-lost"),
    ],
)
def test_manual_freeze_is_named_after_the_matching_incident(nodes: tuple[str, ...], kind: str) -> None:
    mark = session(*frozen(*nodes)).marks.by_hand()
    assert mark is not None
    assert (mark.what, mark.nodes, mark.at, mark.until) == (kind, nodes, Z + (10.1 if nodes[1:] else 10), None)


def test_time_counts_from_the_freeze_that_took_the_quorum_as_its_prediction_does() -> None:
    recorded = session(*frozen("e1"), *frozen("e2", "e3", at=24))
    recorded.marks.by_hand()
    assert (outage := recorded.outage()) and outage.fault_at == Z + 24


def test_nodes_that_freeze_one_after_the_other_are_one_incident_that_ends_with_the_last_thaw() -> None:
    scripted_session = session(*frozen("e1"))
    first = scripted_session.marks.by_hand()
    cast(Scripted, scripted_session).records += [*frozen("e2", "e3", at=10.5)[2:], NodeChange(Z + 20, "e1", "running")]
    second = scripted_session.marks.by_hand()
    assert first is not None
    assert second is not None
    assert (first.id, second.what) == (second.id, "dcs-lost")
    assert [mark.until for mark in scripted_session.recording.marks] == [None]
    cast(Scripted, scripted_session).records += [
        NodeChange(Z + at, node, "running") for at, node in ((21, "e2"), (22, "e3"))
    ]
    scripted_session.marks.by_hand()
    assert [mark.until for mark in scripted_session.recording.marks] == [Z + 22]


def test_later_freeze_is_an_incident_of_its_own() -> None:
    scripted_session = session(*frozen("e1"), NodeChange(Z + 20, "e1", "running"))
    first = scripted_session.marks.by_hand()
    cast(Scripted, scripted_session).records += frozen("pg-1", at=60.0)
    second = scripted_session.marks.by_hand()
    assert first is not None
    assert second is not None
    assert (second.what, second.nodes, second.at) == ("primary-frozen", ("pg-1",), Z + 60)
    assert [mark.until for mark in scripted_session.recording.marks] == [Z + 20, None]


def test_same_node_frozen_again_is_an_incident_of_its_own() -> None:
    again = [NodeChange(Z + 20, "pg-2", "running"), NodeChange(Z + 60, "pg-2", "frozen")]
    scripted_session = session(*frozen("pg-2"), *again, NodeChange(Z + 70, "pg-2", "running"))
    mark = scripted_session.marks.by_hand()
    assert mark is not None
    assert [(record.at, record.until) for record in scripted_session.recording.marks] == [(Z + 60, Z + 70)]


def test_panel_freeze_is_not_counted_as_manual() -> None:
    engine = Mark(Z + 9.5, "primary-frozen-1a2b3c", "primary-frozen", ("pg-1",))
    scripted_session = session(engine, *frozen("pg-1"))
    assert scripted_session.marks.by_hand() is None
    cast(Scripted, scripted_session).records += frozen("e2", at=12.0)
    mark = scripted_session.marks.by_hand()
    assert mark is not None
    assert (mark.what, mark.nodes) == ("etcd-node-lost", ("e2",))


@pytest.mark.parametrize(("kind", "nodes"), [("primary-frozen", ("pg-1",)), ("dcs-lost", scenes.ETCD)])
@pytest.mark.parametrize("until", [None, Z + 60])
def test_panel_freeze_satisfies_the_wait_for_a_manual_freeze(
    kind: str, nodes: tuple[str, ...], until: float | None
) -> None:
    clicked = Mark(Z + 9.5, f"{kind}-1a2b3c", kind, nodes, until=until)
    assert experiment.mark_by_hand(session(clicked, *frozen(*nodes)), timeout=0) == clicked


def test_missing_freeze_is_reported() -> None:
    with pytest.raises(LabError, match="Freeze one"):
        experiment.mark_by_hand(session(NodeChange(Z, "pg-1", "running")), timeout=0)


def test_wait_for_writes_includes_the_client_pinned_to_the_new_leader() -> None:
    waiting: list[Record] = [
        ClientInfo(Z, "at-pg-2", "pg-2", 20.0),
        Attempt(Z + 36, Z + 36, "at-pg-2", 1, 1, "refused", "pg-2"),
    ]
    scripted_session = cast(Session, Scripted([*scenes.two_leaders(), *waiting]))
    with pytest.raises(WaitTimeoutError):
        experiment.wait_for_writes(scripted_session, timeout=0)
    cast(Scripted, scripted_session).records.append(Attempt(Z + 37, Z + 37, "at-pg-2", 1, 2, "acknowledged", "pg-2", 4))
    outage = experiment.wait_for_writes(scripted_session, timeout=0)
    assert outage is not None and outage.new_leader == "pg-2"
