"""Finds the scripts, settings, pending changes and WAL senders of a cluster that the simulation does not model.

Each matters at one stage of an incident. A prediction names it only if the predicted outcome includes that stage on
that node: a ``pre_promote`` script has no bearing on the loss of a replica.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from labhelpers.common.i18n import LazyText
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import Settings
from labhelpers.lab.cluster import Cluster
from labhelpers.simulation.prediction import Prediction

type Stage = Literal["promotion", "shutdown", "role change", "outage", "always"]
"""When something matters: when its node is promoted, is stopped as the leader, or either; in any outage; or always."""

PARAMETERS: Mapping[str, tuple[Stage, tuple[str, ...]]] = {
    "restore_command": ("promotion", ("",)),
    "recovery_end_command": ("promotion", ("",)),
    "recovery_min_apply_delay": ("promotion", ("0",)),
    "archive_command": ("shutdown", ("", "(disabled)")),
    "archive_library": ("shutdown", ("",)),
    "wal_sender_timeout": ("outage", ("60000",)),
    "wal_receiver_timeout": ("outage", ("60000",)),
    "synchronous_standby_names": ("always", ("",)),
    "synchronous_commit": ("always", ("on",)),
}
"""PostgreSQL's parameters, each with its stage and the values of ``pg_settings`` that the simulation assumes."""

_SCRIPTS: Mapping[str, Stage] = {"pre_promote": "promotion", "before_stop": "shutdown", "callbacks": "role change"}
_COURSE_ARCHIVE_COMMAND = re.compile(r'pgbackrest --stanza=\w+ archive-(push|get %f) "?%p"?')
"""The commands of chapters 09 and 10. They take a fraction of a second as long as the repository works."""
_DESCRIPTIONS = {
    "wal-sender": LazyText("the WAL sender for {detail}"),
    "pending-restart": LazyText("a pending restart"),
    "scheduled-restart": LazyText("a scheduled restart"),
    "scheduled-switchover": LazyText("a scheduled switchover"),
    "paused-replay": LazyText("paused WAL replay"),
    "role-setting": LazyText("synchronous_commit of a role or a database"),
    "unit-command": LazyText("{detail} of Patroni's systemd unit"),
    "other-patroni": LazyText("Patroni {detail}"),
    "unreadable": LazyText("settings that could not be read"),
}


@dataclass(frozen=True, slots=True)
class MemberDetails:
    """What a member's node knows and the REST API's list of members does not report.

    Attributes:
        config: Patroni's configuration file; empty if it could not be read.
        parameters: The values of ``PARAMETERS`` in ``pg_settings``; empty if PostgreSQL did not answer.
        wal_senders: The ``application_name`` of each of its WAL senders, in their order.
        stop_commands: Which of ``ExecStop`` and ``ExecStopPost`` Patroni's systemd unit has.
        has_pending_restart: Whether a parameter waits for a restart. The DCS learns of it up to a cycle later.
        is_replay_paused: Whether WAL replay is paused.
        is_archiving_behind: Whether the last attempt to archive failed, or a WAL file has waited for 10 seconds.
        has_role_setting: Whether a role or a database has its own ``synchronous_commit``.
        patroni_version: The version of the Patroni that is running; empty if it did not answer.
    """

    config: Mapping[str, Any] = field(default_factory=dict, repr=False)  # it has passwords
    parameters: Mapping[str, str] = field(default_factory=dict)
    wal_senders: tuple[str, ...] = ()
    stop_commands: tuple[str, ...] = ()
    has_pending_restart: bool = False
    is_replay_paused: bool = False
    is_archiving_behind: bool = False
    has_role_setting: bool = False
    patroni_version: str = ""


