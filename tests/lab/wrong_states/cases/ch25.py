"""Wrong states for chapter 25."""

from __future__ import annotations

from labhelpers.course.chapters.ch25_virtual_ip import NO_SUDO_RULE, STRAY_ADDRESS
from labhelpers.course.chapters.ch25_virtual_ip.address_experiment import clean_up
from tests.lab.wrong_states.case import WHOLE, Case, Step, faulty, stored, wrong

_PG_1_LEADS = Step(lambda lab: lab.patroni.switchover("pg-1"), lambda lab: None)
_REMOVE_CALLBACK = Step(lambda lab: None, clean_up)
"""The repair of a challenge leaves the callback and the address in place."""

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 25", "25.cluster", "paused", None, stored({"pause": True}, {"pause": None})),
    wrong("a replica with the virtual IP", "25.address", "stray-address", "pg-3",
          faulty(STRAY_ADDRESS, node="pg-3"), fast=True).given(WHOLE, _PG_1_LEADS, _REMOVE_CALLBACK),
    wrong("a callback without its sudo rule", "25.callback", "callback-fails", "pg-2",
          faulty(NO_SUDO_RULE, node="pg-2")).given(WHOLE, _REMOVE_CALLBACK),
)  # fmt: skip
