"""``workshop simulate`` warns of what its sources do not show, and of what its table leaves out."""

from __future__ import annotations

import io
import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from labhelpers.cli.main import main
from labhelpers.cli.simulate import description
from labhelpers.common.errors import UsageError
from labhelpers.simulation.patroni_versions import patroni_version
from labhelpers.simulation.sources.rest_api import RestApi
from labhelpers.simulation.spec.clamping import effective_settings
from labhelpers.simulation.spec.cluster import ClusterSpec, describe, describe_other
from labhelpers.simulation.spec.options import ClusterOptions

pytestmark = pytest.mark.usefixtures("english")

URL = "http://db1:8008"
MEMBER = "scope: shop\nname: db1\netcd3: {hosts: 'x,y,z'}\n"
DEFAULTS = MEMBER + "bootstrap: {dcs: {ttl: 30}}\n"
STRICT = MEMBER + "bootstrap: {dcs: {synchronous_mode: true, synchronous_mode_strict: true}}\n"
LOCAL_COMMIT = MEMBER + "postgresql: {parameters: {synchronous_commit: local}}"
PASTED_BOOTSTRAP = "{bootstrap: {dcs: {failsafe_mode: true}}, synchronous_mode: true, ttl: 30}"
Simulate = Callable[..., tuple[object, str]]


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def api(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """The responses of a healthy cluster's REST API, by endpoint."""
    members = [
        {"name": "db1", "role": "leader", "state": "running", "api_url": "http://db1:8008/patroni", "host": "db1"},
        {"name": "db2", "role": "sync_standby", "state": "streaming", "api_url": "http://db2:8008/patroni", "lag": 0},
    ]
    responses = {
        "/config": {"synchronous_mode": True},
        "/cluster": {"members": members},
        "/patroni": {"patroni": {"version": patroni_version(), "scope": "shop"}},
    }
    monkeypatch.setattr(RestApi, "get", lambda _, path: responses[path])
    return responses


@pytest.fixture
def simulate(capfd: pytest.CaptureFixture[str]) -> Simulate:
    """Run the command once for each scenario, and return its exit status and its output as one line."""

    def run(options: str, *texts: str) -> tuple[object, str]:
        with pytest.raises(SystemExit) as end:
            main(["simulate", *sources(*texts), "--runs", "1", *options.split()])
        return end.value.code, " ".join(capfd.readouterr().out.split())

    return run


def sources(*texts: str) -> list[str]:
    return [text if text == URL else write(f"{number}.yml", text) for number, text in enumerate(texts)]


def write(name: str, text: str) -> str:
    Path(name).write_text(text, encoding="utf-8")
    return name


def spec_of(*texts: str, **options: Any) -> ClusterSpec:
    return describe(sources(*texts), ClusterOptions(**options))


def caveats(*texts: str, **options: Any) -> dict[str, str]:
    return {caveat.topic: caveat.text for caveat in spec_of(*texts, **options).caveats}


@pytest.mark.parametrize(
    ("text", "topics"),
    [
        ("restapi: {listen: '0.0.0.0:8008', connect_address: '0.0.0.0:8008'}", ["restapi-address"]),
        ("restapi: {listen: '0.0.0.0:8008'}", ["restapi-address"]),
        ("restapi: {listen: '[::]:8008'}", ["restapi-address"]),
        ("restapi: {connect_address: '127.0.1.1:8008'}", ["restapi-address"]),
        ("postgresql: {listen: 'db1,127.0.0.1:5432'}", ["postgresql-address"]),
        ("restapi: {listen: '0.0.0.0:8008', connect_address: 'db1:8008'}", []),
        ("restapi: {listen: '[2001:db8::a]:8008'}", []),
    ],
)
def test_wildcard_or_loopback_member_address_causes_a_warning(text: str, topics: list[str]) -> None:
    assert list(caveats(DEFAULTS + text)) == topics


def test_dynamic_configuration_without_a_member_file_causes_a_warning() -> None:
    assert list(caveats("ttl: 30")) == ["no-member-file"]
    assert not caveats("ttl: 30", MEMBER)


@pytest.mark.usefixtures("api")
def test_rest_api_url_without_every_members_file_causes_a_warning() -> None:
    assert "given for db1, db2." in caveats(URL)["no-member-file"]
    assert "given for db2." in caveats(URL, MEMBER)["no-member-file"]
    assert not caveats(URL, MEMBER, MEMBER.replace("db1", "db2"))


@pytest.mark.usefixtures("api")
def test_dynamic_configuration_comes_from_the_rest_api_and_local_settings_from_files() -> None:
    cluster = spec_of(URL, LOCAL_COMMIT + "\nbootstrap: {dcs: {ttl: 99}}").cluster
    assert (cluster.settings, cluster.etcd) == ({"synchronous_mode": True}, ("x", "y", "z"))
    assert cluster.members["db1"] == {"postgresql": {"parameters": {"synchronous_commit": "local"}}}


@pytest.mark.usefixtures("api")
@pytest.mark.parametrize("text", [MEMBER.replace("db1", "db9"), MEMBER.replace("shop", "bank")])
def test_member_file_that_does_not_belong_to_the_running_cluster_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="Its members are: db1, db2"):
        spec_of(URL, text)


