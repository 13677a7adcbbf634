"""Wrong states for chapter 05."""

from __future__ import annotations

from labhelpers.course.chapters import ch05_switchover, shared_faults
from labhelpers.lab.lab import Lab
from tests.lab.wrong_states.case import WHOLE, Case, Step, faulty, on, wrong
from tests.lab.wrong_states.cases.shared import where_missing
from tests.support.instance import SCOPE

HISTORY = f"/postgresql-common/{SCOPE}/history"


def _switch_over_to_every_node(lab: Lab) -> None:
    for node in ("pg-2", "pg-3", "pg-1"):
        lab.patroni.wait_for_healthy(timeout=90)
        lab.patroni.switchover(node)
    lab.patroni.wait_for_healthy(timeout=90)


SWITCHOVERS = where_missing("05.history", Step(_switch_over_to_every_node, lambda lab: None))

CASES: tuple[Case, ...] = (
    wrong("a replica can't log in to the leader", "05.timelines", "member-state", "pg-2",
          faulty(shared_faults.REPLICATION_PASSWORD, node="pg-2", password="rep_pass")),
    wrong("another node leads than at the beginning", "05.leader", "leader-elsewhere", "pg-2",
          WHOLE, faulty(ch05_switchover.LEADER_ELSEWHERE, node="pg-2"), WHOLE, fast=True),
    wrong("the timeline history is lost", "05.history", "history-truncated", None,
          on("e1", f"set -e; etcdctl get --print-value-only {HISTORY} >/root/history.kept; etcdctl del {HISTORY}",
             f"etcdctl put {HISTORY} </root/history.kept; rm /root/history.kept")).given(SWITCHOVERS),
)  # fmt: skip
