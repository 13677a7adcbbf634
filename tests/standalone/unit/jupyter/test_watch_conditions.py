"""The conditions that ``%watch`` waits for."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import replace
from types import MappingProxyType, SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from labhelpers.common.errors import EtcdUnreachableError, LabError, PatroniUnreachableError, UsageError
from labhelpers.jupyter.magics.watch import watch
from labhelpers.jupyter.magics.watch_conditions import Observation, parse_conditions
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.nodes.topology import load_topology
from tests.support.scripted_lab import RecordingCanvas, lab

KNOWN = ("pg-1", "pg-2", "pg-3")
NOTHING: Mapping[str, str] = MappingProxyType({})


def member(name: str, role: str, state: str, timeline: int | None = 2) -> Member:
    return Member(name, role, state, timeline, 0)


def cluster(*members: Member) -> Cluster:
    return Cluster("17-main", members)


WHOLE = cluster(
    member("pg-1", "leader", "running"), member("pg-2", "replica", "streaming"), member("pg-3", "replica", "streaming")
)
FORKED = cluster(
    member("pg-1", "replica", "running", 1), member("pg-2", "leader", "running"), member("pg-3", "replica", "streaming")
)
SHORT = cluster(member("pg-2", "leader", "running"), member("pg-3", "replica", "streaming"))
HEADLESS = cluster(member("pg-2", "replica", "running"), member("pg-3", "replica", "running"))


class ScriptedPatroni(Patroni):
    """``scopes``: the cluster of each node. ``roles``: the role that each reports. Other nodes don't answer."""

    def __init__(
        self, *, confirms: bool, scopes: Mapping[str, str] = NOTHING, roles: Mapping[str, str] = NOTHING
    ) -> None:
        super().__init__(load_topology("test-unit"))
        self.confirms, self.scopes, self.roles = confirms, scopes, roles

    def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
        if node in self.roles:
            return {"state": "running", "role": self.roles[node]}
        return {"patroni": {"scope": self.scopes[node]}} if node in self.scopes else None

    def is_confirmed(self, cluster: Cluster) -> bool:
        return self.confirms


def seen(state: Cluster | None, *, failed: bool = False, **parts: Any) -> Observation:
    return Observation(state, "silent", failed, lab(**parts))


def all_hold(text: str, observation: Observation) -> bool:
    return all(condition.holds(observation) for condition in parse_conditions(text, KNOWN))


@pytest.mark.parametrize(
    ("text", "state", "holds"),
    [
        ("leader", WHOLE, True),
        ("leader", HEADLESS, False),
        ("leader", None, False),
        ("leader=pg-1", WHOLE, True),
        ("leader=pg-2", WHOLE, False),
        ("leader!=pg-1", WHOLE, False),
        ("leader!=pg-1", FORKED, True),
        ("leader!=pg-1", HEADLESS, False),
        ("healthy", WHOLE, True),
        ("healthy", FORKED, False),
        ("healthy", SHORT, False),
        ("streaming=2", WHOLE, True),
        ("streaming=1", FORKED, True),
        ("streaming=2", FORKED, False),
        ("member-gone=pg-1", SHORT, True),
        ("member-gone=pg-1", WHOLE, False),
        ("member-gone=pg-1", None, False),
        ("leader!=pg-1, streaming=1", SHORT, True),
        ("leader!=pg-1,streaming=2", SHORT, False),
    ],
)
def test_watch_condition_matches_the_cluster_state(text: str, state: Cluster | None, holds: bool) -> None:
    assert all_hold(text, seen(state, patroni=ScriptedPatroni(confirms=True))) is holds


def test_healthy_condition_needs_confirmation_from_the_members() -> None:
    """Just after a power failure, the DCS still shows the dead leader with streaming replicas."""
    assert not all_hold("healthy", seen(WHOLE, patroni=ScriptedPatroni(confirms=False)))


def test_healthy_condition_ignores_a_node_of_another_cluster() -> None:
    patroni = ScriptedPatroni(confirms=True, scopes={"pg-1": "17-dr"})
    assert all_hold("healthy", seen(SHORT, patroni=patroni))


