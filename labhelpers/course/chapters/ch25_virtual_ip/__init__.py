"""Declares chapter 25, on virtual IP addresses and Patroni's callbacks.

The chapter removes its addresses at its end. Its challenges therefore set up a callback themselves, one that needs no
extra package.
"""

from __future__ import annotations

import re

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_tasks import pg_1_frozen
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    BadPractice,
    Challenge,
    Guidance,
    RepairableFault,
    Script,
    edit_config,
)
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, probe
from labhelpers.course.toolkit.conditions import expect_leader
from labhelpers.course.toolkit.probes import failing_nodes, script_output, script_outputs
from labhelpers.course.toolkit.repair_tests import RepairTest, switch_over_to_each_node
from labhelpers.course.toolkit.tasks import NotDoneError, problem_of, task
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab

HOST_NUMBERS = {"callback": 210, "vip-manager": 211, "keepalived": 212}
"""The last number of each virtual IP address, by what moves it. The lab's inventory uses none of them."""
SCRIPT = "/usr/local/sbin/move-vip"
SUDOERS = "/etc/sudoers.d/move-vip"
MOVE_TIMEOUT_SECONDS = 15.0

_VIRTUAL_ADDRESSES = "hostname -I | xargs -n 1 | sed 1d"
"""Prints each of a node's addresses but the first, which is its own."""
_CALLBACK_ADDRESS = f"$(hostname -i | cut -d. -f1-3).{HOST_NUMBERS['callback']}"
_ALLOW_SCRIPT = f"echo 'postgres ALL=(root) NOPASSWD: {SCRIPT}' >{SUDOERS} && chmod 440 {SUDOERS}"
_KNOWS_CALLBACK = f"grep -q {SCRIPT} $data_dir/patroni.dynamic.json"
"""Patroni writes this file once it has applied a change of the dynamic configuration."""
_LAST_CALL = f"journalctl -qo cat -t move-vip --since @$(stat -c %Y {SCRIPT}) | tail -n 1"
_KEEPALIVED_STATE = """\
exec 9</etc/keepalived && flock 9 && rm -f /tmp/keepalived.data && systemctl kill --kill-whom=main -s USR1 keepalived &&
  timeout $((3 * TIME_FACTOR)) sh -c 'until grep -qs "< Interfaces >" /tmp/keepalived.data; do sleep 0.1; done' &&
  sed -E "s/$(hostname)|$(hostname -i)/localhost/g" /tmp/keepalived.data"""
"""On SIGUSR1, keepalived writes the configuration that it has loaded and its scripts' results, then the interfaces."""
_POSTGRES_NODES = ("pg-1", "pg-2", "pg-3")


@check("25.address", title=LazyText("No replica has a virtual IP address"))
def address(lab: Lab) -> Findings:
    """Check that each replica has no address but its own."""
    facts = yield from probe(lab, lab.topology.replicas(leader_or_first(lab)), addresses=_VIRTUAL_ADDRESSES)
    for node, fact in facts.items():
        for stray in fact["addresses"].split():
            yield Finding(
                "stray-address",
                node,
                observed=tr("this replica has the address {address}", address=stray),
                expected=tr("only the leader has a virtual IP address"),
                hint=tr("List the addresses of each PostgreSQL node."),
                remedy=tr("Remove the address from the replica. Then find out why it was not removed automatically."),
                command=on_cell(node, f"ip address flush dev eth0 to {stray}/32"),
            )


@check("25.callback", title=LazyText("Every member can run the callback, if there is one"))
def callback(lab: Lab) -> Findings:
    """Check that ``postgres`` may run the chapter's script on each node, if the dynamic configuration names it."""
    callbacks = lab.patroni.config().get("postgresql", {}).get("callbacks") or {}
    if not any(SCRIPT in str(command) for command in callbacks.values()):
        return
    facts = yield from probe(lab, lab.topology.postgres, allowed=f"sudo -l -U postgres {SCRIPT}")
    for node, fact in facts.items():
        if not fact.ok("allowed"):
            yield Finding(
                "callback-fails",
                node,
                observed=tr("postgres cannot run {script} with sudo", script=SCRIPT),
                expected=tr("an executable script, and a sudo rule for it"),
                hint=tr("As postgres, run the callback's command on this node."),
                remedy=tr("Compare the script and /etc/sudoers.d with those of the other nodes."),
                command=on_cell(node, f"chmod 755 {SCRIPT}\n{_ALLOW_SCRIPT}"),
            )


