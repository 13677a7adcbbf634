"""Declares chapter 03, on etcd: three etcd services are installed and form one cluster."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from urllib.parse import urlsplit

from labhelpers.common.errors import EtcdUnreachableError, quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch03_etcd.config import EtcdFault, faults, members_of, parse_environment
from labhelpers.course.chapters.ch03_etcd.trial import DATA_DIRECTORY, ENVIRONMENT, etcd_objection, last_error
from labhelpers.course.chapters.shared_faults import ETCD, ETCD_MEMBERS, change_etcd_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, change_file
from labhelpers.course.toolkit.check_helpers import Facts, on_cell, probe
from labhelpers.course.toolkit.etcd_remedies import etcd_wide_findings, rejoin_instructions
from labhelpers.course.toolkit.probes import failing_nodes
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.repair_tests import HEALTHY_TIMEOUT_SECONDS, RepairTest
from labhelpers.course.toolkit.tasks import NotDoneError, TaskCheck, task
from labhelpers.lab.clients.etcd import EtcdMember, EtcdStatus
from labhelpers.lab.diagnosis import why_etcd_fails
from labhelpers.lab.diagnosis.etcd import LAST_RUN, outside_line, peer_url
from labhelpers.lab.diagnosis.etcd_membership import member_of, statuses_of
from labhelpers.lab.lab import Lab

COMMANDS = ("etcd", "etcdctl", "curl", "jq", "ping")
FILE = "/etc/default/etcd"
RETENTION = "ETCD_AUTO_COMPACTION_RETENTION"
"""The setting for compaction. Its default, 0, keeps every revision.