@pytest.mark.parametrize(
    ("fields", "topic"),
    [
        ({"state": "start failed"}, "unhealthy"),
        ({"state": "running"}, "unhealthy"),
        ({"lag": 10**9}, "unhealthy"),
        ({"api_url": "http://0.0.0.0:8008/patroni"}, "restapi-address"),
    ],
)
def test_unhealthy_or_misaddressed_replica_is_named_in_a_warning(
    api: dict[str, Any], fields: dict[str, Any], topic: str
) -> None:
    api["/cluster"]["members"][1] |= fields
    assert "db2" in caveats(URL)[topic]


@pytest.mark.parametrize("version", ["3.0.2", None])
def test_different_or_unknown_patroni_version_causes_a_warning(api: dict[str, Any], version: str | None) -> None:
    api["/patroni"]["patroni"]["version"] = version
    assert "other-patroni" in caveats(URL)


@pytest.mark.parametrize("texts", [[PASTED_BOOTSTRAP], [DEFAULTS, "postgresql: {use_pg_rewind: true}"]])
def test_file_that_could_be_local_or_dynamic_configuration_is_refused(texts: list[str]) -> None:
    with pytest.raises(UsageError, match="--read-as member or --read-as dynamic"):
        spec_of(*texts)


def test_read_as_option_selects_between_local_and_dynamic_configuration() -> None:
    spec = spec_of(PASTED_BOOTSTRAP, read_as="dynamic")
    assert spec.cluster.settings == {"synchronous_mode": True, "ttl": 30}
    assert [key.path for key in spec.keys if key.status == "ignored"] == ["bootstrap"]
    assert spec_of(PASTED_BOOTSTRAP, read_as="member").cluster.settings == {"failsafe_mode": True}


def test_dash_reads_the_standard_input(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"ttl: 44")))
    assert describe(["-"], ClusterOptions()).cluster.settings == {"ttl": 44}


def test_address_without_a_scheme_gets_a_hint() -> None:
    with pytest.raises(UsageError, match="write http://db1:8008"):
        describe(["db1:8008"], ClusterOptions())


@pytest.mark.parametrize("sites", [{}, {"a": ("db1", "db2", "db3", "db4", "db5")}])
def test_guessed_dcs_servers_include_the_leaders_machine_and_cause_a_warning_with_sites(sites: dict[str, Any]) -> None:
    spec = spec_of(DEFAULTS, members=5, leader="db5", dcs_placement="shared", sites=sites)
    assert "db5" in spec.cluster.etcd
    assert [caveat.topic for caveat in spec.caveats] == ["dcs-sites"] * len(sites)


def two_files(first: str, second: str) -> tuple[str, str]:
    return f"scope: shop\nname: db1\n{first}", f"scope: shop\nname: db2\n{second}"


@pytest.mark.parametrize(
    ("bootstrap", "differs"),
    [
        ("bootstrap: {dcs: {ttl: 30}}", True),
        ("bootstrap: {initdb: []}", True),
        ("bootstrap: {dcs: {synchronous_mode: true, postgresql: {parameters: {synchronous_commit: local}}}}", True),
        ("bootstrap: {dcs: {synchronous_mode: 'on', ttl: '30', failsafe_mode: false}}", False),
        ("", False),
    ],
)
def test_different_bootstrap_settings_need_show_config(bootstrap: str, differs: bool) -> None:
    files = two_files("bootstrap: {dcs: {synchronous_mode: true}}", bootstrap)
    assert ("show-config" in caveats(*files).get("bootstrap-differs", "")) == differs
    assert not caveats(*files, "ttl: 30")


