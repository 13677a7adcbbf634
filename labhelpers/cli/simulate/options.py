"""The options of ``workshop simulate`` that describe the user's cluster: one for each field of ``ClusterOptions``."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, get_args

import click

from labhelpers.cli.options import EXISTING_FILE
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation.model import MOST_NODES, DcsKind, HealthCheck, RestartPolicy, Span
from labhelpers.simulation.patroni_versions import (
    DEFAULT_RELEASE,
    PATRONI_VARIABLE,
    UnsupportedPatroniError,
    release_named,
)

LONGEST_SECONDS = 600
"""The limit for a time that the user gives. It keeps a simulated run short."""
_SECONDS = r"([0-9]{1,4}(?:\.[0-9]{1,3})?)s?"


def _parse_nodes(ctx: click.Context, param: click.Parameter, value: str | None) -> int | tuple[str, ...] | None:
    if value is None:
        return None
    if re.fullmatch("[0-9]{1,3}", value) and 0 < int(value) <= MOST_NODES:
        return int(value)
    names = tuple(name.strip() for name in value.split(","))
    if value.isdigit() or len(set(names)) < len(names) or not all(re.fullmatch(r"\w[\w.:-]*", name) for name in names):
        raise click.BadParameter(
            tr("Give a number from 1 to {maximum}, or different names such as db1,db2.", maximum=MOST_NODES)
        )
    return names


def _parse_span(ctx: click.Context, param: click.Parameter, value: str | None) -> Span | None:
    if value is None:
        return None
    match = re.fullmatch(f"{_SECONDS}(?:[-–]{_SECONDS})?", value)
    if not match or not float(match[1]) <= float(match[2] or match[1]) <= LONGEST_SECONDS:
        raise click.BadParameter(tr("Give at most {maximum} seconds, such as 20 or 10-30.", maximum=LONGEST_SECONDS))
    return float(match[1]), float(match[2] or match[1])


def _parse_health_check(ctx: click.Context, param: click.Parameter, value: str | None) -> HealthCheck | None:
    if value is None:
        return None
    match = re.fullmatch(f"{_SECONDS},([1-9][0-9]?),([1-9][0-9]?)", value)
    if not match or not 0.1 <= float(match[1]) <= 60:
        raise click.BadParameter(tr("Give inter (0.1 to 60 seconds), fall and rise, such as 3,3,2."))
    return HealthCheck(float(match[1]), int(match[2]), int(match[3]))


def _parse_sites(ctx: click.Context, param: click.Parameter, values: Sequence[str]) -> dict[str, tuple[str, ...]]:
    sites: dict[str, tuple[str, ...]] = {}
    for value in values:
        name, _, nodes = value.partition("=")
        machines = tuple(filter(None, (node.strip() for node in nodes.split(","))))
        # With "cut-from" in a site's name, two scenarios could have the same name.
        if not re.fullmatch(r"\w[\w.-]*", name) or name in sites or not machines or "cut-from" in name:
            raise UsageError(tr("{site!r} is not a valid site. Example: paris=pg-1,e1", site=value))
        sites[name] = machines
    site_counts = Counter(node for site in sites.values() for node in set(site))
    if duplicates := [node for node, count in site_counts.items() if count > 1]:
        raise UsageError(tr("These nodes are in more than one site: {nodes}.", nodes=", ".join(sorted(duplicates))))
    return sites


def _parse_release(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    try:
        return value and release_named(value)
    except UnsupportedPatroniError as error:
        raise UsageError(str(error)) from None


_OPTIONS = (
    click.option(
        "--patroni",
        callback=_parse_release,
        envvar=PATRONI_VARIABLE,
        metavar="VERSION",
        help=tr(
            "The version of Patroni, such as 5.0 or 4.1.3. Default: that of the REST API, or else the oldest that "
            "knows every key, from {version} on.",
            version=DEFAULT_RELEASE,
        ),
    ),
    click.option(
        "--members", callback=_parse_nodes, metavar="N|NAMES", help=tr("The number of members, or their names.")
    ),
    click.option(
        "--leader", metavar="MEMBER", help=tr("The leader before the fault. Default: the member of the first file.")
    ),
    click.option(
        "--dcs",
        type=click.Choice(get_args(DcsKind)),
        help=tr("The DCS to simulate. Default: the configured one. ZooKeeper and Raft need --dcs etcd."),
    ),
    click.option(
        "--dcs-nodes",
        "--etcd",
        "dcs_nodes",
        callback=_parse_nodes,
        metavar="N|NAMES",
        help=tr("The number of the DCS's servers, or their names. A member's name means that member's machine."),
    ),
    click.option(
        "--dcs-placement",
        type=click.Choice(["shared", "dedicated"]),
        help=tr("Whether the DCS's servers share the members' machines."),
    ),
    click.option(
        "--etcd-two-names",
        "etcd_has_two_names",
        is_flag=True,
        help=tr("etcd advertises other addresses than Patroni's file lists, so Patroni tries each server twice."),
    ),
    click.option(
        "--site",
        "sites",
        multiple=True,
        callback=_parse_sites,
        metavar="NAME=NODES",
        help=tr("A site and its nodes, such as paris=pg-1,e1; adds its loss and its isolation. Repeatable."),
    ),
    click.option(
        "--watchdog/--no-watchdog",
        default=None,
        help=tr("Whether the watchdog device exists. Default: only where the configuration has a watchdog section."),
    ),
    click.option(
        "--restart", type=click.Choice(get_args(RestartPolicy)), help=tr("Restart= of Patroni's systemd unit.")
    ),
    click.option("--clients", type=click.Choice(["libpq", "haproxy"]), help=tr("How clients find the leader.")),
    click.option(
        "--health-check",
        callback=_parse_health_check,
        metavar="INTER,FALL,RISE",
        help=tr("HAProxy's health check, such as 3,3,2. Implies --clients haproxy."),
    ),
    *(
        click.option(flag, name, callback=_parse_span, metavar="SECONDS", help=help_text)
        for flag, name, help_text in (
            ("--recovery-time", "crash_recovery", tr("The time that crash recovery takes, such as 20 or 10-30.")),
            ("--shutdown-time", "shutdown", tr("The time that a fast shutdown of PostgreSQL takes.")),
            ("--promotion-time", "promotion", tr("The time that a promotion takes.")),
        )
    ),
    click.option(
        "--read-as",
        type=click.Choice(["member", "dynamic"]),
        help=tr("How to read a file that may be either a member's file or the output of patronictl show-config."),
    ),
    click.option("--cacert", type=EXISTING_FILE, metavar="FILE", help=tr("The CA certificate of the REST API.")),
    click.option("--cert", type=EXISTING_FILE, metavar="FILE", help=tr("A client certificate for the REST API.")),
    click.option("--key", type=EXISTING_FILE, metavar="FILE", help=tr("The private key of the client certificate.")),
)


def cluster_options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the options that describe the cluster to a command.

    Args:
        command: The command's function, which receives the fields of ``ClusterOptions`` as keyword arguments.
    """
    for option in reversed(_OPTIONS):
        command = option(command)
    return command
