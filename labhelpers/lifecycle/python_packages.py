"""Installs Python packages from the locally configured package index, ignoring all other pip settings.

``python -m labhelpers.lifecycle.python_packages ARGUMENT…`` installs into that Python's environment. It
uses uv if uv is installed, which takes a fifth of the time. If uv fails, pip tries: it supports more ways to reach an
index, and ``apt.failure_cause`` understands its error messages.

The index, the certificates and the proxy are taken from pip's files and from the environment. Nothing else is:
``user``, ``target`` and ``prefix`` would install beside the environment, and a ``constraint`` may contradict the pinned
versions. This module needs only Python's standard library.
"""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from http.client import HTTPException
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

from labhelpers.lifecycle.proxy import ProxyAddressError, apt_proxies, check_addresses, proxy_variables

PIP = (sys.executable, "-P", "-m", "pip")
"""``-P``: nothing is imported from the current directory."""
UV = Path(sys.prefix, "bin", "uv")

PYPI = "https://pypi.org/simple/pip/"
PROXY_TIMEOUT_SECONDS = 5

INHERITED = frozenset({
    "index-url", "extra-index-url", "no-index", "find-links", "trusted-host", "cert", "client-cert", "proxy",
    "keyring-provider", "timeout", "default-timeout", "retries", "cache-dir",
})  # fmt: skip
"""The pip settings that are passed on (https://pip.pypa.io/en/stable/cli/pip_install/)."""

SECTIONS = ("global", "install", ":env:")
"""The sections in which pip finds a setting of ``install``; a later one overrides an earlier one."""

LIST_ALL_FILES = {"PIP_USER": "0", "PIP_GLOBAL": "0", "PIP_SITE": "0"}
"""``pip config list`` takes ``user = true`` for its own option, and would then list only the user's file."""

PIP_OVERRIDES = {
    "PIP_CONFIG_FILE": os.devnull, "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_NO_INPUT": "1", "PIP_USE_PEP517": "1",
}  # fmt: skip
"""Variables that are always set for pip. With that configuration file, pip reads no other. Without PEP 517, an older
pip needs the package ``wheel`` to build, or else runs ``setup.py install``."""

TO_UV = {
    "PIP_INDEX_URL": "UV_DEFAULT_INDEX", "PIP_EXTRA_INDEX_URL": "UV_INDEX", "PIP_FIND_LINKS": "UV_FIND_LINKS",
    "PIP_TRUSTED_HOST": "UV_INSECURE_HOST", "PIP_CERT": "SSL_CERT_FILE", "PIP_CLIENT_CERT": "SSL_CLIENT_CERT",
    "PIP_PROXY": "HTTPS_PROXY", "PIP_DEFAULT_TIMEOUT": "UV_HTTP_TIMEOUT", "PIP_TIMEOUT": "UV_HTTP_TIMEOUT",
    "PIP_RETRIES": "UV_HTTP_RETRIES",
}  # fmt: skip
"""The same settings for uv, which reads none of pip's (https://docs.astral.sh/uv/reference/environment/)."""

UV_OVERRIDES = {"UV_NO_CONFIG": "1", "UV_SYSTEM_CERTS": "1", "UV_INDEX_STRATEGY": "unsafe-best-match"}
"""Makes uv behave like pip: use the system's certificates, and take a package from any index. The lock file's
hashes identify the package."""


def inherited_settings(listing: str) -> dict[str, str]:
    r"""Select the pip settings that are passed on.

    >>> inherited_settings("global.index-url='https://pypi.example/simple'\nglobal.user='true'")
    {'PIP_INDEX_URL': 'https://pypi.example/simple'}

    Args:
        listing: The output of ``pip config list``.

    Returns:
        The settings in ``INHERITED``, as environment variables for pip.
    """
    entries = re.findall(r"^(global|install|:env:)\.([\w-]+)=(.+)$", listing, re.M)
    return {
        f"PIP_{name.upper().replace('-', '_')}": " ".join(str(ast.literal_eval(value)).split())
        for _, name, value in sorted(entries, key=lambda entry: SECTIONS.index(entry[0]))
        if name in INHERITED
    }


def settings_for_uv(settings: Mapping[str, str]) -> dict[str, str]:
    """Translate pip's settings for uv.

    >>> settings_for_uv({"PIP_FIND_LINKS": "/srv/wheels /srv/more"})["UV_FIND_LINKS"]
    '/srv/wheels,/srv/more'

    Returns:
        The corresponding variables for uv, with ``UV_OVERRIDES``.
    """
    variables = {TO_UV[name]: value for name, value in settings.items() if name in TO_UV}
    if "UV_FIND_LINKS" in variables:
        variables["UV_FIND_LINKS"] = variables["UV_FIND_LINKS"].replace(" ", ",")
    if "PIP_CACHE_DIR" in settings:
        variables["UV_CACHE_DIR"] = str(Path(settings["PIP_CACHE_DIR"], "uv"))
    return {**variables, **UV_OVERRIDES}


def other_variables() -> dict[str, str]:
    """Return this process's environment without the variables for Python, pip and uv."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("PIP_", "PYTHON", "UV_"))}


def network_settings() -> dict[str, str]:
    """Return the user's index, certificate and proxy settings, as environment variables for pip."""
    pip_variables = {name: value for name, value in os.environ.items() if name.startswith("PIP_")}
    environment = {**other_variables(), **pip_variables, **LIST_ALL_FILES}
    result = subprocess.run([*PIP, "config", "list"], env=environment, capture_output=True, text=True, check=True)
    return inherited_settings(result.stdout)


def apt_proxy_for_pypi(settings: Mapping[str, str]) -> dict[str, str]:
    """Return apt's proxy as a setting of pip, if the user has set no other and it reaches PyPI.

    Debian's installer writes the proxy only into apt's configuration. It may also be a cache that serves only apt.
    """
    if "https_proxy" in proxy_variables() or settings.keys() & {"PIP_PROXY", "PIP_INDEX_URL", "PIP_NO_INDEX"}:
        return {}
    proxies = apt_proxies(as_root=False)
    url = proxies.get("acquire::https::proxy") or proxies.get("acquire::http::proxy", "")
    if not url.startswith("http"):
        return {}
    try:
        with build_opener(ProxyHandler({"https": url})).open(Request(PYPI, method="HEAD"), None, PROXY_TIMEOUT_SECONDS):
            return {"PIP_PROXY": url}
    except (OSError, HTTPException):
        return {}


def uv_installs(arguments: Sequence[str], settings: Mapping[str, str]) -> bool:
    """Install packages with uv.

    Args:
        arguments: The arguments of ``pip install``.

    Returns:
        True if uv succeeded.
    """
    without_index = settings.get("PIP_NO_INDEX", "").lower() in ("1", "true", "yes", "on")
    options = ["--no-index"] if without_index and "--no-index" not in arguments else []
    argv = [str(UV), "pip", "install", "--python", sys.prefix, *options, *arguments]
    return subprocess.run(argv, env={**other_variables(), **settings_for_uv(settings)}, check=False).returncode == 0


if __name__ == "__main__":
    arguments = sys.argv[1:]
    settings = network_settings()
    try:
        check_addresses({"pip config": settings.get("PIP_PROXY", "")})
    except ProxyAddressError as error:
        sys.exit(str(error))
    if "--no-index" not in arguments:
        settings |= apt_proxy_for_pypi(settings)
    if not (UV.exists() and uv_installs(arguments, settings)):
        os.execve(sys.executable, [*PIP, "install", *arguments], {**other_variables(), **settings, **PIP_OVERRIDES})
