"""Tells the trainee about an open page: its hints, and what an incomplete repair still lacks."""

from __future__ import annotations

from collections.abc import Sequence

from labhelpers.common.i18n import tr
from labhelpers.course.oncall.state import Call
from labhelpers.course.toolkit.finding import Finding


def describe(finding: Finding) -> str:
    """Return a finding as a text that can be read without its check."""
    return tr(
        "{node}: {observed} (expected: {expected}).",
        node=finding.node,
        observed=finding.observed.rstrip("."),
        expected=finding.expected,
    )


class Feedback:
    """Follows the checks' findings during one call, and writes hints and notices into the call.

    Args:
        hints: The three texts of the scenario's guidance.
        findings: The findings when the page was sent.
        config: The dynamic configuration at that time, in any comparable form; None if it does not matter.
        exam: Withhold what is still missing.
    """

    def __init__(self, hints: Sequence[str], findings: Sequence[Finding], config: object, *, exam: bool) -> None:
        self._hints, self._exam = hints, exam
        self._fault_keys = {finding.key for finding in findings}
        self._last_state = self._state_of(findings, config)
        self._reported_states = [self._last_state]

    @staticmethod
    def _state_of(findings: Sequence[Finding], config: object) -> object:
        # Not the findings' texts, which contain times and lags.
        return {(finding.key, finding.node) for finding in findings}, config

    def update(self, call: Call, findings: Sequence[Finding], config: object) -> None:
        """Answer a request for a hint, and add a notice if the lab has changed.

        Args:
            call: The open call, which is changed in place.
            findings: The findings of the first failing check now; none if the fault is repaired.
            config: The dynamic configuration now, as for the constructor.
        """
        if call.hints > call.hints_given:
            call.hint = self._next_hint(call, findings)
            if call.hint not in call.hint_texts:
                call.hint_texts.append(call.hint)
            call.hints = call.hints_given = len(call.hint_texts)  # a repeated hint is free
        state = self._state_of(findings, config)
        # A state must last two polls, because a node that rejoins passes through several.
        if call.noticed_at is not None and state == self._last_state and state not in self._reported_states:
            self._reported_states.append(state)
            if findings or not call.answer:  # otherwise the call closes
                call.notices.append(self._notice(findings))
        self._last_state = state

    def _next_hint(self, call: Call, findings: Sequence[Finding]) -> str:
        if not findings:
            return tr("All checks pass now. Name the cause to close the alert.")
        if findings[0].key in self._fault_keys:
            return next((hint for hint in self._hints if hint not in call.hint_texts), self._hints[-1])
        return f"{describe(findings[0])} {findings[0].remedy}"  # a consequence, or a mistake of the trainee's

    def _notice(self, findings: Sequence[Finding]) -> str:
        if not findings:
            return tr("All checks pass now. Name the cause to close the alert.")
        notice = tr("Something has changed, but the repair is not complete.")
        return notice if self._exam else f"{notice} {describe(findings[0])}"
