"""Translates messages and formats numbers in the reader's language.

A message is written in English where it is needed; its French is in ``labhelpers/locale`` (CONTRIBUTING, "Add a
message"). A kernel cannot know which notebook it serves, so the two kernelspecs (English, français) set
``WORKSHOP_LANGUAGE``; elsewhere the locale decides.
"""

from __future__ import annotations

import gettext
import math
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Literal

Language = Literal["en", "fr"]
LANGUAGES: tuple[Language, ...] = ("en", "fr")
NARROW_NO_BREAK_SPACE = "\u202f"
LOCALE = Path(__file__).parents[1] / "locale"

_spoken: ContextVar[Language | None] = ContextVar("spoken", default=None)


def language() -> Language:
    """``WORKSHOP_LANGUAGE`` where it is set, else the locale's language, else English."""
    if spoken := _spoken.get():
        return spoken
    for variable in ("WORKSHOP_LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG"):
        value = os.environ.get(variable)
        if value:
            return "fr" if value.lower().startswith("fr") else "en"
    return "en"


@contextmanager
def speaking(of: Language) -> Iterator[None]:
    """Within the block this thread speaks that language: for a page whose language is not the reader's."""
    before = _spoken.set(of)
    try:
        yield
    finally:
        _spoken.reset(before)


def tr(message: str, /, **fields: object) -> str:
    """The message in the language of the person at the keyboard.

    >>> tr("There is no node {name!r}.", name="pg-9")
    "There is no node 'pg-9'."
    """
    return _told(_catalogue(language()).gettext(message), fields)


def plural(one: str, many: str, count: int, /, **fields: object) -> str:
    """The singular or plural message for a number of things, which is ``{count}``. French counts 0 as one.

    >>> plural("{count} attempt", "{count} attempts", 2)
    '2 attempts'
    """
    return _told(_catalogue(language()).ngettext(one, many, count), {"count": number(count), **fields})


@dataclass(frozen=True, slots=True)
class LazyText:
    """A message that is declared before anybody reads it: it is translated each time it is shown."""

    english: str

    def __str__(self) -> str:
        return self.translate()

    def translate(self, of: Language | None = None, /, **fields: object) -> str:
        """In the reader's language, or in the language ``of``."""
        return _told(_catalogue(of or language()).gettext(self.english), fields)


def translator(default: Language) -> Callable[..., str]:
    """``tr`` for the templates of a page in that language. A second argument names another one."""
    return lambda message, of=default, /, **fields: _told(_catalogue(of or default).gettext(message), fields)


def _told(template: str, fields: dict[str, object]) -> str:
    """Without fields the message is taken literally, so that it may contain braces."""
    return template.format(**fields) if fields else template


@cache
def _catalogue(of: Language) -> gettext.NullTranslations:
    return gettext.NullTranslations() if of == "en" else gettext.translation("labhelpers", LOCALE, [of])


def number(value: int) -> str:
    """``4,812``; in French ``4 812``."""
    return f"{value:,}".replace(",", NARROW_NO_BREAK_SPACE) if language() == "fr" else f"{value:,}"


def decimal(value: float, digits: int = 1, of: Language | None = None) -> str:
    """``31.8``; in French (or in the language ``of``) ``31,8``."""
    return _with_comma(f"{value:.{digits}f}", of)


def _with_comma(written: str, of: Language | None = None) -> str:
    return written.replace(".", ",") if (of or language()) == "fr" else written


def seconds(value: float) -> str:
    """``32.1 s``; in French ``32,1 s``. Below a second, milliseconds."""
    return f"{value * 1000:.0f} ms" if abs(value) < 0.995 else in_seconds(value)


def in_seconds(value: float, digits: int = 1) -> str:
    """``0.3 s``; in French ``0,3 s``: as :func:`seconds`, but milliseconds never."""
    return f"{decimal(value, digits)} s"


def duration(value: float, of: Language | None = None) -> str:
    """``0.8 s``, ``42 s``, ``3 min 05 s``, ``1 h 02 min``; in French (or in the language ``of``) ``0,8 s``."""
    whole = round(value)
    if value < 10:
        return f"{decimal(value, of=of)} s"
    if whole < 60:
        return f"{whole} s"
    if whole < 3600:
        return f"{whole // 60} min {whole % 60:02d} s"
    return f"{whole // 3600} h {whole % 3600 // 60:02d} min"


def bytes_text(value: float) -> str:
    """``0``, ``512 B``, ``16 kB``, ``1.5 MB``; in French ``512 o``, ``1,5 Mo``. Powers of 1000."""
    power = min(int(math.log10(abs(value)) / 3), 4) if abs(value) >= 1 else 0
    scaled, prefix = value / 1000**power, ("", "k", "M", "G", "T")[power]
    if scaled == 0:
        return "0"
    return f"{_with_comma(f'{scaled:.3g}')} {prefix}{tr('B')}"


def megabytes(size: int) -> str:
    """A size in bytes as ``59 MB``; in French ``59 Mo``."""
    return f"{size / 1e6:.0f} M{tr('B')}"


STATES = {"running": LazyText("running"), "frozen": LazyText("frozen"), "stopped": LazyText("stopped")}


def state_text(state: str) -> str:
    """What a node's state is called: ``frozen``; in French ``gelé``."""
    return str(STATES.get(state, state))
