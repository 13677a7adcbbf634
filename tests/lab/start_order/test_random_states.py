"""Takes the members down in a random way, brings them back with one of the commands, and judges by the rows alone."""

from __future__ import annotations

import json
import re
import signal
import time
from itertools import count

import pytest

from labhelpers.common.waiting import wait_until
from tests.lab.start_order.states import (
    WAYS_TO_RUN,
    cut_rewind,
    freeze_and_disconnect,
    interrupt,
    promote_and_rewind,
    run_patroni,
)
from tests.support.cluster_lab import inside, sql
from tests.support.dice import dice
from tests.support.instance import DATA, SCOPE, UNIT
from tests.support.this_machine import take_down_like_a_reboot, workshop

TABLE = "numbers"
MODES = (False, True, "quorum")
COMMANDS = ("heal", "snapshot", "stop and up", "goto", "reboot and up")
KEYS = f"/postgresql-common/{SCOPE}"


class Trial:
    """Knows which rows were acknowledged, and which of them each member had when it went down."""

    def __init__(self, lab, mode):
        self.lab, self.mode = lab, mode
        self.up = list(lab.topology.postgres)
        self.acknowledged, self.had, self.numbers = set(), {}, count()

    def rows(self, node):
        answer = sql(self.lab, node, f"select json_agg(id) || '.' from (table {TABLE} union select -1) as ids")
        assert answer, f"{node} does not answer"
        return set(json.loads(answer.rstrip("."))) - {-1}

    def primary(self):
        return next((node for node in self.up if sql(self.lab, node, "select pg_is_in_recovery()") == "f"), None)

    def await_primary(self):
        primary = wait_until(self.primary, goal="a primary", timeout=90)
        self.acknowledged &= self.rows(primary)  # the rest lies on an abandoned timeline
        return primary

    def etcdctl(self, arguments):
        return inside(self.lab, "e1", f"etcdctl {arguments}").stdout

    def commit(self, primary):
        number = next(self.numbers)
        if sql(self.lab, primary, f"insert into {TABLE} values ({number}) returning id") == str(number):
            self.acknowledged.add(number)
        return number

    def settle(self, primary):
        """Commit a row, and wait until all replicas that are up have it and Patroni has adapted ``/sync`` to them."""
        replicas = set(self.up) - {primary}

        def is_settled():
            sync = json.loads(self.etcdctl(f"get --print-value-only {KEYS}/sync") or "{}")
            standbys = set(filter(None, (sync.get("sync_standby") or "").split(",")))
            expected = len(replicas) if self.mode == "quorum" else min(len(replicas), self.mode)
            streaming = sql(self.lab, primary, "select count(*) from pg_stat_replication where state = 'streaming'")
            return streaming == str(len(replicas)) and standbys <= replicas and len(standbys) == expected

        wait_until(is_settled, goal=f"{replicas} to follow {primary}", timeout=90, every=0.5)
        number = self.commit(primary)
        wait_until(lambda: all(number in self.rows(node) for node in replicas), goal="the replay", timeout=30)

    def take_down(self, node, how):
        print(node, how)
        self.had[node] = set() if how in ("loses its data", "is rewound in part") else self.rows(node)
        self.up.remove(node)
        if how in ("is stopped", "is rewound in part"):
            self.lab.nodes[node].run(f"systemctl stop {UNIT}")
            return
        if how == "is frozen":
            freeze_and_disconnect(self.lab, node, self.primary())
            return
        if how == "loses its data":
            inside(self.lab, node, f"systemctl kill -s KILL {UNIT}; rm -rf {DATA}/*")
        self.lab.containers.kill(node)


def run(lab, *arguments):
    result = workshop(*arguments, "--lab", lab.name)
    print(f"$ workshop {' '.join(arguments)}\n{result.stderr}{result.stdout}")
    assert result.returncode == 0
    return result.stdout


def interrupt_a_command(lab, draw):
    """The moment is drawn: some time after the first change of a node's state, or after a member has booted."""
    arguments = draw.choice([["heal"], ["up"], ["snapshot", "interrupted", "--force"]])
    before, member, delay = lab.containers.states(), draw.choice(lab.topology.postgres), draw.uniform(0, 4)
    waits_for_boot, moments = draw.random() < 0.5, []

    def is_time():
        states = lab.containers.states()
        if states != before and (states[member] == "running" or not waits_for_boot):
            moments.append(time.monotonic() + delay)
        return bool(moments) and time.monotonic() > moments[0]

    print("interrupted:", *arguments)
    interrupt(lab, arguments, is_time, draw.choice([signal.SIGINT, signal.SIGKILL]))


