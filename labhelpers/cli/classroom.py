"""``workshop class``: a trainer's commands for many machines at once."""

from __future__ import annotations

import datetime
import secrets
import sys
import time
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli import class_run, class_transfer
from labhelpers.cli.class_options import (
    class_option,
    host_steps,
    hosts_argument,
    print_answers,
    print_problems,
)
from labhelpers.cli.help_texts import CLASS_COMMANDS
from labhelpers.cli.printing import print_table, steps
from labhelpers.cli.shift import shift_options
from labhelpers.common.i18n import duration, megabytes, tr

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.inventory import Classroom
    from labhelpers.trainer.classroom.status import HostStatus

WATCH_SECONDS = 10


class ClassGroup(click.Group):
    """Its commands have their help in ``labhelpers/cli/help_texts.py``, as all others."""

    def add_command(self, cmd: click.Command, name: str | None = None) -> None:
        known = name or str(cmd.name)
        cmd.help = CLASS_COMMANDS[known].help
        cmd.short_help = CLASS_COMMANDS[known].summary
        super().add_command(cmd, name)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(CLASS_COMMANDS)


@click.group(cls=ClassGroup)
def class_() -> None:
    pass


@class_.command()
@class_option
@hosts_argument(required=False)
def check(classroom: Classroom, seats: list[str]) -> int:
    from labhelpers.trainer.classroom.ansible import play
    from labhelpers.trainer.classroom.bundle import course_commit
    from labhelpers.trainer.classroom.preflight import course_text, facts, unfit

    answers = play(classroom, "check.yml", only=seats)
    found = {name: said for name, answer in answers.items() if answer.ok and (said := facts(answer))}
    commit = course_commit()
    rows = [
        (name, f"{of.system} {of.release}", megabytes(of.disk_mb * 10**6), megabytes(of.memory_mb * 10**6),
         tr("yes") if of.sudo else tr("no"), f"{of.clock_seconds:+d} s", course_text(of, commit))
        for name, of in found.items()
    ]  # fmt: skip
    if rows:
        headings = (tr("Machine"), tr("System"), tr("Disk free"), tr("Memory free"), "sudo", tr("Clock"), tr("Course"))
        print_table(headings, rows, right=(2, 3, 5))
    return print_problems(unfit(answers))


@class_.command()
@class_option
@hosts_argument(required=False)
def setup(classroom: Classroom, seats: list[str]) -> int:
    from labhelpers.trainer.classroom.ansible import play
    from labhelpers.trainer.classroom.bundle import prepare
    from labhelpers.trainer.classroom.preflight import unfit

    looked_at = play(classroom, "check.yml", only=seats)
    left_out = unfit(looked_at)
    good = [name for name in looked_at if name not in left_out]
    if not good:
        return print_problems(left_out)
    with steps() as report:
        shipment = prepare(classroom.directory, report)
    with host_steps(good, "setup.yml") as told:
        answers = play(classroom, "setup.yml", shipment, only=good, report=told)
    return print_answers(answers) | print_problems(left_out)


@class_.command()
@class_option
@hosts_argument(required=False)
@click.option("--watch", is_flag=True, help=tr("Look again every few seconds, until Ctrl-C."))
def status(classroom: Classroom, seats: list[str], watch: bool) -> int:
    from labhelpers.trainer.classroom.page import write_page
    from labhelpers.trainer.classroom.status import Lookout

    page = classroom.directory / "class.html"
    classroom.directory.mkdir(parents=True, exist_ok=True)
    exited = 0
    with closing(Lookout(classroom.chosen(seats))) as opened:
        try:
            while True:
                started = time.monotonic()
                seen = opened.look()
                took = time.monotonic() - started
                write_page(page, seen, every_seconds=WATCH_SECONDS if watch else None)
                if watch and sys.stdout.isatty():
                    click.clear()
                exited = _print_status(seen)
                click.echo(tr("Seen in {took}. The page: {page}", took=duration(took), page=page))
                if not watch:
                    return exited
                time.sleep(max(0.0, WATCH_SECONDS - took))
        except KeyboardInterrupt:
            if not watch:
                raise
            return exited  # this is how one stops watching: nothing is half done


def _print_status(seen: list[HostStatus]) -> int:
    from labhelpers.trainer.classroom.trainee_progress import standing

    now = datetime.datetime.now().astimezone()
    standings = [standing(each) for each in seen]
    rows = []
    for each in standings:
        present, stuck = each.present, each.stuck(now)
        rows.append((
            each.seat.name, each.seat.trainee, each.lab or "?", present.chapter if present else "", str(each.passed),
            f"{present.last.astimezone():%H:%M}" if present and present.last else "",
            f"{stuck.check} ({duration((now - stuck.since).total_seconds())})" if stuck else "",
            ", ".join(each.incidents),
        ))  # fmt: skip
    headings = (tr("Machine"), tr("Trainee"), tr("Lab"), tr("Chapter"), tr("Checks"), tr("Last"), tr("Stuck at"),
                tr("Incidents"))  # fmt: skip
    print_table(headings, rows, right=(4,))
    return print_problems({each.seat.name: each.problem for each in standings if each.problem})


