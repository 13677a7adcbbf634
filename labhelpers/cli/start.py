"""``workshop start``: opens the course in JupyterLab, which builds the lab meanwhile if this machine can run one."""

from __future__ import annotations

__lazy_modules__ = ["labhelpers.common.locks", "labhelpers.common.processes"]  # for --help

import os
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.lab import ensure_up
from labhelpers.cli.options import any_lab_option, postgres_option
from labhelpers.cli.printing import warn
from labhelpers.cli.selection import warn_left_out
from labhelpers.common import state_files
from labhelpers.common.errors import HostError, LabError
from labhelpers.common.i18n import LANGUAGES, Language, tr
from labhelpers.common.locks import held
from labhelpers.common.paths import LabPaths
from labhelpers.common.processes import Owner
from labhelpers.common.suggested_commands import command_hint, is_under_sudo
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.lab.edition import Edition, lab_edition

SERVER = "server.json"
"""The name of the file that identifies the process of a lab's JupyterLab."""
START_SECONDS = 120.0
"""Seconds to wait for another ``start`` of the same lab."""


@workshop_command(
    tr("Build the lab and open the course in JupyterLab."),
    tr("The course opens first. On a machine that can't run the nodes, it opens without a lab."),
    tr("An existing lab is used as it is. JupyterLab listens on this machine only and asks for a token."),
    examples={
        "start": "",
        "start --no-browser": tr("on a server: print the address"),
        "start --postgres next": tr("with newer PostgreSQL and Patroni"),
        "start --port 8889": tr("if port 8888 is in use"),
    },
)
@any_lab_option
@postgres_option
@click.option("--language", type=click.Choice(LANGUAGES), help=tr("Default: the browser's language."))
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=8888,
    show_default=True,
    help=tr("JupyterLab's port on this machine."),
)
@click.option("--no-browser", is_flag=True, help=tr("Print the address and don't open a browser."))
def start(lab: str, edition: Edition | None, language: Language | None, port: int, no_browser: bool) -> None:

    from labhelpers.course.execution.kernels import environment
    from labhelpers.jupyter import browser, server_extension, settings
    from labhelpers.jupyter.lab_build import BUILD, LabBuild
    from labhelpers.jupyter.no_lab import MISSING_REQUIREMENT
    from labhelpers.lifecycle.requirements import missing_requirement
    from labhelpers.lifecycle.up import is_ready

    if language:
        os.environ[server_extension.CHOSEN] = os.environ["WORKSHOP_LANGUAGE"] = language
    first_chapter = chapter_files()[0]
    opens_browser = not no_browser and _has_desktop()
    paths = LabPaths(lab)
    edition = lab_edition(lab, edition)
    missing, is_service = missing_requirement(), server_extension.stderr_is_journal()
    if missing and is_service:
        raise HostError(str(missing))
    if missing:
        warn(missing)
    directory = _ensure_directory(paths, has_lab=missing is None)
    # Until JupyterLab has registered, a second `start` would find no server and run one of its own.
    starting = click.get_current_context().with_resource(ExitStack())
    starting.enter_context(held(directory / "start.lock", "start", timeout=START_SECONDS))
    root = _prepare_notebooks(edition)
    if server := _running_server(directory):
        is_port_chosen = click.get_current_context().get_parameter_source("port") is not ParameterSource.DEFAULT
        _require_same_server(server, root, port if is_port_chosen else None)
        _require_same_python(server)
        warn(tr("JupyterLab is already running."))
        warn(server_extension.address_message(server))
        if opens_browser:
            browser.open_course(server)
        starting.close()
        # Beside a JupyterLab that was started by hand, a class's service gets here every few seconds. It must not
        # restart the nodes that the trainee has stopped.
        if not missing and not is_service:
            _bring_up(lab, edition)
        return
    # For a class, an answer of JupyterLab means that the lab is up. A lab that is already up only needs a quick repair.
    if not missing and (is_service or is_ready(lab)):
        _bring_up(lab, edition)
    settings.ensure_workspaces(directory / "workspaces", first_chapter)
    kernel_environment = environment(lab)
    os.environ.clear()
    os.environ.update(kernel_environment)
    os.environ["SHELL"] = "/bin/bash"
    shell = ["/bin/bash", "--rcfile", str(settings.terminal_files(paths, directory)), "-i"]

    options: dict[str, object] = {
        "ServerApp.ip": os.environ.get(server_extension.LISTEN, "localhost"),
        "ServerApp.port": port,
        "ServerApp.terminado_settings": {"shell_command": shell},
        "ServerApp.open_browser": False,
        "ServerApp.allow_root": os.geteuid() == 0,
        "ServerApp.answer_yes": True,
        "ServerApp.log_level": "ERROR",
        "LabApp.log_level": "ERROR",
        "LabApp.default_url": server_extension.PATH,
    }
    state_files.write(directory / SERVER, Owner.of())
    argv = [f"--{name}={value}" for name, value in options.items()]
    argv += settings.course_arguments(root, directory / "workspaces")

    from labhelpers.jupyter.server import serve

    build = None if missing else LabBuild(lab, edition)

    def on_started() -> None:
        with starting:
            if build and not is_ready(lab):
                build.start()

    try:
        serve(argv, on_started, {BUILD: build, MISSING_REQUIREMENT: missing}, opens_browser=opens_browser)
    except SystemExit as exit_error:
        if exit_error.code not in (None, 0):
            message = tr(
                "JupyterLab could not start; its messages are above. If the port is taken, choose another: {another}",
                another=command_hint("start --port 8889"),
            )
            raise LabError(message) from None


