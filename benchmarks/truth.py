"""Who can write after each cut of the network: ``python -m benchmarks.truth [--live]``.

All ways to cut the cluster in two, and cuts of single links, each with ``failsafe_mode`` off and on and with the four
kinds of replication. The simulation fills the table in some minutes, beside what was recorded on the lab.

``--live`` checks it anew, which takes a night. Each cut begins with the same leader and both replicas streaming, lasts
until its effect is certain, and is healed; a cluster that does not recover is replaced by its save. One client goes
wherever it can write, one stays at each node, and afterwards every acknowledged commit is looked for. ``--results`` has
a line for each cut that is done, from which the same command continues.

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
from labhelpers.jupyter.widgets.partition import sides_of
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots
from labhelpers.lifecycle.up import ensure_up
from labhelpers.recording import experiment
from labhelpers.recording.invariants import dual_acknowledgement
from labhelpers.recording.lease_settings import ordinary_client, set_lease
from tests.simulation import records
from tests.support.cluster_lab import trial_lab
from tests.support.options import lab_to_break
from tests.trials.outcomes import EVERY_SECONDS, PAUSE_SECONDS, judge
from tests.trials.predictions import QUICK, Result, passed, settings

START = "before-each-cut"
"""The save to return to: the first node is the leader, both replicas stream, and the lease is the shortest that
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
class Cut:
    """A cut, as chapter 13's explorer takes it. ``sides``: nodes, groups and roles (``replica``: the synchronous
    standby, if there is one)."""

    sides: tuple[str, ...]
    kind: str = "partition"

    def __str__(self) -> str:
        return (" → " if self.kind == "one-way-partition" else " | ").join(self.sides)


@dataclass(frozen=True, slots=True)
class Case:
    """One line of the table, before it is tried."""

    cut: Cut
    failsafe: bool
    synchronous: str

    def __str__(self) -> str:
        return f"{self.cut} × failsafe_mode {'on' if self.failsafe else 'off'} × synchronous_mode {self.synchronous}"

    @property
    def settings(self) -> dict[str, Any]:
        return {**SYNCHRONOUS[self.synchronous], **({"failsafe_mode": True} if self.failsafe else {})}


@dataclass(frozen=True, slots=True)
class Line(Result):
    """One line of the table. It is ``right`` if the outcome was the predicted one, and nothing was lost that was
    predicted to be safe."""

    outage_seconds: float | None
    """How long the client could not write; 0: it noticed nothing, None: until the cut was healed."""
    lost: int
    """Acknowledged commits that are not on the leader afterwards."""
    twice_seconds: float
    """For how long two nodes acknowledged commits at the same time."""


def cuts(arbiters: Sequence[str]) -> Iterator[Cut]:
    """Single links first, then each way to divide the cluster in two. Of cuts that differ only in equal nodes, one."""
    one, *others = arbiters
    yield Cut(("leader", "etcd"))
    yield Cut(("leader", "replicas"))
    yield Cut(("leader", "clients"), "primary-cut-from-client")
    yield Cut(("leader", "etcd"), "one-way-partition")
    yield Cut(("etcd", "leader"), "one-way-partition")
    yield Cut(("leader", "replicas"), "one-way-partition")
    yield Cut(("replicas", "leader"), "one-way-partition")
    yield Cut(("leader", "replica"))
    yield Cut(("leader", one))
    yield Cut(("leader", ",".join(others)))
    yield Cut(("replica", "etcd"))
    yield Cut(("replicas", "etcd"))
    yield Cut((f"leader,{one}", f"replica,{others[0]}", "rest"))
    for count in range(len(arbiters) + 1):
        here, there = arbiters[:count], arbiters[count:]
        yield Cut((",".join(["leader", *here]), "rest"))
        yield Cut((",".join(["leader", "replica", *here]), "rest"))
        yield Cut((OTHER_REPLICA, ",".join(["replica", *there])))
        if there:
            yield Cut((",".join(["leader", "replicas", *here]), "rest"))


