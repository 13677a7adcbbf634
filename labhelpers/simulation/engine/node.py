"""A simulated PostgreSQL node, on which the real Patroni daemon runs from start-up to exit."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from etcd import EtcdConnectionFailed
from simulated_patroni.__main__ import Patroni
from simulated_patroni.daemon import abstract_main
from simulated_patroni.exceptions import PatroniFatalException
from simulated_patroni.version import __version__

from labhelpers.common.patroni.allowlist import ROLE_PARAMETERS
from labhelpers.simulation.engine import patroni_stubs
from labhelpers.simulation.engine.dcs.base import SCOPE, Dcs
from labhelpers.simulation.engine.dcs.etcd import Reply
from labhelpers.simulation.engine.network import Network, host
from labhelpers.simulation.engine.postgres import DATA, Server
from labhelpers.simulation.engine.scheduler import INTERNAL_ERRORS, Fiber, Process, Scheduler
from labhelpers.simulation.trace import WATCHDOG_RESET

RESET_SECONDS = (30.0, 90.0)
"""The range of the time from a watchdog reset until the machine's services start again."""
LOAD_SECONDS = (0.5, 1.5)
"""The range of the time that Python takes to load Patroni."""

patroni_stubs.install()


class SimulatedNode:
    """One member's machine, with its Patroni and its PostgreSQL.

    Args:
        device: Whether the machine has a watchdog device.
    """

    def __init__(self, dcs: Dcs, name: str, local_config: Mapping[str, Any], device: bool = False) -> None:
        self.scheduler: Scheduler = dcs.scheduler
        self.network: Network = dcs.network
        self.name, self.device = name, device
        self.nodes: Mapping[str, SimulatedNode] = {}
        self.postgres = Process(self.scheduler, name)
        self.server = Server(self.scheduler, self.network, name, self.postgres)
        self.patroni = Process(self.scheduler, name)
        self.api: Any = None
        self._former_api: Any = None
        self.restarts = self.is_rebooting = False
        """Whether systemd restarts a Patroni that has failed, and whether the watchdog has just reset the machine."""
        self._power_cuts = self._keepalives = 0
        self._dcs, self._http = dcs, dcs.http_client(name)
        self._config = _configuration(dcs, name, local_config)
        self._main: Fiber

    def start(self) -> None:
        """Start Patroni, like ``systemctl start patroni``."""
        self._former_api = self.api
        self.patroni = Process(self.scheduler, self.name)
        self.patroni.context = {
            "node": self,
            "postgres": self.server,
            "http": self._http,
            "environ": {"PATRONI_CONFIGURATION": json.dumps(self._config)},
        }
        self._main = self.patroni.spawn(self._run)

    def _run(self) -> None:
        for path, stub in self._dcs.stubs:  # in a fiber, because the import of a DCS client may create a lock
            patroni_stubs.replace(path, stub)
        try:
            with suppress(SystemExit):
                abstract_main(Patroni, "")
        except PatroniFatalException:
            self.crash_patroni()
        except EtcdConnectionFailed as error:  # a real Patroni also exits on this at start-up: docs/surprises.md
            self.scheduler.log_lines.append((self.scheduler.now, self.name, repr(error), "dcs/etcd.py"))
            self.crash_patroni()
        self.patroni.kill()

    def crash_patroni(self) -> None:
        """End Patroni as a failure. Its PostgreSQL continues to run, as with ``KillMode=process``."""
        self.patroni.kill()
        if self.restarts:
            self.later(
                self.scheduler.random.uniform(*LOAD_SECONDS), lambda: self.start() if self.patroni.dead else None
            )

    def stop(self) -> None:
        """Stop Patroni and its PostgreSQL, like ``systemctl stop patroni``."""
        try:
            self.patroni.context.get("sigterm_handler", sys.exit)()
        except SystemExit as request:  # Python runs a signal handler in the main thread
            self.scheduler.signal(self._main, request)

    def restart(self) -> None:
        """Restart Patroni, like ``systemctl restart patroni``."""

        def start_once_stopped() -> None:
            if self.patroni.dead:
                self.later(self.scheduler.random.uniform(*LOAD_SECONDS), self.start)
            else:
                self.later(0.1, start_once_stopped)

        self.stop()
        start_once_stopped()

    def power_off(self) -> None:
        """Kill all processes on the machine at once, and cancel its watchdog."""
        self._power_cuts += 1
        self.patroni.kill()
        self.server.power_off()
        self.is_rebooting = False

    def set_watchdog(self, timeout: float | None) -> None:
        """Restart the watchdog's timer, which outlives the Patroni that has set it.

        Args:
            timeout: Seconds after which the machine is reset, or None to disable the watchdog.
        """
        self._keepalives += 1
        keepalives = self._keepalives
        if timeout is not None:
            self.later(timeout, lambda: self.reset() if self._keepalives == keepalives else None)

    def later(self, seconds: float, call: Callable[[], object]) -> None:
        """Schedule a call, which is cancelled if the machine loses power first.

        Args:
            seconds: The delay in virtual time.
        """
        power_cuts = self._power_cuts
        self.scheduler.later(seconds, lambda: self._power_cuts == power_cuts and call())

    def reset(self) -> None:
        """Reset the machine without warning, as a watchdog does."""
        self.scheduler.log_lines.append((self.scheduler.now, self.name, WATCHDOG_RESET, "watchdog"))
        self.power_off()
        self.is_rebooting = True
        self.network.off.add(self.name)
        self._dcs.power_off(self.name)
        self.later(self.scheduler.random.uniform(*RESET_SECONDS), self._boot_after_reset)

    def _boot_after_reset(self) -> None:
        self.is_rebooting = False
        self.network.off.discard(self.name)
        self.boot()
        self._dcs.boot(self.name)

    def boot(self) -> None:
        """Boot the machine: Patroni starts, and then starts PostgreSQL."""
        self.server.crash()
        self.postgres = self.server.process = Process(self.scheduler, self.name)
        self.start()

    # The REST API, as far as Patroni's members ask each other

    def request(
        self,
        member: str,
        method: str = "GET",
        endpoint: str | None = None,
        data: Any = None,
        timeout: float = 10,
        retries: int = 0,
        **_: Any,
    ) -> Reply:
        """Send a request to another member's REST API.

        As in urllib3, a POST is retried only if the connection could not be made.

        Args:
            endpoint: The path; ``patroni`` by default.
            timeout: The time limit for each attempt, in seconds.
            retries: The number of attempts after the first.

        Raises:
            OSError: The last attempt was refused or timed out.
        """
        peer = self.nodes[member]
        name = f"do_{method.upper()}_{(endpoint or 'patroni').strip('/')}"
        for retries_left in reversed(range(retries + 1)):
            try:
                return self.network.request(
                    self.name, peer.patroni, peer.name, lambda: peer.answer(name, data), timeout, timeout
                )
            except OSError as error:
                if not retries_left or (method.upper() == "POST" and str(error) == "no answer"):
                    raise
        raise AssertionError(retries)

    def answer(self, name: str, data: Any) -> Reply:
        """Handle a request to this member's REST API with Patroni's own handler.

        Args:
            name: The name of the handler's method, such as ``do_GET_patroni``.

        Raises:
            ConnectionRefusedError: Patroni is not listening yet.
        """
        if self.api is self._former_api:  # this Patroni does not listen yet
            raise ConnectionRefusedError(f"{self.name} refused")
        request = patroni_stubs.ApiRequest(self.api, data)
        try:
            getattr(request, name)()
        except INTERNAL_ERRORS as error:  # the caller would mistake it for an unreachable member
            self.scheduler.record_error(error)
            raise
        return request.reply


