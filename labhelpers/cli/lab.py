"""``workshop warmup``, ``up``, ``stop``, ``down``, ``labs``, ``status``: the lab's life."""

from __future__ import annotations

import shlex
import sys
import time
from typing import TYPE_CHECKING

import click

from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import json_option, lab_option
from labhelpers.cli.printing import print_table, steps
from labhelpers.common import json_output
from labhelpers.common.command_hints import command_hint, program
from labhelpers.common.errors import HostError, did_you_mean
from labhelpers.common.i18n import bytes_text, duration, megabytes, plural, state_text, tr

if TYPE_CHECKING:
    from labhelpers.incidents.journal import Incident
    from labhelpers.lifecycle.status import LabStatus

STYLES = {"running": "green", "frozen": "cyan", "stopped": "yellow", "absent": "dim"}


@click.command(
    help=command_help(
        tr("Build the nodes' image, so that a class can start offline."),
        examples={"warmup": tr("on each machine, the day before")},
    )
)
def warmup() -> None:
    from labhelpers.lifecycle.provision import warm_up
    from labhelpers.trainer.slides.reveal import reveal_files

    started = time.monotonic()
    with steps() as report:
        image = warm_up(report)
    took = duration(time.monotonic() - started)
    click.echo(tr("The image {image} is ready ({took}).", image=image.name, took=took))
    try:
        reveal_files()
    except HostError as error:  # only the slides need it: the lab is ready nevertheless
        click.echo(error, err=True)


@click.command(
    help=command_help(
        tr("Build the lab, or bring it back with its data."),
        tr("The command returns when SSH answers on every node."),
        examples={"up": tr("after a reboot, too"), "up --lab second": tr("another lab beside it")},
    )
)
@lab_option
@json_option
def up(lab: str, as_json: bool) -> None:
    ensure_up(lab, as_json=as_json)


def ensure_up(lab: str, *, as_json: bool = False) -> None:
    """Build the lab or bring it back, with progress on the terminal. Raises :class:`HostError`."""
    from labhelpers.lab.lock import say_waiting
    from labhelpers.lifecycle import up

    started = time.monotonic()
    with steps() as report:
        changed = up.ensure_up(lab, report, say_waiting)
    seconds = time.monotonic() - started
    took = duration(seconds)
    if as_json:
        json_output.print_document(json_output.UpJson(lab=lab, changed=changed, seconds=round(seconds, 1)))
    elif changed:
        click.echo(tr("The lab {lab!r} is up: SSH answers on every node ({took}).", lab=lab, took=took))
    else:
        click.echo(tr("The lab {lab!r} is already up.", lab=lab))


@click.command(
    help=command_help(
        tr("Remove the lab; named snapshots and the image are kept."),
        tr("In a terminal, it first says what will be lost, and asks for confirmation."),
        examples={"down": "", "down --purge": tr("its snapshots too")},
    )
)
@lab_option
@click.option(
    "--purge",
    is_flag=True,
    help=tr("Remove its snapshots too, and the image once no lab is left."),
)
@click.option("--yes", is_flag=True, help=tr("Do not ask for confirmation."))
def down(lab: str, purge: bool, yes: bool) -> int:
    from labhelpers.common.paths import LabPaths
    from labhelpers.lab.lock import say_waiting
    from labhelpers.lifecycle.down import destroy

    if LabPaths(lab).root.exists() and not yes and sys.stdin.isatty():
        click.echo(_what_is_lost(lab, purge))
        if not agreed(tr("Destroy it?")):
            click.echo(tr("Nothing was changed."))
            return 1
    started = time.monotonic()
    with steps() as report:
        changed = destroy(lab, report, say_waiting, purge=purge)
    took = duration(time.monotonic() - started)
    if changed:
        click.echo(tr("The lab {lab!r} is gone ({took}).", lab=lab, took=took))
    else:
        click.echo(_no_such_lab(lab, purge))
    return 0


def agreed(question: str) -> bool:
    """Whether the person at the terminal agrees; the return key alone means no."""
    answer: str = click.prompt(f"{question} {tr('[y/N]')}", default="", show_default=False)
    return answer.strip().lower() in ("y", "yes", "o", "oui")


def _what_is_lost(lab: str, purge: bool) -> str:
    from labhelpers.common.paths import LabPaths
    from labhelpers.lifecycle.snapshots.records import read_snapshots

    saves = read_snapshots(LabPaths(lab))
    named = [save.name for save in saves if save.kind == "named"]
    made = len(saves) - len(named)
    said = tr("All data on the nodes of the lab {lab!r} will be lost", lab=lab)
    if made:
        automatic = plural("{count} snapshot that the workshop made", "{count} snapshots that the workshop made", made)
        said += tr(", and {automatic}", automatic=automatic)
    if not named:
        return f"{said}."
    listed = ", ".join(named)
    if purge:
        return said + tr(". Your own snapshots too: {listed}.", listed=listed)
    return said + tr(". Your own snapshots stay: {listed}.", listed=listed)


def _no_such_lab(lab: str, purge: bool) -> str:
    """Say that there was nothing to remove. With ``--purge`` and no lab left, also say where the image is."""
    from labhelpers.common.paths import STATE
    from labhelpers.lifecycle.list_labs import lab_names

    known, images = lab_names(), STATE / "images"
    said = tr("There is no lab {lab!r}: nothing to do.", lab=lab)
    if purge and not known and images.is_dir():
        return said + tr(" The nodes' image stays; to remove it: sudo rm -r {images}", images=shlex.quote(str(images)))
    return said + did_you_mean(lab, known)


