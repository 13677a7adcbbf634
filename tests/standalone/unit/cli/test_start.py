"""How ``workshop start`` recognises a running JupyterLab, and how the container ends one."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers.cli.start import SERVER, _require_same_python, _running_server
from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.processes import Owner

STUBBORN_COURSE = """
import pathlib, subprocess, sys
from labhelpers.cli import entrypoint

# keep-image.sh starts once the signal handlers are installed, so its stand-in can stop the container.
entrypoint.KEEP_IMAGE, entrypoint.KILL_SECONDS = pathlib.Path(sys.argv[1]), 1

def workshop(owner, command, *options, stdout=None):
    print(command)
    script = "trap '' TERM; echo; exec sleep 30" if command == "start" else "echo"
    process = subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE)
    process.stdout.readline()
    started.append(process)
    return process

started = []
entrypoint.workshop = workshop
print(entrypoint.run_course(None, []), started[0].returncode)
"""


def test_reused_pid_is_not_mistaken_for_a_running_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    process = Owner.of()
    assert process is not None
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path))
    (tmp_path / f"jpserver-{process.pid}.json").write_text(json.dumps({"pid": process.pid}))
    state_files.write(tmp_path / SERVER, process)
    assert _running_server(tmp_path) == {"pid": process.pid}
    state_files.write(tmp_path / SERVER, replace(process, start_ticks=process.start_ticks - 1))
    assert _running_server(tmp_path) is None


def test_server_of_another_python_is_not_passed_off_as_running() -> None:
    _require_same_python({"pid": os.getpid()})
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other, pytest.raises(LabError, match="another Python"):
        _require_same_python({"pid": other.pid})


def test_the_container_stops_the_lab_although_jupyterlab_ignores_sigterm(tmp_path: Path) -> None:
    stop = tmp_path / "stop.sh"
    stop.write_text("#!/bin/sh\nkill -TERM $PPID\n")
    stop.chmod(0o755)
    output = subprocess.check_output([sys.executable, "-c", STUBBORN_COURSE, stop], text=True)
    assert output.splitlines() == ["start", "stop", "0 -9"]
