"""Stubs for the classes and functions of Patroni that a simulation replaces. ``stdlib_stubs`` replaces its imports.

**The rule.** Replace what is outside Patroni, never a decision. A new version of Patroni can break any entry of
``REPLACED``; ``install`` then names the entry, and so does ``tests/standalone/simulation``.
"""

from __future__ import annotations

import importlib
import json
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib.util import find_spec
from types import SimpleNamespace
from typing import Any

from greenlet import GreenletExit, getcurrent
from simulated_patroni import global_config
from simulated_patroni.api import RestApiHandler, RestApiServer
from simulated_patroni.dcs import dcs_modules
from simulated_patroni.postgresql.postmaster import PostmasterProcess
from simulated_patroni.watchdog.base import NullWatchdog, WatchdogBase, WatchdogError

from labhelpers.simulation.engine.dcs.etcd import Reply
from labhelpers.simulation.engine.patroni_loader import NAME
from labhelpers.simulation.engine.postgres import VERSION, Server
from labhelpers.simulation.engine.replication import ReplicationSettings
from labhelpers.simulation.engine.scheduler import Event
from labhelpers.simulation.engine.stdlib_stubs import MODULES, current_process, local_server, nothing


class StubBrokenError(Exception):
    """The simulated Patroni lacks something that a stub replaces."""


class _Quiet:
    """A base for stubs whose methods named in ``parts`` do nothing."""

    parts: frozenset[str] = frozenset()

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def __getattr__(self, name: str) -> Any:
        if name not in self.parts:
            raise AttributeError(f"{type(self).__name__} has no {name}")
        return nothing


class _Logger(_Quiet):
    """``PatroniLogger``, which writes to files and to the process's own log."""

    parts = frozenset({"reload_config", "start", "shutdown", "update_loggers", "report_shutdown_timeout"})
    queue_size, NORMAL_LOG_QUEUE_SIZE = 0, 2


class _Slots(_Quiet):
    """``SlotsHandler``: slots keep WAL for a replica, and here no WAL is ever removed."""

    parts = frozenset({
        "schedule", "on_promote", "sync_replication_slots", "process_permanent_slots", "copy_logical_slots",
        "pg_replication_slots_query", "handle_manage_sync_slots_toggle", "update_synchronized_standby_slots",
    })  # fmt: skip


class _Settings(_Quiet):
    """A stub for ``ConfigHandler``, which writes PostgreSQL's files; it sets only upstream and synchronous standbys."""

    parts = frozenset({
        "check_directories", "load_current_server_parameters", "replace_pg_hba", "replace_pg_ident",
        "resolve_connection_addresses", "restore_command", "restore_configuration_files", "save_configuration_files",
        "setup_server_parameters", "write_postgresql_conf", "replace_pg_hosts", "write_restore_command",
    })  # fmt: skip
    CMDLINE_OPTIONS: tuple[str, ...] = ()
    pg_version = VERSION
    postgresql_conf = config_dir = triggerfile_good_name = ""

    def __init__(self, postgresql: Any, config: dict[str, Any]) -> None:
        self._server: Server = local_server()
        self.reload_config(config)
        self._written_upstream: str | None = None
        postgresql.connection_string = f"postgres://{config['connect_address']}/postgres"
        postgresql.proxy_url = None
        postgresql.connection_pool.conn_kwargs = {"port": "5432"}
        self.effective_configuration: dict[str, Any] = {}
        self.replication = self.superuser = self.rewind_credentials = {"username": "postgres"}
        self.local_replication_address: dict[str, Any] = {}
        self.keepalive_params: dict[str, Any] = {}

    def reload_config(self, config: dict[str, Any], sighup: bool = False) -> None:
        """Apply the parameters, which since Patroni 5.0 can change with the member's role."""
        self._config = config
        self._server.settings = ReplicationSettings.from_parameters(config.get("parameters") or {})

    def get(self, name: str, default: Any = None) -> Any:
        return self._config.get(name, default)

    @property
    def synchronous_standby_names(self) -> str | None:
        """The value that the user has configured, regardless of Patroni's synchronous mode."""
        return str((self.get("parameters") or {}).get("synchronous_standby_names") or "") or None

    @property
    def requested_synchronous_standby_names(self) -> str | None:
        """The value that Patroni has written last."""
        return self._server.standby_names or None

    def write_pgpass(self, _: Any) -> dict[str, str]:
        return {}

    def format_dsn(self, params: dict[str, Any]) -> str:
        return f"host={params['host']}"

    def recovery_conf_exists(self) -> bool:
        return self._server.standby

    def remove_recovery_conf(self) -> None:
        self._server.standby = False

    def build_recovery_params(self, member: Any) -> str:
        return member.name if member else ""

    def write_recovery_conf(self, name: str) -> None:
        self._server.standby = True
        self._server.follows = name
        self._written_upstream = name

    def check_recovery_conf(self, member: Any) -> tuple[bool, bool]:
        """Return whether the recovery configuration must change, and whether that needs a restart.

        At first it must change, as after a change of leader. Patroni then checks in each HA loop cycle whether the
        member has diverged, until it can log in to the leader.
        """
        if not self._server.standby:
            return True, True
        return self.build_recovery_params(member) != self._written_upstream, False

    def set_synchronous_standby_names(self, value: str | None) -> bool | None:
        if (value or "") == self._server.standby_names:
            return None
        self._server.standby_names = value or ""
        return True


