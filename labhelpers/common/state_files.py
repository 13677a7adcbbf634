"""Reads and writes a lab's state as JSON. The reader checks everything; the writer replaces a file completely or not at
all.

Values are typed: a dataclass is checked field by field (msgspec, https://jcristharif.com/msgspec/). Fields that a
later version added are ignored. A file is **damaged** if it can't be read, is not a regular file, is too
large, is not UTF-8 or JSON, or does not match its type. A damaged file is
renamed and reported once, and the program continues. A file whose ``format`` is above the type's own is not damaged but
from a later version: it stays where it is.

>>> write(path, LabChange("goto"))
>>> try_read(path, LabChange) == LabChange("goto")
True
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import json
import os
import stat
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from labhelpers.common.errors import LabError, printable
from labhelpers.common.i18n import megabytes, tr
from labhelpers.common.logs import suppress_and_log

T = TypeVar("T")

LARGEST_BYTES = 8 << 20
"""The limit for a state file. The largest one, a long run's report, has a few hundred kilobytes."""
SET_ASIDE_KEPT = 5
"""So many damaged files of one name are kept; the oldest is removed first."""
LONGEST_REASON = 200

_named: set[tuple[Path, str]] = set()
"""What this process has already reported."""


class StateFileDamagedError(LabError):
    """A file of state that can't be used. ``why`` says it in words. ``aside`` is its new place, or None if it was not
    moved."""

    def __init__(self, path: Path, why: str, seen: os.stat_result | None = None, aside: Path | None = None) -> None:
        self.path, self.why, self.seen, self.aside = path, why, seen, aside
        super().__init__(
            tr("{path} was damaged ({why}): it is set aside as {aside}.", path=path, why=why, aside=aside.name)
            if aside
            else tr("{path} is damaged ({why}): it is ignored.", path=path, why=why)
        )


class StateFileTooNewError(LabError):
    """A file that a later version of the workshop has written, and that this one can't read."""

    def __init__(self, path: Path, its: int, known: int) -> None:
        self.path, self.format = path, its
        super().__init__(
            tr("{path} was written by a later version of the workshop (format {its}, this one knows {known}): it stays "
               "as it is. Use that version.", path=path, its=its, known=known)
        )  # fmt: skip


def read(path: Path, kind: type[T], *, largest: int = LARGEST_BYTES) -> T:
    """The value in that file, at most ``largest`` bytes; the file stays as it is.

    With ``dict`` as the type, any object is read, and Debian's own Python is enough. Raises
    :class:`StateFileDamagedError`, :class:`StateFileTooNewError`, ``FileNotFoundError`` and ``PermissionError``.
    """
    content, seen = read_bytes(path, largest=largest)
    try:
        return decode(content, kind)
    except ValueError as problem:
        its, known = _format_in(content), _format_of(kind)
        if its > known:
            raise StateFileTooNewError(path, its, known) from problem
        raise StateFileDamagedError(path, str(problem), seen) from problem


def try_read(path: Path, kind: type[T], *, largest: int = LARGEST_BYTES) -> T | None:
    """The value in that file, or None if there is no usable one; a problem is reported once on stderr.

    A damaged file is renamed if this user may do so.
    """
    try:
        return read(path, kind, largest=largest)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except StateFileDamagedError as problem:
        report_once(set_aside(problem))
    except StateFileTooNewError as problem:
        report_once(problem)
    except PermissionError as problem:
        report_once(LabError(_not_permitted(path, problem)))
    return None


def decode(content: bytes | str, kind: type[T]) -> T:
    """The value of this JSON text. Raises ``ValueError``, which says in a few words why it does not match the type."""
    if isinstance(content, bytes):
        try:
            content = content.decode("utf-8")
        except UnicodeDecodeError:
            raise ValueError(tr("not UTF-8")) from None
    if not content.strip():
        raise ValueError(tr("empty"))
    try:
        return _decode(content, kind)
    except (ValueError, RecursionError) as problem:
        raise ValueError(printable(str(problem))[:LONGEST_REASON]) from problem


def _decode(content: str, kind: type[T]) -> T:
    if kind is dict:
        value = json.loads(content)
        if not isinstance(value, dict):
            raise ValueError(tr("not an object"))
        return value  # type: ignore[return-value]
    # not at the top: Debian's own Ansible, used for a teardown by hand, lacks it and reads plain objects
    import msgspec

    return msgspec.json.decode(content, type=kind)


