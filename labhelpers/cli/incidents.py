"""``workshop break`` and ``heal``: inject and undo the panel's incidents from a terminal."""

from __future__ import annotations

import click
from click.shell_completion import CompletionItem

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import NUMBER, complete_nodes, json_option, lab_option, warn_if_unfinished
from labhelpers.cli.printing import print_table, warn
from labhelpers.common import schemas
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint, program


def complete_incidents(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Complete the name of an incident in a shell."""
    from labhelpers.incidents.catalogue import CATALOGUE

    return [
        CompletionItem(name, help=str(kind.title)) for name, kind in CATALOGUE.items() if name.startswith(incomplete)
    ]


@workshop_command(
    tr("Inject an incident."),
    tr(
        "The incident affects NODE or, by default, a suitable node such as the current leader. It is undone "
        "when its time expires, or at once by `{program} heal`.",
        program=program(),
    ),
    examples={
        "break": tr("list them"),
        "break primary-frozen": "",
        "break primary-frozen --minutes 1": "",
        "break replica-frozen sync-standby": "",
        "break partition pg-1,e1 pg-2,pg-3,e2,e3": tr("pg-1 in the minority"),
        "break slow-disk e1 e2 --fsync-ms 15000": "",
        "break site-power-cut A": "",
    },
    name="break",
)
@lab_option
@click.option(
    "--minutes",
    type=NUMBER,
    default=5.0,
    show_default=True,
    help=tr("Minutes after which the incident is undone automatically; 120 at most."),
)
@click.option("--round-trip-ms", type=NUMBER, help=tr("For distance: the round trip between two sites."))
@click.option("--loss-percent", type=NUMBER, help=tr("For packet-loss: the share of packets lost in each direction."))
@click.option("--fsync-ms", type=NUMBER, help=tr("For slow-disk: the time added to each fsync."))
@click.option("--cpu-percent", type=NUMBER, help=tr("For cpu-starved: the share of one core that is left."))
@click.option("--down-seconds", type=NUMBER, help=tr("For link-flaps: the duration of each cut."))
@click.option("--up-seconds", type=NUMBER, help=tr("For link-flaps: the time between two cuts."))
@click.option("--times", type=NUMBER, help=tr("For link-flaps: the number of cuts."))
@click.argument(
    "incident", required=False, shell_complete=complete_incidents, help=tr("The incident's name, as in the list.")
)
@click.argument(
    "nodes",
    nargs=-1,
    metavar="[NODE]...",
    shell_complete=complete_nodes,
    help=tr("The target node or site; for a network partition, its sides, such as pg-1,e1 pg-2,pg-3,e2,e3."),
)
def break_(lab: str, minutes: float, incident: str | None, nodes: tuple[str, ...], **options: float | None) -> None:
    from labhelpers import incidents
    from labhelpers.incidents.engine import checked_minutes
    from labhelpers.incidents.targets import groups_of
    from labhelpers.lab.lab import open_lab
    from labhelpers.lab.nodes.topology import load_topology

    if incident is None:
        _list_incidents()
        return
    kind = incidents.kind_of(incident)
    groups_of(load_topology(lab), nodes, kind.target)
    checked_minutes(minutes)
    given = {name: value for name, value in options.items() if value is not None}
    strength = kind.checked_strength(given, lambda name: "--" + name.replace("_", "-"))
    opened_lab = open_lab(lab)
    warn_if_unfinished(lab)
    _print_progress(str(kind.title))
    active_incident = incidents.inject(opened_lab, incident, *nodes, minutes=minutes, owned=False, **strength)
    message = tr(
        "{title}: {where}. It is undone in {minutes:g} min, or at once by: {undo}",
        title=kind.title,
        where=active_incident.summary,
        minutes=min(minutes, round(active_incident.act.duration_seconds / 60, 2)),
        undo=command_hint("heal", lab),
    )
    click.echo(message)
    prediction = active_incident.prediction
    click.echo(tr("Predicted: {prediction}", prediction=prediction.sentence()))
    # If it is healed earlier, the cluster may not reach the predicted state.
    outcome = prediction.after_healing()
    click.echo(
        tr("Watch: {to_watch}. When the incident ends: {prediction}.", to_watch=kind.to_watch, prediction=outcome)
    )


def _print_progress(sentence: str) -> None:
    warn(f"… {sentence}")


def _list_incidents() -> None:
    from labhelpers.incidents.catalogue import CATALOGUE
    from labhelpers.incidents.targets import TARGETS

    targets = {key: str(target.description) for key, target in TARGETS.items()}
    targets |= {"groups": tr("two groups"), "site": tr("the leader's site"), "sites": tr("three sites")}
    rows = [(name, str(kind.title), targets[kind.target]) for name, kind in CATALOGUE.items()]
    print_table((tr("Incident"), tr("What it does"), tr("Where")), rows)
    click.echo(tr("\nInject one: {one}", one=command_hint(f"break {next(iter(CATALOGUE))}")))


@workshop_command(
    tr("Undo all incidents, and wait until the lab is healthy."),
    tr(
        "It also repairs what was frozen or stopped by hand. Settings that you changed stay. A member that has "
        "diverged is rebuilt from the leader, and its old data is kept."
    ),
    examples={"heal": ""},
)
@lab_option
@json_option
@click.option("--no-wait", is_flag=True, help=tr("Do not wait until the cluster is healthy."))
def heal(lab: str, as_json: bool, no_wait: bool) -> int:
    from labhelpers import incidents
    from labhelpers.course.challenges.state import require_no_challenge
    from labhelpers.course.changes import describe_changes
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.up import ensure_up_after_reboot

    opened_lab = open_lab(lab)
    require_no_challenge(opened_lab)
    ensure_up_after_reboot(opened_lab, _print_progress)
    report = incidents.heal(opened_lab, wait=not no_wait, progress=_print_progress)
    if as_json:
        document = schemas.HealJson(
            lab=lab,
            undone=report.undone,
            repaired=report.repaired,
            unresolved=report.unresolved,
            notes=report.notes,
            healthy=report.healthy,
            cluster=report.cluster,
            seconds=round(report.seconds, 1),
        )
        schemas.print_document(document)
    else:
        if report.has_warnings or not report.ok:
            report.changes = describe_changes(opened_lab)
        click.echo("\n".join(report.sentences))
    return 0 if report.ok else 1