See https://etcd.io/docs/v3.5/op-guide/maintenance/#auto-compaction
"""
_LOCAL_MEMBERS = "systemctl is-active -q etcd && etcdctl --command-timeout $((2 * TIME_FACTOR))s member list"
TEMPLATE = """\
ETCD_NAME='{{ node }}'
ETCD_DATA_DIR='/var/lib/etcd/default'
ETCD_AUTO_COMPACTION_RETENTION='1h'
ETCD_LISTEN_PEER_URLS='http://127.0.0.1:2380,http://{{ address }}:2380'
ETCD_LISTEN_CLIENT_URLS='http://127.0.0.1:2379,http://{{ address }}:2379'
ETCD_INITIAL_ADVERTISE_PEER_URLS='http://{{ address }}:2380'
ETCD_INITIAL_CLUSTER_STATE='new'
ETCD_INITIAL_CLUSTER_TOKEN='etcd-cluster'
ETCD_INITIAL_CLUSTER='e1=http://{{ addresses.e1 }}:2380,e2=http://{{ addresses.e2 }}:2380,\
e3=http://{{ addresses.e3 }}:2380'
ETCD_ADVERTISE_CLIENT_URLS='http://{{ address }}:2379'
"""


@check("03.packages", title=LazyText("etcd is installed on the three etcd nodes"))
def packages(lab: Lab) -> Findings:
    """Check that each etcd node has the etcd service and the commands that the chapter uses."""
    script = "for c in " + " ".join(COMMANDS) + "; do command -v $c >/dev/null && echo $c; done"
    facts = yield from probe(lab, lab.topology.etcd, commands=script, unit="systemctl cat etcd")
    for node, fact in facts.items():
        missing = [command for command in COMMANDS if command not in fact["commands"].split()]
        if not fact.ok("unit") and "etcd" not in missing:
            missing.insert(0, "etcd.service")
        if missing:
            cell = on_cell(node, "apt-get install -y etcd-server etcd-client curl iputils-ping jq", "--timeout 300")
            yield Finding(
                "package-missing",
                node,
                observed=tr("missing: {missing}", missing=", ".join(missing)),
                expected="etcd-server etcd-client curl iputils-ping jq",
                hint=tr("Did the installation end well on this node? Debian has no package named etcd."),
                remedy=tr("Install the server and the client. Packages that are already installed stay as they are."),
                command=cell,
            )


@task(
    "etcd-installed",
    packages.title,
    LazyText("Each node needs both etcd-server and etcd-client. In a cell, apt-get also needs -y."),
    "%%on e1 e2 e3, apt-get install -y",
)
def installed(lab: Lab) -> None:
    for package in ("etcd-server", "etcd-client"):
        if nodes := failing_nodes(lab, "etcd", f"installed {package}"):
            raise NotDoneError(tr("{package} is not installed on {nodes}", package=package, nodes=nodes))


@check("03.config", title=LazyText("The three configurations describe one cluster"))
def config(lab: Lab) -> Findings:
    """Check that ``/etc/default/etcd`` describes the same cluster on the three etcd nodes."""
    return _config_findings(lab, lab.topology.etcd)


def _first_member_findings(lab: Lab) -> Findings:
    """Check that the first etcd node has a configuration with which etcd starts, and that sets compaction."""
    yield from _config_findings(lab, lab.topology.etcd[:1])
    yield from _compaction_findings(lab, lab.topology.etcd[:1], in_service=False)


# Not declared with @task, so that each mistake keeps the hints that it has in the chapter's checks.
FIRST_MEMBER = TaskCheck("task.first-etcd-member", LazyText("e1 has its configuration"), _first_member_findings, None)


def _config_findings(lab: Lab, nodes: Sequence[str]) -> Findings:
    """Yield the mistakes in the nodes' files or, if none is known, the objections of etcd itself."""
    facts = yield from probe(lab, nodes, variables=ENVIRONMENT, file=f"cat {FILE}", members=_LOCAL_MEMBERS)
    files = {node: parse_environment(fact.require("variables"), fact["file"]) for node, fact in facts.items()}
    addresses = {spec.name: spec.address for spec in lab.topology.nodes}
    mistakes = list(faults(files, addresses, lab.topology.etcd))
    # A member that joins a running cluster rightly has the state `existing`.
    cluster_exists = any(fact["members"] and not _is_alone(fact) for fact in facts.values())
    for node, file in files.items():
        if not cluster_exists and (state := file.get("ETCD_INITIAL_CLUSTER_STATE", "new")) != "new":
            mistakes.append(EtcdFault("config-state", node, "ETCD_INITIAL_CLUSTER_STATE", state, "new"))
        if (directory := file.get("ETCD_DATA_DIR")).rstrip("/") != DATA_DIRECTORY:
            mistakes.append(EtcdFault("config-directory", node, "ETCD_DATA_DIR", directory, DATA_DIRECTORY))
    yield from map(_explain, mistakes)
    for node, file in files.items():
        if not mistakes and (objection := etcd_objection(lab, node, file.values)):
            yield Finding(
                "config-rejected",
                node,
                observed=tr("etcd rejects the configuration: {reason}", reason=objection),
                expected=tr("etcd starts with this configuration"),
                hint=tr("Which line of {file} is the message about? Check its name and its value.", file=FILE),
                remedy=tr("Correct that line. A comment needs a line of its own, and a duration is written as 1h."),
                command=f"%%file {FILE} {node}\n{TEMPLATE}",
            )


def _is_alone(fact: Facts) -> bool:
    """Return whether the probe ``members`` shows the single-member cluster that the package has started."""
    return "localhost:2380" in fact["members"]


def _explain(fault: EtcdFault) -> Finding:
    """Return the finding, with hints and a repair, for a mistake in an etcd configuration file."""
    value = fault.value.replace("\u00a0", "⍽").replace("\u200b", "⍽").replace(" ", "␣")
    problem = _PROBLEMS[fault.key if fault.value else "config-missing"]
    observed = problem.translate(variable=fault.variable, value=value)
    if fault.key == "config-cluster" and (entries := _unexpected_entries(fault)):
        observed = tr("{variable} has a wrong address or port in {entries}", variable=fault.variable, entries=entries)
    hint, remedy = _HINTS[fault.key]()
    return Finding(
        fault.key,
        fault.node,
        observed=observed,
        expected=f"{fault.variable}={fault.expected}",
        hint=hint,
        remedy=remedy,
        command=_repair_cell(fault),
    )


def _unexpected_entries(fault: EtcdFault) -> str:
    """Return the entries of a member list whose URL is no node's peer URL."""
    peers = members_of(fault.expected, {})
    addresses = {node: str(urlsplit(url).hostname) for node, url in peers.items()}
    members = members_of(fault.value, addresses)
    return ", ".join(f"{name}={url}" for name, url in members.items() if url and url not in peers.values())


