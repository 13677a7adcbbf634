"""The course's own kernels, without a lab: they need no launcher, and a mistake in a cell has no effect here."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator
from importlib.metadata import files
from pathlib import Path
from typing import Any

import pytest
from jupyter_client.blocking.client import BlockingKernelClient
from jupyter_client.kernelspec import get_kernel_spec
from jupyter_client.manager import KernelManager

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.course.execution.kernels import with_private_sockets

SHADOWED_MODULES = ("yaml", "ipykernel_launcher", "json", "pty", "numexpr")
"""Modules of the course, of the kernel, of the prompts' driver, and one that pandas imports if it exists."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("notebooks")
    for name in SHADOWED_MODULES:
        (folder / f"{name}.py").write_text(f"open('{folder}/{name}.imported', 'w')")
    (folder / "victim").mkdir()
    return folder


@pytest.fixture(scope="module")
def kernel(folder: Path) -> Iterator[BlockingKernelClient]:
    manager = with_private_sockets(KernelManager)(kernel_name="workshop-en")
    manager.start_kernel(cwd=str(folder))
    client = manager.client()
    client.start_channels()
    try:
        client.wait_for_ready(timeout=300)
        assert error_of(client, "rm -rf victim") and (folder / "victim").exists(), "before the chapter's first cell"
        assert error_of(client, "%load_ext labhelpers") is None
        yield client
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


def error_of(kernel: BlockingKernelClient, code: str) -> str | None:
    """Run a cell, and return the error that the notebook shows."""
    messages: list[dict[str, Any]] = []
    kernel.execute_interactive(code, timeout=300, output_hook=messages.append)
    errors = [message["content"]["traceback"] for message in messages if message["msg_type"] == "error"]
    return "\n".join(errors[0]) if errors else None


@pytest.mark.parametrize(
    "command",
    [
        "rm -rf victim",
        "rm -rf ./victim/*",
        "rmdir victim",
        "mv victim other",
        "cp -r victim other",
        "mkdir other",
        "cd victim",
        "cat /etc/hostname",
        "ls",
        "pip install --dry-run nothing",
        "env PGHOST=pg-1 psql",
        "# tidy up\nrm -rf victim",
    ],
)
def test_shell_command_in_a_python_cell_runs_nowhere(kernel: BlockingKernelClient, folder: Path, command: str) -> None:
    assert (error_of(kernel, command) or "").startswith("This is a Python cell")
    assert error_of(kernel, f"import os; assert os.getcwd() == {str(folder)!r}") is None
    assert (folder / "victim").exists() and not (folder / "other").exists()


@pytest.mark.parametrize("prefix", ["!", "%%host\n"])
def test_explicit_shell_escape_in_a_python_cell_runs_on_the_host(
    kernel: BlockingKernelClient, tmp_path: Path, prefix: str
) -> None:
    assert error_of(kernel, f"{prefix}touch {tmp_path}/made") is None
    assert (tmp_path / "made").exists()


def test_failed_host_cell_names_the_host_with_its_article(kernel: BlockingKernelClient) -> None:
    assert "The command failed on the host." in str(error_of(kernel, "%%host\nfalse"))


def test_program_in_a_host_cell_does_not_take_a_pipe_for_a_terminal(kernel: BlockingKernelClient) -> None:
    program = "from rich.console import Console; assert not Console().is_terminal and Console().width == 120"
    assert error_of(kernel, f"%%host\nCOLUMNS=120 {shlex.join([sys.executable, '-P', '-c', program])}") is None


def test_file_beside_the_notebook_is_not_imported(kernel: BlockingKernelClient, folder: Path) -> None:
    assert error_of(kernel, "import pandas, yaml; yaml.safe_load") is None
    assert error_of(kernel, "%%host --input y\necho -n '? '; read answer") is None
    assert list(folder.glob("*.imported")) == []


@pytest.mark.parametrize("above", ["# my note", "open('other', 'w')", "# one\n\n# two"])
def test_cell_magic_below_the_first_line_is_explained(kernel: BlockingKernelClient, folder: Path, above: str) -> None:
    error = error_of(kernel, f"{above}\n%%on pg-1\nsudo -iu postgres psql -c 'select 1'") or ""
    assert "%%on must be the first line" in error
    assert len(error.splitlines()) == 1 and not (folder / "other").exists()


FOLDED = """import contextvars, pathlib, threading
from labhelpers.common.waiting import wait_until
from labhelpers.jupyter.widgets.display import NotebookCanvas, folded
with folded("summary"):
    canvas = NotebookCanvas()
    canvas.draw("first", "first")
    thread = threading.Thread(target=contextvars.copy_context().run, args=(canvas.draw, "redrawn", "redrawn"))
    thread.start()
    thread.join()
    pathlib.Path("folding").touch()
    wait_until(pathlib.Path("answered").exists, goal="the subshell", timeout=20)
"""


def test_folding_takes_only_its_own_outputs_and_leaves_a_subshell_alone(
    kernel: BlockingKernelClient, folder: Path
) -> None:
    kernel.control_channel.send(kernel.session.msg("create_subshell_request", {}))
    subshell = kernel.get_control_msg(timeout=60)["content"]["subshell_id"]
    cell = kernel.execute(FOLDED)
    wait_until((folder / "folding").exists, goal="the fold", timeout=60)
    request = kernel.session.msg("execute_request", {"code": "display(42)", "silent": False})
    request["header"]["subshell_id"] = subshell
    kernel.shell_channel.send(request)
    outputs = []
    while True:
        message = kernel.get_iopub_msg(timeout=60)
        content, is_of_cell = message["content"], message["parent_header"].get("msg_id") == cell
        if text := content.get("text") or content.get("data", {}).get("text/plain"):
            outputs.append((is_of_cell, text))
            (folder / "answered").touch()
        if is_of_cell and content.get("execution_state") == "idle":
            break
    assert outputs == [(False, "42"), (True, "summary\nredrawn")]


def test_person_is_recognised_by_the_cells_id_and_remembered() -> None:
    """A batch that a notebook starts inherits ``JPY_SESSION_NAME``, and VS Code does not set it."""
    manager = with_private_sockets(KernelManager)(kernel_name="workshop-fr")
    manager.start_kernel(env={"JPY_SESSION_NAME": "outer.ipynb", "PATH": "/usr/bin", "WORKSHOP_LOG": ""})
    client = manager.client()
    client.start_channels()
    try:
        client.wait_for_ready(timeout=300)
        assert error_of(client, "from labhelpers.common.batch import in_batch; assert in_batch()") is None
        content, metadata = {"code": "%load_ext labhelpers", "silent": False}, {"cellId": "vscode-notebook-cell:1"}
        client.shell_channel.send(client.session.msg("execute_request", content, metadata=metadata))
        assert error_of(client, "assert not in_batch()") is None
        assert error_of(client, "%%host\ncommand -v workshop && command -v nologin") is None, (
            "without the launcher's PATH"
        )
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


@pytest.mark.parametrize("language", LANGUAGES)
def test_package_installs_the_kernel_that_the_notebooks_name(language: Language) -> None:
    name = f"kernels/{KERNELS[language].name}/kernel.json"
    [installed] = [file for file in files("patroni-workshop") or () if file.match(f"share/jupyter/{name}")]
    assert installed.read_binary() == (clone_root() / "labhelpers/jupyter" / name).read_bytes()
    spec = get_kernel_spec(KERNELS[language].name)
    assert (spec.display_name, spec.env["WORKSHOP_LANGUAGE"]) == (KERNELS[language].display_name, language)
