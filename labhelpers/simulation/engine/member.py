"""A database node: PostgreSQL and the real Patroni, from its first line to its last."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from etcd import EtcdConnectionFailed
from simulated_patroni.__main__ import Patroni
from simulated_patroni.daemon import abstract_main
from simulated_patroni.exceptions import PatroniFatalException
from simulated_patroni.version import __version__

from labhelpers.simulation.engine import patroni_stubs
from labhelpers.simulation.engine.etcd import Http, Reply, SimulatedEtcd
from labhelpers.simulation.engine.network import Network, host
from labhelpers.simulation.engine.postgres import DATA, Server
from labhelpers.simulation.engine.scheduler import OURS, Fiber, Process, Scheduler

SCOPE = "simulated"
RESET_SECONDS = (30.0, 90.0)
"""Until a machine that its watchdog has reset runs its services again."""
LOAD_SECONDS = (0.5, 1.5)
"""Until Python has loaded Patroni."""

patroni_stubs.put_in()


class SimulatedNode:
    """``own``: what stands in the member's own configuration. ``device``: whether the machine has a watchdog."""

    def __init__(self, etcd: SimulatedEtcd, name: str, own: Mapping[str, Any], device: bool = False) -> None:
        self.kernel: Scheduler = etcd.kernel
        self.network: Network = etcd.network
        self.name, self.device = name, device
        self.nodes: Mapping[str, SimulatedNode] = {}
        self.postgres = Process(self.kernel, name)
        self.server = Server(self.kernel, self.network, name, self.postgres)
        self.patroni = Process(self.kernel, name)
        self.api: Any = None
        self._former_api: Any = None
        self._power_cuts = 0
        self._http = Http(etcd, name)
        self._config = _configuration(etcd, name, own)
        self._main: Fiber

    def start(self) -> None:
        """``systemctl start patroni``"""
        self._former_api = self.api
        self.patroni = Process(self.kernel, self.name)
        self.patroni.context = {
            "node": self, "postgres": self.server, "http": self._http,
            "environ": {"PATRONI_CONFIGURATION": json.dumps(self._config)},
        }  # fmt: skip
        self._main = self.patroni.spawn(self._run)

    def _run(self) -> None:
        try:
            with suppress(SystemExit, PatroniFatalException):
                abstract_main(Patroni, "")
        except EtcdConnectionFailed as error:  # it ends a real Patroni too, at its start: docs/surprises.md
            self.kernel.said.append((self.kernel.now, self.name, repr(error), "dcs/etcd.py"))
        self.patroni.kill()

    def stop(self) -> None:
        """``systemctl stop patroni``, which stops PostgreSQL too."""
        self.kernel.signal(self._main, SystemExit())

    def restart(self) -> None:
        """``systemctl restart patroni``"""

        def start_once_stopped() -> None:
            if self.patroni.dead:
                self.later(self.kernel.random.uniform(*LOAD_SECONDS), self.start)
            else:
                self.later(0.1, start_once_stopped)

        self.stop()
        start_once_stopped()

    def power_off(self) -> None:
        """Everything on the machine ends at once, its watchdog too."""
        self._power_cuts += 1
        self.patroni.kill()
        self.postgres.kill()

    def later(self, seconds: float, call: Callable[[], object]) -> None:
        """Have it called then, unless the machine has lost its power meanwhile."""
        before = self._power_cuts
        self.kernel.later(seconds, lambda: self._power_cuts == before and call())

    def reset(self) -> None:
        """The machine starts again, without a warning."""
        self.power_off()
        self.network.off.add(self.name)
        self.later(self.kernel.random.uniform(*RESET_SECONDS), self._boot_after_reset)

    def _boot_after_reset(self) -> None:
        self.network.off.discard(self.name)
        self.boot()

    def boot(self) -> None:
        """The machine has its power again; Patroni starts, and then its PostgreSQL."""
        self.server.crash()
        self.postgres = self.server.process = Process(self.kernel, self.name)
        self.start()

    # The REST API, as far as Patroni's members ask each other

    def ask(
        self, member: str, method: str = "GET", endpoint: str | None = None, data: Any = None, timeout: float = 10,
        retries: int = 0, **_: Any,
    ) -> Reply:  # fmt: skip
        """One member's request to another. urllib3 tries a POST again only if it could not connect."""
        peer = self.nodes[member]
        name = f"do_{method.upper()}_{(endpoint or 'patroni').strip('/')}"
        for left in reversed(range(retries + 1)):
            try:
                return self.network.request(
                    self.name, peer.patroni, peer.name, lambda: peer.answer(name, data), timeout, timeout
                )
            except OSError as error:
                if not left or (method.upper() == "POST" and str(error) == "no answer"):
                    raise
        raise AssertionError(retries)

    def answer(self, name: str, data: Any) -> Reply:
        """What Patroni's own method of that name answers."""
        if self.api is self._former_api:  # this Patroni does not listen yet
            raise ConnectionRefusedError(f"{self.name} refused")
        request = patroni_stubs.ApiRequest(self.api, data)
        try:
            getattr(request, name)()
        except OURS as error:  # whoever asks takes it for a member that does not answer
            self.kernel.note(error)
            raise
        return request.reply


_DECISIONS = (
    "use_pg_rewind", "remove_data_directory_on_rewind_failure", "remove_data_directory_on_diverged_timelines",
)  # fmt: skip
"""What decides something in the section ``postgresql``."""


def member_data(name: str, leads: bool) -> dict[str, Any]:
    """What a running member has told the DCS of itself."""
    return {
        "conn_url": f"postgres://{host(name)}:5432/postgres", "api_url": f"http://{host(name)}:8008/patroni",
        "state": "running", "role": "primary" if leads else "replica", "version": __version__,
    }  # fmt: skip


def _configuration(etcd: SimulatedEtcd, name: str, own: Mapping[str, Any]) -> dict[str, Any]:
    """The member's own settings, with this simulation's places. Passwords, scripts and paths are left out."""
    kept = {key: deepcopy(value) for key, value in own.items() if key in ("tags", "watchdog")}
    address = {"listen": f"{host(name)}:5432", "connect_address": f"{host(name)}:5432"}
    rest = {"listen": f"{host(name)}:8008", "connect_address": f"{host(name)}:8008"}
    postgresql = {key: value for key, value in (own.get("postgresql") or {}).items() if key in _DECISIONS}
    return {
        **kept, "name": name, "scope": SCOPE, "restapi": rest,
        "etcd3": {"hosts": [f"{host(each)}:2379" for each in etcd.nodes]},
        "postgresql": {**postgresql, **address, "data_dir": DATA, "authentication": {"superuser": {}}},
    }  # fmt: skip
