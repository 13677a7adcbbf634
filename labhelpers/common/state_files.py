"""Reads and writes a lab's state as JSON files, validated on reading and replaced atomically on writing.

Values are typed: a dataclass is checked field by field (msgspec, https://jcristharif.com/msgspec/). Fields that a later
version added are ignored. A file is **damaged** if it can't be read, is not a regular file, is too large, is not UTF-8
or JSON, or does not match its type. A damaged file is renamed and reported once, and the program continues.

Each file has a ``format`` number; none means 1. A type gets a higher one by a field ``format`` with that default. A
file of a later format is refused, even if it matches the type, and is neither renamed nor replaced.

For example::

    write(path, LabChange("goto"))
    assert try_read(path, LabChange) == LabChange("goto")
"""

from __future__ import annotations

import dataclasses
import datetime
import json
import os
import stat
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeVar

from labhelpers.common.errors import LabError, printable
from labhelpers.common.i18n import megabytes, tr
from labhelpers.common.logs import suppress_and_log

T = TypeVar("T")

LARGEST_BYTES = 8 << 20
"""Maximum size of a state file. The largest one, a long run's report, has a few hundred kilobytes."""
SET_ASIDE_KEPT = 5
"""Number of damaged files that are kept for each name; the oldest is removed first."""
LONGEST_REASON = 200

_reported: set[tuple[Path, str]] = set()
"""The path and reason of each problem that this process has already reported."""


class StateFileDamagedError(LabError):
    """A state file is damaged and can't be used.

    Attributes:
        path: The file's original path.
        why: The kind of damage, in a few translated words.
        file_stat: The file's status when it was read, which identifies the file; None if unknown.
        aside: The path to which the file was renamed, or None if it was not moved.
    """

    def __init__(
        self, path: Path, why: str, file_stat: os.stat_result | None = None, aside: Path | None = None
    ) -> None:
        self.path = path
        self.why = why
        self.file_stat = file_stat
        self.aside = aside
        super().__init__(
            tr("{path} was damaged ({why}) and has been renamed to {aside}.", path=path, why=why, aside=aside.name)
            if aside
            else tr("{path} is damaged ({why}): it is ignored.", path=path, why=why)
        )


class StateFileTooNewError(LabError):
    """A state file was written by a later version of the workshop, and this version can't read it."""

    def __init__(self, path: Path, file_format: int, supported_format: int) -> None:
        self.path, self.format = path, file_format
        message = tr(
            "{path} was written by a later version of the workshop (format {its}; this version reads format {known}) "
            "and was not changed. Use that later version.",
            path=path,
            its=file_format,
            known=supported_format,
        )
        super().__init__(message)


def read(path: Path, kind: type[T], *, largest: int = LARGEST_BYTES) -> T:
    """Read and validate a state file, without ever moving it.

    Args:
        kind: The type of its value. ``dict`` accepts any JSON object and needs no msgspec, so Debian's own Python is
            enough.
        largest: The maximum file size in bytes.

    Raises:
        StateFileDamagedError: The file is damaged.
        StateFileTooNewError: The file has a later format.
        FileNotFoundError: The file does not exist.
        PermissionError: This user may not read the file.
    """
    content, file_stat = read_bytes(path, largest=largest)
    require_format(path, format_in(content), _format_of(kind))
    try:
        return decode(content, kind)
    except ValueError as problem:
        raise StateFileDamagedError(path, str(problem), file_stat) from problem


def try_read(path: Path, kind: type[T], *, largest: int = LARGEST_BYTES) -> T | None:
    """Read a state file, and report a problem once on stderr instead of raising it.

    A damaged file is renamed if this user may do so.

    Args:
        largest: The maximum file size in bytes.

    Returns:
        The decoded value, or None if the file is missing or unusable.

    Raises:
        StateFileTooNewError: The file has a later format, so the caller must not go on as if there were none.
    """
    try:
        return read(path, kind, largest=largest)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except StateFileDamagedError as problem:
        report_once(set_aside(problem))
    except PermissionError as problem:
        report_once(LabError(tr("{path} can't be read ({reason}): it is ignored.", path=path, reason=problem.strerror)))
    return None


