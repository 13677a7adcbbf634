"""The output of ``workshop simulate``: the table, the JSON document, the comparison and the trace."""

from __future__ import annotations

import json
import math
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from labhelpers.cli.main import main
from labhelpers.cli.simulate.json_output import results_document
from labhelpers.cli.simulate.text_output import Sheet
from labhelpers.common import schemas
from labhelpers.simulation import Outcome
from labhelpers.simulation.outcomes import effects
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.tolerance import SurvivalLimit
from tests.support.documents import read_document

pytestmark = pytest.mark.usefixtures("english")

Simulate = Callable[..., tuple[int, str]]


@pytest.fixture
def simulate(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> Simulate:
    """Run the command on a dynamic configuration, and return its exit status and standard output."""

    def run(settings: str, options: str) -> tuple[int, str]:
        path = tmp_path / "now.yml"
        path.write_text(settings, encoding="utf-8")
        with pytest.raises(SystemExit) as end:
            main(["simulate", str(path), *options.split()])
        assert isinstance(end.value.code, int)
        return end.value.code, capfd.readouterr().out

    return run


def test_failed_simulation_has_no_bound_on_its_outage() -> None:
    result = ScenarioResult(Scenario("other", "", ()), (), (), None, "KeyError")
    assert result.worst_outage_seconds == math.inf


FAILOVER = Outcome("another", ("db2",), 25, 25, 0, 0)
NO_LEADER = Outcome("nobody", (), 0, None, None, 0)
SPLIT_BRAIN = Outcome("both", ("db1", "db2"), 20, 0.25, 9, 30)


@pytest.mark.parametrize(
    ("outcomes", "outage", "lost", "two_writers"),
    [
        ((), "unknown", "unknown", "unknown"),
        ((FAILOVER,), 26, 0, 0),
        ((FAILOVER, NO_LEADER), 1e9, "unknown", 0),
        ((NO_LEADER, SPLIT_BRAIN), 1e9, 1e9, 1e9),
    ],
)
def test_json_tells_an_unknown_time_from_an_unbounded_one(
    outcomes: tuple[Outcome, ...], outage: float | str, lost: float | str, two_writers: float | str
) -> None:
    result = ScenarioResult(Scenario("other", "", ()), outcomes, effects(outcomes), None)
    document: Any = read_document(json.dumps(results_document([result])), schemas.SimulatedResultsJson)
    [row] = document["scenarios"]
    assert [row[f"worst_{name}_seconds"] for name in ("outage", "lost", "two_writers")] == [outage, lost, two_writers]


@pytest.mark.parametrize("language", ["en", "fr"])
@pytest.mark.parametrize("prefix", ["", "+ "])
def test_the_table_fits_into_80_columns(
    prefix: str, language: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("WORKSHOP_LANGUAGE", language)
    _, replica = names = "db1", "db2"
    outcomes = (
        Outcome("both", names, 20, 0.25, 9, 30),
        Outcome("read-only", (), 14, None, None, 0),
        Outcome("another", (replica,), 302, 302, 400, 0),
        Outcome("another", (replica,), 310, 310, 400, 0),
    )
    scenario = Scenario("frankfurt-cut-from-amsterdam", "", ())
    sheet = Sheet()
    sheet.heading(prefix + "  ")
    sheet.row(ScenarioResult(scenario, outcomes, effects(outcomes), None), False, prefix)
    sheet.row(ScenarioResult(scenario, (), (), None, limit=SurvivalLimit(21)), False, prefix)
    output = capsys.readouterr().out
    assert max(map(len, output.splitlines())) <= 80
    assert all(text in output for text in (scenario.name, "302–311", "100", "21"))


@pytest.mark.slow
def test_permanent_outage_is_a_number_in_json_and_no_error(simulate: Simulate) -> None:
    status, output = simulate("ttl: 30", "--scenario dcs-lost --runs 2 --seed 5 --json")
    document: Any = read_document(output, schemas.SimulateJson)
    assert (status, document["seed"], document["settings"]["ttl"]) == (0, 5, 30) and "null" not in output
    assert (document["schema_version"], document["scenarios"][0]["worst_outage_seconds"]) == (5, 1e9)
    assert "failsafe_mode" in document["surprises"][0]["settings"]


@pytest.mark.slow
def test_loss_of_the_main_site_is_unknown_in_the_table_the_json_and_the_page(
    simulate: Simulate, tmp_path: Path
) -> None:
    page = tmp_path / "page.html"
    options = "--members 2 --site a=pg-1,e1,e2 --site b=pg-2,e3 --scenario site-a-lost --scenario dcs-lost --runs 1"
    rows = [line for line in simulate("ttl: 30", options)[1].splitlines() if "  nobody" in line]
    assert [(row.split()[1], row.endswith("unknown")) for row in rows] == [("dcs-lost", False), ("site-a-lost", True)]
    document = json.loads(simulate("ttl: 30", f"{options} --json --html {page}")[1])
    losses = [(row["worst_lost_seconds"], row["effects"][0]["lost_seconds"]) for row in document["scenarios"]]
    assert losses == [(0, 0), ("unknown", "unknown")]
    assert page.read_text(encoding="utf-8").count("<td>unknown</td>") == 1


@pytest.mark.slow
def test_a_comparison_reports_only_what_the_settings_change(simulate: Simulate, tmp_path: Path) -> None:
    other = tmp_path / "new.yml"
    other.write_text("{primary_start_timeout: 25, check_timeline: true, postgresql: {use_pg_rewind: true}}")
    _, output = simulate(
        "ttl: 30", f"--against {other} --scenario dcs-majority-lost --scenario *-hangs --runs 1 --json"
    )
    assert [scenario["name"] for scenario in json.loads(output)["scenarios"]] == ["postgres-start-hangs"]


@pytest.mark.slow
def test_tell_option_prints_the_promotion_near_the_top_and_html_report_names_the_input_file(
    simulate: Simulate, tmp_path: Path
) -> None:
    page = tmp_path / "page.html"
    _, output = simulate("ttl: 30", f"--tell primary-frozen --runs 1 --html {page}")
    assert "promoted self to leader" in "".join(output.splitlines()[:10])
    assert "now.yml" in page.read_text(encoding="utf-8")


@pytest.mark.long
def test_longest_tolerated_dcs_outage_does_not_depend_on_the_number_of_runs(simulate: Simulate) -> None:
    few, many = (simulate("ttl: 30", f"--scenario longest-dcs-outage --json --runs {runs}")[1] for runs in (1, 16))
    assert json.loads(few)["limits"] == json.loads(many)["limits"]
