"""Configures JupyterLab: chapters at the left, the first one open, and a terminal with the lab's commands.

The defaults are in ``app_settings``, so that nothing is written into the Python environment. The layout is a
workspace for each lab and language, so a trainee's own arrangement is kept. What no setting can do is in the
course's own JupyterLab extension, in ``labextensions``.
"""

from __future__ import annotations

import json
import re
import shlex
import sys
from pathlib import Path
from typing import Any

from labhelpers.common.i18n import LANGUAGES, Language, LazyText
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import ensure_text
from labhelpers.course.authoring.catalogue import ChapterFile
from labhelpers.course.authoring.kernelspecs import KERNELS
from labhelpers.course.authoring.repairs import CHECKPOINTS
from labhelpers.lab.nodes.topology import load_topology

LABEXTENSIONS = Path(__file__).with_name("labextensions")
APP_SETTINGS = Path(__file__).with_name("app_settings")


def course_arguments(notebooks: Path, workspaces: Path) -> list[str]:
    """Return the command-line arguments that make a JupyterLab show the course.

    Args:
        notebooks: The folder with the subfolders ``en`` and ``fr``.
    """
    start = {"root_dir": notebooks, "preferred_dir": notebooks, "file_to_run": ""}
    options = {
        # The user's own configuration may name other folders. The most derived class wins, and notebook_shim copies
        # LabApp's settings over ServerApp's.
        **{f"{app}.{key}": value for app in ("ServerApp", "LabApp") for key, value in start.items()},
        "CourseContentsManager.root_dir": notebooks,
        "CourseContentsManager.preferred_dir": "",
        "AsyncMappingKernelManager.root_dir": notebooks,
        "AsyncFileCheckpoints.root_dir": notebooks,
        "AsyncFileCheckpoints.checkpoint_dir": CHECKPOINTS,
        # With jupytext, a notebook's metadata could name other files to read its cells from, and to overwrite.
        "ServerApp.jpserver_extensions": {"labhelpers.jupyter.server_extension": True, "jupyterlab_jupytext": False},
        "ServerApp.contents_manager_class": "labhelpers.jupyter.contents.CourseContentsManager",
        # An image in a notebook can request an export, and nbconvert's "script" imports any module that it names.
        "Exporter.enabled": False,
        "PageExporter.enabled": True,
        "LabApp.app_settings_dir": APP_SETTINGS,
        "LabApp.extra_labextensions_path": LABEXTENSIONS,
        "LabApp.workspaces_dir": workspaces,
        "LabApp.news_url": None,
        "KernelSpecManager.ensure_native_kernel": False,
    }
    kernels = [f"--KernelSpecManager.allowed_kernelspecs={kernel.name}" for kernel in KERNELS.values()]
    return [*(f"--{name}={value}" for name, value in options.items()), *kernels]


def workspace_name(language: Language) -> str:
    """Return the name of the course's JupyterLab workspace.

    Returns:
        A name such as ``workshop-en``.
    """
    return f"workshop-{language}"


def first_page(language: Language, first: ChapterFile) -> str:
    """Return the address that opens the first chapter in the course's workspace.

    Returns:
        A URL path, relative to the server's base URL.
    """
    return f"/lab/workspaces/{workspace_name(language)}/tree/{language}/{first.name}.ipynb"


def ensure_workspaces(directory: Path, first: ChapterFile) -> None:
    """Create the workspace of each language; an existing one belongs to the trainee and is not changed."""
    from jupyterlab_server.workspaces_handler import WorkspacesManager

    manager = WorkspacesManager(str(directory))
    existing_names = {workspace["metadata"]["id"].lstrip("/") for workspace in manager.list_workspaces()}
    for language in LANGUAGES:
        name = workspace_name(language)
        if name not in existing_names:
            manager.save(name, json.dumps({"data": layout(language, first), "metadata": {"id": name}}))


def layout(language: Language, first: ChapterFile) -> dict[str, Any]:
    """Return a workspace's layout: the notebook at full height, and the chapters at the left.

    Returns:
        The ``data`` of a JupyterLab workspace.
    """
    path = f"{language}/{first.name}.ipynb"
    notebook = f"notebook:{path}"
    dock = {"type": "tab-area", "currentIndex": 0, "widgets": [notebook]}
    side_bar = ["filebrowser", "running-sessions", "@jupyterlab/toc:plugin"]
    return {
        "layout-restorer:data": {
            "main": {"dock": dock, "current": notebook},
            "left": {"collapsed": False, "visible": True, "current": "filebrowser", "widgets": side_bar},
            "right": {"collapsed": True, "visible": False, "widgets": []},
            "relativeSizes": [0.17, 0.83, 0],
        },
        "file-browser-filebrowser:cwd": {"path": language},
        notebook: {"data": {"path": path, "factory": "Notebook"}},
    }