def _ensure_directory(paths: LabPaths, *, has_lab: bool) -> Path:
    """Return the directory of JupyterLab's files: the lab's, which only root can create, or one in the user's home."""
    from labhelpers.lifecycle.ownership import ensure_jupyter_directory

    directory = Path.home() / ".local" / "state" / "patroni-workshop" / "jupyter" / paths.lab
    if has_lab:
        if _running_server(directory):
            raise LabError(tr("The course is still open without a lab. Stop it with Ctrl-C, and start again."))
        ensure_jupyter_directory(paths)
        return paths.jupyter
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return directory


def _bring_up(lab: str, edition: Edition) -> None:
    from labhelpers.lifecycle.up import restart_auto_undo

    ensure_up(lab, edition)
    restart_auto_undo(lab)


def _prepare_notebooks(edition: Edition) -> Path:
    """Copy the notebooks into the user's folder, and return that folder for JupyterLab to show."""
    from labhelpers.course.authoring.installer import edition_folder, install
    from labhelpers.course.validation import usable_own_chapters

    own_chapters, errors = usable_own_chapters(edition)
    warn_left_out(errors)
    if edited := install(edition, own_chapters):
        message = tr(
            "There are newer versions of files that you have edited. Yours stay: {names}. JupyterLab updates a chapter "
            "when you open it. To get a new copy of a file, rename yours and start again.",
            names=", ".join(edited),
        )
        warn(message)
    return edition_folder(edition)


def _running_server(directory: Path) -> dict[str, Any] | None:
    """Return Jupyter's description of the lab's JupyterLab, or None if this user has none running."""
    from jupyter_server.serverapp import list_running_servers

    # A killed server stays in Jupyter's list for as long as any process has its pid, also after a reboot.
    process = state_files.try_read(directory / SERVER, Owner)
    if process is None or not process.alive:
        return None
    return next((server for server in list_running_servers() if server["pid"] == process.pid), None)


def _require_same_server(server: dict[str, Any], notebooks: Path, port: int | None) -> None:
    """Refuse to pass off the running JupyterLab as the requested one, if it has other notebooks or another port."""
    if Path(server["root_dir"]).resolve() != notebooks.resolve() or port not in (None, server["port"]):
        message = tr(
            "This lab already has a JupyterLab, on port {port}, with the notebooks in {folder}. Close it with Ctrl-C "
            "in its terminal and start again, or choose another lab with --lab.",
            port=server["port"],
            folder=server["root_dir"],
        )
        raise LabError(message)


def _require_same_python(server: dict[str, Any]) -> None:
    """After a reinstallation with another Python, the running JupyterLab has lost its packages and its kernels."""
    python = Path("/proc", str(server["pid"]), "exe")
    if python.exists() and not python.samefile(sys.executable):
        raise LabError(
            tr("This lab's JupyterLab runs on another Python than this command. Close it with Ctrl-C, and start again.")
        )


def _has_desktop() -> bool:
    """Return whether a graphical browser can open. On a server, Python would choose a text browser."""
    if is_under_sudo():  # browsers refuse to run as root in a user's session
        return False
    return sys.platform == "darwin" or bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))
