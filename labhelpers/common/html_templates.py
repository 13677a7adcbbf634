"""The Jinja environment of all HTML pages: translation, number formats, and the layout of reports and class pages."""

from __future__ import annotations

import datetime
from functools import partial
from typing import TYPE_CHECKING

from labhelpers.common.i18n import Language, decimal, duration, translator

if TYPE_CHECKING:
    from jinja2 import Environment


def environment(language: Language, package: str, **names: object) -> Environment:
    """Create a Jinja environment that escapes all values and formats them in a page's language.

    Args:
        package: The dotted name of the package with the templates, which may extend ``page.html.j2``.
        **names: Further globals for these templates.

    Returns:
        The environment, with ``tr`` and the formatting functions as globals.
    """
    from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined

    jinja = Environment(
        loader=ChoiceLoader([PackageLoader(package), PackageLoader("labhelpers.common")]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,  # the clone may be brought up to date during a long run
    )
    jinja.globals.update(
        language=language,
        tr=translator(language),
        duration=partial(duration, of=language),
        short=lambda seconds: f"{decimal(seconds, of=language)} s",
        decimal=lambda value, digits: decimal(value, digits, language),
        moment=lambda text: moment(text, language),
        **names,
    )
    return jinja


def moment(text: str, language: Language) -> str:
    """Format a date and time to the minute.

    Args:
        text: The time in ISO 8601. Any other text, as in a file that was edited by hand, is returned as it is.

    Returns:
        For example ``2026-11-24 03:04 CET``; in French ``24/11/2026 03:04 CET``. The zone is this machine's.
    """
    try:
        timestamp = datetime.datetime.fromisoformat(text).astimezone()
    except (ValueError, OverflowError):
        return text
    return timestamp.strftime("%d/%m/%Y %H:%M %Z" if language == "fr" else "%Y-%m-%d %H:%M %Z")
