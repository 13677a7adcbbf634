"""``workshop start`` on a desktop: the browser reaches the course, and its command line has no token."""

from __future__ import annotations

import os
import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from labhelpers.common.waiting import wait_until
from tests.support.jupyterlab import PATIENCE_MILLISECONDS, page_of
from tests.support.sshd import free_port

TOKEN = "secret0123456789"


def test_browser_gets_a_private_page_that_a_snap_can_read(
    browser: Browser, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    home, calls = tmp_path / "Ada's home", tmp_path / "calls"
    home.mkdir()
    calls.touch()
    for name, script in {"sudo": "exit 1", "unshare": "exit 1", "browser": f'echo "$@" >>{calls}'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    environment = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "HOME": str(home),
        "DISPLAY": ":99",
        "BROWSER": "browser",
        "JUPYTER_TOKEN": TOKEN,
        "WORKSHOP_NOTEBOOKS": str(tmp_path / "notebooks"),
    }
    argv = [sys.executable, "-m", "labhelpers.cli", "start", "--lab", "test-absent", "--port", str(free_port())]
    argv += ["--language", "fr"]
    with subprocess.Popen(argv, env=environment) as server:
        try:
            wait_until(calls.read_text, goal="the browser", timeout=90)
            subprocess.run(argv, env=environment, check=True, timeout=300)
            [file] = home.glob("[!.]*")
            assert calls.read_text().splitlines() == [file.as_uri()] * 2
            assert stat.S_IMODE(file.stat().st_mode) == 0o600
            with page_of(browser) as page:
                page.goto(file.as_uri())
                expect(page).to_have_url(re.compile(r"/lab/.*00_welcome"), timeout=PATIENCE_MILLISECONDS)
        finally:
            server.terminate()
    assert not file.exists()
    printed = capfd.readouterr().err
    assert printed.count("Le cours est ouvert") == 2
    assert not re.search(r"\b(the|is|has)\b", printed), printed