def _repair_cell(fault: EtcdFault) -> str:
    if fault.key in ("config-missing", "config-plus"):
        return f"%%file {FILE} etcd\n{TEMPLATE}"
    line = f"{fault.variable}='{fault.expected}'"
    script = f"sed -i '/^{fault.variable}\\b/d' {FILE}\necho \"{line}\" >> {FILE}\nsystemctl restart --no-block etcd"
    return on_cell(fault.node, script)


_PROBLEMS = {
    "config-missing": LazyText("{variable} is not set by a line of the form NAME='value'"),
    "config-plus": LazyText("{variable} is written with +=, which systemd ignores"),
    "config-space": LazyText("{variable}={value} contains a space or an invisible character"),
    "config-cluster": LazyText("{variable}={value} does not list the three members, each as name=URL"),
    "config-name": LazyText("{variable}={value} is not the name that the member list gives to this node's address"),
    "config-token": LazyText("{variable}={value} differs from the other members' token"),
    "config-peer": LazyText("{variable}={value} is not this member's URL in the member list"),
    "config-client": LazyText("{variable}={value} is not the one URL at which remote clients reach this member"),
    "config-listen": LazyText("{variable}={value} has no URL with this node's IP address and the right port"),
    "config-loopback": LazyText("{variable}={value} lacks the local URL at which etcdctl connects"),
    "config-directory": LazyText("{variable}={value} is not the package's data directory, which the next steps use"),
    "config-state": LazyText("{variable}={value} does not create a cluster, and there is none to join"),
    "config-compaction": LazyText("{variable}={value} does not turn compaction on"),
}
_HINTS = {
    "config-missing": lambda: (
        tr("Does {file} have a line for this variable on this node?", file=FILE),
        tr("Write each setting as NAME='value' on a line of its own, without # or export before it."),
    ),
    "config-plus": lambda: (
        tr("This file is not a shell script: systemd reads it."),
        tr("Write the whole value on one line, with = instead of +=."),
    ),
    "config-space": lambda: (
        tr("Look for an invisible character."),
        tr("ETCD_INITIAL_CLUSTER must not contain spaces, not even after a comma."),
    ),
    "config-cluster": lambda: (
        tr("Which members does ETCD_INITIAL_CLUSTER name, and are they the same on every node?"),
        tr(
            "The value is the same on the three nodes, character by character: three names, three addresses, port 2380."
        ),
    ),
    "config-name": lambda: (
        tr("Which setting tells this node which entry of the member list is its own?"),
        tr("ETCD_NAME is the name that ETCD_INITIAL_CLUSTER gives to this node's address."),
    ),
    "config-token": lambda: (
        tr("One setting must be the same on the three nodes, but is not."),
        tr(
            "The token is part of the cluster's identity from the start: another token means another cluster. "
            "Use the same token everywhere, then run %check."
        ),
    ),
    "config-peer": lambda: (
        tr("At which address do the other members reach this one?"),
        tr("A member advertises its own peer URL, the one ETCD_INITIAL_CLUSTER has for it."),
    ),
    "config-client": lambda: (
        tr("Which address does this member give to clients?"),
        tr("Each member advertises only its own client URL."),
    ),
    "config-listen": lambda: (
        tr("Check the address and the port. etcd listens on IP addresses, not on host names."),
        tr("Listen on the node's address: port 2380 for peers, 2379 for clients. etcdctl also needs 127.0.0.1:2379."),
    ),
    "config-loopback": lambda: (
        tr("To which address does etcdctl connect by default?"),
        tr("Add http://127.0.0.1:2379 to the list."),
    ),
    "config-directory": lambda: (
        tr("In which directory does Debian's etcd keep its data?"),
        tr("Keep the package's directory: the user etcd owns it, and the next steps use it."),
    ),
    "config-state": lambda: (
        tr("Does a cluster already exist for this member to join?"),
        tr("When a cluster is created, the state is “new” on all its members."),
    ),
    "config-compaction": lambda: (
        tr("For how long does etcd keep a key's old revisions by default?"),
        tr(
            "By default etcd keeps all revisions, until its database reaches the quota. "
            "Set the automatic compaction to one hour."
        ),
    ),
}


