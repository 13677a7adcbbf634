"""The checks of configuration files: errors are reported, and other correct forms pass."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from labhelpers.course.chapters import ch03_etcd
from labhelpers.course.chapters.ch03_etcd.config import EtcdFault, faults, parse_environment
from labhelpers.course.chapters.ch04_patroni.config import (
    config_faults,
    dcs_faults,
    read_yaml,
)
from labhelpers.course.chapters.ch05_switchover import unexplained_timelines
from labhelpers.course.checks import run_check
from labhelpers.lab.clients.patroni_responses import HistoryLine
from tests.support import scripted_lab

ADDRESSES = {"e1": "10.0.3.101", "e2": "10.0.3.102", "e3": "10.0.3.103", "pg-1": "10.0.3.201", "pg-2": "10.0.3.202"}
ETCD = ("e1", "e2", "e3")
CLUSTER = "e1=http://10.0.3.101:2380,e2=http://10.0.3.102:2380,e3=http://10.0.3.103:2380"


def right(node: str) -> str:
    address = ADDRESSES[node]
    return f"""\
ETCD_NAME='{node}'
ETCD_DATA_DIR='/var/lib/etcd/default'
ETCD_AUTO_COMPACTION_RETENTION='1h'
ETCD_LISTEN_PEER_URLS='http://127.0.0.1:2380,http://{address}:2380'
ETCD_LISTEN_CLIENT_URLS='http://127.0.0.1:2379,http://{address}:2379'
ETCD_INITIAL_ADVERTISE_PEER_URLS='http://{address}:2380'
ETCD_INITIAL_CLUSTER_STATE='new'
ETCD_INITIAL_CLUSTER_TOKEN='etcd-cluster'
ETCD_INITIAL_CLUSTER='{CLUSTER}'
ETCD_ADVERTISE_CLIENT_URLS='http://{address}:2379'
"""


def judge(**changed: str) -> list[tuple[str, str]]:
    texts = {node: changed.get(node, right(node)) for node in ETCD}
    files = {node: parse_environment(text.replace("'", ""), text) for node, text in texts.items()}
    return [(fault.key, fault.node) for fault in faults(files, ADDRESSES, ETCD)]


def test_chapter_configuration_files_pass() -> None:
    assert judge() == []


@pytest.mark.parametrize(
    "change",
    [
        lambda text: "\n".join(reversed(text.splitlines())),
        lambda text: text.replace("PEER_URLS='http://10.0.3.102:2380'", "PEER_URLS='http://e2:2380'"),
        lambda text: text.replace("10.0.3.101:2380,e2=http://10.0.3.102", "e1:2380,e2=http://e2"),
        lambda text: text.replace("http://127.0.0.1:2380,http://10.0.3.102:2380'", "http://0.0.0.0:2380'"),
        lambda text: text.replace("ETCD_INITIAL_CLUSTER_TOKEN='etcd-cluster'\n", ""),
        lambda text: "ETCD_NAME='old'\n" + text,
        lambda text: text.replace(CLUSTER, ",".join(reversed(CLUSTER.split(",")))),
        lambda text: text.replace("http://10.0.3.102:2379", "https://10.0.3.102:2381") + "ETCD_CERT_FILE=/e2.pem\n",
    ],
)
def test_equivalent_configuration_passes(change) -> None:  # type: ignore[no-untyped-def]
    assert judge(e2=change(right("e2"))) == []


def test_repair_of_the_member_list_keeps_the_state_and_the_token(tmp_path: Path) -> None:
    spaced = CLUSTER.replace(",", ", ")
    file = tmp_path / "etcd"
    file.write_text(right("e1").replace(CLUSTER, spaced))
    cell = ch03_etcd._repair_cell(EtcdFault("config-space", "e1", "ETCD_INITIAL_CLUSTER", spaced, CLUSTER))
    edits = "\n".join(line for line in cell.splitlines() if ch03_etcd.FILE in line)
    subprocess.run(["bash", "-ec", edits.replace(ch03_etcd.FILE, file.name)], cwd=tmp_path, check=True)
    assert sorted(file.read_text().splitlines()) == sorted(right("e1").splitlines())


def test_members_may_use_tls_among_themselves() -> None:
    files = {node: right(node).replace("http:", "https:") + "ETCD_PEER_CERT_FILE=/c\n" for node in ETCD}
    encrypted = {node: text + "ETCD_CERT_FILE=/c\n" for node, text in files.items()}
    assert judge(**encrypted) == []


@pytest.mark.parametrize(
    ("old", "new", "key"),
    [
        (f"ETCD_INITIAL_CLUSTER='{CLUSTER}'\n", "", "config-missing"),
        ("2380,e2=", "2380, e2=", "config-space"),
        ("2380,e2=", "2380,\u00a0e2=", "config-space"),
        ("2380,e2=", "2380,\u200be2=", "config-space"),
        ("ETCD_INITIAL_CLUSTER=", "ETCD_INITIAL_CLUSTER+=", "config-plus"),
        ("ETCD_NAME='e2'", "ETCD_NAME='e1'", "config-name"),
        ("2380,http://10.0.3.102:2380", "2380,http://e2:2380", "config-listen"),
        ("http://127.0.0.1:2379,", "", "config-loopback"),
        ("TOKEN='etcd-cluster'", "TOKEN='other'", "config-token"),
        (",e3=http://10.0.3.103:2380'", "'", "config-cluster"),
        ("e3=http://10.0.3.103:2380'", "e3=http://10.0.3.103:2379'", "config-cluster"),
        ("e3=http://10.0.3.103:2380'", "e4=http://10.0.3.103:2380'", "config-cluster"),
        (
            "ADVERTISE_PEER_URLS='http://10.0.3.102:2380'",
            "ADVERTISE_PEER_URLS='http://10.0.3.101:2380'",
            "config-peer",
        ),
        (
            "ETCD_ADVERTISE_CLIENT_URLS='http://10.0.3.102:2379'",
            "ETCD_ADVERTISE_CLIENT_URLS='http://10.0.3.101:2379,http://10.0.3.102:2379'",
            "config-client",
        ),
        (
            "ETCD_ADVERTISE_CLIENT_URLS='http://10.0.3.102:2379'",
            "ETCD_ADVERTISE_CLIENT_URLS='http://localhost:2379'",
            "config-client",
        ),
        (
            "ETCD_ADVERTISE_CLIENT_URLS=",
            "ETCD_ADVERTISE_CLIENT_URLS+=",
            "config-plus",
        ),
        (
            "CLIENT_URLS='http://127.0.0.1:2379,http://10.0.3.102:2379'",
            "CLIENT_URLS='http://127.0.0.1:2379'",
            "config-listen",
        ),
    ],
)
def test_wrong_etcd_configuration_is_reported_with_its_problem(old: str, new: str, key: str) -> None:
    wrong = right("e2").replace(old, new)
    assert wrong != right("e2")
    findings = judge(e2=wrong)
    assert findings, "nothing found"
    assert findings[0][0] == key
    if key != "config-cluster" or "e4" not in new:
        assert findings[0][1] == "e2"


def dcs(text: str) -> list[str]:
    document, _ = read_yaml(text)
    assert document is not None
    return [wrong.key for wrong in dcs_faults(document, ADDRESSES, ETCD)]


@pytest.mark.parametrize(
    "text",
    [
        "etcd3:\n  hosts: e1:2379, e2:2379, e3:2379\n",
        "etcd3:\n  hosts: e3:2379,e2:2379,e1:2379\n",
        "etcd3:\n  hosts:\n  - 10.0.3.101:2379\n  - 10.0.3.102:2379\n  - e3:2379\n",
        "etcd3: {hosts: [e1, e2, e3], protocol: http}\n",
        "etcd3: {hosts: 'e1:2381, e2:2381, e3:2381', protocol: https}\n",
    ],
)
def test_equivalent_dcs_configurations_are_accepted(text: str) -> None:
    assert dcs(text) == []


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("etcd:\n  hosts: e1:2379, e2:2379, e3:2379\n", "dcs-v2"),
        ("zookeeper:\n  hosts: 127.0.0.1:2181\n", "dcs-none"),
        ("etcd3:\n  hosts: e1:2379, e2:2379\n", "dcs-hosts"),
        ("etcd3:\n  hosts: e1:2380, e2:2380, e3:2380\n", "dcs-hosts"),
        ("etcd3:\n  host: e1:2379,e2:2379,e3:2379\n", "dcs-host"),
        ("etcd3:\n  hosts: http://e1:2379,http://e2:2379,http://e3:2379\n", "dcs-hosts"),
        ("etcd3:\n  hosts: 2379\n", "dcs-hosts"),
        ("etcd3:\nhosts: e1:2379\n", "dcs-hosts"),
    ],
)
def test_wrong_dcs_configuration_is_reported(text: str, key: str) -> None:
    assert dcs(text) == [key]


@pytest.mark.parametrize(
    ("hosts", "problem"),
    [
        ("e1:2380,e2:2380,e3:2380", "a port in e1:2380"),
        ("http://e1:2379,http://e2:2379,http://e3:2379", "without http://"),
        ("e1:2379 e2:2379 e3:2379", "not a single address"),
        ([{"e1": 2379}], "not a single address"),
        ("pg-1:2379,e2:2379,e3:2379", "pg-1, which is not an etcd member"),
        ("e1:2379,e2:2379,e2:2379", "does not list e3"),
        (None, "does not list e1, e2, e3"),
    ],
)
def test_wrong_part_of_the_dcs_hosts_is_named(hosts: object, problem: str) -> None:
    [fault] = dcs_faults({"etcd3": {"hosts": hosts}}, ADDRESSES, ETCD)
    assert problem in fault.observed


def test_wrong_entry_of_the_etcd_member_list_is_named() -> None:
    value = "e1=http://e1:2380,e2=http://10.0.3.102:2380,e3=http://10.0.3.103:2379"
    finding = ch03_etcd._explain(EtcdFault("config-cluster", "e1", "ETCD_INITIAL_CLUSTER", value, CLUSTER))
    assert finding.observed.endswith("wrong address or port in e3=http://10.0.3.103:2379")


def test_invalid_yaml_is_reported_with_its_position() -> None:
    assert read_yaml("a: [1\nb")[0] is None
    assert read_yaml("etcd3:hosts:e1:2379,e2:2379") == (None, "line 1: a space is missing after a colon")
    assert read_yaml("- a\n") == (None, "it needs lines of the form “key: value”")
    assert read_yaml("a: 1\n---\nb: 2\n")[0] is None


GENERATED = """
scope: "17-main"
name: "pg-1"
etcd3:
  hosts: e1:2379, e2:2379, e3:2379
