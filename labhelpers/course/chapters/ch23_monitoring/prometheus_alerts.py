"""Reads the alerts of the Prometheus server on the backup node, and waits for them.

A rule of severity ``info`` reports a past event for an hour, so it counts only if ``wait_for`` names it.

alerts.wait_for(lab, "NoLeader", "EtcdNoQuorum")
alerts.wait_until_quiet(lab)
"""

from __future__ import annotations

import json
import math
import shlex
import time
from datetime import datetime
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import seconds, tr
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from labhelpers.recording.text_table import NOTHING, TextTable

TIMEOUT_SECONDS = 90.0


def values(lab: Lab, expression: str) -> list[float]:
    """Evaluate a PromQL expression now.

    Args:
        expression: An expression whose result is an instant vector.

    Returns:
        The value of each series; empty if there is no series.

    Raises:
        CommandFailedError: Prometheus does not answer, or rejects the expression.
    """
    return [float(series["value"][1]) for series in _query(lab, expression)]


def wait_for(lab: Lab, *names: str) -> TextTable:
    """Wait until several rules fire at the same time.

    Args:
        *names: The names of the rules.

    Returns:
        A table with a row for each named rule, and for each other warning or critical rule that fires.

    Raises:
        CommandFailedError: Prometheus does not answer.
        WaitTimeoutError: A rule does not fire within ``TIMEOUT_SECONDS``.
    """

    def firing_rules() -> list[dict[str, Any]]:
        rules = [rule for rule in _rules(lab, *names) if rule["state"] == "firing"]
        return rules if set(names) <= {rule["name"] for rule in rules} else []

    goal = tr("these alerts to fire: {names}", names=", ".join(names))
    rules = wait_until(firing_rules, goal=goal, timeout=TIMEOUT_SECONDS, every=1.0, last_state=lambda: _states(lab))
    return TextTable(
        {tr("alert"): rule["name"], "severity": rule["labels"].get("severity", NOTHING), tr("fires for"): _where(rule)}
        for rule in rules
    )


def wait_until_quiet(lab: Lab) -> None:
    """Wait for a new commit of the probe, and then until no warning or critical rule is pending or firing.

    A Prometheus that has no data or has not evaluated its rules yet has no alerts either, and does not count as quiet.

    Raises:
        CommandFailedError: Prometheus does not answer.
        WaitTimeoutError: One of the two waits took longer than ``TIMEOUT_SECONDS``.
    """
    new_commit = f"postgres_probe_commit_time_seconds >= {int(time.time())}"  # the nodes have this machine's clock
    wait_until(lambda: values(lab, new_commit), goal=tr("a commit of the probe"), timeout=TIMEOUT_SECONDS, every=0.5)
    committed_at = time.time()

    def is_quiet(rule: dict[str, Any]) -> bool:
        is_recent = datetime.fromisoformat(rule["lastEvaluation"]).timestamp() > committed_at
        return is_recent and (rule["health"], rule["state"]) == ("ok", "inactive")

    wait_until(
        lambda: {is_quiet(rule) for rule in _rules(lab)} == {True},
        goal=tr("all alerts to end"),
        timeout=TIMEOUT_SECONDS,
        every=0.5,
        last_state=lambda: _states(lab),
    )
    print(tr("The probe commits, and no warning or critical alert is active."))


def confirm_none_fired(lab: Lab, start: float) -> TextTable:
    """Confirm that no warning or critical rule fired in a period that ends now, and show which were pending.

    Args:
        start: The beginning of the period, as from ``time.time``.

    Returns:
        A table with each rule's highest state, and the longest time for which its condition held.

    Raises:
        CommandFailedError: Prometheus does not answer.
        LabError: A rule fired.
    """
    period = f"[{math.ceil(time.time() - start)}s]"
    firing = _query(lab, f'ALERTS{{alertstate="firing", severity!="info"}}{period}')
    fired = {series["metric"]["alertname"] for series in firing}
    if fired:
        raise LabError(tr("No alert should have fired, but these did: {names}", names=", ".join(sorted(fired))))
    held_seconds: dict[str, float] = {}
    for series in _query(lab, f"ALERTS_FOR_STATE{period}"):  # its value is the time at which the alert became pending
        name = series["metric"]["alertname"]
        longest = max(at - float(pending_since) for at, pending_since in series["values"])
        held_seconds[name] = max(longest, held_seconds.get(name, 0.0))
    return TextTable(
        {
            tr("alert"): name,
            tr("highest state"): "pending" if name in held_seconds else "inactive",
            tr("condition held for"): seconds(held_seconds[name]) if name in held_seconds else NOTHING,
        }
        for name in (rule["name"] for rule in _rules(lab))
    )


def _get(lab: Lab, path: str, *curl_options: str) -> Any:
    """Return the data of a response of Prometheus's HTTP API."""
    request = shlex.join([f"http://localhost:9090/api/v1/{path}", *curl_options])
    command = f"curl -sSfG -m 10 --retry 4 --retry-connrefused {request}"  # Prometheus may still be starting
    return json.loads(lab.nodes[lab.topology.backup[0]].run(command).stdout)["data"]


def _query(lab: Lab, expression: str) -> list[dict[str, Any]]:
    return list(_get(lab, "query", "--data-urlencode", f"query={expression}")["result"])


def _rules(lab: Lab, *info_names: str) -> list[dict[str, Any]]:
    """Return the alerting rules; of those with the severity ``info``, only the named ones."""
    rules = [rule for group in _get(lab, "rules?type=alert")["groups"] for rule in group["rules"]]
    return [rule for rule in rules if rule["labels"].get("severity") != "info" or rule["name"] in info_names]


def _states(lab: Lab) -> str:
    """Describe the rules that are active or cannot be evaluated, for the message of a timeout."""
    states = {rule["name"]: rule.get("lastError") or rule["state"] for rule in _rules(lab)}
    return ", ".join(f"{name}: {state}" for name, state in states.items() if state != "inactive") or NOTHING


def _where(rule: dict[str, Any]) -> str:
    """Return the most specific label of each of a rule's firing alerts."""
    label_sets = [alert["labels"] for alert in rule["alerts"] if alert["state"] == "firing"]
    keys = ("slot", "instance", "scope", "job")
    return ", ".join(sorted(next((labels[key] for key in keys if key in labels), NOTHING) for labels in label_sets))
