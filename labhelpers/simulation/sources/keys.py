"""Accounts for every key of a configuration: simulated, irrelevant, not simulated, or ignored by Patroni.

The keys that Patroni reads are those of its own schema (``patroni/validator.py``), of ``_READ_WITHOUT_SCHEMA`` and of
``ADDED_KEYS``. A key of Patroni's counts as not simulated unless a list here says otherwise, and so does an unknown
one, so a setting that a later version adds is never passed over in silence. A PostgreSQL parameter counts as irrelevant
unless ``risks`` has a reason against it.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import cache
from itertools import takewhile
from typing import Any, Literal

from labhelpers.common.i18n import tr
from labhelpers.common.patroni import allowlist, settings
from labhelpers.common.patroni.allowlist import SIMULATED_PARAMETERS
from labhelpers.simulation.patroni_versions import patroni_version, version_key
from labhelpers.simulation.sources.documents import UnusableSourceError
from labhelpers.simulation.sources.hba import admits_replicas
from labhelpers.simulation.sources.risks import is_safe_parameter, risk_of

type KeyStatus = Literal["simulated", "irrelevant", "not-simulated", "ignored"]
"""What becomes of a key.

simulated      its value shapes the simulated cluster
irrelevant     if its value is valid, it cannot change how a healthy cluster reacts to a fault
not-simulated  it takes effect in the real cluster and may change the result, but the simulation leaves it out
ignored        it has no effect in the real cluster: it is misplaced, misspelt, or newer than the simulated Patroni
"""

DYNAMIC = "bootstrap.dcs."
"""The place of the dynamic configuration in a member's file. Paths in this module are those of a member's file."""


@dataclass(frozen=True, slots=True)
class KeyReport:
    """What becomes of one key of a configuration. It never holds the key's value.

    Attributes:
        source: The file or address.
        path: The key with its sections, such as ``bootstrap.dcs.ttl``, or the name of a variable.
        status: See ``KeyStatus``.
        reason: Why an ignored key is ignored, as a translated phrase; or, if that is known, why a key that is not
            simulated can change the result, as a translated sentence.
    """

    source: str
    path: str
    status: KeyStatus
    reason: str = ""


API_PASSWORDS = ("restapi.auth*", "ctl.auth*")
"""Patterns of the credentials that a member's REST API asks for, and of those that it sends."""


def irrelevant(report: KeyReport) -> KeyReport:
    """Return the report on a key that other sources show to be harmless. One that Patroni ignores stays so."""
    return report if report.status == "ignored" else replace(report, status="irrelevant", reason="")


def _paths(prefixes: str, names: str | Iterable[str]) -> set[str]:
    """Return each name under each prefix. Both may be given as words that are separated by spaces."""
    words = names.split() if isinstance(names, str) else tuple(names)
    return {f"{prefix}{name}" for prefix in prefixes.split() or [""] for name in words}