def test_failed_condition_follows_the_commands_exit_status() -> None:
    assert all_hold("failed", seen(None, failed=True))
    assert not all_hold("failed", seen(None))


@pytest.mark.parametrize("text", ["lead", "leader=", "leader=pg-9", "streaming=two", "healthy=1", "member-gone", ""])
def test_unknown_condition_error_lists_the_valid_ones(text: str) -> None:
    with pytest.raises(UsageError, match="--until"):
        parse_conditions(text, KNOWN)


def etcd(key: object) -> SimpleNamespace:
    def leader_key() -> object:
        if isinstance(key, Exception):
            raise key
        return key

    return SimpleNamespace(leader_key=leader_key)


def roles(**by_node: str) -> SimpleNamespace:
    answers = {name.replace("_", "-"): {"role": role} for name, role in by_node.items()}
    return SimpleNamespace(node_status=lambda name, timeout: answers.get(name))


@pytest.mark.parametrize(
    ("key", "answers", "holds"),
    [
        ("a key", {"pg_2": "replica"}, False),  # a frozen leader's key has not expired yet
        (None, {"pg_2": "replica"}, True),
        (EtcdUnreachableError("e1", "frozen"), {"pg_1": "primary"}, False),  # its lease has not expired
        (EtcdUnreachableError("e1", "frozen"), {"pg_1": "replica", "pg_2": "replica"}, True),
    ],
)
def test_no_leader_condition_needs_no_leader_key_and_no_writer(
    key: object, answers: dict[str, str], holds: bool
) -> None:
    assert all_hold("no-leader", seen(None, etcd=etcd(key), patroni=roles(**answers))) is holds


def test_unpromoted_key_holder_does_not_satisfy_the_leader_condition() -> None:
    """It would refuse the next cell's commit: with an archive, its promotion can take seconds."""
    assert not all_hold("leader", seen(WHOLE, patroni=ScriptedPatroni(confirms=True, roles={"pg-1": "replica"})))
    assert all_hold("leader", seen(WHOLE, patroni=ScriptedPatroni(confirms=True, roles={"pg-1": "primary"})))


class ChangingPatroni(ScriptedPatroni):
    """Shows ``states`` one after the other; None: it does not answer."""

    def __init__(self, *states: Cluster | None) -> None:
        super().__init__(confirms=True)
        self.states = list(states)

    def cluster(self, *via: str) -> Cluster:
        state = self.states.pop(0) if len(self.states) > 1 else self.states[0]
        if state is None:
            raise PatroniUnreachableError("pg-1", "refused")
        return state


def test_a_watch_leaves_only_its_last_frame() -> None:
    canvas = RecordingCanvas()
    fake_lab = lab({"pg-1": (0, "a frame\n", "")}, patroni=ChangingPatroni(None, HEADLESS, WHOLE))
    watch(fake_lab, "pg-1", "patronictl list", canvas, until="leader", timeout=5, every=0.01)
    assert canvas.plain == "$ patronictl list\npg-1 a frame"


@pytest.mark.parametrize(
    ("batch", "until", "runs"), [("1", "leader", 1), ("1", None, 1), ("0", "leader", 6), ("1", "leader,failed", 5)]
)
def test_batch_watch_skips_the_command_for_intermediate_frames(
    monkeypatch: pytest.MonkeyPatch, batch: str, until: str | None, runs: int
) -> None:
    monkeypatch.setenv("WORKSHOP_BATCH", batch)
    fake_lab = lab(
        {"pg-1": (0 if until == "leader" else 1, "a frame\n", "")}, patroni=ChangingPatroni(*[None] * 4, WHOLE)
    )
    run = Mock(wraps=fake_lab.nodes.try_run)
    fake_lab.nodes.try_run = run
    watch(fake_lab, "pg-1", "patronictl list", RecordingCanvas(), until=until, timeout=5 if until else 0.1, every=0.01)
    assert run.call_count == runs