def _expect_sole_holder(lab: Lab, mover: str, holder: str) -> None:
    vip = f"{lab.topology.network}.{HOST_NUMBERS[mover]}"
    addresses = {node: output.split() for node, output in script_outputs(lab, "all", _VIRTUAL_ADDRESSES).items()}
    if others := ", ".join(node for node in addresses if node != holder and vip in addresses[node]):
        raise NotDoneError(
            tr("{address} is on {nodes}, but only {node} should have it", address=vip, nodes=others, node=holder)
        )
    if vip not in addresses[holder]:
        found = ", ".join(addresses[holder]) or "—"
        raise NotDoneError(
            tr("{node} lacks {vip} on eth0 (virtual addresses there: {found})", node=holder, vip=vip, found=found)
        )


def _address_follows_each_switchover(lab: Lab) -> None:
    def await_address(leader: str) -> None:
        goal, timeout = tr("the virtual IP address on the new leader only"), MOVE_TIMEOUT_SECONDS
        wait_until(
            lambda: not problem_of(_expect_sole_holder, lab, "callback", leader), goal=goal, timeout=timeout, every=1.0
        )

    switch_over_to_each_node(lab, then=await_address)


_ADDRESS_FOLLOWS = RepairTest(
    LazyText("a switchover to each node, which the virtual IP address must follow"), _address_follows_each_switchover
)

_INSTALL_SCRIPT = f"""cat >{SCRIPT} <<END
#!/bin/sh -e
has_leader_key() {{ patronictl -c $patroni_config dsn | grep -qF "host=$(hostname -i) "; }}
if [ "\\$1" != on_stop ] && [ "\\$2" = primary ] && has_leader_key; then
  ip address replace {_CALLBACK_ADDRESS}/24 dev eth0
  if command -v arping >/dev/null; then arping -q -U -c 1 -I eth0 {_CALLBACK_ADDRESS}; fi
else
  ip address flush dev eth0 to {_CALLBACK_ADDRESS}/32
fi
END
chmod 755 {SCRIPT}
{_ALLOW_SCRIPT}"""
_SET_UP_CALLBACK = (
    *(Script(node, _INSTALL_SCRIPT) for node in _POSTGRES_NODES),
    edit_config(*(f"postgresql.callbacks.on_{event}='sudo {SCRIPT}'" for event in ("start", "stop", "role_change"))),
    *(Script(node, f"until {_KNOWS_CALLBACK}; do sleep 0.2; done") for node in _POSTGRES_NODES),
    Script("leader", f"{SCRIPT} on_start primary"),
)

STRAY_ADDRESS = RepairableFault(
    causes=("network",),
    draws={"node": A_REPLICA},
    injection=(*_SET_UP_CALLBACK, Script("node", f"ip address replace {_CALLBACK_ADDRESS}/24 dev eth0")),
    repair=(Script("node", f"ip address flush dev eth0 to {_CALLBACK_ADDRESS}/32"),),
)
"""A replica has the leader's virtual IP address too."""

_SUDO_FOR_EVERYTHING = BadPractice(
    Script("node", "if sudo -l -U postgres /bin/sh >/dev/null; then hostname; fi"),
    LazyText("On {found}, postgres may run any command as root. Let the sudo rule name only the callback's script."),
)

NO_SUDO_RULE = RepairableFault(
    causes=("patroni", "network"),
    draws={"node": A_REPLICA},
    injection=(*_SET_UP_CALLBACK, Script("node", f"rm {SUDOERS}")),
    repair=(Script("node", _ALLOW_SCRIPT),),
    bad_practices=(_SUDO_FOR_EVERYTHING,),
)
"""One replica lacks the sudo rule, so its callback fails when it is promoted."""


