"""Puts the lab into a save or into the state that a chapter starts from. That state is a save too, which is made once
by executing the cells that build it, which the chapters before it mark
(:mod:`labhelpers.course.authoring.prerequisites`).

A state is identified by these cells and by the nodes' image: if either changes, it is made again. ``workshop run``
keeps the states that it passes (:func:`remember`), so that a later ``goto`` finds them.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from labhelpers.common.errors import LabError, PatroniUnreachableError, UsageError, did_you_mean
from labhelpers.common.i18n import language, tr
from labhelpers.common.interactive import in_batch
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.chapter_index import chapter_files, chapter_names, chapter_numbers, choose
from labhelpers.course.authoring.errors import NotebooksMissingError, UnknownChapterError
from labhelpers.course.authoring.prerequisites import ChapterCode, all_chapter_code, digest, left_out, required_chapters
from labhelpers.lab.exam_mode import refuse_in_exam
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lifecycle.provision import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.compatibility import fresh, packages_of, present_image, why_unusable
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.inspection import expectations, fingerprint, is_unchanged
from labhelpers.lifecycle.snapshots.interrupted import is_cut_off
from labhelpers.lifecycle.snapshots.records import (
    FRESH,
    Position,
    Snapshot,
    read_position,
    read_snapshots,
    record_path,
    write_position,
)
from labhelpers.lifecycle.snapshots.restore import Transition
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult, naming_kept_snapshot, tell

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


def goto(lab: Lab, target: str, *, progress: ProgressCallback = no_progress, keep: bool = True) -> RestoreResult:
    """Put the lab into the state that a chapter starts from, or into a save's.

    Raises :class:`UsageError`, :class:`LabError`, and what :func:`labhelpers.lifecycle.snapshots.operations.goto`
    raises.
    """
    number = chapter_number(target)
    if number is not None:
        return goto_start(lab, number, progress=progress, keep=keep)
    try:
        return operations.goto(lab, target, progress=progress, keep=keep)
    except UnknownSnapshotError as unknown:
        raise _unknown_target(target, chapter_numbers(), unknown.snapshots, chapter_names()) from None


def chapter_number(target: str) -> str | None:
    """The chapter's number for ``7``, ``07`` or ``07_loss_of_the_primary``; None if there is no such chapter."""
    with suppress(NotebooksMissingError, UnknownChapterError):
        return choose([target], chapter_files())[0].number
    return None


def prepare(
    lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress, keep: bool = True
) -> RestoreResult | None:
    """Put the lab into the state that the chapter starts from; None if it is already there.

    The former state is kept as an automatic save, which the arrival names, except with ``keep=False``. On a new
    machine, it is built first. Raises what :func:`goto` raises.
    """
    with locked(lab.name, say_waiting):
        operations.resume(lab, progress)
        if is_at_start(lab, chapter):
            return None
    return goto_start(lab, _known(chapter).number, progress=progress, keep=keep)


def starts_anywhere(chapter: str) -> bool:
    """Whether the chapter can start from any state of the lab. Raises :class:`UsageError`."""
    return _known(chapter).needs_nothing


def is_at_start(lab: Lab, chapter: str) -> bool:
    """Whether the lab is in the state that the chapter starts from, unchanged."""
    course = all_chapter_code()
    this = _known(chapter, course)
    return this.needs_nothing or _is_at(lab, required_chapters(this.number, course))


def _is_at(lab: Lab, chain: Sequence[ChapterCode]) -> bool:
    """Whether the lab is in the state that these chapters build, unchanged."""
    if packages_of(present_image(lab)) != fresh(lab).packages:  # the lab was built before an update
        return False
    where = read_position(lab.paths)
    if where is None:
        if chain or not is_unchanged(lab):
            return False
        _note_position(lab, fresh(lab))
        return True
    return _is_where_they_lead(where, chain) and is_unchanged(lab)


def _is_where_they_lead(where: Position, chain: Sequence[ChapterCode]) -> bool:
    """Whether the lab was put into the state that these chapters build; without chapters, that is fresh nodes."""
    return where.state == digest(chain) if chain else where.save == FRESH


