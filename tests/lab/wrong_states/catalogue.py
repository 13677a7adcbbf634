"""All the cases, in the order of the chapters."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from tests.lab.wrong_states import cases
from tests.lab.wrong_states.case import Case

CASES: tuple[Case, ...] = tuple(
    case
    for module in iter_modules(cases.__path__)
    if module.name != "shared"
    for case in import_module(f"{cases.__name__}.{module.name}").CASES
)

_CHECKS_OF_FILES = ("03.config", "04.dcs", "04.config", "04.profile")
QUICK_CASES = tuple(
    case
    for case in CASES
    if case.check in (*_CHECKS_OF_FILES, "04.disabled", "04.enabled")
    and case.name != "clients are listened to at another port"  # it restarts etcd
)
"""The cases of chapters 03 and 04 that take seconds and need no later chapter. The part ``failover`` runs them."""

_STARTS_AT_ITS_PLACE = (
    "it passes before its chapter only; tests/lab/chapter_order/test_tour.py sees it pass there and fail later"
)

WITHOUT_A_CASE = dict.fromkeys(
    ("start.no-etcd", "start.no-patroni", "start.default-connections", "start.no-archiving"), _STARTS_AT_ITS_PLACE
) | {"02.scratch-gone": "its wrong state is a second lab; tests/lab/api/test_magics.py makes a part of one"}
"""The checks that no wrong state can be made for on a lab that has gone through the course, and why."""
