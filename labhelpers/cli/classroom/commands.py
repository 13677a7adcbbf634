"""``workshop class``: a trainer's commands for many machines at once."""

from __future__ import annotations

__lazy_modules__ = ["secrets"]  # it loads OpenSSL, which --help does not need

import datetime
import secrets
import sys
import time
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.classroom.common import (
    class_option,
    host_steps,
    hosts_argument,
    print_answers,
    print_problems,
    problems_of,
)
from labhelpers.cli.classroom.links import links, revoke
from labhelpers.cli.classroom.run import run
from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import EXISTING_FILE, force_option, postgres_option, yes_option
from labhelpers.cli.printing import confirm, print_table, steps
from labhelpers.cli.selection import warn_left_out
from labhelpers.cli.shift import shift_options
from labhelpers.common.i18n import duration, megabytes, tr
from labhelpers.common.installation import CLONE
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import program
from labhelpers.lab.edition import Edition, new_lab_edition

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.inventory import Classroom
    from labhelpers.trainer.classroom.status import HostStatus

WATCH_SECONDS = 10


class ClassGroup(click.Group):
    """The commands of ``workshop class``, listed in the order in which a trainer needs them."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the subcommands' names in the order in which they were added."""
        return list(self.commands)


@workshop_command(
    tr("Teach a class, with a machine for each trainee."),
    tr("The machines are in an Ansible inventory, class.yml. docs/machines.md goes through a whole class."),
    examples={
        "class check": tr("check the requirements"),
        "class setup": tr("install the course and a lab on each"),
        "class status --watch": tr("each trainee's progress"),
        "class goto all 07": "",
    },
    cls=ClassGroup,
)
def class_() -> None:
    pass


@workshop_command(tr("Check the machines' requirements, before anything is installed."), examples={"class check": ""})
@class_option
@hosts_argument(required=False)
def check(classroom: Classroom, hosts: list[str]) -> int:
    from labhelpers.trainer.classroom.bundle import course_commit
    from labhelpers.trainer.classroom.playbook import play
    from labhelpers.trainer.classroom.preflight import course_text, facts, unfit

    answers = play(classroom, "check.yml", only=hosts)
    commit, rows = course_commit() if CLONE else None, []
    for name, answer in answers.items():
        if answer.ok and (machine := facts(answer)):
            disk, memory = megabytes(machine.disk_mb * 10**6), megabytes(machine.memory_mb * 10**6)
            sudo, clock = tr("yes") if machine.sudo else tr("no"), f"{machine.clock_seconds:+d} s"
            system = f"{machine.system} {machine.release}"
            rows.append((name, system, disk, memory, sudo, clock, course_text(machine, commit)))
    if rows:
        headings = (tr("Machine"), tr("System"), tr("Disk free"), tr("Memory free"), "sudo", tr("Clock"), tr("Course"))
        print_table(headings, rows, right=(2, 3, 5))
    return print_problems(unfit(answers))


@workshop_command(
    tr("Put this course, a running lab and JupyterLab on each machine."),
    tr(
        "The nodes' image is built once, here, and copied. What is done already is not done again, so the "
        "same command continues after an interruption."
    ),
    examples={"class setup": "", "class setup ada,bob": tr("only these machines")},
)
@class_option
@hosts_argument(required=False)
@postgres_option
def setup(classroom: Classroom, hosts: list[str], edition: Edition | None) -> int:
    from labhelpers.cli.lab import ensure_packages
    from labhelpers.course.authoring.catalogue import clone_root
    from labhelpers.course.authoring.own_chapters import chapters_folder
    from labhelpers.course.validation import usable_own_chapters
    from labhelpers.trainer.classroom.bundle import pack_chapters, prepare
    from labhelpers.trainer.classroom.playbook import play
    from labhelpers.trainer.classroom.preflight import unfit

    clone_root()  # refuses at once without a clone
    edition = edition or new_lab_edition()
    own_chapters, errors = usable_own_chapters(edition)
    warn_left_out(errors)
    ensure_packages()
    check_results = play(classroom, "check.yml", only=hosts)
    unfit_hosts = unfit(check_results)
    fit_hosts = [name for name in check_results if name not in unfit_hosts]
    if not fit_hosts:
        return print_problems(unfit_hosts)
    with steps() as report:
        shipment = prepare(classroom.directory, report, edition)
    if chapters_folder():  # otherwise the machines keep theirs: a forgotten variable must not take them from a class
        archive = classroom.directory / "chapters.tar"
        warn_left_out(pack_chapters(own_chapters, archive))
        shipment["chapters_archive"] = str(archive)
    with host_steps(fit_hosts, "setup.yml") as host_report:
        answers = play(classroom, "setup.yml", shipment, only=fit_hosts, report=host_report)
    return print_answers(answers) | print_problems(unfit_hosts)


