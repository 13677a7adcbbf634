"""Runs ``workshop start`` as a systemd service on a trainee's machine, so that JupyterLab survives a reboot.

The playbooks run this module on the machine: ``install`` in ``setup.yml``, and ``await`` in ``open_link.yml``.
JupyterLab listens on ``localhost`` only, as it does when started by hand. Its token is in a file, and in no command
line or environment variable.
"""

from __future__ import annotations

import getpass
import json
import secrets
import subprocess
import sys
from pathlib import Path

import click
import httpx2

from labhelpers.common.environment import as_child
from labhelpers.common.errors import HostError, LabError
from labhelpers.common.i18n import LANGUAGES, Language, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import ensure_text, write_text
from labhelpers.common.suggested_commands import default_lab
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.lab.nodes.host import as_root
from labhelpers.trainer.classroom.ssh_command import JUPYTERLAB_PORT

SERVICE = "workshop-jupyterlab.service"
UNIT_FILE = Path("/etc/systemd/system") / SERVICE
SETTINGS = ".config/patroni-workshop/jupyterlab"
"""The directory of the token and of Jupyter's configuration, in the user's home directory."""
START_SECONDS = 300
"""Seconds to wait for JupyterLab. The service starts the lab first."""

UNIT = """\
# Written by `./workshop class setup` for commit {commit}.
[Unit]
Description=JupyterLab of the Patroni Workshop
Wants=network-online.target
After=network-online.target lxc-net.service

[Service]
User={user}
WorkingDirectory={clone}
EnvironmentFile=-/etc/environment
Environment="JUPYTER_CONFIG_PATH={settings}" "JUPYTER_TOKEN_FILE={settings}/token"{language_variable}
# With an empty token, Jupyter would let everybody in.
ExecStartPre=/usr/bin/test -s "{settings}/token"
ExecStart="{clone}/workshop" start --no-browser --port {port}{language_option}
# Also after "Shut Down" in JupyterLab's menu: a trainee with a link has no other way back.
Restart=always
RestartSec=10
# JupyterLab ends its own kernels and terminals. The lab, a shift and the automatic undo continue, as after Ctrl-C.
KillMode=process
OOMPolicy=continue
TimeoutStopSec=30

[Install]
WantedBy=multi-user.target
"""


def unit_text(user: str, clone: Path, settings: Path, commit: str, language: Language | None) -> str:
    """Return the service's unit file.

    Args:
        commit: The course's commit. Another one changes the text, so that an update restarts JupyterLab.
        language: The trainee's language; None for that of the browser.
    """
    return UNIT.format(
        user=user,
        clone=clone,
        settings=settings,
        commit=commit,
        port=JUPYTERLAB_PORT,
        language_variable=f" WORKSHOP_LANGUAGE={language}" if language else "",
        language_option=f" --language {language}" if language else "",
    )


def jupyter_config(settings: Path) -> dict[str, dict[str, object]]:
    """Return Jupyter's configuration for a server behind the gateway."""
    return {
        "ServerApp": {
            "allow_remote_access": True,  # accepts the link's name in the Host header; it still listens on localhost
            "trust_xheaders": True,  # the gateway says that the browser uses HTTPS, so the login cookie is Secure
            "port_retries": 0,  # the gateway reaches no other port
            # Otherwise a login cookie would outlive a revoked token, and JupyterLab's page would reveal the new one.
            "cookie_secret_file": str(settings / "token"),
        }
    }


def install(commit: str, language: Language | None) -> None:
    """Install and start the service. An existing token is kept, and an unchanged service is not restarted.

    Args:
        language: The trainee's language; None for that of the browser.
    """
    settings = Path.home() / SETTINGS
    settings.mkdir(mode=0o700, parents=True, exist_ok=True)
    token = settings / "token"
    if not token.exists() or not token.stat().st_size:
        write_text(token, secrets.token_hex(24), mode=0o600)
    ensure_text(settings / "jupyter_server_config.json", json.dumps(jupyter_config(settings), indent=1))

    unit = unit_text(getpass.getuser(), clone_root(), settings, commit, language)
    if not UNIT_FILE.exists() or UNIT_FILE.read_text(encoding="utf-8") != unit:
        if UNIT_FILE.exists():  # first, so that an interrupted update cannot leave the old server running
            as_root(["systemctl", "stop", SERVICE])
        as_root(["dd", f"of={UNIT_FILE}", "conv=fsync", "status=none"], input=unit)
    elif not LabPaths(default_lab()).jupyter.exists():
        as_root(["systemctl", "stop", SERVICE])  # `workshop down` has removed the files of its terminals
    as_root(["systemctl", "enable", "--now", SERVICE])


def await_token() -> None:
    """Wait until JupyterLab accepts the token in the file. The service is restarted once if it has another one.

    Raises:
        HostError: The service fails, or another JupyterLab has its port.
        WaitTimeoutError: JupyterLab has not answered after ``START_SECONDS``.
    """
    if _await_answer() == httpx2.codes.OK:
        return
    as_root(["systemctl", "restart", SERVICE])
    status = _await_answer()
    if status is None:
        raise HostError(
            tr("JupyterLab does not start. To see why, run on that machine: sudo journalctl -u {unit}", unit=SERVICE)
        )
    if status != httpx2.codes.OK:
        message = tr(
            "another program uses port {port}, perhaps a JupyterLab that was started by hand. Stop it, and try again.",
            port=JUPYTERLAB_PORT,
        )
        raise HostError(message)


def _await_answer() -> int | None:
    """Return the HTTP status of a request with the token, or None if the service ends without having answered."""
    status: int | None = None

    def has_answered_or_ended() -> bool:
        nonlocal status
        status = _status()
        return status is not None or not _is_active()

    wait_until(has_answered_or_ended, goal="JupyterLab", timeout=START_SECONDS, every=1)
    return status


def _status() -> int | None:
    token = (Path.home() / SETTINGS / "token").read_text(encoding="ascii")
    url = f"http://localhost:{JUPYTERLAB_PORT}/api/status"
    try:
        return httpx2.get(url, headers={"Authorization": f"token {token}"}, timeout=30, trust_env=False).status_code
    except httpx2.TransportError:
        return None


def _is_active() -> bool:
    return subprocess.run(["systemctl", "is-active", "--quiet", SERVICE], check=False, **as_child()).returncode == 0


@click.command(help="Install the service, or only wait until JupyterLab accepts its token.")
@click.argument("action", type=click.Choice(["install", "await"]))
@click.option("--commit", default="")
@click.option("--language", type=click.Choice(LANGUAGES))
def main(action: str, commit: str, language: Language | None) -> None:
    try:
        if action == "install":
            install(commit, language)
        await_token()
    except LabError as error:
        sys.exit(f"workshop: {error}")
    click.echo(tr("The lab and JupyterLab are running."))


if __name__ == "__main__":
    main()
