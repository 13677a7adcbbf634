"""Checks of chapter 04 for Patroni's files and its service. Patroni decides whether a file works."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters.ch03_etcd import cluster as etcd_cluster
from labhelpers.course.chapters.ch04_patroni.cluster_checks import not_wiped
from labhelpers.course.chapters.ch04_patroni.config import PatroniFault, config_faults, dcs_faults, read_yaml
from labhelpers.course.toolkit import Finding, Findings, check
from labhelpers.course.toolkit.check_helpers import Facts, host_cell, on_cell, probe, run_probes, start_commands
from labhelpers.course.toolkit.tasks import TaskCheck
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab

DCS = "/etc/patroni/dcs.yml"
_TRIAL_TIMEOUT_SECONDS = 60.0
_PATRONICTL = """\
exec 3< <(exec timeout $((30 * TIME_FACTOR)) {runner} patronictl --config-file {path} list --format json 2>&1)
output=$(grep -m 6 -E '^\\[|ERROR|Error' <&3)
kill $! 2>/dev/null
echo "$output" && grep -q '^\\[' <<<"$output"
"""
"""Succeeds if patronictl lists the members. It would retry for ever, so two failures on each etcd member end it."""
_TRY_DCS = f"""\
trial=$(mktemp) && trap 'rm $trial' EXIT
{{ echo 'scope: trial'; cat {DCS}; }} >$trial
{_PATRONICTL.format(runner="", path="$trial")}"""
_VALIDATE = "patroni --validate-config --ignore-listen-port"
_HARMLESS_COMPLAINT = re.compile(r"etcd3\.|bootstrap\.|postgresql\.authentication\.superuser\.password None")
"""``--validate-config`` also rejects the empty keys of Debian's template, and etcd hosts with which Patroni works."""
_LOGGED_ERROR = re.compile(r"(?m)^(?!Traceback).*(?:Error|ERROR|CRITICAL|FATAL|Can not find).*")


def _addresses(lab: Lab) -> dict[str, str]:
    return {spec.name: spec.address for spec in lab.topology.nodes}


def _last_error(output: str) -> str:
    """Return the last error that Patroni or patronictl printed, without its time; empty if there is none."""
    errors = _LOGGED_ERROR.findall(output)
    return quoted(re.sub(r"^[\d :,-]+", "", errors[-1])) if errors else ""


def _patronictl_fault(key: str, fact: Facts) -> PatroniFault:
    reason = _last_error(fact["patronictl"]) or tr("no answer")
    observed = tr("patronictl cannot reach etcd with this file: {reason}", reason=reason)
    return PatroniFault(key, observed, tr("patronictl reaches etcd"))


@check("04.dcs", title=LazyText("Patroni knows the three etcd members"))
def dcs(lab: Lab) -> Findings:
    """Check that each node's ``dcs.yml`` lists the three etcd members, and that patronictl works with it."""
    facts = yield from probe(lab, lab.topology.postgres, dcs=f"cat {DCS}")
    faults = {node: next(_dcs_file_faults(lab, fact["dcs"]), None) for node, fact in facts.items()}
    candidates = [node for node in faults if not faults[node]]
    trials, unreachable = run_probes(lab, candidates, {"patronictl": _TRY_DCS}, _TRIAL_TIMEOUT_SECONDS)
    yield from unreachable
    for node, trial in trials.items():
        if not trial.ok("patronictl"):
            faults[node] = _patronictl_fault("dcs-unusable", trial)
    if trials and all(faults[node] for node in trials):
        yield from etcd_cluster.body(lab)
    hosts = ", ".join(f"{node}:2379" for node in lab.topology.etcd)
    for node, fault in faults.items():
        if fault:
            repair = f"%%file {DCS} postgres\netcd3:\n  hosts: {hosts}"
            hint, remedy = _dcs_hints(fault.key)
            yield Finding(
                fault.key,
                node,
                observed=fault.observed,
                expected=fault.expected,
                hint=hint,
                remedy=remedy,
                command=repair,
            )


def _dcs_file_faults(lab: Lab, text: str) -> Iterator[PatroniFault]:
    document, yaml_error = read_yaml(text)
    if not text:
        yield PatroniFault("dcs-missing", tr("{dcs} is missing or empty", dcs=DCS), "etcd3:")
    elif document is None:
        yield PatroniFault("dcs-yaml", tr("not YAML: {why}", why=yaml_error), "etcd3:")
    else:
        yield from dcs_faults(document, _addresses(lab), lab.topology.etcd)


