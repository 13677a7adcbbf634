"""Remembers a trainee's learning path and place, so that the first page can show the progress and continue there.

The bookmark is a file in the lab's directory, so it outlives the browser's tab and the server. The browser's side is
``learning_paths.js``.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, replace

from jupyter_server.base.handlers import APIHandler
from tornado import web

from labhelpers.common import state_files
from labhelpers.common.i18n import Language, speaking, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import default_lab
from labhelpers.course.authoring.build_cells import FIRST_THAT_CHANGES
from labhelpers.course.authoring.catalogue import PATH_TITLES, PATHS, chapter_files, chapter_numbers


@dataclass(frozen=True, slots=True)
class Place:
    """The place in a chapter at which the trainee has last done something.

    Attributes:
        chapter: The chapter's number.
        tasks_done: The number of tasks above that place.
        tasks: The number of tasks in the chapter.
        is_end: True if the chapter is finished there.
        language: The language of the notebook, which has the finished steps and their outputs.
        has_skipped: True if the trainee has skipped a task.
    """

    chapter: str
    tasks_done: int = 0
    tasks: int = 0
    is_end: bool = False
    language: Language = "en"
    has_skipped: bool = False


@dataclass(frozen=True, slots=True)
class Bookmark:
    """How far a trainee is in the course.

    Attributes:
        path: The name of the chosen learning path; empty if there is none.
        done: The numbers of the finished chapters, in order.
        place: The latest place since the path was chosen.
        skipped: Those of ``done`` in which a task was skipped.
    """

    path: str = ""
    done: tuple[str, ...] = ()
    place: Place | None = None
    skipped: tuple[str, ...] = ()

    def moved_to(self, place: Place) -> Bookmark:
        """Return the bookmark after the trainee has done something at a place."""
        if not place.is_end:
            return replace(self, place=place)
        skipped = {*self.skipped, place.chapter} if place.has_skipped else {*self.skipped} - {place.chapter}
        return replace(
            self, done=tuple(sorted({*self.done, place.chapter})), place=place, skipped=tuple(sorted(skipped))
        )

    def next_place(self) -> Place | None:
        """Return where to continue; None before the trainee has begun, and when the whole path is done."""
        if self.place and not self.place.is_end:
            return self.place
        if not self.place and self.path not in PATHS:
            return None
        remaining = [number for number in PATHS.get(self.path) or chapter_numbers() if number not in self.done]
        later = [number for number in remaining if self.place and number > self.place.chapter]
        return next(map(Place, later or remaining), None)

    def describe(self) -> str:
        """Return the progress in a line, such as "Two hours · Done: 05 · Chapter 07, task 3 of 4", or nothing."""
        parts = [str(PATH_TITLES[self.path])] if self.path in PATHS else []
        if complete := [number for number in self.done if number not in self.skipped]:
            parts.append(tr("Done: {chapters}", chapters=", ".join(complete)))
        if self.skipped:
            parts.append(tr("With skipped tasks: {chapters}", chapters=", ".join(self.skipped)))
        place = self.next_place()
        if place and place.tasks_done < place.tasks:
            chapter = place.chapter
            task = place.tasks_done + 1
            total = place.tasks
            parts.append(tr("Chapter {chapter}, task {task} of {total}", chapter=chapter, task=task, total=total))
        elif place:
            parts.append(tr("Chapter {number}", number=place.chapter))
        elif parts:
            parts.append(tr("You have finished this path."))
        return " · ".join(parts)


def chapter_to_prepare(path: str) -> str:
    """Return the number of a path's first chapter that depends on the state of the lab.

    >>> chapter_to_prepare("tutorial")
    '05'
    """
    return next(number for number in PATHS[path] if number >= FIRST_THAT_CHANGES)


def page_language(handler: APIHandler) -> Language:
    """Return the ``language`` of a request, by default English."""
    return "fr" if handler.get_argument("language", "") == "fr" else "en"


def requested_path(handler: APIHandler) -> str:
    """Return the ``path`` of a request, which fails with the status 404 if there is no such learning path."""
    path = handler.get_argument("path")
    if path not in PATHS:
        raise web.HTTPError(404)
    return path


class BookmarkHandler(APIHandler):
    """The handler of ``/workshop/bookmark``."""

    @web.authenticated
    def get(self) -> None:
        """Answer with the path, the progress in words, and the notebook in which to continue."""
        bookmark, language = _read_bookmark(), page_language(self)
        place = bookmark.next_place()
        folder = bookmark.place.language if bookmark.place else language
        notebooks = {file.number: f"{folder}/{file.name}.ipynb" for file in chapter_files()}
        notebook = notebooks.get(place.chapter) if place else None
        with speaking(language):
            text, label = bookmark.describe(), tr("Continue")
        self.finish({"path": bookmark.path, "text": text, "label": label, "notebook": notebook})

    @web.authenticated
    def post(self) -> None:
        """Record the ``Place`` in the request's body or, without a body, the choice of a ``path``."""
        bookmark, paths = _read_bookmark(), LabPaths(default_lab())
        if self.request.body:
            try:
                bookmark = bookmark.moved_to(state_files.decode(self.request.body, Place))
            except ValueError as error:
                raise web.HTTPError(400) from error
        elif (path := requested_path(self)) != bookmark.path:
            bookmark = replace(bookmark, path=path, place=None)
        if os.access(paths.jupyter, os.W_OK) or os.access(paths.root, os.W_OK):  # some machines have no lab
            state_files.write(paths.bookmark, bookmark)
        self.finish({})


def _read_bookmark() -> Bookmark:
    return state_files.try_read(LabPaths(default_lab()).bookmark, Bookmark) or Bookmark()
