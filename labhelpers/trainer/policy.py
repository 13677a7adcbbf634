"""Keeps a notebook's outputs from running or fetching anything in the book, the slides and a saved page.

**Invariant.** Anybody may have written an output, and browsers parse HTML differently from Python. So no page relies on
tags that were removed: its Content Security Policy admits only its own scripts, and its outputs pass through
``without_navigation`` for what a policy cannot stop.
"""

from __future__ import annotations

import hashlib
import re
from base64 import b64encode

POLICY = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'none'; base-uri 'none'"
"""The policy of a page without scripts. Styles and pictures must be in the page itself."""


def digest(text: str) -> str:
    """Return the SHA-256 of a text in Base64, as a policy names a script."""
    return b64encode(hashlib.sha256(text.encode()).digest()).decode()


def without_navigation(html: str) -> str:
    """Turn the tags that redirect, prefetch a host name or open a frame into text. Nothing may parse the result again.

    >>> without_navigation('<svg><style><META http-equiv="refresh">')
    '<svg><style>&lt;META http-equiv="refresh">'
    """
    return re.sub(r"(?i)<(?=meta|link|iframe)", "&lt;", html)
