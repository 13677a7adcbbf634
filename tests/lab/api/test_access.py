"""A protected REST API or etcd is asked as its nodes' files say, and a cluster without a leader says why."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.support import cluster_lab
from tests.support.certificates import self_signed
from tests.support.instance import CONFIG, UNIT

PEM = "/etc/patroni/test.pem"
PROTECT = f"""\
cp -p {CONFIG} /root/before-test.yml
python3 - <<END
import yaml
document = yaml.safe_load(open("{CONFIG}"))
document["restapi"] |= dict(certfile="{PEM}", cafile="{PEM}", verify_client="required",
                            authentication=dict(username="u", password="p"))
document["ctl"] = dict(certfile="{PEM}", cacert="{PEM}", insecure=True)
open("{CONFIG}", "w").write(yaml.safe_dump(document))
END
systemctl restart {UNIT}"""
RESTORE = f"mv /root/before-test.yml {CONFIG}; rm -f {PEM}; systemctl restart {UNIT}"
RELOAD = f"systemctl reload {UNIT}"
REST_API_CHANGES = {
    "tls": f"sed -i 's#^restapi:#&\\n  certfile: {PEM}#' {CONFIG}",
    "client certificate and password": (
        f"sed -i 's#^restapi:#&\\n  certfile: {PEM}\\n  cafile: {PEM}\\n  verify_client: required"
        f"\\n  authentication: {{username: u, password: p}}#' {CONFIG}"
    ),
    "another port": f"sed -i 's/:8008/:8018/' {CONFIG}",
}

ETCD_PEM = "/etc/etcd-test.pem"
ETCD_WITH_TLS = f"""\
etcd=/etc/default/etcd
cp -p $etcd /root/before-test
sed -i '/CLIENT_URLS/s/http:/https:/g' $etcd
printf 'ETCD_CERT_FILE={ETCD_PEM}\\nETCD_KEY_FILE={ETCD_PEM}\\n' >>$etcd
systemctl restart etcd"""
WITH_PASSWORD = "etcdctl user add root:p && etcdctl user grant-role root root && etcdctl auth enable"
TO_PROTECTED_ETCD = f"""\
cp -p {CONFIG} /root/before-test.yml
sed -i '/^etcd3:/a\\  protocol: https\\n  cacert: {ETCD_PEM}\\n  username: root\\n  password: p' {CONFIG}
systemctl start {UNIT}"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


def test_cluster_with_rest_api_certificate_and_password_is_healthy_and_switches_over(lab: Lab) -> None:
    certificate = self_signed()
    for node in lab.topology.postgres:
        lab.nodes[node].write(PEM, certificate.certificate + certificate.key, owner="postgres:postgres", mode="600")
    lab.nodes.run(lab.topology.postgres, PROTECT, timeout=60)
    try:
        assert incidents.heal(lab).ok
        lab.patroni.switchover(cluster_lab.replica_of(lab))
        assert not [problem for problem in lab_status(lab.topology).problems if problem.kind == "rest-protected"]
    finally:
        lab.nodes.run(lab.topology.postgres, RESTORE, timeout=60)
    assert incidents.heal(lab).ok


@pytest.mark.parametrize("change", REST_API_CHANGES.values(), ids=REST_API_CHANGES)
def test_task_cards_work_with_a_non_default_rest_api(lab: Lab, change: str) -> None:
    certificate, leader = self_signed(), lab.patroni.wait_for_leader()
    for node in lab.topology.postgres:
        lab.nodes[node].write(PEM, certificate.certificate + certificate.key, owner="postgres:postgres", mode="600")

    def passes(name: str, answer: object = "", timeout: float = 30) -> bool:
        return run_check(lab, name, timeout=timeout, answers={name: str(answer)}).passed

    lag = lab.patroni.config()["maximum_lag_on_failover"]
    lab.nodes.run(lab.topology.postgres, f"cp -p {CONFIG} /root/before-test.yml\n{change}\n{RELOAD}")
    try:
        for node in lab.topology.postgres:
            lab.nodes[node].run("while curl -sf -m 2 $(hostname):8008/liveness; do sleep 0.5; done", timeout=60)
        assert passes("task.cluster-back")
        assert passes("task.leader-address", lab.topology.node(leader).address) and passes("task.candidate-lag", lag)
        assert not passes("task.candidate-lag", lag + 1, timeout=0) and not passes("task.paused", timeout=0)
    finally:
        lab.nodes.run(lab.topology.postgres, f"mv /root/before-test.yml {CONFIG}; {RELOAD}")
        for node in lab.topology.postgres:
            lab.nodes[node].run("until curl -sf -m 2 $(hostname):8008/liveness; do sleep 0.5; done", timeout=60)
        lab.nodes.run(lab.topology.postgres, f"rm {PEM}")
    lab.patroni.wait_for_healthy()


def test_cluster_whose_etcd_has_tls_and_a_password_is_healthy(lab: Lab) -> None:
    etcd_nodes, members = lab.topology.etcd, lab.topology.postgres
    names = ",".join(f"DNS:{node},IP:{lab.topology.node(node).address}" for node in etcd_nodes)
    request = f"openssl req -x509 -newkey rsa:2048 -noenc -keyout - -subj /O=test -addext subjectAltName={names}"
    pem = lab.nodes["e1"].run(request).stdout
    for node in (*etcd_nodes, *members):
        lab.nodes[node].write(ETCD_PEM, pem, mode="644")
    lab.nodes.run(members, f"systemctl stop {UNIT}", timeout=60)
    lab.nodes["e1"].run(WITH_PASSWORD)
    lab.nodes.run(etcd_nodes, ETCD_WITH_TLS, timeout=90)
    lab.nodes.run(members, TO_PROTECTED_ETCD)
    try:
        assert incidents.heal(lab).ok
        assert lab.etcd.has_quorum() and lab.etcd.get(lab.etcd.leader_key_path) == lab.patroni.leader()
        assert run_check(lab, "task.etcd-leader", answers={"task.etcd-leader": str(lab.etcd.leader())}).passed
        assert not lab_status(lab.topology).problems
    finally:
        lab.nodes.run(members, f"systemctl stop {UNIT}", timeout=60)
        lab.nodes.run(etcd_nodes, "mv /root/before-test /etc/default/etcd; systemctl restart etcd", timeout=90)
        lab.nodes["e1"].run("etcdctl --user root:p --dial-timeout 30s auth disable && etcdctl user delete root")
        lab.nodes.run(members, RESTORE, timeout=60)
        lab.nodes.run((*etcd_nodes, *members), f"rm {ETCD_PEM}")
    assert incidents.heal(lab).ok


def test_leaderless_cluster_caused_by_pg_hba_is_diagnosed(lab: Lab) -> None:
    before = lab.patroni.config()["postgresql"].get("pg_hba")
    lab.patroni.patch_config({"postgresql": {"pg_hba": ["host all all samenet scram-sha-256"]}})
    restart = f"systemctl restart {UNIT}"
    lab.nodes.run(lab.topology.postgres, restart, timeout=60)

    def is_reported() -> bool:
        return {problem.node for problem in lab_status(lab.topology).problems if problem.kind == "own-login"} == {
            *lab.topology.postgres
        }

    try:
        wait_until(is_reported, goal="the line about pg_hba", timeout=90, every=2.0)
    finally:
        lab.patroni.patch_config({"postgresql": {"pg_hba": before}})
        lab.nodes.run(lab.topology.postgres, restart, timeout=60)
    assert incidents.heal(lab).ok
