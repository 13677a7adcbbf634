"""The prediction, quorum and map widgets as they appear without a kernel."""

from __future__ import annotations

import re
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import speaking
from labhelpers.course.execution.executor import findings
from labhelpers.course.quiz import parse_question
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.predict import OutcomeLine, PredictionMagics, evaluate, split_outcome
from labhelpers.jupyter.widgets.nodemap import map_html, map_text
from labhelpers.jupyter.widgets.question import question_text, render_outcome
from labhelpers.jupyter.widgets.quorum import Quorum, picture_html, table_text
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.status import LabStatus, NodeStatus

BODY = """
question: How long without a write?
answers:
  - less than 3 s: value < 3
  - 3 to 10 s: 3 <= value < 10
  - longer: value >= 10
default: longer
"""


def test_default_answer_is_selected_by_text_or_position() -> None:
    assert parse_question("k", BODY).label == "longer"
    assert parse_question("k", BODY.replace("default: longer", "default: 2")).label == "3 to 10 s"
    assert parse_question("k", "question: q\nanswers: [yes, no]").label == "yes"


@pytest.mark.parametrize(
    ("measured", "right"), [(1.2, "less than 3 s"), (3, "3 to 10 s"), (31.8, "longer"), (10.0, "longer")]
)
def test_a_condition_says_which_answer_is_right(measured: float, right: str) -> None:
    question = parse_question("k", BODY)
    assert [answer.label for answer in question.right_answers(measured)] == [right]


@pytest.mark.parametrize(
    ("answer", "measured", "right"),
    [
        ("3", 3, True),
        ("3", 3.0, True),
        ("pg-2", "PG-2", True),
        ("oui", True, True),
        ("yes", False, False),
        ("3", "x", False),
    ],
)
def test_a_plain_answer_is_compared_with_what_was_measured(answer: str, measured: object, right: bool) -> None:
    question = parse_question("k", f"question: q\nanswers: ['{answer}', 'zzz']")
    assert question.answers[0].is_right(measured) is right


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("[1, 2", "not YAML"),
        ("a: b\n---\nc: d", "not YAML"),
        pytest.param("[" * 2000 + "]" * 2000, "more than 100 levels", id="nested"),
        ("just text", "write question:"),
        ("answers: [a, b]", "question: is missing"),
        ("question: q\nanswers: [a]", "at least two"),
        ("question: q\nanswers: [a, b]\ndefault: c", "not one of the answers"),
        ("question: q\nanswers: [a, {b: 'value.x < 1'}]", "nothing else"),
        ("question: q\nanswers: [a, {b: '__import__(value)'}]", "nothing else"),
        ("question: q\nanswers: [a, {b: 'value <'}]", "not a condition"),
        ("question: q\nanswers: [a, [b]]", "not an answer"),
    ],
)
def test_a_malformed_prediction_says_why(body: str, why: str) -> None:
    with pytest.raises(UsageError, match=re.escape(why)):
        parse_question("k", body)


def test_yaml_mistake_in_a_question_is_named_in_french() -> None:
    with speaking("fr"), pytest.raises(UsageError, match=r"ligne 3\s: il y a une tabulation"):
        parse_question("k", "question: q\nanswers:\n\t- a")


def test_question_may_have_no_break_spaces() -> None:
    assert parse_question("k", "question: Quand\xa0?\xa0\nanswers: [oui, non]").text == "Quand\xa0?"


def test_unchosen_default_answer_is_not_graded() -> None:
    html, _ = render_outcome(parse_question("k", BODY), 31.8, "s")
    assert "no answer was chosen" in html
    assert "as predicted" not in html
    assert "longer" in html


def test_prediction_result_and_verdict_are_each_given_once() -> None:
    question = parse_question("k", BODY)
    question.chosen, question.touched = 0, True
    _, text = render_outcome(question, 31.8, "s")
    assert text == f"predicted: {question.label}\nmeasured: longer (31.8\u00a0s)\n✗ not as predicted"
    question.chosen = 2
    assert render_outcome(question, 31.8, "s")[1] == "✓ as predicted: longer (31.8\u00a0s)"