@click.command(
    help=command_help(
        tr("Stop the nodes and keep all their data."),
        tr("Active incidents end when the nodes stop."),
        examples={"stop": "", "up": tr("start them again")},
    )
)
@lab_option
def stop(lab: str) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.stop import stop

    started = time.monotonic()
    with steps() as report:
        changed = stop(open_lab(lab), report)
    took, up_again = duration(time.monotonic() - started), command_hint("up", lab)
    if changed:
        click.echo(
            tr("The lab {lab!r} is stopped ({took}). Start it again: {up_again}", lab=lab, took=took, up_again=up_again)
        )
    else:
        click.echo(tr("The lab {lab!r} is already stopped. Start it again: {up_again}", lab=lab, up_again=up_again))


@click.command(help=command_help(tr("List this machine's labs, with their state and size."), examples={"labs": ""}))
@json_option
def labs(as_json: bool) -> None:
    from labhelpers.lifecycle import list_labs as on_this_machine

    found = on_this_machine.labs()
    if as_json:
        json_output.print_document(json_output.LabsJson(labs=found))
        return
    if not found:
        build = f"{program()} up"
        click.echo(tr("There is no lab on this machine. Build one: {build}", build=build))
        return
    print_table(
        (tr("Name"), tr("State"), tr("Size")),
        [(each.name, each.state_text, megabytes(each.size_bytes)) for each in found],
        right=(2,),
    )


@click.command(
    help=command_help(
        tr("Fetch the packages that chapters 19 and 20 install."),
        tr("They come from other releases of Debian. Only the first call needs a network."),
        examples={"packages": ""},
    )
)
@lab_option
@click.argument(
    "names", nargs=-1, metavar="[PACKAGE]...", type=click.Choice(["postgresql-15", "patroni"]),
    help=tr("postgresql-15 or patroni; without a name, both."),
)  # fmt: skip
def packages(lab: str, names: tuple[str, ...]) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.packages import DIRECTORY, RELEASES, provide

    opened = open_lab(lab)
    for name in names or RELEASES:
        click.echo(f"… {name}", err=True)
        size = bytes_text(provide(opened, name))
        click.echo(tr("{place} is on the PostgreSQL nodes ({size}).", place=f"{DIRECTORY}/{name}", size=size))


@click.command(
    help=command_help(
        tr("Show the nodes, the cluster and current incidents."),
        tr(
            "It explains why a member does not replicate or why there is no leader, and reports an interrupted "
            "`goto` or `snapshot`."
        ),
        examples={"status": "", "status --json": tr("for a program")},
    )
)
@lab_option
@json_option
def status(lab: str, as_json: bool) -> None:
    from labhelpers.course.challenges.state import reminder
    from labhelpers.lab.lab import Lab
    from labhelpers.lab.nodes.topology import load_topology
    from labhelpers.lifecycle.snapshots.interrupted import unfinished_text
    from labhelpers.lifecycle.status import lab_status

    topology = load_topology(lab)
    seen = lab_status(topology)
    unfinished = unfinished_text(lab)
    if as_json:
        json_output.print_document(seen.to_json(unfinished))
        return
    if seen.is_absent:
        build = command_hint("up", lab)
        click.echo(tr("The lab {lab!r} does not exist. Build it: {build}", lab=lab, build=build))
        return
    challenge = reminder(Lab(topology))
    _print_tables(seen, causes=challenge is None)
    if not any(node.state in ("running", "frozen") for node in seen.nodes):
        again = command_hint("up", lab)
        click.echo(tr("All nodes are stopped. Start them again: {again}", again=again))
    for told in (unfinished, challenge):
        if told:
            click.echo(told)


def _print_tables(seen: LabStatus, *, causes: bool) -> None:
    """``causes``: also say what is wrong with the cluster. During a challenge the trainee has to find that out."""
    from rich.console import Console
    from rich.table import Table

    from labhelpers.lab.diagnosis import listed

    console = Console()
    nodes = Table(title=tr("Lab {lab}, {subnet}", lab=seen.lab, subnet=seen.subnet), title_justify="left")
    for column in (tr("Node"), tr("Role"), tr("Address"), tr("State")):
        nodes.add_column(column)
    for node in seen.nodes:
        nodes.add_row(node.name, node.role, node.address, f"[{STYLES[node.state]}]{state_text(node.state)}[/]")
    console.print(nodes)
    if seen.cluster is None:
        console.print(seen.silence or tr("Patroni does not answer on any node."), soft_wrap=True, markup=False)
    for cluster in filter(None, (seen.cluster, *seen.others)):
        title = tr("Cluster {scope}", scope=cluster.scope)
        members = Table(title=title, title_justify="left")
        for column in (tr("Member"), tr("Role"), tr("State"), "TL", tr("Lag")):
            members.add_column(column)
        for member in cluster.members:
            lag = "" if member.is_leader else "?" if member.lag_bytes is None else bytes_text(member.lag_bytes)
            members.add_row(member.name, member.role, member.state, str(member.timeline or "?"), lag)
        console.print(members)
    for sentence in listed(seen.problems) if causes else ():
        console.print(sentence, soft_wrap=True, markup=False, highlight=False)
    for each in seen.incidents if causes else ():
        console.print(incident_text(each, seen.lab), soft_wrap=True, markup=False, highlight=False)


def incident_text(incident: Incident, lab: str) -> str:
    """An incident of the status, with local times."""
    from labhelpers.incidents.catalogue import title_of

    title, where, undo = title_of(incident.kind), incident.where, command_hint("heal", lab)
    since = incident.since.astimezone().strftime("%H:%M:%S")
    left = duration(max(0.0, incident.remaining_seconds))
    return tr("{title}: {where}, since {since}. It is undone in {left}, or at once by: {undo}", title=title,
              where=where, since=since, left=left, undo=undo)  # fmt: skip
