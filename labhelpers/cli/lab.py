"""Commands for a lab's lifecycle: ``warmup``, ``up``, ``stop``, ``down``, ``labs``, ``packages`` and ``status``."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import any_lab_option, json_option, lab_option, postgres_option, yes_option
from labhelpers.cli.printing import confirm, print_table, steps, warn
from labhelpers.common import schemas
from labhelpers.common.errors import HostError, LabNotFoundError, did_you_mean
from labhelpers.common.i18n import bytes_text, duration, megabytes, plural, state_text, time_of_day, tr
from labhelpers.common.paths import STATE, LabPaths
from labhelpers.common.suggested_commands import command_hint, default_lab, program
from labhelpers.lab.edition import NEXT_EDITION, OLD_POSTGRES_VERSION, Edition, lab_edition

if TYPE_CHECKING:
    from labhelpers.incidents.journal import Incident
    from labhelpers.lab.lab import Lab
    from labhelpers.lifecycle.status import LabStatus, NodeStatus

PACKAGE_NAMES = (
    f"postgresql-{OLD_POSTGRES_VERSION}", f"patroni-{NEXT_EDITION.patroni_version}", "patroni", "needrestart",
    "prometheus", "virtual-ip",
)  # fmt: skip
STYLES = {"running": "green", "frozen": "cyan", "stopped": "yellow", "absent": "dim"}


@workshop_command(
    tr("Build the nodes' image, so that a class can start offline."),
    examples={"warmup": tr("on each machine, the day before")},
)
@postgres_option
def warmup(edition: Edition | None) -> None:
    from labhelpers.lifecycle.playbook import warm_up
    from labhelpers.simulation.patroni_versions import MAIN_RELEASES, code_directory
    from labhelpers.trainer.slides.build import reveal_files

    ensure_packages()
    with steps() as report:
        image = warm_up(report, edition or lab_edition(default_lab()))
    click.echo(tr("The image {image} is ready ({took}).", image=image.name, took=duration(report.seconds)))
    downloads: list[Callable[[], object]] = [partial(code_directory, release) for release in MAIN_RELEASES]
    for download in (reveal_files, *downloads):
        try:
            download()
        except HostError as error:  # only the slides or the simulator need it: the lab is ready nevertheless
            warn(error)


@workshop_command(
    tr("Build the lab, or restart it with its data."),
    tr("The command returns when SSH answers on every node."),
    examples={
        "up": tr("after a reboot, too"),
        "up --lab second": tr("a second lab on this machine"),
        "up --postgres next": tr("with newer PostgreSQL and Patroni"),
    },
)
@any_lab_option
@postgres_option
@json_option
def up(lab: str, edition: Edition | None, as_json: bool) -> None:
    ensure_up(lab, edition, as_json=as_json)


def ensure_packages() -> None:
    """Install the Debian packages that the lab lacks, with a line of progress, unless this machine can't run a lab."""
    from labhelpers.lifecycle import apt

    if names := apt.packages_for_lab():
        with steps() as report:
            report(apt.installing_text(names), {})
            apt.install(names)


def ensure_up(lab: str, edition: Edition | None = None, *, as_json: bool = False) -> None:
    """Build or restart a lab, show the progress, and print the result.

    Args:
        edition: The versions for a new lab. An existing lab must have them.
        as_json: Print the result as an ``UpJson`` document instead of a sentence.

    Raises:
        HostError: This machine can't run the lab.
    """
    from labhelpers.lab.lock import say_waiting
    from labhelpers.lifecycle import up
    from labhelpers.lifecycle.requirements import require_lab_support

    ensure_packages()
    if not LabPaths(lab).exists:
        require_lab_support()
    with steps() as report:
        changed = up.ensure_up(lab, report, say_waiting, edition=edition)

    if as_json:
        seconds, nodes = round(report.seconds, 1), up.without_patroni(lab)
        schemas.print_document(schemas.UpJson(lab=lab, changed=changed, seconds=seconds, patroni_not_running=nodes))
    elif changed:
        click.echo(up.up_text(lab, report.seconds))
    else:
        click.echo(tr("The lab {lab!r} is already up.", lab=lab))


@workshop_command(
    tr("Remove the lab; named snapshots and recordings are kept."),
    tr("In a terminal, it first says what will be lost, and asks for confirmation."),
    examples={"down": "", "down --purge": tr("remove its snapshots and recordings too")},
)
@any_lab_option
@click.option("--purge", is_flag=True, help=tr("Remove all that is otherwise kept, and the image once no lab is left."))
@yes_option
def down(lab: str, purge: bool, yes: bool) -> int:
    from labhelpers.lab.lock import say_waiting
    from labhelpers.lifecycle.down import destroy

    is_interactive = LabPaths(lab).root.exists() and not yes and sys.stdin.isatty()
    if is_interactive and not confirm(_data_loss_warning(lab, purge), tr("Destroy it?")):
        return 1
    with steps() as report:
        changed = destroy(lab, report, say_waiting, purge=purge)
    if changed:
        click.echo(tr("The lab {lab!r} is removed ({took}).", lab=lab, took=duration(report.seconds)))
        for directory in LabPaths(lab).kept_recordings:
            click.echo(tr("Recordings are kept in {directory}", directory=directory))
    else:
        click.echo(_no_such_lab_message(lab, purge))
    return 0