@pytest.mark.parametrize(
    ("template", "first", "right", "wrong", "words"),
    [
        ("etcd3: {host: x}\nnamespace: %s", "", "/service/", "/db/", "differ in namespace"),
        ("etcd3: {host: x, namespace: %s}", "a", "/a", "b", "differ in namespace"),
        ("etcd3: {hosts: [%s]}", "x, y, z", "z", "u, v, w", "no DCS server in common"),
        ("etcd3: {hosts: [%s]}", "x", "y", "u, v", "no DCS server in common"),
        ("kubernetes: {labels: {app: %s}}", "a", "a", "b", "kubernetes.labels"),
        ("kubernetes: {use_endpoints: %s}", "false", "null", "true", "Kubernetes settings differ"),
        ("restapi: {connect_address: '%s'}", "a:8008", "a:8009", "a:8008", "same restapi address"),
        ("postgresql: {listen: '%s'}", "a:5432", "b:5432", "a:5432", "same postgresql address"),
        ("postgresql: {authentication: {replication: {password: %s}}}", "hunter2", "hunter2", "x", "password"),
    ],
)
def test_files_that_cannot_all_be_right_cause_a_warning(
    template: str, first: str, right: str, wrong: str, words: str
) -> None:
    assert "files-conflict" not in caveats("ttl: 30", *two_files(template % first, template % right))
    text = caveats("ttl: 30", *two_files(template % first, template % wrong))["files-conflict"]
    assert words in text and "hunter2" not in text


API = "restapi: {authentication: {username: api, password: %s}}\n"


@pytest.mark.parametrize(
    ("first", "second", "members", "is_refuted"),
    [
        (API % "same", API % "same", 2, True),
        (API % "same", "restapi: {auth: 'api:same'}", 2, True),
        (API % "same", API % "same", 3, False),
        (API % "same", API % "other", 2, False),
        (API % "same", "", 2, False),
        (API % "same", API % "same" + "ctl: {auth: 'api:other'}", 2, False),
    ],
)
def test_api_password_is_no_risk_if_every_members_file_has_the_same(
    first: str, second: str, members: int, is_refuted: bool
) -> None:
    spec = spec_of("failsafe_mode: true", *two_files(first, second), members=members)
    assert all("401" not in text for text in description.warnings(spec, effective_settings(spec))) == is_refuted


@pytest.mark.parametrize(
    ("own", "dynamic", "keys"),
    [
        ("", "ttl: 30", ["bootstrap.pg_hba"]),
        ("", "{ttl: 30, postgresql: {pg_hba: [host replication all all md5]}}", []),
        ("postgresql: {pg_hba: [host replication all all md5]}", "ttl: 30", []),
        ("", "{ttl: 30, postgresql: {pg_hba: [local all all peer]}}", ["postgresql.pg_hba"]),
    ],
)
def test_bootstrap_pg_hba_is_no_risk_if_patroni_replaces_that_file(own: str, dynamic: str, keys: list[str]) -> None:
    assert list(spec_of(f"{MEMBER}bootstrap: {{pg_hba: [local all all peer]}}\n{own}", dynamic).not_simulated) == keys


@pytest.mark.parametrize("first_line", ["#!/usr/bin/env patroni", "#!/opt/run-member --verbose", "#! do not edit"])
def test_configuration_is_read_whatever_its_first_line(first_line: str) -> None:
    assert spec_of(f"{first_line}\n{DEFAULTS}").leader == "db1"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("#!/bin/sh\nexport PATRONI_NAME=db1\nexec patroni", "this is a script"),
        (f"#!/bin/sh\ncat > patroni.yml <<END\n{MEMBER}ttl: ${{TTL}}\nEND", "this is a script"),
        (f"#!/usr/bin/env patroni\n{{% if ssl %}}\n{MEMBER}", "unrendered template"),
    ],
)
def test_script_or_template_is_refused_as_such(text: str, words: str) -> None:
    with pytest.raises(UsageError, match=words):
        spec_of(text)


POD = "scope: shop\nname: db1\nkubernetes: {use_endpoints: true}\nbootstrap: {dcs: {synchronous_mode: true}}\n"


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--tell patroni-frozen", "--verbose"])
def test_no_watchdog_is_advised_for_a_pod(simulate: Simulate, options: str) -> None:
    output = simulate(f"--scenario patroni-* {options}", POD)[1].replace("A Pod has no watchdog device.", "")
    assert "liveness probe" in output and "watchdog" not in output


@pytest.mark.slow
@pytest.mark.parametrize(("tag", "mode"), [("nosync", "true"), ("nosync", "quorum"), ("nofailover", "false")])
def test_a_refused_switchover_is_marked(simulate: Simulate, tag: str, mode: str) -> None:
    files = two_files("", f"tags: {{{tag}: true}}")
    assert "! switchover refused" in simulate("--scenario switchover", *files, f"synchronous_mode: {mode}")[1]
    assert (
        "switchover a replica" in simulate("--scenario switchover --members 3", *files, f"synchronous_mode: {mode}")[1]
    )


