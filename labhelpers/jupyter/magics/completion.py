"""Completion in the magics' lines: nodes and groups, options, checks, conditions.

An IPython matcher of its second API: https://ipython.readthedocs.io/en/stable/api/generated/IPython.core.completer.html
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from IPython.core.completer import CompletionContext, SimpleCompletion, SimpleMatcherResult, context_matcher

from labhelpers.course.authoring.chapter_index import chapter_numbers
from labhelpers.course.checks import chapters, checks_of
from labhelpers.jupyter.magics.arguments import HOST
from labhelpers.lab.nodes.topology import ROLES, load_topology

ON_NODES = ("on", "file", "sql", "watch")
CONDITIONS = ("leader", "healthy", "no-leader", "streaming=2", "failed", "leader=", "leader!=", "member-gone=")
USERS = ("postgres", "root")


def words_for(magic: str, before: str, options: Iterable[str]) -> list[str]:
    """Return the words that may come next in the line of a magic.

    >>> words_for("on", "pg-1 --user ", [])
    ['postgres', 'root']

    Args:
        magic: The magic's name, without percent signs.
        before: The text between that name and the cursor.
        options: The magic's options, such as ``--user``.

    Returns:
        The candidates, not yet filtered by the word that is being typed.
    """
    previous_word = (before.split() or [""])[-1]
    if before and not before.endswith(" "):
        previous_word = (before.split()[:-1] or [""])[-1]
    if previous_word == "--user":
        return list(USERS)
    if previous_word == "--until":
        nodes = load_topology().postgres
        return [
            word + (node if word.endswith("=") else "")
            for word in CONDITIONS
            for node in (nodes if word.endswith("=") else ("",))
        ]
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
        no_match: SimpleMatcherResult = {"completions": [], "suppress": False}
        line = context.text_until_cursor.lstrip()
        if not line.startswith("%"):
            return no_match
        name, space, before = line.lstrip("%").partition(" ")
        if not space or name not in magics:
            return no_match
        parser = getattr(magics[name], "parser", None)
        options = [option for action in parser._actions for option in action.option_strings] if parser else []
        fragment = "" if before.endswith(" ") or not before else before.split()[-1]
        candidates = [word for word in words_for(name, before, options) if word.startswith(fragment)]
        return {
            "completions": [SimpleCompletion(text=word, type="magic") for word in candidates],
            "matched_fragment": fragment,
            "suppress": bool(candidates),
        }

    return matcher
