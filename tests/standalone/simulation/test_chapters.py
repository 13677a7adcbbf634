"""The rows of ``workshop simulate`` and the headlines of chapter 27's widget agree with the chapters' real cluster.

``python -m benchmarks.chapters`` has made ``chapters.csv`` from one batch. A real loss of commits must be possible in
the simulation, but a real run without one proves nothing.
"""

from __future__ import annotations

import csv
import re
from pathlib import Path

import pytest
import yaml

from labhelpers.cli.main import main
from labhelpers.jupyter.widgets.simulator import Choices, Run, incidents

Measurement = dict[str, str]
MEASUREMENTS = list(csv.DictReader(Path(__file__).with_name("chapters.csv").read_text(encoding="utf-8").splitlines()))
LAB = "--members pg-1,pg-2,pg-3 --dcs-nodes e1,e2,e3 --etcd-two-names"
ENDLESS = "until an operator intervenes"
BUTTONS = {scenario.name: scenario for scenario in incidents().values()}
SAME_IN_THE_WIDGET = {"primary-frozen": "primary-power-cut", "patroni-crash": "patroni-frozen"}
"""The widget has one button for each of these pairs, whose real outcomes do not differ."""


@pytest.fixture(autouse=True)
def in_english_on_wide_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    monkeypatch.setenv("COLUMNS", "200")


def name_of(measurement: Measurement) -> str:
    return f"{measurement['recording']}-{measurement['client']}"


def settings_of(measurement: Measurement) -> dict[str, object]:
    return {name: yaml.safe_load(value) for name, value in re.findall(r"(\w+)=(\w+)", measurement["settings"])}


@pytest.mark.parametrize("real", MEASUREMENTS, ids=name_of)
def test_row_agrees_with_the_real_cluster(real: Measurement, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "now.yml"
    path.write_text(yaml.safe_dump(settings_of(real)), encoding="utf-8")
    options = f"{LAB} --scenario {real['scenario']} --clients {real['client']} {real['options']}"
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["simulate", str(path), *options.split()])
    row = re.search(rf"(?m)^. {real['scenario']} +(.*)", capfd.readouterr().out)
    assert row, "the table has no such row"
    writers, outage, *loss = re.split(" {2,}", row[1])

    assert writers.startswith(real["accepts_writes"])
    assert (outage != ENDLESS) == (real["client_writes"] == "yes")
    assert loss not in ([], ["unknown"]) or real["lost"] == "0"


def button_of(measurement: Measurement) -> str | None:
    """Return the widget's scenario for a measurement, if it has one and can be given the same settings."""
    name = SAME_IN_THE_WIDGET.get(measurement["scenario"], measurement["scenario"])
    settings = settings_of(measurement)
    has_controls = settings.get("synchronous_mode") != "quorum" and measurement["options"] in ("", "--watchdog")
    return name if name in BUTTONS and measurement["client"] == "libpq" and has_controls else None


@pytest.mark.parametrize("real", [one for one in MEASUREMENTS if button_of(one)], ids=name_of)
def test_headline_agrees_with_the_real_cluster(real: Measurement) -> None:
    settings = {name: value for name, value in settings_of(real).items() if hasattr(Choices, name)}
    choices = Choices(**settings, watchdog="--watchdog" in real["options"])  # type: ignore[arg-type]
    headline = str(Run(BUTTONS[button_of(real) or ""], choices).headline)
    client_writes = not re.search("had not resumed|cannot write", headline)
    if "split brain" in headline:
        writers = "both"
    else:
        writers = (
            "a replica" if re.search("pg-[23] took over", headline) else "same leader" if client_writes else "nobody"
        )

    assert (writers, client_writes) == (real["accepts_writes"], real["client_writes"] == "yes"), headline
    assert "lacks acknowledged commits" in headline or real["lost"] == "0"
