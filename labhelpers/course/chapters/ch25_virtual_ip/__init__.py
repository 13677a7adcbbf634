"""Declares chapter 25, on virtual IP addresses and Patroni's callbacks.

The chapter removes its addresses at its end. Its challenges therefore set up a callback themselves, one that needs no
extra package.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_tasks import pg_1_frozen
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    Challenge,
    Guidance,
    RepairableFault,
    Script,
    edit_config,
)
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, probe
from labhelpers.course.toolkit.legacy import Goal, on, task
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.repair_tests import RepairTest, switch_over_to_each_node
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
_KEEPALIVED_TRACKS = """\
rm -f /tmp/keepalived.data && systemctl kill --kill-whom=main -s USR1 keepalived &&
  timeout 3 sh -c 'until grep -qs "< Interfaces >" /tmp/keepalived.data; do sleep 0.1; done' &&
  grep -E 'Tracked (scripts|processes|files)' /tmp/keepalived.data"""
"""On SIGUSR1, keepalived writes the configuration that it has loaded: first the VRRP instances, then the interfaces."""
_POSTGRES_NODES = ("pg-1", "pg-2", "pg-3")


@check("25.address", title=LazyText("No replica has a virtual IP address"))
def address(lab: Lab) -> Findings:
    """Check that each replica has no address but its own."""
    facts = yield from probe(lab, lab.topology.replicas(leader_or_first(lab)), addresses=_VIRTUAL_ADDRESSES)
    for node, fact in facts.items():
        for stray in fact["addresses"].split():
            observed = tr("this replica has the address {address}", address=stray)
            expected = tr("only the leader has a virtual IP address")
            hint = tr("List the addresses of each PostgreSQL node.")
            remedy = tr("Remove the address from the replica. Then find out why it was not removed automatically.")
            command = on_cell(node, f"ip address flush dev eth0 to {stray}/32")
            yield Finding("stray-address", node, observed, expected, hint, remedy, command)


@check("25.callback", title=LazyText("Every member can run the callback, if there is one"))
def callback(lab: Lab) -> Findings:
    """Check that ``postgres`` may run the chapter's script on each node, if the dynamic configuration names it."""
    callbacks = lab.patroni.config().get("postgresql", {}).get("callbacks") or {}
    if not any(SCRIPT in str(command) for command in callbacks.values()):
        return
    facts = yield from probe(lab, lab.topology.postgres, allowed=f"sudo -l -U postgres {SCRIPT}")
    for node, fact in facts.items():
        if not fact.ok("allowed"):
            observed = tr("postgres cannot run {script} with sudo", script=SCRIPT)
            expected = tr("an executable script, and a sudo rule for it")
            hint = tr("As postgres, run the callback's command on this node.")
            remedy = tr("Compare the script and /etc/sudoers.d with those of the other nodes.")
            command = on_cell(node, f"chmod 755 {SCRIPT}\n{_ALLOW_SCRIPT}")
            yield Finding("callback-fails", node, observed, expected, hint, remedy, command)


def _has_address(mover: str) -> str:
    return f"{_VIRTUAL_ADDRESSES} | grep '[.]{HOST_NUMBERS[mover]}$'"


def _only_leader_has(mover: str, *conditions: str) -> Goal:
    """Build the goal that only the leader has an address, and that the conditions hold on all PostgreSQL nodes."""

    def failing_nodes(lab: Lab) -> list[str]:
        leader = leader_or_first(lab)
        replicas = " ".join(lab.topology.replicas(leader))
        has_address = _has_address(mover)
        return on(leader, *conditions, has_address)(lab) + on(replicas, *conditions, f"! {has_address}")(lab)

    return failing_nodes


def _address_has_left_e1(lab: Lab) -> list[str]:
    has_address = _has_address("keepalived")
    on_e1 = on("e1", "active keepalived", "ended haproxy", f"! {has_address}")
    return on_e1(lab) or on("e2", "active haproxy", has_address)(lab) or on("e1 e2", _KEEPALIVED_TRACKS)(lab)


