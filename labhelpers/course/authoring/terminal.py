"""Terminal blocks: the commands that a reader pastes into one shell, below a caption that names the shell.

A solution's block is derived from its cell. Where a terminal needs other commands than a cell, the source has them
once for both languages::

    ```{terminal} pg-1 pg-2 --user postgres
    patronictl list -ew 1     # until both stream  # fr: jusqu'à ce que les deux répliquent
    ```
"""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass, replace
from itertools import takewhile

from labhelpers.common.errors import UnknownNodeError
from labhelpers.common.i18n import Language, LazyText
from labhelpers.lab.nodes.topology import Topology

MACHINES = {"host": LazyText("On the host"), "laptop": LazyText("On your laptop")}
ROLES = {
    "leader": LazyText("the leader"),
    "replicas": LazyText("each replica"),
    "etcd-leader": LazyText("etcd's leader"),
    "involved": LazyText("each node involved"),
}
IN_THE_CELL = LazyText("In the cell, below its first line")
ON_NODES = LazyText("On {nodes}, as `{user}`")
LAST_OF_SEVERAL = LazyText("{others} and {last}")
IN_SECOND_TERMINAL = LazyText("{shell}, in a second terminal")
CAPTION = LazyText("{shell}:")
PRINTS_PASSWORD = LazyText("prints the password of {role}")

TRANSLATED_COMMENT = re.compile(r"(?<!\S)# (?P<en>(?:(?! # ).)*?) +# fr: (?P<fr>.*)")
TRANSLATED_MESSAGE = re.compile(r"""\becho (?P<en>"[^"\n]*"|'[^'\n]*')(?P<rest>.*?) +# fr: (?P<fr>".*")$""", re.M)
HERE_DOCUMENT = re.compile(r"(?<!<)<<'?(?P<end>\w+)'?[^\n]*\n(?P<text>.*?^(?P=end)$)", re.M | re.S)
LEXERS = {"%%on": "bash", "%%host": "bash", "%%sql": "sql", "%%file": ""}
CHANGES_THE_SHELL = re.compile(r"^(set -e|export )", re.M)


@dataclass(frozen=True, slots=True)
class Block:
    """Commands for one shell.

    Attributes:
        places: Where the shell runs: the names of nodes, variables that hold such names, or one key of ``MACHINES``
            or ``ROLES``. Empty for the task's exercise cell.
        script: The commands. A comment may end in its translation: ``# English  # fr: French``.
        user: The user of a node's shell.
        is_second: Whether the shell is in a second terminal, because the first one is busy.
        secrets: The roles whose passwords the commands need.
        listing: Fenced text to show after the commands, such as what to type into an editor.
        lexer: The language in which the script is highlighted.
    """

    places: tuple[str, ...]
    script: str
    user: str = "root"
    is_second: bool = False
    secrets: tuple[str, ...] = ()
    listing: str = ""
    lexer: str = "bash"

    def markdown(self, language: Language) -> str:
        """Return the caption and the commands, after the blocks that fetch their passwords."""
        return "\n\n".join(block._captioned(language) for block in (*self._password_blocks(language), self))

    def _password_blocks(self, language: Language) -> list[Block]:
        blocks = []
        for role in self.secrets:
            show = f"""python -c 'from labhelpers import open_lab; print(open_lab().secret("{role}"))'"""
            blocks.append(Block(("host",), f"{show}     # {PRINTS_PASSWORD.translate(language, role=role)}"))
        return blocks

    def _captioned(self, language: Language) -> str:
        script = TRANSLATED_COMMENT.sub(lambda comment: f"# {comment[language]}", with_messages(self.script, language))
        return "\n\n".join(filter(None, [self._caption(language), f"```{self.lexer}\n{script}\n```", self.listing]))

    def _caption(self, language: Language) -> str:
        if not self.places:
            shell = IN_THE_CELL.translate(language)
        elif self.places[0] in MACHINES:
            shell = MACHINES[self.places[0]].translate(language)
        else:
            *others, last = (ROLES[name].translate(language) if name in ROLES else f"`{name}`" for name in self.places)
            nodes = LAST_OF_SEVERAL.translate(language, others=", ".join(others), last=last) if others else last
            shell = ON_NODES.translate(language, nodes=nodes, user=self.user)
        if self.is_second:
            shell = IN_SECOND_TERMINAL.translate(language, shell=shell)
        return CAPTION.translate(language, shell=shell)


