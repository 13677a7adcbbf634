"""Gives the Jupyter kernels their environment, and starts them with private sockets for batch runs.

A kernel cannot know which notebook it serves, so each language has a kernelspec that sets
``WORKSHOP_LANGUAGE``; the lab (``WORKSHOP_LAB``) comes from the environment of whoever starts it.

Jupyter picks a free TCP port, releases it and passes its number to the kernel, but the port may be taken by then
(https://github.com/nteract/papermill/issues/511). So a batch's kernels use sockets in their own directory instead,
where no other process competes for them.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common.environment import for_kernel
from labhelpers.common.i18n import Language
from labhelpers.lab.nodes.topology import load_topology

if TYPE_CHECKING:
    from jupyter_client.manager import AsyncKernelManager


SOCKETS = "workshop-kernel-"
"""The name prefix of the socket directories; the PID of the creating process follows it."""


def environment(lab: str, language: Language | None = None) -> dict[str, str]:
    """Return the environment variables for a kernel, a terminal or a test.

    The Python environment's own commands (``workshop``, ``ansible-playbook``) come first in ``PATH``.
    ``LXC_PATH`` is the directory of the lab's containers, for ``lxc-freeze -P``.

    Args:
        lab: The name of the lab, for ``WORKSHOP_LAB``.
        language: The value for ``WORKSHOP_LANGUAGE``, or None not to set it.
    """
    topology = load_topology(lab)
    result = for_kernel(topology.hosts)
    result["LXC_PATH"] = str(topology.lxc_path)
    result["WORKSHOP_LAB"] = lab
    if language:
        result["WORKSHOP_LANGUAGE"] = language
    binaries = str(Path(sys.prefix) / "bin")
    paths = result.get("PATH", os.defpath).split(os.pathsep)
    if paths[0] != binaries:
        result["PATH"] = os.pathsep.join([binaries, *(path for path in paths if path != binaries)])
    return result


def sweep_sockets() -> None:
    """Remove the sockets left by killed batches, whose kernels have ended too."""
    for path in Path("/tmp").glob(f"{SOCKETS}*"):
        pid = path.name.removeprefix(SOCKETS).partition("-")[0]
        if pid.isdigit() and not Path("/proc", pid).exists():
            shutil.rmtree(path, ignore_errors=True)  # those of other users stay


def with_private_sockets(manager_class: type[Any]) -> type[Any]:
    """Return a kernel manager class that uses sockets in a private directory, and removes it when the kernel exits."""

    class PrivateSockets(manager_class):
        def __init__(self, **options: Any) -> None:
            # Short: a socket's path has at most 107 characters.
            self._sockets = Path(tempfile.mkdtemp(prefix=f"{SOCKETS}{os.getpid()}-", dir="/tmp"))
            super().__init__(transport="ipc", ip=str(self._sockets / "k"), **options)

        def write_connection_file(self, **options: Any) -> None:
            """Write the file, after recreating the directory that a restart has removed."""
            self._sockets.mkdir(mode=0o700, exist_ok=True)
            super().write_connection_file(**options)

        def cleanup_ipc_files(self) -> None:
            """Remove the directory with the sockets."""
            shutil.rmtree(self._sockets, ignore_errors=True)

    return PrivateSockets


def batch_kernel_manager(is_executing: Callable[[], bool] = lambda: True) -> type[AsyncKernelManager]:
    """Return the ``kernel_manager_class`` for papermill and nbclient.

    Jupyter interrupts every kernel before it shuts it down (``KernelManager.shutdown_kernel``). This class does so only
    while a cell is running: on a busy machine, a kernel that has replied but is not yet idle would print an error.

    Args:
        is_executing: A function that returns whether a cell is still running.
    """
    from jupyter_client.manager import AsyncKernelManager

    class BatchKernelManager(with_private_sockets(AsyncKernelManager)):  # type: ignore[misc]
        async def _async_interrupt_kernel(self) -> None:
            if is_executing():
                await super()._async_interrupt_kernel()

    return BatchKernelManager
