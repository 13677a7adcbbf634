"""The course asks Patroni and etcd through the lab's clients, which know about TLS, passwords and ports."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[3] / "labhelpers"
FIXED_ENDPOINT = re.compile(
    r"curl\b.*:(800[89]|\$\{api)|curl\b.*http://\S*:2379|etcdctl (get --pr|--endpoints)|\bapi (cluster|config|patroni)"
)
SHOWN_BY = {"tr", "LazyText", "on_cell", "postgres_cell"}
"""The functions whose arguments a trainee reads or types; the course does not execute them."""


def executed_texts(node: ast.AST) -> Iterator[str]:
    """Yield the strings of a syntax tree, except for hints."""
    function = getattr(node.func, "id", "") if isinstance(node, ast.Call) else ""
    if isinstance(node, ast.Constant | ast.JoinedStr):
        text = str(node.value) if isinstance(node, ast.Constant) else ast.unparse(node).lstrip("f'\"")
        if not text.startswith("%%"):
            yield text
    elif function not in SHOWN_BY:
        hint_command = node.args[-1:] if isinstance(node, ast.Call) and function in ("task", "question") else []
        for child in ast.iter_child_nodes(node):
            if child not in hint_command:
                yield from executed_texts(child)


def fixed_endpoints(source: str) -> list[str]:
    return [text for text in executed_texts(ast.parse(source)) if FIXED_ENDPOINT.search(text)]


def test_no_check_task_fault_or_watch_condition_has_a_fixed_endpoint() -> None:
    paths = [*PACKAGE.glob("course/**/*.py"), PACKAGE / "jupyter/magics/watch_conditions.py"]
    sources = {path.relative_to(PACKAGE): path.read_text(encoding="utf-8") for path in paths}
    suspects = {path: source for path, source in sources.items() if FIXED_ENDPOINT.search(source)}
    assert not {path: texts for path, source in suspects.items() if (texts := fixed_endpoints(source))}


@pytest.mark.parametrize(
    ("source", "is_rejected"),
    [
        ("failing_nodes(lab, 'e1', 'curl -sf pg-2:8008/primary')", True),
        ("Script('node', f'until curl -s http://{node}:8008/patroni; do sleep 1; done')", True),
        ("Script('node', 'curl -sf http://127.0.0.1:2379/v3/maintenance/alarm')", True),
        ("task(name, title, hint, 'curl pg-2:8008/primary', holds_until=END)", False),
        ("question(name, title, LookupTask('e1', 'curl pg-2:8008/primary'), hint, 'patronictl list')", True),
    ],
)
def test_hard_coded_request_is_allowed_only_in_hints(source: str, is_rejected: bool) -> None:
    assert bool(fixed_endpoints(source)) == is_rejected
