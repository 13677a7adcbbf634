"""``workshop trial``: measures the user's own settings and program on a real cluster, and judges them."""

from __future__ import annotations

import math
import shlex
import shutil
import signal
import sys
from contextlib import redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import FILE, NUMBER, json_option, postgres_option
from labhelpers.cli.printing import page_address, steps, warn
from labhelpers.cli.simulate.command import TABLE_RUNS, complete_scenarios, sources_argument
from labhelpers.cli.simulate.options import cluster_options
from labhelpers.common import schemas
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import validate_lab_name
from labhelpers.lab.edition import Edition
from labhelpers.simulation.patroni_versions import use_patroni

if TYPE_CHECKING:
    from labhelpers.recording.collectors.program import Program
    from labhelpers.trial.plan import Plan
    from labhelpers.trial.verdict import Run

MOST_RUNS, LONGEST_OUTAGE_SECONDS = 50, 3600


def _parse_command(ctx: click.Context, param: click.Parameter, value: str | None) -> list[str]:
    try:
        words = shlex.split(value or "")
    except ValueError:
        words = []
    if value is not None and not words:
        raise click.BadParameter(tr("Give a command, and close its quotes."))
    if words and not shutil.which(words[0]):
        raise click.BadParameter(tr("There is no command {name!r}. Install it, or give its path.", name=words[0]))
    return words


def _parse_outage(ctx: click.Context, param: click.Parameter, value: float | None) -> float | None:
    if value is not None and not (math.isfinite(value) and 0 <= value <= LONGEST_OUTAGE_SECONDS):
        raise click.BadParameter(tr("Give from 0 to {maximum} seconds.", maximum=LONGEST_OUTAGE_SECONDS))
    return value


