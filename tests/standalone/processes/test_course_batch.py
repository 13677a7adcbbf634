"""Batch runs of small chapters that need no lab: execution, skipping and the report."""

from __future__ import annotations

import dataclasses
import json
import os
import signal
import subprocess
import sys
import textwrap
from collections.abc import Callable
from pathlib import Path
from typing import Any

import nbformat
import pytest

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import Language
from labhelpers.common.state_files import decode
from labhelpers.course.authoring.catalogue import chapter_files, clone_root, foundations
from labhelpers.course.authoring.generator import generate
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.execution.executor import CellStarted, first_line
from labhelpers.course.execution.kernels import batch_kernel_manager, sweep_sockets
from labhelpers.course.execution.results import ChapterRecord, RunRecord
from labhelpers.trainer.batch import runner
from labhelpers.trainer.batch.report import report_html, write_report
from tests.support.course_files import read_course

pytestmark = pytest.mark.filterwarnings("ignore")


class Silent:
    """Shows nothing."""

    def chapter_started(self, chapter: Chapter, position: int, total: int) -> None: ...

    def note(self, chapter: Chapter, text: str) -> None: ...

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None: ...

    def chapter_ended(self, record: ChapterRecord) -> None: ...


class NoCheckpoints:
    """Changes nothing: chapters run on the lab as they find it."""

    def prepare(self, chapter: Chapter, say: Callable[[str], None]) -> str | None:
        return None

    def has_checkpoint(self, chapter: Chapter) -> bool:
        return False

    def remember(self, chapter: Chapter, say: Callable[[str], None]) -> None: ...

    def versions(self) -> dict[str, str]:
        return {}


def add_chapter(directory: Path, name: str, *cells: str, header: str = "") -> None:
    fences = []
    for cell in cells:
        fences.append(f"```{{code-cell}} ipython3\n{textwrap.dedent(cell).strip()}\n```\n")
    text = f'---\ntitle: {{en: "{name}", fr: "{name} fr"}}\n{header}\n---\n' + "\n".join(fences)
    (directory / "src").mkdir(parents=True, exist_ok=True)
    (directory / "src" / f"{name}.md").write_text(text, encoding="utf-8")


def run(directory: Path, output: Path, language: Language = "en", **options: Any) -> RunRecord:
    course = read_course(directory)
    generate(course, directory)
    options = {"watcher": Silent(), "checkpoints": NoCheckpoints(), **options}
    return runner.run_batch(
        list(zip(chapter_files(directory), course, strict=True)),
        foundations=foundations(course),
        lab="test-none",
        language=language,
        output=output,
        **options,
    )


def test_chapters_pass_in_the_language_and_lab_that_were_asked_for(tmp_path: Path) -> None:
    code = 'import os\nprint(os.environ["WORKSHOP_LANGUAGE"], os.environ["WORKSHOP_LAB"])'
    add_chapter(tmp_path, "00_first", code)
    record = run(tmp_path, tmp_path / "out", language="fr")
    assert record.passed
    [chapter] = record.chapters
    assert (chapter.outcome, chapter.title, len(chapter.cells)) == ("passed", "00_first fr", 1)
    notebook = nbformat.read(tmp_path / "out" / "00_first.ipynb", as_version=4)
    assert "fr test-none" in notebook.cells[0].outputs[0].text
    assert os.environ.get("WORKSHOP_LAB") != "test-none"


def test_trainees_cells_are_neither_run_nor_removed_by_a_batch(tmp_path: Path) -> None:
    exercise = ":tags: [exercise]\n\n"
    add_chapter(tmp_path, "00_first", exercise, "import os\nprint(os.getcwd())")
    course, [file] = read_course(tmp_path), chapter_files(tmp_path)
    generate(course, tmp_path)
    notebook = nbformat.read(file.notebook("en"), as_version=4)
    notebook.cells[0].source = "patronictl list"
    notebook.cells.insert(1, nbformat.v4.new_code_cell("1 / 0"))
    nbformat.write(notebook, file.notebook("en"))
    record = runner.run_batch(
        [(file, course[0])],
        foundations={},
        lab="test-none",
        language="en",
        output=tmp_path / "out",
        watcher=Silent(),
        checkpoints=NoCheckpoints(),
    )
    assert record.passed, record.chapters[0].reason
    executed = nbformat.read(tmp_path / "out" / "00_first.ipynb", as_version=4)
    assert executed.cells[1].outputs[0].text == f"{tmp_path / 'en'}\n"
    assert nbformat.read(file.notebook("en"), as_version=4) == notebook


