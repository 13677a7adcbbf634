"""Starts and stops a client (``workload.py``), whose attempts go straight into the recording's file."""

from __future__ import annotations

import contextlib
import secrets
import subprocess
import time
from abc import ABC, abstractmethod
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from psycopg.conninfo import make_conninfo

from labhelpers import incidents
from labhelpers.common.environment import as_child, for_python, python_argv
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents.client_namespace import ClientNetwork
from labhelpers.incidents.journal import Incident
from labhelpers.recording.collectors.namespace import argv_in
from labhelpers.recording.collectors.workload import GRACE_SECONDS, ClientSettings
from labhelpers.recording.records import ORDINARY_CLIENT, SITE_POWER_CUT, ClientInfo
from labhelpers.recording.storage import RecordingWriter

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

RATE = 20.0
"""Commits a second of an ordinary client."""
PINNED_RATE = 50.0
"""Commits a second of a client pinned to one node."""
STATEMENT_TIMEOUT_SECONDS = 1.5
CONNECT_TIMEOUT_SECONDS = 2
"""The minimum that libpq accepts; it applies to each host.

https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNECT-CONNECT-TIMEOUT
"""
TIME_LIMITS = {
    "connect_timeout": CONNECT_TIMEOUT_SECONDS,
    "tcp_user_timeout": 3000,
    "keepalives_idle": 2,
    "keepalives_interval": 1,
    "keepalives_count": 2,
}
"""The libpq timeouts after which an ordinary client abandons a silent server. Chapter 17 recommends the same."""


@dataclass(frozen=True, slots=True)
class ClientSpec:
    """The specification of a client that starts with a recording.

    Attributes:
        pinned_to: The only node to connect to; None to connect to whichever node accepts writes.
        name: The prefix of the client's name; by default ``app``, ``app-in-SITE``, or ``at-NODE`` for a pinned client.
        rate: Commits a second; by default 20, or 50 for a pinned client.
        own_network: Whether to run in the lab's client network namespace, which can be partitioned from a node.
        proxy: The node or virtual IP address, and the port, through which the leader is reached.
        site: The site in which it runs, and with which it dies; None to be near all nodes.
    """

    pinned_to: str | None = None
    name: str | None = None
    rate: float | None = None
    own_network: bool = False
    proxy: tuple[str, int] | None = None
    site: str | None = None


class ClientProcess(ABC):
    """The handle of a process that appends a client's records to a recording, until its standard input is closed.

    Attributes:
        name: The client's name in the records.
        pinned_to: The only node that it connects to, if any.
        namespace: The network namespace in which it runs, if any.
        site: The site to which that namespace belongs, if any.
        virtual_ip: The virtual IP address that it connects to, if any.
    """

    pinned_to: str | None = None
    namespace: str | None = None
    site: str | None = None
    virtual_ip: str | None = None
    _exit_seconds = GRACE_SECONDS + 2

    def __init__(self, name: str) -> None:
        self.name = name
        self._process: subprocess.Popen[bytes] | None = None
        self._stopped = False

    @abstractmethod
    def info(self) -> ClientInfo:
        """Return the record that describes this client, stamped with the current time."""

    @abstractmethod
    def start(self, log: Path) -> None:
        """Start the process, which appends its records to the file ``log``."""

    def _spawn(self, module: str, settings: str, log: Path, *, env: dict[str, str], **options: Any) -> None:
        argv = argv_in(self.namespace, module) if self.namespace else python_argv(module)
        with contextlib.closing(RecordingWriter(log)) as file:
            self._process = subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=file.descriptor, stderr=subprocess.PIPE, env=env, **options
            )
        assert self._process.stdin is not None
        with contextlib.suppress(BrokenPipeError):  # `check` reports why it died
            self._process.stdin.write(settings.encode())
            self._process.stdin.flush()

    @property
    def running(self) -> bool:
        """True while the client's process is alive."""
        return self._process is not None and self._process.poll() is None

    @property
    def has_died(self) -> bool:
        """True if the client's process has exited before it was asked to stop."""
        return self._process is not None and not self._stopped and not self.running

    def check(self) -> None:
        """Verify that the client's process has not exited unexpectedly.

        Raises:
            LabError: The process exited before it was asked to stop.
        """
        process = self._process
        if process is None or not self.has_died:
            return
        lines = (process.stderr.read() if process.stderr else b"").decode("utf-8", "replace").splitlines()
        raise LabError(
            tr(
                "The client {client} exited unexpectedly (exit status {exited}): {last}. Start the recording again.",
                client=self.name,
                exited=process.returncode,
                last=lines[-1] if lines else tr("no message"),
            )
        )

    def ask_to_stop(self) -> None:
        """Close the process's standard input, which makes it exit. ``stop`` also waits for the exit."""
        self._stopped = True
        if self._process is not None and self._process.stdin is not None:
            with contextlib.suppress(OSError):
                self._process.stdin.close()

    def stop(self) -> None:
        """Stop the process; an attempt in progress is logged as unknown. May be called twice, or before ``start``."""
        self.ask_to_stop()
        process = self._process
        if process is None:
            return
        try:
            process.wait(self._exit_seconds)
        except subprocess.TimeoutExpired:
            with contextlib.suppress(PermissionError):  # started by sudo: it ends by its own time limit
                process.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(5)
        if process.stderr is not None:
            process.stderr.close()


