"""A case study: a customer's requirement, and the incidents that test whether the cluster meets it."""

from __future__ import annotations

import random
from dataclasses import dataclass

from labhelpers.common.i18n import LazyText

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


def acceptance_tests(longest_seconds: float, *incidents: str, shows_within: float = 15.0) -> tuple[AcceptanceTest, ...]:
    """Build one acceptance test for each incident.

    Args:
        longest_seconds: The longest outage that the customer accepts.
        *incidents: The names of the incidents.
        shows_within: Seconds after which a test ends if the client was not disturbed.

    Returns:
        The tests, in the order of the incidents.
    """
    return tuple(AcceptanceTest(incident, longest_seconds, shows_within=shows_within) for incident in incidents)


def isolated_leader(longest_seconds: float) -> AcceptanceTest:
    """Build the test that partitions the leader from all other nodes, with the longest accepted outage in seconds."""
    return AcceptanceTest("partition", longest_seconds, "{leader} {replica},{other},etcd,backup", 60.0)
