"""The workshop's own log: a file for each user, and stderr with ``--debug``.

Modules log with ``logging.getLogger(__name__)`` at INFO or DEBUG, levels that Python does not print by default. They
must not log the arguments or the output of a command, which may contain a password.
"""

from __future__ import annotations

import logging
import os
import re
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

MAX_FILE_BYTES = 1_000_000
"""A larger log file is renamed to ``NAME.1``, which replaces the previous one."""

_CREDENTIALS = re.compile(
    r"""(?<=://)[^/\s]+(?=@)"""  # in a URL
    r"""|(?P<key>(?:password|secret|token|authorization)\w*["']?(?:[ \t]*[=:]|[ \t]+(?=["']))"""
    r"""|(?:--password|--user)[ =]).+""",
    re.IGNORECASE,
)

logger = logging.getLogger(__name__)


def log_file() -> Path | None:
    """Return the path of this user's log file, which need not exist.

    It is in the home directory, because a command may run without a lab and without root.

    Returns:
        ``WORKSHOP_LOG`` if it is set, else a file below ``~/.local/state``. None if ``WORKSHOP_LOG`` is empty, or if
        the home directory is missing or another user's, as under ``sudo -E``.
    """
    if (override := os.environ.get("WORKSHOP_LOG")) is not None:
        return Path(override) if override else None
    with suppress(OSError, RuntimeError):  # there is no home directory
        if _is_own(Path.home().stat()):
            return Path.home() / ".local" / "state" / "patroni-workshop" / "workshop.log"
    return None


def configure_logging(*, debug: bool = False) -> None:
    """Send the package's log to the log file, and to no handler of the root logger, which could print into a cell.

    Args:
        debug: Also print the log on stderr.
    """
    package_logger = logging.getLogger("labhelpers")
    package_logger.setLevel(logging.DEBUG)
    package_logger.propagate = False
    package_logger.handlers = [_SharedFileHandler(), *([logging.StreamHandler(sys.stderr)] if debug else [])]
    for handler in package_logger.handlers:
        handler.setFormatter(_RedactingFormatter("%(asctime)s [%(process)d] %(module)s:%(lineno)d %(message)s"))


@contextmanager
def suppress_and_log(*error_types: type[Exception]) -> Iterator[None]:
    """Like ``contextlib.suppress``, but log the error with the line of the ``with`` statement.

    Args:
        *error_types: The errors to suppress. With ``Exception``, the error may be a bug, and its traceback is logged.
    """
    try:
        yield
    except error_types as error:
        logger.debug("ignored %s: %s", type(error).__name__, error, exc_info=Exception in error_types, stacklevel=3)


def _is_own(status: os.stat_result) -> bool:
    return sys.platform == "win32" or status.st_uid == os.geteuid()


class _RedactingFormatter(logging.Formatter):
    """Masks credentials that an error message quotes."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the formatted record with credentials masked."""
        return _CREDENTIALS.sub(r"\g<key>***", super().format(record))

    def formatException(self, ei: tuple) -> str:  # noqa: N802
        """Return the traceback of the exception alone."""
        # Without the chained causes: a parser's error quotes the configuration file that it could not read.
        return "".join(traceback.format_exception(*ei, chain=False)).rstrip()


class _SharedFileHandler(logging.Handler):
    """Opens the file for each record, because ``RotatingFileHandler`` cannot share a file between processes."""

    def emit(self, record: logging.LogRecord) -> None:
        """Append the record to the log file, and rotate the file if it is too large."""
        if (path := log_file()) is None:
            return
        # A link or a FIFO that another user has put there must neither be followed nor block.
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0)
        with suppress(OSError):  # a read-only or full disk must not fail a command
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with os.fdopen(os.open(path, flags, 0o600), "ab", buffering=0) as file:
                status = os.fstat(file.fileno())
                if not _is_own(status):
                    return
                file.write(f"{self.format(record)}\n".encode(errors="backslashreplace"))
            if status.st_size > MAX_FILE_BYTES:
                path.replace(f"{path}.1")