def test_two_different_files_of_one_name_cause_a_warning() -> None:
    assert "its own name" in caveats(DEFAULTS, STRICT)["files-conflict"]


def test_a_members_file_is_never_left_out() -> None:
    with pytest.raises(UsageError, match="--members lacks db2"):
        spec_of(*two_files("", ""), members=1)


@pytest.mark.slow
def test_a_watchdog_that_defeats_failsafe_mode_is_a_finding(simulate: Simulate) -> None:
    output = simulate("--scenario dcs-lost --watchdog", MEMBER + "bootstrap: {dcs: {failsafe_mode: true}}")[1]
    assert "before failsafe mode can begin" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "member", "is_advised"),
    [("true", MEMBER, True), ("quorum", MEMBER, True), ("false", MEMBER, False), ("true", LOCAL_COMMIT, False)],
)
def test_a_higher_lag_limit_is_advised_only_if_a_standby_has_every_commit(
    simulate: Simulate, mode: str, member: str, is_advised: bool
) -> None:
    output = simulate("--scenario replicas-lagging", member, f"synchronous_mode: {mode}")[1]
    assert ("Raise that limit" in output, "protection working" in output) == (is_advised, not is_advised)


@pytest.mark.slow
def test_the_table_names_roles_and_blames_a_lost_majority_on_the_dcs(simulate: Simulate) -> None:
    roles = {
        "switchover": "a replica",
        "postgres-crash": "same leader",
        "patroni-crash": "both",
        "replica-then-primary": "nobody",
    }
    output = simulate(" --scenario ".join(["--dcs-placement shared", *roles]), DEFAULTS)[1]
    assert all(f"{scenario} {role}" in output for scenario, role in roles.items())
    assert "lost its majority" in output and "db1 as the leader" in output


@pytest.mark.parametrize(
    ("dcs", "topics"),
    [("etcd3: {hosts: 'x,x,y'}", ["two-dcs-servers"]), ("etcd: {hosts: 'x,y,z'}", ["etcd-v2"])],
)
def test_two_etcd_members_or_the_etcd_v2_api_cause_a_warning(dcs: str, topics: list[str]) -> None:
    spec = spec_of(f"name: db1\nbootstrap: {{dcs: {{ttl: 30}}}}\n{dcs}")
    assert [caveat.topic for caveat in spec.caveats] == topics


@pytest.mark.slow
def test_wildcard_address_is_printed_as_a_warning_but_tuning_parameters_are_not(simulate: Simulate) -> None:
    text = MEMBER + "bootstrap: {dcs: {postgresql: {parameters: {max_connections: 200, shared_buffers: 2GB}}}}\n"
    status, output = simulate("--scenario switchover", text + "restapi: {listen: '0.0.0.0:8008'}")
    assert status == 0 and output.count("calls itself") == 1 and "max_connections" not in output


@pytest.mark.slow
def test_report_prints_results_then_assumptions_then_the_note_on_stalled_storage(simulate: Simulate) -> None:
    output = simulate("--scenario postgres-hung", DEFAULTS)[1]
    assert output.index("postgres-hung") < output.index("Assumed") < output.index("stalled storage")
    assert "--etcd-two-names" not in output
    assert "--etcd-two-names" in simulate("--scenario postgres-hung --verbose", DEFAULTS)[1]


STRICT_MODE = {"synchronous_mode": True, "synchronous_mode_strict": True}
REWIND = {"use_pg_rewind": True}


@pytest.mark.parametrize(
    ("dynamic", "third_member", "is_warned"),
    [
        ({}, {}, True),
        ({"postgresql": REWIND}, {}, False),
        ({"postgresql": {"remove_data_directory_on_diverged_timelines": True}}, {}, False),
        ({"postgresql": {"remove_data_directory_on_rewind_failure": True}}, {}, True),
        ({"postgresql": {**REWIND, "parameters": {"wal_log_hints": "off"}}}, {}, True),
        ({"postgresql": REWIND}, {"postgresql": {"use_pg_rewind": False}}, True),
        ({}, {"postgresql": REWIND, "tags": {"nofailover": True}}, False),
        ({"synchronous_mode_strict": False}, {}, False),
        ({"synchronous_mode": False}, {}, False),
        ({"synchronous_mode": "quorum"}, {}, False),
        ({"synchronous_node_count": 2}, {}, False),
        ({"synchronous_mode": "quorum"}, {"tags": {"nofailover": True}}, True),
        ({}, None, False),
    ],
)
def test_strict_mode_is_warned_of_unless_a_spare_replica_is_certain_to_follow(
    dynamic: dict[str, Any], third_member: dict[str, Any] | None, is_warned: bool
) -> None:
    files = [*two_files("", ""), json.dumps(STRICT_MODE | dynamic)]
    if third_member is not None:
        files.append(json.dumps({"scope": "shop", "name": "db3", **third_member}))
    assert ("use_pg_rewind" in caveats(*files).get("strict-without-rewind", "")) == is_warned


