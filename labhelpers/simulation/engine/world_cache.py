"""Lets runs with the same cluster and seed share their start, in which Patroni starts and the cluster settles.

A world consists of suspended fibers, which only ``fork`` can copy. So a run continues a kept world in a child process.

**Invariant.** A run gives the same result with and without the cache.
"""

from __future__ import annotations

import gc
import os
import pickle
import sys
from collections.abc import Callable
from contextlib import closing

from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import InitialState, SimulatedCluster


class WorldCache:
    """The settled worlds of the latest runs. One that keeps any must be used in a process without other threads.

    Args:
        size: The number of worlds to keep. None are kept outside Linux, where ``fork`` is missing or unsafe.
    """

    def __init__(self, size: int = 0) -> None:
        self._size = size if sys.platform == "linux" else 0
        self._worlds: dict[str, World | None] = {}
        """By their arguments, the most recently used last. None stands for a world that was needed only once."""

    def use[Result](
        self, cluster: SimulatedCluster, initial_state: InitialState, seed: int, run: Callable[[World], Result]
    ) -> Result:
        """Call a function with a settled world of its own, and return its result or raise its exception.

        Args:
            run: The function. It may run in a child process, so only its result has an effect.

        Raises:
            ImpossibleStateError: The world does not settle.
            ChildProcessError: The child process has ended without a result.
        """
        key = repr((cluster, initial_state, seed))
        if key in self._worlds:
            world = self._worlds[key] = self._worlds.pop(key) or World(cluster, initial_state, seed)
            return _in_child_process(lambda: run(world))
        self._worlds[key] = None
        if len(self._worlds) > self._size and (oldest := self._worlds.pop(next(iter(self._worlds)))):
            oldest.close()
        with closing(World(cluster, initial_state, seed)) as world:
            return run(world)


def _in_child_process[Result](call: Callable[[], Result]) -> Result:
    assert sys.platform != "win32"
    read_end, write_end = os.pipe()
    with os.fdopen(read_end, "rb") as reader, os.fdopen(write_end, "wb") as writer:
        if not (pid := os.fork()):
            try:
                reader.close()  # so that the write fails if the parent is killed
                gc.disable()  # a collection would copy every page that the child shares with its parent
                try:
                    pickle.dump((call(), None), writer)
                except Exception as error:
                    pickle.dump((None, error), writer)
                writer.flush()
                os._exit(0)
            finally:
                os._exit(1)
        writer.close()
        reply = reader.read()
    if status := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]):
        raise ChildProcessError(f"the process of a run has ended with status {status}")
    result, exception = pickle.loads(reply)
    if exception:
        raise exception
    return result
