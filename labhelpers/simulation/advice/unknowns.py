"""Finds what a verdict depends on although neither the configuration nor the options say it.

An assumption about the topology is tested by simulating its alternatives, one assumption at a time. A key that is not
simulated cannot be tested, so it counts unless it is known not to bear on the objectives.
"""

from __future__ import annotations

import math
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.errors import UnknownNodeError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation.advice.objectives import Objectives, counted_scenarios
from labhelpers.simulation.allowlist import section
from labhelpers.simulation.model import MOST_NODES, ImpossibleStateError
from labhelpers.simulation.report.pool import Simulator, require_all
from labhelpers.simulation.report.scenarios import scenarios_for
from labhelpers.simulation.settings import is_on, may_lead
from labhelpers.simulation.sources.keys import matches
from labhelpers.simulation.spec.cluster import ClusterSpec

_FAILSAFE_KEYS = ("restapi.allowlist*", "restapi.auth*", "ctl.auth*")
"""They guard only the requests that change something, of which members send each other only ``POST /failsafe``."""
_DURATION_KEYS = ("*.checkpoint_*", "*.m??_wal_size", "*.shared_buffers", "*.bgwriter_*")
"""They bear only on the time that PostgreSQL needs to recover and to stop."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """One reason why objectives that the simulated cluster meets are not confirmed for the real one.

    Attributes:
        option: The command-line option that settles it, or an empty string if ``text`` says what does.
        text: A translated explanation.
        keys: The keys that are not simulated, if they are the reason.
    """

    option: str
    text: str
    keys: tuple[str, ...] = ()


def find_unknowns(simulator: Simulator, spec: ClusterSpec, objectives: Objectives) -> Iterator[Unknown]:
    """Yield each unknown on which it depends that a cluster meets its objectives.

    Args:
        simulator: The pool that runs the simulations.
        spec: A cluster that meets the objectives.
        objectives: The user's objectives.

    Raises:
        LabError: A simulation has failed.
    """
    for assumption in spec.assumptions:
        if (assumption.topic, assumption.value) == ("settings", "defaults"):
            yield Unknown("", assumption.text)
        field, values = _alternatives(spec).get(assumption.topic, ("", ()))
        for value in values if assumption.origin == "assumed" else ():
            if failure := _failure(simulator, spec, objectives, field, value):
                option, other = assumption.option, f"{assumption.option} {value}"
                if field == "watchdog":
                    option, other = "--watchdog/--no-watchdog", assumption.option
                text = tr(
                    "With {other}, the objectives are missed ({failure}). Say what your cluster has with {option}.",
                    other=other,
                    failure=failure,
                    option=option,
                )
                yield Unknown(option, text)
                break
    if keys := unsettled_keys(spec, objectives):
        text = tr(
            "Keys that are not simulated may change the verdict. Name those that you have checked: {option}",
            option=" ".join(f"--harmless {shlex.quote(key)}" for key in keys),
        )
        yield Unknown("--harmless", text, keys)


def unsettled_keys(spec: ClusterSpec, objectives: Objectives) -> tuple[str, ...]:
    """Return the keys that are not simulated, may bear on the objectives, and are not declared harmless.

    Args:
        spec: The cluster.
        objectives: The user's objectives.
    """
    settled = list(spec.options.harmless)
    if not is_on(spec.cluster.settings.get("failsafe_mode")):
        settled += _FAILSAFE_KEYS
    if objectives.rto_seconds == math.inf or (spec.options.crash_recovery and spec.options.shutdown):
        settled += _DURATION_KEYS
    return tuple(key for key in spec.not_simulated if not matches(key, settled))


def _alternatives(spec: ClusterSpec) -> dict[str, tuple[str, Sequence[object]]]:
    """Return, by the topic of an assumption, its field in ``ClusterOptions`` and the other values to try."""
    cluster = spec.cluster
    count, described = len(cluster.members), max(len(spec.deployment.members), 1)

    def traits(name: str) -> str:
        return repr((cluster.members[name], name in cluster.etcd, [name in site for site in spec.sites.values()]))

    leaders = {traits(name): name for name, config in cluster.members.items() if may_lead(section(config, "tags"))}
    return {
        "members": ("members", range(described, count) or [min(count + 1, MOST_NODES)]),
        "leader": ("leader", [name for key, name in leaders.items() if key != traits(spec.leader)]),
        "dcs": ("dcs", ["consul", "kubernetes"]),
        "dcs_nodes": ("etcd", [1, 2]),
        "dcs_placement": ("dcs_placement", ["dedicated", "shared"]),
        "watchdog": ("watchdog", [False] if spec.is_in_containers else [False, True]),
    }


def _failure(simulator: Simulator, spec: ClusterSpec, objectives: Objectives, field: str, value: object) -> str:
    """Return the first scenario that misses the objectives with another option, or why that cluster cannot work."""
    try:
        other = spec.with_options(**{field: value})
        objectives = replace(objectives, scenarios=counted_scenarios(other, objectives.patterns))
        scenarios = (one for one in scenarios_for(other) if any(map(one.matches, objectives.patterns or ["*"])))
        for result in simulator.results(other, (one for one in scenarios if not one.finds_limit)):
            require_all([result])
            if any(objectives.misses(result)):
                return result.scenario.name
    except UnknownNodeError:  # --site or --leader names a node that this alternative lacks, which rules it out
        return ""
    except (UsageError, ImpossibleStateError) as error:
        return str(error).rstrip(".")
    finally:
        simulator.cancel()
    return ""