def test_value_without_a_unit_is_shown_only_if_no_answer_fits() -> None:
    question = parse_question("k", "question: Who votes?\nanswers: [the members of etcd: e1 e2 e3, nobody]")
    assert "e1" not in render_outcome(question, "e1 e2 e3")[0]
    assert "e1 e2" in render_outcome(question, "e1 e2")[0]
    assert "31.8" in render_outcome(None, 31.8)[0]


def test_known_outcome_is_labelled_answer_instead_of_measured() -> None:
    for text in render_outcome(None, 3, known=True):
        assert "answer" in text and "measured" not in text


@pytest.mark.parametrize(("previous_code", "is_repeated"), [("%%predict k\nquestion: …", False), ("note()", True)])
def test_question_is_not_repeated_directly_below_itself(
    monkeypatch: pytest.MonkeyPatch, previous_code: str, is_repeated: bool
) -> None:
    question = parse_question("k", BODY)
    outputs: list[str] = []
    monkeypatch.setattr("IPython.display.display", lambda bundle, **_: outputs.append(bundle["text/html"]))
    monkeypatch.setattr(PredictionMagics, "names", {"_i": previous_code})
    magics: Any = PredictionMagics(None, NotebookSession(predictions={"k": question}))
    magics.outcome("k 31.8")
    assert (question.text in outputs[-1]) is is_repeated


def test_a_value_that_no_answer_fits_gets_no_verdict() -> None:
    question = parse_question("k", "question: q\nanswers: [a, b]")
    assert question.verdict("c") is None


def test_a_value_that_can_not_be_compared_fits_no_condition() -> None:
    question = parse_question("k", BODY)
    assert question.right_answers(None) == [] and question.right_answers("x") == []


def test_question_has_a_plain_text_form() -> None:
    assert "(x) longer" in question_text(parse_question("k", BODY))


@pytest.mark.parametrize("config", [{"ttl": 40}, None])
def test_outcome_is_reported_as_an_outage(monkeypatch: pytest.MonkeyPatch, config: dict[str, int] | None) -> None:
    def read_config() -> dict[str, int]:
        if config is None:
            raise LabError("no answer")
        return config

    outputs: list[dict[str, Any]] = []
    monkeypatch.setattr("IPython.display.display", lambda *_, **output: outputs.append(output))
    lab: Any = SimpleNamespace(patroni=SimpleNamespace(config=read_config))
    magics: Any = PredictionMagics(None, NotebookSession("05", lab=lambda: lab))
    magics.outcome("pause --unit s --outage switchover 2.9")
    outcome, outage = findings({"cells": [{"outputs": outputs}]})
    assert (outcome["kind"], outage["kind"]) == ("outcome", "outage")
    assert (outage["name"], outage["title"], outage["seconds"]) == ("05-switchover", "Switchover", 2.9)
    assert outage.get("ttl_seconds") == (40 if config else None) and "lost" not in outage
    with pytest.raises(UsageError, match="number of seconds"):
        magics.outcome("pause --outage switchover None")


def test_outcome_magic_arguments_are_parsed() -> None:
    assert split_outcome("k --unit s a + b") == OutcomeLine("k", "a + b", unit="s")
    assert split_outcome("k len(x)") == OutcomeLine("k", "len(x)")
    assert split_outcome("k --known len(x)") == OutcomeLine("k", "len(x)", known=True)
    assert split_outcome('k --must "value < 3" --unit s f("--must 1")') == OutcomeLine(
        "k", 'f("--must 1")', unit="s", must="value < 3"
    )
    for line in ("", "k", "k --unit s", "k --known"):
        with pytest.raises(UsageError):
            split_outcome(line)