def _dcs_hints(key: str) -> tuple[str, str]:
    if key == "dcs-v2":
        hint = tr("Which version of etcd's API does this section's name select?")
        return hint, tr("etcd: is the v2 API, off since etcd 3.4. Write etcd3:.")
    if key == "dcs-host":
        return tr("Which setting takes several addresses?"), tr("Write hosts instead of host.")
    if key == "dcs-hosts":
        hint = tr("Are all three etcd members listed, with their client port?")
        return hint, tr("Write each as name:2379, without http://, with commas between them. Port 2380 is for peers.")
    if key == "dcs-unusable":
        hint = tr("What else is in the file? This etcd has no TLS and no password, and Patroni uses only one DCS.")
    else:
        hint = tr("What does {dcs} contain on this node?", dcs=DCS)
    return hint, tr("Write it again: one section, etcd3, with the three hosts.")


@check("04.config", title=LazyText("Each node has its Patroni configuration"))
def config(lab: Lab) -> Findings:
    """Check that every PostgreSQL node has a configuration for this cluster, with which Patroni works."""
    return _config_findings(lab, lab.topology.postgres)


def _config_findings(lab: Lab, nodes: Iterable[str]) -> Findings:
    path = lab.topology.patroni_config
    facts = yield from probe(lab, nodes, config=f"cat {path}")
    faults = {node: list(_config_file_faults(lab, node, fact["config"])) for node, fact in facts.items()}
    as_postgres = "env --chdir=/ runuser -u postgres --"
    probes = {
        "readable": f"{as_postgres} test -r {path}",
        "patronictl": _PATRONICTL.format(runner=as_postgres, path=path),
        "validation": f"{as_postgres} timeout $((25 * TIME_FACTOR)) {_VALIDATE} {path} 2>&1",
    }
    trials, unreachable = run_probes(lab, [node for node in faults if not faults[node]], probes, _TRIAL_TIMEOUT_SECONDS)
    yield from unreachable
    for node, trial in trials.items():
        faults[node] = list(_trial_faults(path, trial))
    if trials and not any(trial.ok("patronictl") for trial in trials.values()):
        yield from etcd_cluster.body(lab)
    hint = tr("This file is generated from {dcs}. Was it generated after your last correction?", dcs=DCS)
    remedy = tr("Correct {dcs} if necessary, then run pg_createconfig_patroni with --force.", dcs=DCS)
    for node, node_faults in faults.items():
        keep_old = f"cp -p {path} {path}.old\n" if facts[node]["config"] else ""
        repair = on_cell(node, f"{keep_old}pg_createconfig_patroni --force {lab.topology.postgres_version} main")
        for fault in node_faults:
            finding = Finding(
                fault.key,
                node,
                observed=fault.observed,
                expected=fault.expected,
                hint=hint,
                remedy=remedy,
                command=repair,
            )
            if fault.key == "config-invalid":  # generating the file again would also undo the trainee's other changes
                finding = replace(
                    finding,
                    hint=tr("Is this setting spelled correctly, and is its value of the right type?"),
                    remedy=tr("Correct this setting in {file}. A text of only digits needs quotes.", file=path),
                    command=on_cell(node, f"{_VALIDATE} {path} | grep -vE '^({_HARMLESS_COMPLAINT.pattern})'"),
                )
            yield finding


def _config_file_faults(lab: Lab, node: str, text: str) -> Iterator[PatroniFault]:
    path = lab.topology.patroni_config
    document, yaml_error = read_yaml(text)
    if not text:
        yield PatroniFault("config-missing", tr("{dcs} is missing or empty", dcs=path), path)
    elif document is None:
        yield PatroniFault("config-yaml", tr("not YAML: {why}", why=yaml_error), path)
    else:
        yield from config_faults(document, node, lab.topology.scope, _addresses(lab), lab.topology.etcd)


def _trial_faults(path: str, trial: Facts) -> Iterator[PatroniFault]:
    if not trial.ok("readable"):
        yield PatroniFault("config-unreadable", tr("the user postgres cannot read {path}", path=path), "postgres")
    elif not trial.ok("patronictl"):
        yield _patronictl_fault("config-dcs", trial)
    for complaint in trial["validation"].splitlines():
        if not _HARMLESS_COMPLAINT.match(complaint):
            setting = quoted(complaint.partition(" ")[0])  # the rest quotes the value, which may be a password
            observed = tr("patroni --validate-config rejects {setting}", setting=setting)
            yield PatroniFault("config-invalid", observed, tr("a valid configuration"))


@check("04.enabled", title=LazyText("Patroni runs on the three nodes, and starts at boot"))
def enabled(lab: Lab) -> Findings:
    """Check that Patroni is enabled on every PostgreSQL node, answers, and has started PostgreSQL."""
    return _service_findings(lab, lab.topology.postgres)