def other_start(lab: Lab, chapter: str) -> str | None:
    """The sentence that warns a reader if the lab is not as the previous chapter left it, because this chapter starts
    from another state. None if it continues from there."""
    course = all_chapter_code()
    this = _known(chapter, course)
    chain, without = required_chapters(this.number, course), left_out(this.number, course)
    where = read_position(lab.paths)
    if this.needs_nothing or not chain or not without or where is None or where.state != digest(chain):
        return None
    if not in_batch() and not is_unchanged(lab):
        return None
    last, numbers = chain[-1].number, [each.number for each in without]
    listed = tr(" and ").join(filter(None, (", ".join(numbers[:-1]), numbers[-1])))
    return tr(
        "The lab is as chapter {last} left it. What was changed in {listed} is not there, and the timeline may be "
        "lower.",
        last=last,
        listed=listed,
    )


def remember(lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress) -> Snapshot | None:
    """After a chapter has passed, keep its final state if it began from the right one.

    This stops and starts the nodes, unless the state already exists. None: nothing to keep.
    """
    course = all_chapter_code()
    this = _known(chapter, course)
    chain = required_chapters(this.number, course)
    after = (*chain, this)
    where = read_position(lab.paths)
    begun_there = where is not None and _is_where_they_lead(where, chain)
    if not begun_there or _has_incident(lab) or not _is_built_upon(after, course):
        return None
    return _keep(lab, after, progress)


def _is_built_upon(after: tuple[ChapterCode, ...], course: Sequence[ChapterCode]) -> bool:
    return any(required_chapters(chapter.number, course) == after for chapter in course)


def _keep(lab: Lab, after: tuple[ChapterCode, ...], progress: ProgressCallback) -> Snapshot:
    """Keep the lab's state as the one that these chapters lead to, unless it is already kept."""
    known = find_state(lab, after)
    if known is not None:
        with locked(lab.name, say_waiting):
            _note_position(lab, known)
        return known
    if expectations(lab).replicas is not None:
        lab.patroni.wait_for_healthy(timeout=60)
    name = f"after-{after[-1].number}"
    stale = [save for save in read_snapshots(lab.paths) if save.kind == "state" and save.name == name]
    kept = Transition(lab, progress).save(name, "state", state=digest(after)).save
    assert kept is not None
    for save in stale:
        record_path(lab.paths, save).unlink(missing_ok=True)
    return kept


def goto_start(lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress, keep: bool = True) -> RestoreResult:
    """Put the lab into the state that the chapter starts from. If it does not exist, it is built from the nearest one
    that does."""
    course = all_chapter_code()
    this = _known(chapter, course)
    if this.needs_nothing:
        with locked(lab.name, say_waiting):
            operations.resume(lab, progress)
        return RestoreResult(None, None, 0.0, {})
    began = time.monotonic()
    chain = required_chapters(this.number, course)
    length, nearest = next(
        (length, found) for length in range(len(chain), -1, -1) if (found := find_state(lab, chain[:length]))
    )
    missing = chain[length:]
    if not missing:
        return Transition(lab, progress).goto(nearest, keep=keep)
    refuse_in_exam(lab.paths)
    tell(not_there_yet(this.number, [each.number for each in missing]))
    arrival = RestoreResult(nearest, None, 0.0, {})
    if not _can_build_here(lab, chain[:length]):
        arrival = Transition(lab, progress).goto(nearest, keep=keep)
    with naming_kept_snapshot(lab.paths, arrival.automatic):
        _build(lab, missing, this.number, progress)
        built = _keep(lab, chain, progress)
    return replace(arrival, save=built, ready_seconds=time.monotonic() - began)


def _can_build_here(lab: Lab, chain: Sequence[ChapterCode]) -> bool:
    """Whether the lab already is in the state that these chapters build, as on a machine where it has just started."""
    with locked(lab.name, say_waiting):
        return not is_cut_off(lab.paths) and not _has_incident(lab) and _is_at(lab, chain)


def not_there_yet(chapter: str, missing: Sequence[str]) -> str:
    """The message for a person who has to wait: the commands of which chapters are executed first."""
    return tr(
        "The state that chapter {chapter} starts from does not exist yet. It is being built now, with the commands of "
        "{listed}. This takes about a minute, only this once.",
        chapter=chapter,
        listed=", ".join(missing),
    )