class Client(ClientProcess):
    """The handle of one built-in client.

        client = Client(lab)  # libpq with all hosts, read-write, 20 commits a second
        client.start(path)  # appends its attempts to that file
        client.stop()

    Args:
        pinned_to: The only node to connect to; None to connect to whichever node accepts writes.
        name: The prefix of the client's name, to which a random suffix is added.
        rate: Commits a second; by default ``RATE``, or ``PINNED_RATE`` for a pinned client.
        namespace: The network namespace to run in, if any.
        site: The site to which that namespace belongs, if any.
        statement_timeout_seconds: The time to wait for a silent server or, with ``proxy``, for any commit. A pinned
            client has no timeout.
        proxy: The node or virtual IP address, and the port, to connect to instead of the PostgreSQL nodes.

    Raises:
        UnknownNodeError: The lab has no node named ``pinned_to``.
    """

    def __init__(
        self,
        lab: Lab,
        pinned_to: str | None = None,
        *,
        name: str | None = None,
        rate: float | None = None,
        namespace: str | None = None,
        site: str | None = None,
        statement_timeout_seconds: float = STATEMENT_TIMEOUT_SECONDS,
        proxy: tuple[str, int] | None = None,
    ) -> None:
        topology = lab.topology
        if pinned_to is not None:
            topology.node(pinned_to)
        self.pinned_to = pinned_to
        self.namespace, self.site = namespace, site
        self.virtual_ip = proxy[0] if proxy and proxy[0].startswith(f"{topology.network}.") else None
        self.rate = rate if rate is not None else (PINNED_RATE if pinned_to else RATE)
        prefix = f"at-{pinned_to}" if pinned_to else f"{ORDINARY_CLIENT}-in-{site}" if site else ORDINARY_CLIENT
        super().__init__(f"{name or prefix}-{secrets.token_hex(3)}")
        if pinned_to is None:
            if proxy is None:
                base = lab.postgres.conninfo(list(topology.postgres), attributes="read-write")
            else:
                host, port = proxy
                address = self.virtual_ip or topology.node(host).address
                base = make_conninfo(lab.postgres.conninfo(), host=host, hostaddr=address, port=port)
            conninfo = make_conninfo(base, **TIME_LIMITS)
        else:
            base = lab.postgres.conninfo([pinned_to])
            conninfo = make_conninfo(base, connect_timeout=CONNECT_TIMEOUT_SECONDS, keepalives=0)
        self.settings = ClientSettings(
            client=self.name,
            conninfo=make_conninfo(conninfo, application_name=self.name),
            nodes={topology.node(member).address: member for member in topology.postgres},
            pinned_to=pinned_to,
            rate=self.rate,
            statement_timeout_seconds=None if pinned_to else statement_timeout_seconds,
            is_direct=proxy is None,
        )

    def info(self) -> ClientInfo:
        """Return the record that describes this client, stamped with the current time."""
        return ClientInfo(time.monotonic(), self.name, self.pinned_to, self.rate, self.namespace, site=self.site)

    def start(self, log: Path) -> None:
        """Start the client's process.

        Args:
            log: The recording's file, to which the process appends each attempt.

        Raises:
            HostError: Entering the network namespace requires root, which is not available.
        """
        self._spawn("labhelpers.recording.collectors.workload", self.settings.to_line(), log, **as_child(for_python()))


def make_client(lab: Lab, spec: ClientSpec | Client) -> Client:
    """Create a client from its specification, and the client network namespace if it needs one.

    Args:
        spec: The specification, or an existing client, which is returned unchanged.

    Returns:
        The client, which this function does not start.
    """
    if isinstance(spec, Client):
        return spec
    namespace = namespace_of(lab, spec.site) if spec.own_network or spec.site is not None else None
    return Client(
        lab, spec.pinned_to, name=spec.name, rate=spec.rate, namespace=namespace, site=spec.site, proxy=spec.proxy
    )


def namespace_of(lab: Lab, site: str | None) -> str:
    """Return the network namespace of a site's clients, or that of the client in no site. Create it if necessary.

    Raises:
        UsageError: The lab has no such site.
        LabError: The site has no power.
    """
    network = ClientNetwork(lab.topology, site)
    if site is not None and power_cut_of(lab, site):
        heal = command_hint("heal", lab.name)
        raise LabError(
            tr("Site {site} has no power, so no client can run there. Restore it: {heal}", site=site, heal=heal)
        )
    return network.ensure()


def power_cut_of(lab: Lab, site: str) -> Incident | None:
    """Return the incident that has cut a site's power, or is doing so; None if it has power."""
    cuts = (entry for entry in incidents.active(lab) if entry.kind == SITE_POWER_CUT)
    return next((entry for entry in cuts if site in lab.topology.sites.within(entry.nodes)), None)


def leave_client_network(lab: Lab) -> None:
    """Remove the client network namespace, if it exists and contains no process."""
    with suppress_and_log(LabError):  # heal finds and removes what is left
        network = ClientNetwork(lab.topology)
        if network.is_left_behind():
            network.remove()
