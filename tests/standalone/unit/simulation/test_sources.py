"""``workshop simulate`` reads each kind of source or refuses it, accounts for every key, and states what it assumes."""

from __future__ import annotations

import re
import shlex
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from labhelpers.cli.simulate import description
from labhelpers.cli.simulate.command import simulate
from labhelpers.common.errors import UsageError
from labhelpers.simulation.model import Durations, HealthCheck
from labhelpers.simulation.patroni_versions import code_directory, patroni_version
from labhelpers.simulation.report.scenarios import scenario_named, scenarios_for, select_scenarios
from labhelpers.simulation.sources.keys import KeyReport, account_local
from labhelpers.simulation.sources.release import choose_release
from labhelpers.simulation.sources.rest_api import TlsFiles
from labhelpers.simulation.spec.clamping import effective_settings
from labhelpers.simulation.spec.cluster import ClusterSpec, describe
from labhelpers.simulation.spec.options import Assumption, ClusterOptions

MEMBER = "scope: bank\nname: n1\n"


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def spec_of(*texts: str, **options: Any) -> ClusterSpec:
    paths = [Path(f"{number}.yml") for number in range(len(texts))]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(text, encoding="utf-8")
    return describe(list(map(str, paths)), ClusterOptions(**options))


def assumption(spec: ClusterSpec, topic: str) -> Assumption:
    [match] = [candidate for candidate in spec.assumptions if candidate.topic == topic]
    return match


def warnings_of(spec: ClusterSpec) -> str:
    return "\n".join(description.warnings(spec, effective_settings(spec)))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("pets: [cat]", "no Patroni setting"),
        ("- hosts: all", "no Patroni setting"),
        ("name: my-app\nversion: 2\nlicense: MIT", "no Patroni setting"),
        ("scope: bank\nname: @HOSTNAME@", "unrendered template"),
        ("scope: bank\nbootstrap: {dcs: {ttl: '{{ ttl }}'}}", "unrendered template"),
        ("patroni: {bootstrap: {dcs: {ttl: 30}}}", "Helm chart"),
        ("{replicaCount: 3, etcd: {host: store}, kubernetes: {labels: {}}}", "values of a Helm chart"),
        ("{patroni_ttl: 30, synchronous_mode: true}", "Ansible variables"),
        ("all: {vars: {ttl: 30}}", "Ansible variables"),
        (MEMBER + "zookeeper: {hosts: [zk]}", "ZooKeeper.*--dcs etcd"),
        (MEMBER + "raft: {self_addr: 'n1:2222'}", "Raft.*--dcs etcd"),
    ],
)
def test_an_unusable_source_is_refused_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(UsageError, match=reason):
        spec_of(text)


def test_etcd_in_place_of_zookeeper_is_announced() -> None:
    assert "uses ZooKeeper, but etcd is simulated" in warnings_of(
        spec_of(MEMBER + "zookeeper: {hosts: [zk]}", dcs="etcd")
    )


def test_variables_take_precedence_over_the_file() -> None:
    spec = spec_of(MEMBER + "etcd3: {hosts: 'x,y,z'}", "PATRONI_NAME=m1\nPATRONI_ETCD3_HOSTS=u,v\nPATRONI_TTL=9\n")
    assert (spec.leader, spec.cluster.etcd) == ("m1", ("u", "v")) and "PATRONI_TTL" in warnings_of(spec)


def test_configuration_fragments_from_files_or_a_directory_are_merged_into_one_member() -> None:
    spec = spec_of(MEMBER, "bootstrap: {dcs: {synchronous_mode: true}}", "watchdog: {mode: required}")
    assert spec.cluster.settings == {"synchronous_mode": True} and spec.cluster.watchdogs == {"n1", "n2", "n3"}
    assert describe(["."], ClusterOptions()).cluster == spec.cluster


def test_the_order_of_the_files_changes_nothing_but_the_default_leader() -> None:
    texts = (MEMBER + "bootstrap: {dcs: {ttl: 50}}", "{name: n2, tags: {nosync: true}}", "{name: n10, scope: bank}")
    first, *others = (spec_of(*ordered, leader="n1") for ordered in permutations(texts))
    assert list(first.cluster.members) == ["n1", "n2", "n10"]
    assert all((other.cluster, other.assumptions) == (first.cluster, first.assumptions) for other in others)


