"""Every part of Patroni that a simulation replaces, beside the modules of the outside world (:mod:`.fake_stdlib`).

**The rule.** Replace what is outside Patroni, never a decision. Each line of :data:`REPLACED` is one more thing that a
new version can break: :func:`put_in` then names it, and so does ``tests/simulation``.
"""

from __future__ import annotations

import importlib
from typing import Any

from greenlet import getcurrent
from simulated_patroni import global_config
from simulated_patroni.api import RestApiHandler, RestApiServer
from simulated_patroni.postgresql.postmaster import PostmasterProcess
from simulated_patroni.watchdog.base import NullWatchdog, WatchdogBase, WatchdogError

from labhelpers.simulation.engine.etcd import Reply
from labhelpers.simulation.engine.fake_stdlib import MODULES, here, nothing
from labhelpers.simulation.engine.patroni_loader import NAME
from labhelpers.simulation.engine.postgres import VERSION, Server


class StubBrokenError(Exception):
    """The installed Patroni no longer has what a stand-in replaces."""


class _Quiet:
    """Something of which most ``parts`` have nothing to do here."""

    parts: frozenset[str] = frozenset()

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def __getattr__(self, name: str) -> Any:
        if name not in self.parts:
            raise AttributeError(f"{type(self).__name__} has no {name}")
        return nothing


class _Logger(_Quiet):
    """``PatroniLogger``, which writes to files and to the process's own log."""

    parts = frozenset({"reload_config", "start", "shutdown", "update_loggers"})
    queue_size, NORMAL_LOG_QUEUE_SIZE = 0, 2


class _Slots(_Quiet):
    """``SlotsHandler``: slots keep WAL for a replica, and here no WAL is ever removed."""

    parts = frozenset({
        "schedule", "on_promote", "sync_replication_slots", "process_permanent_slots", "copy_logical_slots",
        "pg_replication_slots_query",
    })  # fmt: skip


class _Settings(_Quiet):
    """``ConfigHandler``, which writes PostgreSQL's files: what matters is whom it follows, and for whom it waits."""

    parts = frozenset({
        "check_directories", "load_current_server_parameters", "reload_config", "replace_pg_hba", "replace_pg_ident",
        "resolve_connection_addresses", "restore_command", "restore_configuration_files", "save_configuration_files",
        "setup_server_parameters", "write_postgresql_conf",
    })  # fmt: skip
    CMDLINE_OPTIONS: tuple[str, ...] = ()
    pg_version = VERSION
    postgresql_conf = config_dir = triggerfile_good_name = ""

    def __init__(self, postgresql: Any, config: dict[str, Any]) -> None:
        self._config = config
        self._server: Server = here().context["postgres"]
        self._written: str | None = None
        postgresql.connection_string = f"postgres://{config['connect_address']}/postgres"
        postgresql.proxy_url = None
        postgresql.connection_pool.conn_kwargs = {"port": "5432"}
        self.effective_configuration: dict[str, Any] = {}
        self.replication = self.superuser = self.rewind_credentials = {"username": "postgres"}
        self.local_replication_address: dict[str, Any] = {}

    def get(self, name: str, default: Any = None) -> Any:
        return self._config.get(name, default)

    @property
    def synchronous_standby_names(self) -> str | None:
        """What a person has configured, without Patroni's synchronous mode."""
        return (self.get("parameters") or {}).get("synchronous_standby_names")

    def write_pgpass(self, _: Any) -> dict[str, str]:
        return {}

    def format_dsn(self, where: dict[str, Any]) -> str:
        return f"host={where['host']}"

    def recovery_conf_exists(self) -> bool:
        return self._server.standby

    def remove_recovery_conf(self) -> None:
        self._server.standby = False

    def build_recovery_params(self, member: Any) -> str:
        return member.name if member else ""

    def write_recovery_conf(self, name: str) -> None:
        self._server.standby, self._server.follows, self._written = True, name, name

    def check_recovery_conf(self, member: Any) -> tuple[bool, bool]:
        """Whether it must change, and whether this needs a restart. At first it must, as after a change of leader: then
        Patroni checks in each round whether it has diverged, until it can log in at the leader."""
        if not self._server.standby:
            return True, True
        return self.build_recovery_params(member) != self._written, False

    def set_synchronous_standby_names(self, value: str | None) -> bool | None:
        if (value or "") == self._server.standby_names:
            return None
        self._server.standby_names = value or ""
        return True


class _Postmaster(PostmasterProcess):
    """The node's simulated server, as long as it is not started again."""

    def __init__(self, server: Server) -> None:
        self._server, self._start = server, server.starts

    @classmethod
    def from_pidfile(cls, _: str) -> _Postmaster | None:
        server = here().context["postgres"]
        return cls(server) if server.runs else None

    @classmethod
    def start(cls, *_: Any) -> _Postmaster:
        server = here().context["postgres"]
        server.start()
        return cls(server)

    def is_running(self) -> bool:
        return self._server.runs and self._server.starts == self._start

    def signal_stop(self, mode: str, *_: Any) -> bool | None:
        """None: it is not over yet."""
        if not self.is_running():
            return True
        self._server.stop(mode)
        return None

    def signal_kill(self) -> bool:
        self._server.crash()
        return True

    def wait(self, timeout: float | None = None) -> None:
        kernel = self._server.kernel
        until = None if timeout is None else kernel.now + timeout
        while self.is_running():
            if until is not None and kernel.now >= until:
                raise MODULES["psutil"].TimeoutExpired(timeout)
            kernel.sleep(0.05)

    def wait_for_user_backends_to_close(self, *_: Any) -> None:
        self._server.kernel.sleep(0.01)


