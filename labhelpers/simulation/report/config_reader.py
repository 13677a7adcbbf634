"""Reads Patroni configurations from files or from the REST API of a running cluster.

Both sources are treated as untrusted, and neither is changed.
"""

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
RESPONSE_TIMEOUT_SECONDS = 5.0
"""The time limit for one request, from its start to its last byte."""


def read_file(path: Path) -> Mapping[Any, Any]:
    """Return the mapping in a YAML file.

    Args:
        path: A Patroni configuration, or Debian's template for one.

    Raises:
        UsageError: The file is too large, is not YAML or holds no mapping. The message quotes nothing from the file.
    """
    with path.open("rb") as file:
        content = file.read(LARGEST_BYTES + 1)
    if len(content) > LARGEST_BYTES:
        raise _unusable(str(path), tr("it is larger than {size}", size=bytes_text(LARGEST_BYTES)))
    try:
        document = yaml.safe_load(_fill_placeholders(content))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        raise _unusable(str(path), _without_quotes(error), mark.line + 1 if mark else None) from None
    except (yaml.YAMLError, ValueError, RecursionError, UnicodeError):
        raise _unusable(str(path), tr("it is not YAML")) from None
    if not isinstance(document, Mapping):
        raise _unusable(str(path), tr("Patroni says: “invalid config file”, for it has no settings"))
    return document


def _fill_placeholders(template: bytes) -> bytes:
    """Make Debian's template (``/etc/patroni/config.yml.in``) valid YAML by replacing ``@HOSTNAME@`` and the like."""
    return re.sub(rb"@([A-Z_]+)@", rb"<\1>", re.sub(rb"^@[A-Z_]+@$", b"", template, flags=re.MULTILINE))


def _without_quotes(error: yaml.MarkedYAMLError) -> str:
    """Return the YAML error's message without its quotations from the file, which may be part of a password."""
    message = " ".join(part for part in (error.context, error.problem) if part)
    return re.sub(r"""(['"]).{2,}\1""", "…", message, flags=re.DOTALL)


class RestApi:
    """A read-only client for one member's REST API.

    It sends only ``GET``, which needs no password. A password in the URL is not sent.

    Args:
        url: The member's URL, such as ``http://db1:8008``. The port defaults to 8008.

    Raises:
        UsageError: The URL is invalid.
    """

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
        """Return the JSON object at an endpoint.

        Args:
            path: The endpoint, such as ``/config``.

        Raises:
            LabError: The request fails, or the response is too long, too slow or not a JSON object with status 200.
        """
        import httpx

        deadline = time.monotonic() + RESPONSE_TIMEOUT_SECONDS
        body = b""
        try:
            # No proxy, no .netrc, no redirection: the request goes to that address alone.
            with (
                httpx.Client(timeout=RESPONSE_TIMEOUT_SECONDS, trust_env=False, follow_redirects=False) as client,
                client.stream("GET", self.address + path, headers={"Accept-Encoding": "identity"}) as response,
            ):
                for chunk in response.iter_raw():
                    body += chunk
                    if len(body) > LARGEST_BYTES or time.monotonic() > deadline:
                        raise _no_answer(self.address, tr("too long"))
                status = response.status_code
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            raise _no_answer(self.address, str(error) or type(error).__name__) from None
        try:
            document = json.loads(body)
        except (ValueError, RecursionError):
            document = None
        if status != 200 or not isinstance(document, dict):
            raise _no_answer(self.address, f"GET {path}: HTTP {status}")
        return document


def _unusable(source: str, reason: str, line: int | None = None) -> UsageError:
    location = f"{source}:{line}" if line else source
    return UsageError(tr("{where}: {why}. Correct it, then try again.", where=location, why=reason))


def _no_answer(address: str, reason: str) -> LabError:
    return LabError(
        tr(
            "Patroni's REST API at {address} gives no usable answer ({why}). Or take a file: patronictl "
            "show-config > now.yml",
            address=address,
            why=reason,
        )
    )
