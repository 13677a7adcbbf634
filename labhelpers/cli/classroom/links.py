"""``workshop class links`` and ``revoke``: a link for each trainee, who then needs only a browser."""

from __future__ import annotations

import datetime
import time
from typing import TYPE_CHECKING

import click

from labhelpers.cli.classroom.common import (
    class_option,
    host_steps,
    hosts_argument,
    log_steps,
    print_answers,
    print_problems,
)
from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import json_option
from labhelpers.cli.printing import print_table
from labhelpers.common.i18n import tr
from labhelpers.common.schemas import LinkJson, LinksJson, print_document
from labhelpers.common.state_files import write_text

if TYPE_CHECKING:
    from labhelpers.trainer.classroom.inventory import Classroom


@workshop_command(
    tr("Give each trainee a link, and make the cards to print."),
    tr(
        "The machine named gateway in the inventory serves the links, with Caddy. A link is a root shell on its "
        "machine. One that is still valid stays the same, and the options are remembered."
    ),
    examples={
        "class links --domain example.org --until '2030-01-18 18:00'": "",
        "class links ada": "",
    },
)
@class_option
@hosts_argument(required=False)
@click.option("--domain", metavar="DOMAIN", help=tr("Each link is MACHINE.DOMAIN, which must resolve to the gateway."))
@click.option(
    "--until",
    metavar="TIME",
    type=click.DateTime(["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S"]),
    help=tr("When the links expire: YYYY-MM-DD HH:MM, in this machine's time zone."),
)
@click.option(
    "--own-ca/--acme",
    default=None,
    help=tr("Certificates from Caddy's own CA, for a closed network, or by default from a public CA."),
)
@json_option
def links(
    classroom: Classroom,
    hosts: list[str],
    domain: str | None,
    until: datetime.datetime | None,
    own_ca: bool | None,
    as_json: bool,
) -> int:
    from labhelpers.trainer.classroom.gateway import ca_certificate, open_links
    from labhelpers.trainer.classroom.links import choose_links
    from labhelpers.trainer.classroom.pages import link_cards_page

    until_seconds = int(until.timestamp()) if until else None
    chosen = choose_links(classroom, domain, until_seconds, own_ca, time.time())
    opened, problems = open_links(classroom, chosen, hosts, until_seconds, log_steps())
    page = classroom.directory / "links.html"
    write_text(page, link_cards_page(classroom, opened), mode=0o600)
    linked = [(host, opened.by_machine[host.name]) for host in classroom.hosts if host.name in opened.by_machine]
    certificate = str(ca_certificate(classroom)) if opened.own_ca else None

    if as_json:
        entries = [
            LinkJson(machine=host.name, trainee=host.trainee, url=opened.url(host.name), until=link.expiry.isoformat())
            for host, link in linked
        ]
        print_document(LinksJson(links=entries, cards=str(page), ca_certificate=certificate, problems=problems))
        return 1 if problems else 0
    if linked:  # without the tokens: this terminal may be on the projector
        rows = [
            (host.name, host.trainee, opened.site(host.name), f"{link.expiry:%Y-%m-%d %H:%M %Z}")
            for host, link in linked
        ]
        print_table((tr("Machine"), tr("Trainee"), tr("Host name"), tr("Expires")), rows)
        click.echo(tr("The cards with the links, to print: {page}", page=page))
        if certificate:
            click.echo(tr("The trainees' browsers must trust this CA: {file}", file=certificate))
    return print_problems(problems)


@workshop_command(
    tr("Revoke the links of these machines at once."),
    tr("JupyterLab restarts there; the lab continues. `class links` then gives a new link."),
    examples={"class revoke ada": "", "class revoke all": ""},
)
@class_option
@hosts_argument()
def revoke(classroom: Classroom, hosts: list[str]) -> int:
    from labhelpers.trainer.classroom.gateway import close_links

    with host_steps([host.name for host in classroom.chosen(hosts)], "close_link.yml") as report:
        answers = close_links(classroom, hosts, report=report)
    return print_answers(answers)
