"""A lab with a healthy cluster for the live tests, and ways to look at it without the package's own code."""

from __future__ import annotations

import subprocess
from functools import partial
from pathlib import Path

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.up import ensure_up
from tests.support.instance import CONFIG, DATA, SCOPE, UNIT, VERSION
from tests.support.labs import SUDO, session_lab

FREEZING = tuple(name for name, kind in CATALOGUE.items() if kind.freezes)
"""The incidents that do nothing but freeze nodes: one test is enough for all of them."""

_ETCD = """\
export DEBIAN_FRONTEND=noninteractive
apt-get install -y -q etcd-server etcd-client >/dev/null && systemctl stop etcd && rm -rf /var/lib/etcd/*
cat >/etc/default/etcd <<EOF
ETCD_NAME='$(hostname)'
ETCD_DATA_DIR='/var/lib/etcd/default'
ETCD_AUTO_COMPACTION_RETENTION='1h'
ETCD_LISTEN_PEER_URLS='http://$ADDRESS:2380'
ETCD_LISTEN_CLIENT_URLS='http://127.0.0.1:2379,http://$ADDRESS:2379'
ETCD_INITIAL_ADVERTISE_PEER_URLS='http://$ADDRESS:2380'
ETCD_INITIAL_CLUSTER_STATE='new'
ETCD_INITIAL_CLUSTER='$MEMBERS'
ETCD_ADVERTISE_CLIENT_URLS='http://$ADDRESS:2379'
EOF
systemctl enable -q etcd
systemctl start etcd
"""
_POSTGRES = f"""\
export DEBIAN_FRONTEND=noninteractive
apt-get install -y -q postgresql patroni python3-etcd >/dev/null
systemctl disable -q --now postgresql postgresql@{SCOPE}
printf 'etcd3:\\n  hosts: e1:2379, e2:2379, e3:2379\\n' >/etc/patroni/dcs.yml
pg_createconfig_patroni {VERSION} main
"""
_PRIMARY = f"""\
systemctl start postgresql@{SCOPE}
sudo -u postgres psql -c "create user replicator replication password 'rep-pass'"
systemctl stop postgresql@{SCOPE}
systemctl enable -q --now {UNIT}
"""
_REWIND_ROLE = """\
psql -Atc "select 1 from pg_roles where rolname = 'rewind'" | grep -q 1 ||
psql -qc "create role rewind login password 'rewind-pass';
  grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
  pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to rewind"
"""


def cluster_lab(name: str | None = None) -> Lab:
    """The lab, up, with a leader and two streaming replicas: built if necessary. By default the session's lab."""
    name = name or session_lab("test-live")
    ensure_up(name)
    lab = open_lab(name)
    if lab.nodes["pg-1"].try_run(f"systemctl is-enabled -q {UNIT}").ok:
        return lab
    topology = lab.topology
    members = ",".join(f"{node}=http://{topology.node(node).address}:2380" for node in topology.etcd)
    address = "ADDRESS=$(hostname -I | cut -d' ' -f1)\n"
    lab.nodes.run(topology.etcd, f"{address}MEMBERS='{members}'\n{_ETCD}", timeout=300)
    lab.nodes.run(topology.postgres, _POSTGRES, timeout=600)
    first, *others = topology.postgres
    lab.nodes[first].run(_PRIMARY, timeout=120)
    lab.patroni.wait_for_leader(first, timeout=90)
    lab.nodes.run(others, f"rm -rf {DATA}/*; systemctl enable -q --now {UNIT}", timeout=120)
    lab.patroni.wait_for_healthy(timeout=120)
    return lab


def trial_lab(name: str | None = None) -> Lab:
    """The lab as chapter 07 leaves it, healed, with a table for the writers.

    Without the role for pg_rewind, a former leader that has diverged never follows by itself.
    """
    lab = cluster_lab(name)
    report = incidents.heal(lab)
    assert report.ok, report
    ensure_app(lab)
    ensure_rewind(lab)
    leader = lab.patroni.wait_for_leader(timeout=60)
    lab.postgres.query(leader, "create table if not exists trial (id serial primary key)")
    return lab


def replica_of(lab: Lab) -> str:
    """A replica; waits for a leader."""
    return lab.topology.replicas(lab.patroni.wait_for_leader(timeout=60))[0]


def diverge(lab: Lab, node: str) -> None:
    """Stop a replica's Patroni, and create the table ``only_here`` in its data, on the leader's timeline."""
    topology = lab.topology
    instance = f"pg_ctlcluster {topology.postgres_version} {topology.instance_name}"
    lab.nodes[node].run(
        f"systemctl stop {topology.patroni_unit}; cd /; rm {topology.data_directory}/standby.signal; {instance} start\n"
        f"runuser -u postgres -- psql -qc 'create table only_here (n int)'; {instance} stop",
        timeout=120,
    )