def test_every_configuration_key_is_classified() -> None:
    spec = spec_of(
        MEMBER + "failsafe_mode: true\ntags: {no_sync: true}\npostgresql: {pre_promote: /bin/fence}\n"
        "bootstrap: {loop_wait: 5, dcs: {ttl: 40, retry_timout: 5, postgresql: {synchronous_mode: true}}}",
        read_as="member",
    )
    assert {report.path: report.status for report in spec.keys} == {
        "scope": "irrelevant",
        "name": "simulated",
        "failsafe_mode": "ignored",
        "tags.no_sync": "ignored",
        "postgresql.pre_promote": "not-simulated",
        "bootstrap.loop_wait": "ignored",
        "bootstrap.dcs.ttl": "simulated",
        "bootstrap.dcs.retry_timout": "ignored",
        "bootstrap.dcs.postgresql.synchronous_mode": "ignored",
    }
    assert "Patroni reads bootstrap.dcs.failsafe_mode" in warnings_of(spec) and spec.cluster.settings == {"ttl": 40}


def test_tag_that_is_newer_than_the_simulated_patroni_causes_a_warning() -> None:
    warnings = warnings_of(spec_of(MEMBER + "tags: {sync_priority: 2}"))
    assert ("tags.sync_priority (new in Patroni 4.1.0)" in warnings) == patroni_version().startswith("4.0.")


def test_unknown_section_of_postgresql_is_reported_unless_it_is_a_method_for_creating_replicas() -> None:
    text = "name: db1\nscope: s\npostgresql: {create_replica_methods: [wal_g], wal_g: {no_params: 1}, later: {a: 1}}"
    assert spec_of(text).not_simulated == ("postgresql.later",)


def test_member_of_the_first_file_is_the_leader() -> None:
    assert spec_of("name: main1\nscope: s", "name: main2\nscope: s", "name: far\nscope: s").leader == "main1"


@pytest.mark.parametrize(("level", "is_corrected"), [("replica", False), ("hot_standby", False), ("logical", True)])
def test_wal_level_is_compared_under_its_present_name(level: str, is_corrected: bool) -> None:
    warnings = warnings_of(spec_of(f"name: db1\nscope: s\npostgresql: {{parameters: {{wal_level: {level}}}}}"))
    assert ("but Patroni uses" in warnings) == ("but Patroni uses replica." in warnings) == is_corrected


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("pause: true", "paused: no failover"),
        ("{synchronous_mode: true, postgresql: {parameters: {synchronous_commit: local}}}", "wait for no standby"),
        ("{synchronous_mode: quorum, postgresql: {parameters: {synchronous_commit: off}}}", "wait for no standby"),
        ("{synchronous_mode: true, postgresql: {parameters: {synchronous_standby_names: '*'}}}", "overwrites"),
    ],
)
def test_a_setting_that_defeats_a_failover_is_warned_of(text: str, warning: str) -> None:
    assert warning in warnings_of(spec_of(text))


def test_etcd_on_localhost_does_not_imply_a_single_member() -> None:
    members = assumption(spec_of(MEMBER + "etcd3: {host: 'localhost:2379'}"), "members")
    assert (members.value, members.origin) == (("n1", "n2", "n3"), "assumed")


def test_single_etcd_address_is_assumed_to_be_the_only_server() -> None:
    servers = assumption(spec_of(MEMBER + "etcd3: {host: 'store:2379'}"), "dcs_nodes")
    assert servers.origin == "assumed" and "stops all writes" in servers.summary


def test_watchdog_device_is_assumed_to_exist_in_automatic_mode_unless_overridden() -> None:
    text = MEMBER + "watchdog: {mode: automatic}"
    watchdog = assumption(spec_of(text), "watchdog")
    assert (watchdog.value, watchdog.origin) == (("n1", "n2", "n3"), "assumed")
    assert not spec_of(text, watchdog=False).cluster.watchdogs


