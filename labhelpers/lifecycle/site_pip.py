"""Installs packages with this site's package index, and without any other setting of the person or the machine.

``python -m labhelpers.lifecycle.site_pip install ARGUMENT…`` installs into that Python's environment: with uv, if it is
there, in a fifth of the time. Where uv fails, pip tries: it knows more ways to an index, and ``./workshop`` understands
what it says.

The index, the certificates and the proxy are taken from pip's files and from the environment. Nothing else is:
``user``, ``target`` and ``prefix`` would install beside the environment, and a ``constraint`` contradicts the lock.
This module needs only Python's standard library.
"""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

PIP = (sys.executable, "-P", "-m", "pip")
"""``-P``: nothing is imported from the current directory."""
UV = Path(sys.prefix, "bin", "uv")

PASSES = frozenset({
    "index-url", "extra-index-url", "no-index", "find-links", "trusted-host", "cert", "client-cert", "proxy",
    "keyring-provider", "timeout", "default-timeout", "retries", "cache-dir",
})  # fmt: skip
"""The settings that pass (https://pip.pypa.io/en/stable/cli/pip_install/)."""

SECTIONS = ("global", "install", ":env:")
"""Where pip finds a setting of ``install``; the later overrides the earlier."""

OF_ALL_FILES = {"PIP_USER": "0", "PIP_GLOBAL": "0", "PIP_SITE": "0"}
"""``pip config list`` takes ``user = true`` for its own option, and would then list only the user's file."""

OURS = {"PIP_CONFIG_FILE": os.devnull, "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_NO_INPUT": "1"}
"""With that file, pip reads no other."""

TO_UV = {
    "PIP_INDEX_URL": "UV_DEFAULT_INDEX", "PIP_EXTRA_INDEX_URL": "UV_INDEX", "PIP_FIND_LINKS": "UV_FIND_LINKS",
    "PIP_TRUSTED_HOST": "UV_INSECURE_HOST", "PIP_CERT": "SSL_CERT_FILE", "PIP_CLIENT_CERT": "SSL_CLIENT_CERT",
    "PIP_PROXY": "HTTPS_PROXY", "PIP_DEFAULT_TIMEOUT": "UV_HTTP_TIMEOUT", "PIP_TIMEOUT": "UV_HTTP_TIMEOUT",
    "PIP_RETRIES": "UV_HTTP_RETRIES",
}  # fmt: skip
"""The same settings for uv, which reads none of pip's (https://docs.astral.sh/uv/reference/environment/)."""

OURS_FOR_UV = {"UV_NO_CONFIG": "1", "UV_SYSTEM_CERTS": "1", "UV_INDEX_STRATEGY": "unsafe-best-match"}
"""As pip does it: the system's certificates, and any index may have the package. The lock's hashes say which it is."""


def settings_that_pass(listed: str) -> dict[str, str]:
    """The variables for pip, out of what ``pip config list`` says.

    >>> settings_that_pass("global.index-url='https://pypi.example/simple'\\nglobal.user='true'")
    {'PIP_INDEX_URL': 'https://pypi.example/simple'}
    """
    found = re.findall(r"^(global|install|:env:)\.([\w-]+)=(.+)$", listed, re.M)
    return {
        f"PIP_{name.upper().replace('-', '_')}": " ".join(str(ast.literal_eval(value)).split())
        for _, name, value in sorted(found, key=lambda each: SECTIONS.index(each[0]))
        if name in PASSES
    }


def settings_for_uv(settings: Mapping[str, str]) -> dict[str, str]:
    """The variables for uv, out of those for pip.

    >>> settings_for_uv({"PIP_FIND_LINKS": "/srv/wheels /srv/more"})["UV_FIND_LINKS"]
    '/srv/wheels,/srv/more'
    """
    found = {TO_UV[name]: value for name, value in settings.items() if name in TO_UV}
    if "UV_FIND_LINKS" in found:
        found["UV_FIND_LINKS"] = found["UV_FIND_LINKS"].replace(" ", ",")
    if "PIP_CACHE_DIR" in settings:
        found["UV_CACHE_DIR"] = str(Path(settings["PIP_CACHE_DIR"], "uv"))
    return {**found, **OURS_FOR_UV}


def others() -> dict[str, str]:
    """The environment without what anybody has set for Python, pip or uv."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("PIP_", "PYTHON", "UV_"))}


def site_settings() -> dict[str, str]:
    """This site's settings, as variables for pip."""
    theirs = {name: value for name, value in os.environ.items() if name.startswith("PIP_")}
    listed = subprocess.run(
        [*PIP, "config", "list"], env={**others(), **theirs, **OF_ALL_FILES}, capture_output=True, text=True, check=True
    )
    return settings_that_pass(listed.stdout)


def uv_installs(arguments: Sequence[str], settings: Mapping[str, str]) -> bool:
    """Let uv install, with pip's arguments; whether it did."""
    without_index = settings.get("PIP_NO_INDEX", "").lower() in ("1", "true", "yes", "on")
    options = ["--no-index"] if without_index and "--no-index" not in arguments else []
    argv = [str(UV), "pip", "install", "--python", sys.prefix, *options, *arguments]
    return subprocess.run(argv, env={**others(), **settings_for_uv(settings)}, check=False).returncode == 0


if __name__ == "__main__":
    verb, *arguments = sys.argv[1:]
    settings = site_settings()
    if not (verb == "install" and UV.exists() and uv_installs(arguments, settings)):
        os.execve(sys.executable, [*PIP, verb, *arguments], {**others(), **settings, **OURS})
