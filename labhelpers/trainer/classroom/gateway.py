"""Opens and closes the trainees' links, on the gateway and on their machines.

The way of a request is: browser, HTTPS, Caddy on the gateway, an SSH tunnel, JupyterLab on the machine's ``localhost``.
The gateway opens the tunnels, so a trainee, who is root on a machine, has no account on the gateway. It also ends them
when a link expires or is revoked, which therefore does not depend on the trainee's machine.
"""

from __future__ import annotations

import re
import tempfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from labhelpers.common.errors import HostError, UsageError, printable
from labhelpers.common.i18n import LANGUAGES, tr
from labhelpers.common.state_files import write_text
from labhelpers.trainer.classroom.inventory import GATEWAY, Classroom, TraineeHost
from labhelpers.trainer.classroom.links import ClassLinks, Link, label, read_links, write_links
from labhelpers.trainer.classroom.pages import entry_page
from labhelpers.trainer.classroom.playbook import HostProgressCallback, HostResult, no_progress, play
from labhelpers.trainer.classroom.suggestions import class_command

PUBLIC_KEY = re.compile(r"ssh-ed25519 [A-Za-z0-9+/]{68}")
IDENTITY = re.compile(rf"(?P<login>[A-Za-z0-9_][A-Za-z0-9_.@-]*) (?P<host_key>{PUBLIC_KEY.pattern})")
"""A machine's answer to ``open_link.yml``. Nothing else is accepted: Ansible would evaluate a template in it, here."""

AS_ROOT = {"ansible_become": True, "ansible_become_user": "root"}


def ca_certificate(classroom: Classroom) -> Path:
    """Return the file to which the certificate of Caddy's own CA is fetched."""
    return classroom.directory / "gateway-ca.crt"


def open_links(
    classroom: Classroom,
    links: ClassLinks,
    only: Collection[str] = (),
    until: int | None = None,
    report: HostProgressCallback = no_progress,
) -> tuple[ClassLinks, dict[str, str]]:
    """Give machines a link. One that has a link keeps its token, and the other machines' links are left alone.

    Args:
        links: The options, and the links that are still valid.
        only: The names of the machines; empty for all.
        until: The new expiry of these machines' links, in seconds since 1970; None to keep it.

    Returns:
        All links of the class, and why a machine's link does not work, by name.

    Raises:
        UsageError: The inventory has no gateway.
        HostError: The gateway could not be configured.
    """
    hosts = classroom.chosen(only)
    wanted = {host.name: links.link_for(host.name, until) for host in hosts}
    in_use = tr("its Caddy already serves something else (/etc/caddy/Caddyfile). Use another machine.")
    gateway_key = _require_on_gateway(classroom, "install_gateway.yml", {"in_use": in_use}, report)
    if not PUBLIC_KEY.fullmatch(gateway_key):
        raise HostError(f"{GATEWAY}: {_no_key()}")
    answers = _open_on_machines(classroom, wanted, gateway_key, report)

    problems, tunnels = {}, {}
    for host in hosts:
        answer = answers[host.name]
        if answer.ok and (identity := IDENTITY.fullmatch(answer.text)):
            tunnels[host.name] = _tunnel(host, links, wanted[host.name]) | identity.groupdict()
        else:
            problems[host.name] = answer.problem or _no_key()
    # Only a machine that has accepted the new token gets a tunnel: another one may still have a revoked token.
    links = replace(links, by_machine=links.by_machine | {name: wanted[name] for name in tunnels})
    write_links(classroom, links)
    if tunnels:
        statuses = _configure_gateway(classroom, links, list(tunnels.values()), report)
        for name, tunnel in tunnels.items():
            if (status := statuses.get(tunnel["label"])) != "200":
                problems[name] = _why_no_answer(tunnel, status)
    return links, problems


def _no_key() -> str:
    return tr("it did not return an Ed25519 SSH key")


def _open_on_machines(
    classroom: Classroom, wanted: Mapping[str, Link], gateway_key: str, report: HostProgressCallback
) -> dict[str, HostResult]:
    with tempfile.TemporaryDirectory(prefix="workshop-tokens-") as directory:
        by_machine = {}
        for name, link in wanted.items():
            token_file = Path(directory, label(name))
            write_text(token_file, link.token, mode=0o600)
            not_set_up = tr("JupyterLab does not run there yet: {setup}", setup=class_command(f"setup {name}"))
            by_machine[name] = {"token_file": str(token_file), "until": link.until, "not_set_up": not_set_up}
        variables = {"gateway_key": gateway_key, "links": by_machine}
        return play(classroom, "open_link.yml", variables, only=list(wanted), report=report)


