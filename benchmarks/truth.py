"""Who can write after each network partition: ``python -m benchmarks.truth [--live]``.

All ways to split the cluster in two, and failures of single links, each with ``failsafe_mode`` off and on and with the
four kinds of replication. The simulation fills the table in some minutes, beside what was recorded on the lab.

``--live`` checks it anew, which takes a night. Each partition begins with the same leader and both replicas streaming,
lasts until its effect is certain, and is healed; a cluster that does not recover is restored from its snapshot. One
client goes wherever it can write, one stays at each node, and afterwards every acknowledged commit is looked for.
``--results`` has a line for each partition that is done, from which the same command continues.

Prints a Markdown table; exit status 1 if it is not whole or a prediction was wrong.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from multiprocessing import Pool
from pathlib import Path
from typing import Any

from benchmarks.progress import say
from labhelpers import incidents, recording
from labhelpers.common.errors import LabError
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.prediction import Prediction, Timing
from labhelpers.jupyter.widgets.partition_runs import sides_of
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots
from labhelpers.lifecycle.up import ensure_up
from labhelpers.recording import experiment
from labhelpers.recording.analysis.invariants import dual_acknowledgement
from labhelpers.recording.parameters import ordinary_client, set_lease
from tests.lab.random_incidents.outcomes import EVERY_SECONDS, PAUSE_SECONDS, judge
from tests.lab.random_incidents.predictions import QUICK, Result, passed, settings
from tests.support import recorded_trials
from tests.support.cluster_lab import trial_lab
from tests.support.options import lab_to_break

START = "before-each-partition"
"""The snapshot to return to: the first node is the leader, both replicas stream, and the lease is the shortest that
Patroni takes."""
SYNCHRONOUS: Mapping[str, Mapping[str, Any]] = {
    "off": {},
    "on": {"synchronous_mode": True},
    "strict": {"synchronous_mode": True, "synchronous_mode_strict": True},
    "quorum": {"synchronous_mode": "quorum"},
}
NAMED = ("on", "strict")
"""Here one replica is the synchronous standby, so it matters which one is on the leader's side."""
OTHER_REPLICA = "rest"
"""The leader's side where it has the other replica: all that the synchronous standby's side does not have."""
SETTLE_SECONDS = PAUSE_SECONDS + 1
"""After the interval: so long a node must have been silent, or must have written."""


@dataclass(frozen=True, slots=True)
class Partition:
    """A network partition, as chapter 13's explorer takes it. ``sides``: nodes, groups and roles (``replica``: the
    synchronous standby, if there is one)."""

    sides: tuple[str, ...]
    kind: str = "partition"

    def __str__(self) -> str:
        return (" → " if self.kind == "one-way-partition" else " | ").join(self.sides)


@dataclass(frozen=True, slots=True)
class Case:
    """One line of the table, before it is tried."""

    partition: Partition
    failsafe: bool
    synchronous: str

    def __str__(self) -> str:
        return (
            f"{self.partition} × failsafe_mode {'on' if self.failsafe else 'off'} × synchronous_mode {self.synchronous}"
        )

    @property
    def settings(self) -> dict[str, Any]:
        return {**SYNCHRONOUS[self.synchronous], **({"failsafe_mode": True} if self.failsafe else {})}


@dataclass(frozen=True, slots=True)
class Line(Result):
    """One line of the table. It is ``right`` if the outcome was the predicted one, and nothing was lost that was
    predicted to be safe."""

    outage_seconds: float | None
    """How long the client could not write; 0: it noticed nothing, None: until the partition was healed."""
    lost: int
    """Acknowledged commits that are not on the leader afterwards."""
    twice_seconds: float
    """For how long two nodes acknowledged commits at the same time."""


def partitions(etcd_members: Sequence[str]) -> Iterator[Partition]:
    """Single links first, then each way to divide the cluster in two. Equivalent partitions appear once."""
    first_member, *others = etcd_members
    yield Partition(("leader", "etcd"))
    yield Partition(("leader", "replicas"))
    yield Partition(("leader", "clients"), "primary-cut-from-client")
    yield Partition(("leader", "etcd"), "one-way-partition")
    yield Partition(("etcd", "leader"), "one-way-partition")
    yield Partition(("leader", "replicas"), "one-way-partition")
    yield Partition(("replicas", "leader"), "one-way-partition")
    yield Partition(("leader", "replica"))
    yield Partition(("leader", first_member))
    yield Partition(("leader", ",".join(others)))
    yield Partition(("replica", "etcd"))
    yield Partition(("replicas", "etcd"))
    yield Partition((f"leader,{first_member}", f"replica,{others[0]}", "rest"))
    for count in range(len(etcd_members) + 1):
        near_side, far_side = etcd_members[:count], etcd_members[count:]
        yield Partition((",".join(["leader", *near_side]), "rest"))
        yield Partition((",".join(["leader", "replica", *near_side]), "rest"))
        yield Partition((OTHER_REPLICA, ",".join(["replica", *far_side])))
        if far_side:
            yield Partition((",".join(["leader", "replicas", *near_side]), "rest"))


