"""Reads the variables that a chapter's cell with the tag ``parameters`` assigns."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.source import Chapter


def parameters_of(chapter: Chapter) -> dict[str, str]:
    """Return the parameters that a chapter declares, each with its default as ``ast.unparse`` writes it.

    Raises:
        SourceError: The cell is not valid Python.
    """
    for cell in chapter.cells:
        if "parameters" in cell.metadata.get("tags", ()):
            try:
                return assignments(cell.text)
            except SyntaxError as error:
                raise SourceError(chapter.path, cell.line, f"the parameters can't be read: {error.msg}") from None
    return {}


def assignments(code: str) -> dict[str, str]:
    """Return the variables that a cell assigns at its top level, with their values as code. Raises ``SyntaxError``."""
    from IPython.core.inputtransformer2 import TransformerManager

    values: dict[str, str] = {}
    for statement in ast.parse(TransformerManager().transform_cell(code)).body:
        match statement:
            case ast.Assign(targets, value):
                values.update(pair for target in targets for pair in _bindings(target, value))
            case ast.AnnAssign(target, value=ast.expr() as value):
                values.update(_bindings(target, value))
    return values


def _bindings(target: ast.expr, value: ast.expr) -> Iterator[tuple[str, str]]:
    match target:
        case ast.Name(name):
            yield name, ast.unparse(value)
        case ast.Tuple(parts) | ast.List(parts):
            items = value.elts if isinstance(value, ast.Tuple | ast.List) else [value] * len(parts)
            for part, item in zip(parts, items, strict=False):
                yield from _bindings(part, item)
