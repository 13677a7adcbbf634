"""Executes one notebook with papermill, on the lab named by the environment.

The executed notebook is saved periodically and at the end, so that its outputs survive a failure. If the kernel does
not start, the start is retried; a cell never runs twice.
"""

from __future__ import annotations

import datetime
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from click import unstyle

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import Language, tr
from labhelpers.common.waiting import at_most
from labhelpers.course.execution.kernels import batch_kernel_manager, environment
from labhelpers.course.execution.results import CellRecord, ChapterRecord, Outcome

CELL_TIMEOUT_SECONDS = 1200
"""A cell that takes longer counts as hanging: the longest one of the course takes a few minutes."""
KERNEL_START_TIMEOUT_SECONDS = 60
KERNEL_START_TRIES = 3
OUTPUT_TIMEOUT_SECONDS = 60
"""The time to wait for outputs after a cell has finished. nbclient's 4 s are too short on a busy machine."""


@dataclass(frozen=True, slots=True)
class CellStarted:
    """The event that a code cell has started.

    Attributes:
        index: The position among the code cells, from 1.
        total: The number of code cells.
        first_line: The cell's label.
    """

    index: int
    total: int
    first_line: str


def execute_notebook(
    source: Path,
    output: Path,
    *,
    lab: str,
    language: Language,
    number: str = "",
    title: str = "",
    parameters: Mapping[str, Any] | None = None,
    on_cell: Callable[[CellStarted], None] = lambda cell: None,
    log: Path | None = None,
    cwd: Path | None = None,
) -> ChapterRecord:
    """Execute a notebook on a lab, and save it with its outputs.

    A cell's failure is recorded, not raised. After Ctrl-C the kernel is stopped, the notebook is saved, and the outcome
    is ``interrupted``.

    Args:
        on_cell: A function that is called when a code cell starts.
        log: The file that receives the full text of a failure, if any.
        cwd: The kernel's working directory; by default that of ``source``.
    """
    started_at = datetime.datetime.now().astimezone().isoformat(timespec="seconds")
    start_time = time.monotonic()
    failure: BaseException | None = None
    progress = _Progress(source, on_cell, has_parameters=bool(parameters))
    output.parent.mkdir(parents=True, exist_ok=True)
    try:
        with _environment_of(lab, language):
            _run_papermill(source, output, dict(parameters or {}), progress, cwd or source.parent)
    except (Exception, KeyboardInterrupt) as error:
        failure = error
    seconds = time.monotonic() - start_time
    notebook = _read_executed(output)
    outcome: Outcome = "passed"
    cells, reason = tuple(_cell_records(notebook, failure)), None
    if failure is not None:
        outcome = "interrupted" if isinstance(failure, KeyboardInterrupt) else "failed"
        reason = next((cell.reason for cell in cells if cell.reason), one_sentence(failure))
        if log:
            log.parent.mkdir(parents=True, exist_ok=True)
            log.write_text(_whole_failure(notebook, failure), encoding="utf-8")
    return ChapterRecord(
        number=number,
        name=source.stem,
        title=title,
        language=language,
        outcome=outcome,
        seconds=seconds,
        started_at=started_at,
        cells=cells,
        reason=reason,
        findings=findings(notebook),
    )


class _Progress:
    """Counts and reports the code cells as they start."""

    def __init__(self, source: Path, on_cell: Callable[[CellStarted], None], *, has_parameters: bool) -> None:
        import nbformat

        notebook = nbformat.read(source, as_version=4)
        self.total = sum(cell.cell_type == "code" and bool(cell.source.strip()) for cell in notebook.cells)
        self.total += has_parameters  # papermill adds a cell with their values
        self.started_count = 0
        self.is_executing = False
        self._on_cell = on_cell

    def cell(self, cell: Any, **_: Any) -> None:
        """Report that a cell has started; this is nbclient's ``on_cell_execute`` hook."""
        self.started_count += 1
        self.is_executing = True
        self._on_cell(CellStarted(self.started_count, self.total, first_line(cell.source)))

    def cell_has_ended(self, **_: Any) -> None:
        """Note that a cell has finished; this is nbclient's ``on_cell_executed`` hook."""
        self.is_executing = False


