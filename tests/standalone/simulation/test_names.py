"""The rows of ``workshop simulate`` depend on the design of a cluster, and not on the names of its parts.

The command is a black box here. It gets ``--runs 1``, so that no choice is covered merely by chance.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from labhelpers.simulation import DcsSettings, Fault, InitialState, SimulatedCluster, simulate

UNBOUNDED_OR_UNKNOWN = (1e9, "unknown")
SCENARIOS = (
    "site-*", "replica-*", "etcd-*", "*-majority-lost", "primary-power-cut", "primary-isolated", "switchover",
)  # fmt: skip
NAMES = ("alpha", "db1", "db10", "db2", "e1", "Node-7", "pg_b", "zulu")
SITE_NAMES = ("east", "north", "west")
SYNCHRONOUS = {"synchronous_mode": True}
REPLICATION: list[dict[str, Any]] = [
    SYNCHRONOUS,
    {**SYNCHRONOUS, "synchronous_node_count": 2},
    {**SYNCHRONOUS, "synchronous_mode_strict": True},
    {"synchronous_mode": "quorum"},
    {"failsafe_mode": True},
]
ETCD, LOCAL_CONSUL = {"etcd3": {"hosts": "x,y,z"}}, {"consul": {"host": "127.0.0.1:8500"}}
DCS_SECTIONS: list[dict[str, Any]] = [
    ETCD,
    LOCAL_CONSUL,
    {"consul": {"host": "consul.example.org"}},
    {"kubernetes": {"use_endpoints": True}},
]


@dataclass(frozen=True, eq=False)
class Design:
    """A cluster whose machines are numbers. Machine 0 is the leader, and the other members follow it."""

    members: int
    servers: Sequence[int]
    sites: Sequence[Sequence[int]]
    dynamic: Mapping[str, Any]
    dcs: Mapping[str, Any] = field(default_factory=ETCD.copy)
    tags: Mapping[int, dict[str, bool]] = field(default_factory=dict)


@dataclass(frozen=True)
class Row:
    """The worst outcome of a scenario, without its times: in a single run, chance decides those."""

    stops_writes: bool
    loses_commits: bool
    has_unbounded_loss: bool
    has_split_brain: bool


@st.composite
def designs(draw: st.DrawFn) -> Design:
    members = draw(st.integers(3, 4))
    servers = draw(st.permutations(range(members + 3)))[: draw(st.sampled_from([3, 2]))]
    site_of = {machine: draw(st.integers(0, 2)) for machine in sorted({*range(members), *servers})}
    sites = [[machine for machine in site_of if site_of[machine] == site] for site in sorted(set(site_of.values()))]
    tags = st.dictionaries(st.integers(1, members - 1), st.sampled_from([{"nosync": True}, {"nofailover": True}]))
    dynamic, dcs = draw(st.sampled_from(REPLICATION)), draw(st.sampled_from(DCS_SECTIONS))
    return Design(members, servers, sites, dynamic, dcs, draw(tags))


@cache
def rows(design: Design, names: tuple[str, ...] = NAMES, is_reversed: bool = False) -> dict[str, Row]:
    """Return each scenario's row by its name, with the sites' numbers in place of their names."""
    step = -1 if is_reversed else 1

    def listed(machines: Sequence[int]) -> str:
        return ",".join(names[machine] for machine in machines[::step])

    sites = dict(zip(SITE_NAMES[::step], design.sites, strict=False))
    options = [
        *(f"--members={listed(range(design.members))}", f"--dcs-nodes={listed(design.servers)}"),
        *(f"--site={site}={listed(sites[site])}" for site in list(sites)[::step]),
        *(f"--scenario={pattern}" for pattern in SCENARIOS),
        *(f"--leader={names[0]}", "--no-watchdog", "--runs=1", "--json"),
    ]
    with TemporaryDirectory() as directory:
        paths = [Path(directory, f"{name}.yml") for name in names[: design.members]]
        for member, path in enumerate(paths):
            config = {"name": names[member], "tags": design.tags.get(member, {}), "bootstrap": {"dcs": design.dynamic}}
            path.write_text(json.dumps({**config, **design.dcs}), encoding="utf-8")
        command = [sys.executable, "-m", "labhelpers.cli", "simulate", *map(str, paths[::step]), *options]
        document = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)

    def numbered(scenario: str) -> str:
        words = scenario.split("-")
        numbers = sorted(str(list(sites).index(word)) for word in words if word in sites)
        return "-".join(numbers.pop(0) if word in sites else word for word in words)

    return {
        numbered(name): Row(
            stops_writes=row["worst_outage_seconds"] in UNBOUNDED_OR_UNKNOWN,
            loses_commits=any(effect["lost_seconds"] not in (0, *UNBOUNDED_OR_UNKNOWN) for effect in row["effects"]),
            has_unbounded_loss=row["worst_lost_seconds"] in UNBOUNDED_OR_UNKNOWN,
            has_split_brain=row["worst_two_writers_seconds"] != 0,
        )
        for row in document["scenarios"]
        for name in (row["name"], *row["aliases"])
    }


REPLICA_BESIDE_THE_LEADER = Design(3, [3, 4, 5], [[0, 2, 3], [1, 4], [5]], SYNCHRONOUS)
CONSUL_ON_THE_MEMBERS = Design(3, [0, 1, 2], [[0], [1], [2]], {"ttl": 30}, LOCAL_CONSUL)
SERVER_ON_A_REPLICA = Design(3, [2, 3], [[0, 1, 2, 3]], {"failsafe_mode": True})
generated = settings(max_examples=6, deadline=None, derandomize=True, phases=[Phase.explicit, Phase.generate])


@generated
@example(REPLICA_BESIDE_THE_LEADER, NAMES[::-1])
@example(CONSUL_ON_THE_MEMBERS, NAMES[::-1])
@example(SERVER_ON_A_REPLICA, NAMES[::-1])
@given(designs(), st.permutations(NAMES).map(tuple))
def test_renaming_and_reordering_change_no_row(design: Design, names: tuple[str, ...]) -> None:
    assert rows(design, names, is_reversed=True) == rows(design)


@generated
@example(REPLICA_BESIDE_THE_LEADER)
@example(SERVER_ON_A_REPLICA)
@given(designs().filter(lambda design: "consul" not in design.dcs))  # on Consul, chance decides some outcomes
def test_a_row_shows_it_if_any_choice_of_standby_replica_or_server_stops_writes(design: Design) -> None:
    def named(machines: Sequence[int]) -> tuple[str, ...]:
        return tuple(NAMES[machine] for machine in machines)

    members = {NAMES[member]: {"tags": design.tags.get(member, {})} for member in range(design.members)}
    dcs = DcsSettings() if design.dcs == ETCD else DcsSettings("kubernetes", use_endpoints=True)
    cluster = SimulatedCluster(members, named(design.servers), design.dynamic, dcs=dcs)
    leader, *replicas = members
    faults = [
        *((f"site-{number}-lost", Fault("power-cut", named(site))) for number, site in enumerate(design.sites)),
        *(("replica-frozen", Fault("freeze", (replica,))) for replica in replicas),
        *(("etcd-node-lost", Fault("freeze-dcs", (server,))) for server in cluster.etcd),
    ]
    count = design.dynamic.get("synchronous_node_count", 1) if design.dynamic.get("synchronous_mode") is True else 0
    stopped = {
        scenario
        for standbys in list(combinations(replicas, count)) or [()]
        for scenario, fault in faults
        if not simulate(cluster, [fault], InitialState(leader, synchronous=standbys)).outcome.writers
    }
    assert stopped <= {scenario for scenario, row in rows(design).items() if row.stops_writes}


def test_the_loss_of_a_consul_server_includes_that_on_the_leaders_machine() -> None:
    row = rows(CONSUL_ON_THE_MEMBERS)["etcd-node-lost"]
    assert row.stops_writes or row.loses_commits
