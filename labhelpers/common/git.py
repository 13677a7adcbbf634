"""Runs git in a clone."""

from __future__ import annotations

import subprocess
from pathlib import Path

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.installation import CLONE


def git(directory: Path, *arguments: str) -> bytes:
    """Return the output of a git command. The course's clone may be another user's, as under ``sudo``.

    Raises:
        HostError: Git is missing, or fails.
    """
    argv = ["git", "-c", f"safe.directory={CLONE or ''}", "-C", str(directory.absolute()), *arguments]
    try:
        return subprocess.run(argv, capture_output=True, check=True, **as_child()).stdout
    except FileNotFoundError:
        raise HostError(tr("There is no git on this machine: sudo apt install git")) from None
    except subprocess.CalledProcessError as error:
        reason = (error.stderr.decode(errors="replace").strip().splitlines() or [error.returncode])[-1]
        message = tr("git fails in {clone} ({why}). The course must be a git clone.", clone=directory, why=reason)
        raise HostError(message) from None
