"""Splits a configuration file into lines without comments or secrets, and describes how two versions differ.

No parser is used, because a file with a mistake may not be valid in its format.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from difflib import SequenceMatcher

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
    """Compare two versions of a file. Settings are paired by their names, and other lines by their places.

    >>> list(differences(split_lines("ttl: 30", ""), split_lines("ttl: 3", "")))
    ['ttl 30 → 3']
    """
    for tag, old_start, old_end, new_start, new_end in SequenceMatcher(None, before, after, False).get_opcodes():
        if tag == "equal":
            continue
        added, removed = list(after[new_start:new_end]), []
        for old in before[old_start:old_end]:
            if new := next((line for line in added if _key(line) == _key(old)), None):
                added.remove(new)
                yield _difference(old, new)
            else:
                removed.append(old)
        if any(MASK in line.text for line in removed):  # a secret's name may be mistyped
            added = [replace(line, text=_without_value(line.text)) for line in added]
        if len(removed) == len(added) and all(map(_is_rewritten, removed, added)):
            yield from map(_difference, removed, added)
        else:
            yield from (tr("removed {line}", line=_quoted(line)) for line in removed)
            yield from (tr("added {line}", line=_quoted(line)) for line in added)


def _key(line: Line) -> tuple[str, str]:
    setting = _SETTING.fullmatch(line.text)
    return line.section, setting[2] if setting else line.text


def _is_rewritten(old: Line, new: Line) -> bool:
    """Return whether a line has replaced another: two settings with different names are unrelated."""
    names = [setting[2] for line in (old, new) if (setting := _SETTING.fullmatch(line.text))]
    return len(names) < 2 or names[0] == names[1]


def _quoted(line: Line) -> str:
    return f"`{' '.join(line.text.split())}`" + (f" ({line.section})" if line.section else "")


def _difference(old: Line, new: Line) -> str:
    if MASK in old.text and MASK not in new.text:
        new = replace(new, text=_without_value(new.text))
    old_setting, new_setting = _SETTING.fullmatch(old.text), _SETTING.fullmatch(new.text)
    if old_setting and new_setting and old_setting[1] == new_setting[1]:
        name = ".".join(filter(None, (new.section, new_setting[2])))
        return f"{name} {old_setting[3]} → {new_setting[3]}"
    return f"`{old.text}` → `{new.text}`"
