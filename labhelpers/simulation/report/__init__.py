"""The report of ``workshop simulate``: a user's own configuration, simulated against every scenario without a lab.

Start with ``spec.cluster``, which reads the configuration. The steps are::

    spec = describe(["patroni.yml"], ClusterOptions(members=3))
    with Simulator(seeds=range(8)) as simulator:
        for result in simulator.results(spec, scenarios_for(spec)):
            print(result.scenario.name, result.effects[0].kind, result.effects[0].writers)

**Invariant.** Only the settings that ``labhelpers.common.patroni.allowlist`` names are taken from a user's
configuration, with the names of its keys and hosts: no password or command can reach the screen, a file or
a simulation.
"""

from __future__ import annotations
