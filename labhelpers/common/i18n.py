"""Translates messages and formats numbers in the reader's language.

A message is written in English where it is needed; its French is in ``labhelpers/locale`` (see
``docs/contributing/message.md``). A kernel cannot know which notebook it serves, so the two kernelspecs (English,
français) set ``WORKSHOP_LANGUAGE``; elsewhere the locale decides.
"""

from __future__ import annotations

import gettext
import math
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Literal

Language = Literal["en", "fr"]
LANGUAGES: tuple[Language, ...] = ("en", "fr")
NARROW_NO_BREAK_SPACE = "\u202f"
LOCALE = Path(__file__).parents[1] / "locale"

_language_override: ContextVar[Language | None] = ContextVar("language", default=None)


def language() -> Language:
    """Return the language in which messages are shown.

    Returns:
        The language of an enclosing ``speaking`` block, else ``WORKSHOP_LANGUAGE``, else the locale's language, else
        English.
    """
    if override := _language_override.get():
        return override
    for variable in ("WORKSHOP_LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG"):
        if value := os.environ.get(variable):
            return "fr" if value.lower().startswith("fr") else "en"
    return "en"


@contextmanager
def speaking(of: Language) -> Iterator[None]:
    """Override this thread's language within a block, for a page whose language is not the reader's.

    Args:
        of: The language to use.
    """
    token = _language_override.set(of)
    try:
        yield
    finally:
        _language_override.reset(token)


def tr(message: str, /, **fields: object) -> str:
    """Translate a message into the current language and fill in its placeholders.

    >>> tr("There is no node {name!r}.", name="pg-9")
    "There is no node 'pg-9'."

    Args:
        message: The English text, as a ``str.format`` template. Without fields it is taken literally.
    """
    return _format(_catalogue(language()).gettext(message), fields)


def plural(singular_form: str, plural_form: str, count: int, /, **fields: object) -> str:
    """Translate the singular or the plural form of a message. French uses the singular for 0.

    >>> plural("{count} attempt", "{count} attempts", 2)
    '2 attempts'

    Args:
        singular_form: The English template for one item.
        plural_form: The English template for any other number.
        count: The number of items, which fills the placeholder ``{count}``.
        **fields: The values of the other placeholders.
    """
    template = _catalogue(language()).ngettext(singular_form, plural_form, count)
    return _format(template, {"count": number(count), **fields})


@dataclass(frozen=True, slots=True)
class LazyText:
    """A message that is declared before the language is known, and translated each time it is shown.

    Attributes:
        english: The English text, which is the key in the message catalogue.
    """

    english: str

    def __str__(self) -> str:
        return self.translate()

    def translate(self, of: Language | None = None, /, **fields: object) -> str:
        """Translate the message and fill in its placeholders.

        Args:
            of: The target language; None for the current one.
        """
        return _format(_catalogue(of or language()).gettext(self.english), fields)


class UserText(LazyText):
    """A user's own text in the place of a message. It is neither translated nor searched for placeholders."""

    def translate(self, of: Language | None = None, /, **fields: object) -> str:
        """Return the text as it is."""
        return self.english


def translator(default: Language) -> Callable[..., str]:
    """Return a ``tr`` function for the templates of a page.

    Args:
        default: The page's language.

    Returns:
        A function like ``tr``, whose optional second argument selects another language.
    """
    return lambda message, of=default, /, **fields: _format(_catalogue(of or default).gettext(message), fields)


def _format(template: str, fields: dict[str, object]) -> str:
    """Fill in the placeholders; without fields the template is taken literally, so that it may contain braces."""
    return template.format(**fields) if fields else template


@cache
def _catalogue(of: Language) -> gettext.NullTranslations:
    return gettext.NullTranslations() if of == "en" else gettext.translation("labhelpers", LOCALE, [of])


def number(value: int) -> str:
    """Format an integer with the current language's thousands separator.

    Returns:
        For example ``4,812``; in French ``4 812``.
    """
    return f"{value:,}".replace(",", NARROW_NO_BREAK_SPACE) if language() == "fr" else f"{value:,}"


def decimal(value: float, digits: int = 1, of: Language | None = None) -> str:
    """Format a number with a language's decimal separator.

    Args:
        digits: The number of decimal places.
        of: The language; None for the current one.

    Returns:
        For example ``31.8``; in French ``31,8``.
    """
    return _with_comma(f"{value:.{digits}f}", of)


def short_decimal(value: float) -> str:
    """Format a number with no more decimal places than it needs, such as ``20`` or ``0.2``; in French ``0,2``."""
    return _with_comma(f"{value:g}")


