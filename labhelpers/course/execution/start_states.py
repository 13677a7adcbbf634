"""Restores the lab to a snapshot or to the state that a chapter starts from, building that state if necessary.

A start state is a snapshot too. It is made once, by executing the cells that the earlier chapters tag with ``builds``
(see ``builder``).

A state is identified by these cells and by the nodes' image: if either changes, it is built again. ``workshop run``
keeps the states that it passes through (``remember``), so that a later ``goto`` finds them.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, UsageError, did_you_mean
from labhelpers.common.i18n import language, tr
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring import build_cells
from labhelpers.course.authoring.build_cells import (
    ChapterCode,
    all_chapter_code,
    digest,
    required_chapters,
)
from labhelpers.course.authoring.catalogue import chapter_files, chapter_names, chapter_numbers, choose
from labhelpers.course.authoring.errors import UnknownChapterError
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.execution.builder import build, passes_now
from labhelpers.lab.exam import refuse_in_exam
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.changes import expectations, fingerprint, is_unchanged
from labhelpers.lifecycle.snapshots.compatibility import fresh, packages_of, present_image, why_unusable
from labhelpers.lifecycle.snapshots.errors import UnknownSnapshotError
from labhelpers.lifecycle.snapshots.records import (
    FRESH,
    Position,
    Snapshot,
    read_position,
    read_snapshots,
    record_path,
    write_position,
)
from labhelpers.lifecycle.snapshots.results import RestoreResult, is_interrupted, naming_kept_snapshot, notify
from labhelpers.lifecycle.snapshots.steps import Transition


def goto(lab: Lab, target: str, *, progress: ProgressCallback = no_progress, keep: bool = True) -> RestoreResult:
    """Restore the lab to a chapter's start state or to a snapshot.

    Args:
        target: A chapter's number or name, or else a snapshot's name.
        keep: Whether to keep the present state as an automatic snapshot.

    Raises:
        UsageError: There is no such chapter or snapshot.
        LabError: The state cannot be built, or the restore fails (see ``lifecycle.snapshots.operations.goto``).
    """
    number = chapter_number(target)
    if number is not None:
        return goto_start(lab, number, progress=progress, keep=keep)
    try:
        return operations.goto(lab, target, progress=progress, keep=keep)
    except UnknownSnapshotError as error:
        raise _unknown_target(target, chapter_numbers(), error.snapshots, chapter_names()) from None


def chapter_number(target: str) -> str | None:
    """Return a chapter's two-digit number, or None if there is no such chapter.

    Args:
        target: A number or a name, such as ``5``, ``05`` or ``05_switchover``.
    """
    with suppress(UnknownChapterError):
        return choose([target], chapter_files())[0].number
    return None


def what_to_open(target: str) -> str | None:
    """Return the sentence that names the notebook to open after a ``goto``, or None if the target is a snapshot.

    Args:
        target: A chapter's number or name, or else a snapshot's name.
    """
    number = chapter_number(target)
    if number is None:
        return None
    notebook = f"{choose([number], chapter_files())[0].name}.ipynb"
    return tr("Now open {notebook} in JupyterLab.", notebook=notebook)


def prepare(
    lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress, keep: bool = True
) -> RestoreResult | None:
    """Put the lab into a chapter's start state unless it is already in it. Raises the same errors as ``goto``.

    On a new machine, the lab is built first.

    Args:
        keep: Whether to keep the present state as an automatic snapshot, which the result names.

    Returns:
        The result of the restore, or None if the lab was already in that state.
    """
    with locked(lab.name, say_waiting):
        operations.resume(lab, progress)
        if is_at_start(lab, chapter):
            return None
    return goto_start(lab, _find_chapter(chapter).number, progress=progress, keep=keep)


def starts_anywhere(chapter: str) -> bool:
    """Return whether a chapter can start from any state of the lab.

    Raises:
        UsageError: There is no such chapter.
    """
    return _find_chapter(chapter).needs_nothing


def is_at_start(lab: Lab, chapter: str) -> bool:
    """Return whether the lab is in a chapter's start state, unchanged.

    Raises:
        UsageError: There is no such chapter.
    """
    course = all_chapter_code(edition=lab.topology.edition)
    chapter_code = _find_chapter(chapter, course)
    return chapter_code.needs_nothing or _is_at(lab, required_chapters(chapter_code.number, course))


def _is_at(lab: Lab, chain: Sequence[ChapterCode]) -> bool:
    """Return whether the lab is in the state that these chapters build, unchanged."""
    if packages_of(present_image(lab)) != fresh(lab).packages:  # the lab was built before an update
        return False
    position = read_position(lab.paths)
    if position is None:
        if chain or not is_unchanged(lab):
            return False
        _note_position(lab, fresh(lab))
        return True
    return _position_matches(position, chain) and is_unchanged(lab)


def _position_matches(position: Position, chain: Sequence[ChapterCode]) -> bool:
    """Return whether the lab was put into the state that these chapters build; without chapters, fresh nodes."""
    return position.state == digest(chain) if chain else position.snapshot_id == FRESH


def other_start(lab: Lab, chapter: str) -> str | None:
    """Return a warning if the lab is in a chapter's start state, and that state omits earlier chapters' changes.

    Returns:
        The sentence for the reader, or None if the chapter continues from where the previous one left the lab.
    """
    course = all_chapter_code(edition=lab.topology.edition)
    chapter_code = _find_chapter(chapter, course)
    chain = required_chapters(chapter_code.number, course)
    omitted = build_cells.left_out(chapter_code.number, course)
    position = read_position(lab.paths)
    if chapter_code.needs_nothing or not chain or not omitted or position is None or position.state != digest(chain):
        return None
    if not in_batch() and not is_unchanged(lab):
        return None
    numbers = [entry.number for entry in omitted]
    numbers_text = tr(" and ").join(filter(None, (", ".join(numbers[:-1]), numbers[-1])))
    return tr(
        "This chapter does not need the changes made in {listed}, so the lab starts without them. Its timeline number "
        "may be lower than before.",
        listed=numbers_text,
    )


def remember(lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress) -> Snapshot | None:
    """Keep a chapter's final state as a snapshot, if the chapter began in its start state and a later one needs it.

    Call this after the chapter has passed. It stops and starts the nodes, unless the snapshot already exists.

    Returns:
        The snapshot, or None if there is nothing to keep or an incident is active.
    """
    course = all_chapter_code(edition=lab.topology.edition)
    chapter_code = _find_chapter(chapter, course)
    chain = required_chapters(chapter_code.number, course)
    extended_chain = (*chain, chapter_code)
    position = read_position(lab.paths)
    began_at_start = position is not None and _position_matches(position, chain)
    if not began_at_start or _has_incident(lab) or not _is_built_upon(extended_chain, course):
        return None
    return _keep(lab, extended_chain, progress)


def _is_built_upon(chain: tuple[ChapterCode, ...], course: Sequence[ChapterCode]) -> bool:
    return any(required_chapters(chapter.number, course) == chain for chapter in course)


def _keep(lab: Lab, chain: tuple[ChapterCode, ...], progress: ProgressCallback) -> Snapshot:
    """Take a snapshot of the lab as the state that these chapters build, unless one already exists."""
    existing_snapshot = find_state(lab, chain)
    if existing_snapshot is not None:
        with locked(lab.name, say_waiting):
            _note_position(lab, existing_snapshot)
        return existing_snapshot
    if expectations(lab).replicas is not None:
        lab.patroni.wait_for_healthy(timeout=60)
    name = f"after-{chain[-1].number}"
    stale_snapshots = [
        snapshot for snapshot in read_snapshots(lab.paths) if snapshot.kind == "state" and snapshot.name == name
    ]
    new_snapshot = Transition(lab, progress).take(name, "state", state=digest(chain)).snapshot
    assert new_snapshot is not None
    for snapshot in stale_snapshots:
        record_path(lab.paths, snapshot).unlink(missing_ok=True)
    return new_snapshot


def goto_start(lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress, keep: bool = True) -> RestoreResult:
    """Restore the lab to a chapter's start state, building it from the nearest existing state if necessary.

    Args:
        keep: Whether to keep the present state as an automatic snapshot.

    Returns:
        The result of the restore; an empty one if the chapter needs no particular state.

    Raises:
        UsageError: There is no such chapter.
        LabError: The state cannot be built or restored.
    """
    course = all_chapter_code(edition=lab.topology.edition)
    chapter_code = _find_chapter(chapter, course)
    if chapter_code.needs_nothing:
        with locked(lab.name, say_waiting):
            operations.resume(lab, progress)
        return RestoreResult(None, None, 0.0, {})
    start_time = time.monotonic()
    chain = required_chapters(chapter_code.number, course)
    length, nearest = next(
        (length, snapshot) for length in range(len(chain), -1, -1) if (snapshot := find_state(lab, chain[:length]))
    )
    if length == len(chain):
        return Transition(lab, progress).goto(nearest, keep=keep)
    refuse_in_exam(lab.paths)
    stages = _stages(chain, length, chapter_code.number, course)
    result = RestoreResult(nearest, None, 0.0, {})
    with allow_for_pressure_of(lab.name):
        stage, checked_by = stages[0]
        if not _has_incident(lab) and passes_now(lab, stage, checked_by, progress):
            length, result = len(stage), replace(result, snapshot=_keep(lab, stage, progress))
        elif not _can_build_here(lab, chain[:length]):
            result = Transition(lab, progress).goto(nearest, keep=keep)
        if missing := [entry.number for entry in chain[length:]]:
            notify(not_there_yet(chapter_code.number, missing))
        with naming_kept_snapshot(lab.paths, result.automatic):
            for stage, checked_by in stages:
                if len(stage) > length:
                    build(lab, stage, length, checked_by, progress)
                    length, result = len(stage), replace(result, snapshot=_keep(lab, stage, progress))
    return replace(result, ready_seconds=time.monotonic() - start_time)


def _stages(
    chain: tuple[ChapterCode, ...], built: int, target: str, course: Sequence[ChapterCode]
) -> list[tuple[tuple[ChapterCode, ...], str]]:
    """Return the states to keep on the way to a chapter, each with a chapter that starts from it.

    A snapshot costs about as much as one chapter's commands, so a state on the way is kept only if several start there.
    """
    starts = {chapter.number: required_chapters(chapter.number, course) for chapter in course}
    stages = []
    for length in range(built + 1, len(chain)):
        numbers = [number for number, start in starts.items() if start == chain[:length]]
        if len(numbers) > 1:
            stages.append((chain[:length], numbers[0]))
    return [*stages, (chain, target)]


def first_with_work_of(chapter: str) -> str:
    """Return the first chapter whose start state has what a chapter builds; that chapter itself if it builds nothing.

    >>> first_with_work_of("07"), first_with_work_of("08")
    ('11', '08')
    """
    course = all_chapter_code()
    builder = _find_chapter(chapter, course)
    return next((later.number for later in course if builder in required_chapters(later.number, course)), chapter)


def execute_chapter(lab: Lab, chapter: str, *, progress: ProgressCallback = no_progress) -> None:
    """Go to a chapter's start state and execute the whole chapter, for work that no start state has.

    Raises:
        LabError: The start state cannot be restored, or a cell fails.
    """
    from labhelpers.course.authoring.generator import notebook_json
    from labhelpers.course.execution.executor import execute_notebook

    prepare(lab, chapter, progress=progress)
    progress(tr("Executing chapter {chapter}, which takes a few minutes", chapter=chapter), {})
    file = _find_chapter(chapter).file
    source = read_chapter(file.source, lab.topology.edition)
    path = lab.paths.log / "states" / f"{file.name}.ipynb"
    write_text(path, notebook_json(source, language(), [source], for_batch=True))
    record = execute_notebook(path, path, lab=lab.name, language=language(), cwd=file.working_directory(language()))
    lab.nodes.close()
    if record.outcome == "interrupted":
        raise KeyboardInterrupt
    if record.outcome != "passed":
        message = tr(
            "Chapter {chapter} did not pass ({reason}). Its executed notebook: {notebook}",
            chapter=chapter,
            reason=record.reason,
            notebook=path,
        )
        raise LabError(message)


def _can_build_here(lab: Lab, chain: Sequence[ChapterCode]) -> bool:
    """Return whether the lab is already in the state that these chapters build, as it is just after its first start."""
    with locked(lab.name, say_waiting):
        return not is_interrupted(lab.paths) and not _has_incident(lab) and _is_at(lab, chain)


def not_there_yet(chapter: str, missing: Sequence[str]) -> str:
    """Return the message that tells the user that a start state is being built."""
    return tr(
        "The state that chapter {chapter} starts from does not exist yet. It is being built now, with the commands of "
        "{listed}, and is then kept.",
        chapter=chapter,
        listed=", ".join(missing),
    )


def find_state(lab: Lab, chain: Sequence[ChapterCode]) -> Snapshot | None:
    """Return the snapshot of a start state, or None if there is no usable one.

    Args:
        chain: The chapters that build the state, in order; empty for fresh nodes.
    """
    if not chain:
        return fresh(lab)
    key = (digest(chain), fresh(lab).packages)
    states = (snapshot for snapshot in reversed(read_snapshots(lab.paths)) if snapshot.kind == "state")
    matches = (snapshot for snapshot in states if (snapshot.state, snapshot.packages) == key)
    return next((snapshot for snapshot in matches if why_unusable(lab, snapshot) is None), None)


def _find_chapter(chapter: str, course: Sequence[ChapterCode] | None = None) -> ChapterCode:
    number = chapter_number(chapter)
    for chapter_code in all_chapter_code() if course is None else course:
        if chapter_code.number == number:
            return chapter_code
    raise _unknown_target(chapter, chapter_numbers(), [])


def _note_position(lab: Lab, snapshot: Snapshot) -> None:
    """Record that the lab is at this snapshot, although no ``goto`` put it there."""
    expected = snapshot.expected if snapshot.id == FRESH else expectations(lab)
    write_position(lab.paths, Position(snapshot.id, snapshot.name, snapshot.state, True, fingerprint(lab), expected))


def _has_incident(lab: Lab) -> bool:
    from labhelpers import incidents

    return bool(incidents.active(lab))


def _unknown_target(
    name: str, chapters: Iterable[str], snapshots: Iterable[str], titles: Iterable[str] = ()
) -> UsageError:
    numbers = ", ".join(chapters)
    names = ", ".join(snapshots) or tr("none")
    message = tr(
        "There is no chapter and no snapshot {name!r}. Chapters: {numbers}. Snapshots: {names}.",
        name=name,
        numbers=numbers,
        names=names,
    ) + did_you_mean(name, (*snapshots, *titles))
    return UsageError(message)
