"""The command line: ``workshop COMMAND``. The file ``./workshop`` creates the environment and then runs this in it.

A command's module is imported when the command is called. ``workshop --help`` imports all of them, so they import
anything slow inside their functions.
"""

from __future__ import annotations

import codecs
import errno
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

from labhelpers.cli.help_format import NO_REWRAP, summary
from labhelpers.cli.options import ALIASES
from labhelpers.common import json_output
from labhelpers.common.command_hints import command_hint, program
from labhelpers.common.errors import LabError, did_you_mean, printable
from labhelpers.common.i18n import LOCALE, language, tr
from labhelpers.common.logs import configure_logging
from labhelpers.common.paths import STATE
from labhelpers.common.typography import NO_BREAK_SPACE, french

INTERRUPTED = 130
PASSING_ON = ("ssh", "test")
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
        "ssh": "ssh:ssh",
        "ssh-config": "ssh:ssh_config",
    },
    tr("Course"): {
        "check": "check:check",
        "challenge": "challenge:challenge",
        "case-study": "challenge:case_study",
        "shift": "shift:shift",
        "packages": "lab:packages",
        "progress": "progress:progress",
    },
    tr("Snapshots"): {"goto": "snapshots:goto", "snapshot": "snapshots:snapshot", "snapshots": "snapshots:snapshots"},
    tr("Incidents"): {"break": "incident:break_", "heal": "incident:heal"},
    tr("Your own cluster"): {"simulate": "simulate:simulate"},
    tr("Trainers"): {
        "warmup": "lab:warmup",
        "run": "run:run",
        "class": "classroom:class_",
        "book": "book:book",
        "slides": "slides:slides",
    },
    tr("Maintenance"): {"notebooks": "notebooks:notebooks", "test": "testing:test"},
}
"""The commands by group, in the order of the help, each as ``module:function`` in this package."""
COMMANDS = {name: location for group in GROUPS.values() for name, location in group.items()}

logger = logging.getLogger(__name__)


def load_command(name: str) -> click.Command:
    """Import the command of that name, which is a key of :data:`COMMANDS`."""
    module, function = COMMANDS[name].split(":")
    return getattr(importlib.import_module(f"labhelpers.cli.{module}"), function)


class LazyGroup(click.Group):
    """The group of all commands. A command is imported at its first use."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        name = ALIASES.get(cmd_name, cmd_name)
        return load_command(name) if name in COMMANDS else None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, COMMANDS))
        for title, names in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(f"{name:{width}}", summary(load_command(name))) for name in names])

    def resolve_command(self, ctx: click.Context, args: list[str]) -> Any:
        if args and self.get_command(ctx, args[0]) is None and not args[0].startswith("-"):
            listed = ", ".join(COMMANDS)
            ctx.fail(
                tr("There is no command {name!r}. The commands are: {listed}.", name=args[0], listed=listed)
                + did_you_mean(args[0], COMMANDS)
            )
        return super().resolve_command(ctx, args)


class Formatter(click.HelpFormatter):
    """Formats the help for French, which has a space before a colon; no line begins with a colon."""

    def write_heading(self, heading: str) -> None:
        super().write_heading(f"{heading}{NO_BREAK_SPACE}" if language() == "fr" else heading)

    def write_text(self, text: str) -> None:
        super().write_text(_whole(text))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        super().write_dl([(name, _whole(text)) for name, text in rows], col_max, col_spacing)


def _whole(text: str) -> str:
    return french(text) if language() == "fr" else text


click.Context.formatter_class = Formatter


def _introduction() -> str:
    subject = tr("A course on PostgreSQL high availability, on a real cluster.")
    start, own_help, completion = tr("Start here"), tr("Each command has its own help"), tr("Completion in bash")
    short_path = tr("Only two hours? {program} goto 05, then chapters 05, 07 and 11", program=program())
    colon = tr(":")
    return (
        f"{subject}\n\n{NO_REWRAP}{start}{colon} {program()} start\n{short_path}\n"
        f"{own_help}{colon} {program()} goto --help\n"
        f'{completion}{colon} eval "$(_WORKSHOP_COMPLETE=bash_source {program()})"'
    )


@click.version_option(
    package_name="patroni-workshop",
    message="workshop %(version)s",
    help=tr("Print the version."),
)
@click.command(cls=LazyGroup, help=_introduction(), context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--debug", is_flag=True, help=tr("Print the log on stderr, with the traceback of an error."))
@click.pass_context
def workshop(ctx: click.Context, debug: bool) -> None:
    configure_logging(debug=debug)
    logger.info("workshop %s", ctx.invoked_subcommand)


def main(argv: list[str] | None = None) -> None:
    """Run the command line; exit status 0 done, 1 it failed, 2 wrong usage, 130 interrupted."""
    speak_in_any_locale()
    let_click_speak_french()
    arguments = sys.argv[1:] if argv is None else argv
    sys.exit(run_guarded(lambda: _command(arguments), as_json=wants_document(arguments)))


def _command(arguments: list[str]) -> Any:
    try:
        return workshop.main(args=arguments, prog_name="workshop", standalone_mode=False)
    except click.ClickException:
        raise  # not logged: a usage error quotes the arguments
    except Exception:
        logger.info("the command failed", exc_info=True)
        raise


def speak_in_any_locale() -> None:
    """Write characters that the terminal's locale lacks as ``?``, so that a command never fails with
    ``UnicodeEncodeError``. If the locale is ASCII only, write UTF-8."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            ascii_only = codecs.lookup(stream.encoding).name == "ascii"
            stream.reconfigure(encoding="utf-8" if ascii_only else stream.encoding, errors="replace")


