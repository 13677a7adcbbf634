"""Experiments that check PostgreSQL's replication settings and the survivable outages against the real lab.

``python -m tests.lab.random_incidents.experiments`` writes the prediction for each to ``experiments.csv``, and then the
lab's result.
"""

from __future__ import annotations

import csv
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from typing import Literal

from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.recording.parameters import DEFAULT_TTL_SECONDS, LEAST_TTL_SECONDS, Lease
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate
from labhelpers.simulation.engine.faults import Faults
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.outcomes import span
from labhelpers.simulation.run import survives
from tests.support.recorded_trials import ETCD_MEMBERS, LEADER, MEMBERS, OTHER, RECORDS, STANDBY

RESULTS = RECORDS / "experiments.csv"
POLL_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class Observation:
    """The result of one run: its outcome, the seconds from the fault to the change, and the number of lost commits."""

    outcome: str
    seconds: float | None = None
    lost: int | None = 0


@dataclass(frozen=True, slots=True)
class Experiment:
    """Settings, and faults that begin together. ``pg-1`` stands for the leader, and ``pg-2`` for its standby.

    Attributes:
        faults: The faults to inject.
        watch_seconds: The time for which the cluster is observed.
        parameters: PostgreSQL's parameters.
        synchronous_mode: Patroni's setting of that name.
        ttl: Patroni's setting of that name, from which ``loop_wait`` and ``retry_timeout`` follow.
        measure: What is observed: who acknowledges commits, whether the leader is demoted, or when the standby's WAL
            receiver gives up.
        repetitions: The number of runs on the lab.
    """

    faults: tuple[Fault, ...]
    watch_seconds: float
    parameters: Mapping[str, str] = field(default_factory=dict)
    synchronous_mode: bool = False
    ttl: int = LEAST_TTL_SECONDS
    measure: Literal["commits", "demotion", "streaming"] = "commits"
    repetitions: int = 1

    @property
    def cluster(self) -> SimulatedCluster:
        """The lab's cluster with this experiment's settings."""
        settings = {**DEBIANS.written, **Lease.of(self.ttl).to_config(), "synchronous_mode": self.synchronous_mode}
        settings["postgresql"] = {**settings["postgresql"], "parameters": self.parameters}
        return SimulatedCluster({name: {} for name in MEMBERS}, ETCD_MEMBERS, settings, etcd_has_two_names=True)

    def simulate(self, seed: int) -> Observation:
        """Return the result of one simulated run."""
        state = InitialState(LEADER, synchronous=(STANDBY,) if self.synchronous_mode else ())
        if self.measure == "demotion":
            return Observation("survived" if survives(self.cluster, self.faults, state, seed) else "demoted")
        if self.measure == "commits":
            outcome = simulate(self.cluster, self.faults, state, seed, self.watch_seconds).outcome
            return Observation(outcome.kind, outcome.seconds, outcome.lost)
        with closing(World(self.cluster, state, seed)) as world:
            world.set_origin()
            Faults(world).inject(*self.faults)
            while world.seconds < self.watch_seconds:
                if not world.servers[STANDBY].streams:
                    return Observation("disconnected", world.seconds)
                world.run(POLL_SECONDS)
        return Observation("streaming")

    def predict(self, runs: int = RUNS) -> dict[str, str]:
        """Return the columns of a ``Result`` that hold the prediction."""
        observations = [self.simulate(seed) for seed in range(runs)]
        times = [observation.seconds for observation in observations if observation.seconds is not None]
        return {
            "predicted": " ".join(sorted({observation.outcome for observation in observations})),
            "predicted_seconds": "{}-{}".format(*span(times)) if times else "",
            "predicted_loss": "yes" if any(observation.lost for observation in observations) else "no",
        }


def _outage(fault: Fault, seconds: float, repetitions: int = 1) -> Experiment:
    """Return an outage with Patroni's default timing, observed for one more HA loop cycle after its end."""
    outage = Fault(fault.kind, fault.nodes, fault.groups, until=seconds)
    return Experiment((outage,), seconds + 12, ttl=DEFAULT_TTL_SECONDS, measure="demotion", repetitions=repetitions)


def _synchronous(fault: Fault, watch_seconds: float, repetitions: int = 1, **parameters: str) -> Experiment:
    return Experiment((fault,), watch_seconds, parameters, synchronous_mode=True, repetitions=repetitions)


