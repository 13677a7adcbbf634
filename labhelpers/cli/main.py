"""The entry point of ``workshop COMMAND``: finds the command, and turns its errors into messages and exit statuses.

A command's module is imported when the command is called. ``workshop --help`` imports all of them, so they import
anything slow inside their functions.
"""

from __future__ import annotations

import atexit
import codecs
import errno
import gc
import gettext
import importlib
import io
import logging
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

import click

from labhelpers.cli.decorators import NO_REWRAP
from labhelpers.common import schemas
from labhelpers.common.errors import LabError, did_you_mean, printable
from labhelpers.common.i18n import LOCALE, language, tr
from labhelpers.common.logs import configure_logging
from labhelpers.common.paths import STATE
from labhelpers.common.suggested_commands import command_hint, program
from labhelpers.common.typography import NO_BREAK_SPACE, french
from labhelpers.course.authoring.errors import CHAPTERS

INTERRUPTED = 130
PASSTHROUGH_COMMANDS = ("ssh", "test")
"""Commands whose arguments may be another program's."""
DISK_IS_FULL = (errno.ENOSPC, errno.EDQUOT)

GROUPS = {
    tr("Start"): {"start": "start:start", "doctor": "doctor:doctor"},
    tr("Lab"): {
        "up": "lab:up",
        "stop": "lab:stop",
        "down": "lab:down",
        "status": "lab:status",
        "labs": "lab:labs",
        "sites": "sites:sites",
        "ssh": "ssh:ssh",
        "ssh-config": "ssh:ssh_config",
    },
    tr("Course"): {
        "check": "check:check",
        "challenge": "challenges:challenge",
        "case-study": "challenges:case_study",
        "shift": "shift:shift",
        "packages": "lab:packages",
        "progress": "progress:progress",
    },
    tr("Snapshots"): {"goto": "snapshots:goto", "snapshot": "snapshots:snapshot", "snapshots": "snapshots:snapshots"},
    tr("Incidents"): {"break": "incidents:break_", "heal": "incidents:heal"},
    tr("Your own cluster"): {"simulate": "simulate.command:simulate", "trial": "trial.command:trial"},
    tr("Trainers"): {
        "warmup": "lab:warmup",
        "run": "run:run",
        "class": "classroom.commands:class_",
        "book": "book:book",
        "slides": "slides:slides",
    },
    tr("Maintenance"): {"notebooks": "notebooks:notebooks", "test": "test:test"},
}
"""The commands by group, in the order of the help, each as ``module:function`` in this package."""
COMMANDS = {name: location for group in GROUPS.values() for name, location in group.items()}

logger = logging.getLogger(__name__)


def load_command(name: str) -> click.Command:
    """Import a command.

    Args:
        name: A key of ``COMMANDS``.
    """
    module, function = COMMANDS[name].split(":")
    return getattr(importlib.import_module(f"labhelpers.cli.{module}"), function)