def test_notebook_is_not_saved_after_every_cell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("labhelpers.course.execution.papermill_engine.SAVE_EVERY_SECONDS", 3600)
    output = tmp_path / "out" / "00_first.ipynb"
    add_chapter(tmp_path, "00_first", "print(6 * 7 * 10**9)", f"assert str(42 * 10**9) not in open('{output}').read()")
    assert run(tmp_path, output.parent).passed
    assert "42000000000" in output.read_text(encoding="utf-8")


def test_failure_stops_only_its_chapter_and_dependent_chapters(tmp_path: Path) -> None:
    add_chapter(tmp_path, "03_etcd", "1", "raise ValueError('e2 does not answer')", "print('too late')")
    add_chapter(tmp_path, "04_patroni", "2")
    add_chapter(tmp_path, "90_further", "3", header="builds_on: []")
    record = run(tmp_path, tmp_path / "out")
    assert [chapter.outcome for chapter in record.chapters] == ["failed", "skipped", "passed"]
    failed, skipped, _ = record.chapters
    assert [cell.outcome for cell in failed.cells] == ["passed", "failed", "not run"]
    assert failed.reason == "ValueError: e2 does not answer"
    assert "too late" not in (tmp_path / "out" / "03_etcd.ipynb").read_text(encoding="utf-8").replace("'too late'", "")
    assert "03" in (skipped.reason or "")
    assert not (tmp_path / "out" / "04_patroni.ipynb").exists()
    log = (tmp_path / "out" / (failed.log or "")).read_text(encoding="utf-8")
    assert "e2 does not answer" in log and "raise ValueError" in log
    assert not record.passed


def test_report_is_complete_and_self_contained(tmp_path: Path) -> None:
    metadata = {"kind": "outage", "name": "freeze", "seconds": 31.8, "phases": [["lease", 28.5]]}
    source = f'from IPython.display import display\ndisplay("x", metadata={{"workshop": {metadata!r}}})'
    check = 'display("y", metadata={"workshop": [{"kind": "check", "name": "05.leader", "passed": True}]})'
    add_chapter(tmp_path, "05_switchover", source, check, "raise ValueError('<b>no</b>')")
    record = run(tmp_path, tmp_path / "out")
    write_report(record, tmp_path / "out")
    report = json.loads((tmp_path / "out" / "report.json").read_text(encoding="utf-8"))
    assert report["passed"] is False
    assert [finding["kind"] for finding in report["chapters"][0]["findings"]] == ["outage", "check"]
    assert report["chapters"][0]["cells"][2]["reason"] == "ValueError: <b>no</b>"
    assert report["versions"]["papermill"]
    commit = report["versions"]["patroni-workshop"].split()[-1].removesuffix("-dirty")
    git_command = ["git", "-c", f"safe.directory={clone_root()}", "-C", str(clone_root()), "rev-parse", "HEAD"]
    head = subprocess.run(git_command, capture_output=True, text=True, check=True).stdout
    assert len(commit) >= 7 and head.startswith(commit), "a report says which commit it is of"
    page = (tmp_path / "out" / "report.html").read_text(encoding="utf-8")
    assert "31.8" in page and "05.leader" in page and "lease 28.5 s" in page
    assert "<b>no</b>" not in page and "&lt;b&gt;no" in page
    assert "http://" not in page and "<script" not in page and "<link" not in page


def test_parameters_reach_the_chapters_that_have_them(tmp_path: Path) -> None:
    add_chapter(tmp_path, "00_without", "1")
    add_chapter(tmp_path, "01_with", ":tags: [parameters]\n\nttl = 30", "print('ttl is', ttl)", header="builds_on: []")
    record = run(tmp_path, tmp_path / "out", parameters={"ttl": 20})
    assert record.passed
    assert "ttl is 20" in (tmp_path / "out" / "01_with.ipynb").read_text(encoding="utf-8")
    assert record.parameters == {"ttl": 20}
    assert '"papermill": {"parameters": {"ttl"' not in (tmp_path / "out" / "00_without.ipynb").read_text(
        encoding="utf-8"
    )
    with pytest.raises(UsageError, match="ttl"):
        run(tmp_path, tmp_path / "out", parameters={"tll": 20})
    with pytest.raises(UsageError, match="ttl 60"):
        run(tmp_path, tmp_path / "out", parameters={"ttl": 120})