def cases(etcd_members: Sequence[str]) -> list[Case]:
    """Each partition under all settings, then the next one, so that partial results can be compared."""
    return [
        Case(partition, failsafe, synchronous)
        for partition in partitions(etcd_members)
        for synchronous in SYNCHRONOUS
        for failsafe in (False, True)
        if synchronous in NAMED or partition.sides[0] != OTHER_REPLICA
    ]


def try_partition(lab: Lab, number: int, case: Case, directory: Path) -> Line:
    """Partition a healthy cluster that has the settings already. It is healed at the end; the cluster may still
    be recovering."""
    probes = [
        recording.ClientSpec(pinned_to=node, rate=1 / EVERY_SECONDS, own_network=True) for node in lab.topology.postgres
    ]
    with recording.Session(lab, "truth", [ordinary_client(), *probes], directory=directory).start() as session:
        before = incidents.engine(lab).lab_state()
        assert before.cluster is not None and before.leader is not None
        old = before.leader
        wait_until(lambda: _acknowledged(session)[old], goal=f"commits on {old}", timeout=60)
        groups = (
            () if "clients" in case.partition.sides else sides_of(lab.topology, before.cluster, *case.partition.sides)
        )
        with incidents.incident(lab, case.partition.kind, *groups) as incident:
            fault = incident.acted_monotonic or incident.since_monotonic
            duration = certain_after_seconds(incident.prediction, session.settings.timing)

            def is_certain() -> bool:
                now = time.monotonic()
                return now >= fault + duration or is_taken_over(_acknowledged(session), old, now)

            wait_until(is_certain, goal="the effect", timeout=duration + 5, every=0.5)
            end = time.monotonic()
            verdict = judge(incident.prediction, old, _acknowledged(session, end), fault, end)
            outage = session.outage()
        incidents.heal(lab)  # without rewind, strict mode takes no commits until a member that diverged is rebuilt
        experiment.wait_for_writes(session)
        session.stop()
        lost = sum(len(account.lost) for account in session.account(nodes=[]))
    assert outage is not None
    return Line(
        number,
        str(case),
        incident.prediction.mechanism,
        incident.prediction.short(),
        verdict.seen,
        verdict.right and (incident.prediction.loses or not lost),
        verdict.inside,
        outage.outage_seconds,
        lost,
        dual_acknowledgement(session.recording.attempts),
    )


def certain_after_seconds(prediction: Prediction, timing: Timing) -> float:
    """Return how long a partition must last: even an unexpected failover can occur until the lease expires. A busy
    machine takes longer to promote."""
    return max(prediction.high_seconds, timing.taken_over_seconds) + SETTLE_SECONDS * timeout_factor()


def is_taken_over(acknowledged: Mapping[str, Sequence[float]], old: str, now: float) -> bool:
    """Return whether another node writes and the old leader has stopped, which is final during a partition."""
    others = [stamps[0] for node, stamps in acknowledged.items() if node != old and stamps]
    return bool(others) and now - max([min(others), *acknowledged[old][-1:]]) > SETTLE_SECONDS


def _acknowledged(session: recording.Session, until: float = float("inf")) -> dict[str, Sequence[float]]:
    """When each node acknowledged a commit of the client that stays there (monotonic seconds)."""
    session.check()
    return {
        client.pinned_to: [
            attempt.finished
            for attempt in session.recording.attempts_of(client.name)
            if attempt.outcome == "acknowledged" and attempt.finished <= until
        ]
        for client in session.clients
        if client.pinned_to is not None
    }


