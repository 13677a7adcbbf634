"""The container image's own command: opens the course, and stops the lab with the container.

    docker run --privileged -v patroni-workshop:/var/lib/patroni-workshop … IMAGE [OPTION OF `workshop start`]…

The notebooks are in ``/notebooks``: a folder of the person's, or a link into the volume. Its owner runs JupyterLab, and
becomes root by ``sudo``.
"""

from __future__ import annotations

import os
import pwd
import shutil
import signal
import subprocess
import sys
import uuid
from collections.abc import Sequence
from pathlib import Path

from labhelpers.cli.main import run_guarded, speak_in_any_locale
from labhelpers.common.child_environment import as_child, python_argv
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import tr
from labhelpers.common.locks import take
from labhelpers.common.paths import STATE

NOTEBOOKS = Path("/notebooks")
HOME = STATE / "home"
"""In the volume too: JupyterLab's settings and the shell's history outlive the container."""
SERVERS = Path("/run/jupyter")
"""Where Jupyter notes its servers; the image sets ``JUPYTER_RUNTIME_DIR``."""
KEEP_IMAGE = Path(__file__).parents[2] / "container" / "keep-image.sh"
USER = "trainee"


def main(options: Sequence[str]) -> int:
    """Run the course until it ends or the container is stopped. Raises :class:`HostError`."""
    require_container()
    lock = take(STATE / ".container", "the course")
    if lock is None:
        raise HostError(tr("another container runs the lab in this volume. Stop that one first"))
    with lock:
        renew_boot_id()
        owner = prepare_folders()
        return run_course(owner, options)


def require_container() -> None:
    """Raises :class:`HostError` if the container may not do what the lab needs, or has no volume."""
    tried = subprocess.run(["unshare", "--mount", "--net", "true"], capture_output=True, check=False, **as_child())
    if tried.returncode:
        raise HostError(tr("this container may not make networks and disks for the nodes. Start it with  --privileged"))
    if Path("/proc/self/uid_map").read_text(encoding="ascii").split() != ["0", "0", str(2**32 - 1)]:
        raise HostError(
            tr("root of this container is an ordinary user outside, who can't run the nodes. Start it as root: sudo …")
        )
    if not STATE.is_mount():
        raise HostError(tr("the lab needs a volume. Add  -v patroni-workshop:{directory}", directory=STATE))


def renew_boot_id() -> None:
    """Give this start of the container a boot id of its own, as systemd-nspawn does: what was noted of processes before
    a restart is then known to be over. The kernel's own stays the same.

    The nodes may have a ``/proc`` only while there is one that nothing covers (``mnt_already_visible`` in
    https://github.com/torvalds/linux/blob/master/fs/namespace.c): a second one.
    """
    own, uncovered = Path("/run/boot-id"), Path("/run/proc")
    own.write_text(f"{uuid.uuid4()}\n", encoding="ascii")
    uncovered.mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "proc", "proc", uncovered], check=True, **as_child())
    subprocess.run(["mount", "--bind", own, "/proc/sys/kernel/random/boot_id"], check=True, **as_child())


def prepare_folders() -> pwd.struct_passwd:
    """Make what is missing for the notebooks' owner, and return that user."""
    if not NOTEBOOKS.exists():
        (STATE / "notebooks").mkdir(exist_ok=True)
        NOTEBOOKS.symlink_to(STATE / "notebooks")
    owner = NOTEBOOKS.stat()
    shutil.rmtree(SERVERS, ignore_errors=True)  # of an earlier start, whose process numbers are others' now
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
    """Open the course, and stop the lab after it. Returns the exit status."""
    course = workshop(owner, "start", "--no-browser", *options)
    signal.signal(signal.SIGTERM, lambda *_: course.terminate())
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # a terminal sends it to JupyterLab, too
    keeping = subprocess.Popen(["nice", "ionice", "-c", "3", KEEP_IMAGE, SERVERS], start_new_session=True, **as_child())
    status = course.wait()
    if keeping.poll() is None:
        os.killpg(keeping.pid, signal.SIGTERM)
    workshop(owner, "stop", stdout=subprocess.DEVNULL).wait()  # which would say how to start the lab, not the container
    return 0 if status == -signal.SIGTERM else status


def workshop(owner: pwd.struct_passwd, *arguments: str, stdout: int | None = None) -> subprocess.Popen[bytes]:
    """``workshop`` with these arguments, as that user."""
    environment = {**os.environ, "HOME": str(HOME), "USER": owner.pw_name, "LOGNAME": owner.pw_name}
    return subprocess.Popen(
        python_argv("labhelpers.cli", *arguments),
        user=owner.pw_uid, group=owner.pw_gid, extra_groups=[], env=environment, cwd=HOME, stdout=stdout,
    )  # fmt: skip


if __name__ == "__main__":
    speak_in_any_locale()
    sys.exit(run_guarded(lambda: main(sys.argv[1:])))