def with_messages(script: str, language: Language) -> str:
    """Return a script in which each line ``echo "English" …  # fr: "French"`` prints one language."""
    return TRANSLATED_MESSAGE.sub(lambda line: f"echo {line[language]}{line['rest']}", script)


def written_block(arguments: str, script: str, topology: Topology) -> Block:
    """Return the block that a source has as ``{terminal} ARGUMENTS``.

    Args:
        arguments: The shell's place, then ``--user USER``, ``--secret ROLE`` and ``--second`` if needed.
            With ``--guarded``, the places are a runbook's variables, such as ``$leader``. The commands then get a
            subshell that checks the host name, and ends at the first failure.

    Raises:
        ValueError: The arguments name no shell, or have an unknown option.
    """
    places, options = _split_arguments(arguments)
    if unknown := sorted(set(options) - {"--user", "--secret", "--second", "--guarded"}):
        raise ValueError(f"a terminal block has the options --user, --secret, --second and --guarded, not {unknown[0]}")
    if "--guarded" in options:
        if not places or not all(place.startswith("$") for place in places) or len(options) > 1:
            raise ValueError("a guarded block names its nodes by variables, such as $leader, and has no other option")
        return Block(tuple(places), _for_pasting(f"set -euo pipefail; on {' '.join(places)}\n{script}"))
    return replace(_shell_block(places, options, script, topology), is_second="--second" in options)


def derived_block(code: str, topology: Topology) -> Block | None:
    """Return the block that shows a solution's cell in the form in which the task is typed.

    Plain shell commands are the same in the cell and in a terminal. SQL, a file's text, and commands that get a
    password from ``--secret`` work only in the cell.

    Args:
        code: The cell's text, without a line ``%%solution``.

    Returns:
        The block, or None unless the cell begins with ``%%on``, ``%%host``, ``%%sql`` or ``%%file``.

    Raises:
        ValueError: The cell's nodes are not known before it runs.
    """
    first_line, _, body = code.partition("\n")
    magic, _, arguments = first_line.partition(" ")
    if magic not in LEXERS:
        return None
    words, options = _split_arguments(arguments)
    if magic in ("%%sql", "%%file") or "--secret" in options:
        return Block((), body, lexer=LEXERS[magic])
    return _shell_block(["host"] if magic == "%%host" else words, options, _for_pasting(body), topology)


def _split_arguments(arguments: str) -> tuple[list[str], dict[str, list[str]]]:
    """Return the words before the first option, and the words after each option."""
    words = shlex.split(arguments)
    leading = list(takewhile(lambda word: not word.startswith("--"), words))
    options: dict[str, list[str]] = {}
    for word in words[len(leading) :]:
        if word.startswith("--"):
            values = options.setdefault(word, [])
        else:
            values.append(word)
    return leading, options


def _value(options: dict[str, list[str]], name: str, default: str = "") -> str:
    if options.get(name) == []:
        raise ValueError(f"{name} needs a value")
    return options.get(name, [default])[-1]


def _places(words: list[str], topology: Topology) -> tuple[str, ...]:
    if len(words) == 1 and words[0] in MACHINES | ROLES:
        return (words[0],)
    try:
        if words:  # in the order given: a block is run on one node after the other
            return tuple(node for word in words for node in topology.expand([word]))
    except UnknownNodeError:
        pass
    known = ", ".join([*MACHINES, *ROLES])
    raise ValueError(f"no caption can be made for {' '.join(words)!r}: a terminal block names nodes, or one of {known}")


def _shell_block(words: list[str], options: dict[str, list[str]], script: str, topology: Topology) -> Block:
    secrets = tuple(options.get("--secret", ()))
    return Block(_places(words, topology), script, _value(options, "--user", "root"), secrets=secrets)


def _for_pasting(script: str) -> str:
    """Adapt a cell's script, which has a shell of its own, to the reader's shell, which has to survive it.

    A script that sets ``-e`` or exports a variable gets a subshell. Here-documents stay as they are.
    """
    documents: list[str] = []

    def set_aside(document: re.Match[str]) -> str:
        documents.append(document["text"])
        return document[0].removesuffix(document["text"]) + "\0"

    script = HERE_DOCUMENT.sub(set_aside, script)
    if CHANGES_THE_SHELL.search(script):
        script = "(\n" + re.sub(r"^(?=[^\0\n])", "  ", script, flags=re.M) + "\n)"
    return re.sub("\0", lambda _: documents.pop(0), script)
