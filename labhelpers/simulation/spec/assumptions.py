"""Chooses the simulation inputs that Patroni's settings omit: watchdogs, service manager, clients and durations.

Each decision comes with its ``Assumption``. ``topology`` decides on the nodes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import astuple
from itertools import permutations
from typing import Any

from labhelpers.common.errors import UnknownNodeError, UsageError
from labhelpers.common.i18n import decimal, tr
from labhelpers.common.patroni.allowlist import flattened, section
from labhelpers.common.patroni.settings import (
    LOCAL_COMMIT_LEVELS,
    TIMES,
    Settings,
    is_on,
    may_be_synchronous,
    may_lead,
    watchdog_mode,
)
from labhelpers.simulation.model import DcsSettings, Durations, HealthCheck, RestartPolicy, SimulatedCluster, Span
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.sources.deployment import Caveat, Deployment
from labhelpers.simulation.sources.hba import missing_login_rule
from labhelpers.simulation.sources.release import PatroniChoice
from labhelpers.simulation.spec.options import Assumption, ClusterOptions, Topic, origin_of
from labhelpers.simulation.spec.topology import standby_names

Members = Mapping[str, Mapping[str, Any]]


def choose_settings(deployment: Deployment) -> tuple[Mapping[str, Any], Assumption, list[Caveat]]:
    """Return the dynamic configuration: the current one, else ``bootstrap.dcs``, else Patroni's defaults.

    Returns:
        The settings, the assumption, and a caveat if there is no ``bootstrap.dcs`` or the members' differ.
    """
    if deployment.settings is not None:
        text = tr("The dynamic configuration is the one given, with defaults for what it leaves out.")
        return deployment.settings, Assumption("settings", "dynamic", "configuration", "", text), []
    remedy = tr("For the current settings, add the output of patronictl show-config as a file.")
    candidates = {member.name: member.bootstrap for member in deployment.members if member.bootstrap is not None}
    if not candidates:
        text = tr("There is no bootstrap.dcs, so the settings are Patroni's defaults.")
        caveat = Caveat("no-settings", f"{text} {remedy}")
        return {}, Assumption("settings", "defaults", "assumed", "", text), [caveat]
    name, settings = next(iter(candidates.items()))
    caveats = []
    rivals = [_comparable(member.bootstrap or {}) for member in deployment.members if member.can_bootstrap]
    if differing := sorted({key for one in rivals for other in rivals for key in one if one[key] != other.get(key)}):
        text = tr(
            "The members' bootstrap.dcs differ in {keys}. That of {member} is simulated; the one that counts belongs "
            "to the member that created the cluster.",
            keys=", ".join(differing),
            member=name,
        )
        caveats.append(Caveat("bootstrap-differs", f"{text} {remedy}"))
    text = tr("The settings are those of bootstrap.dcs, which Patroni reads only when it creates a cluster.")
    summary = tr("show-config agrees with bootstrap.dcs")
    return settings, Assumption("settings", "bootstrap.dcs", "assumed", "", f"{text} {remedy}", summary), caveats


def _comparable(settings: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings by their paths, the main ones with their defaults and in one spelling."""
    values = TIMES | flattened(settings) | Settings.from_config(settings).by_name
    return {path: "1" if is_on(value) else str(value) for path, value in values.items()}


def choose_leader(deployment: Deployment, members: Members, options: ClusterOptions) -> tuple[str, Assumption]:
    """Return the leader before the faults: by default, the member of the first file whose tags allow promotion.

    Raises:
        UnknownNodeError: The options name a leader that is not a member.
    """
    if options.leader and options.leader not in members:
        raise UnknownNodeError(options.leader, members)
    current = deployment.leader if deployment.leader in members else None
    names = (*deployment.given_order, *members)
    candidates = (name for name in names if name in members and may_lead(section(members[name], "tags")))
    leader = options.leader or current or next(candidates, next(iter(members)))
    text = tr("{leader} is the leader before each fault.", leader=leader)
    summary = tr("{leader} as the leader", leader=leader)
    return leader, Assumption("leader", leader, origin_of(options.leader, bool(current)), "--leader", text, summary)


