"""On call: a shop writes, faults come at drawn moments, and the trainee gets only what a pager would say.

**Invariants.** The lab's state is saved first. A process of its own runs the shift, so that it outlives a terminal and
JupyterLab. That process and the trainee's commands share one file, which each changes under a lock.

cases    what may happen, and how a seed draws it
logbook  the shift's file: what happened when, and the points for it
duty     the process that runs a shift
typed    notes the commands that the trainee types on the nodes
bill     divides outages and lost commits between a fault and its repair
desk     what the trainee can do: begin, listen, answer, give up
report   the result as text and as a page
"""

from __future__ import annotations
