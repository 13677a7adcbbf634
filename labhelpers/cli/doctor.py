"""``workshop doctor``: checks this machine, and names the command that repairs each problem."""

from __future__ import annotations

import click

from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import json_option, lab_option
from labhelpers.common.i18n import tr


@click.command(
    help=command_help(
        tr("Check this machine, and say how to fix what is missing."),
        tr("Nothing is installed or changed."),
        examples={"doctor": ""},
    )
)
@lab_option
@json_option
def doctor(lab: str, as_json: bool) -> int:
    from labhelpers.lab.nodes.topology import load_topology
    from labhelpers.lifecycle.doctor import examine_machine, tell
    from labhelpers.lifecycle.provision import is_up

    return tell(lab, list(examine_machine(lab, lab_is_up=is_up(load_topology(lab)))), as_json=as_json)
