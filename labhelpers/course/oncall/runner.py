"""Runs a shift in its own process.

A shift is divided into calls of equal length. Each has a quiet period, the fault, the page (the alert), and the
trainee's work. The quiet period takes a few seconds, unless the shift runs in real time.

A fault that is not repaired when the call ends is repaired automatically (by "a colleague"), so that
the next fault meets a healthy cluster.
"""

from __future__ import annotations

import random
import time
from collections.abc import Sequence

from labhelpers import incidents, recording
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.course.oncall import host_commands, report, shell_history, state
from labhelpers.course.oncall.attribution import Count, divide
from labhelpers.course.oncall.hints import Feedback, describe
from labhelpers.course.oncall.scenarios import CASES, FALSE_ALERT, OnCallScenario
from labhelpers.course.oncall.schedule import draw
from labhelpers.course.oncall.state import POINTS, Call, changing
from labhelpers.course.toolkit.challenge import run_scripts
from labhelpers.course.toolkit.check_helpers import lxc_option
from labhelpers.course.toolkit.finding import Finding
from labhelpers.incidents.engine import LONGEST_MINUTES
from labhelpers.lab import exam, progress
from labhelpers.lab.lab import Lab
from labhelpers.recording.impact import await_commit, pauses_of
from labhelpers.recording.session import Session

QUIET_SHARE = (0.02, 0.15)
"""The part of a call's time that passes before its fault, in real time."""
SHORT_QUIET_SECONDS = 5.0
"""The quiet period otherwise."""
BLOCKED_SECONDS = 12.0
"""Seconds without a commit after which the pager reports an outage: more than one HA loop cycle."""
POLL_SECONDS = 3.0
EFFECT_TIMEOUT_SECONDS = 60.0
ELECTION_SECONDS = 10.0
"""Seconds that the leader race gets after the lease has expired."""


def serve(lab: Lab) -> None:
    """Run the shift that the lab's ``shift.json`` describes, and write its report.

    A ``LabError`` that ends the shift early is recorded in that file, not raised.
    """
    session, problem = None, ""
    with exam.serving(lab.paths, exam=state.read(lab.paths).exam):
        try:
            exam.forget_heals(lab.paths)
            shell_history.begin(lab)
            with recording.Session(lab, "shift").start() as session:
                await_commit(session)
                ShiftRunner(lab, session).run()
        except LabError as error:
            problem = str(error)
        shell_history.end(lab)
        with changing(lab.paths) as shift:
            shift.is_over, shift.problem = True, problem
            if session:
                report.write(lab.paths, shift, session.recording, session.accounts)
        progress.begin()
        progress.write(
            lab.paths,
            progress.ShiftEntry(shift.seed, shift.exam, shift.points, POINTS * shift.planned, shift.outage_seconds),
        )


