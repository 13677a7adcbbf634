"""The contents of samples, including the values that they leave unknown."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from labhelpers.common.waiting import wait_until
from labhelpers.lab.nodes import cgroups
from labhelpers.lab.nodes.cgroups import StatesReader, find_cgroup
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.collectors.sampler import QuorumJudge, Sampler, lag_behind, read_answer, read_etcd_status
from labhelpers.recording.records import MemberSample

LEADER = {"state": "running", "role": "primary", "timeline": 3, "xlog": {"location": 5000}}
REPLICA = {
    "state": "running",
    "role": "replica",
    "timeline": 3,
    "pause": True,
    "pending_restart": True,
    "xlog": {"received_location": 5000, "replayed_location": 4000, "paused": True},
}


def sample(body: dict[str, object]) -> MemberSample:
    return read_answer(body, at=1.0, member="pg-1", node_state="running", took_seconds=0.01)


def test_sampler_can_be_stopped_before_its_thread_starts() -> None:
    sampler = Sampler(load_topology("test"), "17-main", lambda _: None, states=dict, may_send=lambda: False)
    sampler.stop()
    sampler.start()
    wait_until(lambda: not sampler.running, goal="the sampler's end", timeout=10)
    assert sampler.error is None


@pytest.mark.slow
def test_slow_machine_is_sampled_less_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "8")
    records = []
    sampler = Sampler(load_topology("test"), "17-main", records.append, states=dict, may_send=lambda: False)

    def two_samples() -> list[MemberSample] | None:
        samples = [one for one in list(records) if isinstance(one, MemberSample) and one.member == "pg-1"]
        return samples[:2] if len(samples) >= 2 else None

    started_at = time.monotonic()
    sampler.start()
    try:
        _, second = wait_until(two_samples, goal="two samples", timeout=5)
    finally:
        sampler.stop()
    assert second.at - started_at >= 0.99


def test_node_cgroup_is_found_while_any_subgroup_has_a_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cgroups, "CGROUPS", tmp_path)
    node = tmp_path / "workshop-test" / "lxc.payload.pg-1"
    for name in ("ended-1", "ended-2", "ended-3", "ended-4", "postgres"):
        (node / name).mkdir(parents=True)
    (node / "cgroup.procs").touch()
    assert find_cgroup("test", "pg-1") is None
    (node / "postgres" / "cgroup.procs").write_text("12\n", encoding="ascii")
    assert find_cgroup("test", "pg-1") == node


def test_leader_is_not_in_recovery_and_has_a_position() -> None:
    member = sample(LEADER)
    assert (member.role, member.in_recovery, member.location, member.lag_bytes) == ("leader", False, 5000, None)


def test_replica_reports_pause_and_pending_restart() -> None:
    member = sample(REPLICA)
    assert (member.role, member.in_recovery, member.replay_paused) == ("replica", True, True)
    assert (member.cluster_paused, member.pending_restart) == (True, True)


def test_stopped_postgresql_has_no_role_although_patroni_reports_one() -> None:
    member = sample({"state": "stopped", "role": "replica"})
    assert member.answered
    assert (member.role, member.timeline, member.in_recovery) == (None, None, None)


def test_streaming_replica_reports_its_lag() -> None:
    assert lag_behind((1.0, 3, 5000), sample(REPLICA)) == 1000


@pytest.mark.parametrize(
    ("leader", "why"),
    [
        (None, "no leader was seen"),
        ((-9.0, 3, 5000), "the leader's position is old"),
        ((1.0, 4, 5000), "another timeline: the positions are not comparable"),
    ],
)
def test_missing_lag_is_unknown_instead_of_zero(leader: tuple[float, int, int] | None, why: str) -> None:
    assert lag_behind(leader, sample(REPLICA)) is None, why


def test_replica_ahead_of_the_leaders_last_known_position_is_not_behind() -> None:
    assert lag_behind((1.0, 3, 3900), sample(REPLICA)) == 0


def test_etcd_node_without_a_leader_says_so() -> None:
    status = read_etcd_status({"header": {"member_id": "7", "revision": "9"}}, "e1", 1.0)
    assert (status.answered, status.has_leader, status.is_leader) == (True, False, False)


def test_etcd_that_refuses_the_user_has_answered() -> None:
    status = read_etcd_status({"code": 7, "message": "etcdserver: permission denied"}, "e1", 1.0)
    assert (status.answered, status.has_leader) == (True, None)


def test_etcd_leader_is_recognized() -> None:
    status = read_etcd_status({"header": {"member_id": "7"}, "leader": "7"}, "e1", 1.0)
    assert (status.has_leader, status.is_leader, status.revision) == (True, True, None)


def test_two_frozen_nodes_of_three_leave_no_majority() -> None:
    judge = QuorumJudge(("e1", "e2", "e3"))
    judge.note("e1", gone=True, answers=None)
    assert judge.has_majority
    judge.note("e2", gone=True, answers=None)
    assert not judge.has_majority


def test_thawed_node_counts_again_when_it_answers() -> None:
    judge = QuorumJudge(("e1", "e2", "e3"))
    for node in ("e1", "e2"):
        judge.note(node, gone=True, answers=None)
    judge.note("e1", gone=False, answers=None)
    assert not judge.has_majority
    judge.note("e1", gone=False, answers=True)
    assert judge.has_majority


def test_one_failed_sample_does_not_mark_a_node_unreachable() -> None:
    judge = QuorumJudge(("e1", "e2", "e3"))
    for node in ("e1", "e2"):
        judge.note(node, gone=False, answers=False)
    assert judge.has_majority
    for node in ("e1", "e2"):
        judge.note(node, gone=False, answers=False)
    assert not judge.has_majority


class ScriptedContainers:
    """One cgroup directory per node, as in the kernel. Counts the lookups of a node."""

    def __init__(self, root: Path) -> None:
        self.root, self.looked = root, 0

    def make(self, name: str, state: str, processes: str = "1\n") -> None:
        directory = self.root / name
        directory.mkdir(exist_ok=True)
        (directory / "freezer.state").write_text(state)
        (directory / "cgroup.procs").write_text(processes)

    def state(self, name: str) -> str:
        self.looked += 1
        file = self.freezer_file(name)
        return "stopped" if file is None else "frozen" if "FROZEN" in file.read_text() else "running"

    def freezer_file(self, name: str) -> Path | None:
        file = self.root / name / "freezer.state"
        return file if file.exists() and (file.parent / "cgroup.procs").read_text() else None


def test_node_states_are_read_from_cached_cgroup_paths(tmp_path: Path) -> None:
    containers = ScriptedContainers(tmp_path)
    containers.make("pg-1", "THAWED\n")
    reader = StatesReader(containers, ["pg-1"])
    assert reader() == {"pg-1": "running"}
    containers.make("pg-1", "FROZEN\n")
    assert [reader() for _ in range(50)][-1] == {"pg-1": "frozen"}
    assert containers.looked == 1


def test_killed_node_whose_cgroup_is_left_behind_is_stopped(tmp_path: Path) -> None:
    now = [0.0]
    containers = ScriptedContainers(tmp_path)
    containers.make("pg-1", "THAWED\n")
    reader = StatesReader(containers, ["pg-1"], clock=lambda: now[0])
    assert reader() == {"pg-1": "running"}
    containers.make("pg-1", "THAWED\n", processes="")
    assert reader() == {"pg-1": "stopped"}
    containers.make("pg-1", "THAWED\n")
    now[0] = 1.0
    assert reader() == {"pg-1": "running"}


def test_stopped_nodes_cgroup_is_not_searched_at_every_sample(tmp_path: Path) -> None:
    containers = ScriptedContainers(tmp_path)
    reader = StatesReader(containers, ["pg-1"], clock=lambda: 5.0)
    assert {tuple(reader().items()) for _ in range(20)} == {(("pg-1", "stopped"),)}
    assert containers.looked == 1
