"""What do the chapters' incidents do to a real cluster? ``python -m benchmarks.chapters > chapters.csv``

It reads the recordings that a batch has left in the lab that ``WORKSHOP_LAB`` names; the lab need not run any more::

    ./workshop run 06 07 11 12 13 14 15 16 17

It prints a row for each kind of client in each recording whose incident ``workshop simulate`` has too.
The tests compare the simulator with the copy in ``tests/standalone/simulation``.
"""

from __future__ import annotations

import csv
import sys
from collections.abc import Iterator

from labhelpers import experiment, open_lab
from labhelpers.common.patroni.settings import Settings
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.invariants import dual_acknowledgement
from labhelpers.recording.analysis.writable import RECENT_COMMIT_SECONDS
from labhelpers.recording.archive import PastSession
from labhelpers.recording.records import ORDINARY_CLIENT
from labhelpers.recording.storage import Recording

_TRAPPED = "--site a=pg-1,pg-2 --site b=pg-3,e1,e2,e3"
SCENARIOS = {
    "06-one": "etcd-node-lost",
    "06-two": "dcs-majority-lost",
    "06-three": "dcs-lost",
    "07-freeze": "primary-frozen",
    "07-rewind": "primary-frozen",
    "11-synchronous": "primary-frozen",
    "11-power-cut": "primary-power-cut",
    "11-switchover": "switchover",
    "11-crash": "postgres-crash",
    "12-killed": "patroni-crash",
    "12-killed-restart": "patroni-crash --restart always",
    "12-frozen-synchronous": "patroni-frozen",
    "12-frozen-watchdog": "patroni-frozen --watchdog",
    "cut-1": "primary-cut-from-etcd",
    "cut-2": "primary-cut-from-replicas",
    "cut-4": f"site-a-cut-from-b {_TRAPPED}",
    "cut-5": f"site-a-cut-from-b {_TRAPPED}",
    "14-dcs-lost": "dcs-lost",
    "14-cut": "primary-cut-from-etcd",
    "14-cut-by-default": "primary-cut-from-etcd",
    "15-named": "replica-frozen",
    "15-quorum": "replica-frozen",
    "15-strict": "site-b-lost --site a=pg-1,e1,e2,e3 --site b=pg-2,pg-3",
    "16-thin-line": "replicas-lagging",
    "17-switchover": "switchover",
    "17-freeze": "primary-frozen",
    "17-power-cut": "primary-power-cut",
    "17-crash": "postgres-crash",
    "17-quick-checks": "switchover",
}
"""By recording: the scenario, and the options for what the recording does not show. ``cut-*`` are chapter 13's."""
MANUAL_FAILOVER = "16-thin-line"
"""Its chapter checks that the replicas refuse the leader race, and then promotes one by hand, which loses commits."""
CLIENTS = {ORDINARY_CLIENT: "libpq", "HAProxy:5001": "haproxy"}
"""The kinds of client that are simulated, by the beginning of their names."""
COLUMNS = ("recording", "settings", "scenario", "options", "client", "accepts_writes", "client_writes", "lost")


def rows(session: PastSession) -> Iterator[tuple[object, ...]]:
    """Yield the state just before the incident was repaired, and the commits that any client lost in the end."""
    scenario, _, options = SCENARIOS[session.name].partition(" ")
    recording = session.recording
    begin, end = _incident_span(recording, has_watchdog="--watchdog" in options)
    lost = lost_commits(session.accounts)
    if session.name == MANUAL_FAILOVER:
        end, lost = next(key.at for key in recording.keys if key.holder and key.at > begin), 0
    attempts = [attempt for attempt in recording.attempts if attempt.finished <= end]
    leader = next(key.holder for key in reversed(recording.keys) if key.at <= begin)
    last_attempts = {attempt.client: attempt for attempt in attempts if attempt.finished > end - RECENT_COMMIT_SECONDS}
    commits = {client: attempt for client, attempt in last_attempts.items() if attempt.outcome == "acknowledged"}
    writers = {attempt.node for attempt in commits.values()}
    if dual_acknowledgement(attempts) > RECENT_COMMIT_SECONDS:
        accepts_writes = "both"
    else:
        accepts_writes = "nobody" if not writers else "same leader" if writers == {leader} else "a replica"
    for account in session.accounts:
        if kind := CLIENTS.get(account.client.rpartition("-")[0]):
            outcome = accepts_writes, "yes" if account.client in commits else "no", lost
            yield session.name, _settings_text(session.settings), scenario, options, kind, *outcome


def _incident_span(recording: Recording, has_watchdog: bool) -> tuple[float, float]:
    """Return when the first incident began, and when it was repaired or another was added."""
    marks = [mark for mark in recording.marks if mark.is_incident and mark.at >= recording.begin]
    first = min(marks, key=lambda mark: mark.at)
    ends = [*recording.client_ends.values(), *(mark.until for mark in marks if mark.until)]
    if not has_watchdog:  # whose reset is marked as a power cut
        ends += [mark.begun_at for mark in marks if mark.at > first.at and mark.what != first.what]
    return first.begun_at, min(ends)


def _settings_text(settings: Settings) -> str:
    timing, defaults = settings.timing, Settings().by_name
    times = f"ttl={timing.ttl_seconds:g} loop_wait={timing.loop_wait_seconds:g}"
    modes = (f"{name}={value}" for name, value in settings.by_name.items() if value != defaults[name])
    return " ".join([times, f"retry_timeout={timing.retry_timeout_seconds:g}", *modes])


def main() -> int:
    lab, table = open_lab(), csv.writer(sys.stdout, lineterminator="\n")
    table.writerow(COLUMNS)
    for name in SCENARIOS:
        session = experiment.recall(lab, name)
        if session is None or not session.accounts:
            sys.exit(f"The lab {lab.name} has no finished recording {name}. Run its chapter first.")
        table.writerows(rows(session))
    return 0


if __name__ == "__main__":
    sys.exit(main())