def _run_papermill(source: Path, output: Path, parameters: dict[str, Any], progress: _Progress, cwd: Path) -> None:
    import papermill
    from nbclient.exceptions import DeadKernelError

    from labhelpers.course.execution import papermill_engine

    for attempt in range(1, KERNEL_START_TRIES + 1):
        try:
            notebook = papermill.execute_notebook(
                _literal(source),
                _literal(output),
                parameters=parameters,
                engine_name=papermill_engine.NAME,
                progress_bar=False,
                cwd=cwd,
                start_timeout=KERNEL_START_TIMEOUT_SECONDS,
                execution_timeout=int(at_most(CELL_TIMEOUT_SECONDS)),
                iopub_timeout=OUTPUT_TIMEOUT_SECONDS,
                store_widget_state=False,
                kernel_manager_class=batch_kernel_manager(lambda: progress.is_executing),
                on_cell_execute=progress.cell,
                on_cell_executed=progress.cell_has_ended,
            )
        except (DeadKernelError, RuntimeError):
            # No cell has run yet, so none can run twice.
            if progress.started_count or attempt == KERNEL_START_TRIES:
                raise
        else:
            if any(cell.metadata.papermill.exception for cell in notebook.cells):
                # Papermill stops at an exit with status 0 too, but takes it for a success.
                raise LabError(tr("SystemExit ended the chapter early. Remove the call of sys.exit from this cell."))
            return


def _literal(path: Path) -> str:
    """Escape a path for papermill, which formats it with the parameters."""
    return str(path).replace("{", "{{").replace("}", "}}")


@contextmanager
def _environment_of(lab: str, language: Language) -> Iterator[None]:
    """Temporarily replace this process's environment, which the kernel inherits.

    The kernel gets an empty IPython profile, because a user's start-up files and settings are meant for their own
    notebooks.
    """
    original_environment = dict(os.environ)
    kernel_environment = environment(lab, language)
    os.environ.clear()
    os.environ.update(kernel_environment)
    try:
        with tempfile.TemporaryDirectory(prefix="workshop-ipython-", ignore_cleanup_errors=True) as profile_directory:
            os.environ["IPYTHONDIR"] = profile_directory
            yield
    finally:
        os.environ.clear()
        os.environ.update(original_environment)


def first_line(source: str) -> str:
    """Return a cell's label for tables: its first line and, for a cell magic, the first line of its body."""
    lines = [line.strip() for line in source.splitlines() if line.strip()]
    if len(lines) > 1 and lines[0].startswith("%%"):
        return f"{lines[0]} · {lines[1]}"
    return lines[0] if lines else ""


def _read_executed(output: Path) -> Any:
    """Return the executed notebook, or an empty one if it cannot be read."""
    import nbformat

    try:
        return nbformat.read(output, as_version=4)
    except (OSError, ValueError):
        return nbformat.v4.new_notebook()