def parse_number(text: str) -> float:
    """Read a number that a user has typed. In every language, a decimal comma is a decimal point.

    Raises:
        ValueError: It is no number, or its comma may separate thousands. The message is a translated clause.
    """
    try:
        value = float(text.replace(",", "."))
    except ValueError:
        raise ValueError(tr("{text!r} is not a number", text=text) if text.strip() else tr("it is empty")) from None
    if re.fullmatch(r"\+?[1-9]\d{0,2},\d{3}", text.strip()):
        whole = text.strip().replace(",", "")
        raise ValueError(tr("{text!r} could mean {whole} or {fraction:g}", text=text, whole=whole, fraction=value))
    return value


def _with_comma(text: str, of: Language | None = None) -> str:
    return text.replace(".", ",") if (of or language()) == "fr" else text


def seconds(value: float) -> str:
    """Format a short duration in seconds or, below one second, in milliseconds.

    Args:
        value: The duration in seconds.

    Returns:
        For example ``250 ms`` or ``32.1 s``; in French ``32,1 s``.
    """
    return f"{value * 1000:.0f} ms" if abs(value) < 0.995 else in_seconds(value)


def in_seconds(value: float, digits: int = 1) -> str:
    """Format a duration in seconds, however short it is.

    Args:
        value: The duration in seconds.
        digits: The number of decimal places.

    Returns:
        For example ``0.3 s``; in French ``0,3 s``.
    """
    return f"{decimal(value, digits)} s"


def time_of_day(at: datetime | float, *, with_date: bool = False) -> str:
    """Format a time in UTC, which is the zone of the nodes' logs.

    Args:
        at: The time, or the seconds since 1970.
        with_date: Begin with the date.

    Returns:
        For example ``14:02:07 UTC``, or ``2026-11-24 14:02:07 UTC``.
    """
    utc_time = at.astimezone(UTC) if isinstance(at, datetime) else datetime.fromtimestamp(at, UTC)
    return utc_time.strftime("%Y-%m-%d %H:%M:%S UTC" if with_date else "%H:%M:%S UTC")


def duration(value: float, of: Language | None = None) -> str:
    """Format a duration in the units that suit its length.

    Args:
        value: The duration in seconds.
        of: The language; None for the current one.

    Returns:
        For example ``0.8 s``, ``42 s``, ``3 min 05 s`` or ``1 h 02 min``; in French ``0,8 s``.
    """
    whole_seconds = round(value)
    if value < 10:
        return f"{decimal(value, of=of)} s"
    if whole_seconds < 60:
        return f"{whole_seconds} s"
    if whole_seconds < 3600:
        return f"{whole_seconds // 60} min {whole_seconds % 60:02d} s"
    return f"{whole_seconds // 3600} h {whole_seconds % 3600 // 60:02d} min"


def bytes_text(value: float) -> str:
    """Format a size with a unit that suits it, in powers of 1000.

    Args:
        value: The size in bytes.

    Returns:
        For example ``0``, ``512 B``, ``16 kB`` or ``1.5 MB``; in French ``512 o`` or ``1,5 Mo``.
    """
    power = min(int(math.log10(abs(value)) / 3), 4) if abs(value) >= 1 else 0
    scaled, prefix = value / 1000**power, ("", "k", "M", "G", "T")[power]
    if scaled == 0:
        return "0"
    return f"{_with_comma(f'{scaled:.3g}')} {prefix}{tr('B')}"


def megabytes(size: int) -> str:
    """Format a size in whole megabytes.

    Args:
        size: The size in bytes.

    Returns:
        For example ``59 MB``; in French ``59 Mo``.
    """
    return f"{size / 1e6:.0f} M{tr('B')}"


STATES = {
    text.english: text
    for text in (
        LazyText("running"),
        LazyText("frozen"),
        LazyText("stopped"),
        LazyText("starting"),
        LazyText("stopping"),
        LazyText("restarting"),
        LazyText("crashed"),
        LazyText("start failed"),
        LazyText("stop failed"),
        LazyText("restart failed"),
        LazyText("streaming"),
        LazyText("in archive recovery"),
        LazyText("creating replica"),
        LazyText("initializing new cluster"),
        LazyText("initdb failed"),
        LazyText("running custom bootstrap script"),
        LazyText("custom bootstrap failed"),
    )
}


def state_text(state: str) -> str:
    """Translate the state of a node, or that of a member as Patroni names it.

    Args:
        state: Such as ``frozen`` or ``starting``. An unknown state is returned unchanged.

    Returns:
        For example ``frozen``; in French ``gelé``.
    """
    return str(STATES.get(state, state))