def decode(content: bytes | str, kind: type[T]) -> T:
    """Decode JSON text and validate it against a type.

    Args:
        content: The JSON text; bytes must be UTF-8, with or without a byte order mark.
        kind: The type of the value; ``dict`` accepts any JSON object.

    Raises:
        ValueError: The text is not JSON of that type; the message says why in a few words.
    """
    if isinstance(content, bytes):
        try:
            content = content.decode("utf-8-sig")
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
            raise ValueError(tr("not a JSON object"))
        return value  # type: ignore[return-value]
    # not at the top: Debian's own Ansible, used for a teardown by hand, lacks it and reads plain objects
    import msgspec

    return msgspec.json.decode(content, type=kind)


def valid_time(at: datetime.datetime) -> datetime.datetime:
    """Return a stored time unchanged, or raise ``ValueError`` if it could not be shown in every time zone."""
    if not datetime.MINYEAR < at.year < datetime.MAXYEAR:
        raise ValueError(f"year {at.year} is out of range")
    return at


def set_aside(problem: StateFileDamagedError) -> StateFileDamagedError:
    """Rename a damaged file to ``NAME.damaged-TIMESTAMP``, without replacing another one.

    Nothing is changed if this user may not rename it, or if another file has taken its place meanwhile.

    Returns:
        An error that includes the new name, or ``problem`` itself if the file was not renamed.
    """
    path = problem.path
    aside = path.with_name(f"{path.name}.damaged-{datetime.datetime.now():%Y%m%d-%H%M%S-%f}")
    with suppress_and_log(OSError):
        current_stat = path.lstat()
        if problem.file_stat is not None and not os.path.samestat(current_stat, problem.file_stat):
            return problem
        path.rename(aside)
        with suppress_and_log(OSError):
            sync(path.parent)
        _prune_damaged_files(path)
        return StateFileDamagedError(path, problem.why, problem.file_stat, aside)
    return problem


def set_aside_of(path: Path) -> list[Path]:
    """Return the damaged files that were renamed from a path.

    Args:
        path: The original path. Its name may be a glob pattern, such as ``*.json``.

    Returns:
        The renamed files, the oldest first.
    """
    return sorted(path.parent.glob(f"{path.name}.damaged-*"), key=lambda file: file.name.rpartition(".damaged-")[2])


def _prune_damaged_files(path: Path) -> None:
    """Remove the oldest damaged files of this name. Anything that is not a file, such as a directory, stays."""
    for oldest in set_aside_of(path)[:-SET_ASIDE_KEPT]:
        with suppress_and_log(OSError):
            oldest.unlink()


def report_once(problem: LabError) -> None:
    """Print an error on stderr, unless this process has already printed it.

    Args:
        problem: The error. Errors with the same path and reason count as one.
    """
    key = (getattr(problem, "path", Path()), getattr(problem, "why", str(problem)))
    if key not in _reported:
        _reported.add(key)
        print(problem, file=sys.stderr, flush=True)


def write(
    path: Path,
    value: Any,
    *,
    mode: int = 0o644,
    owner: os.stat_result | None = None,
    otherwise: Callable[[Any], Any] | None = None,
) -> None:
    """Write a value as JSON with its format number, atomically as ``write_text`` does.

    Args:
        value: Anything that msgspec encodes as an object, such as a dataclass.
        mode: The file's permission bits.
        owner: The status of a file whose user and group the new file gets; None for this process's.
        otherwise: Converts values that have no JSON representation.

    Raises:
        OSError: The file can't be written.
        StateFileTooNewError: It would replace a file of a later format.
    """
    import msgspec

    own_format = _format_of(type(value))
    require_replaceable(path, own_format)
    document = {"format": own_format} | msgspec.to_builtins(value, enc_hook=otherwise)
    write_text(path, msgspec.json.format(msgspec.json.encode(document), indent=1) + b"\n", mode=mode, owner=owner)


