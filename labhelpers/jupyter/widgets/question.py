"""Prediction questions, which are asked before an experiment and compared with the measurement after it.

The answer given is kept for the comparison. A batch run uses the question's default answer, which is not shown as the
trainee's own. Once the outcome is known the question is closed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.course.quiz import Quiz, as_text
from labhelpers.jupyter.flow import Step
from labhelpers.jupyter.widgets.display import BAD, GOOD, LINE, MUTED, WARN, NotebookCanvas, card, draw_widget, markup
from labhelpers.lab import progress

_TITLE = Markup('<div style="font-weight:600;margin:0 0 4px 0">{}</div>')


def question_html(quiz: Quiz) -> Markup:
    """Render a question for readers without a kernel."""
    rows = []
    for place, answer in enumerate(quiz.answers):
        is_chosen = place == quiz.chosen and not quiz.skipped
        mark = "●" if is_chosen else "○"
        tail = Markup()
        if is_chosen and not quiz.touched:
            tail = markup(' <span style="{MUTED};font-size:0.9em">{}</span>', tr("not chosen by anyone yet"))
        weight = "font-weight:600" if is_chosen and quiz.touched else ("" if is_chosen else MUTED)
        rows.append(markup('<div style="padding:1px 0;{}">{} {}{}</div>', weight, mark, answer.label, tail))
    return card(_TITLE.format(quiz.text) + Markup().join(rows), LINE)


def question_text(quiz: Quiz) -> str:
    """Render a question as plain text."""
    rows = [f"({'x' if place == quiz.chosen else ' '}) {answer.label}" for place, answer in enumerate(quiz.answers)]
    return "\n".join([quiz.text, *rows])


def render_outcome(
    quiz: Quiz | None, measured: Any, unit: str = "", *, known: bool = False, repeats_question: bool = True
) -> tuple[Markup, str]:
    """Render what was predicted, what happened, and whether they agree.

    Args:
        quiz: The question, or None if it was not asked.
        measured: The value to compare with. The answer that fits it stands in its place, unless it has a unit.
        unit: The unit that is shown after the value.
        known: Call the value the answer, because nothing was measured.
        repeats_question: Begin the card with the question.

    Returns:
        The HTML of a card, and the same as plain text.
    """
    is_right = quiz.verdict(measured) if quiz and quiz.touched else None
    result = measured_text(measured, unit)
    if unit:
        result = result.replace(" ", "\u00a0")
    if quiz and (answers := quiz.right_answers(measured)):
        label = quiz.label if is_right else answers[0].label
        result = f"{label} ({result})" if unit else label
    if quiz is None or quiz.skipped:
        prediction = tr("no prediction was made")
    elif quiz.touched:
        prediction = quiz.label
    else:
        prediction = f"{quiz.label} ({tr('the default, since no answer was chosen')})"
    rows = {tr("predicted"): prediction, tr("answer") if known else tr("measured"): result}
    if is_right:
        rows = {tr("✓ as predicted"): result}
    colour = {True: GOOD, False: BAD, None: LINE}[is_right]
    style = f"color:{GOOD}" if is_right else MUTED
    html = Markup().join(
        markup('<div><span style="{}">{}</span> {}</div>', style, name + tr(":"), text) for name, text in rows.items()
    )
    lines = [f"{name}{tr(':')} {text}" for name, text in rows.items()]
    if is_right is False:
        html += markup('<div style="color:{BAD}">{}</div>', tr("✗ not as predicted"))
        lines.append(tr("✗ not as predicted"))
    if quiz and repeats_question:
        html = _TITLE.format(quiz.text) + html
    return card(html, colour), "\n".join(lines)


def measured_text(measured: Any, unit: str = "") -> str:
    """Format a measured value for the trainee.

    Args:
        measured: A boolean, a collection, None, or a single value.
        unit: The unit, which is added only to a single value.

    Returns:
        Yes or no, the items with commas between them, a dash, or the value with its unit.
    """
    if isinstance(measured, bool):
        return tr("yes") if measured else tr("no")
    if isinstance(measured, (list, tuple, set)):
        return ", ".join(str(item) for item in measured) or "—"
    if measured is None:
        return "—"
    return as_text(measured) + (f" {unit}" if unit else "")


def to_progress_entry(quiz: Quiz, measured: Any, unit: str = "") -> progress.AnswerEntry | None:
    """Return the progress log's entry for a prediction.

    Args:
        unit: The value's unit. With a unit, the entry also says how far off the answer was.

    Returns:
        The entry; None if nobody chose, or no answer fits.
    """
    is_right = quiz.verdict(measured)
    if is_right is None or not quiz.touched:
        return None
    distance = quiz.answers[quiz.chosen].distance(measured) if unit else None
    return progress.AnswerEntry(quiz.key, quiz.label, measured_text(measured, unit), is_right, distance, unit)


def ask(quiz: Quiz, step: Step | None = None) -> None:
    """Show a question with its radio buttons.

    Args:
        step: The question's cell, if the notebook waits there for "Continue" or "Skip".
    """
    import ipywidgets as w

    options = [(answer.label, place) for place, answer in enumerate(quiz.answers)]
    selection = quiz.chosen if quiz.touched else None
    choices = w.RadioButtons(options=options, value=selection, layout=w.Layout(width="max-content"))
    title = w.HTML(markup('<div style="font-weight:600;line-height:1.4">{}</div>', quiz.text))
    status = w.HTML()
    accept = w.Button(description=tr("Continue"), button_style="primary", layout={"width": "auto"})
    accept.disabled = not quiz.touched
    skip = w.Button(description=tr("Skip"), layout={"width": "auto"})
    box = w.VBox([title, choices, w.HBox([accept, skip]) if step else status])
    box.layout = w.Layout(padding="6px 12px", max_width="60em", border=f"1px solid {LINE}")
    box.layout.border_left = f"4px solid {WARN}"
    box.add_class("workshop-card")

    def go_on(button: Any) -> None:
        assert step is not None
        quiz.touched, quiz.skipped = button is accept, button is skip
        close(quiz)
        step.request("skip" if quiz.skipped else "continue", answer=None if quiz.skipped else quiz.chosen)

    def choose(change: Mapping[str, Any]) -> None:
        if change["new"] is None or quiz.closed:
            return
        quiz.chosen, quiz.touched = int(change["new"]), True
        accept.disabled = False
        status.value = markup(
            '<span style="{MUTED};font-size:0.9em">{}</span>', tr("Noted. The chapter comes back to it.")
        )

    choices.observe(choose, names="value")
    accept.on_click(go_on)
    skip.on_click(go_on)
    quiz.widget = box
    quiz.canvas = NotebookCanvas()
    draw_widget(quiz.canvas, box, question_html(quiz), question_text(quiz))


def close(quiz: Quiz) -> None:
    """Close a question: it then shows the chosen answer and can't be changed."""
    quiz.closed = True
    if quiz.canvas is not None:
        quiz.canvas.draw(question_html(quiz), question_text(quiz))
    if quiz.widget is not None:
        quiz.widget.close()
        quiz.widget = None
