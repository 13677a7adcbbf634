"""An open REST API is secured, stays usable after a reboot and a failover, and is opened again."""

from __future__ import annotations

import yaml

from labhelpers.lab.lab import Lab
from tests.lab.runbooks.cluster import Cluster, cluster_in_use
from tests.lab.runbooks.execute import Runbook
from tests.lab.runbooks.reboots import reboot_and_fail_over
from tests.support.instance import CONFIG, UNIT
from tests.support.sql import psql

API_PASSWORD = "only4theTestsOfRunbooks"


def _status(lab: Lab, sender: str, url: str, options: str = "") -> int:
    """Return the HTTP status of a POST request that curl sends from a node, or 0 without an answer."""
    return int(
        lab.nodes[sender].try_run(f"curl -sk -m 5 -o /dev/null -w '%{{http_code}}' -X POST {options} {url}").stdout
    )


def _secure(cluster: Cluster) -> None:
    lab, (leader, standby, other) = cluster.lab, cluster.roles()
    started = psql(lab, leader, "select pg_postmaster_start_time()")
    cluster.make_stale(other, leader)
    runbook = Runbook(lab, "secure-rest-api", leader=leader, replicas=f"{standby} {other}")
    runbook.run("Preconditions", "Steps")
    lab.nodes[other].run(f"systemctl start {UNIT}")
    cluster.roles()
    runbook.run("Verification")
    cluster.print_downtime("securing the REST API")
    login = f"-u admin:{API_PASSWORD}"
    for node in lab.topology.postgres:
        assert _status(lab, "backup", f"http://{node}:8008/reload") == 0
        assert _status(lab, "backup", f"https://{node}:8008/reload", login) == 403
        assert _status(lab, leader, f"https://{node}:8008/reload") == 401
        # Failsafe mode has its own access rule. With 411, a member accepts the sender, and asks for a body.
        assert _status(lab, leader, f"https://{node}:8008/failsafe", login) == 411
    assert psql(lab, leader, "select pg_postmaster_start_time()") == started


def _open_the_api(lab: Lab) -> None:
    """Leave in each member's file only what Debian's template has for the REST API."""
    for node in lab.topology.postgres:
        config = yaml.safe_load(lab.nodes[node].read(CONFIG))
        del config["ctl"]
        config["restapi"] = {key: config["restapi"][key] for key in ("listen", "connect_address")}
        lab.nodes[node].run(f"cat > {CONFIG} && systemctl reload {UNIT}", input=yaml.safe_dump(config))
        lab.nodes[node].run(f"until curl -sf http://{node}:8008/liveness; do sleep 0.5; done")
        lab.nodes[node].write("/root/api-password", API_PASSWORD, mode="600")
    lab.patroni.wait_for_healthy()


def test_rest_api_is_secured_and_opened_again(lab: Lab) -> None:
    _open_the_api(lab)
    with cluster_in_use(lab) as cluster:
        _secure(cluster)
        reboot_and_fail_over(lab, cluster.client, cluster.roles()[2])
        cluster.assert_intact()
        leader, *replicas = cluster.roles()
        Runbook(lab, "secure-rest-api", leader=leader, replicas=" ".join(replicas)).run("Rollback")
        assert {_status(lab, "backup", f"http://{node}:8008/reload") for node in lab.topology.postgres} == {202}
        cluster.assert_intact()
