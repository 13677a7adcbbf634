"""The public API: its names are pinned, it is imported lazily, and the chapters import nothing else."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name

import pytest

import labhelpers

ROOT = Path(__file__).parents[3]
PUBLIC_NAMES = {
    "labhelpers:": """
        Lab current_lab open_lab chapter_tools charts experiment incidents simulation sites widgets
        BusyError CommandFailedError HostError LabError LabNotFoundError ServiceUnreachableError UnknownNodeError
        UsageError WaitTimeoutError
    """,
    "labhelpers:chapter_tools": """
        commit_times site_loss slow_faults
        ChapterSpec NotDoneError task
        MONITORING PLAYBOOK alerts client_routing consumer designs scratch_lab virtual_ip watchdog
    """,
    "labhelpers:charts": "LiveFigure incident_figure phases_figure show show_frozen",
    "labhelpers:experiment": """
        ClientSpec Outage PastSession Program Session adjust compare explain finish load mark_by_hand predict recall
        results
        start wait_for_writes writers
    """,
    "labhelpers:incidents": """
        CATALOGUE DEFAULT_MINUTES HealReport Incident IncidentSpec Leftover active heal incident inject kind_of
        leftovers AutoUndoNotRunningError HealIncompleteError IncidentNotPossibleError JournalUnwritableError
    """,
    "labhelpers:simulation": """
        CLIENT DcsSettings Durations Fault HealthCheck InitialState Outcome SimulatedCluster SimulationSummary Trace
        predict simulate ImpossibleStateError NotSimulatedError UnsupportedPatroniError
    """,
    "labhelpers:sites": "Sites clear define",
    "labhelpers:widgets": "nodemap panel partition quorum simulator",
}
"""Removing or renaming one of these names breaks the notebooks of trainers: say so in CHANGELOG.md."""
IMPORTABLE = ("labhelpers", "labhelpers.chapter_tools", "labhelpers.widgets")
IMPORT = re.compile(r"^[ \t]*(?:from (labhelpers\S*) import (.+)|import (labhelpers\S+))", re.MULTILINE)


@pytest.mark.parametrize("location", PUBLIC_NAMES)
def test_public_names_are_pinned_and_exist(location: str) -> None:
    module = resolve_name(location)
    assert sorted(module.__all__) == sorted(PUBLIC_NAMES[location].split())
    for name in module.__all__:
        getattr(module, name)


@pytest.mark.parametrize("module", IMPORTABLE)
def test_unknown_name_is_an_attribute_error(module: str) -> None:
    assert not hasattr(resolve_name(f"{module}:"), "UnknownError")


def test_import_needs_only_the_standard_library_and_loads_no_other_module() -> None:
    script = f"import sys, {', '.join(IMPORTABLE)}; print(*sorted(m for m in sys.modules if 'labhelpers' in m))"
    output = subprocess.check_output([sys.executable, "-S", "-c", script], env={"PYTHONPATH": str(ROOT)}, text=True)
    assert tuple(output.split()) == IMPORTABLE


def test_chapters_import_only_public_names() -> None:
    sources = "\n".join(path.read_text(encoding="utf-8") for path in (ROOT / "notebooks" / "src").glob("*.md"))
    imports = set(IMPORT.findall(sources))
    assert imports
    for module, names, whole_module in imports:
        assert (module or whole_module) in IMPORTABLE
        assert set(re.findall(r"\w+", names)) <= set(resolve_name(f"{module or whole_module}:").__all__)


def test_scratch_lab_is_available_before_it_is_built(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LAB", "test-api")
    scratch = labhelpers.chapter_tools.scratch_lab()
    assert scratch.name == "test-api-s"
    assert not scratch.paths.exists


@pytest.mark.parametrize("location", PUBLIC_NAMES)
def test_public_module_can_be_imported_from_and_lists_its_names(location: str) -> None:
    module = import_module(location.replace(":", ".").rstrip("."))
    assert set(dir(module)) >= set(PUBLIC_NAMES[location].split())


@pytest.mark.slow
def test_tab_finds_the_public_names_before_they_are_loaded() -> None:
    script = """if True:
        import sys
        from IPython.core.completer import provisionalcompleter
        from IPython.core.interactiveshell import InteractiveShell
        shell = InteractiveShell()
        shell.run_cell("import labhelpers")
        for text in sys.argv[1:]:
            with provisionalcompleter():
                print(*(match.text.rpartition(".")[2] for match in shell.Completer.completions(text, len(text))))
    """
    texts = [location.replace(":", ".").rstrip(".") + "." for location in PUBLIC_NAMES]
    lines = subprocess.check_output([sys.executable, "-c", script, *texts], text=True).splitlines()
    for names, line in zip(PUBLIC_NAMES.values(), lines, strict=True):
        assert set(line.split()) >= set(names.split())


def test_version_is_the_projects() -> None:
    assert f'version = "{labhelpers.__version__}"' in (ROOT / "pyproject.toml").read_text(encoding="utf-8")


def test_lab_describes_itself_and_closes_its_connections_after_with(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LAB", "test-api")
    closings = []
    with labhelpers.chapter_tools.scratch_lab() as lab:
        monkeypatch.setattr(lab.nodes, "close", lambda: closings.append(lab.name))
        assert re.fullmatch(r"<Lab 'test-api-s': cluster \d+-main, nodes .*pg-1.* in [\d.]+/24>", repr(lab))
    assert closings == ["test-api-s"]


@pytest.mark.parametrize("module", ["charts", "experiment", "incidents", "simulation", "widgets"])
def test_reference_in_the_clone_has_a_row_for_each_name(module: str) -> None:
    page = (ROOT / "docs" / "reference" / f"{module}.md").read_text(encoding="utf-8")
    names = [f"{module}.{name}" for name in PUBLIC_NAMES[f"labhelpers:{module}"].split()]
    names += labhelpers.incidents.CATALOGUE if module == "incidents" else ()
    assert [name for name in names if f"| `{name}" not in page] == []