_POSTGRESQL = f"postgresql. {DYNAMIC}postgresql."
_PARAMETERS = f"postgresql.parameters. {DYNAMIC}postgresql.parameters."
_ETCD = "etcd. etcd3."
_READ_WITHOUT_SCHEMA = {
    *_paths("", "namespace ctl.authentication restapi.auth watchdog.driver zookeeper.exhibitor kubernetes.context"),
    *_paths("bootstrap.", "pg_hba post_bootstrap post_init users"),
    *_paths(DYNAMIC, allowlist.SETTINGS),
    *_paths(DYNAMIC, "slots permanent_slots permanent_replication_slots ignore_slots"),
    *_paths(_ETCD, "port use_proxies discovery_srv srv_domain"),
    *_paths(f"{_ETCD} consul.", "ca_cert namespace scope name"),
    *_paths("", "ctl.auth kubernetes.scope kubernetes.name"),
    *_paths("postgresql.", "config_dir pgpass"),
    *_paths(_POSTGRESQL, "name scope replication superuser pg_rewind"),
    *_paths(_POSTGRESQL, (name for name in allowlist.OF_POSTGRESQL if name != "use_slots")),
    *_paths(_POSTGRESQL, "callbacks pre_promote before_stop recovery_conf custom_conf config_base_name database"),
    *_paths(_POSTGRESQL, "create_replica_methods create_replica_method basebackup krbsrvname bin_dir bin_name"),
    *_paths(_POSTGRESQL, "use_unix_socket use_unix_socket_repl"),
    *_paths(_PARAMETERS, SIMULATED_PARAMETERS),
}
"""Keys that Patroni 4 reads although its schema lacks them."""
_ROLES = ("primary", "replica", "standby_leader")
_ROLE_SECTIONS = _paths(_POSTGRESQL, (f"parameters_{role}" for role in _ROLES))
_ADDED_IN = {
    "4.0.8": _paths("", "thread_pool_size thread_stack_size restapi.thread_pool_size"),
    "4.1.0": _paths("", "tags.sync_priority kubernetes.bootstrap_labels")
    | _paths("", "log.deduplicate_heartbeat_logs restapi.server_tokens"),
    "4.1.6": _paths(_POSTGRESQL, "pg_hosts") | _paths("restapi.", "handshake_timeout request_timeout"),
    "5.0.0": {
        *_paths("", "site citus.databases"),
        *_paths(DYNAMIC, "synchronous_cross_site primary_race_backoff manage_synchronized_standby_slots"),
        *_paths(DYNAMIC, "standby_cluster.application_name"),
        *_ROLE_SECTIONS,
        *_paths(_POSTGRESQL, (f"pg_{file}_{role}" for file in ("hba", "ident", "hosts") for role in _ROLES)),
        *_paths(_POSTGRESQL, "rewind"),
        *_paths(_ETCD, "verify verify_hostname hostname_checks_common_name"),
        *_paths("raft.", "min_timeout max_timeout connection_timeout connection_retry_time"),
        *_paths("raft.", "append_entries_period leader_fallback_timeout"),
    },
}
ADDED_KEYS = {path: release for release, paths in _ADDED_IN.items() for path in sorted(paths)}
"""The keys that the oldest supported Patroni does not know, each with the first release that does."""
_SECTIONS = {
    *_ROLE_SECTIONS,
    *_paths("", "log ctl restapi bootstrap bootstrap.dcs postgresql.authentication watchdog tags"),
    *_paths("", "consul etcd etcd3 exhibitor kubernetes raft zookeeper"),
    *_paths("postgresql bootstrap.dcs.postgresql", ("", ".parameters", ".recovery_conf")),
}
"""The mappings whose keys are reported one by one. The keys of any other, such as ``bootstrap.users``, are data."""
_PLAIN_VALUES = {
    *_paths(DYNAMIC, allowlist.SETTINGS),
    *_paths(_POSTGRESQL, allowlist.OF_POSTGRESQL),
    *_paths(_PARAMETERS, SIMULATED_PARAMETERS),
    *_paths(_POSTGRESQL, (f"{name}.synchronous_commit" for name in allowlist.ROLE_PARAMETERS)),
    *_paths("tags.", allowlist.TAGS),
    *_paths("watchdog.", allowlist.WATCHDOG),
}
_SIMULATED = {
    *_PLAIN_VALUES,
    *_paths("", "name site postgresql.name restapi.connect_address postgresql.connect_address"),
    *_paths(_ETCD, "host hosts url"),
    *_paths("consul.", "host url checks consistency"),
    *_paths("kubernetes.", "use_endpoints bypass_api_service"),
}
_LOOPBACK = re.compile(r"((localhost|127[\d.]+|\[?::1]?),? *)+(:\d+)?")
_IRRELEVANT = {
    *_paths("", "scope namespace log.* watchdog.device"),
    *_paths("restapi.", "listen http_extra_headers https_extra_headers server_tokens request_queue_size"),
    *_paths("restapi.", "certfile keyfile keyfile_password cafile ciphers"),
    "restapi.allowlist_include_members",  # POST /failsafe checks only restapi.allowlist (patroni/api.py)
    *_paths("ctl.", "insecure cacert keyfile keyfile_password"),
    *_paths("bootstrap.", "initdb method post_bootstrap post_init users"),
    *_paths(DYNAMIC, "slots permanent_slots permanent_replication_slots ignore_slots"),
    *_paths(DYNAMIC, "manage_synchronized_standby_slots"),
    *_paths(_ETCD, "verify_hostname hostname_checks_common_name"),
    *_paths(f"{_ETCD} consul.", "port protocol scheme username password token verify cacert ca_cert cert key"),
    *_paths(f"{_ETCD} consul. kubernetes.", "namespace scope name"),
    *_paths("consul.", "dc service_*"),
    *_paths("kubernetes.", "context cacert labels *_label* pod_ip ports"),
    *_paths("postgresql. postgresql.authentication.", "replication superuser rewind"),
    *_paths("postgresql.", "listen proxy_address data_dir config_dir pgpass"),
    *_paths(_POSTGRESQL, "bin_dir bin_name config_base_name database krbsrvname use_unix_socket*"),
    *_paths(_POSTGRESQL, "pg_ident* pg_rewind rewind basebackup create_replica_method*"),
}
"""Patterns of logging, of what only creates or repairs a member, and of the addresses, credentials and paths that a
healthy cluster uses all the time. Members check each other's certificates only with ``ctl.certfile`` or
``restapi.verify_client`` (patroni/request.py), so these two stand for all keys of TLS."""
_DERIVED_PARAMETERS = {"listen_addresses": "postgresql.listen", "port": "postgresql.listen", "cluster_name": "scope"}