def test_watch_timeout_reports_the_last_state() -> None:
    canvas = RecordingCanvas()
    fake_lab = lab({}, patroni=ChangingPatroni(HEADLESS))
    with pytest.raises(LabError, match="pg-2 replica running"):
        watch(fake_lab, "pg-1", "x", canvas, until="leader", timeout=0.05, every=0.01)
    assert "of waiting until the cluster has a leader" in canvas.plain


def test_watch_without_a_condition_ends_at_its_timeout() -> None:
    canvas = RecordingCanvas()
    watch(lab({}), "pg-1", "x", canvas, timeout=0.05, every=0.01)
    assert "watch" not in canvas.plain


@pytest.mark.parametrize("batch", ["0", "1"])
def test_watch_fails_if_its_last_run_did_not_finish(monkeypatch: pytest.MonkeyPatch, batch: str) -> None:
    monkeypatch.setenv("WORKSHOP_BATCH", batch)
    with pytest.raises(LabError, match="no result"):
        watch(lab({"pg-1": (None, "", "")}), "pg-1", "x", RecordingCanvas(), timeout=0.05, every=0.01)


def test_watch_of_a_step_fails_with_its_command() -> None:
    with pytest.raises(LabError, match="no result"):
        watch(lab({"pg-1": (1, "", "")}), "pg-1", "x", RecordingCanvas(), timeout=0.05, must_succeed=True)


@pytest.mark.parametrize(
    ("until", "state", "pg_1", "seconds_since_dcs", "running_incidents", "cause"),
    [
        ("healthy", SHORT, "frozen", 0, [], "pg-1 is frozen"),
        ("leader=pg-1", SHORT, "stopped", 0, [], "pg-1 is powered off"),
        ("leader=pg-2,healthy", WHOLE, "running", 0, [], "until pg-2 is the leader. The cluster is healthy, pg-1 is"),
        ("leader!=pg-1", WHOLE, "running", 0, [], "no incident or switchover"),
        ("leader!=pg-1", WHOLE, "running", 5, [], None),  # perhaps it has just lost the DCS
        ("leader!=pg-1", WHOLE, "running", 0, ["an incident"], None),
        ("leader!=pg-1", replace(WHOLE, has_scheduled_switchover=True), "running", 0, [], None),
        ("healthy", FORKED, "running", 0, [], None),
    ],
)
def test_a_watch_gives_up_early_only_if_the_condition_cannot_come_true(
    monkeypatch: pytest.MonkeyPatch,
    until: str,
    state: Cluster,
    pg_1: str,
    seconds_since_dcs: float,
    running_incidents: list[str],
    cause: str | None,
) -> None:
    monkeypatch.setattr("labhelpers.jupyter.magics.watch.OBSTACLE_SECONDS", 0.02)
    monkeypatch.setattr("labhelpers.incidents.active", lambda lab: running_incidents)
    patroni = ChangingPatroni(state)
    monkeypatch.setattr(
        patroni,
        "node_status",
        lambda *_, **__: {"state": "running", "role": "primary", "dcs_last_seen": time.time() - seconds_since_dcs},
    )
    containers = SimpleNamespace(state=lambda node: pg_1 if node == "pg-1" else "running")
    fake_lab, timeout = lab({}, patroni=patroni, containers=containers), 20 if cause else 0.1
    started_at = time.monotonic()
    with pytest.raises(LabError, match=cause or "Last seen"):
        watch(fake_lab, "pg-1", "x", RecordingCanvas(), until=until, timeout=timeout, every=0.01)
    assert (time.monotonic() - started_at < timeout) is bool(cause)


def test_a_watch_that_times_out_names_the_member_that_it_waits_for() -> None:
    fake_lab = lab({}, patroni=ChangingPatroni(SHORT), containers=SimpleNamespace(state=lambda node: "running"))
    with pytest.raises(LabError) as failure:
        watch(fake_lab, "pg-1", "x", RecordingCanvas(), until="healthy", timeout=0.05, every=0.01)
    [shown] = failure.value._render_traceback_()
    assert shown.startswith("Gave up") and "Still waiting for pg-1 (not a member)." in shown