def ensure_app(lab: Lab) -> None:
    """Create the client role, database and pg_hba entry of chapter 04.

    Replicas get them later than the leader: the role by replay, the entry in their next HA loop cycle.
    """
    leader = lab.patroni.wait_for_leader(timeout=60)
    network = f"{lab.topology.network}.0/24"
    entries = [
        "local all all peer",
        "local replication all peer",
        "host all all 127.0.0.1/32 scram-sha-256",
        "host replication all 127.0.0.1/32 scram-sha-256",
        f"host replication replicator {network} scram-sha-256",
        f"host all app {network} scram-sha-256",
    ]
    if lab.patroni.config().get("postgresql", {}).get("pg_hba", [])[: len(entries)] != entries:  # more may follow
        lab.patroni.patch_config({"postgresql": {"pg_hba": entries}})
    role_query = lab.nodes[leader].run("psql -Atc \"select 1 from pg_roles where rolname = 'app'\"", user="postgres")
    if not role_query.stdout.strip():
        password = lab.secret("app")
        sql = f"create role app login password '{password}'; grant pg_monitor to app"
        lab.nodes[leader].run(f'psql -qc "{sql}" && createdb -O app app', user="postgres")
    for node in lab.topology.postgres:
        wait_until(partial(_lets_app_in, lab, node), goal=f"the role app to be let in on {node}", timeout=90)


def ensure_rewind(lab: Lab) -> None:
    """Set up pg_rewind as in chapter 07: the role, its pg_hba entry, and its password in each member's file."""
    topology, entry = lab.topology, "host postgres rewind samenet scram-sha-256"
    leader, entries = lab.patroni.wait_for_leader(timeout=60), lab.patroni.config()["postgresql"]["pg_hba"]
    lab.nodes[leader].run(_REWIND_ROLE, user="postgres")
    if entry not in entries:
        lab.patroni.patch_config({"postgresql": {"pg_hba": [*entries, entry]}})
    uncomment = f"sed -i '/^# *rewind:/,/password:/ s/^#//' {topology.patroni_config}"
    lab.nodes.run(topology.postgres, f"{uncomment} && systemctl reload {topology.patroni_unit}")
    logs_in = f"PGPASSWORD=rewind-pass psql -h {leader} -U rewind -d postgres -c 'select 1'"
    wait_until(lambda: lab.nodes[leader].try_run(logs_in).ok, goal="the role rewind to be let in", timeout=60)


def _lets_app_in(lab: Lab, node: str) -> bool:
    try:
        return bool(lab.postgres.query(node, "select 1"))
    except LabError:
        return False


def command(*argv: str, timeout: float = 20) -> subprocess.CompletedProcess[str]:
    """Run a program of this machine as root."""
    argv = (*SUDO, *argv)
    return subprocess.run(argv, capture_output=True, text=True, timeout=timeout * timeout_factor(), check=False)


def lxc_state(lab: Lab, node: str) -> str:
    """The node's state according to ``lxc-info``."""
    return command("lxc-info", "-P", str(lab.topology.lxc_path), "-n", node, "-sH").stdout.strip()


def inside(lab: Lab, node: str, script: str) -> subprocess.CompletedProcess[str]:
    """Run on the node without SSH and without our code."""
    path = str(lab.topology.lxc_path)
    return command("lxc-attach", "-P", path, "-n", node, "--", "bash", "-c", script)


def reaches(lab: Lab, node: str, other: str, port: int) -> bool:
    """Return whether a process on the node can open a connection to the destination."""
    address = lab.topology.node(other).address
    return inside(lab, node, f"timeout 2 bash -c '</dev/tcp/{address}/{port}'").returncode == 0


_LISTEN = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 9)); s.settimeout(3); s.recv(9)"


def hears(lab: Lab, node: str, other: str) -> bool:
    """Return whether a datagram from the other node arrives. Unlike TCP, this needs no reply."""
    path, address = str(lab.topology.lxc_path), lab.topology.node(node).address
    with subprocess.Popen(
        ["lxc-attach", "-P", path, "-n", node, "--", "python3", "-c", _LISTEN], stderr=subprocess.DEVNULL
    ) as listener:
        while listener.poll() is None:
            inside(lab, other, f"echo heard >/dev/udp/{address}/9")
    return listener.returncode == 0


