"""The on-call exercise: faults occur one after another while a client writes, and the trainee gets only a pager alert.

**Invariants.** A snapshot of the lab is taken first. A separate process runs the shift, so that it outlives a terminal
and JupyterLab. That process and the trainee's commands share one file, which each changes under a lock.

Start with ``commands`` for what the trainee can do, and ``runner`` for the shift's process.
"""

from __future__ import annotations