@workshop_command(
    tr("Measure your own settings and application on a real cluster."),
    tr(
        "It reads what `simulate` reads, builds a lab of its own, plays each scenario there, and stops the lab. The "
        "exit status is 0 if every run was measured and within the limits, 3 if a limit was missed, and 1 if the "
        "trial failed or a figure is unknown."
    ),
    examples={
        "trial patroni.yml": "",
        "trial patroni.yml --max-outage 45 --max-lost 0": "",
        "trial patroni.yml --program 'python shop.py' --html trial.html": "",
    },
)
@sources_argument
@cluster_options
@click.option("--round-trip-ms", type=NUMBER, metavar="MS", help=tr("The round trip between the sites. Default: 0."))
@click.option(
    "--setup",
    metavar="COMMAND",
    callback=_parse_command,
    help=tr("Run this once on the new cluster, with a program's libpq variables and without a shell."),
)
@click.option(
    "--program",
    "argv",
    metavar="COMMAND",
    callback=_parse_command,
    help=tr("Your application. It prints the UUID of each confirmed commit, or what --pattern describes."),
)
@click.option("--pattern", metavar="REGEX", help=tr("The program's line for a commit, with a group named key."))
@click.option("--stored", metavar="QUERY", help=tr("A query for the program's stored keys, to count the lost ones."))
@click.option("--program-site", metavar="SITE", help=tr("The program's site. Default: near every node."))
@click.option(
    "--scenario",
    "patterns",
    multiple=True,
    metavar="PATTERN",
    shell_complete=complete_scenarios,
    help=tr("Play these scenarios instead of the default ones, such as 'site-*'. Repeatable."),
)
@click.option("--runs", type=click.IntRange(1, MOST_RUNS), default=1, help=tr("The runs of each scenario. Default: 1."))
@click.option(
    "--max-outage", type=NUMBER, callback=_parse_outage, metavar="SECONDS", help=tr("The longest outage that passes.")
)
@click.option("--max-lost", type=click.IntRange(0), metavar="N", help=tr("The most lost commits that pass."))
@click.option("--html", "page", type=FILE, metavar="FILE", help=tr("Also write a page with the verdict and charts."))
@click.option("--lab", default="trial", metavar="NAME", help=tr("The name of the trial's own lab. Default: trial."))
@postgres_option
@json_option
def trial(
    sources: tuple[str, ...],
    round_trip_ms: float | None,
    setup: list[str],
    argv: list[str],
    pattern: str | None,
    stored: str | None,
    program_site: str | None,
    patterns: tuple[str, ...],
    runs: int,
    max_outage: float | None,
    max_lost: int | None,
    page: Path | None,
    lab: str,
    edition: Edition | None,
    as_json: bool,
    patroni: str | None,
    **option_values: Any,
) -> None:
    from labhelpers.simulation.sources.release import choose_release
    from labhelpers.simulation.sources.rest_api import TlsFiles

    validate_lab_name(lab)
    if not argv and (pattern or stored or program_site):
        raise UsageError(tr("--pattern, --stored and --program-site need --program."))
    if argv and max_lost is not None and not stored:
        raise UsageError(tr("--max-lost needs --stored, without which the program's lost commits are unknown."))
    choice = choose_release(sources, TlsFiles(*(option_values[name] for name in ("cacert", "cert", "key"))), patroni)
    use_patroni(choice.release)  # before anything imports Patroni

    from labhelpers.cli.simulate.html_output import require_place
    from labhelpers.cli.trial.report import Report
    from labhelpers.lab.nodes.topology import load_topology
    from labhelpers.recording.collectors.program import Program
    from labhelpers.simulation.report.pool import Simulator
    from labhelpers.simulation.spec.cluster import describe
    from labhelpers.simulation.spec.options import ClusterOptions
    from labhelpers.trial.plan import Layout, Limits, make_plan
    from labhelpers.trial.verdict import EXIT_STATUSES

    if page:
        require_place(page)
    program = Program(argv, stored=stored, pattern=pattern) if argv else None
    topology = load_topology(lab, edition=edition)
    layout = Layout.of(describe(sources, ClusterOptions(patroni=choice, **option_values)), topology)
    with Simulator(range(TABLE_RUNS)) as simulator:
        plan = make_plan(layout, patterns, simulator, runs, Limits(max_outage, max_lost), round_trip_ms, program_site)
    report = Report(plan, choice, topology)
    with redirect_stdout(sys.stderr if as_json else sys.stdout):
        report.print_plan()
        report.runs = _carry_out(plan, lab, edition, choice.release, setup, program)
    if as_json:
        schemas.print_document(report.document())
    else:
        report.print_results()
    if page:
        report.write_page(page)
        click.echo(tr("HTML report: {address}", address=page_address(page.absolute())), err=as_json)
    click.get_current_context().exit(EXIT_STATUSES[report.verdict])


def _carry_out(
    plan: Plan, name: str, edition: Edition | None, release: str, setup: list[str], program: Program | None
) -> list[Run]:
    """Play every run. An error in the first ends the trial, since the others would repeat it."""
    from labhelpers.cli.lab import ensure_packages
    from labhelpers.common.suggested_commands import selecting
    from labhelpers.lifecycle.requirements import require_lab_support
    from labhelpers.trial import cluster
    from labhelpers.trial.run import play
    from labhelpers.trial.verdict import Run

    for ending in (signal.SIGTERM, signal.SIGHUP):  # CI cancels a job with the first; the lab must still stop
        signal.signal(ending, signal.default_int_handler)
    ensure_packages()
    require_lab_support()
    schedule = list(plan.schedule())
    runs: list[Run] = []
    with selecting(name), steps() as progress, cluster.own_lab(name, edition, progress) as lab:
        cluster.create(lab, plan, release, setup, progress)
        for number, (case, delay) in enumerate(schedule, start=1):
            try:
                progress(tr("Starting the cluster"), {})
                if runs:
                    cluster.restore(lab)
                cluster.start(lab, plan.layout, case)
                step = tr(
                    "Run {number} of {total}: {name}", number=number, total=len(schedule), name=case.scenario.name
                )
                progress(step, {})
                runs.append(play(lab, plan, case, delay, program))
            except LabError as error:
                if not runs:
                    raise
                progress.end()
                warn(error)
                runs.append(Run(case, failure=str(error)))
    return runs
