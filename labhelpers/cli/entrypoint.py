"""The container image's entry point: starts the course, and stops the lab when the container stops.

Usage::

    docker run --privileged -v patroni-workshop:/var/lib/patroni-workshop … IMAGE [OPTION OF `workshop start`]…

The notebooks are in ``/notebooks``: a folder of the user's, or a link into the volume. The folder's owner runs
JupyterLab, and becomes root by ``sudo``.
"""

from __future__ import annotations

import os
import pwd
import secrets
import shutil
import signal
import subprocess
import sys
import threading
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labhelpers.cli.main import configure_output_encoding, run_guarded
from labhelpers.common.environment import as_child, python_argv
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import take
from labhelpers.common.paths import STATE
from labhelpers.common.state_files import write_text

NOTEBOOKS = Path("/notebooks")
HOME = STATE / "home"
"""The home directory, in the volume so that JupyterLab's settings and the shell's history outlive the container."""
SERVERS = Path("/run/jupyter")
"""The directory in which Jupyter registers its servers; the image sets ``JUPYTER_RUNTIME_DIR``."""
TOKEN = HOME / ".workshop-token"
CGROUPS = Path("/sys/fs/cgroup")
KEEP_IMAGE = Path(__file__).parents[2] / "container" / "keep-image.sh"
USER = "trainee"
KILL_SECONDS = 20
"""Seconds that JupyterLab gets to end after SIGTERM. The rest of the container's 60 are for stopping the lab."""


def main(options: Sequence[str]) -> int:
    """Run the course until it ends or the container is stopped.

    Args:
        options: Options to pass to ``workshop start``.

    Raises:
        HostError: The container can't run a lab, or another container uses the same volume.
    """
    require_container()
    lock = take(STATE / ".container", "the course")
    if lock is None:
        raise HostError(tr("another container runs the lab in this volume. Stop that one first"))
    with lock:
        renew_boot_id()
        ensure_cgroup_v2()
        owner = prepare_folders()
        keep_login()
        return run_course(owner, options)


def require_container() -> None:
    """Check that this container can run a lab.

    Raises:
        HostError: The container is not privileged, is rootless, or has no volume.
    """
    probe = subprocess.run(["unshare", "--mount", "--net", "true"], capture_output=True, check=False, **as_child())
    if probe.returncode:
        raise HostError(
            tr("this container is not allowed to create networks and disks for the nodes. Start it with  --privileged")
        )
    if Path("/proc/self/uid_map").read_text(encoding="ascii").split() != ["0", "0", str(2**32 - 1)]:
        raise HostError(tr("this container is rootless, so it can't run the nodes. Start it as root: sudo …"))
    if not STATE.is_mount():
        raise HostError(tr("the lab needs a volume. Add  -v patroni-workshop:{directory}", directory=STATE))


def renew_boot_id() -> None:
    """Give this start of the container its own boot id, as systemd-nspawn does.

    The kernel's boot id survives a restart of the container. With a new one, processes that were recorded before the
    restart are known to have ended.

    The nodes may mount ``/proc`` only while there is a ``/proc`` that no other mount covers (``mnt_already_visible`` in
    https://github.com/torvalds/linux/blob/master/fs/namespace.c), so a second one is mounted.
    """
    boot_id_file, second_proc = Path("/run/boot-id"), Path("/run/proc")
    boot_id_file.write_text(f"{uuid.uuid4()}\n", encoding="ascii")
    second_proc.mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "proc", "proc", second_proc], check=True, **as_child())
    subprocess.run(["mount", "--bind", boot_id_file, "/proc/sys/kernel/random/boot_id"], check=True, **as_child())


def ensure_cgroup_v2() -> None:
    """Mount cgroup v2 over an engine's cgroup v1, because the nodes' systemd exits at once without it.

    Beside v1, it would not be enough: LXC can't use Docker's mounts of v1, and would find no freezer.
    """
    if not (CGROUPS / "cgroup.controllers").exists():
        subprocess.run(["mount", "-t", "cgroup2", "cgroup2", CGROUPS], check=True, **as_child())