class _Postmaster(PostmasterProcess):
    """A stub for ``PostmasterProcess``, valid until the node's simulated server is started again."""

    def __init__(self, server: Server) -> None:
        self._server, self._start = server, server.starts

    @classmethod
    def from_pidfile(cls, *_: str) -> _Postmaster | None:
        server = local_server()
        return cls(server) if server.runs else None

    @classmethod
    def start(cls, *_: Any) -> _Postmaster:
        server = local_server()
        server.start()
        return cls(server)

    def is_running(self) -> bool:
        return self._server.runs and self._server.starts == self._start

    def status(self) -> str:
        return "sleeping"

    def signal_stop(self, mode: str, *_: Any) -> bool | None:
        """Begin to stop the server; return True if it has already stopped, otherwise None."""
        if not self.is_running():
            return True
        self._server.stop(mode)
        return None

    def signal_kill(self) -> bool:
        self._server.crash()
        return True

    def wait(self, timeout: float | None = None) -> None:
        scheduler = self._server.scheduler
        deadline = None if timeout is None else scheduler.now + timeout
        while self.is_running():
            if deadline is not None and scheduler.now >= deadline:
                raise MODULES["psutil"].TimeoutExpired(timeout)
            scheduler.sleep(0.05)

    def wait_for_user_backends_to_close(self, *_: Any) -> None:
        self._server.scheduler.sleep(0.01)


_RealGlobalConfig: Any = type(global_config)
# global_config is a module. Python 3.14 reads a module's attribute straight from its __dict__ if it is there, and would
# skip the property below: every member would then run with an empty dynamic configuration.
vars(global_config).pop("_GlobalConfig__config", None)


class _GlobalConfig(_RealGlobalConfig):
    """A ``global_config`` with separate state for each member; Patroni has one object for the whole process."""

    _GlobalConfig__config = property(
        lambda _: current_process().context.setdefault("global_config", {}),
        lambda _, value: current_process().context.update(global_config=value),
    )


class _Api(RestApiServer):
    """The REST API without a socket: other members reach it through the simulated network."""

    def __init__(self, patroni: Any, config: dict[str, Any]) -> None:
        self.patroni = patroni
        self.connection_string = f"http://{config['connect_address']}/patroni"
        current_process().context["node"].api = self

    def start(self) -> None:
        """Do nothing: the API is reachable as soon as it exists."""

    shutdown = wait = start

    def reload_config(self, _: Any) -> None:
        """Do nothing: neither the address nor the certificate changes."""

    def reload_local_certificate(self) -> bool:
        return False

    def check_access(self, *_: Any, **__: Any) -> bool:
        return True


class ApiRequest(RestApiHandler):
    """One request to the REST API, handled by Patroni's own methods such as ``do_GET_patroni``.

    Attributes:
        reply: The response; status 500 until the handler has written one.
    """

    def __init__(self, server: RestApiServer, body: Any = None) -> None:
        self.server, self._body = server, body
        self.path, self.path_query = "/primary", dict[str, list[str]]()  # only do_GET reads them, for a health check
        self.reply = Reply(b"", 500)

    def _read_json_content(self, *_: Any, **__: Any) -> Any:
        return self._body

    def write_response(self, status_code: int, body: str, *_: Any, headers: Any = None, **__: Any) -> None:
        """Stand in for ``RestApiHandler.write_response``."""
        self.reply = Reply(body.encode(), status_code, headers or {})

    def send_error(self, code: int, *_: Any, **__: Any) -> None:
        """Stand in for ``BaseHTTPRequestHandler.send_error``."""
        self.reply = Reply(b"", code)


class _Request:
    """``PatroniRequest``: a member's requests to the others."""

    def __init__(self, *_: Any) -> None:
        self._node = current_process().context["node"]

    def reload_config(self, _: Any) -> None:
        """Do nothing: the certificate does not change."""

    def __call__(self, member: Any, *arguments: Any, **options: Any) -> Reply:
        return self._node.request(member.name, *arguments, **options)


class _Watchdog(WatchdogBase):
    """A watchdog device, which resets the machine unless it gets a keepalive in time."""

    is_running = False
    is_healthy = True

    def __init__(self) -> None:
        self._node = current_process().context["node"]
        self._timeout = 60

    def open(self) -> None:
        self.is_running = True
        self.keepalive()

    def close(self) -> None:
        self.is_running = False
        self._node.set_watchdog(None)

    def keepalive(self) -> None:
        self._node.set_watchdog(self._timeout)

    def has_set_timeout(self) -> bool:
        return True

    def set_timeout(self, timeout: int) -> None:
        self._timeout = timeout

    def get_timeout(self) -> int:
        return self._timeout


