"""``up`` and ``heal`` on scripted nodes, where the stalest member that can reach etcd wins the leader race."""

from __future__ import annotations

from itertools import count

import pytest

from labhelpers.common.output_buffer import CommandResult
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.healing.ordered_start import held_back
from labhelpers.incidents.healing.repair import heal
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnd
from labhelpers.lifecycle.boot import boot_with, prevent_election
from tests.support.scripted_driver import ScriptedCluster, ScriptedDriver, silent

MEMBERS = ("pg-1", "pg-2", "pg-3")
OLD, NEW, NEW_PRIMARY = WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 100, is_primary=True)


class World(ScriptedCluster):
    """Stands for the nodes and the cluster. ``events`` has each start of a Patroni, each copy, and who won."""

    def __init__(self, directory, *ends, state="stopped", failing=(), votes=1, sync=(), reports=()):
        super().__init__()
        self.ends = {node: end for node, end in zip(MEMBERS, ends, strict=True) if end is not ...}
        self.failing, self.votes, self.sync, self.reports = failing, votes, sync, dict(reports)
        self.running, self.events, self.leader, self.disabled = set(), [], None, set()
        self.calls_until_interrupt = -1
        self.driver = ScriptedDriver(directory)
        self.driver.nodes = self.driver.cluster = self
        self.states = self.driver.containers
        self.states.update(dict.fromkeys(MEMBERS, state))
        self.states.start = self.boot
        self.engine = Engine(self.driver, ensure_auto_undo=lambda: None)

    def time_passes(self):
        """Patroni races whenever it can."""
        in_race = sorted(
            node for node in self.running if self.states[node] == "running" and self.driver.network.passes(node, "e1")
        )
        eligible = [node for node in in_race if node in self.ends and node not in self.reports]
        if not self.leader and eligible and len(in_race) >= self.votes and self.etcd_has_quorum():
            pick = max if self.votes > 1 else min  # voters ask each other
            self.leader = pick(eligible, key=lambda node: (self.ends[node] or OLD).rank)
            self.events.append(f"{self.leader} leads")

    def call(self):
        self.time_passes()
        self.calls_until_interrupt -= 1
        if self.calls_until_interrupt == 0:
            raise KeyboardInterrupt

    def start_patroni(self, node):
        if node not in self.running:
            self.events.append(node)
        if node not in self.failing:
            self.running.add(node)

    def boot(self, *names, without_patroni=False):
        for node in names:
            self.call()
            if self.states[node] == "stopped" and node in MEMBERS and not without_patroni:
                self.start_patroni(node)
            self.states[node] = "running"

    def try_run(self, names, command, *, timeout=60):
        self.call()
        return [
            self._answer(node, command) if self.states[node] == "running" else silent(node, "off") for node in names
        ]

    run = try_run

    def _answer(self, node, command):
        verb, unit = command.partition(" ")[2].partition(" ")[0], self.driver.topology.patroni_unit
        output = {"is-enabled": "disabled" if node in self.disabled else "enabled"}.get(verb, "answers\n")
        if verb in ("start", "restart") and unit in command:
            self.start_patroni(node)
        elif verb == "stop":
            self.running.discard(node)
        elif command.startswith("echo answers") and node in MEMBERS:
            output += f"has {unit}\n" if node in self.running else f"has {unit}\ndown {unit}\n"
        return CommandResult(node, command, int(verb == "is-active" and node not in self.running), output, "", 0)

    def needs_start_order(self, *, is_partitioned):
        return not self.leader and any(node not in self.running or self.states[node] != "running" for node in MEMBERS)

    def wal_ends(self):
        self.call()
        return self.ends

    def sync_members(self):
        return list(self.sync)

    def etcd_has_quorum(self):
        return self.states["e1"] == "running"

    def key_holder(self):
        self.call()
        return self.leader

    def ttl_seconds(self):
        return 30

    def leader_among(self, nodes):
        self.call()
        return self.leader if self.leader in nodes else None

    def status(self, node):
        return {"xlog": {"replayed_location": 100}, **self.reports.get(node, {})} if node in self.running else {}

    def keep_old_data(self, node):
        assert node not in self.running
        self.events.append(f"copy of {node}")
        return "/copy"

    def up(self, former_leader=None):
        def boot_nodes(without_patroni):
            self.boot(*self.states, without_patroni=without_patroni)

        boot_with(self.engine, boot_nodes, lambda _: None, former_leader)
        return self.events

    def heal(self):
        return heal(self.engine, wait=False)


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "0.005")
    monkeypatch.setattr("labhelpers.incidents.healing.ordered_start.POLLS_WITHOUT_KEY", 1)
    numbers = count()
    return lambda *ends, **options: World(tmp_path / str(next(numbers)), *ends, **options)


def test_others_start_only_when_the_newest_leads(world):
    assert world(..., NEW, OLD).up() == ["pg-2", "pg-2 leads", "pg-1", "pg-3"]