def bring_back(lab, how):
    if how == "reboot and up":
        take_down_like_a_reboot(lab.name)
        run(lab, "up")
    elif how == "stop and up":
        run(lab, "stop")
        run(lab, "up")
    elif how == "goto":
        run(lab, "goto", re.search(r"auto-[\d-]+", run(lab, "goto", "fresh"))[0])
    else:
        run(lab, *(["snapshot", "random", "--force"] if how == "snapshot" else [how]))


@pytest.mark.parametrize("number", range(30))
def test_new_leader_has_every_acknowledged_row_that_a_member_still_had(lab, number):
    draw, mode = dice(number), MODES[number % len(MODES)]
    trial = Trial(lab, mode)
    lab.patroni.patch_config({"synchronous_mode": mode})
    print("synchronous_mode:", mode)
    sql(lab, trial.primary(), f"set synchronous_commit = local; create table {TABLE} (id int)")
    trial.settle(primary := trial.await_primary())
    if draw.random() < 0.5:
        successor = sql(
            lab, primary, "select application_name from pg_stat_replication order by sync_state desc limit 1"
        )
        lab.patroni.switchover(successor)
        print("switchover to", successor)
        trial.settle(primary := trial.await_primary())
    if draw.random() < 0.4:
        print(rewound := draw.choice(lab.topology.replicas(primary)), "was promoted by hand and rewound")
        promote_and_rewind(lab, rewound)
        trial.settle(primary)
    command, frozen = COMMANDS[number % len(COMMANDS)], None
    if draw.random() < 0.4:
        command, frozen = draw.choice(["up", "heal"]), draw.choice(lab.topology.replicas(primary))
        print(frozen, "runs Patroni", way := draw.choice(WAYS_TO_RUN))
        run_patroni(lab, frozen, way)
        trial.settle(primary)
        trial.take_down(frozen, "is frozen")
        trial.settle(primary)

    may_lose_data, needs_rebuild = draw.random() < 0.6, False
    for node in draw.sample(trial.up, len(trial.up)):
        hows = ["is stopped", "loses its power"]
        # Without the last primary's data, Patroni promotes only a member that was following it.
        if may_lose_data and (node != primary or len(trial.up) > 1):
            hows += ["loses its data"] * 2
        if may_lose_data and node == primary and len(trial.up) > 1:
            hows += ["is rewound in part"] * 6
        how = draw.choice(hows)
        may_lose_data = may_lose_data and how in ("is stopped", "loses its power")
        if primary and draw.random() < 0.4:
            print("WAL switch at", position := sql(lab, primary, "select pg_switch_wal()"))
            assert position
        if node == primary and how in ("loses its power", "loses its data") and len(trial.up) > 1:
            lagging = draw.choice([other for other in trial.up if other != primary])
            sender = sql(lab, primary, f"select pid from pg_stat_replication where application_name = '{lagging}'")
            assert inside(lab, primary, f"kill -STOP {sender}").returncode == 0
            print(lagging, "lacks row", trial.commit(primary))
        trial.take_down(node, how)
        if node == primary:
            primary = None
            is_released = how in ("is stopped", "is rewound in part")
            if trial.up and (is_released or draw.random() < 0.3):
                if not is_released:  # otherwise the key may be its successor's by now
                    trial.etcdctl(f"del {KEYS}/leader")  # as after the ttl
                print("failover to", primary := trial.await_primary())
        if primary:
            trial.settle(primary)
        if how == "is rewound in part":
            cut_rewind(lab, node, primary)
            lab.containers.kill(node)
            needs_rebuild = True
    if draw.random() < 0.8:
        trial.etcdctl(f"del {KEYS}/leader")
    if draw.random() < 0.4:
        interrupt_a_command(lab, draw)

    if frozen and command == "up":  # it starts no Patroni that was stopped on a running node
        for node in set(lab.topology.postgres) - {frozen}:
            lab.containers.kill(node)
    bring_back(lab, command)

    expected = trial.acknowledged & set().union(*trial.had.values())
    trial.up = list(lab.topology.postgres)
    leader = wait_until(trial.primary, goal="a new leader", timeout=90)
    assert expected and expected <= trial.rows(leader), f"{leader} leads; the members had {trial.had}"
    if needs_rebuild:
        run(lab, "heal")
        assert all(expected <= trial.rows(node) for node in trial.up if node != frozen)
