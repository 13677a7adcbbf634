"""Completion in the magics' lines: nodes and groups, options, checks, conditions.

An IPython matcher of its second API: https://ipython.readthedocs.io/en/stable/api/generated/IPython.core.completer.html
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from IPython.core.completer import CompletionContext, SimpleCompletion, SimpleMatcherResult, context_matcher

from labhelpers.course.authoring.catalogue import chapter_numbers
from labhelpers.course.checks import chapters, checks_of
from labhelpers.jupyter.magics.arguments import HOST
from labhelpers.lab.nodes.topology import ROLES, load_topology

ON_NODES = ("on", "file", "sql", "watch")
CONDITIONS = ("leader", "healthy", "no-leader", "streaming=2", "failed")
NODE_CONDITIONS = ("leader=", "leader!=", "member-gone=")
USERS = ("postgres", "root")


def words_for(magic: str, before: str, options: Iterable[str]) -> list[str]:
    """Return the words that may come next in the line of a magic.

    >>> words_for("on", "pg-1 --user ", [])
    ['postgres', 'root']

    Args:
        before: The text between that name and the cursor.
        options: The magic's options, such as ``--user``.

    Returns:
        The candidates, not yet filtered by the word that is being typed.
    """
    previous_word = (before.rpartition(" ")[0].split() or [""])[-1]
    if previous_word == "--user":
        return list(USERS)
    if previous_word == "--until":
        return [*CONDITIONS, *(prefix + node for prefix in NODE_CONDITIONS for node in load_topology().postgres)]
    if magic in ON_NODES:
        extra = [HOST] if magic == "watch" else []
        return [*load_topology().names, *ROLES, "all", "leader", "replicas", *extra, *options]
    if magic in ("check", "hint"):
        return [check.name for chapter in chapters() for check in checks_of(chapter)]
    if magic in ("chapter", "goto"):
        return chapter_numbers()
    return list(options)


def make_matcher(magics: dict[str, Callable[..., Any]]) -> Callable[[CompletionContext], SimpleMatcherResult]:
    """Create the completion matcher for the course's magics.

    Args:
        magics: The magics' methods, by name.

    Returns:
        A matcher for IPython's ``custom_matchers``.
    """

    @context_matcher(identifier="workshop", priority=1000)
    def matcher(context: CompletionContext) -> SimpleMatcherResult:
        line = context.text_until_cursor.lstrip()
        name, space, before = line.lstrip("%").partition(" ")
        if not line.startswith("%") or not space or name not in magics:
            return {"completions": [], "suppress": False}
        parser = getattr(magics[name], "parser", None)
        actions = parser._actions if parser else []
        options = [option for action in actions for option in action.option_strings]
        fragment = "" if before.endswith(" ") or not before else before.split()[-1]
        candidates = [word for word in words_for(name, before, options) if word.startswith(fragment)]
        return {
            "completions": [SimpleCompletion(text=word, type="magic") for word in candidates],
            "matched_fragment": fragment,
            "suppress": bool(candidates),
        }

    return matcher
