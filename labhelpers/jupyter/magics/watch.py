"""``%watch``: repeats a command and updates its output in place, until a condition holds or the time is up."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any

from IPython.core.magic import line_magic, magics_class
from IPython.core.magic_arguments import argument

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.waiting import extended
from labhelpers.jupyter.flow import current_step
from labhelpers.jupyter.magics.arguments import (
    HOST,
    duration,
    interpolate,
    nodes_of,
    parse,
    split_command,
    with_arguments,
)
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.shell.host import run_on_host
from labhelpers.jupyter.magics.shell.magic import host_name
from labhelpers.jupyter.magics.shell.output import Block, note, wrapped
from labhelpers.jupyter.magics.watch_conditions import (
    Condition,
    describe_awaited,
    find_obstacle,
    observe,
    parse_conditions,
)
from labhelpers.jupyter.widgets.display import WARN, Canvas, NotebookCanvas, colour_of

COMMAND_TIMEOUT_SECONDS = 15.0
"""The time limit for one run of the command. A node that does not answer is shown as such, and the watch continues."""
OBSTACLE_SECONDS = 10.0
"""How long a condition must look impossible before the watch gives up. A rebooting node is off for less than this."""


def watch(
    lab: Any,
    node: str,
    command: str,
    canvas: Canvas,
    *,
    user: str | None = None,
    until: str | None = None,
    timeout: float = 60.0,
    every: float = 1.0,
    must_succeed: bool = False,
) -> None:
    """Run a command repeatedly and show its latest output, until a condition holds or the time is up.

    A command that takes longer than half of ``every`` is repeated less often, after a pause as long as its run.

    Only the last output stays: the time that the watch took could be mistaken for a measurement.

    In a batch nobody sees what the last output replaces, so the command runs only for that one.

    Args:
        node: The node that runs the command, or ``host_name()`` for this machine.
        user: The user who runs the command on a node; root by default.
        until: The condition, as for ``--until``. Without one, the watch ends after ``timeout``.
        timeout: Seconds to watch at most. With a condition, it is extended on a slow machine.
        every: Seconds between the starts of two runs.
        must_succeed: Without a condition, the last run must have the exit status 0, and not just any.

    Raises:
        LabError: The condition did not hold in time, or cannot come true. The message has the cause, or else the last
            state of the cluster. Without a condition: the last run gave no result.
        CellInterruptedError: A person stopped the cell.
        UsageError: ``until`` is not a condition.
    """
    conditions = parse_conditions(until, lab.topology.postgres) if until else []
    goal = _goal_of(conditions)
    limit_seconds = extended(timeout) if until else timeout
    only_last_run = "failed" not in str(until) and in_batch()
    started_at, started_on_clock = time.monotonic(), time.time()
    possible_at = started_at
    block = Block(node, colour_of(node, lab.topology))
    try:
        while True:
            frame_started_at = time.monotonic()
            if not only_last_run:
                block = _frame(lab, node, command, user)
            failed = block.failed
            block.failure_expected = failed and until is not None and "failed" in until
            _draw(canvas, command, block, _progress(time.monotonic() - started_at, limit_seconds, goal))
            observation = observe(lab, command_failed=failed) if conditions else None
            unmet = [condition for condition in conditions if observation and not condition.holds(observation)]
            elapsed = time.monotonic() - started_at
            if conditions and not unmet:
                if not block.failure_expected:  # the shown output is older than the condition: show what made it true
                    block = _frame(lab, node, command, user)
                _draw(canvas, command, block)
                return
            obstacle = observation and find_obstacle(unmet, observation, started_on_clock)
            if not obstacle:
                possible_at = time.monotonic()
            if elapsed >= limit_seconds or time.monotonic() - possible_at >= extended(OBSTACLE_SECONDS):
                if only_last_run:
                    block = _frame(lab, node, command, user)
                if observation is None:
                    _draw(canvas, command, block)
                    if block.exited is None or (must_succeed and block.failed):
                        raise LabError(tr("The command's last run gave no result."))
                    return
                missing = _goal_of(unmet)
                message = tr("Gave up after {took} of waiting until {goal}.", took=in_seconds(elapsed, 0), goal=missing)
                _draw(canvas, command, block, f"✗ {message}", WARN)
                raise LabError(f"{message} {obstacle or describe_awaited(unmet, observation)}")
            frame_seconds = time.monotonic() - frame_started_at
            # The refresh interval, not a wait. A slow command pauses as long as it ran, so that watching causes little
            # load.
            time.sleep(max(every - frame_seconds, frame_seconds))
    except KeyboardInterrupt:
        block.state = "interrupted"
        _draw(canvas, command, block, tr("stopped by you"), WARN)
        raise CellInterruptedError([node]) from None


def _goal_of(conditions: Sequence[Condition]) -> str:
    return ", ".join(condition.description for condition in conditions)


def _frame(lab: Any, node: str, command: str, user: str | None) -> Block:
    block = Block(node, colour_of(node, lab.topology))
    if node == host_name():
        result: Any = run_on_host(command, name=node, lab=lab.topology.lab, timeout=COMMAND_TIMEOUT_SECONDS)
    else:
        (result,) = lab.nodes.try_run([node], command, user=user, login=True, timeout=COMMAND_TIMEOUT_SECONDS)
    for line in result.stdout.splitlines():
        block.add(line)
    for line in result.stderr.splitlines():
        block.add(line, stderr=True)
    block.finish(result.exited, result.error, 0.0)
    return block


def _progress(elapsed: float, limit_seconds: float, goal: str) -> str:
    elapsed_text, bound = in_seconds(elapsed, 0), in_seconds(limit_seconds, 0)
    if goal:
        return tr("waiting until {goal}: {elapsed} of {bound} at most", goal=goal, elapsed=elapsed_text, bound=bound)
    return tr("watching, {elapsed} of {bound} at most", elapsed=elapsed_text, bound=bound)


def _draw(canvas: Canvas, command: str, block: Block, text: str = "", colour: str | None = None) -> None:
    # The cell is usually hidden, so its command is a part of the output.
    html = wrapped(f"$ {command}") + block.as_html()
    plain = f"$ {command}\n{block.as_text(len(block.name))}"
    if text:
        html += note(text, colour or block.colour)
        plain += f"\n{text}"
    canvas.draw(html, plain)


@magics_class
class WatchMagics(WorkshopMagics):
    """The magic ``%watch``."""

    @with_arguments
    @argument("node", metavar="NODE", help="the node that runs the command, or host for this machine")
    @argument("--user", help="run as this user (default: root)")
    @argument(
        "--until",
        metavar="CONDITION",
        help="leader, leader=NODE, leader!=NODE, healthy, "
        "streaming=N, no-leader, member-gone=NODE, failed; several with commas",
    )
    @argument("--timeout", type=duration, metavar="S", help="seconds at most (default: 60; without --until 10)")
    @argument("--every", type=duration, default=1.0, metavar="S", help="seconds between two runs (default: 1)")
    @line_magic
    def watch(self, line: str) -> None:
        """Show a command's output in place, each second, until a condition holds.

        %watch NODE [options] -- COMMAND
        """
        options, command = split_command(line)
        args = parse(self.watch, options)
        lab = self.session.lab()
        node = host_name() if args.node == HOST else nodes_of(lab, interpolate([args.node], self.names))[0]
        timeout = args.timeout if args.timeout is not None else (60.0 if args.until else 10.0)
        settings = {"user": args.user, "until": args.until, "timeout": timeout, "every": args.every}
        # The text below a step describes its output.
        watch(lab, node, command, NotebookCanvas(), must_succeed=current_step(self.shell) is not None, **settings)