REMOTE_RULE = "host replication replicator 192.0.2.0/24 ldap ldapbindpasswd=hunter2"
SOCKET = {"use_unix_socket_repl": True}


def member_with(**postgresql: Any) -> str:
    defaults = {"listen": "0.0.0.0:5432", "authentication": {"replication": {"username": "replicator"}}}
    return f"{MEMBER}postgresql: {json.dumps(defaults | postgresql)}\n"


def timeline_check(*rules: str) -> dict[str, Any]:
    return {"check_timeline": True, "postgresql": {"pg_hba": [*rules, REMOTE_RULE]}}


@pytest.mark.parametrize(
    ("rules", "postgresql", "is_warned"),
    [
        ("host all all 127.0.0.1/32 md5", {}, True),
        ("host replication replicator 127.0.0.1/32 md5", {}, False),
        ("host replication all 127.0.0.1 255.255.255.255 md5", {}, False),
        ("host replication all 10.0.0.0 255.0.0.0 md5", {}, True),
        ("hostssl replication +standbys 0.0.0.0/0 md5", {}, False),
        ("host replication all samenet md5", {}, False),
        ("host replication all localhost md5", {}, False),
        ("host replication all .example.org md5", {}, True),
        ("host replication backup 127.0.0.1/32 md5", {}, True),
        ("host replication all ::1/128 md5", {}, True),
        ("host replication all ::1/128 md5", {"listen": "*:5432"}, False),
        ("host replication all 127.0.0.0/8 reject; host replication all all md5", {}, True),
        ("hostnossl replication all all reject; hostssl replication all all md5", {}, False),
        ("host replication all ::1 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff md5", {"listen": "*:5432"}, False),
        ("local replication all peer; host replication all 127.0.0.1/32 md5", {"listen": "db1,127.0.0.1:5432"}, False),
        ("local replication all md5", {}, True),
        ("local replication all md5", SOCKET, False),
        ("local replication all peer", SOCKET, True),
        ("local replication all peer map=patroni", SOCKET, False),
        ("host replication all all md5", SOCKET, True),
        ("", {"listen": "192.0.2.7:5432"}, False),
        ("", {"listen": "192.0.2.7,127.0.0.1:5432"}, True),
        ("", {"listen": "db1:5432"}, False),
        ("", {"pg_hba": ["host replication all all md5"]}, False),
        ("", {"parameters": {"hba_file": "/etc/hba.conf"}}, False),
        ("include more.conf", {}, False),
    ],
)
def test_check_timeline_is_warned_of_if_pg_hba_refuses_patronis_own_replication_login(
    rules: str, postgresql: dict[str, Any], is_warned: bool
) -> None:
    spec = spec_of(member_with(**postgresql), json.dumps(timeline_check(*rules.split("; "))))
    assert ("no-local-replication" in {caveat.topic for caveat in spec.caveats}) == is_warned
    assert "hunter2" not in repr(spec)


def test_check_timeline_warning_uses_the_pg_hba_that_is_in_force(api: dict[str, Any]) -> None:
    wrong, right = timeline_check(), timeline_check("host replication all samehost md5")
    member = f"{member_with()}bootstrap: {json.dumps({'dcs': wrong})}"
    assert "(db1, db2, db3)" in caveats(member)["no-local-replication"]
    assert "no-local-replication" in caveats(json.dumps(wrong))
    assert "no-local-replication" not in caveats(member, json.dumps(right))
    assert "no-local-replication" not in caveats(member, json.dumps(wrong | {"check_timeline": False}))
    api["/config"] = wrong
    assert "no-local-replication" in caveats(URL).keys() & caveats(URL, member_with()).keys()
    for text, is_warned in ((json.dumps(right), False), (member_with(), True)):
        other = describe_other(write("new.yml", text), ClusterOptions(), spec_of(member))
        assert ("no-local-replication" in {caveat.topic for caveat in other.caveats}) == is_warned


@pytest.mark.parametrize("clients", [None, "libpq"])
def test_assumptions_say_that_the_simulated_client_has_timeouts(clients: str | None) -> None:
    assert "connect_timeout" in description.assumptions_sentence(spec_of(DEFAULTS, clients=clients))
