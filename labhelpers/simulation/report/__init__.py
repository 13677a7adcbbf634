"""What will one's own cluster do when …? Its configuration is simulated against every fault, without a lab.

>>> described = describe(["patroni.yml"], Wishes(members=3))
>>> with results([SimulationJob(described, trouble, runs=8) for trouble in troubles_of(described)]) as found:
...     for result in found:
...         print(result.scenario.name, result.effects[0].kind, result.effects[0].writers)

**Invariant.** Of a person's configuration, only what :mod:`.selection` names goes any further: no password, no address
and no path can reach the screen, a file or a simulation.

sources      files, and the REST API of a living cluster
description  the cluster that they describe: members, etcd nodes, sites
corrections  the settings that Patroni silently changes
faults       all that can happen to this cluster
pool         runs them on all processors, and gives the results as they come
effects      what becomes of the cluster, and what of it surprises people
words        an effect in words, short enough for a table
page         the results as a page
"""

from __future__ import annotations