def choose_watchdogs(members: Members, dcs: DcsSettings, options: ClusterOptions) -> tuple[frozenset[str], Assumption]:
    """Return the members that use a watchdog device: by default, those with a ``watchdog`` section, except in a Pod.

    Raises:
        UsageError: Every member requires a watchdog, and the options say that there is none.
    """
    modes = {name: watchdog_mode(section(config, "watchdog")) for name, config in members.items()}
    if set(modes.values()) == {"off"}:
        return frozenset(), Assumption("watchdog", (), "configuration", "", tr("No watchdog: watchdog.mode is off."))
    if options.watchdog is False and set(modes.values()) == {"required"}:
        raise UsageError(tr("With watchdog.mode required and no watchdog device, no member ever becomes the leader."))

    if dcs.kind == "kubernetes" and not options.watchdog and "required" not in modes.values():
        return frozenset(), Assumption("watchdog", (), "configuration", "", tr("A Pod has no watchdog device."))

    def has_device(name: str) -> bool:
        return "watchdog" in members[name] if options.watchdog is None else options.watchdog

    names = tuple(name for name, mode in modes.items() if mode != "off" and has_device(name))
    if not names:
        text = tr("There is no watchdog device. Patroni would use /dev/watchdog if it could open it.")
        summary = tr("no watchdog device")
    else:
        summary = tr("a watchdog device that Patroni can open")
        text = tr("The watchdog device exists on {names}, and Patroni can open it.", names=", ".join(names))
        if any(modes[name] == "automatic" for name in names):
            text += " " + tr("If not, mode automatic runs without fencing.")
    option = "--no-watchdog" if names else "--watchdog"
    return frozenset(names), Assumption("watchdog", names, origin_of(options.watchdog), option, text, summary)


def choose_restart(dcs: DcsSettings, options: ClusterOptions) -> tuple[RestartPolicy, Assumption]:
    """Return what happens when Patroni exits. The default is that of a Pod, or of Debian's unit: ``no``."""
    is_pod = dcs.kind == "kubernetes"
    restart = options.restart or ("always" if is_pod else "no")
    if restart == "no":
        text = tr("Restart=no: a Patroni that crashes is not started again.")
        if not options.restart:
            text += " " + tr("That is Debian's unit; Patroni's example unit has on-failure.")
    else:
        text = tr("Restart={policy}: a Patroni that crashes is started again.", policy=restart)
    origin = origin_of(options.restart)
    return restart, Assumption("restart", restart, origin, "--restart", text, f"Restart={restart}")


def choose_clients(options: ClusterOptions) -> tuple[HealthCheck | None, list[Assumption]]:
    """Return HAProxy's health check, or None if clients connect directly.

    Raises:
        UsageError: The options give a health check for clients that do not use HAProxy.
    """
    if options.health_check and options.clients == "libpq":
        raise UsageError(tr("--health-check is for --clients haproxy."))
    option = options.clients or ("haproxy" if options.health_check else None)
    if option != "haproxy":
        text = tr("Clients use libpq's target_session_attrs. They stay on a primary whose commits wait.")
        timeouts = tr(
            "Clients have timeouts, and leave a silent server at once. By default libpq has none, and can wait for "
            "many minutes: set connect_timeout, tcp_user_timeout and keepalives."
        )
        summary = tr("client timeouts (libpq has no connect_timeout by default)")
        return None, [
            Assumption("clients", "libpq", origin_of(option), "--clients", text, tr("no proxy")),
            Assumption("client_timeouts", True, "assumed", "", timeouts, summary),
        ]
    check = options.health_check or HealthCheck()
    text = tr(
        "HAProxy checks with inter {interval:g}s, fall {fall}, rise {rise} and on-marked-down shutdown-sessions.",
        interval=check.interval_seconds,
        fall=check.fall,
        rise=check.rise,
    )
    summary = f"inter {check.interval_seconds:g}s fall {check.fall} rise {check.rise} on-marked-down shutdown-sessions"
    return check, [
        Assumption(
            "clients", "haproxy", origin_of(option), "--clients", tr("Clients connect through HAProxy."), "HAProxy"
        ),
        Assumption(
            "health_check", astuple(check)[:3], origin_of(options.health_check), "--health-check", text, summary
        ),
    ]


