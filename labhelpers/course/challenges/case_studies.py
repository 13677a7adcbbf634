"""What customers ask for at the end of chapters, and the faults that each wish is tested with."""

from __future__ import annotations

import random
from dataclasses import dataclass

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LazyText, tr

TRIALS = 3


@dataclass(frozen=True, slots=True)
class AcceptanceTest:
    """An incident, and the longest outage that the customer accepts for it, in seconds.

    In ``nodes``, ``{replica}`` is the synchronous standby if there is one, and ``{other}`` the other replica. If the
    client is not disturbed within ``shows_within`` seconds, the trial is over.
    """

    incident: str
    longest_seconds: float
    nodes: str = ""
    shows_within: float = 15.0


@dataclass(frozen=True, slots=True)
class CaseStudy:
    """``always``: the trials that the usual mistakes fail; the others are ``drawn``.

    ``proxy_port``: the application uses that port of the backup server, and has no time limit.
    """

    wish: LazyText
    may_lose: bool
    always: tuple[AcceptanceTest, ...]
    drawn: tuple[AcceptanceTest, ...]
    needs: tuple[str, ...] = ("04.client", "07.rewind")
    proxy_port: int | None = None

    def draw(self, seed: int) -> list[AcceptanceTest]:
        """Three trials: the same seed, the same ones in the same order."""
        dice = random.Random(seed)
        return dice.sample([*self.always, *dice.sample(self.drawn, TRIALS - len(self.always))], TRIALS)


def _each(longest_seconds: float, *incidents: str, shows_within: float = 15.0) -> tuple[AcceptanceTest, ...]:
    return tuple(AcceptanceTest(incident, longest_seconds, shows_within=shows_within) for incident in incidents)


def _unplugged(longest_seconds: float) -> AcceptanceTest:
    return AcceptanceTest("partition", longest_seconds, "{leader} {replica},{other},etcd,backup", 60.0)


CASE_STUDIES = {
    "07": CaseStudy(
        LazyText("We count clicks, and can lose a few. But if a machine fails, we must be back in less than half a"
                " minute."),
        True, _each(30, "primary-frozen"), _each(30, "primary-power-cut", "postgres-crash", "replica-power-cut"),
    ),
    "08": CaseStudy(
        LazyText("An extension of ours crashes PostgreSQL now and then. That must not cost more than ten seconds, and "
                "neither may the loss of a replica or of an etcd member."),
        True, _each(10, "postgres-crash"), _each(10, "replica-frozen", "replica-power-cut", "etcd-node-lost"),
        needs=("04.client",),
    ),
    "11": CaseStudy(
        LazyText("No acknowledged order may be lost. One PostgreSQL node may die, or be cut off from the other nodes, "
                "at any time. An outage of half a minute is acceptable."),
        False, (_unplugged(30),),
        (*_each(30, "primary-frozen", "primary-power-cut"), AcceptanceTest("replica-frozen", 30, "{replica}")),
    ),
    "13": CaseStudy(
        LazyText("Our network fails in every way. Even if the leader and any one replica are cut off together, no "
                "order may be lost, and we must sell again within 50 seconds."),
        False, (AcceptanceTest("partition", 50, "{leader},{replica} {other},etcd,backup", 60.0),),
        (_unplugged(50), AcceptanceTest("primary-cut-from-etcd", 50, shows_within=45),
         AcceptanceTest("etcd-leader-lost", 50)),
    ),
    "14": CaseStudy(
        LazyText("Another team runs etcd, and it is often away for a minute. Neither that nor a crash of "
                "PostgreSQL may stop us for more than twenty seconds."),
        False, (AcceptanceTest("dcs-lost", 20, shows_within=60), AcceptanceTest("postgres-crash", 20)),
        _each(20, "dcs-majority-lost", "primary-cut-from-etcd", shows_within=60), needs=("04.client",),
    ),
    "15": CaseStudy(
        LazyText("No acknowledged payment may be lost. The loss of the leader may cost 50 seconds, but that of a "
                "replica only five."),
        False, (_unplugged(50), AcceptanceTest("replica-frozen", 5, "{replica}")),
        (AcceptanceTest("primary-power-cut", 50), AcceptanceTest("replica-power-cut", 5, "{other}")),
    ),
    "17": CaseStudy(
        LazyText("Our application uses port 5000 of HAProxy and has no time limit. Nobody can change it. Whatever "
                "happens to the leader, it must write again within 50 seconds."),
        True, _each(50, "primary-frozen"), _each(50, "primary-power-cut", "postgres-crash", "primary-shutdown"),
        needs=("04.client", "07.rewind", "17.haproxy"), proxy_port=5000,
    ),
}  # fmt: skip
"""By chapter."""


def find(chapter: str) -> CaseStudy:
    """The commission of that chapter. Raises :class:`UsageError`."""
    if (found := CASE_STUDIES.get(f"{chapter:0>2}")) is None:
        raise UsageError(
            tr("Chapter {chapter!r} has no case study. These have one: {listed}.", chapter=chapter,
               listed=", ".join(CASE_STUDIES))
        )  # fmt: skip
    return found