@class_.command()
@class_option
def cards(classroom: Classroom) -> None:
    from labhelpers.common.state_files import write_text
    from labhelpers.trainer.classroom.page import cards_page

    page = classroom.directory / "cards.html"
    write_text(page, cards_page(classroom))
    click.echo(tr("The login cards, to print: {page}", page=page))


def _everywhere(classroom: Classroom, seats: list[str], *words: str) -> int:
    """Run a command of the workshop on the machines, and print their answers."""
    from labhelpers.trainer.classroom.ansible import play

    names = [seat.name for seat in classroom.chosen(seats)]
    with host_steps(names, "command.yml") as told:
        answers = play(classroom, "command.yml", {"words": list(words)}, only=seats, report=told)
    return print_answers(answers)


@class_.command()
@class_option
@hosts_argument()
@click.argument("target", metavar="CHAPTER|SAVE", help=tr("A chapter's number, a save's name, or fresh."))
def goto(classroom: Classroom, seats: list[str], target: str) -> int:
    return _everywhere(classroom, seats, "goto", target)


@class_.command()
@class_option
@hosts_argument()
def heal(classroom: Classroom, seats: list[str]) -> int:
    return _everywhere(classroom, seats, "heal")


@class_.command()
@class_option
@hosts_argument()
@click.option("--force", is_flag=True, help=tr("Replace a save of that name."))
@click.argument("name", metavar="NAME", help=tr("Its name."))
def save(classroom: Classroom, seats: list[str], force: bool, name: str) -> int:
    return _everywhere(classroom, seats, "save", *(["--force"] if force else []), name)


@class_.command()
@class_option
@hosts_argument()
@click.option(
    "--seed",
    metavar="NUMBER",
    type=click.IntRange(0),
    default=1,
    show_default=True,
    help=tr("The same values are drawn on each machine."),
)
@click.argument("name", help=tr("The challenge's name, as in the list."))
def challenge(classroom: Classroom, seats: list[str], seed: int, name: str) -> int:
    from labhelpers.course.challenges.engine import find

    find(name)
    return _everywhere(classroom, seats, "challenge", "--no-wait", "--seed", str(seed), name)


@class_.command()
@class_option
@hosts_argument()
@shift_options
def shift(
    classroom: Classroom, seats: list[str], minutes: int | None, seed: int | None, chapters: str | None, exam: bool
) -> int:
    from labhelpers.course.oncall import commands

    taught = ",".join(commands.chapters_in(chapters or commands.FIRST_YEAR))
    seed = secrets.randbelow(10_000) if seed is None else seed
    options = f"--minutes {minutes or commands.MINUTES} --seed {seed} --chapters {taught}{' --exam' * exam}"
    return _everywhere(classroom, seats, "shift", "--no-wait", *options.split())


@class_.command()
@class_option
@hosts_argument()
@click.option("--yes", is_flag=True, help=tr("Do not ask for confirmation."))
def down(classroom: Classroom, seats: list[str], yes: bool) -> int:
    from labhelpers.cli.lab import agreed

    names = ", ".join(seat.name for seat in classroom.chosen(seats))
    if not yes and sys.stdin.isatty():
        click.echo(
            tr("The labs on these machines will be removed: {names}. Named snapshots and reports stay.", names=names)
        )
        if not agreed(tr("Destroy them?")):
            click.echo(tr("Nothing was changed."))
            return 1
    return _everywhere(classroom, seats, "down", "--yes")


@class_.command("cloud-init")
@click.option("--repository", metavar="URL", required=True, help=tr("Where the machines clone the course from."))
@click.option(
    "--key",
    "keys",
    multiple=True,
    required=True,
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help=tr("A file with a public key that may log in. May be repeated."),
)
@click.option("--user", default="trainee", show_default=True, help=tr("The account on the machine."))
def cloud_init(repository: str, keys: tuple[Path, ...], user: str) -> None:
    from labhelpers.trainer.classroom.cloud_init import user_data

    texts = [key.read_text(encoding="utf-8").strip() for key in keys]
    for key, text in zip(keys, texts, strict=True):
        if "PRIVATE KEY" in text:
            raise click.UsageError(tr("{key} is a private key. Name the public one: {key}.pub", key=key))
    click.echo(user_data(repository, texts, user), nl=False)


for each in (class_run.run, class_transfer.fetch, class_transfer.return_):
    class_.add_command(each)
