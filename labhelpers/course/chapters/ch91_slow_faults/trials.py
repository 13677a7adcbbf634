"""The experiments of chapter 91. A slow fault may cause no outage, so each ends at a demotion or after a time."""

from __future__ import annotations

import pandas as pd
from IPython.display import display

from labhelpers import incidents
from labhelpers.common.i18n import LazyText, decimal, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch07_failover import HOME
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.requirements import features_lacking_for
from labhelpers.recording.impact import await_commit
from labhelpers.recording.session import Session
from labhelpers.recording.tables import results
from labhelpers.recording.text_table import UNKNOWN, TextTable

REJOIN_SECONDS = 180.0
COLUMNS = {
    "loss_percent": (LazyText("packets lost"), "{} %", 0),
    "latency_ms": (LazyText("a commit before the incident"), "{} ms", 1),
    "latency_during_ms": (LazyText("a commit during the incident"), "{} ms", 1),
    "rate_during": (LazyText("commits a second"), "{}", 1),
    "demotions": (LazyText("demotions"), "{}", 0),
    "lost_commits": (LazyText("commits lost"), "{}", 0),
}
"""The heading, the unit and the decimal places of the results that the chapter shows."""


def can_inject(kind: str) -> bool:
    """Return whether this machine's kernel supports an incident; if not, say that the step is skipped."""
    if lacking := features_lacking_for(kind):
        message = LazyText(
            "This step is skipped: the incident {kind} needs {features}, which this machine's kernel lacks or forbids. "
            "The text says what it would show."
        )
        print(message.translate(kind=kind, features=", ".join(lacking)))
    return not lacking


def show(session: Session, *columns: str) -> None:
    """Display some of a recording's results, which are keys of ``COLUMNS``, in the reader's language."""
    figures, texts = results(session), {}
    for name in columns:
        heading, unit, digits = COLUMNS[name]
        texts[str(heading)] = [
            UNKNOWN if pd.isna(value) else unit.format(decimal(value, digits)) for value in figures[name]
        ]
    display(TextTable(texts))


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
