"""``%%wait``: repeats a shell command until it succeeds.

The loop runs in one shell on each node, so an attempt costs no SSH session, and a variable keeps its value from one
attempt to the next.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from IPython.core.magic import cell_magic, magics_class
from IPython.core.magic_arguments import argument
from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import CommandFailedError, LabError, UsageError
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.waiting import extended
from labhelpers.jupyter.magics.arguments import HOST, duration, interpolate, nodes_of, parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.interruption import run_interruptibly
from labhelpers.jupyter.magics.shell.host import run_on_host
from labhelpers.jupyter.magics.shell.magic import QUIET, SECRET, USER, conceal, host_name, secrets_of
from labhelpers.jupyter.magics.shell.output import Block
from labhelpers.jupyter.widgets.display import Canvas, NotebookCanvas, colour_of

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LAST_ATTEMPT_SECONDS = 20
"""The time beyond the limit in which the last attempt may end."""

# Only the last attempt's output is printed. The pause grows from 0.1 s to 0.5 s: most waits are short, and a long one
# should cause little load.
_LOOP = """\
attempt_output=$(mktemp) || exit
trap 'cat "$attempt_output"; rm "$attempt_output"' EXIT
until {{
{condition}
}} >"$attempt_output" 2>&1; do
    attempt_status=$?
    [ $SECONDS -lt {limit} ] || exit $attempt_status
    sleep 0.$((SECONDS < 4 ? SECONDS + 1 : 5))
done
"""


def wait(
    lab: Lab,
    names: Sequence[str],
    condition: str,
    canvas: Canvas,
    *,
    timeout: float,
    advice: str = "",
    user: str | None = None,
    secrets: Mapping[str, str] | None = None,
    quiet: bool = False,
) -> None:
    """Repeat a shell command until it has succeeded on each node, and show what its last attempt printed.

    Args:
        names: The names of the nodes, or only ``host`` for this machine.
        timeout: Seconds, which are extended on a slow machine.
        advice: A sentence that ends the message of a timeout.
        secrets: Environment variables whose values are hidden in the output.
        quiet: Show only the nodes on which the wait failed.

    Raises:
        UsageError: ``user`` or ``secrets`` is given for ``host``.
        LabError: The command still fails after the timeout.
        CommandFailedError: The wait ended early, for example because its node is stopped.
        CellInterruptedError: A person stopped the cell.
    """
    limit_seconds = math.ceil(extended(timeout))
    script = _LOOP.format(condition=condition, limit=limit_seconds)
    script_seconds = timeout + LAST_ATTEMPT_SECONDS
    variables = dict(secrets or {})
    if list(names) == [HOST]:
        if user or variables:
            raise UsageError(tr("--user and --secret work only on nodes. Leave them out, or name a node."))
        try:
            results = [run_on_host(script, name=host_name(), lab=lab.topology.lab, timeout=script_seconds)]
        except KeyboardInterrupt:
            raise CellInterruptedError([host_name()]) from None
    else:
        results = run_interruptibly(lab, names, script, user=user, login=True, timeout=script_seconds, env=variables)
    shown = [result for result in results if result.failed or (result.stdout and not quiet)]
    if blocks := [_block(lab, result, list(variables.values())) for result in shown]:
        width = max(len(block.name) for block in blocks)
        canvas.draw(
            Markup().join(block.as_html() for block in blocks), "\n".join(block.as_text(width) for block in blocks)
        )
    failures = [result for result in results if result.failed]
    if any(result.seconds < limit_seconds - 1 for result in failures):  # bash counts whole seconds
        raise CommandFailedError(results)
    if failures:
        waited = max(limit_seconds, *(math.floor(result.seconds) for result in failures))
        raise _timeout_error([result.node for result in failures], condition, waited, advice)


def _block(lab: Lab, result: CommandResult, secrets: Sequence[str]) -> Block:
    block = Block(result.node, colour_of(result.node, lab.topology))
    for line in (result.stdout + result.stderr).splitlines():
        block.add(conceal(line, secrets))
    block.finish(result.exited, result.error, 0.0)  # a wait's duration would read as a measurement
    return block


def _timeout_error(nodes: Sequence[str], condition: str, seconds: float, advice: str) -> LabError:
    summary = tr("Gave up waiting after {took} ({nodes}).", took=in_seconds(seconds, 0), nodes=", ".join(nodes))
    brief = f"{summary} {advice}".strip()
    command = " ".join(condition.split())
    error = LabError(f"{brief} " + tr("This command still fails: {command}", command=command))
    if not in_batch():  # a batch's report quotes the error without the cell
        error.brief = brief
    return error


@magics_class
class WaitMagics(WorkshopMagics):
    """The magic ``%%wait``."""

    @with_arguments
    @argument("nodes", nargs="*", metavar="NODE", help="as for %%%%on, or host for this machine")
    @USER
    @argument(
        "--timeout",
        type=duration,
        default=60.0,
        metavar="S",
        help="seconds after which it stops trying (default: 60); "
        f"an attempt that hangs is ended {LAST_ATTEMPT_SECONDS} s later, and its output is lost",
    )
    @argument("--advice", default="", metavar="TEXT", help="what to tell the reader if the time runs out")
    @SECRET
    @QUIET
    @cell_magic
    def wait(self, line: str, cell: str) -> None:
        """Repeat the cell's shell command on nodes until it succeeds, and show what it printed last.

        Only the exit status of the last command counts, even with set -e: join conditions with &&.
        On host, --user and --secret are refused.
        """
        args = parse(self.wait, line)
        lab = self.session.lab()
        names = [HOST] if args.nodes == [HOST] else nodes_of(lab, interpolate(args.nodes, self.names))
        options = {"timeout": args.timeout, "advice": args.advice, "user": args.user, "quiet": args.quiet}
        wait(lab, names, cell, NotebookCanvas(), secrets=secrets_of(args.secret, lab), **options)