@task(
    "callback-address",
    LazyText("The leader has the callback's address"),
    LazyText("A callback runs only at an event. Which arguments would Patroni pass on the leader?"),
    f"sudo {SCRIPT} …",
    holds_until="task.pg-1-frozen",
)
def callback_address(lab: Lab) -> None:
    expect_leader(lab, "pg-1")
    if problem := problem_of(_expect_sole_holder, lab, "callback", "pg-1"):
        if not failing_nodes(lab, "pg-1", f"{_VIRTUAL_ADDRESSES} | grep -Fx {_CALLBACK_ADDRESS}"):
            raise NotDoneError(problem)  # a duplicate, which the script's last call does not explain
        if not (call := script_output(lab, "pg-1", _LAST_CALL)):
            raise NotDoneError(tr("{problem}; the script has not run on pg-1", problem=problem))
        if not call.startswith("user=root "):
            raise NotDoneError(
                tr("the script last ran on pg-1 with {call}; that user cannot change addresses", call=call)
            )
        if "event=on_stop " in call or not call.endswith("role=primary"):
            raise NotDoneError(
                tr("the script last ran on pg-1 with {call}; with these arguments it removes the address", call=call)
            )
        raise NotDoneError(problem)
    if nodes := failing_nodes(lab, "postgres", _KNOWS_CALLBACK):
        raise NotDoneError(tr("Patroni on {nodes} has not loaded the callbacks", nodes=nodes))


@task(
    "vip-manager",
    LazyText("vip-manager runs on each member, and the leader has its address"),
    LazyText("The leader key's path is made of the namespace and the scope in Patroni's configuration."),
    "etcdctl get --prefix / --keys-only; systemctl restart vip-manager@$instance; journalctl -u vip-manager@$instance",
    holds_until="task.pg-1-frozen",
)
def vip_manager(lab: Lab) -> None:
    unit = lab.topology.fill("vip-manager@$instance")
    errors = rf"systemctl is-failed -q {unit} && log {unit} | grep -aoP 'FATAL\S*\s\K.*|Setting \S+ is mandatory'"
    for node, error in script_outputs(lab, "postgres", f"{errors} | tail -n 1").items():
        if error:
            raise NotDoneError(tr("{service} on {node} reports: {error}", service=unit, node=node, error=quoted(error)))
    if nodes := failing_nodes(lab, "postgres", f"active {unit}"):
        raise NotDoneError(tr("{service} is not running on {nodes}", service=unit, nodes=nodes))
    pid, vip = f"$(systemctl show -P MainPID {unit})", f"{lab.topology.network}.{HOST_NUMBERS['vip-manager']}"
    for node, environment in script_outputs(lab, "postgres", f"xargs -0 -n 1 </proc/{pid}/environ").items():
        settings = dict(re.findall(r"(?m)^(VIP_\w+)=(.*)", environment))  # a file takes effect only at a restart
        if (key := settings.get("VIP_TRIGGER_KEY", "—")) != patroni_key(lab.topology.scope, "leader"):
            raise NotDoneError(
                tr("vip-manager on {node} was started with {key}, which is not the leader key", node=node, key=key)
            )
        for name, value in (("VIP_TRIGGER_VALUE", node), ("VIP_IP", vip)):
            if settings.get(name, value) != value:
                found = f"{name}={settings[name]}"
                raise NotDoneError(
                    tr("vip-manager on {node} runs with {found}, not {value}", node=node, found=found, value=value)
                )
    if nodes := failing_nodes(lab, "postgres", f"ss -tnp state established dport :2379 | grep pid={pid},"):
        raise NotDoneError(tr("vip-manager on {nodes} is not connected to etcd", nodes=nodes))
    _expect_sole_holder(lab, "vip-manager", leader_or_first(lab))


