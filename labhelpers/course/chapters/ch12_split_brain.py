"""Declares chapter 12, on split brain and the watchdog.

At its end one PostgreSQL node accepts writes, every member may become leader, and Patroni's service has Debian's
settings again. The check ``12.restart`` therefore passes only during the chapter.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch06_dcs_loss import writers
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.ch11_synchronous_replication import settings
from labhelpers.course.chapters.shared_faults import UNIT, change_patroni_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, probe, query_rows
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.incidents.actions import RESTARTED_AFTER_SIGKILL
from labhelpers.incidents.watchdog_device import REMOVE_SECTION
from labhelpers.lab.lab import Lab

_MAX_RESTART_DELAY_SECONDS = 10
"""The chapter's lease of 20 s must also cover the time since its last renewal, and Patroni's start."""


@check("12.writers", title=LazyText("Only the leader accepts writes, and two replicas follow it"))
def repaired(lab: Lab) -> Findings:
    """Check that the split brain has ended, and then that the old primary has rejoined the cluster."""
    yield from list(writers.body(lab)) or cluster_findings.body(lab)


@check("12.restart", title=LazyText("systemd restarts a killed Patroni in time"))
def restart(lab: Lab) -> Findings:
    """Check that a drop-in makes systemd restart Patroni after SIGKILL on every PostgreSQL node."""
    unit = lab.topology.patroni_unit
    show, directory = f"systemctl show {unit} --value -p", f"/etc/systemd/system/{unit}.service.d"
    probes = {
        "restart": f"{show} Restart",
        "unread": f"{show} NeedDaemonReload",
        "load_state": f"{show} LoadState",
        "delay_us": f"systemd-analyze timespan \"$({show} RestartUSec)\" | awk 'NR == 2 {{print $2}}'",
        "unit_file": f"grep ^Restart= $({show} FragmentPath)",
        "drop_ins": f"ls -m {directory}",
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    for node, fact in facts.items():
        hint = tr("What does systemd do when this service dies? Look at the unit: systemctl cat {unit}", unit=unit)
        remedy = tr("A drop-in changes a line and leaves the package's file alone: systemctl edit {unit}", unit=unit)
        command = f"systemctl cat {unit}\nsystemd-analyze verify {unit}.service"
        if fact["unread"] == "yes":
            key, observed = "unit-not-read", tr("the unit's files have changed, and systemd has not read them")
            hint = tr("Which program has to reload a unit file after a change?")
            remedy, command = tr("Reload systemd. Patroni keeps running meanwhile."), "systemctl daemon-reload"
        elif fact.require("load_state") != "loaded":
            key, observed = "unit-rejected", tr("systemd rejects the unit ({state})", state=fact["load_state"])
            remedy = tr("A drop-in adds to the unit. Keep only [Service] and the setting that you change.")
        elif fact["unit_file"] != "Restart=no":
            key, observed = "unit-edited", tr("the unit file itself has been edited: it had Restart=no")
        elif not fact["drop_ins"] or fact.require("restart") not in RESTARTED_AFTER_SIGKILL:
            key, observed = "restart-off", tr("there is no drop-in in {directory}", directory=directory)
            if files := fact["drop_ins"]:
                observed = tr("{files} leaves a killed Patroni down: check its suffix, section and value", files=files)
            write = f"printf '[Service]\\nRestart=always\\n' > {directory}/restart.conf"
            command = f"mkdir -p {directory}\n{write}\nsystemctl daemon-reload"
        elif (delay := round(int(fact["delay_us"] or 0) / 1e6)) > _MAX_RESTART_DELAY_SECONDS:
            key, observed = "restart-late", tr("systemd would wait {seconds} s before the restart", seconds=delay)
            hint = tr("Patroni must be running again before its lease expires.")
            remedy = tr("Remove RestartSec from the drop-in, then reload systemd.")
        else:
            continue
        yield Finding(
            key,
            node,
            observed=observed,
            expected=f"Restart=always, RestartSec ≤ {_MAX_RESTART_DELAY_SECONDS}",
            hint=hint,
            remedy=remedy,
            command=on_cell(node, command),
        )


@check("12.alive", title=LazyText("No Patroni is frozen"))
def alive(lab: Lab) -> Findings:
    """Check that no Patroni process is stopped by a signal."""
    unit = lab.topology.patroni_unit
    state = f"ps -o stat= -p $(systemctl show --value -p MainPID {unit})"
    facts = yield from probe(lab, lab.topology.postgres, state=state)
    for node, fact in facts.items():
        if fact["state"].startswith("T"):
            hint = tr("For systemd a service is active as long as its process is there. But what is the process doing?")
            yield Finding(
                "patroni-frozen",
                node,
                observed=tr("its Patroni is in state {state}: stopped by a signal", state=fact["state"]),
                expected=tr("its Patroni runs"),
                hint=hint,
                remedy=tr("A process in state T (stopped) resumes when it receives SIGCONT."),
                command=on_cell(node, f"systemctl kill --kill-whom=main --signal=CONT {unit}"),
            )


@check("12.watchdog", title=LazyText("Every member has the watchdog that it requires"))
def watchdog(lab: Lab) -> Findings:
    """Check that no member reports ``watchdog_failed``."""
    for node in lab.topology.postgres:
        if not (lab.patroni.node_status(node, timeout=3) or {}).get("watchdog_failed"):
            continue
        path = lab.topology.patroni_config
        yield Finding(
            "watchdog-missing",
            node,
            observed="watchdog_failed: true",
            expected=tr("a member that may become leader"),
            hint=tr("What does its Patroni say about itself? curl -s http://{node}:8008/patroni | jq", node=node),
            remedy=tr(
                "Its Patroni configuration requires a watchdog device that does not exist. "
                "Remove the section watchdog, then reload Patroni."
            ),
            command=on_cell(node, f"{REMOVE_SECTION} {path}\nsystemctl reload {lab.topology.patroni_unit}"),
        )


FROZEN_PATRONI = RepairableFault(
    causes=("patroni",),
    draws={"node": A_REPLICA},
    injection=(
        Script("node", f"systemctl kill --kill-whom=main -s STOP {UNIT}"),
        Script("leader", "while patronictl list -f json | jq -e \"any(.[]; .Member == \\\"$node\\\")\" >/dev/null; do\n"
               "  sleep 1\ndone", "postgres"),
    ),
    repair=(Script("node", f"systemctl kill --kill-whom=main -s CONT {UNIT}"),),
)  # fmt: skip
"""A replica's Patroni is stopped by a signal. systemd reports it as active, and its DCS key lasts another ttl."""

