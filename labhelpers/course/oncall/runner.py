"""Runs a shift. Each call has an equal share of its time: some quiet, the fault, the page, the trainee's work.

What is not repaired when the share ends, a colleague repairs, so that the next fault meets a healthy cluster.
"""

from __future__ import annotations

import random
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labhelpers import incidents, recording
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.challenges.engine import next_hint
from labhelpers.course.checks import Finding, run_check
from labhelpers.course.oncall import report, shell_history, state
from labhelpers.course.oncall.attribution import Count, divide
from labhelpers.course.oncall.scenarios import CASES, FALSE_ALERT, OnCallScenario, draw
from labhelpers.course.oncall.state import POINTS, Call, changing
from labhelpers.course.toolkit.challenge import carry_out
from labhelpers.incidents.engine import LONGEST_MINUTES
from labhelpers.lab import exam_mode, progress_log
from labhelpers.recording.impact import await_commit, pauses_of
from labhelpers.recording.session import Session

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

QUIET_SHARE = (0.02, 0.15)
"""The part of a call's time that passes before its fault."""
LOOK_EVERY_SECONDS = 3.0
SHOWS_SECONDS = 60.0
ELECTION_SECONDS = 10.0
"""After the lease."""


def serve(lab: Lab) -> None:
    """Run the shift that the lab's logbook describes, and write its report. What ends it early is in the logbook."""
    session, problem = None, ""
    with exam_mode.serving(lab.paths, exam=state.read(lab.paths).exam):
        try:
            shell_history.begin(lab)
            with recording.Session(lab, "shift").start() as session:
                await_commit(session)
                Duty(lab, session).run()
        except LabError as error:
            problem = str(error)
        shell_history.end(lab)
        with changing(lab.paths) as book:
            book.is_over, book.problem = True, problem
            if session:
                report.write(lab.paths, book, session.recording)
        progress_log.begin()
        progress_log.write(
            lab.paths,
            progress_log.ShiftEntry(book.seed, book.exam, book.points, POINTS * book.planned, book.outage_seconds),
        )


