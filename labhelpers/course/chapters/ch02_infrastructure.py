"""Declares chapter 02, on the infrastructure: the seven nodes have their addresses and resolve each other's names."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.chapter_spec import ChapterSpec
from labhelpers.course.toolkit.check_helpers import on_cell, run_probes
from labhelpers.course.toolkit.check_spec import check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.task_checks import LookupTask, question
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.topology import load_topology, scratch_lab_name

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


@check("02.nodes", title=LazyText("Seven nodes run, each with its address"))
def nodes(lab: Lab) -> Iterator[Finding]:
    """Check that every node has the address that the topology assigns to it."""
    facts, unreachable = run_probes(
        lab, lab.topology.names, {"addresses": "ip -4 -o addr show scope global | awk '{print $4}'"}
    )
    yield from unreachable
    for node, fact in facts.items():
        expected = lab.topology.node(node).address
        addresses = [address.partition("/")[0] for address in fact["addresses"].split()]
        if expected not in addresses:
            yield Finding(
                "address",
                node,
                tr("its address is {found}", found=", ".join(addresses) or tr("missing")),
                expected,
                tr("What does `ip -4 addr` say on the node?"),
                tr("The set-up gives each node its address. Run it again: it changes only what is wrong."),
                command_hint("up", lab.topology.lab),
            )


@check("02.hosts", title=LazyText("Every node knows all names"))
def hosts(lab: Lab) -> Iterator[Finding]:
    """Check that ``/etc/hosts`` on every node maps each node's name to its address."""
    facts, unreachable = run_probes(lab, lab.topology.names, {"hosts": "cat /etc/hosts"})
    yield from unreachable
    for node, fact in facts.items():
        table = parse_hosts(fact["hosts"])
        missing = [spec.name for spec in lab.topology.nodes if spec.name not in table]
        wrong_entries = [
            f"{spec.name} → {table[spec.name]}"
            for spec in lab.topology.nodes
            if spec.name in table and table[spec.name] != spec.address
        ]
        lines = "\n".join(f"{spec.address} {spec.name}" for spec in lab.topology.nodes)
        if missing:
            yield Finding(
                "hosts-missing",
                node,
                tr("/etc/hosts lacks {missing}", missing=", ".join(missing)),
                tr("a line for each of the seven nodes"),
                tr("Compare /etc/hosts of this node with another's."),
                tr("Add the missing lines."),
                f"%%file /etc/hosts {node} --append\n{lines}",
            )
        if wrong_entries:
            yield Finding(
                "hosts-wrong",
                node,
                f"/etc/hosts: {', '.join(wrong_entries)}",
                tr("each name resolves to its node's address"),
                tr("If a name is on several lines, the first one wins."),
                tr("Correct the address, or remove the wrong line."),
                on_cell(
                    node,
                    "\n".join(
                        f"sed -i -E 's/^[0-9.]+([[:space:]].*\\b{spec.name}\\b)/{spec.address}\\1/' /etc/hosts"
                        for spec in lab.topology.nodes
                        if table.get(spec.name, spec.address) != spec.address
                    ),
                ),
            )


@check("02.scratch-gone", title=LazyText("The second lab is gone, and its network with it"))
def scratch_gone(lab: Lab) -> Iterator[Finding]:
    """Check that neither a container nor the bridge of the scratch lab remains."""
    scratch = load_topology(scratch_lab_name(lab.topology.lab))
    leftovers = [node for node, state in Containers(scratch).states().items() if state != "absent"]
    if bridge_is_up(scratch):
        leftovers.append(scratch.bridge)
    if leftovers:
        yield Finding(
            "scratch-left",
            scratch.lab,
            tr("still there: {left}", left=", ".join(leftovers)),
            tr("nothing of it is left"),
            tr("How did the teardown end? Its last line counts what failed."),
            tr("Tear it down again; that does no harm."),
            command_hint("down", scratch.lab),
        )


def parse_hosts(text: str) -> dict[str, str]:
    """Parse a hosts file as the resolver does.

    Args:
        text: The content of ``/etc/hosts``. Comments and IPv6 lines are ignored.

    Returns:
        The address of each name, taken from the first line that has the name.
    """
    table: dict[str, str] = {}
    for line in text.splitlines():
        address, *names = line.partition("#")[0].split() or [""]
        if ":" in address:
            continue
        for name in names:
            table.setdefault(name, address)
    return table


CHAPTER = ChapterSpec(
    "02",
    requires=("start.nodes",),
    checks=(nodes, hosts, scratch_gone),
    tasks=(
        question(
            "first-address",
            LazyText("Find the address of pg-1"),
            LookupTask("pg-1", "hostname -I | xargs"),
            LazyText("SSH calls it HostName."),
            "ssh -G pg-1",
        ),
        question(
            "kernel",
            LazyText("Find the version of the kernel on e1"),
            LookupTask("e1", "uname -r"),
            LazyText("Log in there first."),
            "ssh e1 uname -r",
        ),
        question(
            "backup-address",
            LazyText("Find the address of backup"),
            LookupTask("pg-1", "getent hosts backup | cut -d ' ' -f 1"),
            LazyText("It is in /etc/hosts on each node."),
            "ssh pg-1 cat /etc/hosts",
        ),
    ),
)
