"""The command-line options that describe a user's cluster, and the record of what is assumed without them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from labhelpers.simulation.model import DcsKind, HealthCheck, RestartPolicy, Span
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.sources.release import PatroniChoice

type Topic = Literal[
    "settings", "members", "leader", "dcs", "dcs_nodes", "dcs_placement", "etcd_two_names", "watchdog", "restart",
    "clients", "health_check", "crash_recovery", "shutdown", "promotion", "patroni", "consul_agent", "dcs_model",
    "member_files", "client_timeouts",
]  # fmt: skip
type Origin = Literal["assumed", "configuration", "option"]
"""Whether a value is the simulator's guess, follows from the user's sources, or was given on the command line."""


@dataclass(frozen=True, slots=True)
class Assumption:
    """One fact about the cluster on which the results depend, and that Patroni's settings do not give.

    Attributes:
        topic: A stable identifier. A cluster has at most one assumption for each.
        value: The value that is simulated: a word, a flag, names, or numbers (times are in seconds).
        origin: See ``Origin``.
        option: The command-line option that changes it, or an empty string if ``text`` says how to.
        text: A translated sentence.
        summary: The same in a few words, if another value can change a result by more than a few seconds.
    """

    topic: Topic
    value: str | bool | tuple[str, ...] | tuple[float, ...]
    origin: Origin
    option: str
    text: str
    summary: str = ""


@dataclass(frozen=True, slots=True)
class ClusterOptions:
    """The user's command-line options, which take precedence over the configuration. None means not given.

    Attributes:
        members: The number of members, or their names.
        dcs_nodes: The number of the DCS's servers, or their names. A member's name means that member's machine.
        leader: The leader's name.
        sites: The machines of each site.
        etcd_has_two_names: See ``SimulatedCluster``.
        dcs: The kind of DCS to simulate.
        dcs_placement: Whether the DCS's servers share the members' machines.
        watchdog: Whether the members' machines have a watchdog device.
        restart: ``Restart=`` of Patroni's systemd unit.
        clients: How clients find the leader.
        health_check: HAProxy's health check. It implies that clients use HAProxy.
        crash_recovery: See ``Durations``.
        shutdown: See ``Durations``.
        promotion: See ``Durations``.
        read_as: The kind of a document that may be either a member's file or a dynamic configuration.
        patroni: The release of Patroni that this process simulates, and why.
        cacert: See ``TlsFiles``.
        cert: See ``TlsFiles``.
        key: See ``TlsFiles``.
    """

    members: int | tuple[str, ...] | None = None
    dcs_nodes: int | tuple[str, ...] | None = None
    leader: str | None = None
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    etcd_has_two_names: bool = False
    dcs: DcsKind | None = None
    dcs_placement: Literal["shared", "dedicated"] | None = None
    watchdog: bool | None = None
    restart: RestartPolicy | None = None
    clients: Literal["libpq", "haproxy"] | None = None
    health_check: HealthCheck | None = None
    crash_recovery: Span | None = None
    shutdown: Span | None = None
    promotion: Span | None = None
    read_as: Literal["member", "dynamic"] | None = None
    patroni: PatroniChoice = field(default_factory=lambda: PatroniChoice(patroni_version(), "default"))
    cacert: Path | None = None
    cert: Path | None = None
    key: Path | None = None


def origin_of(option: object, is_configured: bool = False) -> Origin:
    """Return where a value comes from.

    Args:
        option: The value of its option, or None if that was not given.
        is_configured: Whether the sources give the value.
    """
    return "option" if option is not None else "configuration" if is_configured else "assumed"