@pytest.mark.parametrize(
    ("must", "measured", "passes"),
    [
        ("3", "3", True),
        ("3", "1", False),
        ('"value == 3"', "1", False),
        ('"value < 3"', "None", False),
        ("no", "False", True),
        ("no", "True", False),
    ],
)
def test_unexpected_outcome_fails_with_one_sentence(
    must: str, measured: str, passes: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    magics: Any = PredictionMagics(None, NotebookSession())
    line = f"clusters --must {must} {measured}"
    if passes:
        magics.outcome(line)
    else:
        with pytest.raises(LabError, match="clusters: measured"):
            magics.outcome(line)
    assert ("measured" in capsys.readouterr().out) == passes


def test_a_run_that_did_not_go_as_planned_is_not_graded(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("WORKSHOP_BATCH", "0")
    quiz = parse_question("timelines", "question: By how much?\nanswers: [by one: 1, one for each node: 2]")
    quiz.touched = True
    magics: Any = PredictionMagics(None, NotebookSession(predictions={"timelines": quiz}))
    magics.log_progress = pytest.fail
    magics.outcome("timelines --must 1 2")
    output = capsys.readouterr().out
    assert "not graded" in output and "one for each node" not in output and "as predicted" not in output
    assert not quiz.closed


@pytest.mark.parametrize(("control", "is_graded"), [(99, True), (10, False)])
def test_a_rate_is_graded_only_if_its_baseline_supports_it(
    control: int, is_graded: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    quiz = parse_question("lossy", "question: How many?\nanswers: [most: value >= 50, less than half: value < 50]")
    magics: Any = PredictionMagics(None, NotebookSession(predictions={"lossy": quiz}))
    magics.log_progress = lambda _: None
    magics.outcome(f'lossy --must "value < 95" --baseline "{control} >= 80" 7')
    output = capsys.readouterr().out
    assert ("not graded" not in output, "less than half" in output, quiz.closed) == (is_graded,) * 3


def test_invalid_must_condition_is_refused_before_measuring() -> None:
    magics: Any = PredictionMagics(None, NotebookSession())
    with pytest.raises(UsageError, match="%outcome k: 'value <' is not a condition"):
        magics.outcome('k --must "value <" nope')


def test_an_expression_without_a_value_gives_a_clear_error() -> None:
    assert evaluate("a + 1", {"a": 1}) == 2
    with pytest.raises(LabError, match="NameError"):
        evaluate("nope", {})


@pytest.mark.parametrize(
    ("members", "needed", "tolerated"), [(1, 1, 0), (2, 2, 0), (3, 2, 1), (4, 3, 1), (5, 3, 2), (9, 5, 4)]
)
def test_quorum_is_more_than_half_of_all(members: int, needed: int, tolerated: int) -> None:
    quorum = Quorum(members)
    assert (quorum.needed, quorum.tolerated) == (needed, tolerated)
    assert Quorum(members, tolerated).decides
    assert not Quorum(members, tolerated + 1).decides


def test_quorum_widget_says_four_members_tolerate_no_more_than_three() -> None:
    assert "4 members tolerate no more failures than 3 do (1)" in Quorum(4).comparison()
    assert Quorum(5).comparison() == ""


def test_widgets_render_without_a_kernel() -> None:
    assert picture_html(Quorum(5, 2)).count("✗") == 2
    assert "4 | 3 | 1" in table_text()


STATUS = LabStatus(
    edition=DEFAULT_EDITION,
    lab="main",
    subnet="10.0.3.0/24",
    nodes=(
        NodeStatus("e1", "etcd", "10.0.3.101", "frozen"),
        NodeStatus("pg-1", "postgres", "10.0.3.201", "running"),
        NodeStatus("pg-2", "postgres", "10.0.3.202", "running"),
        NodeStatus("backup", "backup", "10.0.3.204", "absent"),
    ),
    cluster=Cluster("17-main", (Member("pg-1", "leader", "running", 4), Member("pg-2", "replica", "starting"))),
    incidents=(),
)


def test_the_map_names_state_role_and_address() -> None:
    text = map_text(STATUS)
    assert re.search(r"e1 +10.0.3.101 +frozen", text)
    assert "leader · TL 4" in text
    assert "replica · starting" in text
    assert map_html(STATUS, load_topology("test-unit")).count("running") >= 2


def test_the_map_groups_the_nodes_by_site_and_the_others_by_role() -> None:
    lines = map_text(replace(STATUS, sites=Sites({"A": ("e1", "pg-1"), "B": ("pg-2",)}))).splitlines()
    words = [line.split()[0] if line.startswith(" ") else line for line in lines]
    assert words[:5] == ["Site A", "e1", "pg-1", "Site B", "pg-2"] and len(words) == len(set(words))


def test_the_map_of_a_lab_without_cluster_says_nothing_of_roles() -> None:
    assert "leader" not in map_text(replace(STATUS, cluster=None))
