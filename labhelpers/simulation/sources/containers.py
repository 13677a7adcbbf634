"""Recognises a Compose file or a Kubernetes manifest, and says how to get Patroni's own files from a container.

Neither is read: an operator or a start script decides what Patroni gets, and only the running container shows that.
"""

from __future__ import annotations

import re
from contextlib import suppress

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.suggested_commands import program
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml

# Spilo unsets PATRONI_*, and runit restarts Patroni: github.com/zalando/spilo, postgres-appliance/runit/patroni/run
_SPILO = """
  {run} cat /home/postgres/postgres.yml > {member}.yml
  {run} patronictl -c /home/postgres/postgres.yml show-config > now.yml
  {workshop} simulate {member}.yml now.yml --restart always"""
# github.com/CrunchyData/postgres-operator, internal/patroni/config.go. Percona's operator is a fork of it.
_CRUNCHY = """
  {run} cat /etc/patroni/~postgres-operator_cluster.yaml > common.yml
  {run} cat /etc/patroni/~postgres-operator_instance.yaml > {member}.yml
  {run} env -0 > {member}.env
  {run} patronictl show-config > now.yml
  {workshop} simulate common.yml {member}.yml {member}.env now.yml"""
# Unlike env, /proc also shows the variables that a start script has exported.
_OTHER = r"""
  {run} sh -c 'grep -a "[p]atroni" /proc/[0-9]*/cmdline' | tr '\0' ' '
  {run} cat FILE > {member}.yml
  {run} cat /proc/PID/environ > {member}.env
  {run} patronictl -c FILE show-config > now.yml
  {workshop} simulate {member}.yml {member}.env now.yml"""


def refuse_container_file(text: str, source: str) -> None:
    """Raise ``UnusableSourceError``, with the commands to run, if a text is a Compose file or a manifest."""
    keys = set(re.findall(r"(?m)^(\w+):", text))
    with suppress(UnusableSourceError):  # a template, or a Compose file with tags such as !reset, has only the above
        keys = {key for document in parse_yaml(text, source) for key in section(document)}
    commands = _SPILO if re.search(r"image\W.*spilo|SPILO_|acid\.zalan\.do", text) else _OTHER
    if {"apiVersion", "kind"} <= keys:
        kind = tr("a Kubernetes manifest")
        member = "POD"
        run = "kubectl exec POD --"
        if re.search(r"postgres-operator\.crunchydata\.com|pgv2\.percona\.com", text):
            commands, run = _CRUNCHY, "kubectl exec POD -c database --"
    elif keys & {"services", "include"} and not keys & {"scope", "restapi", "ttl"}:
        user = "-u postgres " if commands == _OTHER else ""  # in a container, root may not read another user's /proc
        kind = tr("a Compose file")
        member = "SERVICE"
        run = f"docker compose exec -T {user}SERVICE"
    else:
        return
    reason = tr(
        "this is {kind}, which Patroni does not read. Get Patroni's own files from each running member ({member}), and "
        "give them together. They contain passwords, so keep them out of Git.",
        kind=kind,
        member=member,
    )
    if commands == _OTHER:
        reason += " " + tr("The first command shows Patroni's PID and its FILE; if it has no file, leave that out.")
    raise UnusableSourceError(source, reason + commands.format(run=run, member=member, workshop=program()))
