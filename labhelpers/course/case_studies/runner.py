"""Runs the acceptance tests of a case study, which judge a client's commits under the settings that Patroni uses."""

from __future__ import annotations

import secrets
import statistics
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from labhelpers import incidents, recording
from labhelpers.common import state_files
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import wait_until
from labhelpers.course.case_studies import explanation
from labhelpers.course.case_studies.adjustments import describe_adjustments
from labhelpers.course.case_studies.catalogue import CASE_STUDIES, find
from labhelpers.course.case_studies.reset import remember_settings, reset_settings
from labhelpers.course.case_studies.verdict import Verdict, is_trial_over, longest_pause
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.chapters.ch17_client_routing import HAPROXY
from labhelpers.course.checks import check_in_order
from labhelpers.course.toolkit.case_study import TRIALS, AcceptanceTest, CaseStudy
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.lab.lab import Lab
from labhelpers.recording.collectors.workload_launcher import Client
from labhelpers.recording.impact import await_commit, pauses_of
from labhelpers.recording.records import Attempt
from labhelpers.recording.session import Session

Say = Callable[[str], None]
ShowPage = Callable[[Path], None]

READY_TIMEOUT_SECONDS = 90.0
NO_TIMEOUT_SECONDS = 3600.0
OVERTIME_SECONDS = 20.0
"""Seconds for which an outage is watched beyond the customer's limit, so that the chart shows how it ends."""


def answer(
    open_lab: Callable[[], Lab],
    say: Say,
    chapter: str | None,
    *,
    test: bool,
    reset: bool,
    seed: int | None,
    show_page: ShowPage | None = None,
) -> bool:
    """Carry out ``workshop case-study`` or its magic: list, show, test or reset.

    Args:
        open_lab: Opens the lab; not called for the list.
        chapter: The number of the case study's chapter; None to list all case studies.
        test: Run the acceptance tests.
        reset: Only restore the settings from before the case study.
        seed: The seed that selects the tests; None for a random seed.
        show_page: Displays the HTML page with the chart of a failed test; None to give only its path.

    Returns:
        False if the lab is not ready or an acceptance test failed, otherwise True.

    Raises:
        LabError: The chapter has no case study, or the lab is not fit for the request.
    """
    if reset:
        lab = open_lab()
        require_no_challenge(lab)
        say(reset_settings(lab))
        return True
    if chapter is None:
        say("\n".join(f"{number}  {study.requirement}" for number, study in CASE_STUDIES.items()))
        return True
    case_study = find(chapter)
    say(tr("The customer: “{wish}”", wish=case_study.requirement))
    number = f"{chapter:0>2}"
    try:
        lab = open_lab()
        require_ready(lab, number)
        remember_settings(lab, number)
    except LabError as error:
        if test:
            raise
        say(str(error))  # a reader who only looks at the chapter's last cell gets no error
        return False
    passed = True
    if test:
        seed = secrets.randbelow(10_000) if seed is None else seed
        adjustments = describe_adjustments(lab.patroni.config(), replicas=len(lab.topology.postgres) - 1)
        if adjustments:
            say("\n    ".join([tr("Patroni does not use all your settings as you gave them:"), *adjustments]))
        passed = accept(lab, case_study, seed, say, show_page)
        retry_command = command_hint(f"case-study {chapter} --test --seed {seed}")
        if not passed:
            say(tr("The requirements are not met yet. Change your settings, then: {again}", again=retry_command))
        elif adjustments:
            say(tr("The customer accepts the result. But it comes from the values that Patroni uses, listed above."))
        else:
            say(tr("The customer accepts your work."))
    else:
        say(
            tr("Choose your settings, then have them tested: {test}", test=command_hint(f"case-study {chapter} --test"))
        )
    if not (test and passed):
        say(_where_to_change(lab, case_study))
    say(tr("Before the next chapter: {reset}", reset=command_hint("case-study --reset")))
    return passed


def require_ready(lab: Lab, chapter: str) -> None:
    """Refuse a lab that lacks what a case study needs.

    Args:
        chapter: The number of the case study's chapter, in two digits.

    Raises:
        LabError: A challenge is in the lab, a node does not run, or the work of a chapter is missing. The message says
            how to get the lab ready.
    """
    require_no_challenge(lab)
    failures = [result for result in check_in_order(lab, find(chapter).needs) if not result.passed]
    if not failures:
        return
    finding, missing_chapter = failures[0].findings[0], failures[-1].check.chapter
    problem = f"{finding.node}: {finding.observed}"
    if finding.key in NODE_AWAY:
        heal = command_hint("heal", lab.name)
        raise LabError(
            tr("This case study needs all nodes ({problem}). Bring them back: {heal}", problem=problem, heal=heal)
        )
    message = tr(
        "This case study needs the work of chapter {chapter} ({problem}). Finish that chapter first, or let the "
        "workshop prepare the lab: {command}",
        chapter=missing_chapter,
        problem=problem,
        # A chapter's start state has the work of the earlier chapters that it needs, but not its own.
        command=command_hint(f"{'run' if missing_chapter == chapter else 'goto'} {chapter}", lab.name),
    )
    raise LabError(message)