def set_aside(problem: StateFileDamagedError) -> StateFileDamagedError:
    """Rename the damaged file, without replacing another one; returns the problem with the new name.

    Nothing is changed if this user may not do so, or if another file has taken its place meanwhile.
    """
    path = problem.path
    aside = path.with_name(f"{path.name}.damaged-{datetime.datetime.now():%Y%m%d-%H%M%S-%f}")
    with suppress_and_log(OSError):
        now = path.lstat()
        if problem.seen is not None and not os.path.samestat(now, problem.seen):
            return problem
        path.rename(aside)
        with suppress_and_log(OSError):
            sync(path.parent)
        _keep_few(path)
        return StateFileDamagedError(path, problem.why, problem.seen, aside)
    return problem


def set_aside_of(path: Path) -> list[Path]:
    """The renamed damaged files of this name, the oldest first. The name may be a pattern, such as ``*.json``."""
    return sorted(path.parent.glob(f"{path.name}.damaged-*"), key=lambda each: each.name.rpartition(".damaged-")[2])


def _keep_few(path: Path) -> None:
    """Remove the oldest ones. Anything that is not a file, such as a directory, stays."""
    for oldest in set_aside_of(path)[:-SET_ASIDE_KEPT]:
        with suppress_and_log(OSError):
            oldest.unlink()


def report_once(problem: LabError) -> None:
    """Report it on stderr, once in this process."""
    key = (getattr(problem, "path", Path()), getattr(problem, "why", str(problem)))
    if key not in _named:
        _named.add(key)
        print(problem, file=sys.stderr, flush=True)


def write(
    path: Path,
    value: Any,
    *,
    mode: int = 0o644,
    owner: os.stat_result | None = None,
    otherwise: Callable[[Any], Any] | None = None,
) -> None:
    """Put the value into that file, as :func:`write_text` does.

    ``otherwise`` converts values that JSON does not know. Raises ``OSError``.
    """
    import msgspec

    text = msgspec.json.format(msgspec.json.encode(value, enc_hook=otherwise), indent=1).decode()
    write_text(path, f"{text}\n", mode=mode, owner=owner)


def write_text(path: Path, text: str | bytes, *, mode: int = 0o644, owner: os.stat_result | None = None) -> None:
    """Replace the file in one step. When this returns, the new file is safely on the disk.

    It has the permissions ``mode`` and the owner of ``owner`` from the first byte on. Its directory is created if
    necessary. Raises ``OSError``, and then leaves the old file untouched.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{path.name}.{os.getpid()}-{threading.get_ident()}.new")
    with contextlib.suppress(FileNotFoundError):
        new.unlink()  # left by a killed process with the same number
    handle = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(handle, "wb") as file:
            if owner:
                os.fchown(handle, owner.st_uid, owner.st_gid)
            os.fchmod(handle, mode)
            file.write(text.encode("utf-8") if isinstance(text, str) else text)
            file.flush()
            os.fsync(handle)
        new.replace(path)
    except BaseException:
        with suppress_and_log(OSError):
            new.unlink()
        raise
    sync(path.parent)


def ensure_text(path: Path, text: str) -> None:
    """Put the text into that file, as :func:`write_text` does, unless it is there already."""
    if not path.exists() or path.read_text(encoding="utf-8") != text:
        write_text(path, text)


def sync(directory: Path) -> None:
    """Write the directory's changed names through to the disk."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def read_bytes(path: Path, *, largest: int = LARGEST_BYTES) -> tuple[bytes, os.stat_result]:
    """The file's bytes, and its identity. Raises what :func:`read` does."""
    seen = path.lstat()
    if not stat.S_ISREG(seen.st_mode):
        raise StateFileDamagedError(path, tr("not a regular file"), seen)
    if seen.st_size > largest:
        raise StateFileDamagedError(path, tr("larger than {largest}", largest=megabytes(largest)), seen)
    try:
        return path.read_bytes(), seen
    except (FileNotFoundError, PermissionError):
        raise
    except OSError as problem:  # a disk that fails
        raise StateFileDamagedError(path, problem.strerror or str(problem), seen) from problem


def _not_permitted(path: Path, problem: OSError) -> str:
    return tr("{path} can't be read ({reason}): it is ignored.", path=path, reason=problem.strerror)


def _format_in(content: bytes) -> int:
    """The ``format`` in the file; 0 if it has none."""
    try:
        written = json.loads(content)
    except (ValueError, RecursionError):
        return 0
    its = written.get("format") if isinstance(written, dict) else None
    return its if isinstance(its, int) else 0


def _format_of(kind: type[Any]) -> int:
    """The ``format`` that this version writes: the default of the type's field, or 1 without such a field."""
    if dataclasses.is_dataclass(kind):
        for field in dataclasses.fields(kind):
            if field.name == "format" and isinstance(field.default, int):
                return field.default
    return 1
