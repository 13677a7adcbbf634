"""Prepares a code cell for reading: its magic becomes a caption, and its body is highlighted in its own language."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import takewhile

from labhelpers.common.i18n import LazyText, tr
from labhelpers.incidents.catalogue import CATALOGUE

FILE_LEXERS = (
    (re.compile(r"\.ya?ml$"), "yaml"),
    (re.compile(r"\.(conf|ini|service)$"), "ini"),
    (re.compile(r"\.(sh|profile)$|^/etc/default/"), "bash"),
    (re.compile(r"\.sql$"), "postgresql"),
)
NODE_GROUPS = {
    "all": LazyText("all nodes"),
    "etcd": LazyText("each etcd node"),
    "postgres": LazyText("each PostgreSQL node"),
    "leader": LazyText("the leader"),
    "replicas": LazyText("each replica"),
    "host": LazyText("the host"),
}
INCIDENT_CALL = re.compile(r"""panel\.(?P<verb>inject|undo)\("(?P<kind>[\w-]+)"\);?""")


@dataclass(frozen=True, slots=True)
class Listing:
    """A command, a query, a file or Python code, as the book shows it.

    Attributes:
        caption: Where and as whom the body runs, or what it is.
        body: The text, without a magic; empty if the caption says everything.
        lexer: Pygments' name for the body's language.
    """

    caption: str
    body: str = ""
    lexer: str = "text"

    @property
    def is_python(self) -> bool:
        """True for Python, which unlike a command is not typed on a production server."""
        return self.lexer == "ipython3"

    @property
    def html(self) -> str:
        """The highlighted body; empty if there is none."""
        from nbconvert.filters import Highlight2HTML

        return str(Highlight2HTML()(self.body, language=self.lexer)) if self.body else ""


def listings(source: str) -> list[Listing]:
    """Split a code cell into listings, with captions in the current language.

    Returns:
        One listing for a cell magic. For Python, one for each ``%watch``, each incident and the code between them.
    """
    first_line, _, body = source.strip("\n").partition("\n")
    if first_line.startswith("%%"):
        return [_magic_listing(first_line, body.strip("\n"))]
    return [listing for listing in _python_listings(source) if not listing.is_python or listing.body]


def _python_listings(source: str) -> Iterator[Listing]:
    python_lines: list[str] = []
    for line in source.splitlines():
        if listing := _line_listing(line):
            yield _python(python_lines)
            yield listing
            python_lines = []
        else:
            python_lines.append(line)
    yield _python(python_lines)


def _python(lines: list[str]) -> Listing:
    return Listing("Python", "\n".join(lines).strip("\n"), "ipython3")


def _line_listing(line: str) -> Listing | None:
    """Return the listing of a line that stands for a command or an incident; None for other Python."""
    if line.startswith("%watch "):
        magic_line, _, command = line.partition(" -- ")
        return _magic_listing(magic_line, command)
    call = INCIDENT_CALL.fullmatch(line)
    if not call or call["kind"] not in CATALOGUE:
        return None
    title = CATALOGUE[call["kind"]].title
    if call["verb"] == "inject":
        return Listing(tr("Incident injected: {title}", title=title))
    return Listing(tr("Incident undone: {title}", title=title))


def _magic_listing(line: str, body: str) -> Listing:
    try:
        magic, *words = shlex.split(line)
    except ValueError:  # an unclosed quote, in a notebook that somebody edited
        return Listing(line, body)
    targets = list(takewhile(lambda word: not word.startswith("--"), words))
    options = dict(zip(words, [*words[1:], ""], strict=False))
    if magic == "%%host":
        return Listing(tr("On {nodes}", nodes=_nodes(["host"])) + _input(options), body, "bash")
    if magic in ("%%on", "%%wait", "%watch") and targets:
        if targets == ["host"]:
            caption = tr("On {nodes}", nodes=_nodes(targets))
        else:
            caption = tr("On {nodes}, as {user}", nodes=_nodes(targets), user=options.get("--user", "root"))
        if magic != "%%on":
            caption += " · " + tr("repeated; its last output is shown")
        return Listing(caption + _input(options), body, "bash")
    if magic == "%%sql" and targets:
        return Listing(tr("SQL on {nodes}", nodes=_nodes(targets)), body, "postgresql")
    if magic == "%%file" and targets[1:]:
        path, nodes = targets[0], _nodes(targets[1:])
        lexer = next((lexer for pattern, lexer in FILE_LEXERS if pattern.search(path)), "text")
        if "--append" in options:
            return Listing(tr("Appended to {path} on {nodes}", path=path, nodes=nodes), body, lexer)
        return Listing(tr("File {path} on {nodes}", path=path, nodes=nodes), body, lexer)
    return Listing(line, body)


def _nodes(names: list[str]) -> str:
    return ", ".join(str(NODE_GROUPS.get(name, name)) for name in names)


def _input(options: dict[str, str]) -> str:
    """Return the end of the caption of a command whose prompts are answered by ``--input``."""
    if "--input" not in options:
        return ""
    answers = ", ".join(answer or tr("Enter") for answer in options["--input"].split(r"\n"))
    return " · " + tr("answers to its prompts: {answers}", answers=answers)