_RealGlobalConfig: Any = type(global_config)
# global_config is a module. Python 3.14 reads a module's attribute straight from its __dict__ if it is there, and would
# skip the property below: every member would then run with an empty dynamic configuration.
vars(global_config).pop("_GlobalConfig__config", None)


class _GlobalConfig(_RealGlobalConfig):
    """``global_config`` is one object for a whole process: here each member has its own."""

    _GlobalConfig__config = property(
        lambda _: here().context.setdefault("global_config", {}),
        lambda _, value: here().context.update(global_config=value),
    )


class _Api(RestApiServer):
    """The REST API without a socket: other members reach it through the simulated network."""

    def __init__(self, patroni: Any, config: dict[str, Any]) -> None:
        self.patroni = patroni
        self.connection_string = f"http://{config['connect_address']}/patroni"
        here().context["node"].api = self

    def start(self) -> None:
        """It is reachable as soon as it is there."""

    shutdown = start

    def reload_config(self, _: Any) -> None:
        """Neither its address nor its certificate changes."""

    def reload_local_certificate(self) -> bool:
        return False

    def check_access(self, *_: Any, **__: Any) -> bool:
        return True


class ApiRequest(RestApiHandler):
    """One request to the REST API, answered by Patroni's own methods ``do_GET_patroni`` and so on."""

    def __init__(self, server: RestApiServer, body: Any = None) -> None:
        self.server, self._body = server, body
        self.reply = Reply(b"", 500)

    def _read_json_content(self, *_: Any, **__: Any) -> Any:
        return self._body

    def write_response(self, status_code: int, body: str, *_: Any, headers: Any = None, **__: Any) -> None:
        self.reply = Reply(body.encode(), status_code, headers or {})

    def send_error(self, code: int, *_: Any, **__: Any) -> None:
        self.reply = Reply(b"", code)


class _Request:
    """``PatroniRequest``: a member's requests to the others."""

    def __init__(self, *_: Any) -> None:
        self._node = here().context["node"]

    def reload_config(self, _: Any) -> None:
        """The certificate does not change."""

    def __call__(self, member: Any, *arguments: Any, **more: Any) -> Reply:
        return self._node.ask(member.name, *arguments, **more)


class _Watchdog(WatchdogBase):
    """The device of a machine that has one: without a keepalive in time, the machine resets."""

    is_running = False
    is_healthy = True

    def __init__(self) -> None:
        self._node = here().context["node"]
        self._timeout, self._kept = 60, 0

    def open(self) -> None:
        self.is_running = True
        self.keepalive()

    def close(self) -> None:
        self.is_running = False
        self._kept += 1

    def keepalive(self) -> None:
        self._kept += 1
        kept = self._kept
        self._node.later(self._timeout, lambda: self._kept == kept and self._node.reset())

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


class _Set(set[Any]):
    """``set`` where Patroni takes its order for chance: it tries the etcd nodes in that order."""

    def __iter__(self) -> Any:
        return iter(getcurrent().process.kernel.random.sample(sorted(super().__iter__()), len(self)))


REPLACED: dict[str, Any] = {
    "log.PatroniLogger": _Logger,
    "api.RestApiServer": _Api,
    "request.PatroniRequest": _Request,
    "ha.PostmasterProcess": _Postmaster,
    "postgresql.PostmasterProcess": _Postmaster,
    "postgresql.ConfigHandler": _Settings,
    "postgresql.SlotsHandler": _Slots,
    "global_config.__class__": _GlobalConfig,
    "watchdog.base.WatchdogConfig.get_impl": lambda _: _Watchdog() if here().context["node"].device else _NoWatchdog(),
    "dcs.etcd.set": _Set,
    "dcs.etcd.DnsCachingResolver.start": nothing,  # a node's name is its address
    "dcs.etcd3.PatroniEtcd3Client.http": property(lambda _: here().context["http"], nothing),
    "dcs.etcd3.PatroniEtcd3Client.__del__": nothing,
}
"""By the name in Patroni."""
SINCE_4_1 = {
    "thread_pool.configure_global_pool": nothing,
    "thread_pool.get_executor": MODULES["multiprocessing.pool"].ThreadPool,
}
PARTS_SINCE_4_1 = {"pg_replication_slots_query"}
_ADDED = {"set", "http"}
"""These names hide others: built-in ones, and those of an instance."""


def put_in() -> None:
    """Replace all of them. Raises :class:`StubBrokenError`."""
    for path, stand_in in REPLACED.items():
        _replace(path, stand_in)
    if importlib.util.find_spec(f"{NAME}.thread_pool"):
        for path, stand_in in SINCE_4_1.items():
            _replace(path, stand_in)


def _replace(path: str, stand_in: Any) -> None:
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
    setattr(owner, name, stand_in)
