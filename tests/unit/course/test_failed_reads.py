"""A check whose command fails shows that command's error, and draws no conclusion from the missing output."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.course.checks import run_check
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