def test_a_dead_kernel_is_a_failure_with_its_cell(tmp_path: Path) -> None:
    add_chapter(tmp_path, "00_first", "import os, signal\nos.kill(os.getpid(), signal.SIGKILL)", "2")
    [chapter] = run(tmp_path, tmp_path / "out").chapters
    assert (chapter.outcome, chapter.cells[0].outcome, chapter.cells[1].outcome) == (
        "failed",
        "failed",
        "not run",
    )


@pytest.mark.parametrize("cells", [("import sys; sys.exit()", "print(2)"), ("raise SystemExit(0)\nprint(2)",)])
def test_chapter_that_ends_early_fails_and_leaves_no_checkpoint(tmp_path: Path, cells: tuple[str, ...]) -> None:
    add_chapter(tmp_path, "00_first", "print(1)", *cells)
    checkpoints = NoCheckpoints()
    checkpoints.remember = lambda *_: pytest.fail("a checkpoint was made")
    [chapter] = run(tmp_path, tmp_path / "out", checkpoints=checkpoints).chapters
    assert (chapter.outcome, chapter.failed_cell.index) == ("failed", 2)
    assert "SystemExit" in chapter.reason and cells[0] in (tmp_path / "out" / chapter.log).read_text(encoding="utf-8")


def test_equals_signs_and_braces_are_text(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    parameters = """
        :tags: [parameters]

        %config InteractiveShell.colors = "nocolor"
        timeouts = "connect_timeout=2"
        count: int = 1  # 0 = none
        options = dict(
            size=3,
        )
        low, high = 1, 2
    """
    add_chapter(tmp_path, "00_first", parameters, "print(timeouts, count, options, high)")
    values = {"timeouts": "a=1 b={count}", "count": 2, "options": {"size": 4}, "high": 5}
    [chapter] = run(tmp_path, tmp_path / "{a} {count} }", parameters=values).chapters
    cells = nbformat.read(tmp_path / "{a} {count} }" / "00_first.ipynb", as_version=4).cells
    assert [output.text for cell in cells for output in cell.get("outputs", ())] == ["a=1 b={count} 2 {'size': 4} 5\n"]
    assert chapter.outcome == "passed"
    assert [record.message for record in caplog.records if record.levelname == "WARNING"] == []


def test_slow_kernel_shutdown_prints_nothing(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    """On a busy machine it has answered the last request, but not left it, when it is asked to end."""
    slow = """
        import time
        handlers = get_ipython().kernel.shell_handlers
        answer = handlers["kernel_info_request"]
        async def answer_and_dawdle(*request):
            await answer(*request)
            time.sleep(0.5)
        handlers["kernel_info_request"] = answer_and_dawdle
        """
    add_chapter(tmp_path, "00_first", slow)
    assert run(tmp_path, tmp_path / "out").passed
    assert "KeyboardInterrupt" not in "".join(capfd.readouterr())


def test_interrupt_leaves_a_complete_report_and_no_kernel(tmp_path: Path) -> None:
    add_chapter(tmp_path, "00_first", "print('begun', flush=True)\nimport time\ntime.sleep(120)")
    add_chapter(tmp_path, "01_second", "1", header="builds_on: []")
    generate(read_course(tmp_path), tmp_path)
    script = textwrap.dedent(f"""
        import sys
        from pathlib import Path
        sys.path.insert(0, {str(Path(__file__).parents[3])!r})
        from tests.standalone.processes.test_course_batch import Announcing, run
        from labhelpers.trainer.batch.report import write_report
        record = run(Path({str(tmp_path)!r}), Path({str(tmp_path / "out")!r}), watcher=Announcing())
        write_report(record, Path({str(tmp_path / "out")!r}))
        """)
    process = subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None
    assert process.stdout.readline() == "begun\n"
    process.send_signal(signal.SIGTERM)
    assert process.wait(timeout=60) == 0
    report = json.loads((tmp_path / "out" / "report.json").read_text(encoding="utf-8"))
    assert [chapter["outcome"] for chapter in report["chapters"]] == ["interrupted", "not run"]
    processes = subprocess.run(["ps", "-eo", "ppid,args"], capture_output=True, text=True, check=True).stdout
    assert not [line for line in processes.splitlines() if line.split()[0] == str(process.pid)]


class Announcing(Silent):
    """Says when the first cell begins."""

    def cell_started(self, chapter: Chapter, cell: CellStarted) -> None:
        print("begun", flush=True)


def test_batch_kernels_listen_on_no_port_and_leave_no_socket(tmp_path: Path) -> None:
    code = """
    import json, glob
    from ipykernel import get_connection_file
    connection = json.load(open(get_connection_file()))
    assert connection["transport"] == "ipc", connection
    print("SOCKETS=" + connection["ip"])
    """
    add_chapter(tmp_path, "00_first", code)
    assert run(tmp_path, tmp_path / "out").passed
    text = nbformat.read(tmp_path / "out" / "00_first.ipynb", as_version=4).cells[0].outputs[0].text
    assert not Path(text.split("SOCKETS=")[1].strip()).parent.exists()


def test_only_sockets_of_dead_batches_are_removed() -> None:
    script = (
        "from labhelpers.course.execution.kernels import batch_kernel_manager as m; "
        "k = m()(); print(k._sockets, flush=True)"
    )
    process = subprocess.run(
        [sys.executable, "-c", f"{script}; import os; os._exit(0)"], stdout=subprocess.PIPE, text=True, check=True
    )
    leftover_path = Path(process.stdout.strip())
    living: Any = batch_kernel_manager()()
    assert leftover_path.is_dir()
    sweep_sockets()
    assert not leftover_path.exists() and living._sockets.is_dir()
    living.cleanup_ipc_files()


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ("%%on e1 e2\n\nsystemctl stop etcd\n", "%%on e1 e2 · systemctl stop etcd"),
        ("%check 03.members\n1", "%check 03.members"),
        ("\n", ""),
    ],
)
def test_cell_is_labelled_by_its_first_meaningful_line(source: str, shown: str) -> None:
    assert first_line(source) == shown


