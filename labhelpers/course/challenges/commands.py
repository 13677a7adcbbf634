"""The common part of ``workshop challenge`` and ``%challenge``: carries out what the trainee asks for."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.course.challenges import engine
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.challenges.state import read_under_way
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.provision import ProgressCallback, no_progress

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


def listing() -> str:
    """All challenges by chapter, each with an example of its symptom, and how to start one."""
    topology, width = load_topology("main"), max(map(len, CHALLENGES))
    lines = [
        f"{each.chapter}  {each.name:{width}}  {each.symptom(each.draw(0, topology, topology.postgres[0]))}"
        for each in CHALLENGES.values()
    ]
    one = command_hint(f"challenge {next(iter(CHALLENGES))}")
    return "\n".join([*lines, "", tr("Start one: {one}", one=one)])


def answer(
    lab_name: str,
    open_it: Callable[[], Lab],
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
    """Do what is asked and ``say`` the result; False if a challenge ended without a solution.

    Without ``wait``, a challenge is begun and not awaited: whoever continues it will notice the solution. The list
    needs no lab: ``open_it`` is called for everything else. ``steps`` shows long work while it lasts. Raises what
    :mod:`labhelpers.course.challenges.engine` does.
    """
    if name is not None:
        engine.find(name)
    elif not (hint or status or give_up) and read_under_way(LabPaths(lab_name)) is None:
        say(listing())
        return True
    lab = open_it()
    if hint:
        say(engine.hint(lab))
    elif status:
        say(engine.status(lab))
    elif give_up:
        with steps() as progress:
            arrival = engine.give_up(lab, progress=progress)
        say(arrival.describe())
    else:
        with steps() as progress:
            this = engine.begin_or_continue(lab, name, seed=seed, progress=progress)
        if not wait:
            say(engine.status(lab))
            return True
        solved = engine.await_solution(lab, this, say)
        say(str(solved) if solved else engine.gone())
        return solved is not None
    return True
