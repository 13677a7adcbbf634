"""The chart's lease and addresses, compared with what the nodes' own tools report."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import pairwise

import pytest

from labhelpers import experiment, incidents
from labhelpers.common.processes import Owner
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.charts.axes import final_axis
from labhelpers.recording.charts.bands import LEASE
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.headline import live_headline
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.monitor import Monitor
from labhelpers.recording.records import TABLE, Mark, MemberSample, Record
from labhelpers.recording.session import Session
from tests.support.cluster_lab import cluster_lab, ensure_app

COUNTDOWN = """for _ in $(seq 100); do
  before=$EPOCHREALTIME answer=$(etcdctl lease timetolive {lease})
  echo "$before $EPOCHREALTIME $answer"
  case $answer in *expired*) break; esac
  sleep 0.7
done"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with closing(cluster_lab()) as lab:
        ensure_app(lab)
        lab.patroni.wait_for_healthy(timeout=120)
        yield lab
        incidents.heal(lab)
        incidents.auto_undo.stop(lab)


def await_headline(session: Session, pattern: str) -> None:
    def matches() -> bool:
        return bool(re.search(pattern, str(live_headline(chart_data_of(session.recording.records)))))

    wait_until(matches, goal=f"the headline {pattern!r}", timeout=30, every=0.5)


def test_no_lease_is_drawn_while_etcd_has_no_quorum(lab: Lab) -> None:
    with Session(lab, "no-quorum", []).start() as session:
        await_headline(session, "The lease has")
        with incidents.incident(lab, "dcs-majority-lost"):
            await_headline(session, r"^etcd has no quorum\.(?!.*lease)")
            begin = time.monotonic()
            wait_until(lambda: session.recording.end > begin + 2, goal="two seconds of samples", timeout=30)
        await_headline(session, "The lease has")
    assert chart_data_of(session.recording.records).lease.points(begin + 1, begin + 2) == {}
    lab.patroni.wait_for_healthy(timeout=120)


@pytest.mark.parametrize(
    ("earlier", "last"),
    [
        (["replica-lag", "replica-frozen"], "primary-frozen"),
        (["etcd-node-lost"], "primary-shutdown"),
        (["distance"], "replica-frozen"),
        (["replica-frozen"], "dcs-majority-lost"),
    ],
)
def test_headline_agrees_with_a_real_write_after_several_incidents(lab: Lab, earlier: list[str], last: str) -> None:
    def is_settled() -> bool:
        outage = measure_outage(session.recording)
        if outage is None or outage.fault is None or outage.fault.what != last:
            return False
        return (outage.failed_over and outage.is_over) or outage.observed_until - outage.fault_at > 45

    def writes(node: str) -> bool:
        insert = f"insert into {TABLE} values ('by-hand', {time.monotonic_ns()})"
        psql = ["psql", "-Xq", f"{lab.postgres.conninfo([node])} connect_timeout=5", "-c", insert]
        return subprocess.run(["timeout", "10", *psql], check=False).returncode == 0

    assert incidents.heal(lab).ok
    leader = lab.patroni.wait_for_leader()
    with experiment.start(lab, "several") as session, ExitStack() as undo:
        for kind in (*earlier, last):
            undo.enter_context(incidents.incident(lab, kind))
        wait_until(is_settled, goal="the last incident's effect", timeout=120, every=1)
        writers = [
            node for node in lab.topology.postgres if lab.containers.states()[node] == "running" and writes(node)
        ]
        live = str(live_headline(chart_data_of(session.recording.records)))
        session.stop()
    final = incident_figure(session.recording, session.outage(), session.accounts).layout.meta
    for headline, refusal in ((live, "No commit for"), (final, "Writes had not resumed")):
        assert (refusal in headline) == (not writers), headline
        assert re.findall(r"(pg-\d) took over", headline) == [node for node in writers if node != leader], headline
        assert writers or not re.search("still the leader|writes resume", headline), headline
    assert incidents.heal(lab).ok


def test_address_lane_shows_a_duplicate_on_a_frozen_node(lab: Lab) -> None:
    address = f"{lab.topology.network}.210"
    client = experiment.ClientSpec(name="callback", proxy=(address, lab.topology.port))

    def await_holders(holders: str) -> None:
        def latest() -> list[str]:
            lanes = chart_data_of(session.recording.records).addresses.values()
            return [lane.last.note for lane in lanes if lane.last]

        wait_until(lambda: latest() == [holders], goal=f"the address on {holders!r}", timeout=30, every=0.5)

    try:
        with Session(lab, "address", [client]).start() as session:
            await_holders("")
            lab.nodes["backup"].run(f"ip address add {address}/24 dev eth0")
            await_holders("backup")
            lab.containers.freeze("backup")
            lab.nodes["e1"].run(f"ip address add {address}/24 dev eth0")
            await_holders("e1 + backup")
    finally:
        lab.containers.unfreeze("backup")
        lab.nodes.run(["e1", "backup"], f"ip address flush dev eth0 to {address}/32")


def test_lease_in_the_chart_agrees_with_etcdctl_within_a_second(lab: Lab) -> None:
    key = lab.etcd.leader_key()
    assert key is not None
    with experiment.start(lab, "lease", pinned_to=key.holder) as session:
        with incidents.incident(lab, "primary-frozen"):
            output = lab.nodes["e1"].run(COUNTDOWN.format(lease=key.lease_id), timeout=120).stdout
            experiment.wait_for_writes(session)
        lab.patroni.wait_for_leader(timeout=30)
        await_headline(session, r"took over.*The lease has 2[0-4] s left")
    axis = final_axis(chart_data_of(session.recording.records))
    [line] = [
        line for line in incident_figure(session.recording).data if (line.yaxis, line.name) == (LEASE, key.holder)
    ]

    def drawn_at(wall: str) -> float | None:
        x = axis.position(session.header.at_of(float(wall)))
        for (x0, y0), (x1, y1) in pairwise(zip(line.x, line.y, strict=True)):
            if x0 <= x < x1 and None not in (y0, y1) and y1 <= y0:
                return float(y0 + (y1 - y0) * (x - x0) / (x1 - x0))
        return None

    compared = []
    for before, after, remaining in re.findall(r"^(\S+) (\S+) .*remaining\((\d+)s\)", output, re.MULTILINE):
        highest, lowest = drawn_at(before), drawn_at(after)  # etcd answered at some time in between
        if highest is not None and lowest is not None:
            assert lowest - 1 <= int(remaining) <= highest + 1
            compared.append(int(remaining))
    assert len(compared) >= 10 and max(compared) >= 15 and min(compared) <= 3, output
    assert line.y[-1] <= 1


def test_monitor_shows_no_time_for_a_freeze_that_predates_it(lab: Lab) -> None:
    assert incidents.heal(lab).ok
    node = lab.patroni.wait_for_healthy().replicas[0].node
    records: list[Record] = []
    owner = Owner.of()
    assert owner is not None
    lab.containers.freeze(node)
    incidents.engine(lab).adopt(node, owner)
    monitor = Monitor(lab)

    def has_sampled() -> bool:
        records.extend(monitor.records())
        return sum(isinstance(record, MemberSample) for record in records) > 12

    try:
        wait_until(has_sampled, goal="some samples", timeout=30)
        assert [record for record in records if isinstance(record, Mark)] == []
    finally:
        monitor.stop()
        assert incidents.heal(lab).ok
