"""Runs a script on nodes so that the stop button has the effect of Ctrl-C in a terminal.

Closing the connection would terminate psql, but not its statement: the server notices a lost client only when it
answers, which is after the commit. So psql first gets SIGINT, on which it sends the server a cancel request.
As after Ctrl-C, psql still sends the other statements of the same line or of further ``-c`` options.
"""

from __future__ import annotations

import contextvars
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from typing import TYPE_CHECKING, Unpack

from labhelpers.common.output_buffer import CommandResult
from labhelpers.jupyter.magics.errors import CellInterruptedError

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.lab.nodes.ssh import RunOptions

CANCEL_SECONDS = 3
"""How long a server's answer to a cancel request is awaited."""

# The shells are suspended first: psql exits normally after a cancel, so a script would go on to its next command.
END_SCRIPT = r"""
processes=$(grep -lsz "WORKSHOP_RUN=$mark" /proc/[0-9]*/environ | cut -d / -f 3)
children=$processes
while [ -n "$children" ] && children=$(pgrep -P "$(paste -sd , <<<"$children")"); do processes+=$'\n'$children; done
running() { pgrep --runstates R,S,D -x "$1" | grep -Fx "$processes"; }
if running psql; then
    kill -STOP $(running 'bash|dash|sh')
    while clients=$(running psql) && [ $SECONDS -lt $limit ]; do kill -INT $clients; sleep 0.2; done
fi
kill -TERM $processes
kill -CONT $processes
"""


def run_interruptibly(
    lab: Lab, names: Sequence[str], script: str, **options: Unpack[RunOptions]
) -> list[CommandResult]:
    """Run a script as ``Nodes.try_run`` does. An interrupt cancels its SQL statements and ends its processes.

    Args:
        **options: As for ``Node.try_run``.

    Raises:
        CellInterruptedError: A person stopped the cell. The error has the results, if every node gave one in time.
    """
    # The script's processes inherit the mark, also those that leave its tree.
    mark = f"workshop-{uuid.uuid4().hex[:12]}"
    options["env"] = {**(options.get("env") or {}), "WORKSHOP_RUN": mark}
    pool = ThreadPoolExecutor(1)  # an interrupt in this thread would close the connections at once
    run = pool.submit(contextvars.copy_context().run, lambda: lab.nodes.try_run(names, script, **options))
    pool.shutdown(wait=False)
    try:
        wait([run])
    except KeyboardInterrupt:
        try:
            _end_processes(lab, names, mark)
            results = run.result() if wait([run], CANCEL_SECONDS).done else []
        finally:
            for name in names:
                lab.nodes[name].close()
        raise CellInterruptedError(names, results=results) from None
    return run.result()


def _end_processes(lab: Lab, names: Sequence[str], mark: str) -> None:
    from labhelpers.lab.nodes.ssh import Nodes

    nodes = Nodes(lab.topology, lab.containers)  # the lab's own connections are busy with the script
    try:
        variables = {"mark": mark, "limit": str(CANCEL_SECONDS)}
        nodes.try_run(names, END_SCRIPT, env=variables, timeout=2 * CANCEL_SECONDS)
    finally:
        nodes.close()