@check("03.compaction", title=LazyText("etcd compacts old revisions, so that its database does not fill up"))
def compaction(lab: Lab) -> Findings:
    """Check that automatic compaction is configured on every etcd member."""
    return _compaction_findings(lab, lab.topology.etcd, in_service=True)


def _compaction_findings(lab: Lab, nodes: Sequence[str], *, in_service: bool) -> Findings:
    """Yield the nodes whose file does not set compaction or, if ``in_service``, whose running etcd lacks it."""
    running = r"tr '\0' '\n' </proc/$(systemctl show -P MainPID etcd)/environ"
    facts = yield from probe(lab, nodes, variables=ENVIRONMENT, running=running)
    for node, fact in facts.items():
        retention = parse_environment(fact.require("variables")).get(RETENTION)
        if not re.search("[1-9]", retention):
            yield _explain(EtcdFault("config-compaction", node, RETENTION, retention, "1h"))
        elif (
            in_service and fact["running"] and not re.search("[1-9]", parse_environment(fact["running"]).get(RETENTION))
        ):
            observed = tr("the file sets {variable}, but the running etcd was started without it", variable=RETENTION)
            hint, remedy = tr("When does etcd read its configuration?"), tr("Restart etcd, one member at a time.")
            yield Finding(
                "compaction-not-applied",
                node,
                observed=observed,
                expected=f"{RETENTION}={retention}",
                hint=hint,
                remedy=remedy,
                command=on_cell(node, "systemctl restart etcd"),
                starts="etcd",
            )


@task(
    "etcd-wiped",
    LazyText("No etcd member has the data of a single-member cluster"),
    LazyText(
        "ETCD_DATA_DIR names the data directory, which has no data worth keeping yet. Empty it while etcd is stopped; "
        "the user etcd must own it."
    ),
    f"ls -lR {DATA_DIRECTORY}; rm -r …",
    holds_until="task.etcd-leader",
)
def wiped(lab: Lab) -> None:
    if nodes := failing_nodes(lab, "etcd", f"! ({_LOCAL_MEMBERS}) | grep localhost:2380"):
        raise NotDoneError(tr("etcd is running on {nodes}, and has its single-member cluster in memory", nodes=nodes))
    if nodes := failing_nodes(lab, "etcd", f"! grep -rqF localhost:2380 {DATA_DIRECTORY}/member"):
        raise NotDoneError(
            tr("the data directory on {nodes} still has files of the single-member cluster", nodes=nodes)
        )
    if nodes := failing_nodes(lab, "etcd", f"runuser -u etcd -- test -w {DATA_DIRECTORY}/"):
        raise NotDoneError(
            tr("on {nodes}, {path} is missing, or the user etcd cannot write to it", nodes=nodes, path=DATA_DIRECTORY)
        )
    if nodes := failing_nodes(lab, "etcd", f"test -s {FILE}"):
        raise NotDoneError(
            tr("{path} is missing or empty on {nodes}, but the bootstrap needs it", nodes=nodes, path=FILE)
        )


@check("03.cluster", title=LazyText("The three etcd members form one working cluster"))
def cluster(lab: Lab) -> Findings:
    """Check that the three etcd members run, answer, and form one cluster with a leader."""
    facts = yield from probe(lab, lab.topology.etcd, state="systemctl is-active etcd", log=LAST_RUN)
    active = [node for node, fact in facts.items() if fact["state"] == "active"]
    statuses, errors = statuses_of(lab.etcd, active)
    members = next((lab.etcd.members(via=node) for node, status in statuses.items() if status.leader_id), ())
    cluster_ids = [status.cluster_id for status in statuses.values()]
    cluster_id = max(cluster_ids, key=cluster_ids.count, default="")
    local_facts = yield from probe(lab, errors, members=_LOCAL_MEMBERS)
    for node, fact in facts.items():
        if node in local_facts and _is_alone(local_facts[node]):
            yield _old_data(lab, node, tr("etcd is still running as a single-member cluster"))
        elif node in errors:
            yield _unreachable(node, errors[node])
        elif node not in statuses:
            yield _stopped(lab, node, fact, members, cluster_id)
    yield from _membership_findings(lab, statuses)
    if statuses:
        states = {node: lab.containers.state(node) for node in lab.topology.etcd}
        yield from etcd_wide_findings(lab, why_etcd_fails(lab.etcd, lab.nodes, states, lab.topology))
    if len(statuses) == len(lab.topology.etcd) and not any(status.leader_id for status in statuses.values()):
        node = lab.topology.etcd[0]
        yield Finding(
            "cluster-no-leader",
            node,
            observed=tr("no member is the leader"),
            expected=tr("one leader"),
            hint=tr("Is a majority running?"),
            remedy=tr("Start the three etcd members together."),
            command=on_cell("etcd", "systemctl restart --no-block etcd"),
            starts="etcd",
        )