@pytest.mark.parametrize("second", ["up", "heal"])
@pytest.mark.parametrize("first", ["up", "heal"])
@pytest.mark.parametrize("stale_member", ["stopped", "frozen"])
def test_interruption_at_any_point_lets_no_stale_member_lead(world, first, second, stale_member):
    for calls in count(1):
        lab = world(OLD, NEW_PRIMARY, OLD)
        if stale_member == "frozen":
            lab.states["pg-1"], lab.running = "frozen", {"pg-1"}
        lab.calls_until_interrupt = calls
        try:
            getattr(lab, first)()
        except KeyboardInterrupt:
            lab.time_passes()
            getattr(lab, second)()
        assert (lab.leader, lab.running) == ("pg-2", set(MEMBERS)), f"interrupted at call {calls}"
        assert not lab.engine.active() and not held_back(lab.driver.journal)
        if lab.calls_until_interrupt > 0:
            break
    assert calls > 5


def test_heal_reports_neither_its_isolation_nor_what_it_stopped_itself(world):
    lab = world(OLD, NEW_PRIMARY, OLD)
    lab.engine.isolate_members()
    report = lab.heal()
    assert (report.undone, report.repaired) == ([], [f"{node} stopped" for node in MEMBERS])


@pytest.mark.parametrize("obstacle", [{"failing": ["pg-3"]}, {"reports": {"pg-3": {"tags": {"nofailover": True}}}}])
def test_equal_replica_is_tried_if_the_primary_cannot_lead(world, obstacle):
    assert world(OLD, NEW, NEW_PRIMARY, **obstacle).up()[:3] == ["pg-3", "pg-2", "pg-2 leads"]


def test_former_leader_does_not_pass_newer_data(world):
    assert world(OLD, OLD, NEW).up(former_leader="pg-1")[:2] == ["pg-3", "pg-3 leads"]


def test_cut_copy_starts_only_when_another_member_leads(world):
    assert world(CUT, OLD, ...).up() == ["pg-2", "pg-2 leads", "pg-3", "copy of pg-1", "pg-1"]


def test_in_quorum_mode_the_voters_start_once_the_newest_answers(world):
    assert world(..., OLD, NEW, votes=2, sync=MEMBERS).up()[:3] == ["pg-3", "pg-2", "pg-3 leads"]


def test_voters_are_stopped_again_if_the_newest_does_not_win(world):
    lab = world(..., OLD, NEW, votes=3, sync=MEMBERS)
    assert lab.up() == ["pg-3", "pg-2"] and lab.running == {"pg-3"}


def test_diverged_member_does_not_vote_before_its_data_is_copied(world):
    lab = world(..., WalEnd(2, 900), NEW, sync=MEMBERS)
    answers = iter([None])  # the race takes a while
    lab.leader_among = lambda nodes: next(answers, "pg-3")
    assert lab.up() == ["pg-3", "pg-3 leads", "pg-1", "copy of pg-2", "pg-2"]


def test_replica_that_is_ahead_of_the_synchronous_standby_is_stopped_once_etcd_tells(world):
    lab = world(..., OLD, NEW, sync=["pg-1", "pg-2"], reports={"pg-3": {}})
    answers = iter([[]])  # etcd is not back at first
    lab.sync_members = lambda: next(answers, lab.sync)
    lab.heal()
    assert lab.leader == "pg-2" and lab.events[-2:] == ["copy of pg-3", "pg-3"]


def test_paused_cluster_is_started_without_a_leader_or_a_copy(world):
    paused = {node: {"pause": True} for node in MEMBERS}
    assert world(OLD, NEW, WalEnd(2, 900), reports=paused).up() == ["pg-2", "pg-1", "pg-3"]


def test_patroni_that_the_user_stopped_on_a_running_node_stays_stopped(world):
    lab = world(OLD, NEW, OLD)
    lab.states["pg-1"] = "running"
    assert lab.up() == ["pg-2", "pg-2 leads", "pg-3"]


@pytest.mark.parametrize(
    ("ends", "failing", "disabled", "reason"),
    [
        ((OLD, NEW, None), (), (), "the data of pg-3 can't be read"),
        ((OLD, NEW, OLD), ["pg-2"], (), "pg-2, with the newest data, has not become"),
        ((OLD, NEW, OLD), (), ["pg-2"], "Patroni is disabled or was stopped on pg-2"),
    ],
)
def test_after_a_refusal_no_patroni_runs_and_the_next_start_continues(world, capsys, ends, failing, disabled, reason):
    lab = world(*ends, failing=failing)
    lab.disabled = disabled
    lab.up()
    assert reason in capsys.readouterr().err
    assert not lab.running and held_back(lab.driver.journal) == list(MEMBERS)
    lab.ends["pg-3"], lab.failing, lab.disabled = OLD, (), ()
    lab.up()
    assert (lab.leader, lab.running, held_back(lab.driver.journal)) == ("pg-2", set(MEMBERS), [])


def test_no_stale_member_leads_while_the_nodes_are_thawed_to_be_stopped(world):
    lab = world(OLD, NEW, OLD)
    lab.states["pg-1"], lab.running = "frozen", {"pg-1"}
    prevent_election(lab.engine)
    lab.states.unfreeze("pg-1")
    lab.time_passes()
    assert lab.leader is None
