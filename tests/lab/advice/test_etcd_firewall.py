"""Chapter 22: a machine that is no member writes to etcd without a password, although authentication is enabled."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable

import pytest

from labhelpers.lab.lab import Lab
from tests.lab.advice.quotes import Cell, Sentence, proves

USERS = Cell("22", "etcdctl user add root:root-pass")
FIREWALL = Sentence("22", "Admit only etcd's members to port 2380, and only them and their clients to 2379.")
ETCDCTL = "etcdctl --user root:root-pass --dial-timeout 20s"
KEY = b"intruder"


def put(lab: Lab, *, nested: bool = True) -> None:
    request: object = {"success": [{"request_put": {"key": base64.b64encode(KEY).decode()}}]}
    if nested:
        request = {"success": [{"request_txn": request}]}
    lab.nodes["backup"].try_run("curl -s -m 5 http://e1:2379/v3/kv/txn -d @-", input=json.dumps(request))


def propose(lab: Lab) -> None:
    """Forward a write from a PostgreSQL node as a peer would, in etcd's ``raft.proto`` and ``raft_internal.proto``."""
    [endpoint] = json.loads(lab.nodes["e1"].run(f"{ETCDCTL} endpoint status -w json").stdout)
    header = endpoint["Status"]["header"]
    as_root = field(1, 1) + field(2, b"root") + field(3, 10**6)
    request = field(4, field(1, KEY)) + field(100, as_root)
    proposal = field(1, 2) + field(2, header["member_id"]) + field(7, field(4, request))
    headers = f"-H 'X-Etcd-Cluster-ID: {header['cluster_id']:x}' -H 'X-Server-Version: 3.5.0'"
    curl = f"curl -s -m 5 {headers} --data-binary @- http://e1:2380/raft"
    lab.nodes["pg-2"].try_run(f"base64 -d | {curl}", input=base64.b64encode(proposal).decode())


def field(number: int, value: int | bytes) -> bytes:
    """Encode a field of a protocol buffer."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def was_written(lab: Lab) -> bool:
    """Delete the key. This write follows any earlier one in etcd's log."""
    return lab.nodes["e1"].run(f"{ETCDCTL} del {KEY.decode()}").stdout.strip() == "1"


@proves(USERS, FIREWALL)
@pytest.mark.parametrize("write", [put, propose], ids=["2379", "2380"])
def test_a_firewall_keeps_out_a_write_that_bypasses_authentication(lab: Lab, write: Callable[[Lab], None]) -> None:
    is_fixed = "dpkg --compare-versions $(dpkg-query -Wf '${Version}' etcd-server) ge 3.5.28"
    if write is put and lab.nodes["e1"].try_run(is_fixed).ok:
        pytest.skip("this etcd checks the permissions of a nested transaction")
    lab.nodes["e1"].run(f"set -e\n{USERS.script}etcdctl auth enable")
    put(lab, nested=False)
    assert not was_written(lab)
    write(lab)
    assert was_written(lab)  # the control

    def admit(port: int, nodes: tuple[str, ...]) -> str:
        addresses = ", ".join(lab.topology.node(node).address for node in nodes)
        return f"tcp dport {port} ip saddr != {{ 127.0.0.1, {addresses} }} drop;"

    rules = admit(2380, lab.topology.etcd) + admit(2379, (*lab.topology.etcd, *lab.topology.postgres))
    lab.nodes.run(["etcd"], f"nft 'table ip etcd {{ chain input {{ type filter hook input priority 0; {rules} }}; }}'")
    write(lab)
    assert not was_written(lab)
    lab.patroni.wait_for_healthy()
