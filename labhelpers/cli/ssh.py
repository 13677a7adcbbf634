"""``workshop ssh`` and ``ssh-config``: connect to the nodes with OpenSSH, as in production."""

from __future__ import annotations

import os
import shutil

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import complete_nodes, lab_option, warn_if_unfinished
from labhelpers.common import suggested_commands
from labhelpers.common.errors import HostError, LabError, LabNotFoundError
from labhelpers.common.i18n import state_text, tr
from labhelpers.common.paths import LabPaths


@workshop_command(
    tr("Open a shell on a node, or run a command there."),
    tr("Everything after NODE is passed through unchanged; the exit status is the command's."),
    examples={"ssh pg-1": "", "ssh pg-1 sudo -u postgres psql": tr("one command")},
    context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False},
)
@lab_option
@click.argument("node", shell_complete=complete_nodes, help=tr("A node's name, such as pg-1."))
@click.argument("command", nargs=-1, type=click.UNPROCESSED, help=tr("What to run there; without it, a shell."))
def ssh(lab: str, node: str, command: tuple[str, ...]) -> None:

    from labhelpers.lab import exam
    from labhelpers.lab.nodes.containers import Containers
    from labhelpers.lab.nodes.host import bridge_is_up
    from labhelpers.lab.nodes.network import require_route
    from labhelpers.lab.nodes.topology import load_topology

    topology = load_topology(lab)
    name = topology.node(node).name
    paths = LabPaths(lab)
    state = Containers(topology).state(name)
    if not paths.exists or state == "absent" or not bridge_is_up(topology):
        raise LabNotFoundError(lab)
    if state != "running":
        remedy = suggested_commands.command_hint("heal", lab)
        if exam.holder(paths):  # a shift is practice for production, which has no `heal`
            remedy = f"sudo lxc-{'unfreeze' if state == 'frozen' else 'start'} -P {topology.lxc_path} {name}"
        raise LabError(tr("{node} is {state}. Bring it back: {heal}", node=name, state=state_text(state), heal=remedy))
    require_route(topology)
    warn_if_unfinished(lab)
    client = shutil.which("ssh")
    if client is None:
        raise HostError(tr("This machine has no ssh. Install it: sudo apt install openssh-client"))
    os.execv(client, [client, "-F", str(paths.ssh_config), name, *command])


@workshop_command(
    tr("Print an OpenSSH configuration for the nodes."),
    examples={"ssh-config > ~/.ssh/lab": tr("to Include first in ~/.ssh/config")},
)
@lab_option
def ssh_config(lab: str) -> None:

    from labhelpers.lab.nodes.topology import load_topology
    from labhelpers.lifecycle import ownership

    if not LabPaths(lab).exists:
        raise LabNotFoundError(lab)
    click.echo(ownership.ssh_config(load_topology(lab)), nl=False)
