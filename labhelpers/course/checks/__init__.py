"""Checks that teach: what is wrong, on which node, what was expected, and how to go on.

>>> from labhelpers.course.checks import checks_of, run_check
>>> run_check(lab, "03.cluster").passed
True

registry        named checks, how they are found and run
chNN            those of one chapter, found by the module's name
ch04_cluster    chapter 04, its second half
preconditions   the states that chapters start from
tasks           the checks of tasks whose result does not last, and of questions
tasks_building  those of chapters 02 to 10
tasks_breaking  those of chapters 11 to 17
tasks_running   those of chapters 18 to 24
probes          many facts in one round trip, and the findings that every check shares
etcd_remedies   the remedies for findings about etcd
etcd_config     ``/etc/default/etcd``, read as systemd and etcd do
patroni_config  ``dcs.yml``, and Patroni's configuration made from it
"""

from __future__ import annotations

from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.checks.registry import (
    Check,
    CheckFailedError,
    CheckResult,
    cannot_tell,
    chapters,
    check,
    check_in_order,
    check_patiently,
    checks_of,
    find_check,
    leaves_no_trace,
    nothing_to_check,
    run_check,
)

__all__ = [
    "Check",
    "CheckFailedError",
    "CheckResult",
    "Finding",
    "cannot_tell",
    "chapters",
    "check",
    "check_in_order",
    "check_patiently",
    "checks_of",
    "find_check",
    "leaves_no_trace",
    "nothing_to_check",
    "run_check",
]
