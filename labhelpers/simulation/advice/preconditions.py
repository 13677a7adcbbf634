"""Says what must be true of the real cluster before a recommended change is made."""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.common.i18n import tr
from labhelpers.simulation.advice.changes import PARAMETERS, Change, apply_change
from labhelpers.simulation.advice.unknowns import assumptions_sentence, unchecked_key_sentences
from labhelpers.simulation.settings import Settings
from labhelpers.simulation.spec.cluster import ClusterSpec


def preconditions(spec: ClusterSpec, change: Change) -> Iterator[str]:
    """Yield the translated preconditions of a change, the most dangerous first.

    Args:
        spec: The cluster before the change.
        change: The new values.
    """
    changed = apply_change(spec, change)
    if changed.cluster.watchdogs:  # also if it is already on: the results rely on it just as much
        yield tr(
            "Patroni can open /dev/watchdog on each member, also after a reboot. If not, mode required leaves the "
            "cluster without a leader, and mode automatic does not fence."
        )
    yield tr("Every replica streams, and every member runs Patroni 4 and reaches the others' REST API.")
    if Settings.from_config(changed.cluster.settings).failsafe:
        yield tr("Each member accepts POST /failsafe from every other: passwords, certificates and allowlists agree.")
    if change.get("synchronous_mode"):
        yield tr("Delayed or distant replicas have the tag nosync, and no session lowers synchronous_commit.")
    if names := [path.removeprefix(PARAMETERS) for path in change if path.startswith(PARAMETERS)]:
        yield tr("Neither ALTER SYSTEM nor another member's file overrides {names}.", names=", ".join(names))
    yield from unchecked_key_sentences(changed)
    if sentence := assumptions_sentence(spec, except_topic="watchdog" if changed.cluster.watchdogs else ""):
        yield sentence
