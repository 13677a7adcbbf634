"""Reads the manifests of Zalando's, Crunchy Data's and Percona's operators, with the defaults that each one adds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.simulation.allowlist import section
from labhelpers.simulation.model import DcsSettings
from labhelpers.simulation.sources import keys
from labhelpers.simulation.sources.deployment import (
    NAME,
    SPILO_SETTINGS,
    Caveat,
    ConfiguredDcs,
    ConfiguredMember,
    Deployment,
    dynamic_settings,
    member_count,
)
from labhelpers.simulation.sources.documents import UnusableSourceError, refuse_placeholders
from labhelpers.simulation.sources.keys import KeyReport, KeyStatus
from labhelpers.simulation.sources.member_files import Fragment, merged

_ZALANDO, _CRUNCHY = ("acid.zalan.do", "postgresql"), ("postgres-operator.crunchydata.com", "PostgresCluster")
_PERCONA = ("pgv2.percona.com", "PerconaPGCluster")
"""Percona's operator copies ``spec.patroni`` and ``spec.instances`` into a cluster of Crunchy Data's."""
_ZALANDO_SETTINGS = (
    "ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "slots", "synchronous_mode",
    "synchronous_mode_strict", "synchronous_node_count", "failsafe_mode",
)  # fmt: skip
"""All that the operator passes on to Patroni's dynamic configuration (``pkg/cluster/k8sres.go``)."""
_CRUNCHY_TIMES = {"ttl": ("leaderLeaseDurationSeconds", 30), "loop_wait": ("syncPeriodSeconds", 10)}
"""The fields, with their defaults, by which the operator overwrites two settings (``internal/patroni/config.go``)."""
_IRRELEVANT = (
    "teamId", "dockerImage", "volume", "users", "databases", "preparedDatabases", "allowedSourceRanges", "tls", "clone",
    "enableLogicalBackup", "logicalBackupSchedule", "podAnnotations", "serviceAnnotations", "enableShmVolume",
    "additionalVolumes", "image", "imagePullPolicy", "imagePullSecrets", "postgresVersion", "port", "dataSource",
    "databaseInitSQL", "monitoring", "customTLSSecret", "customReplicationTLSSecret", "userInterface", "metadata",
    "openshift", "version", "initdb", "crVersion", "logging", "name", "dataVolumeClaimSpec", "walVolumeClaimSpec",
    "resources", "initContainers", "affinity", "nodeAffinity", "tolerations", "topologySpreadConstraints", "pg_hba",
)  # fmt: skip
"""Fields of either operator for storage, scheduling, credentials and the creation of a cluster."""


def is_manifest(document: object) -> bool:
    """Return whether a document is any Kubernetes object.

    Args:
        document: A parsed YAML document of any shape.
    """
    return isinstance(document, Mapping) and "apiVersion" in document and "kind" in document


def read_manifests(documents: Sequence[Any], source: str) -> Deployment:
    """Return the one PostgreSQL cluster among the Kubernetes objects of a file.

    Args:
        documents: The file's documents. A list, as ``kubectl get -o yaml`` prints it, counts as its items.
        source: The file's name.

    Raises:
        UnusableSourceError: The file defines no cluster of a supported operator, several, or a standby cluster.
    """
    lists = (section(document).get("items") for document in documents)
    objects = [*documents, *(item for items in lists if isinstance(items, list) for item in items)]
    clusters = [
        manifest for manifest in filter(is_manifest, objects) if _type_of(manifest) in (_ZALANDO, _CRUNCHY, _PERCONA)
    ]
    if len(clusters) != 1:
        reason = tr(
            "it must define exactly one postgresql (Zalando), PostgresCluster (Crunchy Data) or PerconaPGCluster, and "
            "defines {count}. For any other deployment: kubectl exec POD -- patronictl show-config > now.yml, then "
            "simulate now.yml with --dcs kubernetes.",
            count=len(clusters),
        )
        raise UnusableSourceError(source, reason)
    [manifest] = clusters
    name, spec = str(section(manifest, "metadata").get("name")), section(manifest, "spec")
    refuse_placeholders({"metadata.name": name}, source)
    is_zalando = _type_of(manifest) == _ZALANDO
    if section(spec, "standby") and (is_zalando or spec["standby"].get("enabled")):
        raise UnusableSourceError(source, tr("a standby cluster is not simulated. Give the primary's manifest."))
    count, config, reports = _zalando(spec, source) if is_zalando else _crunchy(spec, source)
    # Spilo sets KUBERNETES_BYPASS_API_SERVICE by default.
    settings = DcsSettings("kubernetes", use_endpoints=True, bypass_api_service=is_zalando)
    dcs = ConfiguredDcs("kubernetes", settings=settings)
    stem = name if NAME.fullmatch(name) else "pg"
    text = tr(
        "The operator's defaults are assumed, with Endpoints for the leader key. Its own configuration may differ, "
        "and what it and Kubernetes do after a fault (probes, moving pods) is not simulated."
    )
    return Deployment(
        tuple(ConfiguredMember(f"{stem}-{number}", dcs=dcs) for number in range(count)),
        dynamic_settings(config, source),
        tuple(reports),
        (Caveat("operator", text),),
        lists_all_members=True,
        platform="containers",
        restart="always",
        operator="zalando" if is_zalando else "crunchy",
    )


