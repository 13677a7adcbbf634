"""The way in from a laptop: ``ssh USER@MACHINE -L 8888:localhost:8888``, tried with a real sshd on a high port."""

from __future__ import annotations

import os
import pwd
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from labhelpers.cli.start import SERVER
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import OWN
from labhelpers.lifecycle.up import ensure_up
from tests.support.sshd import free_port, running, running_sshd
from tests.support.this_machine import WORKSHOP, leaving_nothing, output_of

LAB = "test-tunnel"
TOKEN = "only-for-this-test"


def answers(port: int, token: str) -> int | None:
    try:
        return httpx2.get(f"http://127.0.0.1:{port}/api/contents?token={token}", timeout=2, trust_env=False).status_code
    except httpx2.HTTPError:
        return None


def tunnel_logs(directory: Path) -> str:
    """Return the logs of both ends of the tunnel."""
    return "\n".join(f"{log.name}: {log.read_text()[-2000:]}" for log in sorted(directory.glob("*.log")))


@pytest.fixture(scope="module")
def jupyterlab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """JupyterLab as ``workshop start`` opens it, on a port of its own, and away from the clone's notebooks."""
    port = free_port()
    start = [*WORKSHOP, "start", "--lab", LAB, "--no-browser", "--port", str(port)]
    with leaving_nothing(LAB), pytest.MonkeyPatch.context() as patch:
        patch.setenv(OWN, str(tmp_path_factory.mktemp("notebooks")))  # also for the tests' further starts
        ensure_up(LAB)
        with running(start, JUPYTER_TOKEN=TOKEN):
            wait_until(lambda: answers(port, TOKEN) == 200, goal="JupyterLab to answer", timeout=60)
            yield port


@pytest.fixture
def sshd(tmp_path: Path) -> Iterator[tuple[int, Path]]:
    with running_sshd(tmp_path) as port_and_key:
        yield port_and_key


def test_jupyterlab_answers_through_the_tunnel(jupyterlab: int, sshd: tuple[int, Path], tmp_path: Path) -> None:
    port, key = sshd
    local_port = free_port()
    tunnel = [
        "ssh", "-N", "-p", str(port), "-i", str(key), "-o", f"UserKnownHostsFile={tmp_path}/known", "-o",
        "StrictHostKeyChecking=accept-new", "-o", "ExitOnForwardFailure=yes",
        "-L", f"{local_port}:localhost:{jupyterlab}", f"{pwd.getpwuid(os.getuid()).pw_name}@127.0.0.1",
    ]  # fmt: skip
    with running(tunnel, log=tmp_path / "ssh.log") as ssh:
        wait_until(
            lambda: ssh.poll() is not None or answers(local_port, TOKEN) == 200,
            goal="JupyterLab through the tunnel",
            timeout=30,
            last_state=lambda: tunnel_logs(tmp_path),
        )
        assert ssh.poll() is None, tunnel_logs(tmp_path)
        wait_until(lambda: answers(local_port, "not-the-token") == 403, goal="a refusal", timeout=30)


def test_jupyterlab_listens_on_the_loopback_alone_and_wants_its_token(jupyterlab: int) -> None:
    addresses = [line.split()[3] for line in output_of("ss", "-Hltn").splitlines() if f":{jupyterlab} " in line]
    assert addresses
    assert {address.rpartition(":")[0] for address in addresses} <= {"127.0.0.1", "[::1]"}
    wait_until(lambda: answers(jupyterlab, "") == 403, goal="a refusal", timeout=30)


def test_concurrent_starts_run_only_one_server(jupyterlab: int, tmp_path: Path) -> None:
    """Jupyter's own directory hides the fixture's server."""
    start = [*WORKSHOP, "start", "--lab", LAB, "--no-browser", "--port", str(free_port())]
    pid_file = LabPaths(LAB).jupyter / SERVER
    fixture_pid = pid_file.read_bytes()
    environment = {"JUPYTER_RUNTIME_DIR": str(tmp_path)}
    try:
        with (
            running(start, tmp_path / "a.log", **environment) as a,
            running(start, tmp_path / "b.log", **environment) as b,
        ):
            wait_until(lambda: 0 in (a.poll(), b.poll()), goal="the end of one start", timeout=60)
            assert len(list(tmp_path.glob("jpserver-*.json"))) == 1
            assert tunnel_logs(tmp_path).count("JupyterLab is already running") == 1
    finally:
        pid_file.write_bytes(fixture_pid)


def test_second_start_prints_the_address_of_the_running_server(jupyterlab: int) -> None:
    result = subprocess.run(
        [*WORKSHOP, "start", "--lab", LAB, "--no-browser"], capture_output=True, text=True, timeout=60, check=True
    )
    assert f"http://localhost:{jupyterlab}/workshop?token={TOKEN}" in result.stderr
