"""A deterministic scheduler that runs simulated threads (fibers) on virtual time.

There is one real thread, in which one fiber runs at a time, chosen by its due time and then by order of scheduling.

**Invariants.** A fiber belongs to a ``Process``. A frozen process does not run until it is thawed, and a killed one
never runs again. The same seed gives the same order of events. Nothing here depends on Patroni.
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


INTERNAL_ERRORS = (AttributeError, TypeError, NameError, LookupError, AssertionError, NotImplementedError)
"""The exceptions that indicate a bug in the simulation, since the outside world does not raise them."""


class Process:
    """A group of fibers that are frozen, thawed and killed together.

    Attributes:
        context: The values that its fibers use as process-wide globals.
    """

    def __init__(self, scheduler: Scheduler, name: str) -> None:
        self.scheduler, self.name = scheduler, name
        self.frozen = self.dead = False
        self.context: dict[str, Any] = {}
        self._parked: list[tuple[Fiber, int]] = []

    @property
    def runs(self) -> bool:
        """True if the process is neither frozen nor dead."""
        return not (self.frozen or self.dead)

    def freeze(self) -> None:
        """Suspend all fibers until ``thaw``."""
        self.frozen = True

    def thaw(self) -> None:
        """Resume the fibers that became due while the process was frozen."""
        self.frozen = False
        for fiber, ticket in self._parked:  # its threads resume in random order
            self.scheduler.push(self.scheduler.now + self.scheduler.random.uniform(0, 0.001), fiber, ticket)
        self._parked.clear()

    def kill(self) -> None:
        """End the process: its fibers never run again."""
        self.dead = True

    def spawn(self, work: Callable[..., Any], *args: Any) -> Fiber:
        """Start a new thread of the process at the current virtual time."""
        fiber = Fiber(self, lambda: work(*args))
        self.scheduler.fibers.append(fiber)
        self.scheduler.push(self.scheduler.now, fiber, fiber.ticket)
        return fiber

    def spawn_pooled(self, work: Callable[[], Any]) -> None:
        """Like ``spawn``, but in a fiber that is used again afterwards, which is faster than a new one.

        Args:
            work: The function, such as the handler of a request.
        """
        scheduler = self.scheduler
        if scheduler.idle_fibers:
            fiber = scheduler.idle_fibers.pop()
            fiber.process, fiber.work = self, work
        else:
            fiber = _PooledFiber(self, work)
            scheduler.fibers.append(fiber)
        scheduler.push(scheduler.now, fiber, fiber.ticket)

    def park(self, fiber: Fiber, ticket: int) -> None:
        """Postpone a fiber that became due while the process is frozen.

        Args:
            fiber: The fiber to resume at ``thaw``.
            ticket: The ticket with which it was scheduled.
        """
        self._parked.append((fiber, ticket))


class Fiber(greenlet):
    """One thread of a simulated process.

    Attributes:
        ticket: A counter that identifies the current wait. A wake-up with another ticket is ignored.
        interrupt: An exception to raise in the fiber when it resumes.
        done: The event that is set when the function has ended.
        thread: The stub of ``threading.Thread`` that the fiber runs, if any.
        interrupter: Patroni's ``Interrupter`` for the responses that the fiber now requests, if any.
    """

    def __init__(self, process: Process, work: Callable[[], Any]) -> None:
        super().__init__(self._run, process.scheduler.hub)
        self.process, self.work = process, work
        self.ticket = 0
        self.interrupt: BaseException | None = None
        self.done = Event(process.scheduler)
        self.thread: Any = None
        self.interrupter: Any = None

    def _run(self) -> None:
        """Run the function. An uncaught exception ends the thread and counts as an error of the simulation."""
        try:
            with suppress(GreenletExit, SystemExit):
                self.work()
        except Exception as error:
            self.process.scheduler.record_error(error)
        self.done.set()


class _PooledFiber(Fiber):
    """A fiber that waits for the next function when one has ended."""

    def _run(self) -> None:
        scheduler = self.process.scheduler
        while not scheduler.closed:
            super()._run()
            scheduler.idle_fibers.append(self)
            scheduler.block()


Waiter = tuple[Any, int]
"""A fiber, and the ticket with which it waits."""


LogRecord = tuple[float, str, str, str]
"""A line of a process's log: its time, the process's name, the text, and its place in the source."""


class Scheduler:
    """The virtual clock, the random generator and the event queue of one run."""

    def __init__(self, seed: int) -> None:
        self.now = START
        self.seed, self.random = seed, random.Random(seed)
        self.hub = getcurrent()
        self.fibers: list[Fiber] = []
        self.idle_fibers: list[Fiber] = []
        self.errors: list[str] = []
        """The errors of the simulation itself, which must not be mistaken for an outcome."""
        self.log_lines: list[LogRecord] = []
        self.closed = False
        self._queue: list[tuple[float, int, Any, int]] = []
        self._order = itertools.count()
        self._runs_until = START

    def record_error(self, error: BaseException) -> None:
        """Record an error of the simulation itself, which Patroni might otherwise hide.

        Args:
            error: The exception, whose traceback is added to ``errors``.
        """
        self.errors.append("".join(traceback.format_exception(error)))

    # For events

    def push(self, at: float, task: Any, ticket: int = 0) -> None:
        """Schedule a fiber or a function.

        Args:
            at: The virtual time in seconds.
            ticket: For a fiber, the wait that this event ends.
        """
        heapq.heappush(self._queue, (at, next(self._order), task, ticket))

    def later(self, seconds: float, call: Callable[[], Any]) -> None:
        """Schedule a function after a delay.

        Args:
            seconds: The delay in virtual time.
        """
        self.push(self.now + seconds, call)

    def run(self, until: float) -> None:
        """Process the events that are due, and advance the clock.

        Args:
            until: The virtual time in seconds at which to stop.
        """
        queue, self._runs_until = self._queue, until
        while queue and queue[0][0] <= until:
            at, _, task, ticket = heapq.heappop(queue)
            if at > self.now:
                self.now = at
            if not isinstance(task, Fiber):
                task()
            elif ticket == task.ticket and not task.process.dead and not task.dead:
                if task.process.frozen:
                    task.process.park(task, ticket)
                else:
                    task.switch()
        self.now = max(self.now, until)

    def close(self) -> None:
        """End all fibers, so that nothing of this run stays in memory."""
        self.closed = True
        for fiber in self.fibers:
            if fiber and not fiber.dead:
                fiber.throw(GreenletExit)
            fiber.__dict__.clear()
        self.fibers.clear()
        self.idle_fibers.clear()
        self._queue.clear()

    # For fibers

    def block(self, until: float | None = None) -> None:
        """Suspend the current fiber until it is woken.

        Args:
            until: The virtual time in seconds at which it resumes anyway, or None for no limit.

        Raises:
            GreenletExit: The scheduler is closed, or the caller is not a fiber.
        """
        fiber = getcurrent()
        if self.closed or not isinstance(fiber, Fiber):
            raise GreenletExit
        fiber.ticket += 1
        if until is None:
            self.hub.switch()
        elif self._queue and self.now <= until < self._queue[0][0] and until <= self._runs_until and fiber.process.runs:
            self.now = until  # this fiber would be the next to run
        else:
            self.push(until, fiber, fiber.ticket)
            self.hub.switch()
        if self.closed:
            raise GreenletExit
        if fiber.interrupt:
            error, fiber.interrupt = fiber.interrupt, None
            raise error

    def waiter(self) -> Waiter:
        """Return a handle with which ``wake`` ends the current fiber's next ``block``, and no later one."""
        fiber = getcurrent()
        return fiber, getattr(fiber, "ticket", 0) + 1

    def wake(self, waiter: Waiter) -> None:
        """Resume a blocked fiber at the current virtual time.

        Args:
            waiter: The handle that the fiber got from ``waiter`` before it blocked.
        """
        self.push(self.now, *waiter)

    def signal(self, fiber: Fiber, error: BaseException) -> None:
        """Raise an exception in a waiting fiber, as a signal handler would."""
        fiber.interrupt = error
        self.wake((fiber, fiber.ticket))

    def sleep(self, seconds: float) -> None:
        """Stand in for ``time.sleep``."""
        self.block(self.now + max(seconds, 0.0))


