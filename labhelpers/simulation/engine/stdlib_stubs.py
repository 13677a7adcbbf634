"""Stubs for the modules through which Patroni reaches the outside world: time, threads, files, processes, drivers.

**Invariants.** Nothing here makes a decision for Patroni. Nothing that Patroni does has a real effect: a user's
configuration may name scripts, a data directory or a watchdog device, and none of them is touched.

Each stub gets its process from the calling fiber, so that simulations share no state.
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

from labhelpers.simulation.engine.postgres import DATA, CommandResult, ConnectionLostError, Server
from labhelpers.simulation.engine.scheduler import (
    INTERNAL_ERRORS,
    START,
    Condition,
    Event,
    Fiber,
    Lock,
    Process,
    Scheduler,
)

SIGTERM = 15


def current_process() -> Process:
    """Return the simulated process of the running fiber.

    Raises:
        RuntimeError: The caller is not a fiber.
    """
    process = getattr(getcurrent(), "process", None)
    if process is None:
        raise RuntimeError("Patroni's code runs in fibers only")
    return process


def local_server() -> Server:
    """Return the PostgreSQL on the node of the running fiber."""
    return current_process().context["postgres"]


def _scheduler() -> Scheduler:
    return current_process().scheduler


def patched_module(module: types.ModuleType, **names: Any) -> types.ModuleType:
    """Return a copy of a module in which some names are replaced.

    Args:
        module: The real module, which stays unchanged.
        **names: The replacements.
    """
    copy = types.ModuleType(module.__name__)
    vars(copy).update(vars(module) | names)
    return copy


# Time, threads, random numbers


def _scheduler_factory(kind: Any, **options: Any) -> Callable[[], Any]:
    return lambda: kind(_scheduler(), **options)


class _Thread:
    """``threading.Thread``, as far as Patroni uses it."""

    daemon = True
    ident: int | None = None

    def __init__(self, target: Any = None, args: Iterable[Any] = (), kwargs: Any = None, **_: Any) -> None:
        self._work = lambda: target(*args, **(kwargs or {}))

    def run(self) -> None:
        self._work()

    def start(self) -> None:
        self.ident = id(self)
        current_process().spawn_pooled(self._bootstrap)

    def _bootstrap(self) -> None:
        fiber = getcurrent()
        fiber.thread = self
        try:
            self.run()
        finally:
            fiber.thread = None  # the fiber is used again


def _current_thread() -> Any:
    return getattr(getcurrent(), "thread", None) or types.SimpleNamespace(ident=id(getcurrent()))


class _Future:
    """A stub for ``concurrent.futures.Future``."""

    def __init__(self, call: Callable[..., Any], arguments: Iterable[Any]) -> None:
        self._result: Any = None
        self._fiber = current_process().spawn(self._work, call, arguments)

    def _work(self, call: Callable[..., Any], arguments: Iterable[Any]) -> None:
        self._result = call(*arguments)

    def done(self) -> bool:
        return self._fiber.done.is_set()

    def result(self, timeout: float | None = None) -> Any:
        if not self._fiber.done.wait(timeout):
            raise TimeoutError
        return self._result


class _Pool:
    """A stub for ``ThreadPool`` and for ``ThreadPoolExecutor``, which later versions of Patroni use."""

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def map(self, call: Callable[..., Any], items: Iterable[Any]) -> list[Any]:
        return [future.result() for future in [self.submit(call, item) for item in items]]

    def submit(self, call: Callable[..., Any], *arguments: Any) -> _Future:
        return _Future(call, arguments)

    def close(self, **_: Any) -> None:
        """Do nothing: the pool has no threads to stop."""

    join = shutdown = close


class _Random:
    """The module ``random``, with the run's own seed."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or not hasattr(random, name):
            raise AttributeError(name)
        return lambda *arguments: getattr(_scheduler().random, name)(*arguments)


# Signals, and sockets that wake another thread


def _set_signal_handler(number: int, handler: Callable[[], None]) -> None:
    """Stand in for ``signal.signal``."""
    if number == SIGTERM:
        current_process().context["sigterm_handler"] = handler


