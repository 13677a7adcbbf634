"""Chapter 23: the probe writes through a proxy, whose port is not that of the members."""

from __future__ import annotations

from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.lab.lab import Lab
from tests.lab.advice.quotes import Sentence, proves

SAME_ROUTE = Sentence("23", "run the probe where the application runs, and over the same route")
PROXY_PORT = 5001
ROLES_FILE = "/var/lib/prometheus/node-exporter/postgres-probe-roles.prom"


def published_roles(lab: Lab, member_port: int) -> list[str]:
    """Run the probe until it has asked each member for its role, and return the values that ``SplitBrain`` counts."""
    node = lab.nodes["backup"]
    login = f"-E PGDATABASE=app -E PGUSER=replicator -E PGPASSWORD=rep-pass -E PGHOST=localhost -E PGPORT={PROXY_PORT}"
    members = f"-E MEMBERS='pg-1 pg-2 pg-3' -E MEMBER_PORT={member_port}"
    node.run(f"mkdir -p $(dirname {ROLES_FILE}) && systemd-run -Gu probe {login} {members} postgres-probe")
    wait_until(lambda: node.try_run(f"test -e {ROLES_FILE}").ok, goal="the members' roles", timeout=30)
    lines = node.run(f"systemctl stop probe && cat {ROLES_FILE} && rm {ROLES_FILE}").stdout.splitlines()
    return [line.split()[-1] for line in lines]


@proves(SAME_ROUTE)
def test_a_probe_behind_a_proxy_still_counts_the_primaries(lab: Lab) -> None:
    script = (clone_root() / "notebooks/monitoring/postgres-probe").read_text(encoding="utf-8")
    lab.nodes["backup"].write("/usr/local/bin/postgres-probe", script, mode="755")
    assert published_roles(lab, lab.topology.port) == ["0", "1", "1"]
    assert published_roles(lab, PROXY_PORT) == []  # the control