def choose_durations(options: ClusterOptions) -> tuple[Durations, list[Assumption]]:
    """Return the times that PostgreSQL needs. The defaults are those of a nearly empty database."""
    defaults = Durations()
    recovery = options.crash_recovery or defaults.crash_recovery
    shutdown, promotion = options.shutdown or defaults.shutdown, options.promotion or defaults.promotion
    phrases: dict[Topic, tuple[Span, str, str]] = {
        "crash_recovery": (recovery, "--recovery-time", tr("crash recovery in {span}", span=_span_text(recovery))),
        "shutdown": (shutdown, "--shutdown-time", tr("shutdown in {span}", span=_span_text(shutdown))),
        "promotion": (promotion, "--promotion-time", tr("promotion in {span}", span=_span_text(promotion))),
    }
    return Durations(recovery, shutdown, promotion), [
        Assumption(topic, span, origin_of(getattr(options, topic)), option, f"{text.capitalize()}.", text)
        for topic, (span, option, text) in phrases.items()
    ]


def _span_text(span: Span) -> str:
    return "–".join(decimal(seconds, 1 if seconds % 1 else 0) for seconds in dict.fromkeys(span)) + " s"


def software_assumptions(cluster: SimulatedCluster, patroni: PatroniChoice) -> Iterator[Assumption]:
    """Yield the assumptions about the DCS's own configuration and about Patroni's version."""
    if cluster.dcs.kind == "etcd":
        two_names = cluster.etcd_has_two_names
        text = (
            tr("etcd advertises other addresses than Patroni's file lists.")
            if two_names
            else tr("etcd advertises the addresses that Patroni's file lists.")
        )
        yield Assumption("etcd_two_names", two_names, origin_of(two_names or None), "--etcd-two-names", text)
    elif cluster.dcs.kind == "consul":
        yield _consul_agent(cluster)
        text = tr("Consul behaves as version 1.7 does with its defaults: raft_multiplier 5, cleanup_dead_servers on.")
        yield Assumption("dcs_model", "consul", "assumed", "", text)
    else:
        text = tr(
            "The Kubernetes servers are the control plane nodes. Nothing evicts or moves a Pod, and clients do not "
            "connect through a Service."
        )
        yield Assumption("dcs_model", "kubernetes", "assumed", "", text, tr("no Service and no eviction of Pods"))
    origin = origin_of(patroni.release if patroni.reason == "option" else None, patroni.reason == "rest-api")
    yield Assumption("patroni", patroni.release, origin, "--patroni", patroni.text)


def _consul_agent(cluster: SimulatedCluster) -> Assumption:
    """Say which agent Patroni uses. Its session ends with that agent's node, so this can decide the outage."""
    if server := cluster.dcs.consul_server:
        text = tr("Every Patroni connects only to the Consul server {server}, without a load balancer.", server=server)
        summary = tr("every Patroni connects only to {server}", server=server)
        return Assumption("consul_agent", "remote", "assumed", "", text, summary)
    if set(cluster.etcd) & set(cluster.members):
        text = tr(
            "Each Patroni connects to the Consul agent on its machine. Where that is a server, its failure ends the "
            "session long before ttl; with client agents (--dcs-placement dedicated), a failover waits for ttl."
        )
        return Assumption("consul_agent", "server", "assumed", "", text)
    text = tr(
        "Each Patroni connects to a Consul client agent on its machine. If these agents are servers (--dcs-placement "
        "shared), a failover comes long before ttl."
    )
    return Assumption("consul_agent", "client", "assumed", "", text)


