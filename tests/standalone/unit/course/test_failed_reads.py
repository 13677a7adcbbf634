"""A check whose command fails shows that command's error, and draws no conclusion from the missing output."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.common.errors import PatroniUnreachableError
from labhelpers.common.i18n import LazyText
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import MEMBER_ROLES
from labhelpers.course.toolkit.rest_conditions import STREAMS
from tests.support import scripted_lab

ERROR = "psql: error: FATAL: sorry, too many clients already"


@pytest.mark.parametrize(
    ("check", "probe"),
    [("04.replication", "roles"), ("10.rows", "rows"), ("15.commits", "names"), ("16.slots", "unused")],
)
def test_failed_query_is_not_an_empty_answer(check: str, probe: str) -> None:
    def reply(node: str, command: str) -> scripted_lab.Reply:
        _, output, _ = scripted_lab.probed(command, {probe: (2, ""), "socket": ".s.PGSQL.5432"})
        return 0, output, f"=====workshop:{probe}\n{ERROR}\n"

    [finding] = run_check(scripted_lab.lab(reply, patroni=SimpleNamespace(leader=lambda: "pg-1")), check).findings
    assert finding.node == "pg-1" and ERROR in finding.observed


def test_task_card_shows_the_error_of_a_failed_request() -> None:
    def get(node: str, path: str) -> str:
        raise PatroniUnreachableError(node, "connection refused")

    lab = scripted_lab.lab(lambda node, command: (0, "", ""), patroni=SimpleNamespace(get=get))
    [finding] = task("streams", LazyText("title"), on("pg-2", STREAMS), LazyText("hint"), "").run(lab).findings
    assert "connection refused" in finding.observed
    assert "pg-2 (no answer: connection refused)" in MEMBER_ROLES(lab)
