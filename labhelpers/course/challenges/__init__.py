"""Challenges: the lab gets a fault, and the trainee, who knows only the symptom, repairs it in a terminal.

**Invariants.** A challenge begins only if all its checks pass, and the lab's state is saved first, so that giving up is
a ``goto``. It is solved only if the same checks pass again *and* the lab passes a test, such as a switchover to each
node.

    engine.begin(lab, "sleeping-arbiter")    # save, draw, break; the lab's challenge.json has the state
    engine.await_solution(lab, print)        # until the repair is done and holds

declaration    the classes for faults and challenges, and the random values
faults         all faults, each with its repair
catalogue      all challenges
proofs         the tests that a repaired lab must pass
under_way      the record of a lab's present challenge
engine         begin, look, hint, give up, wait for the end
conversation   the common part of the command and the magic
commissions    what customers ask for, and the faults that test it
acceptance     tests the trainee's settings against a commission
verdict        when a trial is over, and whether the cluster has passed it
"""

from __future__ import annotations