@dataclass(frozen=True, slots=True)
class Unmodelled:
    """One thing on one node that the simulation does not model. It never holds a command, which may have a password.

    Attributes:
        name: The name of a setting, or a key of the module's descriptions, such as ``wal-sender``.
        node: The node that has it.
        stage: When it matters.
        detail: The name that completes the description, such as the WAL sender's application.
    """

    name: str
    node: str
    stage: Stage
    detail: str = ""

    def bears_on(self, outcome: Prediction) -> bool:
        """Return whether a predicted outcome includes this stage on this node.

        Args:
            outcome: One outcome; its rarer alternatives are not considered.
        """
        # After a crash, Patroni starts the leader as a standby and promotes it.
        is_promoted = self.node in outcome.leaders and (outcome.another_leader or outcome.mechanism == "restart")
        is_stopped = self.node == outcome.old_leader and outcome.mechanism in ("failover", "restart", "read-only")
        return {
            "promotion": is_promoted,
            "shutdown": is_stopped,
            "role change": is_promoted or is_stopped,
            "outage": outcome.mechanism != "none",
            "always": True,
        }[self.stage]


def find_unmodelled(
    cluster: Cluster, settings: Settings, details: Mapping[str, MemberDetails], *, is_repository_up: bool
) -> Iterator[Unmodelled]:
    """Yield all that the simulation leaves out of a cluster, whatever the incident.

    Args:
        details: The details of the members that were asked, by node.
        is_repository_up: Whether the backup server runs and no fault affects it.
    """
    names = {member.name for member in cluster.members}
    for member in cluster.members:
        node, own = member.node, details.get(member.node, MemberDetails())
        configs = (settings.written, own.config)
        for name, stage in _SCRIPTS.items():
            if any(section(config, "postgresql").get(name) for config in configs):
                yield Unmodelled(name, node, stage)
        yield from _parameters(node, own, settings, is_repository_up=is_repository_up)
        for application in own.wal_senders:
            if application not in names:
                yield Unmodelled("wal-sender", node, "shutdown", re.sub(r"[^\w.-]", "_", application) or "?")
        conditions: tuple[tuple[str, Stage, bool], ...] = (
            ("pending-restart", "role change", member.pending_restart or own.has_pending_restart),
            ("scheduled-restart", "always", member.name in cluster.scheduled_restarts),
            ("scheduled-switchover", "always", member.is_leader and cluster.has_scheduled_switchover),
            ("paused-replay", "promotion", own.is_replay_paused),
            ("role-setting", "always", member.is_leader and own.has_role_setting and settings.synchronous != "off"),
            ("unreadable", "role change", node in details and not (own.config and own.parameters)),
        )
        yield from (Unmodelled(name, node, stage) for name, stage, holds in conditions if holds)
        yield from (Unmodelled("unit-command", node, "always", name) for name in own.stop_commands)


def _parameters(node: str, own: MemberDetails, settings: Settings, *, is_repository_up: bool) -> Iterator[Unmodelled]:
    # A primary's pg_settings lacks the recovery parameters, and a change takes a cycle to get there.
    recovery_conf = {
        **section(settings.written, "postgresql", "recovery_conf"),
        **section(own.config, "postgresql", "recovery_conf"),
    }
    # In synchronous mode Patroni sets the standby names. Without it, a commit that is lost is predicted anyway.
    irrelevant = "synchronous_commit" if settings.synchronous == "off" else "synchronous_standby_names"
    is_archive_sound = is_repository_up and not own.is_archiving_behind
    for name, (stage, assumed) in PARAMETERS.items():
        values = {str(source[name]) for source in (own.parameters, recovery_conf) if source.get(name)} - set(assumed)
        is_usual = is_archive_sound and all(_COURSE_ARCHIVE_COMMAND.fullmatch(value) for value in values)
        if values and name != irrelevant and not is_usual:
            yield Unmodelled(name, node, stage)


def describe(unmodelled: Iterable[Unmodelled], prediction: Prediction) -> tuple[str, ...]:
    """Describe what bears on a prediction.

    Returns:
        Translated phrases, such as ``pre_promote (pg-2, pg-3)``; none if the outcome can't be predicted at all.
    """
    outcomes = [outcome for outcome in (prediction, *prediction.otherwise) if outcome.mechanism != "unknown"]
    nodes: dict[str, set[str]] = {}
    for item in unmodelled:
        if any(item.bears_on(outcome) for outcome in outcomes):
            text = _DESCRIPTIONS[item.name].translate(detail=item.detail) if item.name in _DESCRIPTIONS else item.name
            nodes.setdefault(text, set()).add(item.node)
    return tuple(f"{text} ({', '.join(sorted(names))})" for text, names in nodes.items())
