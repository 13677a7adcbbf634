"""Simulates a cluster under aliases, which are numbered by what each machine is and does.

Patroni and the models sort by name in many places, so other names would draw other random numbers, and a rare outcome
would come or go with them.

**Invariant.** Two setups that differ only in the names and the order of their machines give the same runs.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from labhelpers.common.patroni.allowlist import section
from labhelpers.simulation.model import Fault, ImpossibleStateError, InitialState, SimulatedCluster
from labhelpers.simulation.trace import Trace

if TYPE_CHECKING:
    from labhelpers.simulation.engine.world_cache import WorldCache

_ALIAS = re.compile(r"machine_\d\d")
_STANDBY_NAME = re.compile(r'[^\s,()"]+(?="?\s*(?:[,)]|$))')
"""A name in ``synchronous_standby_names``. Unlike ``ANY``, ``FIRST`` and their number, it ends an item of the list."""


@dataclass(frozen=True, slots=True)
class Setup:
    """The input of a run, except for its seed.

    Attributes:
        cluster: The nodes and the settings.
        faults: The faults to inject.
        state: The leader, the DCS's leader and the first WAL senders. Its other fields must name no member.
    """

    cluster: SimulatedCluster
    faults: tuple[Fault, ...]
    state: InitialState

    def traits(self) -> dict[str, str]:
        """Describe each machine without any name. Machines with the same description are interchangeable."""
        cluster, state = self.cluster, self.state
        standbys = [
            name.lower()
            for config in (cluster.settings, cluster.members.get(state.leader or "", {}))
            for name in _STANDBY_NAME.findall(_standby_names(config))
        ]

        def own(name: str) -> list[object]:
            # The faults come last, so that most scenarios get the same aliases, and share their settled worlds.
            return [
                *(name not in cluster.members, name != state.leader, name not in state.senders),
                _renamed_config(cluster.members.get(name, {}), dict.fromkeys(cluster.members, "")),
                [name.lower() != standby for standby in standbys],
                *(name not in cluster.watchdogs, name not in cluster.etcd),
                *(name != cluster.dcs.consul_server, name != state.etcd_leader),
                [name not in group for fault in self.faults for group in (fault.nodes, *fault.groups)],
            ]

        own_traits = {name: json.dumps(own(name), sort_keys=True) for name in cluster.machines}
        upstream = {name: section(config, "tags").get("replicatefrom") for name, config in cluster.members.items()}
        return {
            name: f"{text} from {own_traits.get(str(upstream.get(name)))} to "
            + str(sorted(own_traits[other] for other in upstream if upstream[other] == name))
            for name, text in own_traits.items()
        }

    def simulate(self, seed: int, worlds: WorldCache | None = None) -> Trace:
        """Call ``run.simulate``, and return its trace with the real names."""
        from labhelpers.simulation.run import simulate  # imports Patroni

        with self._under_aliases() as (setup, restore):
            return _renamed_trace(simulate(setup.cluster, setup.faults, setup.state, seed, worlds=worlds), restore)

    def survives(self, seed: int, worlds: WorldCache | None = None) -> bool:
        """Call ``run.survives``."""
        from labhelpers.simulation.run import survives

        with self._under_aliases() as (setup, _):
            return survives(setup.cluster, setup.faults, setup.state, seed, worlds=worlds)

    @contextmanager
    def _under_aliases(self) -> Iterator[tuple[Setup, Callable[[str], str]]]:
        """Yield the setup with aliases, and a function that puts the real names back into a text."""
        traits = self.traits()
        ordered_names = sorted(traits, key=lambda name: (traits[name], name))
        names = {f"machine_{number:02}": name for number, name in enumerate(ordered_names)}

        def restore(text: str) -> str:
            return _ALIAS.sub(lambda alias: names.get(alias[0], alias[0]), text)

        try:
            yield self._renamed({name: alias for alias, name in names.items()}), restore
        except ImpossibleStateError as error:
            raise ImpossibleStateError(restore(str(error))) from None

    def _renamed(self, aliases: Mapping[str, str]) -> Setup:
        def rename(name: str) -> str:
            return aliases.get(name, name)

        cluster, state = self.cluster, self.state
        members = {aliases[name]: _renamed_config(config, aliases) for name, config in cluster.members.items()}
        return Setup(
            replace(
                cluster,
                members=dict(sorted(members.items())),
                etcd=_renamed_names(cluster.etcd, rename),
                settings=_renamed_config(cluster.settings, aliases),
                watchdogs=frozenset(_renamed_names(cluster.watchdogs, rename)),
                dcs=replace(cluster.dcs, consul_server=rename(cluster.dcs.consul_server)),
            ),
            tuple(_renamed_fault(fault, rename) for fault in self.faults),
            replace(
                state,
                leader=rename(state.leader or ""),
                etcd_leader=rename(state.etcd_leader),
                senders=_renamed_names(state.senders, rename),
            ),
        )


def _standby_names(config: Mapping[str, Any]) -> str:
    return str(section(config, "postgresql", "parameters").get("synchronous_standby_names") or "")


def _renamed_config(config: Mapping[str, Any], aliases: Mapping[str, str]) -> Mapping[str, Any]:
    """Rename the members in the two settings that name them. PostgreSQL ignores the case of a standby's name."""
    if (upstream := str(section(config, "tags").get("replicatefrom"))) in aliases:
        config = {**config, "tags": {**config["tags"], "replicatefrom": aliases[upstream]}}
    if text := _standby_names(config):
        lowercase_aliases = {name.lower(): alias for name, alias in aliases.items()}
        text = _STANDBY_NAME.sub(lambda name: lowercase_aliases.get(name[0].lower(), name[0]), text)
        parameters = {**config["postgresql"]["parameters"], "synchronous_standby_names": text}
        config = {**config, "postgresql": {**config["postgresql"], "parameters": parameters}}
    return config


def _renamed_names(names: Iterable[str], rename: Callable[[str], str]) -> tuple[str, ...]:
    return tuple(sorted(map(rename, names)))


def _renamed_fault(fault: Fault, rename: Callable[[str], str]) -> Fault:
    groups = tuple(_renamed_names(group, rename) for group in fault.groups)
    return replace(fault, nodes=_renamed_names(fault.nodes, rename), groups=groups)


def _renamed_trace(trace: Trace, rename: Callable[[str], str]) -> Trace:
    outcome = trace.outcome
    return replace(
        trace,
        leader=trace.leader and rename(trace.leader),
        outcome=replace(
            outcome, writers=_renamed_names(outcome.writers, rename), stranded=_renamed_names(outcome.stranded, rename)
        ),
        acknowledged={rename(member): times for member, times in trace.acknowledged.items()},
        keys=tuple(replace(key, holder=key.holder and rename(key.holder)) for key in trace.keys),
        states=tuple(replace(state, member=rename(state.member)) for state in trace.states),
        lines=tuple(replace(line, member=rename(line.member), text=rename(line.text)) for line in trace.lines),
        could_lead=_renamed_names(trace.could_lead, rename),
        faults=tuple(_renamed_fault(fault, rename) for fault in trace.faults),
        standbys=_renamed_names(trace.standbys, rename),
    )
