"""Shows Patroni's log of a simulated run of a recording's incident."""

from __future__ import annotations

import textwrap

from markupsafe import Markup

from labhelpers.common.activity import activity
from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText, decimal, tr
from labhelpers.incidents.prediction import predictor
from labhelpers.recording.session import Session

LOG_LINE_CHARACTERS = 110


@activity(LazyText("Simulating the incident"))
def explain(session: Session) -> None:
    """Print Patroni's log of a typical simulated run of the recording's incident, with source locations.

    Each line is printed once, even if its member repeats it in many cycles of the HA loop. If the nodes' Patroni
    cannot be downloaded, only that is printed. In a notebook, the log is folded.

    Args:
        session: The recording whose latest incident is simulated.

    Raises:
        LabError: The recording has no incident with a simulated prediction.
    """
    question = session.question()
    prediction = predictor.predict(question)
    if prediction.refusal:
        print(prediction.short())
        return
    if question is None or not prediction.runs:
        raise LabError(tr("This recording has no incident that was simulated. Inject the incident first."))
    first_logged_at: dict[str, float] = {}
    for line in predictor.simulated_decisions(question, prediction.seed):
        text = textwrap.shorten(line.text, LOG_LINE_CHARACTERS, placeholder=" …")
        first_logged_at.setdefault(f"{line.member}  {line.source:10}  {text}", line.at)
    lines = [
        tr(
            "A simulated run of Patroni {version}, not the lab's own log. Repeated lines are left out.",
            version=question.release,
        ),
        tr("Columns: time since the incident, member, line of Patroni's source code, message."),
        *(f"{decimal(at):>5} s  {text}" for text, at in first_logged_at.items()),
    ]
    _show_folded(tr("Show Patroni's log of a simulated run"), "\n".join(lines))


def _show_folded(summary: str, text: str) -> None:
    """Display a text folded behind a summary. In a batch or outside IPython, print it."""
    from IPython.core.getipython import get_ipython
    from IPython.display import display

    if in_batch() or get_ipython() is None:
        print(text)
        return
    html = Markup(
        '<details><summary style="cursor:pointer">{}</summary>'
        '<pre style="margin:0.5em 0;white-space:pre-wrap">{}</pre></details>'
    ).format(summary, text)
    display({"text/html": html, "text/plain": text}, raw=True)
