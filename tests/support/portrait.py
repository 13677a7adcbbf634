"""Captures what the chapters build on a lab's nodes, as far as a later chapter can notice it.

Table data and timelines are left out, because experiments change both.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labhelpers.lab.lab import Lab
from tests.support.instance import SCOPE, VERSION

Portrait = dict[str, str]
"""The contents of each captured item, by node and item."""

LOOK = rf"""
find /etc /var/lib/postgresql -path /var/lib/postgresql/{VERSION} -prune -o -type f -print0 | xargs -0 sha256sum |
  awk '{{ print $2, $1 }}'
find /etc -type l -printf '%p %l\n'
dpkg-query -W -f '${{Package}} ${{Version}}\n'
[ ! -e /var/run/postgresql/.s.PGSQL.5432 ] || sudo -u postgres psql -XAtF ' ' <<'SQL'
select 'role', rolname, rolsuper, rolreplication, rolcanlogin from pg_roles;
select 'database', datname, pg_get_userbyid(datdba) from pg_database;
SQL
"""
MADE_ANEW = ("/etc/ssl/", "/etc/ssh/", "/etc/shadow", "/etc/machine-id", "/etc/ld.so.cache", "/.ssh/")
"""Files with keys, times or random numbers: only that they exist is compared."""
PATRONIS_OWN = (f"/etc/postgresql/{VERSION}/main/", f"/var/lib/postgresql/{SCOPE}.pgpass")
"""Patroni writes these, and differently on a node that has been a replica. Its settings are compared instead."""


def portrait(lab: Lab) -> Portrait:
    """Capture the nodes' current state, and Patroni's dynamic configuration."""
    contents: Portrait = {}
    for result in lab.nodes.run(lab.topology.names, LOOK, timeout=120):
        for line in result.stdout.splitlines():
            name, _, value = line.partition(" ")
            if name.startswith(PATRONIS_OWN):
                continue
            if name in ("role", "database"):
                name, value = line, ""
            contents[f"{result.node} {name}"] = "" if any(part in name for part in MADE_ANEW) else value
    if lab.patroni.known_leader():
        contents |= {f"DCS {name}": value for name, value in _flat(lab.patroni.config())}
    return contents


def _flat(settings: Mapping[str, Any], above: str = "") -> Iterator[tuple[str, str]]:
    for name, value in settings.items():
        if isinstance(value, Mapping):
            yield from _flat(value, f"{above}{name}.")
        elif value is not None:  # a section that is still empty
            yield f"{above}{name}", str(value)


def changes(before: Portrait, after: Portrait) -> Portrait:
    """Return the added and changed items. A removed item has the value "gone"."""
    differences = {name: value for name, value in after.items() if before.get(name) != value}
    return differences | dict.fromkeys(before.keys() - after.keys(), "gone")
