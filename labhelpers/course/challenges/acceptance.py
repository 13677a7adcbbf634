"""Tests the cluster against a commission. It is judged by the account of a client's commits, never by its settings."""

from __future__ import annotations

import secrets
import statistics
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from labhelpers import incidents, recording
from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.case_studies import CASE_STUDIES, find
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.challenges.verdict import Verdict, is_trial_over, longest_pause
from labhelpers.course.checks import CheckFailedError, check_in_order
from labhelpers.course.toolkit.case_study import TRIALS, AcceptanceTest, CaseStudy
from labhelpers.recording.events import Attempt
from labhelpers.recording.impact import await_commit, pauses_of
from labhelpers.recording.lease_settings import DEFAULT_TTL_SECONDS, set_lease
from labhelpers.recording.session import Session
from labhelpers.recording.workload_process import Client
from labhelpers.simulation.patroni_settings import Settings

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

Say = Callable[[str], None]

READY_SECONDS = 90.0
FOR_EVER_SECONDS = 3600.0
CHOICES = (
    "synchronous_mode", "synchronous_mode_strict", "synchronous_node_count", "failsafe_mode", "primary_start_timeout",
    "pause",
)  # fmt: skip
"""What a commission may make one set, besides the lease. The chapters expect none of it."""


def answer(
    open_it: Callable[[], Lab], say: Say, chapter: str | None, *, test: bool, reset: bool, seed: int | None
) -> bool:
    """The common part of the command and the magic; False if the customer refuses the work.

    Raises :class:`LabError`.
    """
    if reset:
        back_to_the_course(open_it())
        say(tr("Patroni has the course's settings again."))
        return True
    if chapter is None:
        say("\n".join(f"{number}  {each.wish}" for number, each in CASE_STUDIES.items()))
        return True
    commission = find(chapter)
    say(tr("The customer: “{wish}”", wish=commission.wish))
    passed = True
    if test:
        seed = secrets.randbelow(10_000) if seed is None else seed
        passed = accept(open_it(), commission, seed, say)
        again = command_hint(f"case-study {chapter} --test --seed {seed}")
        say(
            tr("The customer accepts your work.")
            if passed
            else tr("Not yet. Change your settings, then: {again}", again=again)
        )
    else:
        say(
            tr("Choose your settings, then have them tested: {test}", test=command_hint(f"case-study {chapter} --test"))
        )
    say(tr("Before the next chapter: {reset}", reset=command_hint("case-study --reset")))
    return passed


def accept(lab: Lab, commission: CaseStudy, seed: int, say: Say) -> bool:
    """Run the drawn trials, up to the first that fails. Raises :class:`LabError` if the lab is not fit for them."""
    require_no_challenge(lab)
    lab.patroni.wait_for_healthy(timeout=READY_SECONDS)
    if lacking := [result for result in check_in_order(lab, commission.needs) if not result.passed]:
        raise CheckFailedError(lacking)
    for number, trial in enumerate(commission.draw(seed), start=1):
        say(f"{number}/{TRIALS} {incidents.kind_of(trial.incident).title} …")
        verdict = judge(lab, commission, trial)
        say(f"    {verdict}")
        if not verdict.passed:
            return False
    return True


def judge(lab: Lab, commission: CaseStudy, trial: AcceptanceTest) -> Verdict:
    """Inject the trial's incident while a client writes, heal the lab, and count. Raises :class:`LabError`."""
    roles = wait_until(lambda: _roles(lab), what=tr("the settings to take effect"), timeout=READY_SECONDS, every=1.0)
    proxy = (lab.topology.backup[0], commission.proxy_port) if commission.proxy_port else None
    client = Client(lab, proxy=proxy, statement_timeout_seconds=FOR_EVER_SECONDS) if proxy else Client(lab)
    with recording.Session(lab, "commission", [client]).start() as session:
        await_commit(session)
        _await_renewal(lab)
        price = statistics.median(each.seconds for each in _commits(session))
        with incidents.incident(lab, trial.incident, *trial.nodes.format(**roles).split()):
            outage = _longest_outage(session, trial)
    report = incidents.heal(lab)
    if not report.ok:
        raise LabError(str(report))
    lost = set(session.account()[0].lost)
    orders = tuple(each for each in _commits(session) if each.sequence in lost)
    return Verdict(trial, outage, orders, price, commission.may_lose)


def back_to_the_course(lab: Lab) -> None:
    """Undo the trainee's choices in the shared configuration. Raises :class:`LabError`."""
    require_no_challenge(lab)
    lab.patroni.patch_config(dict.fromkeys(CHOICES))
    set_lease(lab, DEFAULT_TTL_SECONDS)


def _commits(session: Session) -> list[Attempt]:
    return [each for each in session.recording.attempts if each.outcome == "acknowledged"]


def _roles(lab: Lab) -> dict[str, str] | None:
    """None while Patroni has not yet chosen the standbys that its settings ask for."""
    cluster = lab.patroni.wait_for_healthy(*lab.topology.postgres, timeout=READY_SECONDS)
    settings = Settings.from_config(lab.patroni.config())
    replicas = sorted(cluster.replicas, key=lambda member: not member.is_synchronous)
    able = sum(not member.tags.get("nosync") for member in replicas)
    wanted = {"off": 0, "quorum": able}.get(settings.synchronous, min(able, settings.synchronous_nodes))
    if cluster.leader is None or sum(member.is_synchronous for member in replicas) < wanted:
        return None
    return {"leader": cluster.leader.node, "replica": replicas[0].node, "other": replicas[1].node}


def _await_renewal(lab: Lab) -> None:
    """The worst moment for a fault is just after the leader's round. At another one, wrong settings may be lucky."""
    leader = lab.patroni.wait_for_leader()

    def last_round() -> object:
        return (lab.patroni.node_status(leader) or {}).get("dcs_last_seen")

    before = last_round()
    wait_until(
        lambda: last_round() != before, what=tr("the leader's next HA loop cycle"), timeout=READY_SECONDS, every=0.2
    )


def _longest_outage(session: Session, trial: AcceptanceTest) -> float:
    """Wait until the outage is over, or too long, or has not come."""
    began, longest = time.monotonic(), 0.0

    def is_decided() -> bool:
        nonlocal longest
        session.check()
        now = time.monotonic()
        pauses = pauses_of(session, now)
        longest = longest_pause(pauses, began)
        return is_trial_over(trial, pauses, began, now)

    timeout = trial.shows_within + trial.longest_seconds + READY_SECONDS
    wait_until(is_decided, what=tr("a commit after the fault"), timeout=timeout, every=0.5)
    return longest