class _Socket:
    """One end of ``socket.socketpair``."""

    def __init__(self) -> None:
        self.peer = self
        self._received, self._readable = b"", Event(_scheduler())
        self._timeout: float | None = None
        self._is_closed = False

    def __enter__(self) -> None:
        pass

    def close(self, *_: object) -> None:
        self._is_closed = True
        self.peer._readable.set()

    __exit__ = close

    def settimeout(self, seconds: float | None) -> None:
        self._timeout = seconds

    def setblocking(self, blocks: bool) -> None:
        self._timeout = None if blocks else 0

    def send(self, data: bytes) -> None:
        if self._is_closed or self.peer._is_closed:
            raise BrokenPipeError
        self.peer._received += data
        self.peer._readable.set()

    def recv(self, size: int) -> bytes:
        if not (self._received or self.peer._is_closed):
            self._readable.clear()
            if not self._readable.wait(self._timeout):
                raise TimeoutError if self._timeout else BlockingIOError
        data, self._received = self._received[:size], self._received[size:]
        return data


def _socketpair() -> tuple[_Socket, _Socket]:
    first, second = _Socket(), _Socket()
    first.peer, second.peer = second, first
    return first, second


# Log


class _Log:
    """A stub for ``logging.Logger`` that stores each line in the scheduler, with its place in Patroni's source.

    Patroni logs and survives any unexpected exception. In a simulation, such an exception means that a stub is wrong,
    so it is reported as an error and never as an outcome.
    """

    def __init__(self, name: str = "") -> None:
        self.name = name

    def _record(self, text: Any, *arguments: Any, depth: int = 1, **_: Any) -> None:
        frame, process = sys._getframe(depth), getattr(getcurrent(), "process", None)
        if process is not None:
            message = str(text) % arguments if arguments else str(text)
            file = frame.f_code.co_filename.rpartition(f"{os.sep}patroni{os.sep}")[2].replace(os.sep, "/")
            process.scheduler.log_lines.append(
                (process.scheduler.now, process.name, message, f"{file}:{frame.f_lineno}")
            )

    info = warning = error = critical = fatal = _record

    def debug(self, *_: Any, **__: Any) -> None:
        """Discard the message."""

    def log(self, level: int, text: Any, *arguments: Any, **_: Any) -> None:
        if level >= logging.INFO:
            self._record(text, *arguments, depth=2)

    def exception(self, text: Any, *arguments: Any, **_: Any) -> None:
        error = sys.exc_info()[1]
        self._record(f"{text} (%r)", *arguments, error, depth=2)
        if error is not None and (isinstance(error, INTERNAL_ERRORS) or "nexpected exception" in str(text)):
            _scheduler().record_error(error)


# Files and processes


class _NoFiles:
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
    """Accept any arguments and do nothing."""


def _is_directory(path: str) -> bool:
    return path == DATA and _is_file(f"{DATA}/PG_VERSION")


class _Os(_NoFiles):
    """A stub for ``os``: a node has only the few files of its simulated PostgreSQL, and writes are discarded."""

    name = "posix"
    sep = "/"
    devnull = "/dev/null"
    chmod = close = makedirs = register_at_fork = remove = rename = unlink = staticmethod(nothing)
    fdopen = staticmethod(lambda *_: io.StringIO())
    path = patched_module(
        posixpath,
        isfile=_is_file,
        isdir=_is_directory,
        exists=lambda path: _is_file(path) or _is_directory(path),
        islink=lambda _: False,
        realpath=posixpath.normpath,
        abspath=posixpath.normpath,
        expanduser=posixpath.normpath,
    )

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
    """Stand in for ``open``; whatever is written is discarded."""
    text = "" if "r" not in mode else local_server().file(path)
    if text is None:
        raise FileNotFoundError(path)
    return io.StringIO(text)


def _run(command: Sequence[str]) -> CommandResult:
    return local_server().command(command)


class _Command:
    """A stub for ``subprocess.Popen`` and ``psutil.Popen``."""

    def __init__(self, command: Sequence[str], **_: Any) -> None:
        self._result: CommandResult = (-15, "", "")
        self._fiber: Fiber = current_process().spawn(self._work, command)

    def _work(self, command: Sequence[str]) -> None:
        self._result = _run(command)

    def communicate(self, _: Any = None) -> tuple[bytes, bytes]:
        self.wait()
        return self._result[1].encode(), self._result[2].encode()

    def wait(self, _: Any = None) -> int:
        self._fiber.done.wait()
        return self._result[0]

    def is_running(self) -> bool:
        return not self._fiber.done.is_set()

    def terminate(self) -> None:
        _scheduler().signal(self._fiber, GreenletExit())

    kill = terminate

    def suspend(self) -> None:
        """Do nothing: Patroni kills the process next."""

    def children(self, **_: Any) -> list[Any]:
        return []