restapi:
  listen: 10.0.3.201:8008
  connect_address: 10.0.3.201:8008
postgresql:
  listen: "*:5432"
  connect_address: 10.0.3.201:5432
  authentication:
    replication:
      username: "replicator"
      password: "rep-pass"
"""


@pytest.mark.parametrize(
    ("old", "new", "key"),
    [
        ("17-main", "main", "config-scope"),
        ('name: "pg-1"', 'name: "pg-2"', "config-name"),
        ("etcd3:", "etcd:", "config-dcs"),
        ("connect_address: 10.0.3.201:8008", "connect_address: :8008", "config-address"),
        ("connect_address: 10.0.3.201:5432", "connect_address: 127.0.0.1:5432", "config-address"),
        ("connect_address: 10.0.3.201:5432", "connect_address: 10.0.3.201:5433", "config-address"),
        ('listen: "*:5432"', 'listen: "*:5433"', "config-address"),
    ],
)
def test_a_wrong_patroni_configuration_is_reported(old: str, new: str, key: str) -> None:
    document, _ = read_yaml(GENERATED.replace(old, new))
    assert document
    assert [wrong.key for wrong in config_faults(document, "pg-1", "17-main", ADDRESSES, ETCD)] == [key]


def test_setting_that_the_validator_rejects_is_corrected_in_place() -> None:
    """Generating the file again would bring the template's password back."""
    complaint = "postgresql.authentication.replication.password 1234 is not a string"

    def reply(node: str, command: str) -> scripted_lab.Reply:
        return scripted_lab.probed(
            command, {"config": GENERATED.replace("10.0.3.201", address), "validation": complaint}
        )

    lab = scripted_lab.lab(reply)
    address = lab.topology.node("pg-1").address
    [finding] = [finding for finding in run_check(lab, "04.config").findings if finding.node == "pg-1"]
    assert finding.key == "config-invalid" and "Correct this setting" in finding.remedy
    assert "pg_createconfig_patroni" not in str(finding) and "1234" not in str(finding)


def test_generated_patroni_configuration_passes_its_check() -> None:
    document, _ = read_yaml(GENERATED)
    assert document
    assert list(config_faults(document, "pg-1", "17-main", ADDRESSES, ETCD)) == []


@pytest.mark.parametrize(
    ("told", "timeline", "untold"),
    [
        ([(1, "pg-1"), (2, "pg-2")], 3, []),
        ([(3, "pg-1"), (4, "pg-2")], 5, [1, 2]),  # max_timelines_history: 2
        ([], 4, [1, 2, 3]),
        ([(1, None), (2, "pg-2")], 3, [1]),
        ([(1, "pg-1")], None, []),
        ([], None, []),
    ],
)
def test_timelines_missing_from_a_truncated_patroni_history_are_listed(
    told: list[tuple[int, str | None]], timeline: int | None, untold: list[int]
) -> None:
    lines = [HistoryLine(number, 0, "", None, leader) for number, leader in told]
    assert unexplained_timelines(lines, timeline) == untold
