"""``up`` and ``heal`` on scripted nodes, where the stalest member that can reach etcd wins the leader race."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import count

import pytest

from labhelpers.common.output_buffer import CommandResult
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.healing.ordered_start import WrongLeaderError, held_back
from labhelpers.incidents.healing.repair import heal
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnd
from labhelpers.lab.nodes.host import RootCommandFailedError
from labhelpers.lifecycle.boot import boot_with, prevent_election
from tests.support.clock import Clock
from tests.support.scripted_driver import ScriptedCluster, ScriptedDriver, silent

MEMBERS = ("pg-1", "pg-2", "pg-3")
OLD, NEW, NEW_PRIMARY = WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 100, is_primary=True)


class World(ScriptedCluster):
    """Stands for the nodes and the cluster. ``events`` has each start of a Patroni, each copy, and who won."""

    def __init__(self, directory, clock, *ends, state="stopped", failing=(), votes=1, sync=(), reports=()):
        super().__init__()
        self.ends = {node: end for node, end in zip(MEMBERS, ends, strict=True) if end is not ...}
        self.failing, self.votes, self.sync, self.reports = failing, votes, sync, dict(reports)
        self.running, self.events, self.leader, self.disabled = set(), [], None, set()
        self.by_hand = set()
        self.calls_until_interrupt = -1
        self.clock, self.ttl, self.key_expires, self.replay_ends = clock, 30, 0, 0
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
        is_free = not self.leader and self.clock.now >= self.key_expires
        if is_free and eligible and len(in_race) >= self.votes and self.etcd_has_quorum():
            pick = max if self.votes > 1 else min  # voters ask each other
            self.leader = pick(eligible, key=lambda node: (self.ends[node] or OLD).rank)
            if self.clock.now < self.replay_ends:  # the voters see less than the candidate has
                self.leader = min(eligible, key=lambda node: self.ends[node].rank)
            self.events.append(f"{self.leader} leads")

    def call(self):
        self.time_passes()
        self.calls_until_interrupt -= 1
        if self.calls_until_interrupt == 0:
            self.interrupt()

    def interrupt(self):
        raise KeyboardInterrupt

    def start_patroni(self, node):
        if node not in self.running:
            self.events.append(node)
        if node not in self.failing:
            self.running.add(node)

    def boot(self, *names, without_patroni=False):
        for node in names:
            self.call()
            if self.states[node] == "stopped" and node in {*MEMBERS}.difference(self.disabled) and not without_patroni:
                self.start_patroni(node)
            self.states[node] = "running"

    def try_run(self, names, command, *, timeout=60):
        self.call()
        return [
            self._answer(node, command) if self.states[node] == "running" else silent(node, "off") for node in names
        ]

    run = try_run

    def _answer(self, node, command):
        unit, output, fails = self.driver.topology.patroni_unit, "answers\n", False
        if command.startswith("echo answers"):
            if node in MEMBERS and node not in self.disabled:
                output += f"has {unit}\n" if node in self.running else f"has {unit}\ndown {unit}\n"
        elif command.startswith("systemctl is-enabled"):
            output = "disabled" if node in self.disabled else "enabled"
        elif command.startswith("systemctl is-active"):
            fails = node not in (self.running if "pgrep" in command else self.running - self.by_hand)
        elif command.startswith("systemctl stop"):
            self.running -= {node} - self.by_hand
        elif "start" in command and unit in command:
            self.start_patroni(node)
        return CommandResult(node, command, int(fails), output, "", 0)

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
        return self.ttl

    def leader_among(self, nodes):
        self.call()
        return self.leader if self.leader in nodes else None

    def status(self, node):
        replayed = 100 if self.clock.now >= self.replay_ends else 50
        return {"xlog": {"replayed_location": replayed}, **self.reports.get(node, {})} if node in self.running else {}

    def keep_old_data(self, node):
        assert node not in self.running or not self.driver.network.passes(node, "e1"), "it is being rewound"
        self.running -= {node} - self.by_hand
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
    clock = Clock()
    clock.rule(monkeypatch, "common.waiting")
    monkeypatch.setattr("labhelpers.incidents.healing.ordered_start.POLL_SECONDS", 1)
    monkeypatch.setattr("labhelpers.incidents.healing.ordered_start.POLLS_WITHOUT_KEY", 1)
    numbers = count()
    return lambda *ends, **options: World(tmp_path / str(next(numbers)), clock, *ends, **options)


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


def with_frozen_patroni(lab, node, way):
    lab.states[node], lab.running, lab.disabled = "frozen", {node}, {node}
    lab.by_hand = {node} if way == "by hand" else set()
    return lab


@pytest.mark.parametrize("command", ["up", "heal"])
@pytest.mark.parametrize("way", ["not enabled", "by hand"])
@pytest.mark.parametrize(
    ("end", "leader", "copies"), [(OLD, "pg-2", []), (WalEnd(2, 900), "pg-2", ["pg-1"]), (WalEnd(4, 110), "pg-1", [])]
)
def test_patroni_that_no_boot_would_start_is_ordered_too(world, command, way, end, leader, copies):
    newer = replace(end, forks={3: 100})
    lab = with_frozen_patroni(world(newer, NEW, OLD), "pg-1", way)
    getattr(lab, command)()
    assert (lab.leader, lab.running) == (leader, set(MEMBERS)) and not lab.driver.network.cuts
    assert [event.removeprefix("copy of ") for event in lab.events if "copy" in event] == copies


@pytest.mark.parametrize("command", ["up", "heal"])
def test_stale_patroni_that_somebody_starts_at_any_point_does_not_lead(world, command):
    for calls in count(1):
        lab = world(OLD, NEW, OLD)
        lab.disabled, lab.key_expires, lab.calls_until_interrupt = {"pg-1"}, lab.clock.now + 3, calls
        lab.interrupt = partial(lab.start_patroni, "pg-1")
        getattr(lab, command)()
        assert lab.leader == "pg-2", f"started at call {calls}"
        if lab.calls_until_interrupt > 0:
            break


def test_heal_lets_no_stale_member_lead_if_no_unit_is_enabled(world):
    lab = with_frozen_patroni(world(OLD, NEW, OLD), "pg-1", "not enabled")
    lab.disabled = set(MEMBERS)
    assert not lab.heal().ok
    lab.time_passes()
    assert lab.leader is None


def losing_its_rules(lab):
    """The stale member wins, because the rules vanish as the race begins."""
    lab.ttl_seconds = lambda: lab.driver.network.drop_table() or 30
    lab.key_expires = lab.clock.now + 1
    return with_frozen_patroni(lab, "pg-1", "by hand")


def test_up_fails_at_once_if_a_stale_member_leads_and_keeps_the_newest_data_first(world, capsys):
    lab = losing_its_rules(world(OLD, OLD, NEW))
    began = lab.clock.now
    with pytest.raises(WrongLeaderError, match="pg-1 has become the leader, although the newest data is on pg-3"):
        lab.up()
    assert lab.events == ["pg-3", "pg-1 leads", "copy of pg-3", "copy of pg-2"] and lab.clock.now - began < 3
    assert lab.running == {"pg-1"} and not lab.driver.network.passes("pg-3", "e1")
    assert "pg-3: its old data is kept in /copy" in capsys.readouterr().err


def test_heal_fails_if_a_stale_member_leads_and_the_next_one_does_not_isolate_that_leader(world):
    lab = losing_its_rules(world(OLD, OLD, NEW))
    report = lab.heal()
    assert not report.ok and "pg-1 has become the leader" in report.unresolved[0]
    lab.ends["pg-1"] = WalEnd(4, 95, True, True, {3: 90})
    lab.wal_ends = lambda: lab.ends if lab.driver.network.passes("pg-1", "e1") else pytest.fail("it is isolated")
    assert lab.heal().ok and lab.running == set(MEMBERS)


def test_heal_removes_other_rules_before_the_race_and_keeps_its_own(world):
    lab = with_frozen_patroni(world(OLD, NEW, OLD), "pg-1", "by hand")
    lab.driver.network.block("lost", [("pg-2", "e1")])
    assert lab.heal().ok and lab.leader == "pg-2"


def test_up_ends_a_slowdown_before_it_waits_for_the_nodes_even_if_the_order_matters(world):
    lab = world(OLD, NEW, OLD, state="running")
    lab.engine.inject("cpu-starved", ["pg-1"])
    lab.states["pg-2"] = "stopped"
    lab.interrupt, lab.calls_until_interrupt = lambda: lab.events.append(dict(lab.driver.cpu)), 1
    assert lab.up() == [{}, "pg-2", "pg-2 leads"]


def test_kernel_without_partitions_starts_a_stopped_lab_but_thaws_no_patroni(world):
    def refuse(*_):
        raise RootCommandFailedError(["nft"], 1, "Operation not supported")

    stopped, frozen = world(OLD, NEW, OLD), with_frozen_patroni(world(OLD, NEW, OLD), "pg-1", "by hand")
    stopped.driver.network.block = frozen.driver.network.block = refuse
    assert stopped.up() == ["pg-2", "pg-2 leads", "pg-1", "pg-3"] and not stopped.engine.active()
    with pytest.raises(RootCommandFailedError):
        frozen.up()
    assert frozen.states["pg-1"] == "frozen"


def test_race_waits_for_an_old_key_with_a_long_ttl(world):
    lab = world(OLD, NEW, OLD)
    lab.ttl, lab.key_expires = 120, lab.clock.now + 120
    assert lab.up() == ["pg-2", "pg-2 leads", "pg-1", "pg-3"]


def test_voters_start_only_when_the_candidate_has_replayed_its_wal(world):
    lab = world(..., OLD, NEW, votes=2, sync=MEMBERS)
    lab.replay_ends = lab.clock.now + 10
    assert lab.up()[:3] == ["pg-3", "pg-2", "pg-3 leads"]


def test_heal_reports_neither_its_isolation_nor_what_it_stopped_itself(world):
    lab = world(OLD, NEW_PRIMARY, OLD)
    lab.engine.isolate(MEMBERS)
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
    assert not lab.driver.network.passes("pg-2", "e1")


def test_diverged_member_does_not_vote_before_its_data_is_copied(world):
    lab = world(..., WalEnd(2, 900), NEW, sync=MEMBERS)
    lab.key_expires = lab.clock.now + 5
    assert lab.up() == ["pg-3", "pg-3 leads", "pg-1", "copy of pg-2", "pg-2"]


def test_replica_that_is_ahead_of_the_synchronous_standby_follows_after_a_copy(world):
    lab = world(..., OLD, NEW, sync=["pg-1", "pg-2"], reports={"pg-3": {}})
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
    assert not lab.driver.network.passes("pg-1", "e1")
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
