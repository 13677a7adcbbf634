"""A table of translated texts, displayed so that it fits beside the panel."""

from __future__ import annotations

import re

import pandas as pd

from labhelpers.common.i18n import tr
from labhelpers.recording.charts.palette import RED

NOTHING, UNKNOWN = "—", "?"
AND = " + "
"""The separator between the titles of simultaneous faults."""
MAY_BREAK = "\u200b"
FEW_COLUMNS = 6
"""A table with more columns needs narrow margins to fit beside the panel."""
_UNBREAKABLE = re.compile(r"\b(?:[a-z]+-\d+|\d[\d.,]* m?s|\d+ → \d+)\b(?: →)?")
"""A node's name with any arrow after it, a duration, or a change of timeline."""
_LAST_COUNT = re.compile(r"(?<=<td>)[1-9]\d*(?=</td>\s*</tr>)")
"""A number other than zero in the last column."""
_LOSS = f"background:{RED};color:#fff;padding:1px 4px;border-radius:3px"


class TextTable(pd.DataFrame):
    """A data frame that is displayed without its index and as narrow as it can be.

    Simultaneous faults get one line each, and a long setting name may break after an underscore.
    """

    @property
    def _constructor(self) -> type[TextTable]:
        return TextTable

    def _repr_html_(self) -> str:
        names = {name: str(name).replace("_", f"_{MAY_BREAK}") for name in self.columns}
        html = str(pd.DataFrame(self).rename(columns=names).to_html(index=False, border=0))
        html = _UNBREAKABLE.sub(r'<span style="white-space:nowrap">\g<0></span>', html)
        if list(self.columns[-1:]) == [tr("commits lost")]:
            html = _LAST_COUNT.sub(rf'<b style="{_LOSS}">\g<0></b>', html)
        padding = f"padding-left:{0.35 if len(self.columns) > FEW_COLUMNS else 1}em;padding-right:0.3em"
        html = html.replace("<td>", f'<td style="{padding}">')
        html = html.replace("<th>", f'<th style="{padding};font-size:0.85em;font-weight:normal">')
        return html.replace(AND, f"<br>{AND.lstrip()}")

    def __repr__(self) -> str:
        return str(pd.DataFrame(self).to_string(index=False))
