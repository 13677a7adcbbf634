"""%%file renders and merges; %%sql reads answers."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field

import pandas as pd
import pytest

from labhelpers.common.errors import CommandFailedError, UsageError
from labhelpers.common.i18n import speaking
from labhelpers.common.output_buffer import CommandResult
from labhelpers.jupyter.magics.file import appended, diff_html, fields_of, merged, present, render
from labhelpers.jupyter.magics.sql.execution import Column, Markers, NodeRows, ask_through_psql, parse_psql
from labhelpers.jupyter.magics.sql.tables import text_frame, value_frame
from tests.support.scripted_lab import lab, topology


def test_file_fields_are_filled_per_node() -> None:
    net = topology()
    fields = fields_of(net, "e2")
    text = render("{{ node }} {{address}} {{ addresses.pg-1 }} {{ scope }}", fields)
    assert text == f"e2 {net.node('e2').address} {net.node('pg-1').address} 17-main\n"


def test_file_template_expands_only_fields() -> None:
    body = "${#array[@]} {% raw %} {# note #} $HOME %p { { x } }"
    assert render(body, {}) == body + "\n"


def test_unknown_field_error_lists_the_valid_fields() -> None:
    with pytest.raises(UsageError, match=r"addresses\.e1"):
        render("{{ nope }}", fields_of(topology(), "e1"))


def test_repeated_append_is_idempotent() -> None:
    once = appended("a", "export X=1\n")
    assert once == "a\nexport X=1\n"
    assert appended(once, "export X=1\n") == once
    assert appended("#export X=1\n", "export X=1\n") == "#export X=1\nexport X=1\n"


@dataclass
class OneFile:
    """A node with one file, or a node that answers nothing (``exited`` None)."""

    text: str | None
    exited: int | None = 0
    asked: list[str] = field(default_factory=list)

    def try_run(self, command: str) -> CommandResult:
        self.asked.append(command)
        exit_status = self.exited if self.exited != 0 else (0 if self.text is not None else 1)
        return CommandResult("e1", command, exit_status, "", "", 0.1, None if exit_status is not None else "no answer")

    def read(self, path: str) -> str:
        assert self.text is not None
        return self.text


def test_unreadable_file_is_not_treated_as_empty() -> None:
    assert present(OneFile("a"), "/x") == "a"
    assert present(OneFile(None), "/x") == ""
    for exit_status in (None, 127, 137, 255):
        with pytest.raises(CommandFailedError):
            present(OneFile("a", exit_status), "/x")


def test_file_path_is_shell_quoted() -> None:
    node = OneFile(None)
    present(node, "/root/it's $HOME")
    assert shlex.split(node.asked[0]) == ["test", "-e", "/root/it's $HOME"]


def test_nodes_with_the_same_change_are_shown_together() -> None:
    diff = "--- /x (before)\n+++ /x (now)\n@@ -1 +1 @@\n-a\n+b\n"
    assert merged({"e1": diff, "e2": "", "e3": diff}) == [(["e1", "e3"], "-a\n+b"), (["e2"], "")]
    assert merged({"e1": "--- /etc/x\n+++ /etc/x\n@@ -1 +0,0 @@\n--- a comment\n"}) == [(["e1"], "--- a comment")]


MARKERS = Markers(title="#", recordsep="\n", fieldsep=",", null="∅")


def psql_frame(rows: str) -> pd.DataFrame:
    """The DataFrame of a result set, which psql prints between other statements' tags."""
    columns = parse_psql(f"SET\n#\n{rows}(some rows) INSERT 0 1", MARKERS)
    return value_frame([NodeRows("pg-1", columns)]).drop(columns="node")


def test_psql_rows_have_types() -> None:
    frame = psql_frame("a,ok\n1,t\n2,f\n")
    assert frame["a"].tolist() == [1, 2]
    assert frame["ok"].tolist() == [True, False]


@pytest.mark.parametrize(
    "text", ["000000010000000000000003", "0000000200000000000000E5", "007", "1.50", "nan", "9223372036854775808", "+1"]
)
def test_type_conversion_preserves_psql_output(text: str) -> None:
    assert psql_frame(f"a,b\n{text},1\n")["a"].tolist() == [text]


