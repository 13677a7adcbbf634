"""What all pages share: texts and numbers in the page's language and, for reports and a class's pages, one look."""

from __future__ import annotations

import datetime
from functools import partial
from typing import TYPE_CHECKING

from labhelpers.common.i18n import Language, decimal, duration, translator

if TYPE_CHECKING:
    from jinja2 import Environment


def environment(language: Language, package: str) -> Environment:
    """The templates of that package, which may extend ``page.html.j2``. Everything is escaped."""
    from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined

    made = Environment(
        loader=ChoiceLoader([PackageLoader(package), PackageLoader("labhelpers.common")]),
        autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True,
        auto_reload=False,  # the clone may be brought up to date during a long run
    )  # fmt: skip
    made.globals.update(
        language=language,
        tr=translator(language),
        duration=partial(duration, of=language),
        short=lambda seconds: f"{decimal(seconds, of=language)} s",
        decimal=lambda value, digits: decimal(value, digits, language),
        moment=lambda text: moment(text, language),
    )
    return made


def moment(text: str, language: Language) -> str:
    """``2026-11-24 03:04``, or the French form."""
    at = datetime.datetime.fromisoformat(text)
    return at.strftime("%d/%m/%Y %H:%M" if language == "fr" else "%Y-%m-%d %H:%M")
