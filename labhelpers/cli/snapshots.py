"""``workshop goto``, ``snapshot`` and ``snapshots``: take, restore and manage a lab's snapshots."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import force_option, json_option, lab_option
from labhelpers.cli.printing import print_table, steps
from labhelpers.common import schemas
from labhelpers.common.errors import LabNotFoundError
from labhelpers.common.i18n import duration, megabytes, time_of_day, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint, default_lab

if TYPE_CHECKING:
    from labhelpers.lifecycle.snapshots.records import Snapshot


def _complete_snapshots(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the name of a snapshot and, for ``goto``, the number of a chapter."""
    from labhelpers.course.authoring.catalogue import chapter_numbers
    from labhelpers.lifecycle.snapshots.records import FRESH, read_snapshots

    names = [record.name for record in read_snapshots(LabPaths(ctx.params.get("lab") or default_lab()))]
    chapters = [*chapter_numbers(), FRESH] if param.name == "target" else []
    return [name for name in (*chapters, *names) if name.startswith(incomplete)]


@workshop_command(
    tr("Go to the start of a chapter, or restore a snapshot."),
    tr("An automatic snapshot is taken first; the last five are kept."),
    examples={
        "goto 07": tr("where chapter 07 starts"),
        "goto before-lunch": tr("one of your snapshots"),
        "goto fresh": tr("new nodes"),
    },
)
@lab_option
@json_option
@click.argument(
    "target",
    metavar="CHAPTER|SNAPSHOT",
    shell_complete=_complete_snapshots,
    help=tr("A chapter's number, a snapshot's name, or fresh."),
)
def goto(lab: str, target: str, as_json: bool) -> None:
    from labhelpers.course.execution import start_states
    from labhelpers.lab.lab import open_lab

    with steps() as report:
        result = start_states.goto(open_lab(lab), target, progress=report)
    if as_json:
        name, kept = (record.name if record else None for record in (result.snapshot, result.automatic))
        seconds = round(result.ready_seconds, 1)
        schemas.print_document(schemas.GotoJson(lab=lab, snapshot=name, kept=kept, seconds=seconds))
    else:
        click.echo(result.describe())
        if next_step := start_states.what_to_open(target):
            click.echo(next_step)


@workshop_command(
    tr("Take a named snapshot of the lab."),
    tr("The nodes stop for a few seconds, then continue. Incidents and a recording end."),
    examples={"snapshot before-lunch": "", "goto before-lunch": tr("return to it")},
)
@lab_option
@force_option
@click.argument("name", metavar="NAME", help=tr("The snapshot's name."))
def snapshot(lab: str, name: str, force: bool) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lifecycle.snapshots import operations

    with steps() as report:
        result = operations.take(open_lab(lab), name, replace=force, progress=report)
    message = tr(
        "The snapshot {name!r} is taken; the lab is running again ({took}). Return to this snapshot: {back}",
        name=name,
        took=duration(result.ready_seconds),
        back=command_hint(f"goto {name}", lab),
    )
    click.echo(message)


@workshop_command(
    tr("List the snapshots, or delete one."),
    examples={"snapshots": "", "snapshots --delete before-lunch": ""},
)
@lab_option
@click.option("--delete", "deleted", metavar="NAME", shell_complete=_complete_snapshots, help=tr("Delete a snapshot."))
@json_option
def snapshots(lab: str, deleted: str | None, as_json: bool) -> None:
    from labhelpers.lifecycle.snapshots import operations
    from labhelpers.lifecycle.snapshots.records import read_snapshots

    paths = LabPaths(lab)
    if deleted:
        click.echo(_delete(paths, deleted), err=as_json)
        if not as_json:
            return
    records = read_snapshots(paths)
    if not (records or paths.exists or as_json):
        raise LabNotFoundError(lab)
    sizes = operations.sizes(paths)
    rows = [_row(record, records, sizes) for record in records]
    if as_json:
        schemas.print_document(schemas.SnapshotsJson(snapshots=rows))
    else:
        _print(rows)


def _delete(paths: LabPaths, name: str) -> str:
    """Delete a snapshot, and return what that has freed, and what keeps the rest of its data."""
    from labhelpers.lifecycle.snapshots import operations
    from labhelpers.lifecycle.snapshots.records import read_snapshots

    operations.find_in(paths, name)
    with steps() as report:
        report(tr("Removing the data that only this snapshot uses"), {})
        before = operations.sizes(paths)
        layers = operations.delete(paths.lab, name).layers
        after = operations.sizes(paths)
    freed = sum(size for layer, size in before.items() if layer not in after)
    sentences = [tr("The snapshot {name!r} is deleted, which freed {size}.", name=name, size=megabytes(freed))]
    others = read_snapshots(paths)
    shared = {layer for other in others for layer in other.layers}
    if in_use := sum(after.get(layer, 0) for layer in after.keys() - shared):
        message = tr(
            "The lab's present state is based on {size} of deleted snapshots. To free that, go to another state "
            "({goto}), and delete the automatic snapshot that this may take.",
            size=megabytes(in_use),
            goto=command_hint("goto 07", paths.lab),
        )
        sentences.append(message)
    if sharing := [other.name for other in others if layers and layers[0] in other.layers]:
        sentences.append(tr("Its data stays until these snapshots are deleted: {names}.", names=", ".join(sharing)))
    return "\n".join(sentences)


def _print(rows: list[schemas.SnapshotJson]) -> None:
    if not rows:
        snapshot_hint = command_hint(tr("snapshot NAME"))
        click.echo(tr("There are no snapshots yet. To take one: {keep}", keep=snapshot_hint))
        return
    kinds = {"named": tr("named"), "automatic": tr("automatic"), "state": tr("start of a chapter")}
    lines = []
    for row in rows:
        created_at = time_of_day(datetime.datetime.fromisoformat(row["created_at"]), with_date=True)
        sizes = map(megabytes, (row["size_bytes"], row["own_bytes"]))
        lines.append((row["name"], kinds[row["kind"]], created_at, *sizes))
    print_table((tr("Name"), tr("Kind"), tr("Created"), tr("Size"), tr("Not shared")), lines, right=(3, 4))


def _row(record: Snapshot, all_records: list[Snapshot], sizes: dict[str, int]) -> schemas.SnapshotJson:
    """Return a snapshot's JSON form. Deleting the snapshot frees its ``own_bytes``, unless the lab uses them."""
    shared_layers = {layer for other in all_records if other.id != record.id for layer in other.layers}
    return {
        "name": record.name,
        "kind": record.kind,
        "created_at": record.created_at,
        "size_bytes": sum(sizes.get(layer, 0) for layer in record.layers),
        "own_bytes": sum(sizes.get(layer, 0) for layer in record.layers if layer not in shared_layers),
        "layers": list(record.layers),
    }
