"""Explains the points of one call, line by line, for the reports."""

from __future__ import annotations

from dataclasses import dataclass

from labhelpers.common.i18n import duration, tr
from labhelpers.course.oncall.host_commands import HEAL
from labhelpers.course.oncall.scenarios import FALSE_ALERT
from labhelpers.course.oncall.state import FULL_SCORE, HARMLESS_SECONDS, Call, Harm


@dataclass(frozen=True, slots=True)
class PointsLine:
    """One line of a call's score.

    Attributes:
        title: What the points are for.
        points: The points earned; negative for a hint.
        most: The most that could be earned; None for a deduction or a correction.
        reason: What the trainee did.
    """

    title: str
    points: int
    most: int | None
    reason: str

    @property
    def figure(self) -> str:
        """The points as text, such as ``0/3`` or ``-1``."""
        return f"{self.points:+}" if self.most is None else f"{self.points}/{self.most}"


def explain(call: Call) -> list[PointsLine]:
    """List every point that a call has earned, missed or lost.

    Args:
        call: A closed call.

    Returns:
        Lines whose points add up to ``call.earned()``.
    """
    score, most = call.score(), FULL_SCORE
    hints = [*call.hint_texts, *[""] * (call.hints - len(call.hint_texts))]  # a shift may end before it has answered
    lines = [
        PointsLine(tr("Diagnosis"), score.diagnosis, most.diagnosis, _diagnosis(call)),
        PointsLine(tr("Repair"), score.repair, most.repair, _repair(call)),
        PointsLine(tr("Safe repair"), score.safety, most.safety, _safety(call)),
        *(PointsLine(tr("Hint {number}", number=number), -1, None, hint) for number, hint in enumerate(hints, start=1)),
    ]
    if correction := call.earned() - sum(line.points for line in lines):
        lines.append(PointsLine(tr("Adjustment"), correction, None, tr("The score of an alert is never below 0.")))
    return lines


def describe_harm(harm: Harm) -> str:
    """Return the cost of a fault or of a repair as text."""
    lost = tr("not counted") if harm.lost is None else harm.lost
    return tr("{outage} without writes in total, commits lost: {lost}", outage=duration(harm.seconds), lost=lost)


def _diagnosis(call: Call) -> str:
    accepted = tr(" or ").join(call.causes)
    answers = [
        f"{answer} {'✓' if answer in call.causes else '✗'}" for answer in call.answers or [call.answer] if answer
    ]
    if not answers:
        return tr("You named no cause. Accepted: {accepted}.", accepted=accepted)
    if call.is_named_after_heal:
        return tr(
            "You named: {answers}. An answer after {heal} earns no points. Accepted: {accepted}.",
            heal=HEAL,
            answers=", ".join(answers),
            accepted=accepted,
        )
    return tr(
        "You named: {answers}. The last answer counts. Accepted: {accepted}.",
        answers=", ".join(answers),
        accepted=accepted,
    )


def _repair(call: Call) -> str:
    if call.noticed_at is None and not call.is_repaired_by_heal:
        return tr("You did not react to the alert, so it earns no points.")
    if call.repaired_at is None:
        return tr("A colleague had to finish the repair. Still wrong: {missing}", missing=call.missing or "?")
    if call.is_repaired_by_heal:
        return tr("You ran {heal} first, so this earns no points.", heal=HEAL)
    if call.case == FALSE_ALERT:
        return tr("There was nothing to repair, and the cluster stayed healthy.")
    return tr("All checks passed after {time}.", time=duration(call.repaired_at - call.paged_at))


def _safety(call: Call) -> str:
    if not call.score().repair:
        return tr(
            "Only a complete repair of your own earns these points. Cost of your actions: {harm}.",
            harm=describe_harm(call.by_repair),
        )
    return tr(
        "Cost of your actions: {harm}. A complete repair is safe if it is not bad practice, loses no commit and costs "
        "{limit} at most.",
        harm=describe_harm(call.by_repair),
        limit=duration(HARMLESS_SECONDS),
    )
