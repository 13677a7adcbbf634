"""A Compose file or a manifest is refused with commands, and what those commands print is accepted.

The outputs are shortened from Spilo's ``configure_spilo.py`` and Crunchy Data's ``internal/patroni/config.go``.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.simulation.sources.keys import ADDED_KEYS
from labhelpers.simulation.sources.risks import risk_of
from labhelpers.simulation.spec.cluster import describe
from labhelpers.simulation.spec.options import ClusterOptions

pytestmark = pytest.mark.usefixtures("english")

DYNAMIC = """
ttl: 50
postgresql:
  pg_hba: ['hostssl replication "_crunchyrepl" all "cert"', 'host all "_crunchyrepl" all "reject"']
  use_slots: false
"""
SPILO = {
    "cat /home/postgres/postgres.yml": """
        scope: shop
        bootstrap: {dcs: {ttl: 30}, post_init: /scripts/post_init.sh}
        kubernetes:
          bootstrap_labels: {}
          labels: {application: spilo}
          port: tcp://10.96.0.1:443
          port_443_tcp_addr: 10.96.0.1
          role_label: spilo-role
          service_host: 10.96.0.1
          use_endpoints: true
        postgresql:
          basebackup_fast_xlog: {command: /scripts/basebackup.sh, retries: 2}
          connect_address: MEMBER:5432
          listen: '*:5432'
          name: MEMBER
        restapi: {connect_address: 'MEMBER:8008', listen: ':8008'}""",
    "patronictl -c /home/postgres/postgres.yml show-config": DYNAMIC,
}
CRUNCHY = {
    "cat /etc/patroni/~postgres-operator_cluster.yaml": """
        ctl: {cacert: ca, certfile: crt, insecure: false, keyfile: null}
        kubernetes:
          labels: {postgres-operator.crunchydata.com/cluster: shop}
          namespace: prod
          scope_label: postgres-operator.crunchydata.com/patroni
          use_endpoints: true
        postgresql: {authentication: {replication: {sslmode: verify-ca, username: _crunchyrepl}}}
        restapi: {cafile: ca, certfile: crt, keyfile: null, verify_client: optional}
        scope: shop-ha
        watchdog: {mode: "off"}""",
    "cat /etc/patroni/~postgres-operator_instance.yaml": """
        kubernetes: {}
        postgresql:
          basebackup: [waldir=/pgdata/pg17_wal]
          create_replica_methods: [pgbackrest, basebackup]
          pgbackrest: {command: restore, keep_data: true, no_leader: true, no_params: true}
          pgpass: /tmp/.pgpass
          use_unix_socket: true
        restapi: {}
        tags: {}""",
    "env -0": "PATH=/bin\0PATRONI_NAME=MEMBER\0PATRONI_KUBERNETES_PORTS=- name: postgres\n  port: 5432\n\0"
    "PATRONI_RESTAPI_LISTEN=*:8008\0PATRONI_RESTAPI_CONNECT_ADDRESS=MEMBER.shop-pods:8008\0"
    "PATRONI_POSTGRESQL_CONFIG_DIR=/pgdata/pg17\0PATRONICTL_CONFIG_FILE=/etc/patroni\0",
    "patronictl show-config": DYNAMIC,
}
OTHER = {
    "cat FILE": "{scope: shop, name: MEMBER, kubernetes: {}, restapi: {listen: '0.0.0.0:8008'}}",
    "cat /proc/PID/environ": "PATH=/bin\0PATRONI_RESTAPI_CONNECT_ADDRESS=MEMBER:8008\0",
    "patronictl -c FILE show-config": DYNAMIC,
}


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("members", [["db1"], ["db1", "db2"]], ids=len)
@pytest.mark.parametrize(
    ("text", "tool", "outputs"),
    [
        ("services: {db: {image: spilo-17}}", "docker", SPILO),
        ("services: {db: {build: .}}", "docker", OTHER),
        ("name: shop\nservices:\n  db: {ports: !reset []}", "docker", OTHER),
        ("{apiVersion: acid.zalan.do/v1, kind: postgresql}", "kubectl", SPILO),
        ("{apiVersion: postgres-operator.crunchydata.com/v1beta1, kind: PostgresCluster}", "kubectl", CRUNCHY),
        ('{"apiVersion": "pgv2.percona.com/v2", "kind": "PerconaPGCluster"}', "kubectl", CRUNCHY),
        ("apiVersion: v1\nkind: Service\n---\napiVersion: apps/v1\nkind: StatefulSet", "kubectl", OTHER),
        ("apiVersion: apps/v1\nkind: StatefulSet\nspec: {{ toYaml .Values }}", "kubectl", OTHER),
    ],
)
def test_the_commands_of_the_refusal_lead_to_a_simulated_cluster(
    text: str, tool: str, outputs: dict[str, str], members: list[str]
) -> None:
    Path("given.yml").write_text(text, encoding="utf-8")
    with pytest.raises(UsageError, match="which Patroni does not read") as refusal:
        describe(["given.yml"], ClusterOptions())

    sources = []
    for member in members:
        script = re.sub("POD|SERVICE", member, str(refusal.value))
        for command, file in re.findall(rf"(?m)^  {tool} .*? ((?:cat|env|patronictl) .*) > (.*)", script):
            Path(file).write_text(outputs[command].replace("MEMBER", member), encoding="utf-8")
        sources += script.split("workshop simulate ")[1].split(" --")[0].split()
    spec = describe(sources, ClusterOptions())

    assert [member.name for member in spec.deployment.members] == members
    assert (spec.cluster.settings["ttl"], spec.cluster.dcs.kind) == (50, "kubernetes")
    assert {caveat.topic for caveat in spec.caveats} <= {"merged-fragments"}
    assert [key for key in spec.keys if key.status == "ignored" and key.path not in ADDED_KEYS] == []
    assert [path for path in spec.not_simulated if "pg_hba" in path or not risk_of(path)] == []


@pytest.mark.parametrize(
    ("variables", "files"),
    [
        ("PATH=/bin\0", ["db.yml"]),
        ("PATRONI_SERVICE_HOST=10.96.0.7\0PATRONI_PORT=tcp://10.96.0.7:5432\0", ["db.yml"]),
        ("PATRONI_CONFIGURATION=scope: shop\nname: db1\n\0", []),
    ],
    ids=["none of Patroni's", "a Service named patroni", "several lines"],
)
def test_the_environment_of_a_process_is_accepted(variables: str, files: list[str]) -> None:
    Path("db.yml").write_text("{scope: shop, name: db1}", encoding="utf-8")
    Path("db.env").write_text(variables, encoding="utf-8")
    spec = describe([*files, "db.env"], ClusterOptions())
    assert (spec.leader, spec.not_simulated) == ("db1", ())
