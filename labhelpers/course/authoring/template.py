"""Fills an edition's versions and paths into a chapter's source, which is a Jinja template.

A variable is written ``${{ instance }}``. Jinja's usual ``{{ … }}`` is left as it is, because ``%%file`` cells, Ansible
and Prometheus use it. Text for some versions only stands between ``{% if version >= 18 %}`` and ``{% endif %}``.
Text that several sources share is included from a file: ``{% include "_setup.md" %}``.
"""

from __future__ import annotations

import re
import traceback
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined, TemplateNotFound, TemplateSyntaxError, UndefinedError
from jinja2.ext import Extension
from jinja2.lexer import TOKEN_DATA, Token, TokenStream

from labhelpers.common.errors import did_you_mean
from labhelpers.common.suggested_commands import MAIN
from labhelpers.course.authoring.errors import InvalidSourcesError, SourceError
from labhelpers.lab.edition import OLD_DEBIAN_VERSION, Edition
from labhelpers.lab.nodes.topology import Topology, load_topology

SAME_BLOCK = "${{ same_block }}"
"""In French text, stands for the fenced block at the same position in the English text. Rendering keeps it."""

_LINE_MARK = re.compile(r"\x00(\d+)\x00")


@dataclass(frozen=True, slots=True)
class Rendered:
    """A source with the values of one edition.

    Attributes:
        text: The Markdown, without Jinja's syntax.
        source_lines: For each line of the text, its line number in the source file, from 1.
    """

    text: str
    source_lines: tuple[int, ...]

    def source_line(self, line: int) -> int:
        """Return the number in the source file of a line of the text.

        Args:
            line: The line's number in the text, from 1.
        """
        return self.source_lines[min(line, len(self.source_lines)) - 1]


@cache
def topology_of(edition: Edition) -> Topology:
    """Return the nodes and the instance that the chapters of an edition describe."""
    return load_topology(MAIN, edition=edition)


def variables(edition: Edition) -> dict[str, str | int]:
    """Return the variables that a source may use, by name."""
    return {
        **topology_of(edition).variables,
        "edition": edition.name,
        "pgdg": edition.uses_pgdg,
        "other_patroni_version": edition.other_patroni_version,
        "repacks_patroni": edition.repacks_patroni,
        "debian_suite": edition.debian_suite,
        "debian_version": edition.debian_version,
        "old_debian_version": OLD_DEBIAN_VERSION,
        "same_block": SAME_BLOCK,
    }


class _LineMarks(Extension):
    """Ends each line with its number, so that a later error can name the source's line after Jinja has removed some."""

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        for token in stream:
            if token.type != TOKEN_DATA or stream.name:  # only an included file has a name
                yield token
                continue
            *lines, rest = token.value.split("\n")
            marked = "".join(f"{line}\0{number}\0\n" for number, line in enumerate(lines, token.lineno))
            yield Token(token.lineno, TOKEN_DATA, marked + rest)


_JINJA = Environment(
    variable_start_string="${{",
    comment_start_string="{##",  # bash has ${#name}
    comment_end_string="##}",
    undefined=StrictUndefined,
    keep_trailing_newline=True,
    extensions=[_LineMarks],
)
# Jinja's trim_blocks would also join the next line to one that merely ends in a tag.
_TAG_ON_ITS_OWN_LINE = re.compile(r"^(\{%[^%\n]*)%\}\n", re.M)


def render(path: Path, text: str, edition: Edition) -> Rendered:
    """Fill in the variables of a source, and keep only the text that holds for an edition.

    Args:
        path: The source file, which appears in errors. It is not read, but included files are relative to it.

    Returns:
        The Markdown. A line that holds only a tag, such as ``{% endif %}``, is removed.

    Raises:
        InvalidSourcesError: The template has an error, such as an unknown variable; it names the file and the line.
    """
    values = variables(edition)
    try:
        jinja = _JINJA.overlay(loader=FileSystemLoader(path.parent, encoding="utf-8-sig"))
        marked = jinja.from_string(_TAG_ON_ITS_OWN_LINE.sub("\\1\n%}", text)).render(values)
    except TemplateSyntaxError as error:
        raise InvalidSourcesError([SourceError(path, error.lineno, str(error.message))]) from None
    except TemplateNotFound as error:
        raise InvalidSourcesError([SourceError(path, _failed_line(error), f"there is no file {error.name}")]) from None
    except UnicodeDecodeError as error:
        reason = "the included file is not in UTF-8"
        raise InvalidSourcesError([SourceError(path, _failed_line(error), reason)]) from None
    except UndefinedError as error:
        reason = f"{error.message}." + did_you_mean(str(error.message).split("'")[1], values)
        raise InvalidSourcesError([SourceError(path, _failed_line(error), reason)]) from None
    except TypeError as error:
        reason = f'{error}: write a condition as version >= 18, or patroni_version >= "4.1"'
        raise InvalidSourcesError([SourceError(path, _failed_line(error), reason)]) from None
    source_lines = [text.count("\n") + 1]
    for line in reversed(marked.split("\n")[:-1]):
        mark = _LINE_MARK.search(line)  # included lines have none, and count as the line after them
        source_lines.append(int(mark[1]) if mark else source_lines[-1])
    return Rendered(_LINE_MARK.sub("", marked), tuple(reversed(source_lines)))


def _failed_line(error: Exception) -> int:
    """Return the template's line at which rendering failed. Jinja puts it into the traceback."""
    frames = traceback.extract_tb(error.__traceback__)
    return next((frame.lineno or 1 for frame in reversed(frames) if frame.filename == "<template>"), 1)
