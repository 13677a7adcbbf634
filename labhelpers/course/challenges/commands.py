"""Lists challenges and carries out the requests of ``workshop challenge`` and the ``%challenge`` magic."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from itertools import groupby
from operator import attrgetter
from textwrap import TextWrapper

from labhelpers.common.i18n import plural, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.challenges import background, engine, texts
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.challenges.state import read_challenge
from labhelpers.course.toolkit.challenge import Challenge
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress


def listing() -> str:
    """Return the names of all challenges by chapter, in as few lines as the terminal allows, and how to go on."""
    width, lines = shutil.get_terminal_size().columns, [""]
    for chapter, challenges in groupby(CHALLENGES.values(), key=attrgetter("chapter")):
        entry = f"{chapter} {', '.join(challenge.name for challenge in challenges)}"
        if lines[-1] and len(lines[-1] + entry) >= width:
            lines.append("")
        lines[-1] += f"{entry}   "
    symptoms_command, start_command = command_hint("challenge 06"), command_hint("challenge noon-reboot")
    advice = tr("A chapter's symptoms: {symptoms}. Start one: {one}", symptoms=symptoms_command, one=start_command)
    return "\n".join([*map(str.rstrip, lines), advice])


def symptoms(chapter: str) -> str:
    """Return a chapter's challenges, each with an example of its symptom; empty if the chapter has none.

    Args:
        chapter: The chapter's two-digit number.
    """
    topology, width = load_topology("main"), shutil.get_terminal_size().columns
    wrapper = TextWrapper(width, initial_indent="  ", subsequent_indent="  ", break_on_hyphens=False)
    lines = []
    for challenge in CHALLENGES.values():
        if challenge.chapter == chapter:
            symptom = challenge.symptom(challenge.draw(0, topology, topology.postgres[0]))
            lines += [_heading(challenge), wrapper.fill(symptom)]
    return "\n".join(lines)


def _heading(challenge: Challenge) -> str:
    if not challenge.needs:
        return challenge.name
    return plural(
        "{name} (also needs chapter {chapters})",
        "{name} (also needs chapters {chapters})",
        len(challenge.needs),
        name=challenge.name,
        chapters=", ".join(challenge.needs),
    )


def answer(
    lab_name: str,
    open_lab: Callable[[], Lab],
    say: Callable[[str], None],
    *,
    name: str | None = None,
    seed: int | None = None,
    wait: bool = True,
    hint: bool = False,
    status: bool = False,
    give_up: bool = False,
    steps: Callable[[], AbstractContextManager[ProgressCallback]] = lambda: nullcontext(no_progress),
) -> bool:
    """Carry out the trainee's request and report the result.

    Without a name or an option, continue the challenge that is in the lab, or list all challenges if there is none.

    Args:
        open_lab: Opens that lab. It is not called for the list, which needs no lab.
        name: The challenge to begin or continue, or the number of a chapter whose challenges to describe.
        seed: The seed for the challenge's random values; None for a random seed.
        wait: If false, begin the challenge without waiting for its solution. Whoever continues it notices the
            solution.
        hint: Show the next hint.
        status: Show the state of the challenge.
        give_up: Restore the lab's state from before the challenge.
        steps: Returns a context manager that shows the progress of a long operation.

    Returns:
        False if a challenge ended without a solution, otherwise True.

    Raises:
        LabError: A function of ``engine`` failed or refused the request.
    """
    if name and (text := symptoms(f"{name:0>2}")):
        say(text)
        return True
    if name is not None:
        engine.find(name)
    elif not (hint or status or give_up) and read_challenge(LabPaths(lab_name)) is None:
        say(listing())
        return True
    lab = open_lab()
    if hint:
        say(engine.hint(lab))
    elif status:
        say(engine.status(lab))
    elif give_up:
        record = read_challenge(lab.paths)
        with steps() as progress:
            result = engine.give_up(lab, progress=progress)
        say(result.describe())
        if record and record.began_at and record.name in CHALLENGES:
            say(texts.explanation(record, lab.name))
    else:
        with steps() as progress:
            record = engine.begin_or_continue(lab, name, seed=seed, progress=progress)
        if not wait:
            say(engine.status(lab))
            return True
        say(texts.introduction(record, lab.name))
        if background.is_possible():
            if not engine.is_awaited(lab):
                background.start(lab.name)
            return True
        solution = engine.await_solution(lab, record, say)
        say(str(solution) if solution else texts.gone())
        return solution is not None
    return True
