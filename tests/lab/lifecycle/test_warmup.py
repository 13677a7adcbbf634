"""The warm-up works on a derivative of Debian. One that can't succeed says why, and leaves what was there before."""

from __future__ import annotations

import http.server
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx2
import pytest

from labhelpers.lab.nodes.topology import PLAYBOOK
from labhelpers.lifecycle.packages import _FETCH
from tests.support.fresh_machine import own_mirror

WARMUP = str(PLAYBOOK / "warmup.sh")
PACKAGES_SERVED = 25
"""After so many, the mirror goes down."""


@pytest.fixture
def state(tmp_path: Path) -> Path:
    """A state directory of its own, with an image that somebody built before."""
    (tmp_path / "images" / "0123456789ab" / "root").mkdir(parents=True)
    return tmp_path


@pytest.fixture
def derivative(tmp_path_factory: pytest.TempPathFactory) -> str:
    """A value for APT_CONFIG. As on Ubuntu, apt then has no repository of Debian and trusts none of its keys."""
    empty, lists = tmp_path_factory.mktemp("empty"), tmp_path_factory.mktemp("lists")
    file = tmp_path_factory.mktemp("apt") / "apt.conf"
    file.write_text(
        f'Dir::Etc {{ trustedparts "{empty}"; sourceparts "{empty}"; sourcelist "/dev/null"; }};'
        f'Dir::State::lists "{lists}"; Dir::Cache "{file.parent}";'
    )
    return str(file)


def warm_up(state: Path, *before: str, **settings: str) -> str:
    """Warm up in vain; what it said."""
    argv = [*before, "env", f"STATE={state}", *(f"{name}={value}" for name, value in settings.items()), WARMUP]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 1, result.stdout
    assert {path.name for path in (state / "images").iterdir()} == {".lock", "0123456789ab"}
    return result.stderr


@contextmanager
def mirror_that_goes_down(upstream: str) -> Iterator[str]:
    """A mirror that hands on another one's files, until it has served enough packages."""
    served_paths: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if "/pool/" in self.path:
                served_paths.append(self.path)
            if len(served_paths) > PACKAGES_SERVED:
                self.send_error(503)
                return
            answer = httpx2.get(upstream.rstrip("/") + self.path, timeout=60, follow_redirects=True)
            self.send_response(answer.status_code)
            self.send_header("Content-Length", str(len(answer.content)))
            self.end_headers()
            self.wfile.write(answer.content)

        def log_message(self, format: str, *args: object) -> None:
            """Nobody reads it."""

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
    assert len(served_paths) > PACKAGES_SERVED


def test_offline_warmup_reports_the_cause(state: Path) -> None:
    stderr = warm_up(state, "unshare", "--net")
    assert len(stderr.splitlines()) == 1 and "Failed to fetch" in stderr and "Is there a network" in stderr


def test_mirror_failure_leaves_no_partial_image(state: Path, derivative: str) -> None:
    with mirror_that_goes_down(own_mirror() or "http://deb.debian.org/debian") as mirror:
        stderr = warm_up(state, APT_MIRROR=mirror, APT_CONFIG=derivative)
    assert len(stderr.splitlines()) == 1 and "Failed to fetch" in stderr and "503" in stderr


@pytest.mark.long
def test_node_built_on_a_derivative_fetches_packages(tmp_path: Path, derivative: str) -> None:
    subprocess.run([WARMUP], env={**os.environ, "STATE": str(tmp_path), "APT_CONFIG": derivative}, check=True)
    [root] = tmp_path.glob("images/*/root")
    sources = root / "etc/apt/sources.list"
    assert sources.read_text() == "deb http://deb.debian.org/debian trixie main\n"
    root.chmod(0o755)
    shutil.copy("/etc/resolv.conf", root / "etc")
    script = _FETCH.format(packages="needrestart", release="")
    for option in ("", '[signed-by="/usr/share/keyrings/debian-archive-keyring.gpg"] '):  # as in an older image
        sources.write_text(f"deb {option}http://deb.debian.org/debian trixie main\n")
        archive = subprocess.check_output(["chroot", root, "sh", "-c", script], input=b"\n")
        assert b"needrestart_" in subprocess.check_output(["tar", "-t"], input=archive)
    shutil.rmtree(root)
