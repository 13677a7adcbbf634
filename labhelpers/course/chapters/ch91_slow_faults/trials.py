"""The experiments of chapter 91. A slow fault may cause no outage, so each ends at a demotion or after a time."""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch07_failover import HOME
from labhelpers.lab.lab import Lab
from labhelpers.recording.impact import await_commit
from labhelpers.recording.session import Session

REJOIN_SECONDS = 180.0


def watch(session: Session, seconds: float, *, until_demotion: bool = False) -> None:
    """Return when the latest incident has lasted for ``seconds`` or, with ``until_demotion``, has caused a demotion.

    Raises:
        WaitTimeoutError: The recording has no incident.
    """

    def is_over() -> bool:
        session.check()
        if (outage := session.outage()) is None:
            return False
        return outage.observed_until - outage.fault_at >= seconds or (until_demotion and bool(outage.demotions))

    wait_until(is_over, goal=tr("the end of the experiment"), timeout=seconds + 30, every=1.0)


def finish(lab: Lab, session: Session) -> None:
    """Heal the lab once the client commits again, and then stop the recording.

    Raises:
        WaitTimeoutError: The client does not commit, or the cluster does not become healthy.
    """
    # If the old leader restarted after the recording, the panel would replace the recording's chart with a live one.
    with session:
        await_commit(session)
        incidents.heal(lab)
        lab.patroni.wait_for_healthy(timeout=REJOIN_SECONDS)


def return_home(lab: Lab) -> None:
    """Make pg-1 the leader, which a demotion may have changed."""
    lab.patroni.switchover(HOME)
    lab.patroni.wait_for_healthy(timeout=REJOIN_SECONDS)
