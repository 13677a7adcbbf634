"""Reads the times of promotions, demotions, restarts and rewinds from the PostgreSQL nodes, for a recording.

There are two sources. Patroni's log in the systemd journal is searched for known messages. A promotion is also dated by
the modification time of the new timeline's history file, which PostgreSQL writes at the end of recovery. Replicas copy
that file later, so only the earliest file of each timeline counts.

Both sources give wall-clock times, but a recording uses the monotonic clock. The containers share this machine's clock,
so the offset in the recording's header converts the times of all nodes.

https://www.postgresql.org/docs/current/continuous-archiving.html#BACKUP-TIMELINES
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from labhelpers.recording.records import Header, NodeEvent

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

TIMEOUT_SECONDS = 5.0

_PATRONI_MESSAGES = (
    ("takes the key", "promoted self to leader"),
    ("gave up the key", "demoting self"),
    ("gave up the key", "demoted self"),
    ("restarts PostgreSQL", "starting primary after failure"),
    ("restarts PostgreSQL", "starting after demotion"),
    ("crash recovery", "doing crash recovery"),
    ("rewinds", "running pg_rewind"),
    ("rebuilt", "replica has been created"),
)
"""Pairs of our name for an event and the text in Patroni's log that indicates it."""

_HISTORY = re.compile(r"^history (?:.*/)?([0-9A-F]{8})\.history (\d+\.\d+)$")
_JOURNAL = re.compile(r"^(\d+\.\d+) \S+ \S+: (.*)$")


def script(data_directory: str, since_wall: float) -> str:
    """Build the read-only script that prints the history files, and Patroni's relevant log lines since a Unix time."""
    patterns = "|".join(re.escape(message) for _, message in _PATRONI_MESSAGES)
    return (
        f"stat -c 'history %n %.6Y' {data_directory}/pg_wal/*.history 2>/dev/null\n"
        f"journalctl -q --no-pager -o short-unix -u 'patroni*' --since '@{int(since_wall)}' 2>/dev/null "
        f"| grep -E '{patterns}' | tail -200\n"
        "true\n"
    )


def parse(node: str, text: str, header: Header, since: float) -> Iterator[NodeEvent]:
    """Parse the output of ``script``.

    Args:
        header: The recording's header, which converts wall-clock times.
        since: Older events are skipped; in monotonic seconds.

    Yields:
        The events, in the order of the output.
    """
    for line in text.splitlines():
        if match := _HISTORY.match(line):
            event = NodeEvent(header.at_of(float(match[2])), node, "promoted", int(match[1], 16), source="history file")
        elif match := _JOURNAL.match(line):
            event_name = next((name for name, message in _PATRONI_MESSAGES if message in match[2]), None)
            if event_name is None:
                continue
            at = header.at_of(float(match[1]))
            event = NodeEvent(at, node, event_name, source="patroni log", detail=match[2].strip()[-160:])
        else:
            continue
        if event.at >= since:
            yield event


def read_events(lab: Lab, nodes: Iterable[str], header: Header, since: float) -> list[NodeEvent]:
    """Read the events in the logs of running nodes. A node that does not answer within 5 seconds adds none.

    Args:
        header: The recording's header, which converts wall-clock times.
        since: Older events are skipped; in monotonic seconds.

    Returns:
        The events in time order.
    """
    running = [node for node in nodes if lab.containers.state(node) == "running"]
    text = script(lab.topology.data_directory, header.wall_of(since))
    results = lab.nodes.try_run(running, text, timeout=TIMEOUT_SECONDS) if running else ()
    events = [event for result in results for event in parse(result.node, result.stdout, header, since)]
    return sorted(_only_origins(events), key=lambda event: event.at)


def _only_origins(events: list[NodeEvent]) -> list[NodeEvent]:
    """Keep the first history file of each timeline, which is the promotion's; replicas copy it later."""
    first: dict[int | None, float] = {}
    for event in events:
        if event.source == "history file":
            first[event.timeline] = min(event.at, first.get(event.timeline, event.at))
    return [event for event in events if event.source != "history file" or event.at == first[event.timeline]]
