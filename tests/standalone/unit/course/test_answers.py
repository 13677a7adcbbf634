"""Reasonable forms of an answer are accepted or explained, and a pasted table never passes."""

from __future__ import annotations

import pytest

from labhelpers.course.toolkit.answers import match_answer

ADDRESSES = {"pg-1": "10.0.3.201", "pg-2": "10.0.3.202", "e1": "10.0.3.101"}
LOG_LINE = "Dec 28 10:32:05 pg-2 patroni@17-main[412]: 2026-12-28 10:32:05,120 INFO: promoted self to leader"
TABLE = "+ Cluster: 17-main ---+---+\n| pg-2 | 10.0.3.202 | Leader | running | 4 |\n+------+---+"


@pytest.mark.parametrize(
    ("answer", "right"),
    [
        (" PG-2. ", "pg-2"),
        ("10.0.3.202", "pg-2"),
        ("10.0.3.202:5432", "pg-2"),
        ("| pg-2 | 10.0.3.202 | Leader | running | 4 |", "pg-2"),
        ("| pg-2 | 10.0.3.202 | Leader | running | 4 |", "4"),
        (LOG_LINE, "pg-2"),
        (LOG_LINE, "10:32:05"),
        (LOG_LINE, "promoted self to leader"),
        ("10.0.3.101 e1", "10.0.3.101"),
        ("ttl: 30", "30"),
        ("30s", "30"),
        ("0.5 min", "30"),
        ("0,5 min", "30"),
        ("1 MB", "1048576"),
        ("1 048 576 octets", "1048576"),
        ("HTTP/1.1 503 Service Unavailable", "503"),
        ("VERSION_CODENAME=trixie", "trixie"),
        ("patroni 4.0.7", "4.0.7"),
        ('patroni_xlog_paused{scope="17-main",name="pg-2"} 1', "patroni_xlog_paused"),
    ],
)
def test_right_answer_is_accepted_in_several_forms(answer: str, right: str) -> None:
    assert match_answer(answer, [right], ADDRESSES).is_right


@pytest.mark.parametrize(
    ("answer", "right", "problem"),
    [
        (TABLE, "pg-2", "several lines"),
        (TABLE.replace("\n", " "), "4", "several lines"),
        ("I am (pg-1), a secondary, and following a leader (pg-2)", "pg-2", "several values (pg-1, pg-2)"),
        ("loop_wait: 10 ttl: 30", "30", "several values"),
        ("10:32:04 10:32:05", "10:32:05", "several values"),
        ("patroni_primary 0 patroni_xlog_paused 1", "patroni_xlog_paused", "several values"),
        ("/service/main/leader /service/main/sync", "/service/main/sync", "several values"),
        ("promoted self to leader", "pg-2", "name of a node"),
        ("pg-22", "pg-2", "name of a node"),
        ("e1", "10.0.3.101", "IP address"),
        ("pg-2", "2", "a number"),
        ("30 ms", "30", "without a unit"),
    ],
)
def test_answer_in_the_wrong_form_gets_an_explanation(answer: str, right: str, problem: str) -> None:
    match = match_answer(answer, [right], ADDRESSES)
    assert not match.is_right and problem in match.problem


@pytest.mark.parametrize(
    ("answer", "right", "value"),
    [("10.0.3.201", "pg-2", "pg-1"), ("TL 30", "3", "30"), ("4.0.71", "4.0.7", "4.0.71"), ("Forky", "trixie", "forky")],
)
def test_wrong_answer_is_normalized_to_its_value(answer: str, right: str, value: str) -> None:
    match = match_answer(answer, [right], ADDRESSES)
    assert (match.is_right, match.value, match.problem) == (False, value, "")