def test_each_assumption_is_changed_by_the_option_that_it_names() -> None:
    words = shlex.split(
        "x --members a,b --leader b --dcs etcd --dcs-nodes 5 --dcs-placement shared --watchdog --restart always "
        "--clients haproxy --health-check 1,2,3 --recovery-time 10-30 --shutdown-time 4s --promotion-time 2 "
        f"--etcd-two-names --patroni {patroni_version()}"
    )
    values = simulate.make_context("simulate", list(words)).params
    values["patroni"] = choose_release([], TlsFiles(), values["patroni"])
    spec = spec_of("ttl: 30", **{name: values[name] for name in ClusterOptions.__dataclass_fields__})
    assert {item.option for item in spec_of("ttl: 30").assumptions} - {""} <= set(words)
    assert {item.origin for item in spec.assumptions if item.option} == {"option"}
    cluster = spec.cluster
    assert (cluster.etcd, cluster.restart) == (("b", "a", "e1", "e2", "e3"), "always")
    assert cluster.watchdogs == {"a", "b"}
    assert (cluster.health_check, cluster.durations) == (HealthCheck(1, 2, 3), Durations((10, 30), (4, 4), (2, 2)))


@pytest.mark.parametrize(
    ("host", "options", "servers", "agent"),
    [
        ("localhost", {}, ("e1", "e2", "e3"), "client"),
        ("localhost", {"dcs_placement": "shared"}, ("n1", "n2", "e1"), "server"),
        ("{name}", {}, ("n1", "n2", "e1"), "server"),
        ("{name}", {"dcs_placement": "dedicated"}, ("e1", "e2", "e3"), "client"),
        ("store", {}, ("store", "e1", "e2"), "remote"),
    ],
)
def test_consul_agent_placement_is_reported_as_an_assumption(
    host: str, options: dict[str, str], servers: tuple[str, ...], agent: str
) -> None:
    texts = (f"name: {name}\nconsul:\n  host: {host.format(name=name)}:8500" for name in ("n1", "n2"))
    spec = spec_of(*texts, **options)
    assert (spec.cluster.etcd, assumption(spec, "consul_agent").value) == (servers, agent)
    assert "configuration" not in {assumption(spec, topic).origin for topic in ("dcs_nodes", "dcs_placement")}


@pytest.mark.parametrize("host", ["a", "z"])
def test_dcs_node_loss_scenario_targets_the_consul_host_in_patronis_configuration(host: str) -> None:
    [fault] = scenario_named(spec_of(MEMBER + f"consul: {{host: {host}}}"), "etcd-node-lost").faults
    assert fault.nodes == (host,)


def test_simulation_restarts_patroni_in_a_pod() -> None:
    spec = spec_of("ttl: 30", dcs="kubernetes")
    assert spec.cluster.restart == "always" and "evicts" in assumption(spec, "dcs_model").text


def report_on(path: str, value: object = "x") -> KeyReport:
    config: Any = value
    for name in reversed(path.split(".", 2)):
        config = {name: config}
    [report] = account_local(config, "")
    return report


@pytest.mark.parametrize(
    ("path", "value", "reason"),
    [
        ("restapi.verify_client", "required", "certificates"),
        ("restapi.listen", "127.0.0.1:8008", "only local connections"),
        ("postgresql.pg_hba", ["local all all peer"], "no line for replication"),
        ("postgresql.pg_hba", ["host replication all 127.0.0.1/32 md5"], "no line for replication"),
        ("postgresql.pg_hba", ["host replication all all reject"], "no line for replication"),
        ("postgresql.pg_hba", ["host all replication all md5"], "no line for replication"),
        ("postgresql.parameters.max_standby_streaming_delay", "4h", "replay"),
        ("postgresql.parameters.max_standby_streaming_delay", "-1ms", "replay"),
        ("postgresql.parameters.max_standby_streaming_delay", "1e400", "replay"),
        ("postgresql.parameters.max_standby_archive_delay", 30_001, "replay"),
        ("postgresql.parameters.wal_retrieve_retry_interval", "10min", "delays connections"),
        ("postgresql.parameters.recovery_min_apply_delay", "1h", "replay"),
        ("postgresql.recovery_conf.restore_command", "cp", "backup host"),
        ("postgresql.parameters.fsync", False, "lose commits"),
        ("postgresql.parameters.default_transaction_read_only", "on", "refuses writes"),
        ("restapi.allowlist", ["10.0.0.0/8"], "403"),
        ("bootstrap.dcs.brand_new_mode", True, "does not know it"),
    ],
)
def test_unsimulated_setting_that_could_change_the_result_is_reported_with_a_reason(
    path: str, value: object, reason: str
) -> None:
    report = report_on(path, value)
    assert report.status == "not-simulated" and reason in report.reason


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("postgresql.parameters.shared_buffers", "2GB"),
        ("postgresql.parameters.max_wal_size", "4GB"),
        ("postgresql.parameters.max_standby_streaming_delay", "30s"),
        ("postgresql.parameters.recovery_min_apply_delay", "0min"),
        ("etcd3.namespace", "/db/"),
        ("postgresql.parameters.fsync", True),
        ("postgresql.parameters.cron.log_statement", "on"),
        ("postgresql.recovery_conf.recovery_target_timeline", "latest"),
        ("postgresql.pg_hba", ["host replication all all md5"]),
        ("restapi.verify_client", "none"),
        ("restapi.allowlist_include_members", True),
        ("kubernetes.role_label", "role"),
        ("kubernetes.standby_leader_label_value", "master"),
        ("kubernetes.pod_ip", "10.0.0.7"),
        ("kubernetes.ports", [{"name": "postgresql", "port": 5432}]),
    ],
)
def test_tuning_parameters_and_safe_values_are_classified_as_irrelevant_to_the_simulation(
    path: str, value: object
) -> None:
    assert report_on(path, value).status == "irrelevant"