# Not declared with @task, so that each mistake keeps its own repair, such as that for a start on the wrong node.
FIRST_PATRONI = TaskCheck(
    "task.first-patroni",
    LazyText("Patroni runs on pg-1, and starts at boot"),
    lambda lab: _service_findings(lab, lab.topology.postgres[:1]),
    holds_until="04.enabled",
)


def _service_findings(lab: Lab, nodes: Iterable[str]) -> Findings:
    unit = lab.topology.patroni_unit
    facts = yield from probe(
        lab,
        nodes,
        enabled=f"systemctl is-enabled {unit}",
        active=f"systemctl is-active {unit}",
        configured=f"test -s {lab.topology.patroni_config}",
        log=f'journalctl -q "_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID {unit})" -n 40 -o cat',
    )
    for node, fact in facts.items():
        if not fact.ok("configured"):  # systemctl start then does nothing, and succeeds
            yield from _config_findings(lab, [node])
        elif fact["active"] in ("active", "failed"):
            yield from _start_findings(lab, node, fact)
        else:
            yield Finding(
                "patroni-stopped",
                node,
                observed=f"systemctl is-active {unit}: {fact['active'] or '?'}",
                expected="active",
                hint=tr("The service is called {unit}. Was it started on this node?", unit=unit),
                remedy=tr("enable is for every boot, start is for now; --now does both."),
                command=on_cell(node, start_commands(unit, fact["enabled"])),
                starts="patroni",
            )
        if fact["enabled"] != "enabled":
            yield Finding(
                "patroni-not-enabled",
                node,
                observed=f"systemctl is-enabled {unit}: {fact['enabled'] or '?'}",
                expected="enabled",
                hint=tr("What happens to this member when its node restarts?"),
                remedy=tr("start is for now, enable is for every boot."),
                command=on_cell(node, start_commands(unit, fact["enabled"])),
                starts="patroni",
            )


def _start_findings(lab: Lab, node: str, fact: Facts) -> Findings:
    """Yield why a Patroni that was started does not run its PostgreSQL; nothing if it does."""
    has_exited = fact["active"] == "failed"
    status = None if has_exited else lab.patroni.node_status(node, timeout=3)
    if status and status.get("state") == "running":
        return
    if "system ID mismatch" in fact["log"]:
        is_too_late = node == lab.topology.postgres[0] and lab.patroni.known_leader() is None
        yield _initialised_elsewhere(lab, node) if is_too_late else not_wiped(lab, node)
        return
    if status:
        observed = tr("Patroni answers, but the state of PostgreSQL is “{state}”", state=status.get("state"))
    else:
        observed = tr("Patroni has exited") if has_exited else tr("Patroni does not answer on port 8008 yet")
    if error := _last_error(fact["log"]):
        observed = tr("{state}; its last error: {error}", state=observed, error=error)
    if not status and (error or has_exited):
        yield from _config_findings(lab, [node])
    unit = lab.topology.patroni_unit
    yield Finding(
        "patroni-not-running",
        node,
        observed=observed,
        expected=tr("Patroni runs PostgreSQL"),
        hint=tr("A start takes a few seconds. If this lasts, read the log: journalctl -u {unit}", unit=unit),
        remedy=tr("Correct what the log reports, then restart Patroni: it does not start again by itself."),
        command=on_cell(node, f"journalctl -u {unit} -n 20 --no-pager\nsystemctl restart {unit}"),
        starts="patroni",
    )


def _initialised_elsewhere(lab: Lab, node: str) -> Finding:
    """Return the finding for a cluster without a leader, whose system identifier is not that of the first node."""
    unit, others = lab.topology.patroni_unit, " ".join(lab.topology.replicas(node))
    hint = tr("On which node was Patroni started first? etcd now holds the system identifier of that node's instance.")
    remedy = tr(
        "If the cluster has never had a leader: stop Patroni on the other nodes, delete the cluster's keys in etcd, "
        "then start Patroni on {node}.",
        node=node,
    )
    ssh = command_hint("ssh", lab.name)
    return Finding(
        "initialised-elsewhere",
        node,
        observed=tr("Patroni has exited with “system ID mismatch”: another node has initialised the cluster"),
        expected=tr("{node} initialises the cluster", node=node),
        hint=hint,
        remedy=remedy,
        command=host_cell(
            f"for node in {others}; do {ssh} $node systemctl disable --now {unit}; done\n"
            f"{ssh} {lab.topology.etcd[0]} etcdctl del --prefix {patroni_key(lab.topology.scope, '')}\n"
            f"{ssh} {node} systemctl enable --now {unit}"
        ),
        starts="patroni",
    )