class LazyGroup(click.Group):
    """The group of all commands. A command is imported at its first use."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the commands' names in the order of the help."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the imported command with that name; None if there is none."""
        return load_command(cmd_name) if cmd_name in COMMANDS else None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands, with a section for each group."""
        width = max(map(len, COMMANDS))
        for title, names in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(f"{name:{width}}", load_command(name).short_help or "") for name in names])

    def resolve_command(self, ctx: click.Context, args: list[str]) -> Any:
        """Return the command as click does, but suggest a similar name for an unknown one."""
        if args and self.get_command(ctx, args[0]) is None and not args[0].startswith("-"):
            names = ", ".join(COMMANDS)
            message = tr("There is no command {name!r}. The commands are: {listed}.", name=args[0], listed=names)
            ctx.fail(message + did_you_mean(args[0], COMMANDS))
        return super().resolve_command(ctx, args)


class Formatter(click.HelpFormatter):
    """A help formatter that follows French typography: a space before a colon, and no line break at that space."""

    def write_heading(self, heading: str) -> None:
        """Write a heading, in French with a no-break space before its colon."""
        super().write_heading(f"{heading}{NO_BREAK_SPACE}" if language() == "fr" else heading)

    def write_text(self, text: str) -> None:
        """Write a paragraph, in French with no-break spaces."""
        super().write_text(_with_no_break_spaces(text))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        """Write a definition list, in French with no-break spaces."""
        super().write_dl([(name, _with_no_break_spaces(text)) for name, text in rows], col_max, col_spacing)


def _with_no_break_spaces(text: str) -> str:
    return french(text) if language() == "fr" else text


click.Context.formatter_class = Formatter


def _introduction() -> str:
    subject = tr("A course on PostgreSQL high availability, on a real cluster.")
    start = tr("Start here")
    own_help = tr("Each command has its own help")
    completion = tr("Completion in bash")
    short_path = tr("Only two hours? {program} goto 05, then chapters 05, 07 and 11", program=program())
    colon = tr(":")
    return (
        f"{subject}\n\n{NO_REWRAP}{start}{colon} {program()} start\n{short_path}\n"
        f"{own_help}{colon} {program()} goto --help\n"
        f'{completion}{colon} eval "$(_WORKSHOP_COMPLETE=bash_source {program()})"'
    )


@click.version_option(package_name="patroni-workshop", message="workshop %(version)s", help=tr("Print the version."))
@click.command(cls=LazyGroup, help=_introduction(), context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--debug", is_flag=True, help=tr("Print the log on stderr, with the traceback of an error."))
@click.pass_context
def workshop(ctx: click.Context, debug: bool) -> None:
    configure_logging(debug=debug)
    logger.info("workshop %s", ctx.invoked_subcommand)
    if chapters := os.environ.get(CHAPTERS):  # kernels and background processes start in other directories
        os.environ[CHAPTERS] = str(Path(chapters).expanduser().absolute())
    if ctx.invoked_subcommand not in ("doctor", "simulate"):  # the others may pass the proxy on to another program
        from labhelpers.lifecycle.proxy import check_environment, inherit_from_sudo

        inherit_from_sudo()
        check_environment()


def main(argv: list[str] | None = None) -> None:
    """Run the command line, and exit.

    The exit status is 0 for success, 1 for a failure, 2 for wrong usage and 130 after an interruption.

    Args:
        argv: The arguments without the program's name; None for those of this process.
    """
    # Most commands are mainly imports, which leave no garbage: collecting it would take a sixth of their time.
    gc.set_threshold(100_000)
    atexit.register(gc.freeze)
    configure_output_encoding()
    translate_click()
    arguments = sys.argv[1:] if argv is None else argv
    sys.exit(run_guarded(lambda: _invoke(arguments), as_json=wants_document(arguments)))


def _invoke(arguments: list[str]) -> Any:
    try:
        try:
            return workshop.main(args=arguments, prog_name="workshop", standalone_mode=False)
        except click.Abort as abort:  # click raises it for Ctrl-C, but also for any EOFError
            raise abort.__context__ or abort from None
    except click.ClickException:
        raise  # not logged: a usage error quotes the arguments
    except Exception:
        logger.info("the command failed", exc_info=True)
        raise


def configure_output_encoding() -> None:
    """Configure stdout and stderr so that printing never raises ``UnicodeEncodeError``.

    A character that the terminal's locale lacks is written as ``?``. If the locale is ASCII only, UTF-8 is written.
    """
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            ascii_only = codecs.lookup(stream.encoding).name == "ascii"
            stream.reconfigure(encoding="utf-8" if ascii_only else stream.encoding, errors="replace")


def translate_click() -> None:
    """Translate click's own messages: gettext looks at ``LANGUAGE`` first."""
    if language() == "fr":
        os.environ["LANGUAGE"] = "fr"
        gettext.textdomain("click")
        gettext.bindtextdomain("click", LOCALE)


def _not_permitted(error: PermissionError) -> str:
    if error.filename is None:  # not about a file: a signal to another user's process, say
        return str(error.strerror or error)
    if not str(error.filename).startswith(f"{STATE}/"):
        return f"{error.filename}: {error.strerror}"
    return tr(
        "{file} is not yours: another user created this lab, or its set-up did not finish. Make it yours: {up}",
        file=error.filename,
        up=command_hint("up", _lab_of(Path(error.filename))),
    )


def _lab_of(path: Path) -> str | None:
    """Return the lab to which a file in the workshop's directory belongs, or None if all labs share the file."""
    parts = path.relative_to(STATE).parts
    return parts[1] if len(parts) > 1 and parts[0] in ("labs", "locks") else None


def wants_document(arguments: Sequence[str]) -> bool:
    """Return whether a command line asks for JSON output, even if the command line is invalid.

    Args:
        arguments: The arguments without the program's name.

    Returns:
        True if they include ``--json``, unless the command passes its arguments on to another program.
    """
    words = [word for word in arguments if word != "--debug"]
    return "--json" in words and words[0] not in PASSTHROUGH_COMMANDS


def run_guarded(call: Callable[[], Any], *, as_json: bool = False) -> int:
    """Call a function, and turn the errors that a user can cause into a message and an exit status.

    Args:
        as_json: Print an error as a JSON document on stdout, instead of a sentence on stderr.

    Returns:
        The exit status: that of the error, else the function's result if it is an integer, else 0.
    """
    try:
        result = call()
        return result if isinstance(result, int) else 0
    except click.ClickException as error:
        if not as_json:
            buffer = io.StringIO()
            error.show(file=buffer)
            click.echo(printable(buffer.getvalue()), err=True, nl=False)
            return error.exit_code
        message, exit_status = error.format_message(), error.exit_code
    except LabError as error:
        message, exit_status = str(error), error.exit_code
    except PermissionError as error:
        message, exit_status = _not_permitted(error), 1
    except OSError as error:
        if error.filename is None and error.errno not in DISK_IS_FULL:
            raise  # not about a file: a bug of ours
        file = error.filename or tr("A file")
        message, exit_status = tr("{file} can't be read or written: {reason}.", file=file, reason=error.strerror), 1
    except KeyboardInterrupt:
        click.echo(err=True)  # ends the line with the terminal's ^C
        message = tr("interrupted. Run the same command again: it finishes or undoes what is half done.")
        exit_status = INTERRUPTED
    message = printable(message)  # a file's name may be anything
    if as_json:
        schemas.print_document(schemas.ErrorJson(error=message))
    else:
        click.echo(f"workshop: {message}", err=True)
    return exit_status