def _tunnel(host: TraineeHost, links: ClassLinks, link: Link) -> dict[str, Any]:
    address, port = host.private or (host.address, host.port)
    names = {"label": label(host.name), "site": links.site(host.name)}
    return {**names, "address": address, "port": port, "until": link.until}


def _configure_gateway(
    classroom: Classroom, links: ClassLinks, tunnels: Sequence[Mapping[str, Any]], report: HostProgressCallback
) -> dict[str, str]:
    """Return the HTTP status of a request through each tunnel, by label."""
    # Also for machines without a link, so that giving them one later needs no restart of Caddy.
    sites = [
        {"name": links.site(host.name), "label": label(host.name), "language": host.language}
        for host in classroom.hosts
    ]
    with tempfile.TemporaryDirectory(prefix="workshop-pages-") as pages:
        for language in LANGUAGES:
            write_text(Path(pages, f"{language}.html"), entry_page(language))
        variables = {"sites": sites, "tunnels": tunnels, "pages": pages, "own_ca": links.own_ca}
        variables["ca_certificate"] = str(ca_certificate(classroom))
        answer = _require_on_gateway(classroom, "configure_gateway.yml", variables, report)
    return dict(re.findall(r"^(\S+) (\d{3})$", answer, re.MULTILINE))


def _why_no_answer(tunnel: Mapping[str, Any], status: str | None) -> str:
    if status == "000":
        return tr(
            "no HTTPS answer from {site}, which probably has no certificate yet. Does that name lead to the gateway, "
            "with ports 80 and 443 open to the Internet? On the gateway: sudo journalctl -u caddy",
            site=tunnel["site"],
        )
    return tr(
        "the gateway does not reach its JupyterLab by SSH at {address}, port {port}. On the gateway: sudo journalctl "
        "-u workshop-link@{label}",
        address=tunnel["address"],
        port=tunnel["port"],
        label=tunnel["label"],
    )


def close_links(
    classroom: Classroom,
    only: Collection[str] = (),
    *,
    end_service: bool = False,
    report: HostProgressCallback = no_progress,
) -> dict[str, HostResult]:
    """Revoke the links of machines, on the gateway and on each machine. A failure of one does not stop the other.

    Both are done whatever is remembered here, so the same call completes one that failed.

    Args:
        only: The names of the machines; empty for all.
        end_service: Also stop JupyterLab for good, instead of restarting it with another token.

    Returns:
        The result of each machine by name, and that of the gateway if it failed.
    """
    names = [host.name for host in classroom.chosen(only)]
    if links := read_links(classroom):
        if not only:  # also those of machines that have left the inventory
            names += [name for name in links.by_machine if name not in names]
        kept = {name: link for name, link in links.by_machine.items() if name not in names}
        write_links(classroom, replace(links, by_machine=kept))
    failures = {}
    if classroom.gateway:
        answer = _on_gateway(classroom, "stop_tunnels.yml", {"labels": list(map(label, names))})
        failures = {} if answer.ok else {GATEWAY: answer}
    return failures | play(classroom, "close_link.yml", {"end_service": end_service}, only=only, report=report)


def _on_gateway(
    classroom: Classroom, playbook: str, variables: Mapping[str, Any], report: HostProgressCallback = no_progress
) -> HostResult:
    if classroom.gateway is None:
        message = tr("{file} has no machine named gateway. docs/machines.md has an example.", file=classroom.file)
        raise UsageError(message)
    alone = Classroom(classroom.file, (classroom.gateway,))
    return play(alone, playbook, {**AS_ROOT, **variables}, report=report)[GATEWAY]


def _require_on_gateway(
    classroom: Classroom, playbook: str, variables: Mapping[str, Any], report: HostProgressCallback
) -> str:
    """Return the output of a playbook's last step on the gateway; raise ``HostError`` if the playbook fails."""
    answer = _on_gateway(classroom, playbook, variables, report)
    if not answer.ok:
        raise HostError(printable(f"{GATEWAY}: {answer.problem}"))
    return answer.text
