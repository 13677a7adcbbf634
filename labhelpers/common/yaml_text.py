"""Parses YAML that a person typed, and names a mistake in the reader's language.

No message quotes the text, which may hold passwords.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

import yaml

from labhelpers.common.i18n import LazyText, number, tr

MOST_LEVELS = 100
MOST_NODES = 200_000
MOST_CHARACTERS = 10_000_000
"""The limits count what the aliases stand for, because with them a small text can describe a huge document."""
LONGEST_NUMBER = 100
"""In characters. PyYAML needs quadratic time for a sexagesimal number such as ``1:2:3``."""

_TAB = LazyText("there is a tab, and YAML accepts only spaces")
_NO_BREAK_SPACE = LazyText("there is a no-break space, which must be replaced with an ordinary space")
_NO_SPACE = LazyText("a space is missing after a colon")
_NEEDS_QUOTES = LazyText("a value that begins with a special character needs quotes")
_CONTROL_CHARACTER = LazyText("there is a control character")
_BAD_VALUE = LazyText("a value looks like a date or a number, but is none, so it needs quotes")
_OTHER = LazyText("check the indentation, the colons and the quotes")
_UNFINISHED = {
    "while scanning a simple key": LazyText("a key must be followed by a colon and a space"),
    "while scanning a quoted scalar": LazyText("a quotation mark is not closed"),
    "while parsing a flow": LazyText("a bracket is not closed, or a comma is missing"),
}
"""By PyYAML's context. It notices these mistakes later than the line that has them."""

_MISPLACED_NO_BREAK_SPACE = re.compile(r"^(-|\S+:)?[\xa0\u202f]|[\xa0\u202f](#|$)")
_KEY_WITHOUT_SPACE = re.compile(r"[A-Za-z_][\w.]*:[^\s/]")
_SECTIONS = {"authentication", "bootstrap", "consul", "dcs", "etcd", "etcd3", "parameters", "restapi", "tags"}
"""Mappings in Patroni's configuration. Below another key, ``host:2379`` may be a value."""


class YamlMistakeError(Exception):
    """A text is not YAML, or certainly does not mean what its author intended.

    Attributes:
        line: The number of the line, from 1.
        reason: A translated clause.
    """

    def __init__(self, line: int, reason: LazyText | str) -> None:
        self.line, self.reason = line, str(reason)
        super().__init__(tr("line {line}: {reason}", line=line, reason=self.reason))


class YamlLimitError(YamlMistakeError):
    """A text is YAML, but too large or too deeply nested."""


