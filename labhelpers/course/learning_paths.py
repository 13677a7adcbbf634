"""Which chapters to take, by how much time there is. ``docs/trainers.md`` has their timetables."""

from __future__ import annotations

from collections.abc import Mapping

PATHS: Mapping[str, tuple[str, ...]] = {
    "two-hours": ("05", "07", "11"),
    "tutorial": ("01", "05", "06", "07", "11"),
    "one-day": ("00", "01", "03", "04", "05", "06", "07", "08", "09", "11"),
    "three-days": (*(f"{number:02}" for number in range(18)), "90"),
    "second-year": ("07", *map(str, range(18, 25))),
}
