"""Loads YAML and JSON files and rejects unrendered templates, without quoting file contents in errors."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.yaml_text import YamlLimitError, YamlMistakeError, load_documents

LARGEST_BYTES = 1_000_000

_TEMPLATE_SYNTAX = re.compile(r"\{\{|\{%|%\{|<%|\$\{|@[A-Z_]+@|__[A-Z][A-Z0-9_]*__")
"""Jinja, Helm, Terraform, ERB, envsubst, Debian's ``config.yml.in``, and markers for sed."""
_PLACEHOLDER = re.compile(_TEMPLATE_SYNTAX.pattern + r"|\$[A-Za-z_(]|<[\w .-]+>|\{\w+\}|%[A-Z_]+%")
"""A wider pattern, for values that are never shell commands or passwords."""


class UnusableSourceError(UsageError):
    """A source cannot be simulated.

    Args:
        source: The file, with a line number if one is known.
        reason: One or more sentences that say why, and what to do.
    """

    def __init__(self, source: str | Path, reason: str) -> None:
        super().__init__(tr("{source}: {reason}", source=source, reason=reason))


class TemplateError(UnusableSourceError):
    """A source is a template that has not been rendered.

    Args:
        source: The file, with the line or the key at which a placeholder stands.
    """

    def __init__(self, source: str | Path) -> None:
        reason = tr("this is an unrendered template. Render it first, or take the file from a member's machine.")
        super().__init__(source, reason)


def read_text(path: Path) -> str:
    """Return the contents of a file.

    Args:
        path: A text file in UTF-8, or ``-`` for the standard input.

    Raises:
        UnusableSourceError: The file cannot be read, is too large or is not text.
    """
    try:
        is_stream = str(path) == "-" or path.is_relative_to("/dev") or path.is_fifo()
        content = _read_stream(path) if is_stream else _read_start(path)
        if len(content) > LARGEST_BYTES:
            raise UnusableSourceError(path, tr("it is larger than {size}.", size=bytes_text(LARGEST_BYTES)))
        return content.decode("utf-8-sig").replace("\r\n", "\n")
    except OSError as error:
        if re.fullmatch(r"[\w.-]+:\d+", str(path)):
            raise UnusableSourceError(path, tr("for a REST API, write http://{address}.", address=path)) from None
        raise UnusableSourceError(path, tr("it cannot be read ({reason}).", reason=error.strerror)) from None
    except ValueError:
        raise UnusableSourceError(path, tr("it is not text in UTF-8.")) from None


def _read_start(path: Path) -> bytes:
    with nullcontext(sys.stdin.buffer) if str(path) == "-" else path.open("rb") as file:
        return file.read(LARGEST_BYTES + 1)


_read_stream = cache(_read_start)
"""A source is read twice, first for the choice of Patroni's release, and a pipe gives its contents only once."""


def parse_yaml(text: str, source: str) -> list[Any]:
    """Return the documents of a YAML or JSON text, without the empty ones.

    Raises:
        TemplateError: The text is not YAML, and contains a template's syntax.
        UnusableSourceError: The text is not YAML, or exceeds a limit.
    """
    try:
        return load_documents(text)
    except YamlLimitError as limit:
        raise UnusableSourceError(f"{source}:{limit.line}", f"{limit.reason}.") from None
    except YamlMistakeError as mistake:
        for number, line in enumerate(text.splitlines(), start=1):
            if _TEMPLATE_SYNTAX.search(line) and not line.lstrip().startswith("#") and "password" not in line.lower():
                raise TemplateError(f"{source}:{number}") from None
        reason = tr("it is not valid YAML ({reason}).", reason=mistake.reason)
        raise UnusableSourceError(f"{source}:{mistake.line}", reason) from None


def repeated_keys(text: str) -> Iterator[tuple[str, int]]:
    """Yield the name and line number of each key that YAML drops because its mapping repeats it later.

    Args:
        text: A text that ``parse_yaml`` accepts.
    """
    pending, visited = list(yaml.compose_all(text, yaml.SafeLoader)), set()
    while pending:
        node = pending.pop()
        if isinstance(node, yaml.MappingNode) and id(node) not in visited:
            visited.add(id(node))
            pairs = [(key, value) for key, value in node.value if isinstance(key, yaml.ScalarNode)]
            last_keys = {key.value: key for key, _ in pairs}
            for key, value in pairs:
                if last_keys[key.value] is key:
                    pending.append(value)
                elif key.value != "<<":
                    yield key.value, key.start_mark.line + 1


def refuse_placeholders(values: Mapping[str, Any], source: str) -> None:
    """Check that no value is a placeholder, such as ``"{{ ttl }}"`` or ``${TTL}``, which is valid YAML.

    Args:
        values: The values that a simulation depends on, in nested mappings and lists.

    Raises:
        TemplateError: A value contains a placeholder.
    """
    for name, value in values.items():
        if isinstance(value, Mapping):
            refuse_placeholders(value, source)
        elif _PLACEHOLDER.search(str(value)):
            raise TemplateError(f"{source} ({name})")