def table(lines: Sequence[Line], total: int) -> str:
    """The lines as Markdown; the first sentence says whether they are all."""
    timed = [line for line in lines if line.inside is not None]
    right, inside = sum(line.right for line in lines), sum(bool(line.inside) for line in timed)
    heading = f"All {total} partitions" if len(lines) == total else f"**Partial**: {len(lines)} of {total} partitions"
    rows = [
        f"{heading}. The prediction was right in {right}; inside its interval in {inside} of {len(timed)}.",
        "",
        "| partition | `failsafe_mode` | `synchronous_mode` | what happened | outage | lost | two at once "
        "| predicted | |",
        "|---|---|---|---|--:|--:|--:|---|---|",
    ]
    for line in lines:
        partition, failsafe, synchronous = line.trial.split(" × ")
        outage = "until healed" if line.outage_seconds is None else _seconds(line.outage_seconds)
        cells = (
            partition.replace("|", "\\|"),
            failsafe.split()[-1],
            synchronous.split()[-1],
            line.seen,
            outage,
            f"{line.lost:,}" if line.lost else "",
            _seconds(line.twice_seconds),
            line.predicted,
            _mark(line),
        )
        rows.append(f"| {' | '.join(cells)} |")
    return "\n".join(rows)


def _seconds(value: float) -> str:
    return f"{value:.1f} s" if value else ""


def _mark(line: Line) -> str:
    return "✗" if not line.right else "✓ but for the time" if line.inside is False else "✓"


def read(results: Path) -> dict[str, Line]:
    """What is done, by its case."""
    lines = results.read_text(encoding="utf-8").splitlines() if results.exists() else []
    return {line.trial: line for line in (Line(**json.loads(text)) for text in lines)}


def opened(name: str) -> Lab:
    """The lab with the snapshot from which each partition begins; both are made if necessary."""
    ensure_up(name)
    lab = open_lab(name)
    if START in (snapshot.name for snapshot in read_snapshots(lab.paths)):
        return lab
    lab.close()
    lab = trial_lab(name)
    set_lease(lab, QUICK.ttl)
    lab.patroni.switchover(lab.topology.postgres[0])
    operations.take(lab, START)
    return lab


def run(lab: Lab, plan: Sequence[tuple[int, Case]], results: Path, minutes: float) -> None:
    """Try them one after another, none after that time. One that can't be tried is told, and stays to be done."""
    until = time.monotonic() + 60 * minutes
    operations.goto(lab, START)
    with tempfile.TemporaryDirectory(prefix="truth-") as directory:
        for number, case in plan:
            if time.monotonic() > until:
                break
            try:
                lab.patroni.switchover(lab.topology.postgres[0])
                with settings(lab, case.settings):
                    line = try_partition(lab, number, case, Path(directory))
                    with results.open("a", encoding="utf-8") as file:
                        file.write(json.dumps(asdict(line)) + "\n")
                    say(f"{number} {case}: {line.seen} {_mark(line)}")
            except LabError as problem:
                say(f"{number} {case}: {problem}")
                operations.goto(lab, START, keep=False)


def print_simulated(only: str) -> bool:
    """The table from the simulation, line by line; whether it agrees with all that was recorded."""
    observed_records, mismatches = [record for record in recorded_trials.read("cuts") if only in str(record)], 0
    print("| partition | settings | simulated | on the lab | |\n|---|---|---|---|---|")
    with Pool() as pool:
        for record, prediction in zip(
            observed_records, pool.imap(recorded_trials.predicted, observed_records), strict=True
        ):
            right, partition = record.agrees_with(prediction), record.what.replace("|", "\\|")
            observation = f"{record.kind} {_seconds(record.seconds or 0)}".strip()
            print(
                f"| {partition} | {record.settings} | {prediction.short()} | {observation} | {'✓' if right else '✗'} |",
                flush=True,
            )
            mismatches += not right
    return not mismatches


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.truth", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--lab", type=lab_to_break, default="test-truth", help="a cluster is built in it where there is none"
    )
    parser.add_argument("--results", type=Path, default=Path("truth.jsonl"), help="what is done, and goes on")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="begin no partition after so many")
    parser.add_argument(
        "--only", default="", metavar="TEXT", help="try only partitions whose settings and sides have this text"
    )
    parser.add_argument("--live", action="store_true", help="make the partitions on a lab")
    options = parser.parse_args(arguments)
    if not options.live:
        return 0 if print_simulated(options.only) else 1
    plan = list(enumerate(cases(load_topology(options.lab).etcd), 1))
    results = read(options.results)
    if remaining_cases := [
        (number, case) for number, case in plan if str(case) not in results and options.only in str(case)
    ]:
        lab = opened(options.lab)
        run(lab, remaining_cases, options.results, options.minutes)
        lab.close()
        results = read(options.results)
    lines = [results[str(case)] for _, case in plan if str(case) in results]
    print(table(lines, len(plan)))
    return 0 if len(lines) == len(plan) and passed(lines) else 1


if __name__ == "__main__":
    sys.exit(main())
