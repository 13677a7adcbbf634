"""Detecting a replica's divergence in the leader's WAL, with real pg_waldump output."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from labhelpers.common.output_buffer import CommandResult
from labhelpers.lab.diagnosis.divergence import is_in_doubt, with_foreign_wal
from labhelpers.lab.diagnosis.node_reports import NodeReport
from labhelpers.lab.nodes.topology import load_topology

TOPOLOGY = load_topology("test-unit")
SEGMENT = 16 * 1024 * 1024
SHUTDOWN = (
    "rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/0543DB20, prev 0/0543DAE8, desc: "
    "CHECKPOINT_SHUTDOWN redo 0/543DB20; tli 3; prev tli 3; fpw true; wal_level replica; xid 0:741; oid 16388;\n"
)
NEXT_OID = (
    "rmgr: XLOG        len (rec/tot):     30/    30, tx:          0, lsn: 0/0543DB20, prev 0/0543DAE8, desc: "
    "NEXTOID 24580\n"
)
INSERT = (
    "rmgr: Btree       len (rec/tot):     72/    72, tx:        741, lsn: {lsn}, prev 0/0545E5B8, desc: "
    "INSERT_LEAF off: 111, blkref #0: rel 1663/5/2674 blk 7\n"
)
OVERWRITTEN = (
    "rmgr: XLOG        len (rec/tot):     42/    42, tx:          0, lsn: 0/06000028, prev 0/05FFFFC8, desc: "
    "OVERWRITE_CONTRECORD lsn 0/545ED18; time 2026-12-23 20:20:38.114812 UTC\n"
)


class Leader:
    """A leader that answers two queries: its WAL record at a replica's last checkpoint, and at the end of replay."""

    def __init__(self, *records: str) -> None:
        self.records, self.scripts = records, list[str]()

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        self.scripts.append(command)
        output = "".join(f"=====wal\n{record}" for record in self.records)
        return [CommandResult(name, command, 0, output, "", 0.1) for name in names]


def has_foreign_wal(leader: Leader, replayed: int = 0x545ED18) -> bool:
    control = {
        "Latest checkpoint location": "0/543DB20",
        "Latest checkpoint's REDO location": "0/543DB20",
        "Bytes per WAL segment": str(SEGMENT),
    }
    report = NodeReport("pg-3", control=control, replayed=(3, replayed))
    return with_foreign_wal(leader, "pg-1", 3, {"pg-3": report}, TOPOLOGY) == {"pg-3"}


def test_checkpoint_unknown_to_the_leader_proves_divergence() -> None:
    assert has_foreign_wal(Leader(NEXT_OID, INSERT.format(lsn="0/0545ED18")))


@pytest.mark.parametrize(("switch", "is_proof"), [("0/0543DB58", True), ("0/0545ED18", False), ("0/05500000", False)])
def test_replay_beyond_the_leaders_wal_switch_proves_divergence(switch: str, is_proof: bool) -> None:
    record = f"switch rmgr: XLOG  len (rec/tot): 24/24, tx: 0, lsn: {switch}, prev 0/0543DB20, desc: SWITCH \n"
    assert has_foreign_wal(Leader(SHUTDOWN, record)) == is_proof


def test_replay_ending_inside_a_leader_record_proves_divergence() -> None:
    assert has_foreign_wal(Leader(SHUTDOWN, INSERT.format(lsn="0/0545F660")))


@pytest.mark.parametrize(
    "records",
    [
        (SHUTDOWN, INSERT.format(lsn="0/0545ED18")),
        (SHUTDOWN, ""),
        ("", ""),
        (),
        (SHUTDOWN, OVERWRITTEN),
    ],
    ids=["lags", "has all", "WAL removed", "no answer", "a broken record was replaced"],
)
def test_lagging_replica_has_no_diverging_wal(records: tuple[str, ...]) -> None:
    assert not has_foreign_wal(Leader(*records))


@pytest.mark.parametrize(("next_record", "is_astray"), [("0/05460018", False), ("0/05460400", True)])
def test_wal_page_header_is_not_mistaken_for_a_record(next_record: str, is_astray: bool) -> None:
    assert has_foreign_wal(Leader(SHUTDOWN, INSERT.format(lsn=next_record)), replayed=0x5460000) is is_astray


def test_wal_search_excludes_timelines_after_the_leaders() -> None:
    leader = Leader()
    has_foreign_wal(leader)
    assert "????????0000000000000005" in leader.scripts[0] and '$0 < "00000004"' in leader.scripts[0]


def status(timeline: int, **xlog: int) -> dict[str, Any]:
    return {"timeline": timeline, "xlog": xlog}


@pytest.mark.parametrize(
    ("replica", "before", "after", "doubt"),
    [
        (status(3, replayed_location=200), status(3, location=200), status(3, location=200), False),
        (status(3, replayed_location=250), status(3, location=200), status(3, location=300), False),
        (status(3, replayed_location=301), status(3, location=200), status(3, location=300), True),
        (status(3, replayed_location=199), status(3, location=200), status(3, location=300), True),
        (status(2, replayed_location=301), status(3, location=200), status(3, location=300), True),
        (status(3, replayed_location=301), {}, {}, False),
        ({}, status(3, location=200), status(3, location=300), False),
        (status(3, replayed_location=301), status(3, location=200), status(3, replayed_location=300), False),
    ],
    ids=[
        "equal",
        "follows",
        "ahead",
        "behind",
        "ahead, whatever timeline is cached",
        "silent leader",
        "silent replica",
        "stepped down",
    ],
)
def test_matching_positions_do_not_suggest_divergence(
    replica: dict[str, Any], before: dict[str, Any], after: dict[str, Any], doubt: bool
) -> None:
    assert is_in_doubt(replica, before, after) is doubt
