"""What Patroni's modules get where they import the outside world: clock, threads, dice, files, processes, drivers.

**Invariants.** Nothing here decides anything for Patroni. And nothing of Patroni's gets out: a person's configuration
may name scripts, a data directory or a watchdog device, and none of them is touched.

Each stand-in asks the fiber that calls it for its process, so that simulations do not share a state.
"""

from __future__ import annotations

import concurrent.futures
import io
import logging
import os
import posixpath
import random
import socket
import sys
import threading
import time
import types
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import urllib3
from greenlet import GreenletExit, getcurrent

from labhelpers.simulation.engine.postgres import DATA, ConnectionLostError, Said
from labhelpers.simulation.engine.scheduler import OURS, START, Condition, Event, Fiber, Lock, Process


def here() -> Process:
    """The process whose fiber runs."""
    process = getattr(getcurrent(), "process", None)
    if process is None:
        raise RuntimeError("Patroni's code runs in fibers only")
    return process


def changed(module: types.ModuleType, **names: Any) -> types.ModuleType:
    """A module of its own with the same contents, but for these names."""
    copy = types.ModuleType(module.__name__)
    vars(copy).update(vars(module) | names)
    return copy


# Time, threads, dice


def _kernels(kind: Any, **options: Any) -> Callable[[], Any]:
    return lambda: kind(here().kernel, **options)


class _Thread:
    """``threading.Thread``, as far as Patroni uses it."""

    daemon = True

    def __init__(self, target: Any = None, args: Iterable[Any] = (), kwargs: Any = None, **_: Any) -> None:
        self._work = lambda: target(*args, **(kwargs or {}))

    def run(self) -> None:
        self._work()

    def start(self) -> None:
        here().spawn(self.run)


class _Future:
    """What a thread of a pool will return."""

    def __init__(self, call: Callable[..., Any], arguments: Iterable[Any]) -> None:
        self._result: Any = None
        self._fiber = here().spawn(self._work, call, arguments)

    def _work(self, call: Callable[..., Any], arguments: Iterable[Any]) -> None:
        self._result = call(*arguments)

    def result(self, timeout: float | None = None) -> Any:
        if not self._fiber.done.wait(timeout):
            raise TimeoutError
        return self._result


class _Pool:
    """``ThreadPool`` (Patroni 4.0) and ``ThreadPoolExecutor`` (4.1)."""

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def map(self, call: Callable[..., Any], items: Iterable[Any]) -> list[Any]:
        return [future.result() for future in [self.submit(call, item) for item in items]]

    def submit(self, call: Callable[..., Any], *arguments: Any) -> _Future:
        return _Future(call, arguments)

    def close(self, **_: Any) -> None:
        """It has nothing to end."""

    join = shutdown = close


class _Dice:
    """The module ``random``, with the run's own seed."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or not hasattr(random, name):
            raise AttributeError(name)
        return lambda *arguments: getattr(here().kernel.random, name)(*arguments)


# Log


class _Log:
    """One of Patroni's loggers. Its lines are kept by the kernel, each with its place in Patroni's source.

    Patroni survives any exception of its own and logs it. In a simulation it means that a stand-in is wrong: an error,
    and never an outcome.
    """

    def __init__(self, name: str = "") -> None:
        self.name = name

    def _say(self, text: Any, *arguments: Any, depth: int = 1, **_: Any) -> None:
        frame, process = sys._getframe(depth), getattr(getcurrent(), "process", None)
        if process is not None:
            said = str(text) % arguments if arguments else str(text)
            file = frame.f_code.co_filename.rpartition(f"{os.sep}patroni{os.sep}")[2].replace(os.sep, "/")
            process.kernel.said.append((process.kernel.now, process.name, said, f"{file}:{frame.f_lineno}"))

    info = warning = error = critical = fatal = _say

    def debug(self, *_: Any, **__: Any) -> None:
        """Nobody reads it."""

    def log(self, level: int, text: Any, *arguments: Any, **_: Any) -> None:
        if level >= logging.INFO:
            self._say(text, *arguments, depth=2)

    def exception(self, text: Any, *arguments: Any, **_: Any) -> None:
        error = sys.exc_info()[1]
        self._say(f"{text} (%r)", *arguments, error, depth=2)
        if error is not None and (isinstance(error, OURS) or "nexpected exception" in str(text)):
            here().kernel.note(error)


# Files and processes


class _Absent:
    """A module whose functions find no file."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return self._refuse

    @staticmethod
    def _refuse(*_: Any, **__: Any) -> Any:
        raise FileNotFoundError("there are no files in a simulation")


def _is_file(path: str) -> bool:
    process = getattr(getcurrent(), "process", None)
    return process is not None and process.context["postgres"].file(path) is not None


def nothing(*_: Any, **__: Any) -> None:
    """Done, and without effect."""


def _is_directory(path: str) -> bool:
    return path == DATA and _is_file(f"{DATA}/PG_VERSION")


