"""Whether a lab is unchanged: which changes count, and which are ignored."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.snapshots.changes import digest_of, has_unreadable_data
from labhelpers.lifecycle.snapshots.disks.usage import scan
from labhelpers.lifecycle.snapshots.records import NOTHING_EXPECTED, Expected
from labhelpers.lifecycle.snapshots.steps import _stop_order
from tests.support.disk_lab import disk, in_use

ETCD_ONLY, CLUSTER = Expected(True, None), Expected(True, 2, "pg-1")


@pytest.mark.parametrize(
    ("data", "expected", "silent"),
    [
        ([], NOTHING_EXPECTED, False),
        (["etcd"], NOTHING_EXPECTED, True),
        (["etcd"], ETCD_ONLY, False),
        (["etcd", "postgresql"], ETCD_ONLY, True),
        (["etcd", "postgresql"], CLUSTER, False),
    ],
)
def test_data_of_an_unreachable_service_counts_as_changed(data: list[str], expected: Expected, silent: bool) -> None:
    files: dict[str, dict[str, Any]] = {"e1": {"data": []}, "pg-1": {"data": data}}
    assert has_unreadable_data(files, expected) is silent


def test_scan_finds_data_directories_in_lower_layers(tmp_path: Path) -> None:
    node = tmp_path / "nodes" / "pg-1"
    in_use(tmp_path, "/image/root")
    disk(tmp_path, "pg-1").mkdir(parents=True)
    document = {"lab_dir": str(tmp_path), "nodes": ["pg-1"]}
    assert scan(document)["pg-1"]["data"] == []
    main = node / "root/var/lib/postgresql/17/main"
    main.mkdir(parents=True)
    (main / "PG_VERSION").write_text("17")
    (node / "root/var/lib/etcd/default/member").mkdir(parents=True)
    assert scan(document)["pg-1"]["data"] == ["postgresql", "etcd"]


KEYS = {"/postgresql-common/17-main/config": "{}", "mine": "1"}


def test_etcd_digest_is_the_same_whichever_members_respond() -> None:
    heartbeat = {**KEYS, "/postgresql-common/17-main/leader": "pg-1", "/postgresql-common/17-main/members/pg-1": "{}"}
    assert digest_of({"e1": KEYS, "e2": heartbeat, "e3": KEYS}) == digest_of({"e3": KEYS})


@pytest.mark.parametrize("node", ["e1", "e2", "e3"])
def test_etcd_digest_covers_keys_of_each_standalone_member(node: str) -> None:
    alone: dict[str, dict[str, str]] = {"e1": {}, "e2": {}, "e3": {}}
    assert digest_of({**alone, node: {"mine": "1"}}) != digest_of(alone)
    assert digest_of({**alone, node: {"mine": "1"}}) != digest_of({**alone, "e9": {"mine": "1"}})


def test_backup_server_stops_after_the_leader_has_archived_its_last_wal() -> None:
    lab: Any = SimpleNamespace(
        topology=load_topology("test-unit"), patroni=SimpleNamespace(known_leader=lambda: "pg-2")
    )
    assert _stop_order(lab) == [["pg-1", "pg-3"], ["pg-2"], ["e1", "e2", "e3", "backup"]]


def test_what_systemd_creates_at_the_first_boot_is_no_change(tmp_path: Path) -> None:
    in_use(tmp_path, "/image/root")
    (etc := disk(tmp_path, "pg-1") / "etc").mkdir(parents=True)
    (etc / "mtab").symlink_to("../proc/self/mounts")
    (etc / "vconsole.conf").symlink_to("default/keyboard")
    (etc / "motd").write_text("mine")
    assert scan({"lab_dir": str(tmp_path), "nodes": ["pg-1"]})["pg-1"]["names"] == ["etc/motd"]