class RecordedCheckpoints:
    """Stands for the lab's states; ``broken`` is the chapter that the lab can't be prepared for, ``kept`` those
    whose start is there as a checkpoint."""

    def __init__(self, broken: str = "", kept: tuple[str, ...] = ()) -> None:
        self.broken, self.kept = broken, kept
        self.calls: list[tuple[str, str]] = []

    def prepare(self, chapter: Chapter, say: Callable[[str], None]) -> str | None:
        self.calls.append(("prepare", chapter.number))
        if chapter.number == self.broken:
            raise LabError("the disk is nearly full")
        return "The lab is at 'after-04'." if chapter.number in self.kept else None

    def has_checkpoint(self, chapter: Chapter) -> bool:
        return chapter.number in self.kept

    def versions(self) -> dict[str, str]:
        return {"Patroni": "4.0.6"}

    def remember(self, chapter: Chapter, say: Callable[[str], None]) -> None:
        self.calls.append(("remember", chapter.number))
        raise LabError("no room for another snapshot")


class InterruptedAfterwards(RecordedCheckpoints):
    def remember(self, chapter: Chapter, say: Callable[[str], None]) -> None:
        raise KeyboardInterrupt


def test_ctrl_c_between_chapters_keeps_the_results_and_ends_the_batch(tmp_path: Path) -> None:
    add_chapter(tmp_path, "03_good", "1")
    add_chapter(tmp_path, "04_later", "1", header="builds_on: []")
    record = run(tmp_path, tmp_path / "out", checkpoints=InterruptedAfterwards())
    assert [chapter.outcome for chapter in record.chapters] == ["passed", "not run"]
    assert record.interrupted and not record.passed
    assert decode(json.dumps(record.to_json()), RunRecord).interrupted