@cache
def _known_paths() -> frozenset[str]:
    return settings.schema_paths() | _READ_WITHOUT_SCHEMA | set(ADDED_KEYS)


def is_newer(path: str, release: str) -> bool:
    """Return whether a key was added to Patroni after a release."""
    return version_key(ADDED_KEYS.get(path, "")) > version_key(release)


def without_newer_keys(config: Mapping[str, Any], parent: str = "") -> dict[str, Any]:
    """Return a configuration without the keys that the simulated Patroni does not know yet.

    Args:
        parent: The configuration's place in a member's file, such as ``DYNAMIC``.
    """
    return {
        name: without_newer_keys(value, f"{parent}{name}.") if isinstance(value, Mapping) else value
        for name, value in config.items()
        if not is_newer(parent + name, patroni_version())
    }


def top_level_keys(dynamic: bool) -> set[str]:
    """Return the keys that Patroni reads at the top level of a document.

    Args:
        dynamic: True for the dynamic configuration, False for a member's file.
    """
    return _children(DYNAMIC if dynamic else "")


def has_known_key(config: Mapping[Any, Any], path: str) -> bool:
    """Return whether Patroni reads any key of a section.

    Args:
        path: The section's place in a member's file, such as ``restapi``.
    """
    return any(f"{path}.{name}" in _known_paths() for name in config)


def _children(parent: str) -> set[str]:
    return {path.removeprefix(parent).partition(".")[0] for path in _known_paths() if path.startswith(parent)}


def matches(path: str, patterns: Iterable[str]) -> bool:
    """Return whether a key matches any of the patterns.

    Args:
        patterns: Keys that may contain the shell's wildcards.
    """
    return any(fnmatchcase(path, pattern) for pattern in patterns)


def similar(name: object, candidates: Iterable[str]) -> str | None:
    """Return the candidate of which a key is probably a misspelling, or None."""
    closest = difflib.get_close_matches(str(name).lower(), sorted(candidates), n=1, cutoff=0.8)
    return closest[0] if closest else None


def printable_key(name: object, value: object) -> str:
    """Return an unknown key's name, or an ellipsis if it may be part of a password.

    In ``{password: abc,def}``, YAML reads ``def`` as a key without a value.
    """
    return str(name) if value is not None and re.fullmatch(r"[\w.-]{1,64}", str(name)) else "…"


def account_local(config: Mapping[Any, Any], source: str) -> list[KeyReport]:
    """Report on every key of a member's file, or of a fragment of one.

    Raises:
        UnusableSourceError: A section is not a mapping, or a simulated setting has no simple value.
    """
    return list(_Accountant(source, "").walk(config, ""))


def account_dynamic(config: Mapping[Any, Any], source: str) -> list[KeyReport]:
    """Report on every key of a dynamic configuration. Raises the same errors as ``account_local``."""
    return list(_Accountant(source, DYNAMIC).walk(config, DYNAMIC))