SSH_FUNCTIONS = """\
ssh() {
    local OPTIND OPTARG _
    while getopts ':1246AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w:' _; do :; done
    local host=${!OPTIND}
    case ${host#*@} in
        # Without the file, `workshop` waits for the lab's build, or says that there is no lab.
        NODES) { [ -e LAB ] || workshop ssh-config >/dev/null; } && command ssh -F LAB "$@" ;;
        *) command ssh -F BOTH "$@" ;;
    esac
}
scp() {
    local word
    for word; do
        word=${word#*@}
        case ${word%%:*} in NODES) command scp -F LAB "$@"; return ;; esac
    done
    command scp -F BOTH "$@"
}
"""
"""For a node of the lab, the person's own configuration is not read, because OpenSSH runs a ``Match exec`` even within
an ``Include`` that is for other hosts (https://man.openbsd.org/ssh_config#Include). The options are those of
https://man.openbsd.org/ssh."""

PATRONICTL_FUNCTION = """\
patronictl() {
    if [[ ${1-} == -* || $* == version || $* == *--help* || -v PATRONICTL_CONFIG_FILE || -d ~/.config/patroni ]]; then
        command patronictl "$@"
    else
        ADVICE >&2
        return 1
    fi
}
"""
"""The host has a ``patronictl`` for the simulator's sake, which would only say "No cluster names were provided"."""
PATRONICTL_ADVICE = LazyText("Run patronictl on a PostgreSQL node, as postgres: type ssh pg-2, then sudo -iu postgres")
GREETING = LazyText("You are on the host. To reach a node, type ssh and its name: {nodes}. To come back, type exit.")


def _echo(text: LazyText, **values: str) -> str:
    """Return a shell command that prints a text in the terminal's language."""
    english, french = shlex.quote(text.translate("en", **values)), shlex.quote(text.translate("fr", **values))
    return f"case ${{WORKSHOP_LANGUAGE:-${{LANG-}}}} in fr*) echo {french} ;; *) echo {english} ;; esac"


def terminal_files(paths: LabPaths, directory: Path) -> Path:
    """Write the start-up files for JupyterLab's terminals.

    They provide ``workshop``, and make ``ssh pg-1`` and ``scp`` work for the lab as well as for the user's own hosts.
    A greeting says how to reach a node.

    Args:
        directory: The directory for ``bashrc`` and ``ssh_config``.

    Returns:
        The path of ``bashrc``.
    """
    config, bashrc = directory / "ssh_config", directory / "bashrc"
    ensure_text(config, f'Include "{paths.ssh_config}"\nInclude ~/.ssh/config\n')
    binaries = shlex.quote(str(Path(sys.prefix) / "bin"))
    nodes = "|".join(node.name for node in load_topology(paths.lab).nodes)
    replacements = {"NODES": nodes, "LAB": shlex.quote(str(paths.ssh_config)), "BOTH": shlex.quote(str(config))}
    ssh = re.sub("|".join(replacements), lambda match: replacements[match[0]], SSH_FUNCTIONS)
    advice, greeting = _echo(PATRONICTL_ADVICE), _echo(GREETING, nodes=nodes.replace("|", " "))
    ensure_text(
        bashrc,
        "[ -r /etc/bash.bashrc ] && . /etc/bash.bashrc\n"
        "[ -r ~/.bashrc ] && . ~/.bashrc\n"
        # An alias of that name would already replace the function's name here.
        "unalias ssh scp patronictl workshop 2>/dev/null\n"
        f"PATH={binaries}:$PATH:/usr/sbin:/sbin\n"
        f"export PATH WORKSHOP_LAB={shlex.quote(paths.lab)}\n"
        f"{ssh}"
        f"{PATRONICTL_FUNCTION.replace('ADVICE', advice)}"
        f"if [ -t 1 ]; then {greeting}; {advice}; fi\n"
        'eval "$(_WORKSHOP_COMPLETE=bash_source workshop 2>/dev/null)"\n',
    )
    return bashrc
