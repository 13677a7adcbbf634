"""Words the labels of the bars in a member's lane."""

from __future__ import annotations

from functools import lru_cache

from labhelpers.common.i18n import language, tr
from labhelpers.recording.analysis.lanes import Stretch


def words(stretch: Stretch) -> tuple[str, ...]:
    """Build the label of a stretch in a member's lane.

    Returns:
        The translated parts: the state, the timeline if it is known, and the notes.
    """
    return _words(stretch.what, stretch.timeline, stretch.note, language())


@lru_cache(maxsize=256)
def _words(state: str, timeline: int | None, note: str, _language: str) -> tuple[str, ...]:
    state_label = {
        "leader": "leader",
        "writable": tr("writable, no Patroni"),
        "replica": tr("replica"),
        "promoting": tr("promoting"),
        "starting": tr("starting"),
        "down": tr("PostgreSQL down"),
        "frozen": tr("frozen"),
        "stopped": tr("stopped"),
        "unreachable": tr("unreachable"),
    }.get(state, state)
    translations = {"replay paused": tr("replay paused"), "paused": tr("Patroni paused"), "sync": "sync"}
    notes = [translations.get(part, part) for part in note.split(", ") if part]
    timeline_label = [f"TL {timeline}"] if timeline is not None else []
    return (state_label, *timeline_label, *notes)