def _data_loss_warning(lab: str, purge: bool) -> str:
    from labhelpers.lifecycle.snapshots.records import read_snapshots

    paths = LabPaths(lab)
    snapshots = read_snapshots(paths)
    names = [snapshot.name for snapshot in snapshots if snapshot.kind == "named"]
    lost = [
        tr("all data on the nodes"),
        tr("the progress log, with the answers to predictions, and the place in the course"),
        tr("the reports of on-call shifts, and the lab's logs"),
    ]
    if count := len(snapshots) - len(names):
        lost.append(
            plural("{count} snapshot that the workshop made", "{count} snapshots that the workshop made", count)
        )
    kept = [tr("your own snapshots: {listed}", listed=", ".join(names))] if names else []
    if count := sum(len(list(folder.glob("*.jsonl"))) for folder in (paths.recordings, *paths.kept_recordings)):
        kept.append(plural("{count} recording", "{count} recordings", count))
    if purge:
        lost, kept = [*lost, *kept, tr("the nodes' image, if no other lab is left")], []
    sections = {tr("Removing the lab {lab!r} deletes:", lab=lab): lost, tr("It keeps:"): kept}
    return "\n".join("\n  - ".join([heading, *items]) for heading, items in sections.items() if items)


def _no_such_lab_message(lab: str, purge: bool) -> str:
    """Return the message that there is nothing to remove; with ``--purge`` and no lab left, it names the image too."""
    from labhelpers.lifecycle.labs import lab_names

    existing_labs, images = lab_names(), STATE / "images"
    message = tr("There is no lab {lab!r}: nothing to do.", lab=lab)
    if purge and not existing_labs and images.is_dir():
        path = shlex.quote(str(images))
        return message + tr(" The nodes' image stays; to remove it: sudo rm -r {images}", images=path)
    return message + did_you_mean(lab, existing_labs)


@workshop_command(
    tr("Stop the nodes and keep all their data."),
    tr("Active incidents end when the nodes stop."),
    examples={"stop": "", "up": tr("start them again")},
)
@lab_option
def stop(lab: str) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.stop import stop

    with steps() as report:
        changed = stop(open_lab(lab), report)
    elapsed, up_hint = duration(report.seconds), command_hint("up", lab)
    if changed:
        click.echo(tr("The lab {lab!r} is stopped ({took}). Start it again: {up}", lab=lab, took=elapsed, up=up_hint))
    else:
        click.echo(tr("The lab {lab!r} is already stopped. Start it again: {up_again}", lab=lab, up_again=up_hint))


@workshop_command(tr("List this machine's labs, with their state and size."), examples={"labs": ""})
@json_option
def labs(as_json: bool) -> None:
    from labhelpers.lifecycle import labs as lifecycle_labs

    entries = lifecycle_labs.labs()
    if as_json:
        schemas.print_document(schemas.LabsJson(labs=entries))
    elif entries:
        rows = [(entry.name, entry.state_text, megabytes(entry.size_bytes)) for entry in entries]
        print_table((tr("Name"), tr("State"), tr("Size")), rows, right=(2,))
    else:
        click.echo(tr("There is no lab on this machine. Build one: {build}", build=f"{program()} up"))


@workshop_command(
    tr("Fetch the packages that chapters 19, 20, 23 and 25 install."),
    tr("They are not in the nodes' image. Only the first call needs a network."),
    examples={"packages": ""},
)
@lab_option
@click.argument(
    "names",
    nargs=-1,
    metavar="[PACKAGE]...",
    type=click.Choice(PACKAGE_NAMES),
    help=tr("One of: {names}. Without a name, all.", names=", ".join(PACKAGE_NAMES)),
)
def packages(lab: str, names: tuple[str, ...]) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.packages import DIRECTORY, PACKAGE_SETS, provide

    opened_lab = open_lab(lab)
    for name in names or PACKAGE_SETS:
        warn(f"… {name}")
        size = bytes_text(provide(opened_lab, name))
        nodes = ", ".join(PACKAGE_SETS[name].nodes)
        click.echo(tr("{place} is on {nodes} ({size}).", place=f"{DIRECTORY}/{name}", nodes=nodes, size=size))


