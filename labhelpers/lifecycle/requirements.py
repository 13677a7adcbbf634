"""Finds out whether this machine can run nodes at all.

Only the operating system, privileges and kernel features count. A full disk, a missing package or a network that is in
use make a build fail instead. This module needs only Python's standard library.
"""

from __future__ import annotations

import platform
import shutil
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import STATE
from labhelpers.common.suggested_commands import container_command
from labhelpers.lab.nodes.host import RootNeedsPasswordError, as_root, require_root_without_terminal
from labhelpers.lab.playbook.files import kernel_features


@dataclass(frozen=True, slots=True)
class MissingRequirement:
    """Why this machine can't run nodes. Its texts are translated when they are read.

    Attributes:
        feature: The kernel feature that is missing or not permitted.
        error: The message of the command that tried the feature.
        system: The name of the operating system, if it is not Debian. With neither, this user can't become root.
    """

    feature: kernel_features.Feature | None = None
    error: str = ""
    system: str | None = None

    @property
    def reason(self) -> str:
        """The cause, as a clause in one line."""
        if self.system:
            return tr("the nodes need Debian or one of its derivatives, and this is {system}", system=self.system)
        if self.feature is None:
            return tr("the nodes need root, or sudo without a password")
        return tr(
            "the nodes need {feature}, which this system does not allow or does not have ({error})",
            feature=self.feature.title,
            error=self.error,
        )

    @property
    def remedy(self) -> str:
        """How to get a lab. Each line ends with a command."""
        if self.system:
            return tr("For a lab, use the container: {command}", command=container_command())
        if self.feature is None:
            return RootNeedsPasswordError().choices
        return tr("Use a Debian virtual machine on which you are root, or try: {command}", command=self.feature.remedy)

    def __str__(self) -> str:
        return tr("This machine can't run the lab: {reason}.\n{remedy}", reason=self.reason, remedy=self.remedy)


def unsupported_system() -> str | None:
    """Return the operating system's name if it lacks the lab's tools, and they can't be installed there."""
    if Path("/etc/debian_version").exists() or all(map(shutil.which, ("lxc-start", "mmdebstrap", "apt-get"))):
        return None
    try:
        return platform.freedesktop_os_release()["NAME"]
    except OSError:
        return platform.system().replace("Darwin", "macOS")


def missing_requirement() -> MissingRequirement | None:
    """Return why this machine can't run nodes, or None if it can. A feature whose tool is missing is not tried."""
    if system := unsupported_system():
        return MissingRequirement(system=system)
    try:
        require_root_without_terminal()
        output = try_kernel()
    except RootNeedsPasswordError:
        return MissingRequirement()
    features = kernel_features.missing(output)
    return next((MissingRequirement(feature, error) for feature, error in features if not feature.incidents), None)


def require_lab_support() -> None:
    """Raise ``HostError``, with the cause and its remedy, if this machine can't run nodes."""
    if missing := missing_requirement():
        raise HostError(str(missing))


def features_lacking_for(incident: str) -> list[str]:
    """Return the titles of the kernel features that an incident needs, and that this machine does not offer."""
    return [feature.title for feature, _ in kernel_features.missing(try_kernel()) if incident in feature.incidents]


def try_kernel() -> str:
    """Return the output of ``try-kernel.sh``, which fails after its first line where namespaces are not permitted."""
    return as_root(["env", f"STATE={STATE}", str(kernel_features.TRY)], check=False).stdout
