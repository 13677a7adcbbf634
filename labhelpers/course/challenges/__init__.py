"""Challenges: the lab gets a fault, and the trainee, who knows only the symptom, repairs it in a terminal.

**Invariants.** A challenge begins only if all its checks pass, and the lab's state is saved first, so that giving up is
a ``goto``. It is solved only if the same checks pass again *and* the lab passes a test, such as a switchover to each
node.

    engine.begin(lab, "sleeping-arbiter")    # save, draw, break; the lab's challenge.json has the state
    engine.await_solution(lab, print)        # until the repair is done and holds

The chapters declare the challenges and case studies (:mod:`labhelpers.course.chapters`); this package runs them.
"""

from __future__ import annotations
