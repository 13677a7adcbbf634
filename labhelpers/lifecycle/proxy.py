"""Finds this machine's HTTP proxy, in the environment and in apt's configuration.

**Invariant.** A proxy's address may contain a password, so it is passed on only in an environment or through a pipe,
and never written to a command line, a log or a node's disk. A program that can't parse an address quotes it in its
error, so such an address is refused first. This module needs only Python's standard library.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.host import root_argv

WITH_VARIABLES = Path(__file__).parents[1] / "lab" / "playbook" / "files" / "with-variables.sh"
VARIABLES = ("http_proxy", "https_proxy", "no_proxy")
APT_SETTING = re.compile(r'^(Acquire::https?::Proxy(?:::\S+)?) "(.*)";$', re.IGNORECASE | re.MULTILINE)


class ProxyAddressError(HostError):
    """A proxy's address can't be parsed. The message names the setting, and nothing of its value."""

    def __init__(self, setting: str) -> None:
        message = tr(
            "the proxy's address in {setting} can't be parsed: write http://USER:PASSWORD@HOST:PORT, with "
            "percent-encoding for special characters in the user and the password (# = %23, / = %2F, ? = %3F).",
            setting=setting,
        )
        super().__init__(message)


def is_valid_address(address: str) -> bool:
    """Return whether an address has a host, a valid port if any, and no character that would end its password early."""
    address = address.strip()
    if re.search(r"[]#/?[\\\s].*@", re.sub(r"^\w+://", "", address), re.DOTALL):
        return False
    try:
        parts = urlsplit(address if "://" in address else f"//{address}")
        return bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def check_addresses(addresses: Mapping[str, str]) -> None:
    """Raise ``ProxyAddressError`` for the first of these settings that is neither empty nor a valid address."""
    for setting, address in addresses.items():
        if address and not is_valid_address(address):
            raise ProxyAddressError(setting)


def check_environment() -> None:
    """Raise ``ProxyAddressError`` if a variable has a proxy's address that can't be parsed."""
    check_addresses({name: url for name, url in os.environ.items() if re.fullmatch("(?i)(https?|all)_proxy", name)})


def proxy_variables() -> dict[str, str]:
    """Return the proxy's environment variables under their lower-case names, which are the only ones that apt reads."""
    values = {name: os.environ.get(name) or os.environ.get(name.upper()) for name in VARIABLES}
    return {name: value for name, value in values.items() if value}


def inherit_from_sudo() -> None:
    """Restore the proxy's variables that ``sudo workshop`` has removed, from the environment of sudo itself."""
    if "SUDO_USER" not in os.environ:
        return
    with suppress(OSError):  # only root may read that of sudo
        for entry in Path(f"/proc/{os.getppid()}/environ").read_bytes().split(b"\0"):
            name, _, value = os.fsdecode(entry).partition("=")
            if name.lower() in VARIABLES:
                os.environ.setdefault(name, value)


def encoded(variables: Mapping[str, str]) -> bytes:
    """Return variables as ``with-variables.sh`` reads them from its standard input."""
    return b"".join(os.fsencode(f"{name}={value}\0") for name, value in variables.items()) + b"\0"


def apt_proxies(*, as_root: bool) -> dict[str, str]:
    """Return the proxies that this machine's apt uses, by the lower-case name of the setting.

    Args:
        as_root: Also read the files that only root may read, as a file with a password should be.

    Raises:
        ProxyAddressError: An address can't be parsed.
    """
    check_environment()
    variables = proxy_variables().items()
    proxies = {f"acquire::{name.removesuffix('_proxy')}::proxy": url for name, url in variables if name != "no_proxy"}
    if shutil.which("apt-config"):
        argv = ["apt-config", "dump", "--no-empty"]
        result = subprocess.run(root_argv(argv) if as_root else argv, capture_output=True, text=True, **as_child())
        settings = dict(APT_SETTING.findall(result.stdout))
        check_addresses(settings)
        proxies |= {name.lower(): url for name, url in settings.items()}
    return proxies


def apt_settings(proxies: Mapping[str, str]) -> str:
    """Return the result of ``apt_proxies`` in the syntax of apt.conf."""
    return "".join(f'{name} "{url.replace(chr(34), "%22")}";\n' for name, url in proxies.items())


def unreachable_proxy(proxies: Mapping[str, str], apt_errors: str) -> str | None:
    """Return the host name of the proxy to which apt could not connect, if that is what its errors say."""
    for url in proxies.values():
        host = urlsplit(url).hostname
        if host and re.search(rf"(connect to|connection to|resolv\w+) '?\[?{re.escape(host)}\b", apt_errors):
            return host
    return None
