"""``workshop simulate``: simulates how the user's own cluster reacts to faults, without a lab."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from labhelpers.cli.command_decorators import workshop_command
from labhelpers.cli.options import FILE, json_option
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation.model import RUNS

MAX_RUNS = 200


def _complete_faults(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Complete the name of a scenario, among those of a default cluster with three members."""
    from labhelpers.simulation import SimulatedCluster
    from labhelpers.simulation.report.cluster_spec import ClusterSpec
    from labhelpers.simulation.report.scenarios import scenarios_for

    default_spec = ClusterSpec(SimulatedCluster({f"pg-{number}": {} for number in range(1, 4)}), "pg-1")
    scenarios = (scenario for scenario in scenarios_for(default_spec) if scenario.name.startswith(incomplete))
    return [CompletionItem(scenario.name, help=scenario.title) for scenario in scenarios]


def _parse_sites(ctx: click.Context, param: click.Parameter, values: Sequence[str]) -> dict[str, tuple[str, ...]]:
    sites: dict[str, tuple[str, ...]] = {}
    for value in values:
        name, _, nodes = value.partition("=")
        machines = tuple(filter(None, (node.strip() for node in nodes.split(","))))
        if not name.isidentifier() or name in sites or not machines:
            raise UsageError(tr("{given!r} is not a site. One looks like this: paris=pg-1,e1", given=value))
        sites[name] = machines
    site_counts = Counter(node for site in sites.values() for node in set(site))
    if duplicates := [node for node, count in site_counts.items() if count > 1]:
        raise UsageError(tr("A node is in one site only: {nodes}.", nodes=", ".join(sorted(duplicates))))
    return sites


@workshop_command(
    tr("Simulate how your own Patroni cluster reacts to faults."),
    tr(
        "Patroni's own code runs on virtual time, with your settings: there is no lab, and nothing is "
        "touched. SOURCE is the configuration file of a member, or one for each; what `patronictl "
        "show-config` prints; or the address of a member's REST API, which is only read. Passwords in them "
        "are neither printed nor kept."
    ),
    examples={
        "simulate patroni.yml": "",
        "simulate http://db1:8008": tr("a running cluster"),
        "simulate patroni.yml --against new.yml": tr("what would change"),
        "simulate patroni.yml --tell primary-frozen": tr("trace a run"),
    },
)
@click.argument(
    "sources",
    nargs=-1,
    required=True,
    metavar="SOURCE...",
    type=click.Path(),
    help=tr("A Patroni configuration file, or the address of a member's REST API."),
)
@click.option(
    "--against", type=click.Path(), metavar="SOURCE", help=tr("A second configuration: show only the differences.")
)
@click.option("--members", type=click.IntRange(1, 9), help=tr("How many members there are."))
@click.option("--etcd", type=click.IntRange(1, 9), help=tr("How many etcd members there are."))
@click.option(
    "--etcd-two-names",
    "etcd_has_two_names",
    is_flag=True,
    help=tr("etcd advertises other names than Patroni's file has for it, as in the lab: Patroni tries each twice."),
)
@click.option("--leader", metavar="MEMBER", help=tr("The leader before the fault. Default: the first member."))
@click.option(
    "--site",
    "sites",
    multiple=True,
    callback=_parse_sites,
    metavar="NAME=NODES",
    help=tr("The nodes of a site, such as paris=pg-1,e1. It can be lost or cut off; once for each site."),
)
@click.option(
    "--tell",
    metavar="FAULT",
    shell_complete=_complete_faults,
    help=tr("Show the trace of one run: Patroni's log, with the lines of its source."),
)
@click.option(
    "--runs",
    type=click.IntRange(1, MAX_RUNS),
    default=RUNS,
    show_default=True,
    help=tr("How often each fault is simulated."),
)
@click.option(
    "--html",
    "page",
    type=FILE,
    metavar="FILE",
    help=tr("Write the results as a page too, with the outages and a typical run of each fault."),
)
@json_option
def simulate(
    sources: tuple[str, ...],
    against: str | None,
    tell: str | None,
    runs: int,
    page: Path | None,
    as_json: bool,
    **cluster_options: Any,
) -> None:
    from labhelpers.cli import simulate_output as printing
    from labhelpers.recording.charts.simulation_page import require_place, write_page
    from labhelpers.simulation.report.clamped_settings import effective_settings
    from labhelpers.simulation.report.cluster_spec import ClusterOptions, describe, describe_other
    from labhelpers.simulation.report.process_pool import SimulationJob, require_all, results
    from labhelpers.simulation.report.scenarios import scenario_named, scenarios_for

    if against and (tell or page):
        raise UsageError(tr("--against shows a comparison: it goes neither with --tell nor with --html."))
    if page:
        require_place(page)
    options = ClusterOptions(**cluster_options)
    spec = describe(sources, options)
    specs = (spec, describe_other(against, options, spec)) if against else (spec,)
    scenarios = (scenario_named(spec, tell),) if tell else scenarios_for(spec)
    jobs = [SimulationJob(variant, scenario, runs) for scenario in scenarios for variant in specs]
    with results(jobs) as result_stream:
        settings = [effective_settings(variant) for variant in specs]  # while the first results are being computed
        if as_json:
            scenario_results = printing.print_document(spec, settings, result_stream, with_trace=tell is not None)
        elif against:
            printing.print_differences(spec, settings, printing.differing(result_stream), (*sources, against))
            return
        elif tell:
            scenario_results = [next(result_stream)]
            printing.print_trace(spec, scenario_results[0])
        else:
            scenario_results = printing.print_table(spec, settings[0], result_stream)
    if page:
        write_page(page, spec, settings[0], scenario_results)
        if not as_json:
            click.echo(tr("The page: {address}", address=page.absolute().as_uri()))
    if not as_json:
        require_all(scenario_results)
