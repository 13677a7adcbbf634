"""The conditions on logins.

Those on ``pg_hba`` try a login without a password, which PostgreSQL refuses or asks a password for.
``clients`` and ``servers`` are names of nodes, separated by spaces; ``clients`` may also be groups.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
import unicodedata

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import tr
from labhelpers.course.toolkit.probes import script_outputs
from labhelpers.course.toolkit.tasks import NotDoneError
from labhelpers.lab.lab import Lab


def expect_admitted(
    lab: Lab, role: str, options: str, *, clients: str = "postgres", servers: str = "$HOSTNAME"
) -> list[str]:
    """Expect that a rule admits a role with these options of libpq; by default each node connects to itself.

    Returns:
        The servers that ask for no password.
    """
    login = f'psql -Xw "host=$server user={role} connect_timeout=$((3 * TIME_FACTOR)) {options}" -c "" 2>&1'
    script = f"for server in {servers}; do echo $server \"$({login} | tr '\\n' ' ')\"; done"
    trusting_servers = []
    for line in "\n".join(script_outputs(lab, clients, script).values()).splitlines():
        server, _, error = line.strip().partition(" ")
        if not error or "does not exist" in error:  # the role is looked up only after the authentication
            trusting_servers.append(server)
        elif "no password supplied" not in error:
            reason = quoted(error.rpartition("FATAL:")[2])
            raise NotDoneError(tr("{node} refuses {role}: {reason}", node=server, role=role, reason=reason))
    return trusting_servers


def expect_password(lab: Lab, role: str, options: str, **nodes: str) -> None:
    """Expect what :func:`expect_admitted` does for the same arguments, and that each server asks for a password."""
    if servers := expect_admitted(lab, role, options, **nodes):
        raise NotDoneError(tr("{node} lets {role} in without a password", node=servers[0], role=role))


def expect_valid_rules(lab: Lab, nodes: str) -> None:
    """Expect that PostgreSQL can load the ``pg_hba.conf`` of these nodes."""
    for reason in filter(None, script_outputs(lab, nodes, "sql 'select min(error) from pg_hba_file_rules'").values()):
        raise NotDoneError(tr("PostgreSQL cannot load pg_hba.conf: {reason}", reason=reason))


def is_password_of(role: str, password: str, verifier: str) -> bool:
    """Return whether a password matches ``pg_authid.rolpassword``. No login can test that under a ``trust`` rule.

    The formats are in https://www.postgresql.org/docs/current/catalog-pg-authid.html, and StoredKey in RFC 5802.
    """
    scram = re.fullmatch(r"SCRAM-SHA-256\$(\d+):(.+)\$(.+):.+", verifier)
    if scram is None:
        return verifier == "md5" + hashlib.md5((password + role).encode(), usedforsecurity=False).hexdigest()
    normalized = unicodedata.normalize("NFKC", password).encode()  # the part of SASLprep that affects letters
    salted = hashlib.pbkdf2_hmac("sha256", normalized, base64.b64decode(scram[2]), int(scram[1]))
    return hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest() == base64.b64decode(scram[3])
