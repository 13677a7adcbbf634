"""``python -m tests.lab.random_incidents.predictions --trials 120``: predicts random settings and incidents.

The exit status is 0 if all outcomes were right, and 95 % of the intervals. ``--results`` names a file with a line for
each finished trial, from which the same command continues.
"""

from __future__ import annotations

import argparse
import itertools
import json
import random
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.prediction import Prediction
from labhelpers.lab.cluster import Member
from labhelpers.lab.lab import Lab
from labhelpers.recording.parameters import LEAST_TTL_SECONDS, Lease, set_lease
from tests.lab.random_incidents.outcomes import Verdict, Writers, judge
from tests.support.cluster_lab import trial_lab
from tests.support.options import lab_to_break

QUICK = Lease.of(LEAST_TTL_SECONDS)
"""The shortest lease that Patroni takes: the rules are the same, and the waiting is shorter."""
SETTLE_SECONDS = 3.0
INSIDE_SHARE = 0.95

SETTINGS: Mapping[str, Mapping[str, Any]] = {
    "Patroni's own": {},
    "failsafe_mode": {"failsafe_mode": True},
    "primary_start_timeout: 0": {"primary_start_timeout": 0},
    "paused": {"pause": True},
    "synchronous": {"synchronous_mode": True},
    "synchronous, strict": {"synchronous_mode": True, "synchronous_mode_strict": True},
    "quorum": {"synchronous_mode": "quorum"},
    "nofailover on both replicas": {"tags": [{"nofailover": True}] * 2},
    'failover_priority: "0" on both replicas': {"tags": [{"failover_priority": "0"}] * 2},
    "synchronous, nosync on one replica": {"synchronous_mode": True, "tags": [{"nosync": True}]},
    "synchronous, nosync on both replicas": {"synchronous_mode": True, "tags": [{"nosync": True}] * 2},
    'primary_start_timeout: "0"': {"primary_start_timeout": "0"},
    'ttl: "25"': {"ttl": "25"},
    "ttl: 5": {"ttl": 5},
}
"""``tags``: those of the first replica, and of the second."""
COPY = "replica-copied"
"""No incident: a replica is made again, over a slow link so that it lasts."""
FAULTS: tuple[tuple[str, ...], ...] = (
    ("primary-frozen",), ("primary-power-cut",), ("primary-shutdown",), ("postgres-crash",), ("patroni-crash",),
    ("patroni-frozen",), ("primary-cut-from-etcd",), ("dcs-lost",), ("dcs-majority-lost",), ("etcd-leader-lost",),
    ("replica-frozen",), ("replica-frozen", "dcs-lost"), ("replica-frozen", "primary-frozen"),
    ("partition",), ("one-way-partition",), ("postgres-hung",), (COPY, "primary-frozen"),
    ("replica-power-cut", "primary-power-cut"), ("patroni-frozen", "dcs-lost"),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Trial:
    number: int
    settings: str
    faults: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.settings} × {' + '.join(self.faults)}"


@dataclass(frozen=True, slots=True)
class Result:
    number: int
    trial: str
    mechanism: str
    predicted: str
    seen: str
    right: bool
    inside: bool | None


def drawn(trials: int, seed: int) -> list[Trial]:
    """All pairs in a random order, over again where more are asked for."""
    pairs = list(itertools.product(SETTINGS, FAULTS))
    dice = random.Random(seed)
    order: list[tuple[str, tuple[str, ...]]] = []
    while len(order) < trials:
        order += dice.sample(pairs, len(pairs))
    return [Trial(number, *pair) for number, pair in enumerate(order[:trials], 1)]


def run_trial(lab: Lab, trial: Trial) -> Result:
    with settings(lab, SETTINGS[trial.settings]):
        old = lab.patroni.wait_for_leader(timeout=60)
        with Writers(lab) as writers:
            wait_until(lambda: old in writers.writing(time.monotonic()), goal=f"commits on {old}", timeout=30)
            injected_incidents = [_copy(lab) if kind == COPY else incidents.inject(lab, kind) for kind in trial.faults]
            fault = injected_incidents[-1].acted_monotonic or injected_incidents[-1].since_monotonic
            prediction = injected_incidents[-1].prediction
            end = _watch(prediction, fault)
        verdict = judge(prediction, old, dict(writers.acknowledged), fault, end)
        incidents.heal(lab, wait=False)
    return _result_of(trial, prediction, verdict)


def _copy(lab: Lab) -> incidents.Incident:
    incident = incidents.inject(lab, "replica-slow-link")
    lab.patroni.reinitialize(*incident.nodes)
    wait_until(
        lambda: any(member.state == "creating replica" for member in lab.patroni.cluster().members),
        goal="the copy to begin",
        timeout=60,
        every=0.5,
    )
    return incident


def _watch(prediction: Prediction, fault: float) -> float:
    """Until the outcome must be there, later on a busy machine. Where nothing is to happen, as long as a lease can
    last."""
    lease_seconds = QUICK.ttl + QUICK.loop_wait + SETTLE_SECONDS
    until = (
        fault
        + (prediction.high_seconds + QUICK.loop_wait if prediction.has_interval else lease_seconds)
        + SETTLE_SECONDS * timeout_factor()
    )
    while (now := time.monotonic()) < until:
        time.sleep(min(0.5, until - now))
    return until


def _result_of(trial: Trial, prediction: Prediction, verdict: Verdict) -> Result:
    return Result(
        trial.number, str(trial), prediction.mechanism, prediction.short(), verdict.seen, verdict.right, verdict.inside
    )