def _address_follows_each_switchover(lab: Lab) -> None:
    def await_address(_: str) -> None:
        goal = tr("the virtual IP address on the new leader only")
        wait_until(lambda: not _only_leader_has("callback")(lab), goal=goal, timeout=MOVE_TIMEOUT_SECONDS, every=1.0)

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
    cause="network",
    draws={"node": A_REPLICA},
    injection=(*_SET_UP_CALLBACK, Script("node", f"ip address replace {_CALLBACK_ADDRESS}/24 dev eth0")),
    repair=(Script("node", f"ip address flush dev eth0 to {_CALLBACK_ADDRESS}/32"),),
)
"""A replica has the leader's virtual IP address too."""

NO_SUDO_RULE = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    injection=(*_SET_UP_CALLBACK, Script("node", f"rm {SUDOERS}")),
    repair=(Script("node", _ALLOW_SCRIPT),),
)
"""One replica lacks the sudo rule, so its callback fails when it is promoted."""

_ADDRESSES = LazyText("virtual IP addresses: {values}")
_VIP_MANAGER_RUNS = "active vip-manager@$instance"
_WATCHED_KEY = (
    "xargs -0 -n 1 </proc/$(systemctl show -P MainPID vip-manager@$instance)/environ | sed -n 's/^VIP_TRIGGER_KEY=//p'"
)
"""Asks the process, because a corrected file takes effect only at a restart."""
_WATCHES_LEADER_KEY = f"{_WATCHED_KEY} | grep -Fx {patroni_key('$instance', 'leader')}"


def _observe_vip_manager(lab: Lab) -> str:
    stopped = on("postgres", _VIP_MANAGER_RUNS)(lab)
    for node in lab.topology.postgres:
        key = "" if node in stopped else script_output(lab, node, _WATCHED_KEY)
        if key and key != patroni_key(lab.topology.scope, "leader"):
            return tr("vip-manager on {node} was started with {key}, which is not the leader key", node=node, key=key)
    if stopped:
        return tr("{service} is not running on {nodes}", service="vip-manager", nodes=", ".join(stopped))
    return listing(_ADDRESSES, "postgres", _VIRTUAL_ADDRESSES)(lab)


def _observe_proxies(lab: Lab) -> str:
    for service, nodes in (("keepalived", "e1 e2"), ("haproxy", "e2")):
        if stopped := on(nodes, f"active {service}")(lab):
            return tr("{service} is not running on {nodes}", service=service, nodes=", ".join(stopped))
    if on("e1", "ended haproxy")(lab):
        return tr("HAProxy is still running on e1")
    if untracked := on("e1 e2", _KEEPALIVED_TRACKS)(lab):
        return tr("the configuration that keepalived has loaded on {nodes} tracks nothing", nodes=", ".join(untracked))
    return listing(_ADDRESSES, "e1 e2", _VIRTUAL_ADDRESSES)(lab)


CHAPTER = ChapterSpec(
    "25",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(address, callback, cluster_findings.alias("25.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "callback-address",
            LazyText("The leader has the callback's address"),
            _only_leader_has("callback", _KNOWS_CALLBACK),
            LazyText("A callback runs only at an event. Which arguments would Patroni pass on the leader?"),
            f"sudo {SCRIPT} …",
            observe=listing(_ADDRESSES, "postgres", _VIRTUAL_ADDRESSES),
        ),
        task(
            "vip-manager",
            LazyText("vip-manager runs on each member, and the leader has its address"),
            _only_leader_has("vip-manager", _VIP_MANAGER_RUNS, _WATCHES_LEADER_KEY),
            LazyText("The leader key's path is made of the namespace and the scope in Patroni's configuration."),
            "etcdctl get --prefix / --keys-only; systemctl restart vip-manager@$instance; "
            "journalctl -u vip-manager@$instance",
            observe=_observe_vip_manager,
        ),
        pg_1_frozen,
        task(
            "track-haproxy",
            LazyText("HAProxy is stopped on e1, and keepalived has moved the address to e2"),
            _address_has_left_e1,
            LazyText("keepalived can run a command periodically, and give up the address when the command fails."),
            "vrrp_script, track_script; systemctl reload keepalived",
            observe=_observe_proxies,
        ),
    ),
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
