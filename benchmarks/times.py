"""When a fault has its effect on the lab: ``python -m benchmarks.times``. It takes some 45 minutes.

Each recorded trial and network partition that has a time is repeated, and measured precisely enough to compare
seconds. The members can log in at their leader, as they can from chapter 07 on. Chance decides which etcd member leads,
and when in Patroni's HA loop cycle the fault occurs. Keep the machine free of other work meanwhile.

Each result is added to ``times.csv`` in ``--folder``, from which the same command continues. The tests compare
predictions with the copy in ``tests/standalone/simulation``. Exit status 1 if some runs could not be made.
"""

from __future__ import annotations

import argparse
import csv
import random
import re
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import takewhile
from pathlib import Path
from queue import SimpleQueue
from threading import Event

from benchmarks.progress import say
from benchmarks.truth import SETTLE_SECONDS, is_taken_over
from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.prediction import Timing
from labhelpers.jupyter.widgets.partition_runs import sides_of
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.down import destroy
from tests.lab.random_incidents.outcomes import Writers, seen
from tests.lab.random_incidents.predictions import settings, wait_until_in_force
from tests.support import recorded_trials
from tests.support.cluster_lab import trial_lab
from tests.support.recorded_trials import Record

COLUMNS = ("settings", "what", "etcd_leader", "kind", "seconds")
UNSET = dict.fromkeys(name for values in recorded_trials.SETTINGS.values() for name in values)
"""A run that was killed may have left any of these."""


def to_be_done(results: Sequence[Record]) -> list[list[Record]]:
    """The timed records that are not among these, in groups with the same settings; the largest group first."""
    counts = Counter(map(str, results))
    groups = defaultdict(list)
    for record in (*recorded_trials.read("trials"), *recorded_trials.read("cuts")):
        if record.seconds:
            counts[str(record)] -= 1
            if counts[str(record)] < 0:
                groups[record.settings].append(record)
    return sorted(groups.values(), key=len, reverse=True)


def measure(lab: Lab, record: Record) -> Record:
    """Do it again on a healthy cluster that has its settings; the fault stays. Raises :class:`LabError`."""
    timing = Timing.from_config(record.dynamic)
    _let_lead(lab, random.choice(lab.topology.etcd))
    old = lab.patroni.wait_for_leader(timeout=60)
    with Writers(lab) as writers:
        wait_until(lambda: old in writers.writing(time.monotonic()), goal=f"commits on {old}", timeout=30)
        time.sleep(random.uniform(0, timing.loop_wait_seconds))  # healing always ends at about the same phase
        etcd_leader = lab.etcd.leader()
        *_, incident = _inject(lab, record)
        fault = incident.acted_monotonic or incident.since_monotonic
        duration = max(1.5 * (record.seconds or 0), timing.taken_over_seconds + 2 * timing.loop_wait_seconds)

        def is_certain() -> bool:
            now = time.monotonic()
            result = seen(old, writers.acknowledged, fault, now)
            has_resumed = result.kind == "resumed" and now - fault - (result.seconds or 0) > SETTLE_SECONDS
            return now >= fault + duration or has_resumed or is_taken_over(writers.acknowledged, old, now)

        wait_until(is_certain, goal="the effect", timeout=duration + 5, every=0.5)
        result = seen(old, writers.acknowledged, fault, time.monotonic())
    seconds = None if result.seconds is None or result.kind == "nobody" else round(result.seconds, 1)
    return replace(record, kind=result.kind, seconds=seconds, etcd_leader=etcd_leader)


def _let_lead(lab: Lab, member: str) -> None:
    def leads() -> bool:
        if (leader := lab.etcd.leader()) and leader != member:  # this fails while the member is catching up
            lab.nodes[leader].try_run(f"etcdctl move-leader {lab.etcd.status(member).member_id}")
        return leader == member

    wait_until(leads, goal=f"{member} to be etcd's leader", timeout=60, every=0.5)


def _inject(lab: Lab, record: Record) -> list[incidents.Incident]:
    cluster = lab.patroni.cluster()
    if record.is_partition:
        sides = sides_of(lab.topology, cluster, *re.split(r" [|→] ", record.what))
        return [incidents.inject(lab, "one-way-partition" if "→" in record.what else "partition", *sides)]
    other, standby = sorted(cluster.replicas, key=lambda member: member.is_synchronous)
    aliases = {"standby-frozen": ("replica-frozen", standby.node), "replica-frozen": ("replica-frozen", other.node)}
    return [incidents.inject(lab, *aliases.get(kind, (kind,))) for kind in record.what.split(" + ")]


def measure_group(lab: Lab, group: Sequence[Record], results: Path, stop: Event) -> None:
    """Measure records that have the same settings, and write each down. Raises :class:`LabError`."""
    target_settings = {**UNSET, **group[0].dynamic, "tags": [group[0].tags] * 2}
    with settings(lab, target_settings):
        for record in takewhile(lambda _: not stop.is_set(), group):
            result = measure(lab, record)
            _write(results, [getattr(result, column) for column in COLUMNS])
            say(f"{result}: {result.kind}, {result.seconds} s")
            incidents.heal(lab)
            wait_until_in_force(lab, target_settings)


def _write(results: Path, row: Sequence[object]) -> None:
    with results.open("a", encoding="utf-8", newline="") as file:
        csv.writer(file, lineterminator="\n").writerow(row)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.times", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--folder", type=Path, default=Path(), help="of times.csv (default: this one)")
    parser.add_argument("--labs", type=int, default=4, help="so many run side by side (default: 4, for two cores)")
    options = parser.parse_args(arguments)
    results = options.folder / "times.csv"
    if not results.exists():
        _write(results, COLUMNS)
    names = [f"test-time{number}" for number in range(1, options.labs + 1)]
    free: SimpleQueue[Lab] = SimpleQueue()
    for name in names:  # all are built first: that would disturb a measurement
        say(f"Preparing the lab {name}")
        free.put(trial_lab(name))

    stop = Event()

    def on_a_free_lab(group: Sequence[Record]) -> None:
        lab = free.get()
        try:
            measure_group(lab, group, results, stop)
        except LabError as problem:
            say(f"{group[0].settings}, on {lab.name}: {problem}")
        finally:
            free.put(lab)

    with ThreadPoolExecutor(len(names)) as pool:
        try:
            list(pool.map(on_a_free_lab, to_be_done(recorded_trials.read("times", options.folder))))
        except KeyboardInterrupt:
            say("Interrupted. The runs that have begun are finished first.")
        finally:
            stop.set()
    if remaining_count := sum(map(len, to_be_done(recorded_trials.read("times", options.folder)))):
        say(f"{remaining_count} runs are still to be done. Give the same command again.")
        return 1
    for name in names:
        destroy(name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
