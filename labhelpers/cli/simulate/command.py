"""``workshop simulate``: simulates how the user's own cluster reacts to faults, without a lab."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from click.shell_completion import CompletionItem

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import FILE, json_option
from labhelpers.cli.simulate.options import cluster_options
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_versions import use_patroni

MAX_RUNS = 200
TABLE_RUNS = 8
"""The default for a plain table. A comparison depends on rare outcomes, and takes ``RUNS``."""


def complete_scenarios(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Complete the name of a scenario, among those of a default cluster with three members."""
    from labhelpers.simulation import SimulatedCluster
    from labhelpers.simulation.report.scenarios import scenarios_for
    from labhelpers.simulation.spec.cluster import ClusterSpec

    default_spec = ClusterSpec(SimulatedCluster({f"pg-{number}": {} for number in range(1, 4)}), "pg-1")
    scenarios = (scenario for scenario in scenarios_for(default_spec) if scenario.name.startswith(incomplete))
    return [CompletionItem(scenario.name, help=scenario.title) for scenario in scenarios]


sources_argument = click.argument(
    "sources",
    nargs=-1,
    required=True,
    metavar="SOURCE...",
    type=click.Path(),
    help=tr("A Patroni configuration file, or the address of a member's REST API."),
)


@workshop_command(
    tr("Simulate how your own Patroni cluster reacts to faults."),
    tr(
        "Patroni's own code runs on virtual time, with your settings: it needs no lab, and changes nothing. SOURCE is "
        "a member's configuration file or directory, or one for each member; a file of PATRONI_* variables; the output "
        "of `patronictl show-config`; "
        "the URL of a member's REST API, which is only read; or - for the standard input. Passwords in them are "
        "neither printed nor kept. What they do not say is assumed, and listed below the result."
    ),
    examples={
        "simulate patroni.yml": "",
        "simulate http://db1:8008 db*.yml": tr("a running cluster"),
        "simulate patroni.yml --against new.yml": tr("what would change"),
        "simulate patroni.yml --tell primary-frozen": tr("trace a run"),
    },
)
@sources_argument
@click.option(
    "--against", type=click.Path(), metavar="SOURCE", help=tr("A second configuration: show only the differences.")
)
@cluster_options
@click.option(
    "--tell",
    metavar="SCENARIO",
    shell_complete=complete_scenarios,
    help=tr("Show the trace of one run: Patroni's log, with the lines of its source."),
)
@click.option(
    "--scenario",
    "patterns",
    multiple=True,
    metavar="PATTERN",
    shell_complete=complete_scenarios,
    help=tr("Simulate only these scenarios, such as 'primary-*'. Repeatable."),
)
@click.option(
    "--runs",
    type=click.IntRange(1, MAX_RUNS),
    help=tr("The number of runs of each scenario. Default: 8; with --against, 16."),
)
@click.option("--seed", type=click.IntRange(0, 2**31), default=0, help=tr("The seed of the first run. Default: 0."))
@click.option(
    "--html",
    "page",
    type=FILE,
    metavar="FILE",
    help=tr("Also write an HTML report, with all details and a chart of each scenario."),
)
@click.option("--verbose", is_flag=True, help=tr("Also show the settings, every assumption and the legend."))
@json_option
def simulate(
    sources: tuple[str, ...],
    against: str | None,
    tell: str | None,
    patterns: tuple[str, ...],
    runs: int | None,
    seed: int,
    page: Path | None,
    verbose: bool,
    as_json: bool,
    patroni: str | None,
    **option_values: Any,
) -> None:
    from labhelpers.simulation.report.fork_server import start_fork_server
    from labhelpers.simulation.sources.release import choose_release
    from labhelpers.simulation.sources.rest_api import TlsFiles

    if against and (tell or page):
        raise UsageError(tr("--against cannot be combined with --tell or --html."))
    tls = TlsFiles(option_values["cacert"], option_values["cert"], option_values["key"])
    choice = choose_release([*sources, against] if against else sources, tls, patroni)
    use_patroni(choice.release)
    start_fork_server()  # now, so that its imports and those below run side by side
    from labhelpers.simulation.report.pool import Simulator

    runs = runs or (RUNS if against else TABLE_RUNS)
    with Simulator(range(seed, seed + runs)) as simulator:
        from labhelpers.cli.simulate.runner import Report
        from labhelpers.simulation.report.scenarios import scenario_named, select_scenarios
        from labhelpers.simulation.spec.cluster import describe, describe_other
        from labhelpers.simulation.spec.options import ClusterOptions

        options = ClusterOptions(patroni=choice, **option_values)
        spec = describe(sources, options)
        report = Report(simulator, spec, choice, sources, as_json=as_json, page=page, verbose=verbose)
        scenarios = select_scenarios(spec, patterns)
        if against:
            report.compare(describe_other(against, options, spec), against, scenarios)
        elif tell:
            report.tell(scenario_named(spec, tell))
        else:
            report.table(scenarios)
    click.get_current_context().exit(report.finish())