def let_click_speak_french() -> None:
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
    up = command_hint("up", _lab_of(Path(error.filename)))
    return tr(
        "{file} is not yours: another user created this lab, or its set-up did not finish. Make it yours: {up}",
        file=error.filename,
        up=up,
    )


def _lab_of(path: Path) -> str | None:
    """The lab to which a file of the workshop's directory belongs; None: it belongs to all."""
    parts = path.relative_to(STATE).parts
    return parts[1] if len(parts) > 1 and parts[0] in ("labs", "locks") else None


def wants_document(arguments: Sequence[str]) -> bool:
    """Whether a command line asks for JSON, even if it is wrong. Some commands pass their arguments on to another."""
    words = [word for word in arguments if word != "--debug"]
    return "--json" in words and words[0] not in PASSING_ON


def run_guarded(call: Callable[[], Any], *, as_json: bool = False) -> int:
    """Call the function, and turn errors that a person can cause into one sentence and an exit status. The sentence is
    on stderr, or in a document on stdout."""
    try:
        answer = call()
    except click.ClickException as error:
        if as_json:
            _complain(error.format_message(), as_json=True)
        else:
            shown = io.StringIO()
            error.show(file=shown)
            click.echo(printable(shown.getvalue()), err=True, nl=False)
        return error.exit_code
    except LabError as error:
        _complain(str(error), as_json=as_json)
        return error.exit_code
    except PermissionError as error:
        _complain(_not_permitted(error), as_json=as_json)
        return 1
    except OSError as error:
        if error.filename is None and error.errno not in DISK_IS_FULL:
            raise  # not about a file: a bug of ours
        file = error.filename or tr("A file")
        _complain(tr("{file} can't be read or written: {reason}.", file=file, reason=error.strerror), as_json=as_json)
        return 1
    except (KeyboardInterrupt, click.Abort):
        click.echo(err=True)  # ends the line with the terminal's ^C
        sentence = tr("interrupted. Run the same command again: it finishes or undoes what is half done.")
        _complain(sentence, as_json=as_json)
        return INTERRUPTED
    return answer if isinstance(answer, int) else 0


def _complain(sentence: str, *, as_json: bool) -> None:
    sentence = printable(sentence)  # a file's name may be anything
    if as_json:
        json_output.print_document(json_output.ErrorJson(error=sentence))
    else:
        click.echo(f"workshop: {sentence}", err=True)
