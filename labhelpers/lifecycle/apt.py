"""Installs Debian packages on this machine. This module needs only Python's standard library."""

from __future__ import annotations

import logging
import shutil
import subprocess
from collections.abc import Sequence

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.lab.nodes.host import root_argv
from labhelpers.lab.playbook.files import host_packages
from labhelpers.lifecycle.proxy import WITH_VARIABLES, apt_proxies, encoded, proxy_variables
from labhelpers.lifecycle.requirements import missing_requirement

CAUSES = {
    LazyText("the disk is full"): ("No space left on device",),
    LazyText("the proxy does not answer, or refuses the password"): ("Proxy Authentication Required", "ProxyError"),
    LazyText("there is no connection (behind a proxy, check http_proxy and https_proxy)"): (
        "Temporary failure", "Could not resolve", "Name or service not known", "Network is unreachable",
        "NewConnectionError", "ConnectTimeoutError", "No route to host", "Could not connect",
    ),
    LazyText("another package manager is running"): (
        "Could not get lock", "Unable to acquire the dpkg", "locked by another process",
    ),
    LazyText("the hash of a package does not match requirements.lock"): ("HASHES",),
    LazyText("the package mirror does not answer or lacks a package"): (
        "Failed to fetch", "Unable to fetch", "Unable to locate package", "has no installation candidate",
    ),
    LazyText("the Python package index does not answer or lacks a package"): ("No matching distribution",),
}  # fmt: skip
"""Why an installation fails, with the words of apt and pip for it. An earlier cause also produces the later words."""

logger = logging.getLogger(__name__)


def failure_cause(program: str, output: str) -> str:
    """Return why an installer failed, as a translated clause, from the end of its English output."""
    end = "\n".join(output.splitlines()[-60:])
    causes = (str(cause) for cause, messages in CAUSES.items() if any(message in end for message in messages))
    return next(causes, tr("{program} failed", program=program))


def packages_for_lab() -> list[str]:
    """Return the packages that the lab lacks; none on a machine that could not run it anyway."""
    names = host_packages.missing()
    return names if names and not missing_requirement() else []


def installing_text(names: Sequence[str]) -> str:
    """Return the name of the step that installs these packages."""
    return tr("Installing system packages: {names}", names=" ".join(names))


def install(names: Sequence[str]) -> None:
    """Install packages as root, without a question.

    Raises:
        HostError: The system has no apt, a proxy's address can't be parsed, or the installation failed.
    """
    listed = " ".join(names)
    if not shutil.which("apt-get"):
        raise HostError(tr("this system has no apt-get. Install these packages yourself: {names}", names=listed))
    apt_proxies(as_root=False)  # apt would quote an address that it can't parse, with its password
    argv = root_argv([str(WITH_VARIABLES), str(host_packages.INSTALL), *names])
    result = subprocess.run(
        argv, input=encoded(proxy_variables()), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **as_child()
    )
    if result.returncode:
        output = result.stdout.decode(errors="replace")
        logger.info("%s", output)
        message = tr(
            "the system packages could not be installed: {cause}. To see apt's messages: {command}",
            cause=failure_cause("apt-get", output),
            command=f"sudo apt-get install --no-install-recommends {listed}",
        )
        raise HostError(message)