def _unreachable(node: str, error: EtcdUnreachableError) -> Finding:
    return Finding(
        "etcd-unreachable",
        node,
        observed=tr("etcd runs but does not answer on port 2379 ({reason})", reason=error.reason),
        expected=tr("it answers on the node's address"),
        hint=tr("Is there a majority? On which addresses does it listen?"),
        remedy=tr("Compare the settings of the running etcd with its file, then restart etcd."),
        command=on_cell(node, "ss -ltn | grep 23; journalctl -u etcd -n 20 --no-pager"),
    )


def _stopped(lab: Lab, node: str, fact: Facts, members: Sequence[EtcdMember], cluster_id: str) -> Finding:
    """Return the finding for a node whose etcd service is not active."""
    state, log = fact["state"] or "?", fact["log"]
    expected = "systemctl is-active etcd: active"
    if members and member_of(node, members, lab.topology) is None:
        observed = tr("etcd: {state}; it is not a member of the others' cluster", state=state)
        hint = tr("Which members do the others list? etcdctl member list -w table")
        return _old_data(lab, node, observed, hint)
    if error := outside_line(log.splitlines(), state, cluster_id):
        return _old_data(lab, node, tr("{state}; its last error: {error}", state=f"etcd: {state}", error=quoted(error)))
    observed = f"systemctl is-active etcd: {state}"
    if state == "activating":
        observed = tr("etcd is starting, and has not reached a majority of the members yet")
        hint = tr("etcd starts, then waits. What does it need from the other members?")
        remedy = tr("A single member waits for a majority: start all three together.")
    elif state == "inactive":
        hint = tr("The service is called {unit}. Was it started on this node?", unit="etcd")
        remedy = tr("Start etcd on all the nodes where it is inactive, at the same time.")
    else:
        hint = tr("Why did it stop? Its log says so.")
        remedy = tr("Read the log; if the configuration is right, start all three together.")
    command = on_cell("etcd", "systemctl start --no-block etcd; journalctl -u etcd -n 20 --no-pager")
    if state == "failed" and (error := last_error(log)):
        observed = tr("{state}; its last error: {error}", state=observed, error=error)
    return Finding(
        "etcd-stopped",
        node,
        observed=observed,
        expected=expected,
        hint=hint,
        remedy=remedy,
        command=command,
        starts="etcd",
    )


def _old_data(lab: Lab, node: str, observed: str, hint: str = "") -> Finding:
    """Return the finding for a member whose data directory does not belong to the current cluster."""
    remedy, command = rejoin_instructions(lab, node)
    first_hint = hint or tr("When does etcd read ETCD_INITIAL_CLUSTER: at every start, or only once?")
    return Finding(
        "cluster-old-data",
        node,
        observed=observed,
        expected=tr("a member of the cluster of three"),
        hint=first_hint,
        remedy=remedy,
        command=command,
        starts="etcd",
    )