def test_lab_is_prepared_before_each_chapter_and_checkpointed_only_after_success(tmp_path: Path) -> None:
    add_chapter(tmp_path, "03_good", "1")
    add_chapter(tmp_path, "04_bad", "raise ValueError('no')", header="builds_on: []")
    add_chapter(tmp_path, "05_unprepared", "1", header="builds_on: []")
    checkpoints = RecordedCheckpoints(broken="05")
    record = run(tmp_path, tmp_path / "out", checkpoints=checkpoints)
    assert checkpoints.calls == [("prepare", "03"), ("remember", "03"), ("prepare", "04"), ("prepare", "05")]
    assert [chapter.outcome for chapter in record.chapters] == ["passed", "failed", "failed"]
    assert record.chapters[2].reason == "the disk is nearly full"
    assert not (tmp_path / "out" / "05_unprepared.ipynb").exists()


def test_chapter_after_a_failed_one_runs_from_its_checkpoint_which_the_report_names(tmp_path: Path) -> None:
    add_chapter(tmp_path, "03_bad", "raise ValueError('no')")
    add_chapter(tmp_path, "04_without", "1")
    add_chapter(tmp_path, "05_kept", "1")
    record = run(tmp_path, tmp_path / "out", checkpoints=RecordedCheckpoints(kept=("05",)))
    assert [chapter.outcome for chapter in record.chapters] == ["failed", "skipped", "passed"]
    assert [bool(chapter.checkpoint) for chapter in record.chapters] == [False, False, True]
    page = report_html(record, tmp_path / "out")
    assert page.count("from a checkpoint") == 1 and "after-04" in page
    assert "Patroni 4.0.6" in page and "ValueError: no" in page


def test_resume_skips_chapters_that_passed(tmp_path: Path) -> None:
    add_chapter(tmp_path, "00_first", f"open({str(tmp_path / 'ran')!r}, 'a').write('first ')")
    add_chapter(tmp_path, "01_second", f"open({str(tmp_path / 'ran')!r}, 'a').write('second ')")
    whole = run(tmp_path, tmp_path / "out")
    partial_run = dataclasses.replace(whole, chapters=whole.chapters[:1], seconds=100.0)
    assert whole.passed and not partial_run.passed
    assert "The run has not finished" in report_html(partial_run, tmp_path / "out")
    resumed_run = run(tmp_path, tmp_path / "out", earlier=decode(json.dumps(partial_run.to_json()), RunRecord))
    assert (tmp_path / "ran").read_text(encoding="utf-8") == "first second second "
    assert resumed_run.passed and len(resumed_run.chapters) == 2 and resumed_run.resumed == 1
    assert resumed_run.chapters[0] == whole.chapters[0]
    assert resumed_run.seconds > 100.0
    assert resumed_run.started_at == whole.started_at


def test_report_embeds_plotly_once_for_its_charts(tmp_path: Path) -> None:
    figure = f"""
    import sys
    sys.path.insert(0, {str(Path(__file__).parents[3])!r})
    from tests.support.scenes import frozen_primary
    from labhelpers.recording import charts
    from labhelpers.recording.storage import Recording
    recording = Recording(frozen_primary())
    found = dict(kind="outage", name="x", seconds=31.84, sentence="pg-2 took over", lost=3)
    charts.show_frozen(charts.incident_figure(recording, title="</script>"), "pg-2 took over", report=found)
    """
    add_chapter(tmp_path, "07_loss", figure)
    record = run(tmp_path, tmp_path / "out")
    assert record.passed, record.chapters[0].reason
    [finding] = record.chapters[0].findings
    assert (finding["kind"], finding["seconds"], finding["lost"]) == ("outage", 31.84, 3)
    page = report_html(record, tmp_path / "out")
    assert "31.8 s" in page and page.count('<figure class="chart">') == 1 and "<svg" in page
    assert page.count("* plotly.js v") == 1
    assert "</script>" not in page.split('<script type="application/json">')[1].split("</figure>")[0][:-9]
    assert "<script src" not in page and "<link" not in page


def test_misspelt_magic_fails_with_a_clear_error(tmp_path: Path) -> None:
    add_chapter(tmp_path, "00_first", "%%no_such_magic\nx")
    [chapter] = run(tmp_path, tmp_path / "out").chapters
    assert chapter.outcome == "failed"
    assert chapter.reason is not None
    assert "UsageError" in chapter.reason and "no_such_magic" in chapter.reason