class _Loader(yaml.SafeLoader):
    """Also refuses the mistakes that leave valid YAML, such as a key that is indented with no-break spaces."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.joined: dict[int, tuple[int, int]] = {}
        """The first and the last line of the scalars such as ``ttl:30`` that begin a line, by their position."""
        self._previous_line = -1

    def fetch_more_tokens(self) -> None:
        super().fetch_more_tokens()
        token = self.tokens[-1]
        start, end = token.start_mark, token.end_mark
        assert start and end  # the scanner marks every token
        if isinstance(token, yaml.ScalarToken) and token.plain:
            if _MISPLACED_NO_BREAK_SPACE.search(token.value):
                raise YamlMistakeError(start.line + 1, _NO_BREAK_SPACE)
            if start.line > self._previous_line and _KEY_WITHOUT_SPACE.match(token.value):
                self.joined[start.index] = start.line, end.line
        self._previous_line = end.line

    def construct_document(self, node: yaml.Node) -> Any:
        self._refuse_joined(node)
        return super().construct_document(node)

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        mapping = super().construct_mapping(node, deep)
        for key, value in node.value:
            if key.value in _SECTIONS:
                self._refuse_joined(value)
        return mapping

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        if node.tag.endswith((":int", ":float")) and len(node.value) > LONGEST_NUMBER:
            raise YamlMistakeError(node.start_mark.line + 1, _BAD_VALUE)
        try:
            return super().construct_object(node, deep)
        except (ValueError, LookupError, AttributeError):  # how PyYAML's constructors of scalars fail
            raise YamlMistakeError(node.start_mark.line + 1, _BAD_VALUE) from None

    def _refuse_joined(self, node: yaml.Node) -> None:
        if isinstance(node, yaml.ScalarNode) and node.start_mark.index in self.joined:
            raise YamlMistakeError(node.start_mark.line + 1, _NO_SPACE)

    def mistake(self, error: yaml.MarkedYAMLError, text: str) -> YamlMistakeError:
        """Translate an error of this loader."""
        mark = error.problem_mark or self.get_mark()
        character = text[mark.index : mark.index + 1]
        if character == "\t":
            return YamlMistakeError(mark.line + 1, _TAB)
        for index, (first_line, last_line) in self.joined.items():
            if first_line <= mark.line <= last_line + 1 or (error.context_mark and error.context_mark.index == index):
                return YamlMistakeError(first_line + 1, _NO_SPACE)
        for context, reason in _UNFINISHED.items():
            if error.context_mark and (error.context or "").startswith(context):
                return YamlMistakeError(error.context_mark.line + 1, reason)
        return YamlMistakeError(mark.line + 1, _NEEDS_QUOTES if character in {*"!%*@`"} else _OTHER)


def require_within_limits(text: str) -> None:
    """Measure a text without building its documents, as far as it is YAML.

    Raises:
        YamlLimitError: It exceeds a limit.
    """
    # libyaml is twenty times as fast, but gives up on some texts that PyYAML goes on reading.
    for loader in (getattr(yaml, "CSafeLoader", yaml.SafeLoader), yaml.SafeLoader):
        with suppress(yaml.YAMLError, ValueError, OverflowError):  # whoever loads the text reports these
            _measure(yaml.parse(text, loader))
            break


def _measure(events: Iterable[yaml.Event]) -> None:
    nodes = characters = 0
    anchored: dict[str | None, tuple[int, int, int]] = {}  # nodes, characters and levels
    begun: list[tuple[str | None, int, int]] = []  # the open collections, with the totals before each
    deepest = [0]  # the deepest level that the text, and each open collection, has reached
    for event in events:
        added = (0, 0, 0)
        if isinstance(event, yaml.ScalarEvent):
            added = anchored[event.anchor] = (1, len(event.value), 0)
        elif isinstance(event, yaml.AliasEvent):
            added = anchored.get(event.anchor, added)
        elif isinstance(event, yaml.CollectionStartEvent):
            anchored[event.anchor] = (0, 0, MOST_LEVELS)  # until it ends, an alias would nest it in itself
            begun.append((event.anchor, nodes, characters))
            deepest.append(0)
            added = (1, 0, 0)
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, nodes_before, characters_before = begun.pop()
            added = (0, 0, deepest.pop() - len(begun))
            anchored[anchor] = (nodes - nodes_before, characters - characters_before, added[2])
        nodes, characters = nodes + added[0], characters + added[1]
        deepest[-1] = max(deepest[-1], len(begun) + added[2])
        if reason := _exceeded_limit(nodes, characters, deepest[-1]):
            raise YamlLimitError(event.start_mark.line + 1 if event.start_mark else 1, reason)


def _exceeded_limit(nodes: int, characters: int, levels: int) -> str | None:
    if levels > MOST_LEVELS:
        return tr("it is nested more than {limit} levels deep", limit=MOST_LEVELS)
    if nodes > MOST_NODES:
        return tr("it has more than {limit} keys and values, with those that aliases repeat", limit=number(MOST_NODES))
    if characters > MOST_CHARACTERS:
        return tr("it has more than {limit} characters, with those that aliases repeat", limit=number(MOST_CHARACTERS))
    return None


def load_documents(text: str) -> list[Any]:
    """Return the documents of a YAML or JSON text, without the empty ones.

    Raises:
        YamlMistakeError: The text has a mistake, or exceeds a limit.
    """
    require_within_limits(text)
    try:
        loader = _Loader(text)
    except yaml.reader.ReaderError as error:
        raise YamlMistakeError(text.count("\n", 0, error.position) + 1, _CONTROL_CHARACTER) from None
    documents = []
    try:
        while loader.check_data():
            documents.append(loader.get_data())
    except yaml.MarkedYAMLError as error:
        raise loader.mistake(error, text) from None
    except (ValueError, OverflowError):  # an escape such as "\UFFFFFFFF"
        raise YamlMistakeError(loader.line + 1, _OTHER) from None
    return [document for document in documents if document is not None]


def load_prose(text: str, *, typed: bool = False) -> Any:
    """Return the one document of a text whose values are prose, and may therefore have no-break spaces.

    Args:
        text: The YAML.
        typed: Whether to convert numbers and truth values. Otherwise an answer such as ``no`` stays a string.

    Raises:
        YamlMistakeError: The text has a mistake, or exceeds a limit.
    """
    require_within_limits(text)
    try:
        return yaml.load(text, Loader=yaml.SafeLoader if typed else yaml.BaseLoader)
    except (yaml.YAMLError, ValueError, OverflowError, LookupError, AttributeError):
        load_documents(text)  # names every mistake but a second document
        raise YamlMistakeError(1, _OTHER) from None