def find_state(lab: Lab, chain: Sequence[ChapterCode]) -> Snapshot | None:
    """The save of the state that these chapters leave, if it exists and can be used."""
    if not chain:
        return fresh(lab)
    wanted = (digest(chain), fresh(lab).packages)
    for save in reversed(read_snapshots(lab.paths)):
        if save.kind == "state" and (save.state, save.packages) == wanted and why_unusable(lab, save) is None:
            return save
    return None


def _known(chapter: str, course: Sequence[ChapterCode] | None = None) -> ChapterCode:
    number = chapter_number(chapter)
    for each in all_chapter_code() if course is None else course:
        if each.number == number:
            return each
    raise _unknown_target(chapter, chapter_numbers(), [])


def _note_position(lab: Lab, save: Snapshot) -> None:
    """Note that the lab is at this save, although no ``goto`` put it there."""
    expected = save.expected if save.id == FRESH else expectations(lab)
    write_position(lab.paths, Position(save.id, save.name, save.state, True, fingerprint(lab), expected))


def _has_incident(lab: Lab) -> bool:
    from labhelpers import incidents

    return bool(incidents.active(lab))


class _Haste:
    """Shortens Patroni's rounds while a state is built: several of its steps only wait for the next round."""

    def __init__(self, lab: Lab) -> None:
        self._patroni = lab.patroni
        self._usual: dict[str, object] = {}

    def begin(self) -> None:
        """As soon as there is a cluster with a configuration; until then nothing happens."""
        with suppress_and_log(
            PatroniUnreachableError
        ):  # a new leader has its key a moment before it writes the configuration
            if not self._usual and self._patroni.known_leader() and (usual := self._patroni.config().get("loop_wait")):
                self._usual = {"loop_wait": usual}
                self._patroni.patch_config({"loop_wait": 1})

    def end(self) -> None:
        if self._usual:
            self._patroni.patch_config(self._usual)


def _build(lab: Lab, chapters: Sequence[ChapterCode], wanted: str, progress: ProgressCallback) -> None:
    """Execute the cells that build the state for the chapter ``wanted``, then open it, which checks the state.

    Raises :class:`LabError`.
    """
    import nbformat

    from labhelpers.course.authoring.kernelspecs import KERNELS
    from labhelpers.course.execution.execute import CellStarted, execute_notebook
    from labhelpers.course.execution.kernels import ensure_kernels

    cells = [(each.number, cell) for each in chapters for cell in each.builds]
    cells.append((wanted, f"%chapter {wanted}"))
    new, spoken = nbformat.v4, language()
    kernel = KERNELS[spoken].in_notebook()
    notebook = new.new_notebook(cells=[new.new_code_cell(cell) for _, cell in cells], metadata={"kernelspec": kernel})
    path = lab.paths.log / "states" / f"before-{wanted}.ipynb"
    write_text(path, nbformat.writes(notebook))

    def say(begun: CellStarted) -> None:
        number, _ = cells[begun.index - 1]
        progress(tr("Preparing chapter {wanted}: executing {chapter}", wanted=wanted, chapter=number), {})
        haste.begin()

    ensure_kernels()
    lab.nodes.close()
    haste = _Haste(lab)
    done = execute_notebook(path, path, lab=lab.name, language=spoken, on_cell=say, log=path.with_suffix(".log"))
    if done.outcome != "passed":
        with suppress_and_log(LabError):  # the cell's failure is the one to tell
            haste.end()
        if done.outcome == "interrupted":
            raise KeyboardInterrupt
        failed = sum(cell.outcome == "passed" for cell in done.cells)
        raise LabError(
            tr(
                "The state for chapter {chapter} could not be made: chapter {of} did not pass ({reason}). Its executed"
                " notebook: {notebook}",
                chapter=wanted,
                of=cells[failed][0],
                reason=done.reason or done.outcome,
                notebook=path,
            )
        )
    haste.end()


def _unknown_target(name: str, chapters: Iterable[str], saves: Iterable[str], titles: Iterable[str] = ()) -> UsageError:
    numbers = ", ".join(chapters)
    names = ", ".join(saves) or tr("none")
    return UsageError(
        tr(
            "There is no chapter and no snapshot {name!r}. Chapters: {numbers}. Snapshots: {names}.",
            name=name,
            numbers=numbers,
            names=names,
        )
        + did_you_mean(name, (*saves, *titles))
    )