@task(
    "track-haproxy",
    LazyText("HAProxy is stopped on e1, and keepalived has moved the address to e2"),
    LazyText("keepalived can run a command periodically, and give up the address when the command fails."),
    "vrrp_script, track_script; systemctl reload keepalived",
)
def track_haproxy(lab: Lab) -> None:
    for service, proxies in (("keepalived", "e1 e2"), ("haproxy", "e2")):
        if nodes := failing_nodes(lab, proxies, f"active {service}"):
            raise NotDoneError(tr("{service} is not running on {nodes}", service=service, nodes=nodes))
    if failing_nodes(lab, "e1", "ended haproxy"):
        raise NotDoneError(tr("HAProxy is still running on e1"))
    states = {result.node: result.stdout for result in lab.nodes.run(["e1", "e2"], _KEEPALIVED_STATE)}
    for node, state in states.items():
        if not re.search("Tracked (scripts|processes)", state):
            if error := script_output(lab, node, "keepalived --config-test 2>&1 | head -n 2"):
                raise NotDoneError(
                    tr("{service} on {node} reports: {error}", service="keepalived", node=node, error=quoted(error))
                )
            if failing_nodes(lab, node, r"grep -E '^\s*track_(script|process)' /etc/keepalived/keepalived.conf"):
                raise NotDoneError(
                    tr("the VRRP instance on {node} tracks no script; defining one is not enough", node=node)
                )
            raise NotDoneError(
                tr("keepalived on {node} tracks no script: its file is not loaded yet, or lists none", node=node)
            )
    first, second = (", ".join(re.findall("Command = (.*)", state)).replace("'", "") for state in states.values())
    if "Status = BAD" in states["e2"]:
        raise NotDoneError(
            tr("“{command}” fails for the script's user on e2, although HAProxy is running there", command=second)
        )
    if first and "Status = BAD" not in states["e1"]:
        raise NotDoneError(tr("“{command}” has not failed on e1, although HAProxy is stopped there", command=first))
    if first != second:  # each node shows only one of a test's two results
        raise NotDoneError(tr("the tests differ: “{first}” on e1, “{second}” on e2", first=first, second=second))
    if first and "State = MASTER" in states["e1"]:
        raise NotDoneError(
            tr("the test fails on e1, but e1 is still MASTER: compare the test's weight with the priorities")
        )
    _expect_sole_holder(lab, "keepalived", "e2")


CHAPTER = ChapterSpec(
    "25",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(address, callback, cluster_findings.alias("25.cluster")),
    leaves_no_trace=True,
    tasks=(callback_address, vip_manager, pg_1_frozen, track_haproxy),
    challenges=(
        Challenge(
            "depends-who-asks",
            LazyText(
                "All application servers connect to the virtual IP address that ends in .210. Some can write, and "
                "others are told that the database is read-only."
            ),
            (STRAY_ADDRESS,),
            ("25.address", "25.cluster"),
            _ADDRESS_FOLLOWS,
            guidance=Guidance(
                hint=LazyText("On each PostgreSQL node, list the addresses: ip -brief address"),
                problem=LazyText("The replica {node} has the leader's virtual IP address too."),
                repair=LazyText(
                    "On {node}, remove the address with ip address del. Then announce it from the leader with "
                    "arping -U, or wait until the clients' ARP entries expire."
                ),
            ),
        ),
        Challenge(
            "rebuilt-last-week",
            LazyText(
                "During last night's switchover, the virtual IP address that ends in .210 disappeared. It returned "
                "when a colleague switched back, and the next switchover is tonight."
            ),
            (NO_SUDO_RULE,),
            ("25.callback", "25.cluster"),
            _ADDRESS_FOLLOWS,
            guidance=Guidance(
                hint=LazyText("Find the callbacks in patronictl show-config. On each node, run sudo -l -U postgres."),
                problem=LazyText("{node} lacks the sudo rule for the callback, so it cannot add the address."),
                repair=LazyText("Copy /etc/sudoers.d/move-vip from another PostgreSQL node to {node}."),
            ),
        ),
    ),
)