NO_WATCHDOG = RepairableFault(
    causes=("patroni",),
    draws={"node": A_REPLICA, "device": ("/dev/no-watchdog", "/dev/lost-watchdog", "/dev/old-watchdog")},
    injection=change_patroni_file('printf "watchdog:\\n  mode: required\\n  device: $device\\n" >>$f'),
    repair=change_patroni_file(f"{REMOVE_SECTION} $f"),
)
"""A replica requires a watchdog device that does not exist. Never name a real device: it would be the host's."""


def _last_commit_on_leader(lab: Lab, _node: str = "") -> list[int]:
    """Return the ordinary client's latest sequence number on the leader; nothing if it has no row there."""
    query = "select sequence from commits where starts_with(client, 'app-') order by at desc limit 1"
    return [int(row) for _, row in query_rows(lab, [leader_or_first(lab)], query)]


def _explain_commit(lab: Lab, answer: str) -> str | None:
    if not answer.isdecimal():
        return tr("the answer is a number from the column sequence")
    if int(answer) > max(_last_commit_on_leader(lab), default=0):
        return tr("the leader has no commit {number} of this client", number=answer)
    return tr("commit {number} will survive, but so will later ones", number=answer)


CHAPTER = ChapterSpec(
    "12",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(
        repaired,
        restart,
        alive,
        watchdog,
        cluster_findings.alias("12.cluster"),
        home.alias("12.home"),
        settings.alias("12.settings"),
    ),
    tasks=(
        question(
            "last-surviving-commit",
            LazyText("Find the ordinary client's last commit that will survive"),
            LookupTask("pg-2", _last_commit_on_leader),
            LazyText("The cluster keeps the data of the node that holds the leader key. Compare the nodes' rows."),
            "select … from commits where client like 'app-%' order by at desc limit 1",
            explain=_explain_commit,
        ),
    ),
    challenges=(
        Challenge(
            "off-the-list",
            LazyText(
                "{node} answers every query, and systemd says that all its services are active. Yet the cluster's "
                "list has not shown it since lunch."
            ),
            (FROZEN_PATRONI,),
            ("12.alive", "12.cluster"),
            guidance=Guidance(
                hint=LazyText("On {node}, look at the state of Patroni's process: ps -eo pid,stat,args | grep patroni"),
                problem=LazyText("Patroni on {node} is stopped by a signal, so its member key has expired."),
                repair=LazyText(
                    "On {node}, let Patroni continue: systemctl kill --kill-whom=main -s CONT $patroni_unit"
                ),
            ),
        ),
        Challenge(
            "passed-over",
            LazyText(
                "{node} streams without delay, and yet it is refused as the next leader. The other replica is accepted."
            ),
            (NO_WATCHDOG,),
            ("12.watchdog", "12.cluster"),
            guidance=Guidance(
                hint=LazyText("Ask Patroni on {node} for its status: curl -s http://{node}:8008/patroni | jq"),
                problem=LazyText("Patroni on {node} requires the watchdog {device}, which does not exist."),
                repair=LazyText(
                    "The lab has no watchdog device. On {node}, remove the section watchdog from "
                    "$patroni_config, then reload Patroni."
                ),
            ),
        ),
    ),
)