class ShiftRunner:
    """The runner of the calls of one shift. Creating it records the start of the shift.

    Args:
        session: The running recording, whose client writes throughout the shift.
    """

    def __init__(self, lab: Lab, session: Session) -> None:
        self._lab, self._session = lab, session
        self._attributed_until, self._attributed_losses = 0.0, frozenset[int]()
        with changing(lab.paths) as shift:
            shift.began, shift.recording = session.header.wall, str(session.path)

    @property
    def _shift(self) -> state.ShiftState:
        return state.read(self._lab.paths)

    def run(self) -> None:
        """Run all planned calls, one after the other.

        Raises:
            LabError: The shift can't continue.
        """
        shift = self._shift
        rng, share_seconds = random.Random(shift.seed), 60 * shift.minutes / shift.planned
        due_at = 0.0
        for candidates in draw(shift.seed, shift.planned, shift.chapters):
            quiet_seconds = share_seconds * rng.uniform(*QUIET_SHARE) if shift.real_time else SHORT_QUIET_SECONDS
            self._wait_quietly(max(due_at if shift.real_time else 0.0, shift.now) + quiet_seconds)
            due_at = self._run_call(self._choose(candidates), share_seconds - quiet_seconds)

    def _wait_quietly(self, until: float) -> None:
        while (shift := self._shift).now < until and not shift.skip_requested:
            self._session.check()
            time.sleep(1.0)

    def _choose(self, candidates: Sequence[OnCallScenario]) -> OnCallScenario:
        used_names = {call.case for call in self._shift.calls}
        possible = (
            scenario for scenario in candidates if scenario.name not in used_names and not self._findings(scenario)
        )
        return next(possible, CASES[FALSE_ALERT])

    def _findings(self, scenario: OnCallScenario) -> tuple[Finding, ...]:
        """Return the findings of the scenario's first failing check."""
        self._session.check()
        return next(filter(None, (run_check(self._lab, name).findings for name in scenario.checks)), ())

    def _config(self, scenario: OnCallScenario) -> object:
        """Return the dynamic configuration if the fault is there, so that a partial repair of it is noticed."""
        if "configuration" in scenario.causes:
            with suppress_and_log(LabError):
                return self._lab.patroni.config()
        return None

    def _run_call(self, scenario: OnCallScenario, seconds: float) -> float:
        """Run one call from the fault to its points, and return the time at which it was due."""
        fault_at = self._shift.now
        values = self._inject(scenario)
        hints = scenario.guidance.texts(values, self._lab.topology)
        feedback = Feedback(hints, self._findings(scenario), self._config(scenario), exam=self._shift.exam)
        at_page = self._count_losses() or Count()
        with changing(self._lab.paths) as shift:
            due_at = max(fault_at + seconds, shift.now + seconds / 2)
            shift.calls.append(Call(scenario.page.translate(**values), fault_at, shift.now, due_at))
            shift.skip_requested = False
        while not self._update_call(scenario, values, feedback):
            time.sleep(POLL_SECONDS)
        if scenario.challenge and self._shift.calls[-1].repaired_at is not None:
            remarks = scenario.challenge.remarks(self._lab, values)
            with changing(self._lab.paths) as shift:
                shift.calls[-1].remarks = remarks
        try:
            self._repair(scenario, values)
        finally:
            self._attribute_harm(at_page)
        return due_at

    def _inject(self, scenario: OnCallScenario) -> dict[str, str]:
        """Inject the fault, wait for its effect, and return the values for the scenario's texts and scripts."""
        lab = self._lab
        if scenario.name == FALSE_ALERT:
            return {}
        if challenge := scenario.challenge:
            values = challenge.draw(self._shift.seed, lab.topology, lab.patroni.known_leader())
            run_scripts(lab, challenge.injection, values)
            wait_until(lambda: self._findings(scenario), goal=scenario.name, timeout=EFFECT_TIMEOUT_SECONDS, every=1.0)
        else:
            incident = incidents.inject(lab, scenario.name, minutes=LONGEST_MINUTES)
            values = {"nodes": ", ".join(incident.nodes), "lxc": lxc_option(lab.topology)}
            if incidents.kind_of(scenario.name).target in ("leader", "postgres"):
                # Like a real pager, give the cluster time to fail over.
                time.sleep(self._session.settings.timing.ttl_seconds + ELECTION_SECONDS)
                return values
        if scenario.stops_writes:
            with suppress_and_log(WaitTimeoutError):  # a setting such as failsafe_mode may protect the client
                wait_until(self._is_client_blocked, goal=scenario.name, timeout=EFFECT_TIMEOUT_SECONDS, every=1.0)
        return values

    def _is_client_blocked(self) -> bool:
        commits = (
            attempt for attempt in reversed(self._session.recording.attempts) if attempt.outcome == "acknowledged"
        )
        return time.monotonic() - next(commits).finished > BLOCKED_SECONDS

    def _update_call(self, scenario: OnCallScenario, values: dict[str, str], feedback: Feedback) -> bool:
        """Bring the open call up to date, and return whether it is now closed."""
        earlier_shift = self._shift  # a request to go on counts only for a poll that began after it
        findings = self._findings(scenario)
        config = self._config(scenario)
        records = self._session.recording
        commands = shell_history.so_far(self._lab, earlier_shift.began)
        inferred = host_commands.infer(records.node_changes, records.begin, earlier_shift.calls[-1].paged_at)
        heals = exam.heals(self._lab.paths, since=earlier_shift.began + earlier_shift.calls[-1].fault_at)
        commands |= host_commands.with_heals(inferred, heals, earlier_shift.began)
        with changing(self._lab.paths) as shift:
            call = shift.calls[-1]
            shift.commands = sorted({*shift.commands, *commands}, key=lambda command: command.at)
            command_times = [command.at for command in shift.commands if command.at > call.paged_at]
            call.noticed_at = min(filter(None, (call.noticed_at, *command_times)), default=None)
            call.repaired_at = None if findings else call.repaired_at or shift.now
            call.note_heals(heals, shift.began, is_false_alert=scenario.name == FALSE_ALERT)
            feedback.update(call, findings, config)
            if (
                earlier_shift.skip_requested
                or shift.now > call.due_at
                or (earlier_shift.calls[-1].answer and not findings)
            ):
                call.closed_at = shift.now
                call.case = scenario.name
                call.causes = scenario.causes
                _, call.found, call.good_repair = scenario.guidance.texts(values, self._lab.topology)
                call.missing = describe(findings[0]) if findings else ""
        return call.closed_at is not None

    def _repair(self, scenario: OnCallScenario, values: dict[str, str]) -> None:
        if scenario.challenge and self._findings(scenario):
            for script in scenario.challenge.solution:
                with suppress_and_log(LabError):  # the trainee may have done this step; the checks below decide
                    run_scripts(self._lab, [script], values)
        incidents.heal(self._lab)
        try:
            wait_until(
                lambda: not self._findings(scenario),
                goal=scenario.name,
                timeout=EFFECT_TIMEOUT_SECONDS,
                every=POLL_SECONDS,
            )
            await_commit(self._session, EFFECT_TIMEOUT_SECONDS)
        except WaitTimeoutError:
            raise LabError(tr("Your colleague could not repair the cluster either.")) from None

    def _count_losses(self) -> Count | None:
        """Count the lost commits on the leader; return None without a leader that answers."""
        last_sequence = max(attempt.sequence for attempt in self._session.recording.attempts)
        with suppress_and_log(LabError):
            if (leader := self._lab.patroni.cluster().leader) and (accounts := self._session.account((), leader.node)):
                return Count(frozenset(accounts[0].lost), last_sequence, leader.timeline or 0, leader.node)
        return None

    def _attribute_harm(self, at_page: Count) -> None:
        session = self._session
        count = self._count_losses()
        now = time.monotonic()
        lost = None
        if count:
            new_losses, self._attributed_losses = count.lost - self._attributed_losses, count.lost
            commits = (attempt for attempt in session.recording.attempts if attempt.outcome == "acknowledged")
            lost = [attempt for attempt in commits if attempt.sequence in new_losses]
        pauses = {at: seconds for at, seconds in pauses_of(session, now).items() if at > self._attributed_until}
        self._attributed_until = max(pauses, default=self._attributed_until)
        with changing(self._lab.paths) as shift:
            call, shift_start = shift.calls[-1], now - shift.now
            shift_pauses = {at - shift_start: seconds for at, seconds in pauses.items()}
            call.by_fault, call.by_repair = divide(call, shift_pauses, lost, at_page)
            call.points = call.earned()