def cases(arbiters: Sequence[str]) -> list[Case]:
    """Each cut under all settings, then the next one: so what a short night has done can be compared."""
    return [
        Case(cut, failsafe, synchronous)
        for cut in cuts(arbiters)
        for synchronous in SYNCHRONOUS
        for failsafe in (False, True)
        if synchronous in NAMED or cut.sides[0] != OTHER_REPLICA
    ]


def try_cut(lab: Lab, number: int, case: Case, directory: Path) -> Line:
    """Make the cut on a healthy cluster that has the settings already. It is healed at the end; the cluster may still
    be recovering."""
    probes = [
        recording.ClientSpec(pinned_to=node, rate=1 / EVERY_SECONDS, own_network=True) for node in lab.topology.postgres
    ]
    with recording.Session(lab, "truth", [ordinary_client(), *probes], directory=directory).start() as session:
        before = incidents.engine(lab).lab_state()
        assert before.cluster is not None and before.leader is not None
        old = before.leader
        wait_until(lambda: _acknowledged(session)[old], what=f"commits on {old}", timeout=60)
        groups = () if "clients" in case.cut.sides else sides_of(lab.topology, before.cluster, *case.cut.sides)
        with incidents.incident(lab, case.cut.kind, *groups) as running:
            fault = running.acted_monotonic or running.since_monotonic
            lasts = certain_after_seconds(running.prediction, session.settings.timing)

            def is_certain() -> bool:
                now = time.monotonic()
                return now >= fault + lasts or is_taken_over(_acknowledged(session), old, now)

            wait_until(is_certain, what="the effect", timeout=lasts + 5, every=0.5)
            end = time.monotonic()
            verdict = judge(running.prediction, old, _acknowledged(session, end), fault, end)
            outage = session.outage()
        incidents.heal(lab)  # without rewind, strict mode takes no commits until a member that diverged is rebuilt
        experiment.wait_for_writes(session)
        session.stop()
        lost = sum(len(account.lost) for account in session.account(nodes=[]))
    assert outage is not None
    return Line(
        number, str(case), running.prediction.mechanism, running.prediction.short(), verdict.seen,
        verdict.right and (running.prediction.loses or not lost), verdict.inside,
        outage.waited_seconds, lost, dual_acknowledgement(session.recording.attempts),
    )  # fmt: skip


def certain_after_seconds(prediction: Prediction, timing: Timing) -> float:
    """How long a cut must last: also where nobody is to take over, somebody could until the lease has run out. A busy
    machine takes longer to promote."""
    return max(prediction.high_seconds, timing.taken_over_seconds) + SETTLE_SECONDS * timeout_factor()


def is_taken_over(acknowledged: Mapping[str, Sequence[float]], old: str, now: float) -> bool:
    """Whether another node writes, and the old leader no longer does: while the cut lasts, nothing changes that."""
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


def table(lines: Sequence[Line], whole: int) -> str:
    """The lines as Markdown; the first sentence says whether they are all."""
    timed = [line for line in lines if line.inside is not None]
    right, inside = sum(line.right for line in lines), sum(bool(line.inside) for line in timed)
    done = f"All {whole} cuts" if len(lines) == whole else f"**Partial**: {len(lines)} of {whole} cuts"
    rows = [
        f"{done}. The prediction was right in {right}; inside its interval in {inside} of {len(timed)}.", "",
        "| cut | `failsafe_mode` | `synchronous_mode` | what happened | outage | lost | two at once | predicted | |",
        "|---|---|---|---|--:|--:|--:|---|---|",
    ]  # fmt: skip
    for line in lines:
        cut, failsafe, synchronous = line.trial.split(" × ")
        outage = "until healed" if line.outage_seconds is None else _seconds(line.outage_seconds)
        cells = (
            cut.replace("|", "\\|"), failsafe.split()[-1], synchronous.split()[-1], line.seen, outage,
            f"{line.lost:,}" if line.lost else "", _seconds(line.twice_seconds), line.predicted, _mark(line),
        )  # fmt: skip
        rows.append(f"| {' | '.join(cells)} |")
    return "\n".join(rows)


