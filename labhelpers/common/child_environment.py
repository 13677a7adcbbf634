"""Decides which of a person's settings child processes and connections inherit.

Only listed variables pass, because nobody can name all those that change what a program does (``PYTHONPATH``,
``BASH_ENV``, ``ANSIBLE_*``, ``PGSERVICE``, …), and root does not go through ``sudo``, which has such a list. A
trainee's kernels and terminals keep everything except what would change the lab's own tools.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from fabric import Config

SPOKEN = {"LC_ALL": "C.UTF-8"}
"""The locale of ``sudo`` and of what runs as root, because their messages are parsed."""

PASSES = frozenset({
    "PATH", "HOME", "USER", "LOGNAME", "TERM", "TZ",
    "http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy",
    "HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "ALL_PROXY", "NO_PROXY",
})  # fmt: skip
"""What every process may know: where programs are, who runs it, and the site's proxies and certificates (the image is
downloaded)."""

OURS = "WORKSHOP_"
"""The prefix of the workshop's own variables."""

NOT_FOR_A_KERNEL = ("PG", "ANSIBLE_", "FABRIC_", "INVOKE_", "PYTHON")
"""Prefixes of the variables that the course's kernels and terminals do not inherit
(https://www.postgresql.org/docs/17/libpq-envars.html, https://docs.python.org/3/using/cmdline.html)."""

OF_A_SHELL = frozenset({"BASH_ENV", "ENV", "CDPATH", "POSIXLY_CORRECT"})
"""Variables that run code before a cell's script or change what it means
(https://www.gnu.org/software/bash/manual/html_node/Bash-Variables.html). A terminal reads ``~/.bashrc`` anyway."""

OF_PYTHON_THAT_PASS = frozenset({"PYTHONUNBUFFERED", "PYTHONDONTWRITEBYTECODE", "PYTHONUTF8", "PYTHONIOENCODING"})

NOWHERE = "/nonexistent"
"""A path that Debian keeps free
(https://www.debian.org/doc/debian-policy/ch-opersys.html#non-existent-home-directories)."""

LIBPQ = {
    "sslmode": "prefer", "gssencmode": "disable", "sslrootcert": NOWHERE, "sslcert": NOWHERE, "sslkey": NOWHERE,
    "passfile": NOWHERE,
}  # fmt: skip
"""Keeps libpq from reading ``~/.postgresql`` and ``~/.pgpass``, which are not for the lab's servers."""

PACKAGE_PARENT = Path(__file__).resolve().parents[2]


def for_child(given: Mapping[str, str] | None = None) -> dict[str, str]:
    """The environment of a process that the lab starts for itself, as root or not."""
    environ = os.environ if given is None else given
    passed = {name: value for name, value in environ.items() if name in PASSES or name.startswith(OURS)}
    return {**passed, **SPOKEN}


def as_child(environment: Mapping[str, str] | None = None) -> dict[str, Any]:
    """Arguments with which ``subprocess`` starts a process of the lab. Neither the person's umask matters nor the
    current directory, which may be gone or closed to root."""
    return {"env": dict(environment or for_child()), "cwd": "/", "umask": 0o022}


def for_python() -> dict[str, str]:
    """The environment of a process that :func:`python_argv` starts: it has only our values of Python's own
    variables."""
    return {**for_child(), **PYTHON}


PYTHON = {"PYTHONPATH": str(PACKAGE_PARENT), "PYTHONUTF8": "1"}


def python_argv(module: str, *arguments: str) -> list[str]:
    """The command that runs a module of this package: nothing is imported from the current directory (``-P``) or from
    the user's own packages (``-s``)."""
    return [sys.executable, "-P", "-s", "-m", module, *arguments]


def for_kernel(near: Sequence[str] = ()) -> dict[str, str]:
    """The environment of a trainee's kernel or terminal: the present one without what would change the lab's tools.

    ``near``: hosts that ``curl`` and similar tools reach directly, without the site's proxy.
    """
    kept = {
        name: value
        for name, value in os.environ.items()
        if name in OF_PYTHON_THAT_PASS or not (name.startswith(NOT_FOR_A_KERNEL) or name in OF_A_SHELL)
    }
    theirs = kept.get("no_proxy") or kept.get("NO_PROXY") or ""
    direct = ",".join(dict.fromkeys([*filter(None, theirs.split(",")), *near]))
    return {**kept, "no_proxy": direct, "NO_PROXY": direct} if near else kept


def forget_libpq() -> None:
    """Remove libpq's variables from this process. libpq reads them at each connection, and no parameter overrides
    ``PGSERVICE``."""
    for name in [name for name in os.environ if name.startswith("PG")]:
        os.environ.pop(name, None)


def fabric_config(**runners: Any) -> Config:
    """Fabric's built-in settings only: no ``ssh_config`` (whose ``Match exec`` runs commands), no ``fabric.yml`` or
    ``invoke.yml`` of the person or of the machine."""
    from fabric import Config
    from paramiko import SSHConfig

    config = Config(ssh_config=SSHConfig(), system_prefix=f"{NOWHERE}/", user_prefix=f"{NOWHERE}/")
    for name, runner in runners.items():
        config.runners[name] = runner
    return config
