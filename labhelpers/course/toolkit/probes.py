"""Reads the lab's state for a task. A read that fails raises an error, which the card then shows.

``nodes`` are names of nodes or groups, separated by spaces. A script runs as root, and may use the functions of
:data:`TOOLS` and the variables of ``Topology.fill``.
"""

from __future__ import annotations

import json
from typing import Any

from labhelpers.common.errors import failure_reason
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.course.toolkit.check_helpers import PROBE_SECONDS, ReadFailedError
from labhelpers.lab.lab import Lab

TOOLS = """\
sql() { runuser -u postgres -- timeout $((5 * TIME_FACTOR)) psql -XAtc "$@"; }
holds() { [ "$(sql "$@")" = t ]; }
shows() { [ "$(sql "show $1")" = "$2" ]; }
admits() { psql -w -h "$(hostname)" -U "$1" -d "$2" -c '' 2>&1 | grep 'no password supplied'; }
installed() { for each; do [ "$(dpkg-query -W -f '${db:Status-Status}' $each)" = installed ] || return; done; }
active() { systemctl is-active -q "$1"; }
ended() { [[ $(systemctl is-active "$1") =~ ^(inactive|failed)$ ]]; }
log() { journalctl -qu "${1:-$patroni_unit}" -o cat; }
"""
_PSQL_ERRORS = ("psql: error:", "ERROR:  ")


def run_script(lab: Lab, nodes: str, script: str) -> list[CommandResult]:
    """Run a script on several nodes at once, and return each one's result, whatever its exit status.

    Raises:
        ReadFailedError: A node does not answer, or the script printed nothing because ``psql`` failed.
    """
    results = lab.nodes.try_run(nodes.split(), lab.topology.fill(TOOLS + script), timeout=PROBE_SECONDS)
    for result in results:
        if result.exited is None or (not result.stdout and any(error in result.stderr for error in _PSQL_ERRORS)):
            raise ReadFailedError(result.node, failure_reason(result))
    return results


def script_outputs(lab: Lab, nodes: str, script: str) -> dict[str, str]:
    """Return a script's output on each node, without surrounding white space."""
    return {result.node: result.stdout.strip() for result in run_script(lab, nodes, script)}


def script_output(lab: Lab, node: str, script: str) -> str:
    """Return a script's output on one node, without surrounding white space."""
    return run_script(lab, node, script)[0].stdout.strip()


def file_text(lab: Lab, node: str, path: str) -> str:
    """Return a file's text, without surrounding white space. Unlike ``script_output``, it fails if ``cat`` does."""
    [result] = run_script(lab, node, f"cat {path}")
    if result.failed:
        raise ReadFailedError(node, failure_reason(result))
    return result.stdout.strip()


def failing_nodes(lab: Lab, nodes: str, script: str) -> str:
    """Return the nodes on which a script fails, for a message: "pg-2, pg-3". Empty if it succeeds on all."""
    return ", ".join(result.node for result in run_script(lab, nodes, script) if result.failed)


def not_restarted(lab: Lab, nodes: str, path: str) -> list[str]:
    """Return the nodes on which Patroni was started before a file last changed."""
    script = f"""start=$(systemctl show --timestamp=us+utc -P ExecMainStartTimestamp $patroni_unit)
[ -z "$start" ] || find {path} -newermt "$start" """
    return [node for node, newer_file in script_outputs(lab, nodes, script).items() if newer_file]


def rest_api(lab: Lab, node: str, path: str = "patroni") -> Any:
    """Return the JSON of an endpoint of Patroni. Unlike ``curl``, this follows the member's port, TLS and password.

    Raises:
        PatroniUnreachableError: Patroni does not answer, or answers with an error status.
        ReadFailedError: The answer is not JSON.
    """
    if path in ("config", "history"):
        lab.patroni.get(node, "cluster")  # makes Patroni read the DCS; these two come from its last reading
    try:
        return json.loads(lab.patroni.get(node, path))
    except ValueError as error:
        raise ReadFailedError(node, tr("the answer to GET /{path} is not JSON", path=path)) from error