def client_reaches(namespace: str, address: str, port: int) -> bool:
    probe = f"</dev/tcp/{address}/{port}"
    return command("ip", "netns", "exec", namespace, "timeout", "2", "bash", "-c", probe).returncode == 0


def sql(lab: Lab, node: str, query: str) -> str:
    # Without -h, Debian's wrapper reads postgresql.conf, and fails if Patroni is just rewriting it.
    return inside(lab, node, f'timeout 5 sudo -u postgres psql -h /var/run/postgresql -XAtqc "{query}"').stdout.strip()


def patronictl(lab: Lab, node: str) -> str:
    return inside(lab, node, f"timeout 15 patronictl -c {CONFIG} list").stdout


def our_rules(lab: Lab) -> str:
    """Return the nftables rules of the network partitions, from both the bridge and the ip family."""
    name = lab.topology.group.replace("-", "_")
    tables = (("bridge", name), ("ip", f"{name}_cuts"))
    return "".join(command("nft", "list", "table", *table).stdout for table in tables)


_WRONG_INSIDE = f"""\
for unit in etcd {UNIT}; do
  systemctl is-enabled -q $unit 2>/dev/null || continue
  systemctl is-active -q $unit || echo "$unit is not active"
done
ps -eo stat=,comm= | grep '^T' | grep -E 'patroni|postgres|etcd|systemd'
[ -d /etc/patroni ] || exit 0
sql() {{ timeout 5 sudo -u postgres psql -XAtqc "$1" 2>&1; }}
if [ "$(sql 'select pg_is_in_recovery()')" = f ]; then exit 0; fi
[ "$(sql 'select pg_is_wal_replay_paused()')" = f ] || echo "its replay is paused, or nobody can tell"
[ "$(sql 'select status from pg_stat_wal_receiver')" = streaming ] || echo "it does not stream"
"""


def slowdowns(lab: Lab) -> list[str]:
    """List what distance, a slow disk and CPU starvation consist of on this machine."""
    group = lab.topology.group
    tables = command("nft", "list", "tables").stdout.splitlines()
    found = [line for line in tables if line == f"table netdev {group.replace('-', '_')}"]
    taps = command("ip", "tuntap").stdout.splitlines()
    found += [f"tap {line}" for line in taps if line.startswith(f"{lab.topology.prefix}-")]
    holders = command("find", "/proc", "-maxdepth", "3", "-lname", f"{lab.paths.journal}/*.helper*")
    found += [f"helper {line}" for line in holders.stdout.splitlines()]
    for status in command("sh", "-c", r"grep -ls '^TracerPid:\s*[1-9]' /proc/[0-9]*/status").stdout.split():
        if f"/{group}/" in command("cat", status.replace("status", "cgroup")).stdout:
            found.append(f"traced {status}")
    for pattern in (f"cpu/{group}/*/cpu.cfs_quota_us", f"{group}/*/cpu.max"):
        found += [f"quota {path}" for path in Path("/sys/fs/cgroup").glob(pattern) if path.read_text()[0].isdigit()]
    return found


def left_outside(lab: Lab) -> list[str]:
    """List an incident's leftovers outside the nodes, using only standard tools."""
    topology = lab.topology
    leftovers = [f"journal: {path.name}" for path in lab.paths.journal.glob("*.json")]
    states = {node: lxc_state(lab, node) for node in topology.names}
    leftovers += [f"{node}: {state}" for node, state in states.items() if state != "RUNNING"]
    leftovers += [*our_rules(lab).splitlines(), *slowdowns(lab)]
    interface_prefix = f" {topology.prefix}-"
    leftovers += [
        line
        for line in command("tc", "qdisc", "show").stdout.splitlines()
        if " tbf " in line and interface_prefix in line
    ]
    leftovers += [
        line
        for line in command("ip", "-o", "link").stdout.splitlines()
        if interface_prefix in line and ",UP" not in line
    ]
    leftovers += [line for line in command("ip", "netns").stdout.splitlines() if f"{topology.group}-client" in line]
    return leftovers


def left_behind(lab: Lab) -> list[str]:
    """List the leftovers outside the nodes and the cluster's problems. Empty for a healthy lab."""
    topology, findings = lab.topology, left_outside(lab)
    if findings:
        return findings
    for node in topology.names:
        findings += [f"{node}: {line}" for line in inside(lab, node, _WRONG_INSIDE).stdout.splitlines()]
    if not findings:
        listing = patronictl(lab, topology.postgres[0])
        if listing.count("Leader") != 1 or listing.count("streaming") != len(topology.postgres) - 1:
            findings.append(listing)
    return findings