@pytest.mark.parametrize(
    ("module", "section", "not_from_the_section"),
    [
        ("api.py", "restapi", ""),
        ("log.py", "log", ""),
        ("dcs/etcd.py", "etcd3", "ttl retry_timeout"),
        ("dcs/consul.py", "consul", "ttl retry_timeout consul"),
        ("dcs/kubernetes.py", "kubernetes", "ttl retry_timeout"),
        ("postgresql/__init__.py", "postgresql", "retry_timeout site"),
        ("postgresql/config.py", "postgresql", "authentication parameters ttl loop_wait retry_timeout"),
        ("postgresql/rewind.py", "postgresql", ""),
    ],
)
def test_no_key_that_patronis_source_reads_is_called_ignored(
    module: str, section: str, not_from_the_section: str
) -> None:
    source = (code_directory(patroni_version()) / "patroni" / module).read_text(encoding="utf-8")
    names = set(re.findall(r"\b_?config(?:\.get\(|\.pop\(|\[)'([a-z_]+)'", source)) - set(not_from_the_section.split())
    reports = [report for name in names for report in account_local({section: {name: None}}, "")]
    assert names and [one.path for one in reports if one.status == "ignored" or "does not know" in one.reason] == []


@pytest.mark.parametrize("failsafe", [False, True])
def test_restapi_allowlist_causes_a_warning_only_in_failsafe_mode(failsafe: bool) -> None:
    spec = spec_of(MEMBER + "restapi: {allowlist: [127.0.0.1]}", f"failsafe_mode: {failsafe}")
    assert ("403" in warnings_of(spec)) == failsafe


@pytest.mark.parametrize("etcd", [("a", "b", "c"), ("a", "b", "x"), ("x", "y", "z"), ("x",), ("b",)])
def test_scenario_names_are_unique_and_the_same_for_every_topology(etcd: tuple[str, ...]) -> None:
    def names(servers: tuple[str, ...]) -> list[str]:
        sites = {"primary": ("a",), "dcs": ("b",), "etcd": ("c", *sorted(set(servers) - set("abc")))}
        spec = spec_of("ttl: 30", members=tuple("abc"), dcs_nodes=servers, sites=sites)
        return [name for scenario in scenarios_for(spec) for name in (scenario.name, *scenario.aliases)]

    assert sorted(name for name in names(etcd) if name != "machine-majority-lost") == sorted(set(names(tuple("uvw"))))


def test_identical_network_partition_scenarios_are_merged() -> None:
    scenarios = select_scenarios(spec_of("ttl: 30", dcs_placement="shared"), ["primary-cut-*"])
    assert [scenario.name for scenario in scenarios] == ["primary-isolated"]


def test_scenario_pattern_that_matches_nothing_is_refused() -> None:
    with pytest.raises(UsageError, match="no scenario 'primary-forzen'"):
        select_scenarios(spec_of("ttl: 30"), ["primary-forzen"])
