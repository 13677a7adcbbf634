"""Delivers the notebooks into a folder of the person's own, and later their newer versions.

**Invariant.** What somebody has edited is never written over. Beside the notebooks, ``.delivered`` keeps each as it was
delivered; one that still equals its copy there was not edited.
"""

from __future__ import annotations

import filecmp
import shutil
from pathlib import Path

from labhelpers.common.i18n import LANGUAGES

DELIVERED = ".delivered"


def deliver(notebooks: Path, own: Path) -> list[str]:
    """Bring the notebooks of both languages into ``own``. A deleted one comes back.

    Returns the edited ones that stay although there is a newer version, such as ``en/05_switchover.ipynb``. Raises
    ``OSError``.
    """
    stay = []
    for new in sorted(path for language in LANGUAGES for path in (notebooks / language).glob("*.ipynb")):
        name = new.relative_to(notebooks)
        mine, delivered = own / name, own / DELIVERED / name
        if not mine.exists() or _equal(mine, delivered):
            _put(new, mine)
        elif not _equal(new, delivered) and not _equal(new, mine):
            stay.append(str(name))
        _put(new, delivered)
    return stay


def _equal(one: Path, other: Path) -> bool:
    return other.exists() and filecmp.cmp(one, other, shallow=False)


def _put(new: Path, place: Path) -> None:
    """Copy the file there unless it is there already; a cut-off copy leaves the old file."""
    if _equal(new, place):
        return
    place.parent.mkdir(parents=True, exist_ok=True)
    half = place.with_name(f".{place.name}.new")
    shutil.copyfile(new, half)
    half.replace(place)