@workshop_command(
    tr("Show the nodes, the cluster and current incidents."),
    tr(
        "It makes a test commit as the role `app` (as `postgres` until chapter 04 has created that role), which "
        "changes no data. It explains why that commit fails, why a member does not replicate or why there is no "
        "leader. It also reports pending restarts, failing WAL archiving, and an interrupted `goto` or `snapshot`."
    ),
    examples={"status": "", "status --json": tr("output for scripts")},
)
@lab_option
@json_option
def status(lab: str, as_json: bool) -> None:
    from labhelpers.course.challenges.state import reminder
    from labhelpers.lab.lab import Lab
    from labhelpers.lab.nodes.topology import load_topology
    from labhelpers.lifecycle.snapshots.results import unfinished_text
    from labhelpers.lifecycle.status import lab_status

    topology = load_topology(lab)
    challenge = None if as_json else reminder(Lab(topology))
    current_status = lab_status(topology, find_problems=challenge is None)
    unfinished = unfinished_text(lab)
    if as_json:
        schemas.print_document(current_status.to_json(unfinished))
        return
    if current_status.is_absent:
        click.echo(LabNotFoundError(lab))
        return
    _print_tables(current_status, causes=challenge is None)
    if not any(node.state in ("running", "frozen") for node in current_status.nodes):
        click.echo(tr("All nodes are stopped. Start them again: {again}", again=command_hint("up", lab)))
    elif current_status.problems or current_status.cluster is None:
        # Before chapter 04, a missing cluster is not a problem.
        _print_changes(Lab(topology), run_checks=bool(current_status.problems))
    for notice in filter(None, (unfinished, challenge)):
        click.echo(notice)


def _print_changes(lab: Lab, *, run_checks: bool) -> None:
    from labhelpers.course.changes import describe_changes

    with closing(lab):
        for line in describe_changes(lab, run_checks=run_checks):
            click.echo(line)


def _print_tables(lab_status: LabStatus, *, causes: bool) -> None:
    """Print the nodes and the clusters; with ``causes`` also the problems and incidents, which a challenge hides."""
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    from labhelpers.lab.diagnosis import listed

    console = Console(markup=False, highlight=False, emoji=False)  # a member's name is whatever the trainee wrote
    title = tr("Lab {lab}, {subnet}", lab=lab_status.lab, subnet=lab_status.subnet)
    nodes = Table(tr("Node"), tr("Role"), tr("Address"), tr("Container"), title=title, title_justify="left")
    if any(node.service for node in lab_status.nodes):
        nodes.add_column(tr("Service"))
    for site in (*lab_status.sites.nodes, None):
        own = [node for node in lab_status.nodes if node.site == site]
        if lab_status.sites and own:
            nodes.add_section()
            nodes.add_row(tr("Site {site}", site=site) if site else tr("No site"), style="bold")
        for node in own:
            container = Text(state_text(node.state), STYLES[node.state])
            service = [Text(*_service_state(node))] if node.service else []
            nodes.add_row(node.name, node.role, node.address, container, *service)
    console.print(nodes)
    if lab_status.sites:
        console.print(lab_status.sites.round_trips_text(), soft_wrap=True)
    console.print(tr("Built for these versions: {edition}.", edition=lab_status.edition))
    if lab_status.cluster is None:
        console.print(lab_status.refusal or tr("Patroni does not answer on any node."), soft_wrap=True)
    for cluster in filter(None, (lab_status.cluster, *lab_status.others)):
        title = tr("Cluster {scope}", scope=cluster.scope)
        members = Table(tr("Member"), tr("Role"), tr("State"), "TL", tr("Lag"), title=title, title_justify="left")
        for member in cluster.members:
            lag = "" if member.is_leader else "?" if member.lag_bytes is None else bytes_text(member.lag_bytes)
            members.add_row(member.name, member.role, member.state, str(member.timeline or "?"), lag)
        console.print(members)
    if causes:
        incidents = [incident_text(incident, lab_status.lab) for incident in lab_status.incidents]
        for sentence in (*listed(lab_status.problems), *incidents):
            console.print(sentence, soft_wrap=True)


def _service_state(node: NodeStatus) -> tuple[str, str]:
    """Return whether the node's service answers, in words and as a colour."""
    service = "etcd" if node.role == "etcd" else "Patroni"
    if node.service == "answering":
        return tr("{service} answers", service=service), "green"
    return tr("{service} does not answer", service=service), "red"


def incident_text(incident: Incident, lab: str) -> str:
    """Describe an active incident for ``workshop status``.

    Args:
        lab: The lab's name, for the suggested ``heal`` command.

    Returns:
        Its title, nodes, strength, local start time and remaining time, and the command that undoes it.
    """
    from labhelpers.incidents.catalogue import title_of

    title, undo = title_of(incident.kind), command_hint("heal", lab)
    since = time_of_day(incident.since)
    if incident.is_healing_step:
        return tr(
            "{title}: {where}, since {since}. If that command was interrupted, continue it: {undo}",
            title=title,
            where=incident.where,
            since=since,
            undo=undo,
        )
    if incident.until_monotonic is None:
        return tr(
            "{title}: {where}, since {since}. It is undone when its notebook's kernel ends, or at once by: {undo}",
            title=title,
            where=incident.summary,
            since=since,
            undo=undo,
        )
    return tr(
        "{title}: {where}, since {since}. It is undone in {left}, or at once by: {undo}",
        title=title,
        where=incident.summary,
        since=since,
        left=duration(max(0.0, min(incident.remaining_seconds, incident.effective_seconds))),
        undo=undo,
    )
