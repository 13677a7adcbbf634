"""Declares chapter 27, on designing a cluster. It needs no lab: the answers to its tasks are judged by simulation."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import yaml

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import TIMES, Timing
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.course.toolkit.questions import LookupTask, QuestionCheck, question

if TYPE_CHECKING:
    from labhelpers.course.chapters.ch27_cluster_design.simulated_designs import Design

FIVE_MEMBERS = {"paris": "pg-1 pg-2 pg-3 e1", "lyon": "pg-4 pg-5 e2", "lille": "e3"}
ONE_SITE = {"paris": "pg-1 pg-2 pg-3 e1 e2 e3"}
PARTITION_SECONDS, RTO_SECONDS = 15, 50

NUMBERS = (*TIMES, "synchronous_node_count")
MODES = ("synchronous_mode", "synchronous_mode_strict", "failsafe_mode")
SETTING = re.compile(rf"\b(\w[\w-]*(?= *[=:])|{'|'.join(NUMBERS + MODES)})[ =:]+([^\s,;}}]*\w)")
"""A name and its value in an answer. After a known name, a space is enough to separate them."""


def _setting_problem(name: str, value: str) -> str | None:
    """Say why a setting cannot be simulated. Ignoring it would judge another answer than the trainee's."""
    if name == "synchronous_cross_site":
        return tr("{name} needs Patroni 5.0; this task asks for an answer that also works with 4.0", name=name)
    if name not in NUMBERS + MODES:
        return tr("{name} is not a setting that this task simulates; check its spelling", name=name)
    if name in NUMBERS and not re.fullmatch(r"[1-9]\d{0,2}", value):  # three digits keep a simulation short
        return tr("{name} must be a whole number from 1 to 999, without a unit", name=name)
    is_boolean = value in ("true", "false", "on", "off", "yes", "no", "1", "0")
    if name in MODES and not is_boolean and (name, value) != ("synchronous_mode", "quorum"):
        return tr("{value} is not a valid value for {name}", name=name, value=value)
    return None


def _design(sites: dict[str, str], **settings: Any) -> Design:
    from labhelpers.course.chapters.ch27_cluster_design.simulated_designs import Design  # imports Patroni

    return Design(sites, {"synchronous_mode": True, **settings})


def _site_problems(settings: dict[str, Any]) -> Iterator[str]:
    design = _design(FIVE_MEMBERS, **settings)
    for scenario in ("site-paris-lost", "site-lyon-lost", "site-paris-isolated", "site-lyon-isolated"):
        runs = design.simulate(scenario).outcomes
        if not all(run.writers for run in runs):
            yield tr("in the simulation of {scenario}, no member accepts writes", scenario=scenario)
        if any(run.lost for run in runs):
            yield tr("in the simulation of {scenario}, acknowledged commits are lost", scenario=scenario)


def _timeout_problems(settings: dict[str, Any]) -> Iterator[str]:
    design = _design(ONE_SITE, **settings)
    if (outage := design.simulate("primary-power-cut").worst_outage_seconds) > RTO_SECONDS:
        yield tr("in the simulation, the outage after a power cut lasts up to {seconds:g} s", seconds=outage)
    if (survived := design.survives("longest-partition")) < PARTITION_SECONDS:
        problem = tr("in the simulation, the leader survives a partition of only {seconds} s", seconds=survived)
        retry_timeout = Timing.from_config(settings).retry_timeout_seconds
        if retry_timeout < settings.get("retry_timeout", 0):
            problem = tr(
                "{problem}; Patroni has reduced retry_timeout to {seconds:g}, because ttl is too short for it",
                problem=problem,
                seconds=retry_timeout,
            )
        yield problem


def _settings_question(
    name: str,
    title: LazyText,
    solution: str,
    problems: Callable[[dict[str, Any]], Iterator[str]],
    hint: LazyText,
    tool: str,
) -> QuestionCheck:
    """Declare a question that accepts any settings for which ``problems`` yields nothing."""

    def first_problem(_lab: object, answer: str) -> str | None:
        pairs = SETTING.findall(re.sub("[\"'`]", "", answer.lower()))
        if not pairs:
            return tr("it names no setting; write each one in the form name: value")
        for key, value in pairs:
            if problem := _setting_problem(key, value):
                return problem
        return next(problems({key: yaml.safe_load(value) for key, value in pairs}), None)

    return question(name, title, LookupTask("", lambda lab, node: [solution]), hint, tool, objection=first_problem)


CHAPTER = ChapterSpec(
    "27",
    needs_lab=False,
    tasks=(
        _settings_question(
            "either-site",
            LazyText("Find settings that survive the loss of either site"),
            "synchronous_node_count: 3",
            _site_problems,
            LazyText("Patroni 4 does not know the sites. How can you be sure that a synchronous standby is in Lyon?"),
            "synchronous_node_count",
        ),
        _settings_question(
            "timeouts",
            LazyText("Find timeouts that meet both requirements"),
            "ttl: 45, loop_wait: 5, retry_timeout: 20",
            _timeout_problems,
            LazyText(
                "One setting decides the tolerance of a network partition, and another the "
                "length of the outage. What does the third one add?"
            ),
            "loop_wait + 2 * retry_timeout <= ttl",
        ),
    ),
)
