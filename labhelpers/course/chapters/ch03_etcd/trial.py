"""Asks systemd what ``/etc/default/etcd`` means, and etcd whether it starts with that.

etcd has no option to validate a configuration. The trial starts it with a temporary data directory, in a network
namespace of its own, so that it neither disturbs the running service nor reaches another member.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping

from labhelpers.common.errors import quoted
from labhelpers.course.toolkit.check_helpers import PROBE_SECONDS
from labhelpers.lab.lab import Lab

DATA_DIRECTORY = "/var/lib/etcd/default"
ENVIRONMENT = f"""\
set -o pipefail
systemd-run --quiet --pipe --collect -E ETCD_NAME=$(hostname) -E ETCD_DATA_DIR={DATA_DIRECTORY} \\
  -p EnvironmentFile=-/etc/default/etcd env -0 | tr '\\n\\0' ' \\n'"""
"""Prints the variables that the service gets at its next start, one on each line. The defaults are the unit's."""

_STARTED = "now serving peer"
_TRIAL = f"""\
ip link set lo up && ip address add "$1" dev lo && data=$(mktemp -d -p /var/tmp) || exit
shift
exec 3< <(exec timeout $((10 * TIME_FACTOR)) env "$@" ETCD_DATA_DIR="$data" etcd 2>&1)
sed '/{_STARTED}/q' <&3
kill $! 2>/dev/null
wait $!
rm -r "$data"
"""
_LEFT_OUT = ("ETCD_WAL_DIR", "ETCD_CONFIG_FILE", "ETCD_LOG_LEVEL", "ETCD_LOG_OUTPUTS")
"""These would make the trial write to the service's files, or hide its log."""


def etcd_objection(lab: Lab, node: str, variables: Mapping[str, str]) -> str | None:
    """Start a trial etcd on a node, and return its complaint about the configuration; None if it has none.

    Args:
        variables: The ``ETCD_*`` variables to try.

    Raises:
        CommandFailedError: The trial could not be set up.
    """
    tried = {name: value for name, value in variables.items() if name not in _LEFT_OUT}
    if tried.get("ETCD_INITIAL_CLUSTER_STATE") == "existing":  # the trial has no cluster to join
        tried["ETCD_INITIAL_CLUSTER_STATE"] = "new"
    arguments = [lab.topology.node(node).address, *(f"{name}={value}" for name, value in tried.items())]
    command = shlex.join(["unshare", "--net", "bash", "-c", _TRIAL, "trial", *arguments])
    log = lab.nodes[node].run(command, timeout=PROBE_SECONDS).stdout
    if unknown := re.search(r'"(unrecognized environment variable)","environment-variable":"(\w+)', log):
        return f"{unknown[1]} {unknown[2]}"
    return None if _STARTED in log else last_error(log) or quoted(log[-300:])


def last_error(log: str) -> str:
    """Return the last error in etcd's log, or an empty string.

    >>> last_error('{"level":"fatal","msg":"discovery failed","error":"no such name"}')
    'no such name'

    Args:
        log: Lines of etcd's log, in JSON.
    """
    errors = re.findall(r'"error":("(?:[^"\\]|\\.)*")', log)
    return quoted(json.loads(errors[-1])) if errors else ""