def _membership_findings(lab: Lab, statuses: dict[str, EtcdStatus]) -> Findings:
    """Check that the answering nodes form one cluster, without any member besides the three etcd nodes."""
    if not statuses:
        return
    clusters = Counter(status.cluster_id for status in statuses.values())
    majority_id, _ = clusters.most_common(1)[0]
    for node in statuses:
        members = lab.etcd.members(via=node)
        peers = {peer_url(other, lab.topology, members) for other in lab.topology.etcd}
        extra_members = [member for member in members if not peers & set(member.peer_urls)]
        if statuses[node].cluster_id != majority_id or (len(members) == 1 and len(lab.topology.etcd) > 1):
            yield _old_data(
                lab, node, tr("etcd here is a cluster of its own with {members} member(s)", members=len(members))
            )
        elif extra_members and node == next(iter(statuses)):
            member_list = ", ".join(f"{member.name or '?'} ({' '.join(member.peer_urls)})" for member in extra_members)
            yield Finding(
                "cluster-members",
                node,
                observed=tr("a member that is not one of the three etcd nodes: {listed}", listed=member_list),
                expected=", ".join(lab.topology.etcd),
                hint=tr("Which member does not belong there? etcdctl member list -w table"),
                remedy=tr("Remove that member: it counts towards the majority but never votes."),
                command=on_cell(node, "\n".join(f"etcdctl member remove {member.id}" for member in extra_members)),
            )


@check("03.enabled", title=LazyText("etcd starts with its node"))
def enabled(lab: Lab) -> Findings:
    """Check that the etcd service is enabled at boot on every etcd node."""
    facts = yield from probe(lab, lab.topology.etcd, enabled="systemctl is-enabled etcd")
    for node, fact in facts.items():
        if fact["enabled"] not in ("enabled", "alias", "static"):
            yield Finding(
                "etcd-not-enabled",
                node,
                observed=f"systemctl is-enabled etcd: {fact['enabled'] or '?'}",
                expected="enabled",
                hint=tr("What happens to this etcd member when its node restarts?"),
                remedy=tr("Enable the service."),
                command=on_cell(node, "systemctl enable etcd"),
            )


_SET_OWN_ADDRESS = "own=$(hostname -I | tr -d ' ')\n"


def _set_client_port(port: str) -> str:
    value = f"http://127.0.0.1:2379,http://$own:{port}"
    return f"{_SET_OWN_ADDRESS}sed -i \"s#^ETCD_LISTEN_CLIENT_URLS=.*#ETCD_LISTEN_CLIENT_URLS='{value}'#\" $f"


ANOTHER_PORT = RepairableFault(
    causes=("etcd",),
    draws={"node": ETCD_MEMBERS, "port": ("2378", "2397", "23790", "12379")},
    injection=change_etcd_file(_set_client_port("$port")),
    repair=change_etcd_file(_set_client_port("2379")),
)
"""An etcd member listens on the wrong port, while clients on other machines connect to port 2379."""

FOUNDED_ALONE = RepairableFault(
    causes=("etcd",),
    draws={"node": ETCD_MEMBERS, "token": ("etcd-new", "cluster-2", "reinstalled")},
    injection=(
        Script("node", f"systemctl stop etcd\nrm -rf {DATA_DIRECTORY}\n"
                       f"install -d -o etcd -g etcd -m 700 {DATA_DIRECTORY}"),
        change_file("node", ETCD, f"""\
{_SET_OWN_ADDRESS}sed -i -E -e "s#^(ETCD_INITIAL_CLUSTER)=.*#\\1='$node=http://$own:2380'#" \\
  -e "s#^(ETCD_INITIAL_CLUSTER_STATE)=.*#\\1='new'#" -e "s#^(ETCD_INITIAL_CLUSTER_TOKEN)=.*#\\1='$token'#" $f"""),
        Script("node", "systemctl start etcd"),
    ),
    repair=(
        Script("node", f"""\
systemctl stop etcd
{_SET_OWN_ADDRESS}for name in e1 e2 e3; do
  all=$all,$name=http://$(getent hosts $name | cut -d ' ' -f 1):2380
  [ $name = $(hostname) ] || others=$others,$name:2379
done
export ETCDCTL_ENDPOINTS=${{others#,}}
etcdctl member remove $(etcdctl member list | grep "$own:" | cut -d , -f 1)
until etcdctl member add $(hostname) --peer-urls=http://$own:2380; do sleep 1; done
mv -T --backup=numbered {DATA_DIRECTORY} {DATA_DIRECTORY}.old
install -d -o etcd -g etcd -m 700 {DATA_DIRECTORY}
sed -i -E -e "s#^(ETCD_INITIAL_CLUSTER)=.*#\\1='${{all#,}}'#" -e "s#^(ETCD_INITIAL_CLUSTER_STATE)=.*#\\1='existing'#" \\
  -e "s#^(ETCD_INITIAL_CLUSTER_TOKEN)=.*#\\1='etcd-cluster'#" {ETCD}
systemctl start etcd"""),
    ),
)  # fmt: skip
"""An etcd member without data has bootstrapped its own cluster. The two others accept it only as a new member."""


