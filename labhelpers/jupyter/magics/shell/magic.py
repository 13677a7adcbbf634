"""``%%on`` and ``%%host``: run the cell as a shell script on nodes or on this machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from IPython.core.magic import cell_magic, magics_class
from IPython.core.magic_arguments import argument

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import CommandFailedError, CommandSucceededError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.course.authoring.placeholder import is_untouched
from labhelpers.jupyter.magics.advice import host_advice, output_advice
from labhelpers.jupyter.magics.arguments import answers_of, duration, interpolate, nodes_of, parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.interruption import run_interruptibly
from labhelpers.jupyter.magics.shell.host import run_on_host
from labhelpers.jupyter.magics.shell.output import Block, BlocksView
from labhelpers.jupyter.magics.shell.prompts import typed
from labhelpers.jupyter.widgets.display import WARN, Canvas, NotebookCanvas, card, colour_of

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

ON_TIMEOUT_SECONDS = 120.0
HOST_TIMEOUT_SECONDS = 600.0
CONCEALED = "••••••••"
INPUT = argument(
    "--input", type=answers_of, metavar="TEXT", help=r"what you would type at the prompts; \n is the return key"
)
USER = argument("--user", help="run as this user, as after a login (default: root)")
SECRET = argument(
    "--secret",
    action="append",
    default=[],
    metavar="VAR=NAME",
    help="give the script a secret of the lab as $VAR; it is never shown",
)
EXPECT_FAILURE = argument("--expect-failure", action="store_true", help="the failure is the lesson")
QUIET = argument("--quiet", action="store_true", help="show only what fails")


def host_name() -> str:
    """Return this machine's name in outputs."""
    return tr("host")


def conceal(line: str, secrets: Sequence[str]) -> str:
    """Hide the secrets in a line of output, because executed notebooks are shared."""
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
    """Run a script on several nodes in parallel, and show one block of output for each.

    Args:
        user: The user who runs the script, as after a login; root by default.
        timeout: Seconds that each node has.
        answers: Lines to type at the script's prompts. With them, the script gets a terminal.
        secrets: Environment variables whose values are hidden in the output.
        failure_expected: The script must fail on every node.
        quiet: Reduce the nodes that succeed to one line.

    Raises:
        CommandFailedError: The script failed on a node. Raised after all blocks are shown.
        UsageError: The script failed because it was run as the wrong user, or because it needs a terminal.
        CommandSucceededError: The script succeeded on a node although a failure was expected.
        CellInterruptedError: A person stopped the cell.
    """
    secret_values = list((secrets or {}).values())
    blocks = [Block(name, colour_of(name, lab.topology), failure_expected=failure_expected) for name in names]
    command = typed(script, answers) if answers is not None else script
    with BlocksView(canvas, blocks, quiet=quiet) as view:

        def on_line(node: str, line: str, stream: str) -> None:
            view.add(node, conceal(line, secret_values), stream)

        try:
            results = run_interruptibly(
                lab, names, command, user=user, login=True, timeout=timeout, env=dict(secrets or {}), on_line=on_line
            )
        except CellInterruptedError:
            view.interrupt()
            raise
        for result in results:
            view.finish(result.node, result.exited, result.error, result.seconds)
    has_answers = answers is not None
    advice = (
        None
        if failure_expected
        else output_advice(results, user=user, has_answers=has_answers, timeout=timeout, etcd=lab.topology.etcd)
    )
    if advice and any(result.failed for result in results):
        raise UsageError(advice)
    if advice:  # patronictl exits with 0 when it has no configuration
        NotebookCanvas().draw(card(advice, WARN), advice)
    _raise_on_unexpected_result(results, failure_expected)


def _raise_on_unexpected_result(results: Sequence[CommandResult], failure_expected: bool) -> None:
    if failure_expected:
        if succeeded := [result.node for result in results if result.ok]:
            raise CommandSucceededError(succeeded)
    elif any(result.failed for result in results):
        error = CommandFailedError(results)
        if not in_batch():  # a batch's report quotes the error without the output above it
            error.brief = tr("The command failed on {nodes}.", nodes=", ".join(result.node for result in error.failed))
        raise error


@magics_class
class CommandMagics(WorkshopMagics):
    """The magics ``%%on`` and ``%%host``."""

    @with_arguments
    @argument(
        "nodes",
        nargs="*",
        metavar="NODE",
        help="nodes or groups (etcd postgres backup all), leader, replicas, or $variable",
    )
    @USER
    @argument(
        "--timeout",
        type=duration,
        default=ON_TIMEOUT_SECONDS,
        metavar="S",
        help="seconds that each node has (default: 120)",
    )
    @INPUT
    @EXPECT_FAILURE
    @SECRET
    @QUIET
    @cell_magic
    def on(self, line: str, cell: str) -> None:
        """Run the cell's shell script on nodes, side by side, one block of output a node."""
        args = parse(self.on, line)
        if is_untouched(cell):
            return
        lab = self.session.lab()
        names = nodes_of(lab, interpolate(args.nodes, self.names))
        options = {"user": args.user, "timeout": args.timeout, "answers": args.input, "quiet": args.quiet}
        secrets = secrets_of(args.secret, lab)
        run_on_nodes(
            lab, names, cell, NotebookCanvas(), secrets=secrets, failure_expected=args.expect_failure, **options
        )

    @with_arguments
    @argument("--timeout", type=duration, default=HOST_TIMEOUT_SECONDS, metavar="S", help="seconds (default: 600)")
    @INPUT
    @EXPECT_FAILURE
    @QUIET
    @cell_magic
    def host(self, line: str, cell: str) -> None:
        """Run the cell's shell script on this machine, the VM beneath the nodes."""
        args = parse(self.host, line)
        if is_untouched(cell):
            return
        name, lab = host_name(), self.session.lab_name()
        command = cell if args.input is None else typed(cell, args.input)
        block = Block(name, colour_of(name, None), failure_expected=args.expect_failure)
        with BlocksView(NotebookCanvas(), [block], quiet=args.quiet) as view:
            try:
                result = run_on_host(command, name=name, lab=lab, timeout=args.timeout, on_line=view.add)
            except KeyboardInterrupt:
                view.interrupt()
                raise CellInterruptedError([tr("the host")]) from None
            view.finish(name, result.exited, result.error, result.seconds)
        if not args.expect_failure and (advice := host_advice(result)):
            raise UsageError(advice)
        _raise_on_unexpected_result([replace(result, node=tr("the host"))], args.expect_failure)


def secrets_of(words: Sequence[str], lab: Lab) -> dict[str, str]:
    """Resolve the values of ``--secret``.

    Args:
        words: The values, each of the form ``VAR=NAME``.

    Returns:
        The secrets, by the name of their environment variable.

    Raises:
        UsageError: A value does not have that form.
    """
    secrets = {}
    for word in words:
        variable, equals, name = word.partition("=")
        if not equals or not variable.isidentifier() or not name:
            raise UsageError(tr("--secret {word}: write VARIABLE=NAME, such as APP_PASSWORD=app.", word=word))
        secrets[variable] = lab.secret(name)
    return secrets
