"""Tests the trainee's alerts against an incident, and reports which of them fire and after how many seconds.

An alert is a program in ``/etc/alarms`` on the backup server. It fires when it fails, like a Nagios check::

    frozen = alerts.drill(lab, "primary-frozen", seconds=30)
    alerts.compare(frozen, partition)
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass

from labhelpers import incidents, recording
from labhelpers.common import i18n
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from labhelpers.recording.client_impact import await_commit, cost_of
from labhelpers.recording.comparison import NOTHING, Comparison, nothing_to_compare

QUIET_TIMEOUT_SECONDS = 30.0

_FOR_EACH_ALERT = "cd /etc/alarms && for alarm in *; do {{ {script}; }} & done; wait"
_PRINT_IF_FIRING = 'timeout 10 "./$alarm" &>/dev/null || echo "$alarm"'
_UNTIL_IT_FIRES = (
    'timeout {seconds} bash -c \'while "$0" &>/dev/null; do sleep 1; done\' "./$alarm" && '
    'echo "$EPOCHREALTIME $alarm" || echo "- $alarm"'
)


@dataclass(frozen=True, slots=True, repr=False)
class Drill:
    """The result of testing the alerts against one incident.

    Attributes:
        incident: The incident's name.
        fired_after: For each alert, the seconds from the injection until it fired, or None if it did not fire.
        outage_seconds: How long a client could not write meanwhile.
    """

    incident: str
    fired_after: Mapping[str, float | None]
    outage_seconds: float

    @property
    def fired(self) -> list[str]:
        """The names of the alerts that fired."""
        return [alert for alert, after in self.fired_after.items() if after is not None]

    def __repr__(self) -> str:
        return repr(compare(self))


def drill(lab: Lab, incident: str, *, seconds: float) -> Drill:
    """Inject an incident, run each alert once a second, then heal the lab.

    Args:
        lab: The lab whose backup server has the alerts.
        incident: The incident's name, such as ``"primary-frozen"``.
        seconds: How long to keep running an alert that does not fire.

    Returns:
        The time after which each alert fired, and the client's outage.

    Raises:
        LabError: An alert keeps firing before the incident, or the lab cannot be healed afterwards.
    """
    monitor = lab.nodes[lab.topology.backup[0]]

    def firing() -> str:
        return " ".join(monitor.run(_FOR_EACH_ALERT.format(script=_PRINT_IF_FIRING)).stdout.split())

    description = tr("all alerts in /etc/alarms to stop firing")
    wait_until(lambda: not firing(), goal=description, timeout=QUIET_TIMEOUT_SECONDS, every=1.0, last_state=firing)
    with recording.Session(lab, f"23-{incident}", [recording.ClientSpec(own_network=True)]).start() as session:
        await_commit(session)
        with incidents.incident(lab, incident) as injection:
            start_time = time.time()  # the nodes have this machine's clock
            script = _FOR_EACH_ALERT.format(script=_UNTIL_IT_FIRES.format(seconds=seconds))
            output = monitor.run(script, timeout=seconds + QUIET_TIMEOUT_SECONDS).stdout
            cost = cost_of(session, time.monotonic())
        print(tr("Predicted: {prediction}", prediction=injection.prediction.sentence()))
        report = incidents.heal(lab)
    if not report.ok:
        raise LabError(str(report))
    times = {alert: at for at, _, alert in (line.partition(" ") for line in output.splitlines())}
    fired_after = {alert: None if at == "-" else float(at) - start_time for alert, at in sorted(times.items())}
    return Drill(incident, fired_after, cost.waited_seconds or 0.0)


def compare(*drills: Drill) -> Comparison:
    """Tabulate after how many seconds each alert fired.

    Args:
        *drills: The results of ``drill``.

    Returns:
        A table with a row for each incident, a column for each alert, and a column for the outage.

    Raises:
        UsageError: No drill was given.
    """
    if not drills:
        raise nothing_to_compare("alerts.compare(frozen, cut)")
    rows = [
        {tr("incident"): result.incident}
        | {alert: NOTHING if after is None else i18n.seconds(after) for alert, after in result.fired_after.items()}
        | {tr("no commit for"): i18n.seconds(result.outage_seconds)}
        for result in drills
    ]
    return Comparison(rows).fillna("")