@dataclass(frozen=True, slots=True)
class _Accountant:
    """Walks through one document, which stands for ``root`` in a member's file."""

    source: str
    root: str

    def walk(self, config: Mapping[Any, Any], parent: str) -> Iterator[KeyReport]:
        for key, value in config.items():
            is_parameter = matches(parent, ("*postgresql.parameters*.", "*postgresql.recovery_conf."))
            name = str(key).lower() if is_parameter else str(key)
            path = parent + name
            if is_newer(path, patroni_version()):
                yield self._report(path, "ignored", tr("new in Patroni {version}", version=ADDED_KEYS[path]))
            elif path in _SECTIONS and "." not in name:
                if not isinstance(value or {}, Mapping):
                    reason = tr("{key} must be a section with keys of its own.", key=self._written(path))
                    raise UnusableSourceError(self.source, reason)
                yield from self.walk(value or {}, f"{path}.")
            elif path in _PLAIN_VALUES and not allowlist.is_plain(value):
                reason = tr("{key} must be a number, a boolean or a short text.", key=self._written(path))
                raise UnusableSourceError(self.source, reason)
            elif is_parameter:
                yield self._parameter(parent, name, value)
            elif path in _known_paths() and "." not in name:
                yield self._report(path, _status(path, value, config))
            else:
                yield self._unknown(parent, name, value, config)

    def _written(self, path: str) -> str:
        return path.removeprefix(self.root)

    def _report(self, path: str, status: KeyStatus, reason: str = "") -> KeyReport:
        risk = risk_of(path) if status == "not-simulated" else ""
        return KeyReport(self.source, self._written(path), status, reason or risk)

    def _parameter(self, parent: str, name: str, value: object) -> KeyReport:
        path, (parameters, recovery_parameters) = parent + name, settings.parameter_names()
        if path in _PLAIN_VALUES:
            return self._report(path, "simulated")
        if parent.removesuffix(".") in _ROLE_SECTIONS:
            if name in SIMULATED_PARAMETERS:
                return self._report(path, "not-simulated")
            if name in allowlist.SHARED_PARAMETERS:
                return self._report(path, "ignored", tr("it cannot depend on the role"))
        if name in allowlist.SHARED_PARAMETERS and not parent.startswith(DYNAMIC):
            return self._report(path, "ignored", tr("read only from the dynamic configuration"))
        if name in _DERIVED_PARAMETERS:
            return self._report(path, "ignored", tr("Patroni derives it from {key}", key=_DERIVED_PARAMETERS[name]))
        # Patroni also applies recovery parameters from here, and those of extensions, which have a dot.
        if name not in parameters and name not in recovery_parameters:
            if "." not in name and (reason := self._misplaced(parent, name) or _misspelt(name, allowlist.PARAMETERS)):
                return self._report(path, "ignored", reason)
            path = parent + printable_key(name, value)
        return self._report(path, "irrelevant" if is_safe_parameter(name, value) else "not-simulated")

    def _unknown(self, parent: str, name: str, value: object, siblings: Mapping[Any, Any]) -> KeyReport:
        path = parent + printable_key(name, value)
        risk = tr("Patroni {version} does not know it, but the version that you run may.", version=patroni_version())
        if isinstance(value, Mapping) and "command" in value and parent.endswith(("bootstrap.", "postgresql.")):
            return self._report(path, "irrelevant")  # the user's own method for creating the cluster, or a replica
        if matches(path, _paths("kubernetes.", "port port_* service_*")):
            return self._report(path, "irrelevant")  # Spilo copies a Pod's KUBERNETES_* variables into its file
        if parent in ("exhibitor.", "raft.", "zookeeper."):  # their clients read more keys than the schema has
            return self._report(path, "not-simulated")
        if reason := self._misplaced(parent, name) or _misspelt(name, _children(parent)):
            return self._report(parent + name, "ignored", reason)
        # A method's command defaults to its name. Patroni publishes any other tag, and does nothing else with it.
        methods = siblings.get("create_replica_methods") or siblings.get("create_replica_method")
        if parent in ("tags.", "bootstrap.", "log.") or (isinstance(methods, list) and name in methods):
            return self._report(path, "irrelevant")
        return self._report(path, "not-simulated", risk)

    def _misplaced(self, parent: str, name: str) -> str:
        """Return where Patroni would read a key, or an empty string if it reads it nowhere."""
        places = [path for path in _known_paths() if f".{path}".endswith(f".{name}")]
        if parent == "tags.":  # a tag of the user's own may well be called "dc" or "group"
            places = [path for path in places if path in _PLAIN_VALUES or path in _SECTIONS]
        if not places and name in settings.parameter_names()[0]:
            places = list(_paths(_PARAMETERS, [name]))
        if not places:
            return ""
        path = min(places, key=lambda path: (-_common_sections(path, parent), len(path), path))
        if not path.startswith(self.root):
            return tr("belongs in each member's own file, as {key}", key=path)
        return tr("misplaced; Patroni reads {key}", key=self._written(path))


def _common_sections(path: str, other_path: str) -> int:
    """Return the number of leading sections that two paths share."""
    pairs = zip(path.split("."), other_path.split("."), strict=False)
    return len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))


def _misspelt(name: str, candidates: Iterable[str]) -> str:
    match = similar(name, candidates)
    return tr("misspelt; Patroni reads {key}", key=match) if match else ""


def _status(path: str, value: object, siblings: Mapping[Any, Any]) -> KeyStatus:
    if path in _SIMULATED:
        return "simulated"
    if path.endswith(".listen") and _LOOPBACK.fullmatch(str(value)):
        # An address that is published but unusable has its own caveat.
        is_reported = _LOOPBACK.fullmatch(str(siblings.get("connect_address")))
        return "irrelevant" if is_reported else "not-simulated"
    is_safe = admits_replicas(value) if path.endswith(".pg_hba") else matches(path, _IRRELEVANT)
    return "irrelevant" if is_safe or value in (None, False, "none", [], {}) else "not-simulated"
