"""Tries the trainee's alerts on an incident: which of them fire, and after how many seconds.

An alert is a program in ``/etc/alarms`` on the backup server. It fires when it fails, as a check of Nagios does.

>>> frozen = alerts.drill(lab, "primary-frozen", seconds=30)
>>> alerts.compare(frozen, cut)
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers import incidents, recording
from labhelpers.common import i18n
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.comparison import NOTHING, Comparison, nothing_to_compare
from labhelpers.recording.impact import await_commit, cost_of

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

QUIET_WITHIN_SECONDS = 30.0

_EACH = "cd /etc/alarms && for alarm in *; do {{ {script}; }} & done; wait"
_NOW = 'timeout 10 "./$alarm" &>/dev/null || echo "$alarm"'
_UNTIL_IT_FIRES = (
    'timeout {seconds} bash -c \'while "$0" &>/dev/null; do sleep 1; done\' "./$alarm" && '
    'echo "$EPOCHREALTIME $alarm" || echo "- $alarm"'
)


@dataclass(frozen=True, slots=True, repr=False)
class Drill:
    """``fired_after``: for each alert, the seconds from the fault until it fired, or None. ``outage_seconds``: for
    how long a client could not write meanwhile."""

    incident: str
    fired_after: Mapping[str, float | None]
    outage_seconds: float

    @property
    def fired(self) -> list[str]:
        """The alerts that fired."""
        return [alert for alert, after in self.fired_after.items() if after is not None]

    def __repr__(self) -> str:
        return repr(compare(self))


def drill(lab: Lab, incident: str, *, seconds: float) -> Drill:
    """Inject the incident, ask each alert once a second for so many ``seconds``, then heal the lab.

    Raises :class:`LabError`, also if an alert fires before the incident.
    """
    monitor = lab.nodes[lab.topology.backup[0]]

    def firing() -> str:
        return " ".join(monitor.run(_EACH.format(script=_NOW)).stdout.split())

    quiet = tr("all alerts in /etc/alarms to stop firing")
    wait_until(lambda: not firing(), what=quiet, timeout=QUIET_WITHIN_SECONDS, every=1.0, seen=firing)
    with recording.Session(lab, f"23-{incident}", [recording.ClientSpec(own_network=True)]).start() as session:
        await_commit(session)
        with incidents.incident(lab, incident) as running:
            began = time.time()  # the nodes have this machine's clock
            listen = _EACH.format(script=_UNTIL_IT_FIRES.format(seconds=seconds))
            heard = monitor.run(listen, timeout=seconds + QUIET_WITHIN_SECONDS).stdout
            cost = cost_of(session, time.monotonic())
        print(tr("Predicted: {prediction}", prediction=running.prediction.sentence()))
        report = incidents.heal(lab)
    if not report.ok:
        raise LabError(str(report))
    times = {alert: at for at, _, alert in (line.partition(" ") for line in heard.splitlines())}
    fired_after = {alert: None if at == "-" else float(at) - began for alert, at in sorted(times.items())}
    return Drill(incident, fired_after, cost.waited_seconds or 0.0)


def compare(*drills: Drill) -> Comparison:
    """A row for each incident, and a column for each alert. Raises :class:`UsageError`."""
    if not drills:
        raise nothing_to_compare("alerts.compare(frozen, cut)")
    rows = [
        {tr("incident"): each.incident}
        | {alert: NOTHING if after is None else i18n.seconds(after) for alert, after in each.fired_after.items()}
        | {tr("no commit for"): i18n.seconds(each.outage_seconds)}
        for each in drills
    ]
    return Comparison(rows).fillna("")
