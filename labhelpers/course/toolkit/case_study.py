"""A case study: a customer's requirement, and the incidents that test whether the cluster meets it."""

from __future__ import annotations

import random
from dataclasses import dataclass

from labhelpers.common.i18n import LazyText

TRIALS = 3


@dataclass(frozen=True, slots=True)
class AcceptanceTest:
    """An incident, and the longest outage that the customer accepts for it.

    Attributes:
        incident: The incident's name.
        longest_seconds: The longest accepted outage.
        nodes: The incident's arguments, separated by spaces. ``{leader}`` is the leader, ``{replica}`` the
            synchronous standby if there is one, and ``{other}`` the other replica.
        shows_within: Seconds after which the test ends if the client was not disturbed.
    """

    incident: str
    longest_seconds: float
    nodes: str = ""
    shows_within: float = 15.0


@dataclass(frozen=True, slots=True)
class CaseStudy:
    """A customer's requirement, with its acceptance tests.

    Attributes:
        requirement: The requirement, in the customer's words.
        may_lose: True if the customer accepts lost commits.
        always: The tests that are always run, because the usual mistakes fail them.
        drawn: The tests from which the others are drawn.
        needs: The names of the checks that must pass before the tests.
        proxy_port: If set, the application connects to this port of the backup server, and has no timeout.
    """

    requirement: LazyText
    may_lose: bool
    always: tuple[AcceptanceTest, ...]
    drawn: tuple[AcceptanceTest, ...]
    needs: tuple[str, ...] = ("04.client", "07.rewind")
    proxy_port: int | None = None

    def draw(self, seed: int) -> list[AcceptanceTest]:
        """Select the tests to run.

        Args:
            seed: The seed of the random generator. The same seed gives the same tests in the same order.

        Returns:
            Three tests, including those of ``always``.
        """
        generator = random.Random(seed)
        return generator.sample([*self.always, *generator.sample(self.drawn, TRIALS - len(self.always))], TRIALS)


def acceptance_tests(longest_seconds: float, *incidents: str, shows_within: float = 15.0) -> tuple[AcceptanceTest, ...]:
    """Build one acceptance test for each incident.

    Args:
        longest_seconds: The longest outage that the customer accepts.
        shows_within: Seconds after which a test ends if the client was not disturbed.

    Returns:
        The tests, in the order of the incidents.
    """
    return tuple(AcceptanceTest(incident, longest_seconds, shows_within=shows_within) for incident in incidents)


def isolated_leader(longest_seconds: float) -> AcceptanceTest:
    """Build the test that partitions the leader from all other nodes.

    Args:
        longest_seconds: The longest outage that the customer accepts.

    Returns:
        A test that waits up to 60 s for the outage to begin.
    """
    return AcceptanceTest("partition", longest_seconds, "{leader} {replica},{other},etcd,backup", 60.0)
