"""Finds out whether Patroni rejects the dynamic configuration, which ``patronictl`` stores without validating it.

Patroni logs the rejection only once. So a member's own Patroni is asked to load the configuration again, in a separate
process, unless the copy that it saves of the accepted configuration is up to date.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from labhelpers.common.errors import LabError, quoted
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import TIMES, unreadable_times
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.diagnosis.node_reports import SECONDS, Runs
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.topology import Topology

KIND = "config-refused"
REJECTION = "Exception when setting dynamic_configuration"
_LOAD = (
    "import json, sys; from patroni.config import Config; "
    "Config(sys.argv[1], None).set_dynamic_configuration(json.loads(sys.argv[2]))"
)


def rejected_config(patroni: Patroni, nodes: Runs, running: Sequence[str], topology: Topology) -> list[Problem]:
    """Return a problem if Patroni rejects the whole dynamic configuration."""
    try:
        config = patroni.config(*running)
    except LabError:  # the other diagnoses say why no member answers
        return []
    edit = f"patronictl edit-config {topology.scope}"
    if bad_settings := unreadable_times(config):
        text = tr(
            "Patroni can't read {setting} in the DCS. Until it can, it applies no change of PostgreSQL's parameters",
            setting=", ".join(f"{name}: {value}" for name, value in bad_settings.items()),
        )
        defaults = " ".join(f"-s {name}={TIMES[name]}" for name in bad_settings)
        return [Problem(KIND, None, text, remedy=f"{edit} {defaults}", is_permanent=True)]
    if not config or not (error := _error_of(config, nodes, running[:1], topology)):
        return []
    text = tr("Patroni rejects the dynamic configuration, and applies none of its changes ({error})", error=error)
    parameters = section(config, "postgresql").get("parameters")
    if parameters and not isinstance(parameters, Mapping):
        remedy = tr(
            "with {edit}, write each line below parameters as name: value, instead of {found}",
            edit=edit,
            found=quoted(json.dumps(parameters)),
        )
    else:
        remedy = tr("undo the last change with {edit}", edit=edit)
    return [Problem(KIND, None, text, remedy=remedy, is_permanent=True)]


def _error_of(config: Mapping[str, Any], nodes: Runs, names: Sequence[str], topology: Topology) -> str:
    """Return the exception with which a node's Patroni rejects a configuration; empty if it logs none."""
    script = (
        f"config={shlex.quote(json.dumps(config))}\n"
        f"jq -e --argjson config \"$config\" '. == $config' {topology.data_directory}/patroni.dynamic.json ||\n"
        f"python3 -IBc '{_LOAD}' {topology.patroni_config} \"$config\""
    )
    errors = [result.stderr for result in nodes.try_run(names, script, timeout=SECONDS) if REJECTION in result.stderr]
    return quoted(errors[0].strip().splitlines()[-1]) if errors else ""
