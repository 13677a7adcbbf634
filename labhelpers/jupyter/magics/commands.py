"""``%%on`` and ``%%host``: run the cell as a shell script on nodes or on this machine."""

from __future__ import annotations

import uuid
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from IPython.core import magic_arguments
from IPython.core.magic import cell_magic, magics_class, no_var_expand

from labhelpers.common.command_output import CommandResult
from labhelpers.common.errors import CommandFailedError, CommandSucceededError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.jupyter.magics.arguments import answers_of, duration, interpolate, nodes_of, parse
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.blocks import Block, BlocksView
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.local_shell import run_on_host
from labhelpers.jupyter.magics.prompt_answers import typed
from labhelpers.jupyter.widgets.output import Canvas, NotebookCanvas, colour_of

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

ON_TIMEOUT_SECONDS = 120.0
HOST_TIMEOUT_SECONDS = 600.0
CONCEALED = "••••••••"


def host_name() -> str:
    """This machine's name in outputs."""
    return tr("this VM")


def conceal(line: str, secrets: Sequence[str]) -> str:
    """The line with its secrets hidden, because executed notebooks are shared."""
    for secret in secrets:
        if secret:
            line = line.replace(secret, CONCEALED)
    return line


def run_on_nodes(
    lab: Lab,
    names: Sequence[str],
    script: str,
    canvas: Canvas,
    *,
    user: str | None = None,
    timeout: float = ON_TIMEOUT_SECONDS,
    answers: Sequence[str] | None = None,
    secrets: Mapping[str, str] | None = None,
    failure_expected: bool = False,
    quiet: bool = False,
) -> None:
    """Run ``script`` on the nodes side by side and show it. ``timeout`` in seconds.

    Raises :class:`CommandFailedError` after all blocks are shown (:class:`CommandSucceededError` where a failure was
    expected), and :class:`CellInterruptedError` where a person stopped it.
    """
    hidden = list((secrets or {}).values())
    blocks = [Block(name, colour_of(name, lab.topology), failure_expected=failure_expected) for name in names]
    mark = f"workshop-{uuid.uuid4().hex[:12]}"
    script = f"export WORKSHOP_RUN={mark}; {script}\n# {mark}"
    command = typed(script, answers) if answers is not None else script
    with BlocksView(canvas, blocks, quiet=quiet) as view:

        def on_line(node: str, line: str, stream: str) -> None:
            view.add(node, conceal(line, hidden), stream)

        try:
            results = lab.nodes.try_run(
                names, command, user=user, login=True, timeout=timeout, env=dict(secrets or {}), on_line=on_line
            )
        except KeyboardInterrupt:
            running = view.interrupt()
            lab.nodes.try_run(running, end_marked(mark), timeout=5)
            raise CellInterruptedError(running) from None
        for result in results:
            view.finish(result.node, result.exited, result.error, result.seconds)
    _judge(results, failure_expected)


def run_on_this_machine(
    script: str,
    canvas: Canvas,
    *,
    lab: str,
    timeout: float = HOST_TIMEOUT_SECONDS,
    answers: Sequence[str] | None = None,
    failure_expected: bool = False,
    quiet: bool = False,
) -> None:
    """The same on this machine: ``timeout`` in seconds, and the same errors."""
    name = host_name()
    command = typed(script, answers) if answers is not None else script
    block = Block(name, colour_of(name, None), failure_expected=failure_expected)
    with BlocksView(canvas, [block], quiet=quiet) as view:
        try:
            result = run_on_host(command, name=name, lab=lab, timeout=timeout, on_line=view.add)
        except KeyboardInterrupt:
            raise CellInterruptedError(view.interrupt()) from None
        view.finish(name, result.exited, result.error, result.seconds)
    _judge([result], failure_expected)