def caveats_for(deployment: Deployment, cluster: SimulatedCluster) -> Iterator[Caveat]:
    """Yield what the sources do not show, and each setting that does something other than its author expects."""
    yield from _address_caveats(deployment, cluster)
    yield from _unseen_caveats(deployment)
    if is_on(cluster.settings.get("pause")):
        yield Caveat("paused", tr("The cluster is paused: no failover until patronictl resume."))
    if len(cluster.etcd) == 2:
        text = tr("With two {dcs} servers, the loss of either leaves no majority. Use three.", dcs=cluster.dcs.name)
        yield Caveat("two-dcs-servers", text)
    if cluster.dcs.kind == "kubernetes" and cluster.watchdogs:
        yield Caveat("pod-watchdog", tr("A watchdog device is simulated, but a Pod normally has none."))
    yield from _replication_caveats(cluster)
    yield from _strict_mode_caveats(cluster)
    yield from _timeline_caveats(deployment, cluster)
    member_names = {name.lower() for name in cluster.members}
    if strangers := [
        name for name in standby_names(cluster.settings, cluster.members) if name.lower() not in member_names
    ]:
        text = tr(
            "synchronous_standby_names or replicatefrom names {names}, but no member has that name (--members).",
            names=", ".join(strangers),
        )
        yield Caveat("unknown-standby", text)
    for member in deployment.members:
        watchdog, tags = section(member.settings, "watchdog"), section(member.settings, "tags")
        if watchdog_mode(watchdog) == "off" and str(watchdog["mode"]).lower() not in (
            "off",
            "false",
            "disable",
            "disabled",
        ):
            yield Caveat(
                "watchdog-mode", tr("watchdog.mode is neither automatic nor required, so Patroni turns it off.")
            )
        for tag in ("nofailover", "nosync"):
            if tags.get(tag) and not is_on(tags[tag]):
                text = tr("The tag {tag} is a string, and Patroni treats any string as true.", tag=tag)
                yield Caveat("tag-is-text", text)


def _address_caveats(deployment: Deployment, cluster: SimulatedCluster) -> Iterator[Caveat]:
    consequences = {
        "restapi": tr(
            "Each member calls itself instead: switchover and failsafe mode fail, and a failover can promote a stale "
            "replica and lose commits."
        ),
        "postgresql": tr("Replicas on other machines cannot stream from that address."),
    }
    for part, consequence in consequences.items() if len(cluster.members) > 1 else ():
        first_name = next(iter(cluster.members))
        if names := [member.name or first_name for member in deployment.members if part in member.unusable_addresses]:
            text = tr(
                "The {section} address of {members} is a wildcard, local or invalid, which the simulation ignores. "
                "{consequence} Set {section}.connect_address to an address that the others can reach.",
                section=part,
                members=", ".join(names),
                consequence=consequence,
            )
            yield Caveat(f"{part}-address", text)


def _unseen_caveats(deployment: Deployment) -> Iterator[Caveat]:
    names = [member.name for member in deployment.members if not member.has_file]
    if names or not deployment.members:
        text = tr(
            "No configuration file was given for {members}. Add each member's file: it can override "
            "synchronous_commit, and it sets the watchdog and the addresses.",
            members=", ".join(names) or tr("the members"),
        )
        yield Caveat("no-member-file", text)
    if deployment.patroni_version not in ("", patroni_version()):
        text = tr(
            "The cluster runs Patroni {real}, but {simulated} is simulated.",
            real=deployment.patroni_version,
            simulated=patroni_version(),
        )
        yield Caveat("other-patroni", text)


def parameters_of(cluster: SimulatedCluster, member: str) -> dict[str, Any]:
    """Return the PostgreSQL parameters that are configured for a member as the primary. Its file overrides the DCS."""
    shared, own = (section(config, "postgresql") for config in (cluster.settings, cluster.members[member]))
    as_primary = section({**shared, **own}, "parameters_primary")
    return {**section(shared, "parameters"), **section(own, "parameters"), **as_primary}