def _standby_names(value: str, watch_seconds: float, repetitions: int = 1) -> Experiment:
    parameters = {"synchronous_standby_names": value, "wal_sender_timeout": "10s"}
    return Experiment((_STANDBY_FROZEN,), watch_seconds, parameters, repetitions=repetitions)


_STANDBY_FROZEN, _LEADER_FROZEN = Fault("freeze", (STANDBY,)), Fault("freeze", (LEADER,))
_ISOLATED = Fault("partition", groups=((LEADER,), (STANDBY, OTHER, *ETCD_MEMBERS)))
_WITHOUT_REPLICAS = Fault("partition", groups=((LEADER,), (STANDBY, OTHER)))
_DCS_FROZEN = Fault("freeze", ETCD_MEMBERS)
_REPLAY_PAUSED = Fault("pause-replay", (STANDBY,), until=8)

EXPERIMENTS: Mapping[str, Experiment] = {
    "dcs-outage-below-limit": _outage(_DCS_FROZEN, 8, repetitions=2),
    "leader-stall-below-limit": _outage(_LEADER_FROZEN, 21, repetitions=2),
    "partition-below-limit": _outage(_ISOLATED, 7, repetitions=2),
    "dcs-outage-above-limit": _outage(_DCS_FROZEN, 35),
    "leader-stall-above-limit": _outage(_LEADER_FROZEN, 35),
    "partition-above-limit": _outage(_ISOLATED, 35),
    "commit-local-standby-frozen": _synchronous(_STANDBY_FROZEN, 15, synchronous_commit="local"),
    "commit-local-leader-isolated": _synchronous(_ISOLATED, 32, synchronous_commit="local"),
    "sender-timeout-standby-frozen": _synchronous(_STANDBY_FROZEN, 17, repetitions=2, wal_sender_timeout="5s"),
    "sender-timeout-without-replicas": _synchronous(_WITHOUT_REPLICAS, 17, repetitions=2, wal_sender_timeout="5s"),
    "commit-on-replay-paused": _synchronous(_REPLAY_PAUSED, 12),
    "commit-remote-apply-replay-paused": _synchronous(_REPLAY_PAUSED, 12, synchronous_commit="remote_apply"),
    "receiver-timeout-5s": Experiment((_LEADER_FROZEN,), 10, {"wal_receiver_timeout": "5s"}, measure="streaming"),
    "receiver-timeout-default": Experiment((_LEADER_FROZEN,), 10, measure="streaming"),
    "standby-names-one": _standby_names(f'"{STANDBY}"', 28),
    "standby-names-first": _standby_names(f'FIRST 1 ("{STANDBY}", "{OTHER}")', 20, repetitions=3),
    "standby-names-any": _standby_names(f'ANY 1 ("{STANDBY}", "{OTHER}")', 12),
    "failover-replay-paused": Experiment(
        (Fault("pause-replay", (STANDBY, OTHER), until=32), Fault("freeze", (LEADER,), at=2)), 40
    ),
}


@dataclass(slots=True)
class Result:
    """One row of ``experiments.csv``. The last three columns are empty until the experiment has run on the lab."""

    experiment: str
    predicted: str
    predicted_seconds: str
    predicted_loss: str
    outcome: str = ""
    seconds: str = ""
    lost: str = ""

    @property
    def disagreement(self) -> str:
        """The first difference between the prediction and the lab's result; empty if they agree."""
        if self.outcome not in self.predicted.split():
            return f"{self.outcome}, not {self.predicted}"
        if int(self.lost) and self.predicted_loss == "no":
            return f"{self.lost} commits lost"
        low, _, high = self.predicted_seconds.partition("-")
        if low and not int(low) <= float(self.seconds) <= int(high):
            return f"{self.seconds} s, not {self.predicted_seconds} s"
        return ""


def read_results(file: Path = RESULTS) -> list[Result]:
    with file.open(encoding="utf-8", newline="") as lines:
        return [Result(**row) for row in csv.DictReader(lines)]


def write_results(results: Iterable[Result], file: Path) -> None:
    with file.open("w", encoding="utf-8", newline="") as lines:
        writer = csv.DictWriter(lines, [column.name for column in fields(Result)], lineterminator="\n")
        writer.writeheader()
        writer.writerows(map(asdict, results))