class Event:
    """A stub for ``threading.Event`` on virtual time."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler, self._set = scheduler, False
        self._waiting: list[Waiter] = []

    def is_set(self) -> bool:
        """Stand in for ``threading.Event.is_set``."""
        return self._set

    def set(self) -> None:
        """Stand in for ``threading.Event.set``."""
        self._set = True
        while self._waiting:
            self._scheduler.wake(self._waiting.pop(0))

    def clear(self) -> None:
        """Stand in for ``threading.Event.clear``."""
        self._set = False

    def wait(self, timeout: float | None = None) -> bool:
        """Stand in for ``threading.Event.wait``."""
        deadline = None if timeout is None else self._scheduler.now + timeout
        while not self._set and (deadline is None or self._scheduler.now < deadline):
            self._waiting.append(self._scheduler.waiter())
            self._scheduler.block(deadline)
        return self._set


class Lock:
    """A stub for ``threading.Lock`` or, with ``reentrant``, for ``threading.RLock``."""

    def __init__(self, scheduler: Scheduler, reentrant: bool = False) -> None:
        self._scheduler, self._reentrant = scheduler, reentrant
        self._owner: Any = None
        self._depth = 0
        self._waiting: deque[Waiter] = deque()

    def acquire(self, blocking: bool = True) -> bool:
        """Stand in for ``threading.Lock.acquire``."""
        fiber = getcurrent()
        while self._owner is not None and not (self._reentrant and self._owner is fiber):
            if not blocking:
                return False
            self._waiting.append(self._scheduler.waiter())
            self._scheduler.block()
        self._owner = fiber
        self._depth += 1
        return True

    def release(self, *_: object) -> None:
        """Stand in for ``threading.Lock.release``."""
        self._depth -= 1
        if not self._depth:
            self._owner = None
            if self._waiting:
                self._scheduler.wake(self._waiting.popleft())

    __enter__, __exit__ = acquire, release


class Condition:
    """A stub for ``threading.Condition`` on virtual time."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler, self._lock = scheduler, Lock(scheduler, reentrant=True)
        self._waiting: deque[Waiter] = deque()

    def __enter__(self) -> bool:
        return self._lock.acquire()

    def __exit__(self, *_: object) -> None:
        self._lock.release()

    def wait(self, timeout: float | None = None) -> None:
        """Stand in for ``threading.Condition.wait``."""
        self._waiting.append(self._scheduler.waiter())
        self._lock.release()
        try:
            self._scheduler.block(None if timeout is None else self._scheduler.now + timeout)
        finally:
            if not self._scheduler.closed:
                self._lock.acquire()

    def wait_for(self, predicate: Callable[[], Any], timeout: float | None = None) -> Any:
        """Stand in for ``threading.Condition.wait_for``."""
        deadline = None if timeout is None else self._scheduler.now + timeout
        while not (result := predicate()) and (deadline is None or self._scheduler.now < deadline):
            self.wait(None if deadline is None else deadline - self._scheduler.now)
        return result

    def notify(self, n: int = 1) -> None:
        """Stand in for ``threading.Condition.notify``."""
        while n and self._waiting:
            self._scheduler.wake(self._waiting.popleft())
            n -= 1

    def notify_all(self) -> None:
        """Stand in for ``threading.Condition.notify_all``."""
        self.notify(len(self._waiting))