def manifest_field(deployment: Deployment, path: str) -> str | None:
    """Return the field of the manifest from which an operator overwrites a dynamic setting, or None if none does.

    Args:
        deployment: What the sources say.
        path: The setting's dotted path.
    """
    if deployment.operator is None:
        return None
    if deployment.operator == "zalando":
        if path.startswith("postgresql.parameters."):
            return f"spec.{path}"
        return f"spec.patroni.{path}" if path in _ZALANDO_SETTINGS else None
    if path in _CRUNCHY_TIMES:
        return f"spec.patroni.{_CRUNCHY_TIMES[path][0]}"
    overriding = "spec.config." + path.removeprefix("postgresql.")
    is_overridden = any(report.path == overriding for report in deployment.keys)
    return overriding if is_overridden else f"spec.patroni.dynamicConfiguration.{path}"


def _type_of(manifest: Mapping[Any, Any]) -> tuple[str, str]:
    return str(manifest["apiVersion"]).partition("/")[0], str(manifest["kind"])


def _zalando(spec: Mapping[Any, Any], source: str) -> tuple[int, Mapping[Any, Any], list[KeyReport]]:
    patroni = section(spec, "patroni")
    settings = {name: value for name, value in patroni.items() if name in _ZALANDO_SETTINGS}
    if str(settings.get("synchronous_mode")).lower() == "quorum":
        raise UnusableSourceError(source, tr("Zalando's operator accepts only true or false for synchronous_mode."))
    parameters = {"postgresql": {"parameters": section(spec, "postgresql").get("parameters")}}
    reports = [
        KeyReport(source, "spec.numberOfInstances", "simulated"),
        *keys.account_dynamic(settings, source, "spec.patroni."),
        *keys.account_dynamic(parameters, source, "spec."),
        *_other_fields(patroni, _ZALANDO_SETTINGS, source, "spec.patroni.", "ignored"),
        *_other_fields(section(spec, "postgresql"), ("parameters",), source, "spec.postgresql.", "ignored"),
        *_other_fields(spec, ("numberOfInstances", "patroni", "postgresql"), source, "spec."),
    ]
    # The operator leaves out a zero, so the image's default applies.
    layers = (SPILO_SETTINGS, {name: value for name, value in settings.items() if value}, parameters)
    config = merged([Fragment(source, layer) for layer in layers]).config
    return member_count(spec.get("numberOfInstances"), source, "spec.numberOfInstances"), config, reports


def _crunchy(spec: Mapping[Any, Any], source: str) -> tuple[int, Mapping[Any, Any], list[KeyReport]]:
    patroni, prefix = section(spec, "patroni"), "spec.patroni.dynamicConfiguration."
    settings, parameters = section(patroni, "dynamicConfiguration"), section(spec, "config", "parameters")
    instances = [section(item) for item in spec["instances"]] if isinstance(spec.get("instances"), list) else []
    count = sum(
        member_count(instance.get("replicas", 1), source, "spec.instances.replicas")
        for instance in instances
        if instance.get("replicas") != 0
    )
    overwritten = {prefix + name: f"spec.patroni.{field}" for name, (field, _) in _CRUNCHY_TIMES.items()}
    overwritten[f"{prefix}postgresql.use_pg_rewind"] = "true"
    time_fields = [field for field, _ in _CRUNCHY_TIMES.values()]
    reports = [
        KeyReport(source, "spec.instances.replicas", "simulated"),
        *(KeyReport(source, f"spec.patroni.{field}", "simulated") for field in time_fields if field in patroni),
        *(
            replace(report, status="ignored", reason=tr("the operator overwrites it with {value}", value=value))
            if (value := overwritten.get(report.path))
            else report
            for report in keys.account_dynamic(settings, source, prefix)
        ),
        *(
            replace(report, path=report.path.replace("postgresql.", "spec.config.", 1))
            for report in keys.account_dynamic({"postgresql": {"parameters": parameters}}, source)
        ),
        *_other_fields(patroni, ("dynamicConfiguration", *time_fields), source, "spec.patroni."),
        *_other_fields(section(spec, "config"), ("parameters",), source, "spec.config."),
        *(report for item in instances for report in _other_fields(item, ("replicas",), source, "spec.instances.")),
        *_other_fields(spec, ("instances", "patroni", "config"), source, "spec."),
    ]
    times = {name: patroni.get(field, default) for name, (field, default) in _CRUNCHY_TIMES.items()}
    forced = {**times, "postgresql": {"use_pg_rewind": True, "parameters": parameters}}
    layers = ({"postgresql": {"use_slots": False}}, settings, forced)
    config = merged([Fragment(source, layer) for layer in layers]).config
    return member_count(count, source, "spec.instances.replicas"), config, reports


def _other_fields(
    fields: Mapping[Any, Any], handled: Sequence[str], source: str, prefix: str, status: KeyStatus = "not-simulated"
) -> Iterator[KeyReport]:
    reason = tr("the operator does not pass it on to Patroni") if status == "ignored" else ""
    for name, value in fields.items():
        if name in _IRRELEVANT or (value is False and status != "ignored"):
            yield KeyReport(source, f"{prefix}{name}", "irrelevant")
        elif name not in handled:
            yield KeyReport(source, prefix + keys.printable_key(name, value), status, reason)