def end_marked(mark: str) -> str:
    """A script that ends all processes with ``mark``: the shell has it in its last line, its children have it in their
    environment.

    When the connection closes, the node ends the script's own processes. Those that changed their user or got their own
    terminal may run on until the timeout.
    """
    hidden = f"{mark[:-1]}[{mark[-1]}]"  # so that this script does not find itself
    return (
        f"pkill -TERM -f '{hidden}'\n"
        "for process in /proc/[0-9]*; do\n"
        f"  grep -qsz 'WORKSHOP_RUN={hidden}' $process/environ && kill -TERM ${{process#/proc/}}\n"
        "done 2>/dev/null; true"
    )


def _judge(results: Sequence[CommandResult], failure_expected: bool) -> None:
    if failure_expected:
        succeeded = [result.node for result in results if result.ok]
        if succeeded:
            raise CommandSucceededError(succeeded)
    elif any(result.failed for result in results):
        raise CommandFailedError(results)


@magics_class
class CommandMagics(WorkshopMagics):
    """The shell on nodes and on this machine."""

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument(
        "nodes",
        nargs="*",
        metavar="NODE",
        help="nodes or groups (etcd postgres backup all), leader, replicas, or $variable",
    )
    @magic_arguments.argument("--user", help="run as this user, as after a login (default: root)")
    @magic_arguments.argument(
        "--timeout",
        type=duration,
        default=ON_TIMEOUT_SECONDS,
        metavar="S",
        help="seconds that each node has (default: 120)",
    )
    @magic_arguments.argument(
        "--input", metavar="TEXT", help=r"what you would type at the prompts; \n is the return key"
    )
    @magic_arguments.argument("--expect-failure", action="store_true", help="the failure is the lesson")
    @magic_arguments.argument(
        "--secret",
        action="append",
        default=[],
        metavar="VAR=NAME",
        help="give the script a secret of the lab as $VAR; it is never shown",
    )
    @magic_arguments.argument("--quiet", action="store_true", help="show only what fails")
    @cell_magic
    def on(self, line: str, cell: str) -> None:
        """Run the cell's shell script on nodes, side by side, one block of output a node."""
        args = parse(self.on, line)
        lab = self.session.lab()
        names = nodes_of(lab, interpolate(args.nodes, self.names))
        run_on_nodes(
            lab,
            names,
            cell,
            NotebookCanvas(),
            user=args.user,
            timeout=args.timeout,
            answers=answers_of(args.input) if args.input is not None else None,
            secrets=secrets_of(args.secret, lab),
            failure_expected=args.expect_failure,
            quiet=args.quiet,
        )

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument(
        "--timeout", type=duration, default=HOST_TIMEOUT_SECONDS, metavar="S", help="seconds (default: 600)"
    )
    @magic_arguments.argument(
        "--input", metavar="TEXT", help=r"what you would type at the prompts; \n is the return key"
    )
    @magic_arguments.argument("--expect-failure", action="store_true", help="the failure is the lesson")
    @magic_arguments.argument("--quiet", action="store_true", help="show only what fails")
    @cell_magic
    def host(self, line: str, cell: str) -> None:
        """Run the cell's shell script on this machine, the VM beneath the nodes."""
        args = parse(self.host, line)
        run_on_this_machine(
            cell,
            NotebookCanvas(),
            lab=self.session.lab_name(),
            timeout=args.timeout,
            answers=answers_of(args.input) if args.input is not None else None,
            failure_expected=args.expect_failure,
            quiet=args.quiet,
        )


def secrets_of(words: Sequence[str], lab: Lab) -> dict[str, str]:
    """``VAR=NAME`` → the variables and the lab's secrets of those names. Raises :class:`UsageError`."""
    secrets = {}
    for word in words:
        variable, equals, name = word.partition("=")
        if not equals or not variable.isidentifier() or not name:
            raise UsageError(tr("--secret {word}: write VARIABLE=NAME, such as APP_PASSWORD=app.", word=word))
        secrets[variable] = lab.secret(name)
    return secrets