def findings(notebook: Mapping[str, Any]) -> tuple[dict[str, Any], ...]:
    """Return the report data in an executed notebook's outputs, in order, each with the ID of its ``cell``.

    Such an output has a mapping named ``workshop`` with a ``kind`` in its metadata, beside its visible content::

        display(table, metadata={"workshop": {"kind": "check", "name": "05.leader", "passed": True}})

    Kinds that the report lays out: ``check`` (``name``, ``passed``, ``title``) and ``outage`` (``name``, ``seconds``,
    ``phases`` as pairs of a word and seconds; the rest in :mod:`labhelpers.recording.analysis.summary`). Others are in
    ``report.json`` alone. The last value of a ``name`` in a cell counts, so that an output updated in place (or a check
    run twice) appears once. The kind ``status`` only marks an output for the book, and is not returned.
    ``%check`` writes a list of such mappings, and that of ``%outcome --outage`` holds a second one under ``outage``.
    """
    result: dict[tuple[Any, ...], dict[str, Any]] = {}
    for cell in notebook["cells"]:
        reports = [output.get("metadata", {}).get("workshop") for output in cell.get("outputs", [])]
        entries = [entry for report in reports for entry in (report if isinstance(report, list) else [report])]
        entries += [entry.get("outage") for entry in entries if isinstance(entry, Mapping)]
        for position, finding in enumerate(entry for entry in entries if isinstance(entry, Mapping)):
            kind, name = finding.get("kind", "note"), finding.get("name")
            if kind == "status":
                continue
            identity = (cell.get("id"), kind, name if name is not None else position)
            result[identity] = {"kind": kind, "cell": cell.get("id"), **finding}
    return tuple(result.values())


def _cell_records(notebook: Any, failure: BaseException | None) -> Iterator[CellRecord]:
    cells = [cell for cell in notebook.cells if cell.cell_type == "code" and cell.source.strip()]
    started_count = sum(bool(cell.metadata.get("papermill", {}).get("start_time")) for cell in cells)
    for index, cell in enumerate(cells, start=1):
        seconds = cell.metadata.get("papermill", {}).get("duration")
        outcome: Outcome = "passed"
        reason = None
        if index > started_count:
            outcome, seconds = "not run", None
        elif index == started_count and failure is not None:
            # After a timeout, a dead kernel or Ctrl-C, no output shows the error: the last started cell failed.
            outcome, reason = "failed", one_sentence(failure)
            errors = [output for output in cell.outputs if output.output_type == "error"]
            if isinstance(failure, KeyboardInterrupt):
                outcome = "interrupted"
            elif errors and not isinstance(failure, LabError):
                reason = _reason(errors)
            else:
                reason = _usage_error(cell.outputs) or reason
        yield CellRecord(cell.get("id", ""), index, first_line(cell.source), outcome, seconds, reason)


def _reason(errors: list[Any]) -> str:
    """Return one sentence about the last of a cell's errors."""
    error = errors[-1]
    text = unstyle(str(error.evalue)).strip()
    return f"{error.ename}: {text.splitlines()[0]}" if text else str(error.ename)


def _usage_error(outputs: list[Any]) -> str | None:
    """Return the message for a misspelt magic, which IPython prints to a stream instead of an error output."""
    texts = [unstyle(str(item.text)) for item in outputs if item.output_type == "stream"]
    lines = [line for text in texts for line in text.splitlines() if line.startswith("UsageError:")]
    return lines[0] if lines else None


def one_sentence(failure: BaseException) -> str:
    """Return an exception's message as one line for a table."""
    if isinstance(failure, KeyboardInterrupt):
        return tr("interrupted")
    lines = [line for line in unstyle(str(failure)).splitlines() if line.strip(" -")]
    return lines[0].strip() if lines else type(failure).__name__


def _whole_failure(notebook: Any, failure: BaseException) -> str:
    """Return the text for the log: the failed cell with all its outputs, then papermill's own exception."""
    parts = []
    for cell in notebook.cells:
        outputs = cell.get("outputs", [])
        has_exception = cell.metadata.get("papermill", {}).get("exception")
        if has_exception or any(item.output_type == "error" for item in outputs):
            parts.append(f"{cell.source}\n\n{'-' * 80}")
            parts += [_as_text(item) for item in outputs]
    parts.append(unstyle(f"{type(failure).__name__}: {failure}"))
    return "\n".join(parts) + "\n"


def _as_text(output: Any) -> str:
    if output.output_type == "stream":
        return unstyle(str(output.text))
    if output.output_type == "error":
        return unstyle("\n".join(output.traceback) or f"{output.ename}: {output.evalue}")
    return str(output.get("data", {}).get("text/plain", ""))