@workshop_command(
    tr("Show each lab, how far its trainee is, and who is stuck."),
    tr("It also writes class.html, a page with charts that needs no server."),
    examples={"class status": "", "class status --watch": tr("refresh the page continuously")},
)
@class_option
@hosts_argument(required=False)
@click.option("--watch", is_flag=True, help=tr("Refresh every few seconds, until Ctrl-C."))
def status(classroom: Classroom, hosts: list[str], watch: bool) -> int:
    from labhelpers.trainer.classroom.pages import write_page
    from labhelpers.trainer.classroom.status import HostConnections

    page = classroom.directory / "class.html"
    classroom.directory.mkdir(parents=True, exist_ok=True)
    exit_status = 0
    with closing(HostConnections(classroom.chosen(hosts))) as connections:
        try:
            while True:
                started_at = time.monotonic()
                statuses = connections.poll()
                elapsed = time.monotonic() - started_at
                write_page(page, statuses, every_seconds=WATCH_SECONDS if watch else None)
                if watch and sys.stdout.isatty():
                    click.clear()
                exit_status = _print_status(statuses)
                click.echo(tr("Status collected in {took}. The page: {page}", took=duration(elapsed), page=page))
                if not watch:
                    return exit_status
                time.sleep(max(0.0, WATCH_SECONDS - elapsed))
        except KeyboardInterrupt:
            if not watch:
                raise
            return exit_status  # this is how one stops watching: nothing is half done


def _print_status(statuses: list[HostStatus]) -> int:
    from labhelpers.trainer.classroom.progress import progress_of

    now = datetime.datetime.now().astimezone()
    trainees = [progress_of(host_status) for host_status in statuses]
    rows = []
    for progress in trainees:
        host = progress.host
        chapter = progress.present
        stuck = progress.stuck(now)
        position = (progress.lab or "?", chapter.chapter if chapter else "", str(progress.passed))
        last_seen = f"{chapter.last.astimezone():%H:%M %Z}" if chapter and chapter.last else ""
        stuck_at = f"{stuck.check} ({duration((now - stuck.since).total_seconds())})" if stuck else ""
        rows.append((host.name, host.trainee, *position, last_seen, stuck_at, ", ".join(progress.incidents)))
    headings = (
        tr("Machine"),
        tr("Trainee"),
        tr("Lab"),
        tr("Chapter"),
        tr("Checks"),
        tr("Last activity"),
        tr("Stuck at"),
    )
    print_table((*headings, tr("Incidents")), rows, right=(4,))
    return print_problems({progress.host.name: progress.problem for progress in trainees if progress.problem})


@workshop_command(tr("Make the cards to print for trainees who log in by SSH."), examples={"class cards": ""})
@class_option
def cards(classroom: Classroom) -> None:

    from labhelpers.trainer.classroom.pages import cards_page

    page = classroom.directory / "cards.html"
    write_text(page, cards_page(classroom))
    click.echo(tr("The login cards, to print: {page}", page=page))


def _run_on_hosts(classroom: Classroom, hosts: list[str], *words: str) -> int:
    """Run a command of the workshop on the machines, and print their answers."""
    from labhelpers.trainer.classroom.playbook import play

    names = [host.name for host in classroom.chosen(hosts)]
    with host_steps(names, "command.yml") as report:
        answers = play(classroom, "command.yml", {"words": list(words)}, only=hosts, report=report)
    return print_answers(answers)


@workshop_command(
    tr("Put labs in the state that a chapter starts from."),
    tr("An automatic snapshot of each lab is taken first."),
    examples={"class goto all 07": "", "class goto ada,bob 05": ""},
)
@class_option
@hosts_argument()
@click.argument("target", metavar="CHAPTER|SNAPSHOT", help=tr("A chapter's number, a snapshot's name, or fresh."))
def goto(classroom: Classroom, hosts: list[str], target: str) -> int:
    return _run_on_hosts(classroom, hosts, "goto", target)