class _Os(_Absent):
    """The module ``os``: a node has the few files that its PostgreSQL shows, and what is written is gone."""

    name, sep, devnull = "posix", "/", "/dev/null"
    chmod = close = makedirs = remove = rename = unlink = staticmethod(nothing)
    fdopen = staticmethod(lambda *_: io.StringIO())
    path = changed(
        posixpath,
        isfile=_is_file, isdir=_is_directory, exists=lambda path: _is_file(path) or _is_directory(path),
        islink=lambda _: False, realpath=posixpath.normpath, abspath=posixpath.normpath, expanduser=posixpath.normpath,
    )  # fmt: skip

    @property
    def environ(self) -> dict[str, str]:
        process = getattr(getcurrent(), "process", None)
        return {} if process is None else process.context["environ"]

    @staticmethod
    def stat(path: str) -> types.SimpleNamespace:
        if not _Os.path.exists(path):
            raise FileNotFoundError(path)
        return types.SimpleNamespace(st_mode=0o700, st_mtime=START)

    @staticmethod
    def getpid() -> int:
        return 1

    @staticmethod
    def umask(_: int) -> int:
        return 0o22


def open_file(path: str, mode: str = "r", **_: Any) -> io.StringIO:
    """``open``; what is written is gone."""
    text = "" if "r" not in mode else here().context["postgres"].file(path)
    if text is None:
        raise FileNotFoundError(path)
    return io.StringIO(text)


def _run(command: Sequence[str]) -> Said:
    return here().context["postgres"].command(command)


class _Command:
    """``subprocess.Popen`` and ``psutil.Popen``"""

    def __init__(self, command: Sequence[str], **_: Any) -> None:
        self._said: Said = (-15, "", "")
        self._fiber: Fiber = here().spawn(self._work, command)

    def _work(self, command: Sequence[str]) -> None:
        self._said = _run(command)

    def communicate(self, _: Any = None) -> tuple[bytes, bytes]:
        self.wait()
        return self._said[1].encode(), self._said[2].encode()

    def wait(self, _: Any = None) -> int:
        self._fiber.done.wait()
        return self._said[0]

    def is_running(self) -> bool:
        return not self._fiber.done.is_set()

    def terminate(self) -> None:
        here().kernel.signal(self._fiber, GreenletExit())

    kill = terminate

    def suspend(self) -> None:
        """It is killed next."""

    def children(self, **_: Any) -> list[Any]:
        return []


class _ProcessError(Exception):
    """``psutil.Error``"""


class _TimeoutExpiredError(_ProcessError):
    """``psutil.TimeoutExpired``"""


def _quoted(name: str) -> Any:
    """``psycopg.sql.Identifier``"""
    return types.SimpleNamespace(as_string=lambda _: '"' + name.replace('"', '""') + '"')


_FUTURES = changed(concurrent.futures, ThreadPoolExecutor=_Pool, as_completed=list)
MODULES: dict[str, Any] = {
    "concurrent": types.SimpleNamespace(futures=_FUTURES),
    "concurrent.futures": _FUTURES,
    "importlib.resources": types.SimpleNamespace(files=lambda _: types.SimpleNamespace(iterdir=tuple)),
    "logging": changed(logging, getLogger=_Log),
    "multiprocessing": _Absent(),
    "multiprocessing.connection": types.SimpleNamespace(Connection=object),
    "multiprocessing.pool": types.SimpleNamespace(ThreadPool=_Pool),
    "os": _Os(),
    "platform": types.SimpleNamespace(
        system=lambda: "Linux", machine=lambda: "x86_64", python_version=lambda: sys.version.split()[0]
    ),
    "psutil": types.SimpleNamespace(
        Error=_ProcessError, NoSuchProcess=_ProcessError, AccessDenied=_ProcessError,
        TimeoutExpired=_TimeoutExpiredError,
        Process=object, Popen=_Command, wait_procs=list,
    ),
    "psycopg": types.SimpleNamespace(
        Error=ConnectionLostError, DatabaseError=ConnectionLostError, OperationalError=ConnectionLostError,
        ProgrammingError=ConnectionLostError, connect=lambda _, **where: here().context["postgres"].connect(**where),
        sql=types.SimpleNamespace(Identifier=_quoted),
    ),
    "psycopg.conninfo": types.SimpleNamespace(conninfo_to_dict=None),
    "psycopg2": None,
    "random": _Dice(),
    "shutil": types.SimpleNamespace(move=nothing, rmtree=lambda _: here().context["postgres"].wipe()),
    "signal": types.SimpleNamespace(SIGHUP=1, SIGTERM=15, signal=nothing),
    "socket": changed(socket, getaddrinfo=_Absent._refuse),
    "subprocess": types.SimpleNamespace(
        PIPE=None, STDOUT=None, Popen=_Command, call=lambda command, **_: _run(command)[0],
        check_output=lambda command, **_: _run(command)[1].encode(),
    ),
    "tempfile": types.SimpleNamespace(mkstemp=lambda **_: (0, "")),
    "threading": changed(
        threading,
        Thread=_Thread, Event=_kernels(Event), Lock=_kernels(Lock), RLock=_kernels(Lock, again=True),
        Condition=_kernels(Condition), stack_size=nothing,
        current_thread=lambda: types.SimpleNamespace(ident=id(getcurrent())),
    ),
    "time": changed(time, time=lambda: here().kernel.now, sleep=lambda seconds: here().kernel.sleep(seconds)),
    "urllib3": changed(urllib3, util=types.SimpleNamespace(connection=types.SimpleNamespace())),
}  # fmt: skip
"""By the name that Patroni imports; None: it is not installed.

``importlib.resources`` has the rules for PostgreSQL's own parameters, which nobody checks here. ``urllib3`` is the real
one, with its own place for the function that Patroni replaces there for the whole process.
"""