def _each_etcd_member_restarts(lab: Lab) -> None:
    """Restart the etcd members one by one, and wait each time until the cluster is complete again."""

    def one_cluster() -> bool:
        return cluster.run(lab).passed

    for node in lab.topology.etcd:
        lab.nodes[node].run("systemctl restart etcd", timeout=HEALTHY_TIMEOUT_SECONDS)
        wait_until(
            one_cluster, goal=tr("{node} to rejoin the cluster", node=node), timeout=HEALTHY_TIMEOUT_SECONDS, every=1.0
        )


RESTARTS = RepairTest(LazyText("each etcd member restarts"), _each_etcd_member_restarts)

_FIRST_CANDIDATE = """\
revision=$(etcdctl get /workshop/race -w json | jq -e '.kvs[0].create_revision') &&
  etcdctl get /workshop/race --rev "$revision" --print-value-only"""


def _follower(lab: Lab, answer: str) -> str | None:
    if answer in lab.topology.etcd:
        return tr("{node} is a follower", node=answer)
    return tr("the answer is the name of an etcd member: {names}", names=", ".join(lab.topology.etcd))


def _later_candidate(lab: Lab, answer: str) -> str | None:
    if answer == lab.etcd.get("/workshop/race"):
        return tr("{node} is the present value, so it wrote last", node=answer)
    return tr("the key was not created by {node}", node=answer) if answer in lab.topology.postgres else None


CHAPTER = ChapterSpec(
    "03",
    requires=("start.nodes", "start.no-etcd"),
    checks=(packages, config, compaction, cluster, enabled),
    tasks=(
        installed,
        FIRST_MEMBER,
        wiped,
        question(
            "etcd-leader",
            LazyText("Find the name of etcd's leader"),
            LookupTask("e1", lambda lab, _: [lab.etcd.leader()]),
            LazyText("One etcdctl command shows which member ID is the leader; another shows the name of each ID."),
            "etcdctl endpoint status --cluster -w table; etcdctl member list",
            explain=_follower,
        ),
        question(
            "first-candidate",
            LazyText("Find the candidate that wrote to /workshop/race first"),
            LookupTask("e2", _FIRST_CANDIDATE),
            LazyText("etcd keeps the earlier revisions of a key, and records the revision that created the key."),
            "etcdctl get … -w json; etcdctl get … --rev …",
            explain=_later_candidate,
        ),
    ),
    challenges=(
        Challenge(
            "unreachable-etcd",
            LazyText(
                "On {node}, etcdctl says that etcd is healthy. From any other machine, the same question to {node} "
                "gets no answer."
            ),
            (ANOTHER_PORT,),
            ("03.config", "03.cluster", "03.enabled"),
            RESTARTS,
            guidance=Guidance(
                hint=LazyText(
                    "On {node}, compare the addresses and ports on which etcd listens with those of another member: "
                    "ss -ltnp"
                ),
                problem=LazyText("etcd on {node} listens for remote clients on port {port} instead of 2379."),
                repair=LazyText(
                    "On {node}, set port 2379 in ETCD_LISTEN_CLIENT_URLS of /etc/default/etcd, then restart etcd."
                ),
            ),
        ),
        Challenge(
            "reinstalled-etcd",
            LazyText(
                "{node} was reinstalled this morning, and its etcd says that all is well. The two others have not "
                "seen it since."
            ),
            (FOUNDED_ALONE,),
            ("03.config", "03.cluster", "03.enabled"),
            RESTARTS,
            guidance=Guidance(
                hint=LazyText("Compare the output of etcdctl member list on {node} and on another etcd member."),
                problem=LazyText("etcd on {node} has lost its data, and has started a separate cluster of one member."),
                repair=LazyText(
                    "Stop etcd on {node} and move its data away. On another member, run etcdctl member remove and "
                    "member add. Then start {node} with all three members in ETCD_INITIAL_CLUSTER and the state "
                    "existing."
                ),
            ),
            needs=("22",),
        ),
    ),
)