@workshop_command(tr("Undo all incidents on these machines."), examples={"class heal ada": ""})
@class_option
@hosts_argument()
def heal(classroom: Classroom, hosts: list[str]) -> int:
    return _run_on_hosts(classroom, hosts, "heal")


@workshop_command(
    tr("Take a named snapshot of these labs."),
    examples={"class snapshot all before-lunch": "", "class goto all before-lunch": tr("return to it")},
)
@class_option
@hosts_argument()
@force_option
@click.argument("name", metavar="NAME", help=tr("The snapshot's name."))
def snapshot(classroom: Classroom, hosts: list[str], force: bool, name: str) -> int:
    return _run_on_hosts(classroom, hosts, "snapshot", *(["--force"] if force else []), name)


@workshop_command(
    tr("Start the same challenge in these labs."),
    tr("Each trainee reads the symptom and continues with `{program} challenge`.", program=program()),
    examples={"class challenge all noon-reboot": ""},
)
@class_option
@hosts_argument()
@click.option(
    "--seed",
    metavar="NUMBER",
    type=click.IntRange(0),
    default=1,
    show_default=True,
    help=tr("The random seed: it gives every machine the same variant of the challenge."),
)
@click.argument("name", help=tr("The challenge's name, as in the list."))
def challenge(classroom: Classroom, hosts: list[str], seed: int, name: str) -> int:
    from labhelpers.course.challenges.engine import find

    find(name)
    return _run_on_hosts(classroom, hosts, "challenge", "--no-wait", "--seed", str(seed), name)


@workshop_command(
    tr("Begin the same shift on call in these labs."),
    tr(
        "Each trainee receives the alerts with `{program} shift`. The results are on the page of `class status`.",
        program=program(),
    ),
    examples={"class shift all --exam --chapters 03-09": ""},
)
@class_option
@hosts_argument()
@shift_options
def shift(
    classroom: Classroom,
    hosts: list[str],
    minutes: int | None,
    seed: int | None,
    chapters: str | None,
    exam: bool,
    real_time: bool,
) -> int:
    from labhelpers.course.oncall import schedule

    chapter_numbers = schedule.chapters_in(chapters or schedule.FIRST_YEAR)
    minutes = schedule.choose_minutes(chapter_numbers, minutes)
    seed = secrets.randbelow(10_000) if seed is None else seed
    options = f"--minutes {minutes} --seed {seed} --chapters {','.join(chapter_numbers)}"
    options += " --exam" * exam + " --real-time" * real_time
    return _run_on_hosts(classroom, hosts, "shift", "--no-wait", *options.split())


@workshop_command(
    tr("Remove the labs; named snapshots and reports are kept."),
    tr("Their links are revoked, and JupyterLab stops."),
    examples={"class down all": ""},
)
@class_option
@hosts_argument()
@yes_option
def down(classroom: Classroom, hosts: list[str], yes: bool) -> int:
    from labhelpers.trainer.classroom.gateway import close_links

    names = ", ".join(host.name for host in classroom.chosen(hosts))
    warning = tr(
        "The labs on these machines will be removed, with their progress logs and shift reports: {names}. Named "
        "snapshots, recordings and the reports of batches stay.",
        names=names,
    )
    if not yes and sys.stdin.isatty() and not confirm(warning, tr("Destroy them?")):
        return 1
    with host_steps([host.name for host in classroom.chosen(hosts)], "close_link.yml") as report:
        answers = close_links(classroom, hosts, end_service=True, report=report)
    closed = [name for name, answer in answers.items() if answer.ok]
    exit_status = _run_on_hosts(classroom, closed, "down", "--yes") if closed else 0
    return exit_status | print_problems(problems_of(answers))


@workshop_command(
    tr("Print cloud-init user data that installs the course."),
    examples={"class cloud-init --repository URL --key ~/.ssh/id_ed25519.pub > user-data": ""},
)
@click.option("--repository", metavar="URL", required=True, help=tr("Where the machines clone the course from."))
@click.option(
    "--key",
    "keys",
    multiple=True,
    required=True,
    type=EXISTING_FILE,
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


assert isinstance(class_, click.Group)
for subcommand in (
    check,
    setup,
    links,
    cards,
    status,
    goto,
    heal,
    snapshot,
    challenge,
    shift,
    run,
    cloud_init,
    revoke,
    down,
):
    class_.add_command(subcommand)