def _where_to_change(lab: Lab, case_study: CaseStudy) -> str:
    text = tr(
        "Patroni's settings are in the dynamic configuration. In a terminal: {ssh}, then {edit}, then exit",
        ssh=command_hint(f"ssh {lab.topology.postgres[0]}", lab.name),
        edit="sudo -iu postgres patronictl edit-config",
    )
    if case_study.proxy_port:
        text += "\n" + tr(
            "HAProxy's settings are in {path} on the node {node}. Apply them with systemctl reload haproxy.",
            path=HAPROXY,
            node=lab.topology.backup[0],
        )
    return text


def accept(lab: Lab, case_study: CaseStudy, seed: int, say: Say, show_page: ShowPage | None = None) -> bool:
    """Run the drawn acceptance tests, up to the first that fails.

    Args:
        seed: The seed that selects the tests and their order.
        show_page: Displays the HTML page with the chart of a failed test; None to give only its path.

    Returns:
        True if all tests passed.

    Raises:
        LabError: The cluster does not become ready, or cannot be healed.
    """
    for number, trial in enumerate(case_study.draw(seed), start=1):
        say(f"{number}/{TRIALS} {incidents.kind_of(trial.incident).title} …")
        verdict = judge(lab, case_study, trial)
        say(f"    {verdict}")
        if not verdict.passed:
            say(f"    {verdict.explanation}")
            if verdict.page:
                say("    " + tr("The chart: {page}", page=verdict.page.as_uri()))
                if show_page:
                    show_page(verdict.page)
            return False
    return True


def judge(lab: Lab, case_study: CaseStudy, trial: AcceptanceTest) -> Verdict:
    """Inject a test's incident while a client writes, heal the lab, and count the lost commits.

    Returns:
        The measured outage and loss; after a failure also its explanation and its page.

    Raises:
        LabError: The cluster does not become ready, or cannot be healed.
    """
    roles = wait_until(
        lambda: _roles(lab), goal=tr("the settings to take effect"), timeout=READY_TIMEOUT_SECONDS, every=1.0
    )
    proxy = (lab.topology.backup[0], case_study.proxy_port) if case_study.proxy_port else None
    client = Client(lab, proxy=proxy, statement_timeout_seconds=NO_TIMEOUT_SECONDS) if proxy else Client(lab)
    with recording.Session(lab, "case-study", [client]).start() as session:
        await_commit(session)
        _await_renewal(lab)
        commit_seconds = statistics.median(attempt.seconds for attempt in _commits(session))
        with incidents.incident(lab, trial.incident, *trial.nodes.format(**roles).split()):
            outage_seconds = _longest_outage(session, trial)
            if outage_seconds > trial.longest_seconds:
                with suppress_and_log(WaitTimeoutError):
                    await_commit(session, OVERTIME_SECONDS)
            outage = session.outage()
    report = incidents.heal(lab)
    if not report.ok:
        raise LabError(str(report))
    lost = set(session.account()[0].lost)
    lost_commits = tuple(attempt for attempt in _commits(session) if attempt.sequence in lost)
    verdict = Verdict(trial, outage_seconds, lost_commits, commit_seconds, case_study.may_lose)
    if verdict.passed:
        return verdict
    verdict = replace(verdict, explanation=explanation.explain(verdict, outage, session.settings))
    page = lab.paths.log / time.strftime("case-study-%Y%m%d-%H%M%S.html")
    state_files.write_text(page, explanation.html_page(verdict, session.recording, outage, session.accounts))
    return replace(verdict, page=page)


def _commits(session: Session) -> list[Attempt]:
    return [attempt for attempt in session.recording.attempts if attempt.outcome == "acknowledged"]


def _roles(lab: Lab) -> dict[str, str] | None:
    """Return the node of each role, or None until Patroni has chosen the standbys that its settings require."""
    cluster = lab.patroni.wait_for_healthy(*lab.topology.postgres, timeout=READY_TIMEOUT_SECONDS)
    settings = Settings.from_config(lab.patroni.config())
    replicas = sorted(cluster.replicas, key=lambda member: not member.is_synchronous)
    eligible = sum(not member.tags.get("nosync") for member in replicas)
    required = {"off": 0, "quorum": eligible}.get(settings.synchronous, min(eligible, settings.synchronous_nodes))
    if cluster.leader is None or sum(member.is_synchronous for member in replicas) < required:
        return None
    return {"leader": cluster.leader.node, "replica": replicas[0].node, "other": replicas[1].node}


def _await_renewal(lab: Lab) -> None:
    """Wait for the leader's next HA loop cycle: the worst moment for a fault, so wrong settings cannot be lucky."""
    leader = lab.patroni.wait_for_leader()

    def last_cycle() -> object:
        return (lab.patroni.node_status(leader) or {}).get("dcs_last_seen")

    before = last_cycle()
    wait_until(
        lambda: last_cycle() != before,
        goal=tr("the leader's next HA loop cycle"),
        timeout=READY_TIMEOUT_SECONDS,
        every=0.2,
    )


def _longest_outage(session: Session, trial: AcceptanceTest) -> float:
    """Wait until the outage is over, too long, or has not begun in time, and return its seconds."""
    fault_at, longest = time.monotonic(), 0.0

    def is_decided() -> bool:
        nonlocal longest
        session.check()
        now = time.monotonic()
        pauses = pauses_of(session, now)
        longest = longest_pause(pauses, fault_at)
        return is_trial_over(trial, pauses, fault_at, now)

    timeout = trial.shows_within + trial.longest_seconds + READY_TIMEOUT_SECONDS
    wait_until(is_decided, goal=tr("a commit after the fault"), timeout=timeout, every=0.5)
    return longest