def _replication_caveats(cluster: SimulatedCluster) -> Iterator[Caveat]:
    """Yield the PostgreSQL parameters that defeat synchronous replication, or that Patroni overwrites."""
    is_synchronous = Settings.from_config(cluster.settings).synchronous != "off"
    for member in cluster.members:
        parameters = parameters_of(cluster, member)
        level, names = str(parameters.get("synchronous_commit")).lower(), parameters.get("synchronous_standby_names")
        if level in LOCAL_COMMIT_LEVELS and (is_synchronous or names):
            text = tr(
                "With synchronous_commit {level}, commits wait for no standby: a failover can lose acknowledged "
                "commits, although replication is configured as synchronous.",
                level="local" if level == "local" else "off",
            )
            yield Caveat("commits-do-not-wait", text)
        if is_synchronous and names:
            text = tr("In synchronous mode, Patroni overwrites synchronous_standby_names.")
            yield Caveat("standby-names-overwritten", text)


def _strict_mode_caveats(cluster: SimulatedCluster) -> Iterator[Caveat]:
    """Warn if a new leader may be left without a standby. Simulated replicas never diverge, since none is ahead."""
    settings = Settings.from_config(cluster.settings)
    if settings.synchronous == "off" or not settings.strict:
        return
    tags = {name: section(config, "tags") for name, config in cluster.members.items()}
    candidates = [name for name in tags if may_lead(tags[name])]
    standbys = {name for name in tags if may_be_synchronous(tags[name])}
    followers = {name for name in standbys if _can_rejoin(cluster, name)}
    if settings.synchronous == "quorum" or settings.synchronous_nodes > 1:
        followers.update(candidates)  # of several synchronous standbys, the one with the most WAL is promoted
    for leader, successor in permutations(candidates, 2):
        spares = standbys - {leader, successor}
        level = str(parameters_of(cluster, successor).get("synchronous_commit")).lower()
        if successor in standbys and spares and spares.isdisjoint(followers) and level not in LOCAL_COMMIT_LEVELS:
            text = tr(
                "In strict mode, a failover can stop writes until an operator intervenes, which the table does not "
                "show: a replica with more WAL than the promoted one cannot follow it, or confirm its commits. With "
                "use_pg_rewind, which needs wal_log_hints or data checksums, commits wait only for pg_rewind."
            )
            yield Caveat("strict-without-rewind", text)
            return


def _can_rejoin(cluster: SimulatedCluster, member: str) -> bool:
    """Return whether Patroni is certain to rewind a member that has diverged, or to copy it again."""
    postgresql = {**section(cluster.settings, "postgresql"), **section(cluster.members[member], "postgresql")}
    can_rewind = postgresql.get("use_pg_rewind") and is_on(parameters_of(cluster, member).get("wal_log_hints", True))
    return bool(can_rewind or postgresql.get("remove_data_directory_on_diverged_timelines"))


def _timeline_caveats(deployment: Deployment, cluster: SimulatedCluster) -> Iterator[Caveat]:
    """Warn of members that cannot pass ``check_timeline``. The simulated PostgreSQL admits every local login."""
    if len(cluster.members) < 2 or not Settings.from_config(cluster.settings).check_timeline:
        return
    logins = {member.name: member.login for member in deployment.members} or {"": {}}
    lines = {name: missing_login_rule({**deployment.dynamic_login, **login}) for name, login in logins.items()}
    if names := [name for name, line in lines.items() if line]:
        text = tr(
            "check_timeline is on, but pg_hba does not admit the local replication login with which Patroni reads the "
            "timeline ({members}). Such a replica is never promoted, which the table does not show. Put this line "
            "first, with your replication role: {line}",
            members=", ".join(cluster.members if len(names) == len(lines) == 1 else names),
            line=lines[names[0]],
        )
        yield Caveat("no-local-replication", text)