def keep_login() -> None:
    """Give JupyterLab the token of the last start, so that its address and an open tab still work.

    ``JUPYTER_TOKEN`` takes precedence. The token also signs the login cookie, so a new token ends all logins.
    """
    owner = NOTEBOOKS.stat()
    token = os.environ.get("JUPYTER_TOKEN")
    if not token:
        token = (TOKEN.read_text(encoding="ascii").strip() if TOKEN.exists() else "") or secrets.token_hex(24)
        write_text(TOKEN, token, mode=0o600, owner=owner)
    os.environ["JUPYTER_TOKEN"] = token
    write_text(SERVERS / "jupyter_cookie_secret", token, mode=0o600, owner=owner)


def prepare_folders() -> pwd.struct_passwd:
    """Create the directories, the sudo rule and, if necessary, the account for the notebooks' owner.

    Returns:
        The account of the user who owns ``/notebooks``.
    """
    if not NOTEBOOKS.exists():
        (STATE / "notebooks").mkdir(exist_ok=True)
        NOTEBOOKS.symlink_to(STATE / "notebooks")
    owner = NOTEBOOKS.stat()
    shutil.rmtree(SERVERS, ignore_errors=True)  # left by an earlier start, whose pids are reused
    for directory in (SERVERS, HOME):
        directory.mkdir(exist_ok=True)
        subprocess.run(["chown", "-R", f"{owner.st_uid}:{owner.st_gid}", directory], check=True, **as_child())
    Path("/etc/sudoers.d/workshop").write_text(f"#{owner.st_uid} ALL=(ALL) NOPASSWD: ALL\n", encoding="ascii")
    try:
        return pwd.getpwuid(owner.st_uid)
    except KeyError:
        identity = [f"--uid={owner.st_uid}", f"--home-dir={HOME}", "--shell=/bin/bash"]
        subprocess.run(["useradd", *identity, USER], check=True, **as_child())
        return pwd.getpwuid(owner.st_uid)


def run_course(owner: pwd.struct_passwd, options: Sequence[str]) -> int:
    """Run ``workshop start`` until it ends, then stop the lab.

    Args:
        options: Options to pass to ``workshop start``.

    Returns:
        The exit status of ``workshop start``; 0 if stopping the container ended it.
    """
    course = workshop(owner, "start", "--no-browser", *options)
    stopping = threading.Event()

    def end_course(*_: object) -> None:
        stopping.set()
        course.terminate()
        signal.alarm(KILL_SECONDS)

    signal.signal(signal.SIGALRM, lambda *_: course.kill())
    signal.signal(signal.SIGTERM, end_course)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # a terminal sends it to JupyterLab, too
    argv = ["nice", "ionice", "-c", "3", str(KEEP_IMAGE), str(SERVERS)]
    keep_image = subprocess.Popen(argv, start_new_session=True, **as_child())
    status = course.wait()
    if keep_image.poll() is None:
        os.killpg(keep_image.pid, signal.SIGTERM)
    workshop(owner, "stop", stdout=subprocess.DEVNULL).wait()  # its hint would restart the lab, not the container
    return 0 if status == -signal.SIGTERM or (status == -signal.SIGKILL and stopping.is_set()) else status


def workshop(owner: pwd.struct_passwd, *arguments: str, stdout: int | None = None) -> subprocess.Popen[bytes]:
    """Start a ``workshop`` command as another user.

    Args:
        stdout: The destination of its standard output, as for ``subprocess.Popen``.
    """
    environment = {**os.environ, "HOME": str(HOME), "USER": owner.pw_name, "LOGNAME": owner.pw_name}
    identity: dict[str, Any] = {"user": owner.pw_uid, "group": owner.pw_gid, "extra_groups": []}
    argv = python_argv("labhelpers.cli", *arguments)
    return subprocess.Popen(argv, env=environment, cwd=HOME, stdout=stdout, **identity)


if __name__ == "__main__":
    configure_output_encoding()
    sys.exit(run_guarded(lambda: main(sys.argv[1:])))
