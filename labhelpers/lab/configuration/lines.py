"""Splits a configuration file into lines without comments or secrets, and describes how two versions differ.

No parser is used, because a file with a mistake may not be valid in its format.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from difflib import SequenceMatcher
from itertools import zip_longest

from labhelpers.common.i18n import tr

MASK = "***"
LONGEST_LINE = 300
MOST_LINES = 500

_SECRET_NAME = (
    r"(?:pas+w[a-z]*d(?!_encryption)|passphrase|secret|credential|(?<!cluster_)token)[\w-]*"
    r"|[_-](?:pass|pwd|key)|\bauth"
)
_SECRET = re.compile(
    rf"""((?:{_SECRET_NAME})["']?[\s:=]+|(?:--user|\s-u)[ =])\S.*|(://[^/:\s]*:)\S+(?=@)""", re.IGNORECASE
)
_SECRET_SECTION = re.compile(rf"(?:{_SECRET_NAME})$", re.IGNORECASE)
_PUBLIC_IN_AUTHENTICATION = re.compile(r"\s*(username|ssl(mode|cert|key|rootcert)|\w+:$)")
_SETTING = re.compile(r"(\s*([\w.-]+)(?:\s*=\s*|:\s+))(.+)")
_FIRST_WORD = re.compile(r"\s*[\w.-]+[\s:=]+|\s*")
_ALIGNED_COMMENT = re.compile(r"\t\s*#.*")


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a configuration file.

    Attributes:
        text: The line with its indentation, shortened, and with secrets masked.
        digest: A salted hash of the whole line if ``text`` hides a part of it; otherwise empty.
        section: In YAML, the keys above it, such as ``postgresql.parameters``.
    """

    text: str
    digest: str = ""
    section: str = field(default="", compare=False)


def split_lines(content: str, salt: str) -> tuple[Line, ...]:
    """Return the lines of a file, without empty ones and comments.

    Args:
        salt: The salt of the digests. Only lines with the same salt can be compared.
    """
    lines = []
    parents: dict[int, str] = {}
    for raw_line in content.split("\n"):
        whole = raw_line.rstrip(" \t")
        if whole.lstrip()[:1] in ("", "#"):
            continue
        text = _ALIGNED_COMMENT.sub("", whole[:LONGEST_LINE])
        indentation = len(text) - len(text.lstrip(" \t-"))
        parents = {depth: key for depth, key in parents.items() if depth < indentation}
        section = ".".join(parents.values())
        if header := re.fullmatch(r"\s*([\w.-]+):(\s+[|>].?)?", text):
            parents[indentation] = header[1]
        shown = _masked(text, section) + ("…" if len(whole) > LONGEST_LINE else "")
        digest = "" if shown == text else hmac.digest(salt.encode(), whole.encode(), "sha256").hex()
        lines.append(Line(shown, digest, section))
    return tuple(lines[:MOST_LINES])


def _masked(text: str, section: str) -> str:
    if _SECRET_SECTION.search(section):  # the value is on its own line
        return MASK
    if "authentication" in section and not _PUBLIC_IN_AUTHENTICATION.match(text):
        return _without_value(text)
    return _SECRET.sub(rf"\1\2{MASK}", text)


def _without_value(text: str) -> str:
    return f"{_FIRST_WORD.findall(text)[0]}{MASK}"


def differences(before: Sequence[Line], after: Sequence[Line]) -> Iterator[str]:
    """Compare two versions of a file.

    >>> list(differences(split_lines("ttl: 30", ""), split_lines("ttl: 3", "")))
    ['ttl 30 → 3']
    """
    for tag, old_start, old_end, new_start, new_end in SequenceMatcher(None, before, after, False).get_opcodes():
        if tag != "equal":
            for old, new in zip_longest(before[old_start:old_end], after[new_start:new_end]):
                yield _difference(old, new)


def _difference(old: Line | None, new: Line | None) -> str:
    if old is None or new is None:
        line = old or new
        assert line is not None
        quote = f"`{' '.join(line.text.split())}`" + (f" ({line.section})" if line.section else "")
        return tr("removed {line}", line=quote) if old else tr("added {line}", line=quote)
    if MASK in old.text and MASK not in new.text:  # the secret's name may be mistyped
        new = replace(new, text=_without_value(new.text))
    old_setting, new_setting = _SETTING.fullmatch(old.text), _SETTING.fullmatch(new.text)
    if old_setting and new_setting and old_setting[1] == new_setting[1]:
        name = ".".join(filter(None, (new.section, new_setting[2])))
        return f"{name} {old_setting[3]} → {new_setting[3]}"
    return f"`{old.text}` → `{new.text}`"
