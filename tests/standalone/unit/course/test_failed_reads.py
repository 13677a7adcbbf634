"""A check whose command fails shows that command's error, and draws no conclusion from the missing output."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.common.errors import PatroniUnreachableError
from labhelpers.common.i18n import LazyText
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.check_helpers import ReadFailedError
from labhelpers.course.toolkit.conditions import expect_streaming
from labhelpers.course.toolkit.probes import failing_nodes, file_text
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab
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


TAB = "postgresql:\n\tparameters: {}"
WORKING = {"value": "123", "roles": "f\nreplicator|t|t", "hba": "", "dynamic": "{}"}
METHOD = "postgresql: {create_replica_methods: [pgbackrest], pgbackrest: {command: pgbackrest --delta restore}}"


@pytest.mark.parametrize(
    ("check", "probe"),
    [("04.replication", "config"), ("04.client", "local"), ("08.applied", "patroni"), ("10.method", "config")],
)
@pytest.mark.parametrize(("status", "text", "reason"), [(0, TAB, "line 2"), (1, "", "Input/output error")])
def test_check_fails_if_it_cannot_read_patronis_file_on_one_node(check, probe, status, text, reason, monkeypatch):
    def reply(node, command):
        _, output, _ = scripted_lab.probed(command, WORKING | {probe: (status, text) if node == "pg-2" else METHOD})
        return 0, output, f"=====workshop:{probe}\ncat: Input/output error\n"

    monkeypatch.setattr("labhelpers.course.chapters.ch04_patroni.cluster_checks._client_finding", lambda *_: None)
    patroni = SimpleNamespace(
        leader=lambda: "pg-1",
        config=lambda: {"postgresql": {"parameters": {"max_connections": 123}}},
        cluster=lambda: SimpleNamespace(members=[]),
    )
    [finding] = run_check(scripted_lab.lab(reply, patroni=patroni), check).findings
    assert finding.node == "pg-2" and reason in finding.observed


def test_certificate_that_could_not_be_fetched_gets_no_tick():
    facts = {"ssl": "on", "presented": (1, ""), "stored": "SHA1 Fingerprint=AB"}
    assert not run_check(
        scripted_lab.lab(lambda _, command: scripted_lab.probed(command, facts)), "26.certificates"
    ).passed


def test_file_that_a_task_cannot_read_is_not_an_empty_file():
    with pytest.raises(ReadFailedError, match="No such file"):
        file_text(scripted_lab.lab(lambda *_: (1, "", "cat: /etc/x: No such file")), "pg-1", "/etc/x")


@task("example", LazyText("title"), LazyText("the task's hint"), "")
def example(lab: Lab) -> None:
    if failing_nodes(lab, "pg-2", "shows work_mem 8MB"):
        raise NotDoneError("another value")
    expect_streaming(lab, "pg-2")


@pytest.mark.parametrize(
    ("reply", "expected"),
    [((1, "", ERROR), ERROR), ((0, "", ""), "connection refused"), ((1, "", ""), "another value")],
)
def test_task_card_shows_the_first_problem_or_the_error_of_its_read(reply: scripted_lab.Reply, expected: str) -> None:
    def get(node: str, path: str) -> str:
        raise PatroniUnreachableError(node, "connection refused")

    [finding] = example.run(scripted_lab.lab(lambda node, command: reply, patroni=SimpleNamespace(get=get))).findings
    assert expected in finding.observed and finding.hint == "the task's hint"