class _NoWatchdog(NullWatchdog):
    """A machine without the device that the configuration names."""

    is_null = False

    def open(self) -> None:
        raise WatchdogError("there is no watchdog device")


class _Interrupter:
    """A stub for ``interrupt.Interrupter``, with which one thread ends another's wait for an HTTP response."""

    def __init__(self) -> None:
        self._is_set = False
        self._awaited: list[Event] = []

    def is_set(self) -> bool:
        return self._is_set

    def clear(self) -> None:
        self._is_set = False

    def interrupt(self) -> None:
        self._is_set = True
        for event in self._awaited:
            event.set()

    @contextmanager
    def armed(self) -> Iterator[None]:
        self._raise_if_set()
        fiber = getcurrent()
        fiber.interrupter = self
        try:
            yield
        finally:
            fiber.interrupter = None

    def wait(self, event: Event, timeout: float | None = None) -> bool:
        """Wait for an event as for a readable socket: see ``network.response_waiter``."""
        self._raise_if_set()
        self._awaited.append(event)
        try:
            is_readable = event.wait(timeout)
        finally:
            self._awaited.remove(event)
        self._raise_if_set()
        return is_readable

    def _raise_if_set(self) -> None:
        if self._is_set:
            raise importlib.import_module(f"{NAME}.interrupt").WatchInterrupted


def _exit(_: int) -> None:
    """Stand in for ``os._exit``."""
    current_process().kill()
    raise GreenletExit


class _Set(set[Any]):
    """A ``set`` whose order depends on the seed. Patroni tries the etcd nodes in a set's arbitrary order."""

    def __iter__(self) -> Any:
        return iter(getcurrent().process.scheduler.random.sample(sorted(super().__iter__()), len(self)))


REPLACED: dict[str, Any] = {
    "log.PatroniLogger": _Logger,
    "api.RestApiServer": _Api,
    "request.PatroniRequest": _Request,
    "ha.PostmasterProcess": _Postmaster,
    "postgresql.PostmasterProcess": _Postmaster,
    "postgresql.ConfigHandler": _Settings,
    "postgresql.SlotsHandler": _Slots,
    "global_config.__class__": _GlobalConfig,
    "watchdog.base.WatchdogConfig.get_impl": lambda _: (
        _Watchdog() if current_process().context["node"].device else _NoWatchdog()
    ),
    "config.yaml": SimpleNamespace(safe_load=json.loads),  # the configuration is JSON, which is read much faster so
    "dcs.dcs_modules": cache(dcs_modules),  # lists a directory at each start of Patroni
    "dcs.etcd.set": _Set,
    "dcs.etcd.DnsCachingResolver.start": nothing,  # a node's name is its address
    "dcs.etcd3.PatroniEtcd3Client.http": property(lambda _: current_process().context["http"], nothing),
    "dcs.etcd3.PatroniEtcd3Client.__del__": nothing,
}
"""The stubs, by the dotted name of what they replace in Patroni."""
REPLACED_IF_PRESENT: dict[str, dict[str, Any]] = {
    "thread_pool": {
        "thread_pool.configure_global_pool": nothing,
        "thread_pool.get_executor": MODULES["multiprocessing.pool"].ThreadPool,
    },
    "interrupt": {
        "interrupt.Interrupter": _Interrupter,
        "interrupt.make_interruptible": lambda pool_manager: pool_manager,
        "dcs.Interrupter": _Interrupter,
        # On POSIX, ShutdownGuard registers itself in a global for os.fork, which all members here would share.
        "__main__.os": SimpleNamespace(name="simulated", _exit=_exit),
    },
}
"""More stubs, by the module that only later versions of Patroni have."""
_ADDED = {"set", "http"}
"""The names that Patroni does not define: they shadow a built-in and an instance attribute."""


def install() -> None:
    """Replace the parts of ``simulated_patroni`` by their stubs.

    Raises:
        StubBrokenError: This Patroni lacks one of these parts.
    """
    later_stubs = [stubs for module, stubs in REPLACED_IF_PRESENT.items() if find_spec(f"{NAME}.{module}")]
    for stubs in (*later_stubs, REPLACED):  # in this order, because the DCS clients copy names from those modules
        for path, stub in stubs.items():
            replace(path, stub)


def replace(path: str, stub: Any) -> None:
    """Replace one part of ``simulated_patroni``, importing its module if necessary.

    Args:
        path: The part's dotted name, such as ``log.PatroniLogger``.

    Raises:
        StubBrokenError: This Patroni lacks this part.
    """
    *parts, name = path.split(".")
    owner = importlib.import_module(NAME)
    try:
        for part in parts:
            if not hasattr(owner, part):
                importlib.import_module(f"{owner.__name__}.{part}")
            owner = getattr(owner, part)
        if name not in _ADDED:
            getattr(owner, name)
    except (AttributeError, ImportError) as error:
        raise StubBrokenError(f"this Patroni has no {path}") from error
    setattr(owner, name, stub)