def write_text(path: Path, text: str | bytes, *, mode: int = 0o644, owner: os.stat_result | None = None) -> None:
    """Replace a file atomically. When this returns, the new file is safely on the disk.

    The file has its permissions and owner from the first byte on.

    Args:
        path: The file to create or replace. Its directory is created if necessary.
        text: The content; a string is encoded as UTF-8.
        mode: The file's permission bits.
        owner: The status of a file whose user and group the new file gets; None for this process's.

    Raises:
        OSError: The file can't be written. The old file is left untouched.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_name(f".{path.name}.{os.getpid()}-{threading.get_ident()}.new")
    temporary.unlink(missing_ok=True)  # left by a killed process with the same pid
    handle = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(handle, "wb") as file:
            if owner:
                os.fchown(handle, owner.st_uid, owner.st_gid)
            os.fchmod(handle, mode)
            file.write(text.encode("utf-8") if isinstance(text, str) else text)
            file.flush()
            os.fsync(handle)
        temporary.replace(path)
    except BaseException:
        with suppress_and_log(OSError):
            temporary.unlink()
        raise
    sync(path.parent)


def ensure_text(path: Path, text: str) -> None:
    """Write a file as ``write_text`` does, unless it already has that content."""
    if not path.exists() or path.read_text(encoding="utf-8") != text:
        write_text(path, text)


def sync(directory: Path) -> None:
    """Flush a directory's entries to the disk.

    Args:
        directory: The directory in which a file was created, renamed or removed.
    """
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def read_bytes(path: Path, *, largest: int = LARGEST_BYTES) -> tuple[bytes, os.stat_result]:
    """Read a regular file of limited size.

    Args:
        path: The file. A symbolic link counts as damaged.
        largest: The maximum file size in bytes.

    Returns:
        The content, and the file's status, which identifies the file.

    Raises:
        StateFileDamagedError: The file is not a regular file, is too large, or the disk fails.
        FileNotFoundError: The file does not exist.
        PermissionError: This user may not read the file.
    """
    file_stat = path.lstat()
    if not stat.S_ISREG(file_stat.st_mode):
        raise StateFileDamagedError(path, tr("not a regular file"), file_stat)
    if file_stat.st_size > largest:
        raise StateFileDamagedError(path, tr("larger than {largest}", largest=megabytes(largest)), file_stat)
    try:
        return path.read_bytes(), file_stat
    except (FileNotFoundError, PermissionError):
        raise
    except OSError as problem:  # a disk that fails
        raise StateFileDamagedError(path, problem.strerror or str(problem), file_stat) from problem


def require_format(path: Path, file_format: object, supported_format: int = 1) -> None:
    """Raise ``StateFileTooNewError`` if the ``format`` that was found in a file is a later one."""
    if isinstance(file_format, int) and file_format > supported_format:
        raise StateFileTooNewError(path, file_format, supported_format)


def require_replaceable(path: Path, supported_format: int = 1) -> None:
    """Raise ``StateFileTooNewError`` if there is a file of a later format."""
    with suppress(FileNotFoundError, NotADirectoryError, PermissionError, StateFileDamagedError):  # it has no number
        require_format(path, format_in(read_bytes(path)[0]), supported_format)


def format_in(content: bytes) -> object:
    """Return the ``format`` field of a JSON document, or None if it has none."""
    try:
        document = json.loads(content)
    except (ValueError, RecursionError):
        return None
    return document.get("format") if isinstance(document, dict) else None


def _format_of(kind: type[Any]) -> int:
    """Return the ``format`` that this version writes: the default of the type's field, or 1 without that field."""
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    return next((field.default for field in fields if field.name == "format" and isinstance(field.default, int)), 1)
