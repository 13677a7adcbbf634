"""Decides which of the user's environment variables and settings child processes and connections inherit.

Only listed variables are inherited, because nobody can name all those that change what a program does (``PYTHONPATH``,
``BASH_ENV``, ``ANSIBLE_*``, ``PGSERVICE``, …), and a user who is already root does not go through ``sudo``, which would
filter them. A trainee's kernels and terminals keep everything except the variables that would affect the lab's own
tools.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import language
from labhelpers.common.installation import CLONE

if TYPE_CHECKING:
    from fabric import Config

C_LOCALE = {"LC_ALL": "C.UTF-8"}
"""The locale of ``sudo`` and of processes that run as root, because their messages are parsed."""

INHERITED_VARIABLES = frozenset({
    "PATH", "HOME", "USER", "LOGNAME", "TERM", "TZ",
    "http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy",
    "HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "ALL_PROXY", "NO_PROXY",
})  # fmt: skip
"""Variables that every child process inherits: the search path, the user and the site's proxies.

The proxies are needed to download the image.
"""

WORKSHOP_PREFIX = "WORKSHOP_"
"""The prefix of the workshop's own variables."""

KERNEL_EXCLUDED_PREFIXES = ("PG", "ANSIBLE_", "FABRIC_", "INVOKE_", "PYTHON")
"""Prefixes of the variables that the course's kernels and terminals do not inherit.

See https://www.postgresql.org/docs/current/libpq-envars.html and https://docs.python.org/3/using/cmdline.html.
"""

SHELL_VARIABLES = frozenset({"BASH_ENV", "ENV", "CDPATH", "POSIXLY_CORRECT"})
"""Variables that run code before a cell's script or change its meaning.

A terminal reads ``~/.bashrc`` anyway. See https://www.gnu.org/software/bash/manual/html_node/Bash-Variables.html.
"""

INHERITED_PYTHON_VARIABLES = frozenset(
    {"PYTHONUNBUFFERED", "PYTHONDONTWRITEBYTECODE", "PYTHONUTF8", "PYTHONIOENCODING"}
)

NOWHERE = "/nonexistent"
"""A path that never exists on Debian.

See https://www.debian.org/doc/debian-policy/ch-opersys.html#non-existent-home-directories.
"""

LIBPQ = {
    "sslmode": "prefer", "gssencmode": "disable", "sslrootcert": NOWHERE, "sslcert": NOWHERE, "sslkey": NOWHERE,
    "passfile": NOWHERE,
}  # fmt: skip
"""Keeps libpq from reading ``~/.postgresql`` and ``~/.pgpass``, which are not for the lab's servers."""


def for_child(source: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the environment for a process that the lab starts for itself, as root or not.

    Args:
        source: The environment to filter; None for this process's.

    Returns:
        The listed variables and the workshop's own, with a fixed locale.
    """
    environ = os.environ if source is None else source
    names = (name for name in environ if name in INHERITED_VARIABLES or name.startswith(WORKSHOP_PREFIX))
    return {name: environ[name] for name in names} | C_LOCALE | _system_path(environ)


def _system_path(environ: Mapping[str, str]) -> dict[str, str]:
    """Return ``PATH`` with the administrator's tools, which it lacks under cron, or in a user's plain papermill."""
    folders = [*environ.get("PATH", os.defpath).split(os.pathsep), "/usr/sbin", "/sbin"]
    return {"PATH": os.pathsep.join(dict.fromkeys(folders))}


def as_child(environment: Mapping[str, str] | None = None) -> dict[str, Any]:
    """Return the keyword arguments with which ``subprocess`` starts a process of the lab.

    The process depends neither on the user's umask nor on the current directory, which may be deleted or inaccessible
    to root.

    Args:
        environment: The process's environment; by default that of ``for_child``.

    Returns:
        The arguments ``env``, ``cwd`` and ``umask``.
    """
    return {"env": dict(environment or for_child()), "cwd": "/", "umask": 0o022}


def for_python() -> dict[str, str]:
    """Return the environment for a command from ``python_argv``, with only our values of Python's own variables."""
    return {**for_child(), **PYTHON}


PYTHON = {"PYTHONUTF8": "1"} | ({"PYTHONPATH": str(CLONE)} if CLONE else {})


def python_argv(module: str, *arguments: str) -> list[str]:
    """Return the command line that runs a module of this package.

    Nothing is imported from the current directory (``-P``) or from the user's own packages (``-s``).
    """
    return [sys.executable, "-P", "-s", "-m", module, *arguments]


def start_detached(module: str, *arguments: str, log: Path | None = None) -> subprocess.Popen[bytes]:
    """Start a module of this package in its own session, so that it survives Ctrl-C and its parent.

    Args:
        log: The file to which its output is appended; None for this process's output.
    """
    if log:
        log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("ab") if log else nullcontext() as output:
        return subprocess.Popen(
            python_argv(module, *arguments),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            **as_child({**for_python(), "WORKSHOP_LANGUAGE": language()}),
        )


def for_kernel(direct_hosts: Sequence[str] = ()) -> dict[str, str]:
    """Return the environment for a trainee's kernel or terminal.

    Args:
        direct_hosts: Hosts that ``curl`` and similar tools must reach without the site's proxy.

    Returns:
        This process's environment, without the variables that would affect the lab's tools.
    """
    excluded = SHELL_VARIABLES | {name for name in os.environ if name.startswith(KERNEL_EXCLUDED_PREFIXES)}
    excluded -= INHERITED_PYTHON_VARIABLES
    inherited = {name: value for name, value in os.environ.items() if name not in excluded} | _system_path(os.environ)
    user_no_proxy = inherited.get("no_proxy") or inherited.get("NO_PROXY") or ""
    no_proxy = ",".join(dict.fromkeys([*filter(None, user_no_proxy.split(",")), *direct_hosts]))
    return {**inherited, "no_proxy": no_proxy, "NO_PROXY": no_proxy} if direct_hosts else inherited


def forget_libpq() -> None:
    """Remove libpq's variables from this process's environment.

    libpq reads them at each connection, and no connection parameter overrides ``PGSERVICE``.
    """
    for name in [name for name in os.environ if name.startswith("PG")]:
        os.environ.pop(name, None)


def fabric_config(**runners: Any) -> Config:
    """Return a Fabric configuration that ignores the user's and the machine's configuration files.

    It reads no ``ssh_config`` (whose ``Match exec`` runs commands), no ``fabric.yml`` and no ``invoke.yml``.

    Args:
        **runners: Runner classes that replace Fabric's own, by their key in ``Config.runners``.
    """
    from fabric import Config
    from paramiko import SSHConfig

    config = Config(ssh_config=SSHConfig(), system_prefix=f"{NOWHERE}/", user_prefix=f"{NOWHERE}/")
    for name, runner in runners.items():
        config.runners[name] = runner
    return config