class Duty:
    """The calls of one shift, while its client writes."""

    def __init__(self, lab: Lab, session: Session) -> None:
        self._lab, self._session = lab, session
        self._billed_until, self._billed = 0.0, frozenset[int]()
        with changing(lab.paths) as book:
            book.began, book.recording = session.header.wall, str(session.path)

    @property
    def _book(self) -> state.Logbook:
        return state.read(self._lab.paths)

    def run(self) -> None:
        """Raises :class:`LabError` if the shift can't go on."""
        book = self._book
        dice, share = random.Random(book.seed), 60 * book.minutes / book.planned
        due = 0.0
        for cases in draw(book.seed, book.planned, book.chapters):
            quiet = share * dice.uniform(*QUIET_SHARE)
            self._rest(max(due, book.now) + quiet)
            due = self._call(self._choose(cases), share - quiet)

    def _rest(self, until: float) -> None:
        while (book := self._book).now < until and not book.hurry:
            self._session.check()
            time.sleep(1.0)

    def _choose(self, cases: Sequence[OnCallScenario]) -> OnCallScenario:
        had = {call.case for call in self._book.calls}
        fit = (case for case in cases if case.name not in had and self._wrong(case) is None)
        return next(fit, CASES[FALSE_ALERT])

    def _wrong(self, case: OnCallScenario) -> Finding | None:
        self._session.check()
        return next((found for name in case.checks for found in run_check(self._lab, name).findings), None)

    def _call(self, case: OnCallScenario, seconds: float) -> float:
        """One case from its fault to its bill. Returns when its time is up."""
        fault_at = self._book.now
        values, found = self._break(case)
        at_page = self._count() or Count()
        with changing(self._lab.paths) as book:
            due = max(fault_at + seconds, book.now + seconds / 2)
            book.calls.append(Call(case.page.translate(**values), fault_at, book.now, due))
            book.hurry = False
        while not self._look(case, found):
            time.sleep(LOOK_EVERY_SECONDS)
        try:
            self._tidy_up(case, values)
        finally:
            self._bill(at_page)
        return due

    def _break(self, case: OnCallScenario) -> tuple[dict[str, str], str]:
        """Make the fault and wait for its effect. Returns the drawn values, and what is wrong in words."""
        lab = self._lab
        if case.name == FALSE_ALERT:
            return {}, ""
        if challenge := CHALLENGES.get(case.name):
            values = challenge.draw(self._book.seed, lab.topology, lab.patroni.known_leader())
            carry_out(lab, challenge.wrong, values)
            finding = wait_until(lambda: self._wrong(case), what=case.name, timeout=SHOWS_SECONDS, every=1.0)
            return values, tr("seen from {node}: {message}", node=finding.node, message=finding.found)
        incident = incidents.inject(lab, case.name, minutes=LONGEST_MINUTES)
        # As a pager does, it leaves the cluster the time to help itself.
        time.sleep(self._session.settings.timing.ttl_seconds + ELECTION_SECONDS)
        return {}, tr("{title}: {where}", title=incidents.kind_of(case.name).title, where=incident.where)

    def _look(self, case: OnCallScenario, found: str) -> bool:
        """Bring the open call up to date; whether that has closed it."""
        before = self._book  # a wish to go on counts only for a look that began after it
        wrong, commands = self._wrong(case), shell_history.so_far(self._lab, before.began)
        with changing(self._lab.paths) as book:
            call = book.calls[-1]
            book.commands = sorted({*book.commands, *commands}, key=lambda each: each.at)
            signs = [each.at for each in book.commands if each.at > call.paged_at]
            call.noticed_at = min(filter(None, (call.noticed_at, *signs)), default=None)
            call.repaired_at = None if wrong else call.repaired_at or book.now
            if call.hints > call.hints_given:
                call.hint = next_hint(wrong, call.hints - 1) if wrong else tr("Everything looks right now.")
                call.hints_given = call.hints
            if before.hurry or book.now > call.due_at or (before.calls[-1].answer and not wrong):
                call.closed_at, call.case, call.causes, call.found = book.now, case.name, case.causes, found
        return call.closed_at is not None

    def _tidy_up(self, case: OnCallScenario, values: dict[str, str]) -> None:
        if case.name in CHALLENGES and self._wrong(case):
            for script in CHALLENGES[case.name].solution:
                with suppress_and_log(LabError):  # the trainee may have done this step; the checks below decide
                    carry_out(self._lab, [script], values)
        incidents.heal(self._lab)
        try:
            wait_until(lambda: not self._wrong(case), what=case.name, timeout=SHOWS_SECONDS, every=LOOK_EVERY_SECONDS)
            await_commit(self._session, SHOWS_SECONDS)
        except WaitTimeoutError:
            raise LabError(tr("Your colleague could not repair the cluster either.")) from None

    def _count(self) -> Count | None:
        """None without a leader that answers."""
        last = max(each.sequence for each in self._session.recording.attempts)
        with suppress_and_log(LabError):
            if (leader := self._lab.patroni.cluster().leader) and (accounts := self._session.account((), leader.node)):
                return Count(frozenset(accounts[0].lost), last, leader.timeline or 0, leader.node)
        return None

    def _bill(self, at_page: Count) -> None:
        session, count, now, lost = self._session, self._count(), time.monotonic(), None
        if count:
            new, self._billed = count.lost - self._billed, count.lost
            commits = (each for each in session.recording.attempts if each.outcome == "acknowledged")
            lost = [each for each in commits if each.sequence in new]
        pauses = {at: seconds for at, seconds in pauses_of(session, now).items() if at > self._billed_until}
        self._billed_until = max(pauses, default=self._billed_until)
        with changing(self._lab.paths) as book:
            call, zero = book.calls[-1], now - book.now
            since_begin = {at - zero: seconds for at, seconds in pauses.items()}
            call.by_fault, call.by_repair = divide(call, since_begin, lost, at_page)
            call.points = call.earned()
