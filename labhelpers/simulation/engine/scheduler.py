"""Virtual time and threads: one real thread, in which exactly one fiber runs at a time, chosen by time and order.

**Invariants.** A fiber belongs to a :class:`Process`. A frozen process takes part in nothing until it is thawed, a
killed one never again. The same seed gives the same order of events. Nothing here knows Patroni.
"""

from __future__ import annotations

import heapq
import itertools
import random
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from greenlet import GreenletExit, getcurrent, greenlet

START = 1_800_000_000.0
"""The time at which each simulation begins, in seconds since 1970."""


OURS = (AttributeError, TypeError, NameError, LookupError, AssertionError, NotImplementedError)
"""Exceptions that an error of the simulation raises, and the outside world does not."""


class Process:
    """Some fibers that share a fate. ``context``: what its fibers see as their own globals."""

    def __init__(self, kernel: Scheduler, name: str) -> None:
        self.kernel, self.name = kernel, name
        self.frozen = self.dead = False
        self.context: dict[str, Any] = {}
        self._parked: list[tuple[Fiber, int]] = []

    @property
    def runs(self) -> bool:
        return not (self.frozen or self.dead)

    def freeze(self) -> None:
        self.frozen = True

    def thaw(self) -> None:
        self.frozen = False
        for fiber, ticket in self._parked:  # its threads go on in any order
            self.kernel.push(self.kernel.now + self.kernel.random.uniform(0, 0.001), fiber, ticket)
        self._parked.clear()

    def kill(self) -> None:
        self.dead = True

    def spawn(self, work: Callable[..., Any], *args: Any) -> Fiber:
        """Run it as a thread of the process, from now on."""
        fiber = Fiber(self, lambda: work(*args))
        self.kernel.fibers.append(fiber)
        self.kernel.push(self.kernel.now, fiber, fiber.ticket)
        return fiber

    def park(self, fiber: Fiber, ticket: int) -> None:
        """Keep what was to run while the process is frozen."""
        self._parked.append((fiber, ticket))


class Fiber(greenlet):
    """One thread of a process. It waits for something as long as its ``ticket`` stays the same."""

    def __init__(self, process: Process, work: Callable[[], Any]) -> None:
        super().__init__(self._run, process.kernel.hub)
        self.process, self.work = process, work
        self.ticket = 0
        self.interrupt: BaseException | None = None
        self.done = Event(process.kernel)

    def _run(self) -> None:
        """A thread's own exception ends it, and is an error of the simulation."""
        try:
            with suppress(GreenletExit, SystemExit):
                self.work()
        except Exception as error:
            self.process.kernel.note(error)
        self.done.set()


Waiter = tuple[Any, int]
"""A fiber, and the ticket with which it waits."""


Message = tuple[float, str, str, str]
"""A line of a process's log: its time, the process's name, the text, and its place in the source."""


