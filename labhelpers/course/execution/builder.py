"""Builds a start state on the lab, by executing the earlier chapters' cells that are tagged ``builds``."""

from __future__ import annotations

import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from labhelpers.common.errors import LabError, PatroniUnreachableError
from labhelpers.common.i18n import language, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.pressure import recent_share
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.build_cells import FIRST_THAT_CHANGES, INSTALLATION, ChapterCode, digest
from labhelpers.course.authoring.own_chapters import is_own
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lifecycle.playbook import ProgressCallback
from labhelpers.lifecycle.snapshots.changes import fingerprint

INSTALLATION_SECONDS = 600.0
HIGH_PRESSURE = 0.8
"""On a lab that waits for so much of its time, more HA loop cycles cost more time than they save."""
_FIRST_CELL = """\
%load_ext labhelpers
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
allow_for_pressure_of({lab!r});"""


def passes_now(lab: Lab, chain: Sequence[ChapterCode], target: str, progress: ProgressCallback) -> bool:
    """Repeat the check of a build that failed or was interrupted there, if the lab has not changed since."""
    with suppress_and_log(FileNotFoundError, LabError):  # the caller then builds the state anew
        state, _, lab_fingerprint = _note_of(lab).read_text(encoding="ascii", errors="replace").partition(" ")
        if state == digest(chain) and lab_fingerprint == fingerprint(lab):
            build(lab, chain, len(chain), target, progress)
            return True
    return False


def _note_of(lab: Lab) -> Path:
    """The file is gone with these disks, after any ``goto`` or ``snapshot``."""
    return lab.paths.root / "current" / "unchecked"


def build(lab: Lab, chain: Sequence[ChapterCode], built: int, target: str, progress: ProgressCallback) -> None:
    """Execute the cells of a chain's chapters, then check the result with ``%chapter``.

    Args:
        built: The number of chapters whose work the lab has already.
        target: A chapter that starts from the chain's state.

    Raises:
        LabError: A cell fails.
    """
    import nbformat

    from labhelpers.course.authoring.kernelspecs import KERNELS
    from labhelpers.course.checks import NEXT_HINT
    from labhelpers.course.execution.executor import CellStarted, execute_notebook

    lab.nodes.close()
    with ThreadPoolExecutor() as pool, closing(Nodes(lab.topology, lab.containers)) as nodes:
        cells = [(target, _FIRST_CELL.format(lab=lab.name))]
        installations = {}
        for position, chapter in enumerate(chain[built:]):
            early = [match for cell in chapter.early if position and (match := INSTALLATION.search(cell))]
            for match in early:  # the cell itself then finds its work done, or repeats it and reports the failure
                names, command = match["nodes"].split(), match["command"]
                job = pool.submit(nodes.try_run, names, command, login=True, timeout=INSTALLATION_SECONDS)
                installations[match.string] = job
            # The first cell would refuse a lab that has the chapter's packages already.
            cells += [(chapter.number, _code_of(cell, chapter)) for cell in chapter.builds[1 if early else 0 :]]
        cells.append((target, f"%chapter {target}"))

        v4, user_language, short_loop_wait = nbformat.v4, language(), _ShortLoopWait(lab)
        metadata = {"kernelspec": KERNELS[user_language].in_notebook()}
        notebook = v4.new_notebook(cells=[v4.new_code_cell(cell) for _, cell in cells], metadata=metadata)
        path = lab.paths.log / "states" / f"before-{target}.ipynb"
        write_text(path, nbformat.writes(notebook))

        def on_cell(event: CellStarted) -> None:
            if event.index == len(cells):
                progress(tr("Checking the lab"), {})
                short_loop_wait.end()
                write_text(_note_of(lab), f"{digest(chain)} {fingerprint(lab)}")
            elif event.index > 1:
                number, cell = cells[event.index - 1]
                progress(tr("Executing the commands of chapter {chapter}", chapter=number), {})
                if cell in installations:
                    installations[cell].result()
                if number != FIRST_THAT_CHANGES:  # asking for a Patroni that is not installed yet costs SSH connections
                    short_loop_wait.begin()

        record = execute_notebook(
            path, path, lab=lab.name, language=user_language, on_cell=on_cell, log=path.with_suffix(".log")
        )
    if record.outcome == "passed":
        return
    with suppress_and_log(LabError):  # the cell's failure is the error to report
        short_loop_wait.end()
    if record.outcome == "interrupted":
        raise KeyboardInterrupt
    failed_index = sum(cell.outcome == "passed" for cell in record.cells)
    message = tr(
        "The start state of chapter {chapter} could not be built: chapter {of} did not pass ({reason}). Try "
        "again, since a busy machine can be the cause. If it fails again, read the executed notebook: {notebook}",
        chapter=target,
        of=cells[min(failed_index, len(cells) - 1)][0],
        reason=(record.reason or record.outcome).removesuffix(f". {NEXT_HINT}"),
        notebook=path,
    )
    raise LabError(message)


def _code_of(cell: str, chapter: ChapterCode) -> str:
    """Leave out a solution's two checks, which take longer than most solutions. A trainer's may serve as a wait."""
    return cell if is_own(chapter.file.source) or cell in chapter.early else re.sub(r"\A%%solution .*\n", "", cell)


class _ShortLoopWait:
    """Sets ``loop_wait`` to 1 s while a state is built, since several steps only wait for the next HA loop cycle."""

    def __init__(self, lab: Lab) -> None:
        self._patroni = lab.patroni
        self._original: dict[str, object] = {}

    def begin(self) -> None:
        """Shorten ``loop_wait`` once a cluster with a configuration exists; until then, do nothing."""
        # A new leader holds the leader key a moment before it writes the configuration.
        with suppress_and_log(PatroniUnreachableError):
            can_begin = not self._original and recent_share() < HIGH_PRESSURE and self._patroni.known_leader()
            if can_begin and (wait := self._patroni.config().get("loop_wait")):
                self._original = {"loop_wait": wait}
                self._patroni.patch_config({"loop_wait": 1})

    def end(self) -> None:
        """Restore the original ``loop_wait``."""
        if self._original:
            self._patroni.patch_config(self._original)
            self._original = {}
