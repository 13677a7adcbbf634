"""The trainees' links: their host names, tokens and expiry, as the trainer's machine remembers them.

A link is ``https://NAME.DOMAIN/#TOKEN``. Each trainee has a host name, because pages of one origin can script each
other. The token is the fragment, which a browser does not send, so no log can have it as part of a URL.

Tokens are made here, not on the machines, and one that was revoked or has expired is never given out again.
"""

from __future__ import annotations

import datetime
import re
import secrets
from dataclasses import dataclass, field, replace
from pathlib import Path

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.trainer.classroom.inventory import Classroom

ALPHABET = "abcdefghjkmnpqrstuvwxyz23456789"
"""Without the characters that are mistaken for each other on paper."""
GROUPS, GROUP_LENGTH = 5, 4
"""Twenty characters are 99 bits, and can still be typed."""

LONGEST_LABEL = 63
DOMAIN = re.compile(r"([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)*[a-z]([a-z0-9-]*[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class Link:
    """The link to one machine.

    Attributes:
        token: JupyterLab's token.
        until: When the link expires, in seconds since 1970.
    """

    token: str = field(repr=False)
    until: int

    @property
    def expiry(self) -> datetime.datetime:
        """When the link expires, in this machine's time zone."""
        return datetime.datetime.fromtimestamp(self.until).astimezone()


@dataclass(frozen=True, slots=True)
class ClassLinks:
    """The links of a class, and the options that were last given for them.

    Attributes:
        domain: The domain below which each machine has a name.
        own_ca: True if Caddy's own CA signs the certificates, False for ACME.
        until: When a new link expires, in seconds since 1970.
        by_machine: The links that have not been revoked, by the machine's name in the inventory.
    """

    domain: str
    own_ca: bool
    until: int
    by_machine: dict[str, Link] = field(default_factory=dict)

    def site(self, machine: str) -> str:
        """Return the host name of a machine's link."""
        return f"{label(machine)}.{self.domain}"

    def url(self, machine: str) -> str:
        """Return a machine's link, with its token."""
        return f"https://{self.site(machine)}/#{self.by_machine[machine].token}"

    def valid_at(self, now: float) -> ClassLinks:
        """Return the same without the links that have expired at ``now``, in seconds since 1970."""
        return replace(self, by_machine={name: link for name, link in self.by_machine.items() if link.until > now})

    def link_for(self, machine: str, until: int | None) -> Link:
        """Return a machine's link, or a new one if it has none.

        Args:
            until: The link's new expiry; None to keep it, or for the class's.
        """
        link = self.by_machine.get(machine) or Link(new_token(), self.until)
        return replace(link, until=until or link.until)


def new_token() -> str:
    """Return a random token such as ``k7m2-x9qa-4tfe-hw3n-b8dz``."""
    return "-".join("".join(secrets.choice(ALPHABET) for _ in range(GROUP_LENGTH)) for _ in range(GROUPS))


def label(machine: str) -> str:
    """Return the first label of a machine's host name.

    >>> label("ada"), label("Host_01"), label("vm1.example.org")
    ('ada', 'host-01', 'vm1-example-org')
    """
    return re.sub("[^a-z0-9]+", "-", machine.lower())[:LONGEST_LABEL].strip("-")


def choose_links(
    classroom: Classroom, domain: str | None, until: int | None, own_ca: bool | None, now: float
) -> ClassLinks:
    """Combine the options of ``class links`` with those that were last given, and keep the links that are still valid.

    Args:
        domain: The domain, or None if it was not given.
        until: The expiry in seconds since 1970, or None if it was not given.
        own_ca: Whether Caddy's own CA signs the certificates, or None if it was not given.
        now: The present time, in seconds since 1970.

    Raises:
        UsageError: An option is missing or invalid, or a machine would have no host name of its own.
    """
    earlier = read_links(classroom) or ClassLinks(domain="", own_ca=False, until=0)
    links = replace(
        earlier.valid_at(now),
        domain=(domain or earlier.domain).lower(),
        until=earlier.until if until is None else until,
        own_ca=earlier.own_ca if own_ca is None else own_ca,
    )
    if not DOMAIN.fullmatch(links.domain):
        raise UsageError(
            tr("Give the domain whose host names resolve to the gateway, such as: --domain class.example.org")
        )
    if links.until <= now:
        example = f"{datetime.date.fromtimestamp(now) + datetime.timedelta(days=1)} 18:00"
        raise UsageError(tr("Say when the links expire, in the future, such as: --until '{time}'", time=example))
    labels = [label(host.name) for host in classroom.hosts]
    for host, host_label in zip(classroom.hosts, labels, strict=True):
        if not host_label or labels.count(host_label) > 1:
            message = tr(
                "{name} does not give a valid, unique host name. In the inventory, name it with a-z, 0-9 and hyphens.",
                name=host.name,
            )
            raise UsageError(message)
    return links


def links_file(classroom: Classroom) -> Path:
    """Return the file in which the links of a class are remembered."""
    return classroom.directory / "links.json"


def read_links(classroom: Classroom) -> ClassLinks | None:
    """Return the links of a class, or None if it has none or their file is damaged."""
    return state_files.try_read(links_file(classroom), ClassLinks)


def write_links(classroom: Classroom, links: ClassLinks) -> None:
    """Remember the links of a class, in a file that only its owner may read, and that git ignores."""
    ignored = classroom.directory / ".gitignore"
    if not ignored.exists():  # `class setup` ships whatever is committed to every trainee
        state_files.write_text(ignored, "/.gitignore\n/links.*\n")
    state_files.write(links_file(classroom), links, mode=0o600)