class Scheduler:
    """The clock, the dice, and the queue of what happens next."""

    def __init__(self, seed: int) -> None:
        self.now = START
        self.random = random.Random(seed)
        self.hub = getcurrent()
        self.fibers: list[Fiber] = []
        self.problems: list[str] = []
        """What went wrong inside, and must not be taken for an outcome."""
        self.said: list[Message] = []
        self.closed = False
        self._queue: list[tuple[float, int, Any, int]] = []
        self._order = itertools.count()

    def note(self, error: BaseException) -> None:
        """An error of ours, which Patroni may survive."""
        self.problems.append("".join(traceback.format_exception(error)))

    # For events

    def push(self, at: float, what: Any, ticket: int = 0) -> None:
        """Have a fiber go on, or a function called, at that time."""
        heapq.heappush(self._queue, (at, next(self._order), what, ticket))

    def later(self, seconds: float, call: Callable[[], Any]) -> None:
        self.push(self.now + seconds, call)

    def run(self, until: float) -> None:
        """Let everything happen up to that time."""
        while self._queue and self._queue[0][0] <= until:
            at, _, what, ticket = heapq.heappop(self._queue)
            self.now = max(self.now, at)
            if not isinstance(what, Fiber):
                what()
            elif ticket == what.ticket and not what.process.dead and not what.dead:
                if what.process.frozen:
                    what.process.park(what, ticket)
                else:
                    what.switch()
        self.now = max(self.now, until)

    def close(self) -> None:
        """End all fibers, so that nothing of this run stays in memory."""
        self.closed = True
        for fiber in self.fibers:
            if fiber and not fiber.dead:
                fiber.throw(GreenletExit)
            fiber.__dict__.clear()
        self.fibers.clear()
        self._queue.clear()

    # For fibers

    def block(self, until: float | None = None) -> None:
        """Stop the current fiber until that time, or until :meth:`wake`."""
        fiber = getcurrent()
        if self.closed or not isinstance(fiber, Fiber):
            raise GreenletExit
        fiber.ticket += 1
        if until is not None:
            self.push(until, fiber, fiber.ticket)
        self.hub.switch()
        if self.closed:
            raise GreenletExit
        if fiber.interrupt:
            error, fiber.interrupt = fiber.interrupt, None
            raise error

    def waiter(self) -> Waiter:
        """To be noted before :meth:`block`, for :meth:`wake`. It is void once the fiber waits for something else."""
        fiber = getcurrent()
        return fiber, getattr(fiber, "ticket", 0) + 1

    def wake(self, waiter: Waiter) -> None:
        self.push(self.now, *waiter)

    def signal(self, fiber: Fiber, error: BaseException) -> None:
        """Raise an exception where the fiber waits, as a signal handler would."""
        fiber.interrupt = error
        self.wake((fiber, fiber.ticket))

    def sleep(self, seconds: float) -> None:
        self.block(self.now + max(seconds, 0.0))


class Event:
    """``threading.Event``."""

    def __init__(self, kernel: Scheduler) -> None:
        self._kernel, self._set = kernel, False
        self._waiting: deque[Waiter] = deque()

    def is_set(self) -> bool:
        return self._set

    def set(self) -> None:
        self._set = True
        while self._waiting:
            self._kernel.wake(self._waiting.popleft())

    def clear(self) -> None:
        self._set = False

    def wait(self, timeout: float | None = None) -> bool:
        until = None if timeout is None else self._kernel.now + timeout
        while not self._set and (until is None or self._kernel.now < until):
            self._waiting.append(self._kernel.waiter())
            self._kernel.block(until)
        return self._set


class Lock:
    """``threading.Lock``; with ``again``, ``threading.RLock``."""

    def __init__(self, kernel: Scheduler, again: bool = False) -> None:
        self._kernel, self._again = kernel, again
        self._owner: Any = None
        self._depth = 0
        self._waiting: deque[Waiter] = deque()

    def acquire(self, blocking: bool = True) -> bool:
        me = getcurrent()
        while self._owner is not None and not (self._again and self._owner is me):
            if not blocking:
                return False
            self._waiting.append(self._kernel.waiter())
            self._kernel.block()
        self._owner = me
        self._depth += 1
        return True

    def release(self) -> None:
        self._depth -= 1
        if not self._depth:
            self._owner = None
            if self._waiting:
                self._kernel.wake(self._waiting.popleft())

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()


class Condition:
    """``threading.Condition``."""

    def __init__(self, kernel: Scheduler) -> None:
        self._kernel, self._lock = kernel, Lock(kernel, again=True)
        self._waiting: deque[Waiter] = deque()

    def __enter__(self) -> bool:
        return self._lock.acquire()

    def __exit__(self, *_: object) -> None:
        self._lock.release()

    def wait(self, timeout: float | None = None) -> None:
        self._waiting.append(self._kernel.waiter())
        self._lock.release()
        try:
            self._kernel.block(None if timeout is None else self._kernel.now + timeout)
        finally:
            if not self._kernel.closed:
                self._lock.acquire()

    def notify(self, n: int = 1) -> None:
        while n and self._waiting:
            self._kernel.wake(self._waiting.popleft())
            n -= 1