def _seconds(value: float) -> str:
    return f"{value:.1f} s" if value else ""


def _mark(line: Line) -> str:
    return "✗" if not line.right else "✓ but for the time" if line.inside is False else "✓"


def read(results: Path) -> dict[str, Line]:
    """What is done, by its case."""
    written = results.read_text(encoding="utf-8").splitlines() if results.exists() else []
    return {line.trial: line for line in (Line(**json.loads(each)) for each in written)}


def opened(name: str) -> Lab:
    """The lab with the save from which each cut begins; both are made if necessary."""
    ensure_up(name)
    lab = open_lab(name)
    if START in (save.name for save in read_snapshots(lab.paths)):
        return lab
    lab.close()
    lab = trial_lab(name)
    set_lease(lab, QUICK.ttl)
    lab.patroni.switchover(lab.topology.postgres[0])
    operations.save(lab, START)
    return lab


def run(lab: Lab, wanted: Sequence[tuple[int, Case]], results: Path, minutes: float) -> None:
    """Try them one after another, none after that time. One that can't be tried is told, and stays to be done."""
    until = time.monotonic() + 60 * minutes
    operations.goto(lab, START)
    with tempfile.TemporaryDirectory(prefix="truth-") as directory:
        for number, case in wanted:
            if time.monotonic() > until:
                break
            try:
                lab.patroni.switchover(lab.topology.postgres[0])
                with settings(lab, case.settings):
                    line = try_cut(lab, number, case, Path(directory))
                    with results.open("a", encoding="utf-8") as file:
                        file.write(json.dumps(asdict(line)) + "\n")
                    say(f"{number} {case}: {line.seen} {_mark(line)}")
            except LabError as problem:
                say(f"{number} {case}: {problem}")
                operations.goto(lab, START, keep=False)


def print_simulated(only: str) -> bool:
    """The table from the simulation, line by line; whether it agrees with all that was recorded."""
    recorded, wrong = [record for record in records.read("cuts") if only in str(record)], 0
    print("| cut | settings | simulated | on the lab | |\n|---|---|---|---|---|")
    with Pool() as pool:
        for record, told in zip(recorded, pool.imap(records.predicted, recorded), strict=True):
            right, cut = record.agrees_with(told), record.what.replace("|", "\\|")
            seen = f"{record.kind} {_seconds(record.seconds or 0)}".strip()
            print(f"| {cut} | {record.settings} | {told.short()} | {seen} | {'✓' if right else '✗'} |", flush=True)
            wrong += not right
    return not wrong


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.truth", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--lab", type=lab_to_break, default="test-truth", help="a cluster is built in it where there is none"
    )
    parser.add_argument("--results", type=Path, default=Path("truth.jsonl"), help="what is done, and goes on")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="begin no cut after so many (default: all)")
    parser.add_argument(
        "--only", default="", metavar="TEXT", help="try only cuts whose settings and sides have this text"
    )
    parser.add_argument("--live", action="store_true", help="make the cuts on a lab")
    options = parser.parse_args(arguments)
    if not options.live:
        return 0 if print_simulated(options.only) else 1
    plan = list(enumerate(cases(load_topology(options.lab).etcd), 1))
    done = read(options.results)
    if left := [(number, case) for number, case in plan if str(case) not in done and options.only in str(case)]:
        lab = opened(options.lab)
        run(lab, left, options.results, options.minutes)
        lab.close()
        done = read(options.results)
    lines = [done[str(case)] for _, case in plan if str(case) in done]
    print(table(lines, len(plan)))
    return 0 if len(lines) == len(plan) and passed(lines) else 1


if __name__ == "__main__":
    sys.exit(main())