@contextmanager
def settings(lab: Lab, config: Mapping[str, Any]) -> Iterator[None]:
    """A healthy cluster with these settings; afterwards it has its own again, and is healthy."""
    replicas = lab.topology.replicas(lab.patroni.wait_for_leader(timeout=60))
    tags = dict(zip(replicas, config.get("tags", ()), strict=False))
    try:
        put_in_force(lab, config, tags)
        yield
    finally:
        incidents.heal(lab, wait=False)
        changes = {name: QUICK.ttl if name == "ttl" else None for name in _dynamic_config(config)}
        wait_until(lambda: _patched(lab, changes), goal="the settings to be taken back", timeout=90)
        _tag(lab, {node: {} for node in tags})
        report = incidents.heal(lab)
        if not report.ok:
            raise LabError(f"not healthy afterwards: {report}")


def put_in_force(lab: Lab, config: Mapping[str, Any], tags: Mapping[str, Mapping[str, Any]]) -> None:
    """Apply the settings, these members' tags and the shortest lease, and wait until the cluster is healthy."""
    _tag(lab, tags)

    def is_published(member: Member) -> bool:
        """The DCS may still have the tags of the trial before."""
        own = tags.get(member.name)
        return set(own) <= set(member.tags) if own else not member.tags

    wait_until(  # or the leader would choose a standby that is about to get the tag nosync
        lambda: all(map(is_published, lab.patroni.cluster().members)),
        goal="the tags to be in the DCS",
        timeout=60,
        every=0.5,
    )
    set_lease(lab, QUICK.ttl)
    if changes := _dynamic_config(config):
        lab.patroni.patch_config(changes)
    wait_until_in_force(lab, config)


def wait_until_in_force(lab: Lab, config: Mapping[str, Any]) -> None:
    """Wait until the cluster is healthy, and has the synchronous standby that these settings ask for."""
    standby = {True: "sync_standby", "quorum": "quorum_standby"}.get(config.get("synchronous_mode", ""))

    def in_force() -> bool:
        members = lab.patroni.cluster().members
        candidates = [member for member in members if not member.is_leader and not member.tags.get("nosync")]
        is_chosen = standby is None or not candidates or any(member.role == standby for member in candidates)
        # Synchronous mode counts only once the leader has written this key, also where it has no standby.
        is_active = bool(json.loads(lab.etcd.get(lab.etcd.patroni_key("sync")) or "{}").get("leader"))
        return is_chosen and (is_active or standby is None)

    wait_until(in_force, goal=f"{dict(config)} to be in force", timeout=60, every=0.5)
    lab.patroni.wait_for_healthy(timeout=60)


def _dynamic_config(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of the dynamic configuration; the tags are each member's own."""
    return {name: value for name, value in config.items() if name != "tags"}


def _patched(lab: Lab, changes: dict[str, Any]) -> bool:
    """The member that leads by the DCS may be silent just after a healing. Patroni refuses a change of nothing."""
    if not changes:
        return True
    try:
        lab.patroni.patch_config(changes)
    except LabError:
        return False
    return True


def _tag(lab: Lab, tags: Mapping[str, Mapping[str, Any]]) -> None:
    """Tags are a member's own settings: they stand in its file."""
    file, mark = lab.topology.patroni_config, "# trial"
    for node, own in tags.items():
        add = f"echo 'tags: {json.dumps(own)} {mark}' >>{file}\n" if own else ""
        lab.nodes[node].run(f"sed -i '/{mark}$/d' {file}\n{add}systemctl reload {lab.topology.patroni_unit}")


def table(results: list[Result]) -> str:
    """The report, in Markdown."""
    timed = [result for result in results if result.inside is not None]
    right, inside = sum(result.right for result in results), sum(bool(result.inside) for result in timed)
    lines = [
        f"Outcome right in {right} of {len(results)}; inside the interval {inside} of {len(timed)}.",
        "",
        "| # | settings × incident | predicted | seen | outcome | interval |",
        "|--:|---|---|---|---|---|",
    ]
    marks = {True: "✓", False: "✗", None: ""}
    lines += [
        f"| {row.number} | {row.trial} | {row.predicted} | {row.seen} | {marks[row.right]} | {marks[row.inside]} |"
        for row in results
    ]
    return "\n".join([*lines, ""])


def passed(results: Sequence[Result]) -> bool:
    """Whether each outcome was right, and enough of the intervals."""
    timed = [result.inside for result in results if result.inside is not None]
    return all(result.right for result in results) and sum(timed) >= INSIDE_SHARE * len(timed)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.lab.random_incidents.predictions", description=__doc__)
    parser.add_argument("--trials", type=int, default=120)
    parser.add_argument(
        "--lab", type=lab_to_break, default="test-trials", help="a lab for tests; a cluster is built in it if necessary"
    )
    parser.add_argument("--seed", type=int, default=12)
    parser.add_argument("--results", type=Path, default=Path("predictions.jsonl"), help="what is done, and goes on")
    arguments = parser.parse_args()
    lines = arguments.results.read_text(encoding="utf-8").splitlines() if arguments.results.exists() else []
    results_by_number = {result.number: result for result in (Result(**json.loads(line)) for line in lines)}
    lab = trial_lab(arguments.lab)
    for trial in drawn(arguments.trials, arguments.seed):
        if trial.number in results_by_number:
            continue
        result = results_by_number[trial.number] = run_trial(lab, trial)
        with arguments.results.open("a", encoding="utf-8") as file:
            file.write(json.dumps(asdict(result)) + "\n")
        print(f"{trial.number}/{arguments.trials} {trial}: {'ok' if result.right else result}", flush=True)
    results = [results_by_number[number] for number in sorted(results_by_number)]
    print(table(results))
    return 0 if passed(results) else 1


if __name__ == "__main__":
    sys.exit(main())
