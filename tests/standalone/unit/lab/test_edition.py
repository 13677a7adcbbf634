"""A lab keeps the versions with which it was built, and what is shown to its trainee follows them."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers.common import paths
from labhelpers.common.errors import LabError, UsageError
from labhelpers.course.authoring.catalogue import OWN
from labhelpers.course.authoring.installer import edition_folder, install
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.incidents.prediction import healthy, predict
from labhelpers.lab.edition import DEFAULT_EDITION, EDITION_VARIABLE, NEXT_EDITION, find_edition, lab_edition
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.simulation import Fault
from labhelpers.simulation.patroni_versions import patroni_version


@pytest.fixture
def record(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file in which the lab ``mine`` records that it has the next versions."""
    monkeypatch.setattr(paths, "STATE", tmp_path)
    path = paths.LabPaths("mine").edition
    path.parent.mkdir(parents=True)
    path.write_text("next-5.0\n")
    return path


def test_each_lab_has_its_own_versions(record: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(EDITION_VARIABLE, "16")
    script = 'systemctl stop $patroni_unit; ls $data_dir.old "$versions" $$'
    assert load_topology("mine").fill(script) == (
        'systemctl stop patroni@18-main; ls /var/lib/postgresql/18/main.old "$versions" $$'
    )
    assert load_topology("new").instance == "16-main"


def test_versions_of_an_existing_lab_cannot_be_changed(record: Path) -> None:
    assert lab_edition("mine", NEXT_EDITION) == NEXT_EDITION
    with pytest.raises(UsageError, match=r"has PostgreSQL 18.*down --lab mine"):
        lab_edition("mine", DEFAULT_EDITION)


def test_a_stored_next_keeps_its_patroni_and_its_notebooks(record: Path) -> None:
    record.write_text("next\n")
    edition = lab_edition("mine", find_edition("next"))
    assert (edition.patroni_version, edition_folder(edition).name) == ("4.1", "postgres-next")
    assert edition == lab_edition("mine", find_edition("next-4.1"))
    assert lab_edition("new", find_edition("next")).patroni_version == "5.0"


def test_damaged_edition_file_is_an_error(record: Path) -> None:
    record.write_bytes(b"\xff")
    with pytest.raises(LabError, match="edition is damaged"):
        load_topology("mine")


@pytest.mark.parametrize("name", ["9.6", "99", "", "../next"])
def test_unknown_version_is_refused_with_the_known_ones(name: str) -> None:
    with pytest.raises(UsageError, match=r"default, next, next-4\.1, 15"):
        find_edition(name)


@pytest.mark.parametrize(("number", "minimum"), [("19", 16), ("24", 17)])
def test_chapter_says_which_version_it_needs(number: str, minimum: int) -> None:
    chapter = load_chapter(number)
    assert f"needs PostgreSQL {minimum}" in str(chapter.why_unavailable(find_edition(str(minimum - 1))))
    assert chapter.why_unavailable(find_edition(str(minimum))) is None


def test_prediction_names_the_simulated_patroni_if_the_nodes_have_another() -> None:
    cluster, fault = healthy(("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")), Fault("freeze", ("pg-1",))
    other, same = (replace(cluster, nodes_patroni=minor) for minor in ("3.3", patroni_version().rpartition(".")[0]))
    assert f"Simulated with Patroni {patroni_version()}." in predict(other.ask(fault)).short()
    assert "Patroni" not in predict(same.ask(fault)).short()


@pytest.mark.slow
def test_generated_notebooks_keep_a_trainees_edits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(OWN, str(tmp_path))
    install(NEXT_EDITION)
    notebook = tmp_path / "postgres-next-5.0" / "fr" / "07_failover.ipynb"
    assert "patroni@18-main" in notebook.read_text(encoding="utf-8")
    notebook.write_text("edited")
    install(NEXT_EDITION)
    assert notebook.read_text() == "edited"
