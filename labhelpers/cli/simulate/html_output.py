"""Writes the results of ``workshop simulate`` as one HTML page that needs no network.

The page shows the table of outcomes, and a chart of one typical run of each scenario.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from importlib.metadata import version
from pathlib import Path

from labhelpers.cli.simulate import description
from labhelpers.common.errors import UsageError
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import language, tr
from labhelpers.simulation import Trace
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.results import ScenarioResult, Surprise
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec

BEGIN = "<!doctype html>"


def require_place(path: Path) -> None:
    """Verify that the page can be written without overwriting another kind of file. Call it before simulating.

    Raises:
        UsageError: The directory does not exist, or the file exists and is not an HTML page.
    """
    if not path.parent.is_dir():
        raise UsageError(tr("There is no directory {directory}.", directory=path.parent))
    if path.exists():
        with path.open("rb") as file:
            if file.read(len(BEGIN)).lower() != BEGIN.encode():
                raise UsageError(
                    tr(
                        "{path} exists and is not an HTML page, so it is not overwritten. Choose another name.",
                        path=path,
                    )
                )


def write_page(
    path: Path,
    spec: ClusterSpec,
    settings: EffectiveSettings,
    results: Sequence[ScenarioResult],
    *,
    findings: Sequence[Surprise],
    sources: Sequence[str],
    seeds: range,
) -> None:
    """Write the page with the results of all scenarios.

    Args:
        path: The page's file, which is overwritten.
        sources: The names of the input, without passwords.
    """
    pictures = {
        result.scenario.name: _picture(spec, result.scenario, result.typical) for result in results if result.typical
    }
    template = environment(language(), "labhelpers.cli.simulate").get_template("simulation.html.j2")
    page = template.render(
        spec=spec,
        settings=settings,
        results=results,
        formatting=formatting,
        description=description,
        findings=findings,
        sources=sources,
        seeds=seeds,
        date=datetime.now().astimezone().strftime("%Y-%m-%d %H:%M %Z"),
        versions={"Patroni": patroni_version(), "Patroni Workshop": version("patroni-workshop")},
        pictures=pictures,
    )
    path.write_text(page, encoding="utf-8")


def _picture(spec: ClusterSpec, scenario: Scenario, trace: Trace) -> str:
    """Render a simulated run as SVG."""
    from labhelpers.recording.charts.data import chart_data_of
    from labhelpers.recording.charts.headline import Headline
    from labhelpers.recording.charts.incident import Size
    from labhelpers.recording.charts.svg import WIDTH, picture
    from labhelpers.recording.simulated import recording_of, simulated_figure

    chart_data = chart_data_of(recording_of(spec.cluster, scenario, trace))
    return picture(simulated_figure(chart_data, Headline(), Size(WIDTH)), scenario.name)