class _ProcessError(Exception):
    """A stub for ``psutil.Error``."""


class _TimeoutExpiredError(_ProcessError):
    """A stub for ``psutil.TimeoutExpired``."""


def _identifier(name: str) -> Any:
    """Stand in for ``psycopg.sql.Identifier``."""
    return types.SimpleNamespace(as_string=lambda _: '"' + name.replace('"', '""') + '"')


class _PoolManager:
    """A stub for ``urllib3.PoolManager``, whose instance is the member's client of the simulated DCS."""

    def __new__(cls, **_: Any) -> Any:
        return current_process().context["http"]


_FUTURES = patched_module(concurrent.futures, ThreadPoolExecutor=_Pool, as_completed=list)
MODULES: dict[str, Any] = {
    "concurrent": types.SimpleNamespace(futures=_FUTURES),
    "concurrent.futures": _FUTURES,
    "importlib.resources": types.SimpleNamespace(files=lambda _: types.SimpleNamespace(iterdir=tuple)),
    "logging": patched_module(logging, getLogger=_Log),
    "multiprocessing": _NoFiles(),
    "multiprocessing.connection": types.SimpleNamespace(Connection=object),
    "multiprocessing.pool": types.SimpleNamespace(ThreadPool=_Pool),
    "os": _Os(),
    "platform": types.SimpleNamespace(
        system=lambda: "Linux", machine=lambda: "x86_64", python_version=lambda: sys.version.split()[0]
    ),
    "psutil": types.SimpleNamespace(
        Error=_ProcessError, NoSuchProcess=_ProcessError, AccessDenied=_ProcessError,
        TimeoutExpired=_TimeoutExpiredError,
        Process=object, Popen=_Command, wait_procs=list, STATUS_ZOMBIE="zombie", STATUS_DEAD="dead",
    ),
    "psycopg": types.SimpleNamespace(
        Error=ConnectionLostError, DatabaseError=ConnectionLostError, OperationalError=ConnectionLostError,
        ProgrammingError=ConnectionLostError, connect=lambda _, **params: local_server().connect(**params),
        sql=types.SimpleNamespace(Identifier=_identifier),
    ),
    "psycopg.conninfo": types.SimpleNamespace(conninfo_to_dict=None),
    "psycopg2": None,
    "random": _Random(),
    "shutil": types.SimpleNamespace(move=nothing, rmtree=lambda _: local_server().wipe()),
    "signal": types.SimpleNamespace(SIGHUP=1, SIGTERM=SIGTERM, signal=_set_signal_handler),
    "socket": patched_module(socket, getaddrinfo=_NoFiles._refuse, socketpair=_socketpair),
    "subprocess": types.SimpleNamespace(
        PIPE=None, STDOUT=None, DEVNULL=None, Popen=_Command, call=lambda command, **_: _run(command)[0],
        check_output=lambda command, **_: _run(command)[1].encode(),
    ),
    "tempfile": types.SimpleNamespace(mkstemp=lambda **_: (0, "")),
    "threading": patched_module(
        threading,
        Thread=_Thread, Event=_scheduler_factory(Event), Lock=_scheduler_factory(Lock),
        RLock=_scheduler_factory(Lock, reentrant=True), Condition=_scheduler_factory(Condition), stack_size=nothing,
        current_thread=_current_thread,
    ),
    "time": patched_module(
        time, time=lambda: _scheduler().now, monotonic=lambda: _scheduler().now,
        sleep=lambda seconds: _scheduler().sleep(seconds),
    ),
    "urllib3": patched_module(
        urllib3, PoolManager=_PoolManager, util=types.SimpleNamespace(connection=types.SimpleNamespace())
    ),
}  # fmt: skip
"""The stub for each module name that Patroni imports. None makes the module appear not to be installed.

``importlib.resources`` would supply the validation rules for PostgreSQL's parameters, which are not checked here.
``urllib3`` is the real module, except for its connections, and for a private namespace for the function that Patroni
would otherwise replace for the whole process.
"""