def test_integer_column_with_nulls_stays_integer() -> None:
    frame = psql_frame("a,b\n1,2.5\n∅,∅\n")
    assert frame["a"].astype(object).tolist() == [1, pd.NA] and frame["b"].tolist()[0] == 2.5


@pytest.mark.parametrize("tag", ["CREATE ROLE", "INSERT 0 1", "VACUUM"])
def test_statement_without_rows_shows_its_command_tag(tag: str) -> None:
    assert parse_psql(tag + "\n", MARKERS)[0].texts == [tag]


def test_a_result_without_rows_keeps_its_columns() -> None:
    assert list(psql_frame("relname\n").columns) == ["relname"]


def test_sql_error_contains_only_the_server_message() -> None:
    fake_lab = lab({"pg-1": (1, "", "ERROR:  25006: cannot execute INSERT in a read-only transaction\n")})
    (answer,) = ask_through_psql(fake_lab, ["pg-1"], "insert …", database="postgres")
    assert answer.reason == "cannot execute INSERT in a read-only transaction"
    assert fake_lab.nodes.asked[0]["user"] == "postgres"


def test_sql_error_message_ignores_a_preceding_notice() -> None:
    stderr = (
        "NOTICE:  00000: skipping\nLOCATION:  Drop, tablecmds.c:1\n"
        "ERROR:  42883: no such\nfunction\nLINE 1: select f()\n               ^\n"
        "DETAIL:  Why.\nHINT:  Cast.\nLOCATION:  Parse, parse_func.c:2\n"
    )
    (result,) = ask_through_psql(lab({"pg-1": (1, "", stderr)}), ["pg-1"], "…", database="postgres")
    assert result.reason == "no such\nfunction — DETAIL: Why. — HINT: Cast."
    assert result.notices == ["NOTICE: skipping"]


def test_lost_connection_message_ignores_a_preceding_notice() -> None:
    stderr = "NOTICE:  00000: skipping\nLOCATION:  Drop, tablecmds.c:1\nconnection to server was lost\n"
    (result,) = ask_through_psql(lab({"pg-1": (2, "", stderr)}), ["pg-1"], "…", database="postgres")
    assert result.reason == "connection to server was lost"


def test_null_stays_distinct_from_empty_string_and_causes_no_rounding() -> None:
    frame = psql_frame("a,b\n7636233032694706021,\n∅,∅\n")
    assert frame["a"][0] == 7636233032694706021
    assert frame["b"].tolist() == ["", None]


def test_duplicate_column_names_are_kept_separate() -> None:
    columns = [Column("node", ["x"]), Column("a", ["1"], int), Column("a", ["two\nlines"])]
    frame = text_frame([NodeRows("pg-1", columns), NodeRows("pg-2", reason="no")])
    assert repr(frame).splitlines() == [
        "node  node  a  a      refused",
        "pg-1  x     1  two",
        "               lines",
        "pg-2                  no",
    ]


def test_results_are_merged_with_the_node_as_first_column() -> None:
    columns = [Column("a", ["1"], int)]
    frame = text_frame([NodeRows("pg-1", columns), NodeRows("pg-2", reason="no"), NodeRows("pg-3", columns)])
    assert list(frame.columns) == ["node", "a", "refused"]
    assert frame["node"].tolist() == ["pg-1", "pg-2", "pg-3"]
    assert "<td" in frame._repr_html_()


def test_node_column_is_translated_for_display_only() -> None:
    results = [NodeRows("pg-1", [Column("a", ["1"], int)])]
    with speaking("fr"):
        assert (text_frame(results).columns[0], value_frame(results).columns[0]) == ("nœud", "node")


def test_folded_change_says_how_much_it_hides() -> None:
    markup = diff_html(["e2"], "-a\n+b\n+c", "/etc/x", "#000", folded=True)
    assert "<summary" in markup and "/etc/x · 3 changed lines" in markup and ">+c<" in markup
    assert "<details" not in diff_html(["e2"], "", "/etc/x", "#000", folded=True)
    assert "<details" not in diff_html(["e2"], "+b", "/etc/x", "#000")
