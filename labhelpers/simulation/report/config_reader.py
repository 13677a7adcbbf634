"""Reads configurations: files, and the REST API of a living cluster. Neither is believed, and neither is changed."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import bytes_text, tr

LARGEST_BYTES = 1_000_000
ANSWER_SECONDS = 5.0
"""For one request, from its beginning to its last byte."""


def read_file(path: Path) -> Mapping[Any, Any]:
    """The mapping in a YAML file. Raises :class:`UsageError`, which quotes nothing of the file."""
    with path.open("rb") as file:
        written = file.read(LARGEST_BYTES + 1)
    if len(written) > LARGEST_BYTES:
        raise _unusable(str(path), tr("it is larger than {size}", size=bytes_text(LARGEST_BYTES)))
    try:
        document = yaml.safe_load(_filled_in(written))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        raise _unusable(str(path), _without_quotes(error), mark.line + 1 if mark else None) from None
    except (yaml.YAMLError, ValueError, RecursionError, UnicodeError):
        raise _unusable(str(path), tr("it is not YAML")) from None
    if not isinstance(document, Mapping):
        raise _unusable(str(path), tr("Patroni says: “invalid config file”, for it has no settings"))
    return document


def _filled_in(template: bytes) -> bytes:
    """Debian's template (``/etc/patroni/config.yml.in``) with something that YAML takes in place of ``@HOSTNAME@``."""
    return re.sub(rb"@([A-Z_]+)@", rb"<\1>", re.sub(rb"^@[A-Z_]+@$", b"", template, flags=re.MULTILINE))


def _without_quotes(error: yaml.MarkedYAMLError) -> str:
    """YAML's sentence. What it quotes of the file may be a part of a password."""
    said = " ".join(part for part in (error.context, error.problem) if part)
    return re.sub(r"""(['"]).{2,}\1""", "…", said, flags=re.DOTALL)


class RestApi:
    """The REST API of one member. Only ``GET``, which needs no password; one in the address is not sent."""

    def __init__(self, url: str) -> None:
        try:
            parts = urlsplit(url)
            port = parts.port or 8008
        except ValueError:
            raise UsageError(tr("This is not an address. One looks like this: http://db1:8008")) from None
        if not parts.hostname:
            raise UsageError(tr("This is not an address. One looks like this: http://db1:8008"))
        name = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
        self.address = f"{parts.scheme.lower()}://{name}:{port}"

    def get(self, path: str) -> Mapping[str, Any]:
        """The document there. Raises :class:`LabError`."""
        import httpx

        until = time.monotonic() + ANSWER_SECONDS
        written = b""
        try:
            # No proxy, no .netrc, no redirection: the request goes to that address alone.
            with (
                httpx.Client(timeout=ANSWER_SECONDS, trust_env=False, follow_redirects=False) as client,
                client.stream("GET", self.address + path, headers={"Accept-Encoding": "identity"}) as answer,
            ):
                for part in answer.iter_raw():
                    written += part
                    if len(written) > LARGEST_BYTES or time.monotonic() > until:
                        raise _no_answer(self.address, tr("too long"))
                status = answer.status_code
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            raise _no_answer(self.address, str(error) or type(error).__name__) from None
        try:
            document = json.loads(written)
        except (ValueError, RecursionError):
            document = None
        if status != 200 or not isinstance(document, dict):
            raise _no_answer(self.address, f"GET {path}: HTTP {status}")
        return document


def _unusable(source: str, why: str, line: int | None = None) -> UsageError:
    where = f"{source}:{line}" if line else source
    return UsageError(tr("{where}: {why}. Correct it, then try again.", where=where, why=why))


def _no_answer(address: str, why: str) -> LabError:
    return LabError(
        tr(
            "Patroni's REST API at {address} gives no usable answer ({why}). Or take a file: patronictl "
            "show-config > now.yml",
            address=address,
            why=why,
        )
    )