_POSTGRESQL_SETTINGS = (
    "use_pg_rewind",
    "remove_data_directory_on_rewind_failure",
    "remove_data_directory_on_diverged_timelines",
    "parameters",
    *ROLE_PARAMETERS,
)
"""The settings in the ``postgresql`` section that affect Patroni's decisions."""


def member_data(name: str, leads: bool, site: object = None) -> dict[str, Any]:
    """Return the value of a running member's key in the DCS.

    Args:
        leads: Whether the member is the primary.
    """
    return {
        "conn_url": f"postgres://{host(name)}:5432/postgres", "api_url": f"http://{host(name)}:8008/patroni",
        "state": "running", "role": "primary" if leads else "replica", "version": __version__,
        **({"site": site} if site else {}),
    }  # fmt: skip


def _configuration(dcs: Dcs, name: str, local_config: Mapping[str, Any]) -> dict[str, Any]:
    """Return a member's configuration with simulated addresses, and without the user's passwords, scripts and paths."""
    sections = {key: deepcopy(value) for key, value in local_config.items() if key in ("site", "tags", "watchdog")}
    address = {"listen": f"{host(name)}:5432", "connect_address": f"{host(name)}:5432"}
    rest = {"listen": f"{host(name)}:8008", "connect_address": f"{host(name)}:8008"}
    postgresql = {
        key: value for key, value in (local_config.get("postgresql") or {}).items() if key in _POSTGRESQL_SETTINGS
    }
    return {
        **sections,
        "name": name,
        "scope": SCOPE,
        "restapi": rest,
        **dcs.patroni_section(name),
        "postgresql": {**postgresql, **address, "data_dir": DATA, "authentication": {"superuser": {}}},
    }
