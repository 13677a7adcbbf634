"""``workshop sites``: show, define or remove the lab's sites."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from itertools import combinations

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import NUMBER, lab_option
from labhelpers.cli.printing import print_table
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr


@workshop_command(
    tr("Show or define the lab's sites."),
    tr("A site's name then stands for its nodes. Sites outlast heal and stop, and a snapshot has its own."),
    examples={
        "sites": "",
        "sites A=pg-1,pg-2,e1 B=pg-3,e2 C=e3 --round-trip-ms 8": "",
        "sites --clear": "",
    },
)
@lab_option
@click.option(
    "--round-trip-ms",
    "round_trips",
    metavar="[SITE,SITE=]MS",
    multiple=True,
    help=tr("The round trip between two sites, or between all others; by default 0."),
)
@click.option("--clear", is_flag=True, help=tr("Remove the sites."))
@click.argument("words", nargs=-1, metavar="[SITE=NODE,...]...", help=tr("A site and its nodes, such as B=pg-3,e2."))
def sites(lab: str, round_trips: tuple[str, ...], clear: bool, words: tuple[str, ...]) -> None:
    from labhelpers.lab.lab import open_lab
    from labhelpers.lab.nodes.topology import sites_hint
    from labhelpers.lifecycle import sites as lab_sites

    nodes = {name: nodes for name, _, nodes in (word.partition("=") for word in words) if nodes}
    if len(nodes) < len(words) or (round_trips and not words) or (clear and words):
        message = tr(
            "Give each site once, with its nodes, or --clear alone. For example: {sites}", sites=sites_hint(lab)
        )
        raise UsageError(message)
    with closing(open_lab(lab)) as opened_lab:
        if clear:
            lab_sites.clear(opened_lab)
        elif nodes:
            lab_sites.define(opened_lab, nodes, _by_pair(list(nodes), round_trips))
        present = opened_lab.topology.sites
    if not present:
        click.echo(tr("The lab has no sites. Define them: {sites}", sites=sites_hint(lab)))
        return
    print_table((tr("Site"), tr("Nodes")), [(site, " ".join(own)) for site, own in present.nodes.items()])
    click.echo(present.round_trips_text())


def _by_pair(names: Sequence[str], round_trips: Sequence[str]) -> dict[tuple[str, str], float]:
    given: dict[tuple[str, str], float] = {}
    default = 0.0
    for pair, _, number in (word.rpartition("=") for word in round_trips):
        site, _, other = pair.partition(",")
        if pair:
            given[site, other] = NUMBER(number)
        else:
            default = NUMBER(number)
    return {pair: default for pair in combinations(names, 2) if pair[::-1] not in given} | given
