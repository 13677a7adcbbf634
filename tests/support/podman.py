"""Podman with a network, firewall rules and images of its own, so that this machine's stay as they are.

Its network leads nowhere: what runs in it shows that it needs none. Only a build reaches the package archives. The
layers of the last build stay in ``WHERE``, because they take minutes.
"""

from __future__ import annotations

import os
import resource
import shlex
import subprocess
import tempfile
import time
from pathlib import Path
from types import TracebackType

from tests.support.fresh_machine import WHERE, own_mirror

BASE = "localhost/debian:trixie-slim"
"""Debian's bare system, as the image of that name has it: no registry is needed."""

ROOM = "mount -t cgroup2 none /sys/fs/cgroup && ip link set lo up && echo ready && exec sleep infinity"
"""Keeps the namespaces. crun refuses cgroup v1 beside v2, which a machine may have."""

ENGINE = (
    "podman",
    f"--root={WHERE}/podman",
    f"--runroot={WHERE}/podman-run",
    f"--tmpdir={WHERE}/podman-run/tmp",
    "--cgroup-manager=cgroupfs",
)
CERTIFICATES = Path(os.environ.get("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt"))
DOCUMENTATION = ("doc", "info", "lintian", "locale", "man")


class Podman:
    """Within the ``with``, containers can run; those that are left are removed at its end."""

    def __enter__(self) -> Podman:
        command = ["unshare", "--mount", "--net", "sh", "-c", ROOM]
        self._room = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True)
        assert self._room.stdout is not None
        assert self._room.stdout.readline() == "ready\n"
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self("rm", "--all", "--force", "--time=0")
        self("volume", "prune", "--force")
        self._room.kill()
        self._room.wait()

    def __call__(self, *arguments: str, timeout: float = 600) -> str:
        """Return the output of ``podman``, which must succeed."""
        return self.inside(*ENGINE, *arguments, timeout=timeout)

    def run(self, *arguments: str) -> str:
        """``podman run``, with limits that are not above this process's own."""
        limits = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
        most = {name: resource.getrlimit(limit)[1] for name, limit in limits.items()}
        # Podman lowers its own limit to this one, and may not raise it again.
        most["nproc"] = min(most["nproc"], int(Path("/proc/sys/kernel/pid_max").read_text(encoding="ascii")))
        return self("run", "--pids-limit=-1", *(f"--ulimit={name}={n}:{n}" for name, n in most.items()), *arguments)

    def log(self, container: str) -> str:
        """Return the container's output, both streams in order."""
        return self.inside("sh", "-c", f"{shlex.join(ENGINE)} logs {container} 2>&1")

    def inside(self, *command: str, timeout: float = 600, with_network: bool = False) -> str:
        """Return a command's output in Podman's namespaces, or in this machine's network if ``with_network``."""
        enter = ["nsenter", "--mount", *([] if with_network else ["--net"]), f"--target={self._room.pid}"]
        process = subprocess.run(
            [*enter, "--", *command],
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
            stdin=subprocess.DEVNULL,
        )
        assert process.returncode == 0, f"{shlex.join(command)}\n{process.stdout[-3000:]}\n{process.stderr[-3000:]}"
        return process.stdout

    def build(self, tag: str, context: Path) -> float:
        """Build the image of ``Containerfile`` with this machine's package index, and return the seconds taken."""
        if not self("images", "--quiet", BASE):
            self._import_base()
        started_at = time.monotonic()
        with tempfile.TemporaryDirectory() as directory:
            settings = Path(directory) / "pip.conf"
            settings.write_text("[global]\ncert = /run/secrets/certificates\n", encoding="ascii")
            # Without the right to raise limits, only this isolation works.
            self.inside(
                *ENGINE, "build", "--isolation=chroot", "--network=host", "--layers", f"--build-arg=BASE={BASE}",
                f"--secret=id=pip.conf,src={settings}", f"--secret=id=certificates,src={CERTIFICATES}",
                f"--tag={tag}", f"--file={context}/Containerfile", str(context), timeout=3600, with_network=True,
            )  # fmt: skip
        self("image", "prune", "--force")
        return time.monotonic() - started_at

    def _import_base(self) -> None:
        sources = [f"deb {mirror} trixie main"] if (mirror := own_mirror()) else []
        slim = [f"--dpkgopt=path-exclude=/usr/share/{name}/*" for name in DOCUMENTATION]
        with tempfile.NamedTemporaryFile(dir=WHERE, suffix=".tar") as archive:
            bare = ["mmdebstrap", "--variant=minbase", *slim, "trixie", archive.name, *sources]
            self.inside(*bare, timeout=900, with_network=True)
            self("import", archive.name, BASE)
