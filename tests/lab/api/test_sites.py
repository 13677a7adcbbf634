"""Sites on real nodes, judged by ping."""

from __future__ import annotations

import re
import statistics
import subprocess
import sys
from itertools import pairwise

import pytest

from labhelpers import incidents, sites
from labhelpers.common.paths import STATE
from labhelpers.common.waiting import wait_until
from labhelpers.lab.nodes.topology import read_lab_config
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.status import lab_status
from labhelpers.lifecycle.stop import stop
from labhelpers.lifecycle.up import ensure_up
from tests.support import cluster_lab, this_machine
from tests.support.cluster_lab import command, slowdowns

NODES = {"A": "pg-1,pg-2,e1", "B": "pg-3,e2", "C": "e3"}
ROUND_TRIPS = {("A", "B"): 8, ("A", "C"): 20, ("B", "C"): 30}


@pytest.fixture
def lab():
    with cluster_lab.cluster_lab() as lab:
        sites.define(lab, NODES, ROUND_TRIPS)
        yield lab
        if lab.paths.exists:
            report = incidents.heal(lab)
            incidents.auto_undo.stop(lab)
            sites.clear(lab)
            assert report.ok, report
            assert cluster_lab.left_behind(lab) == [] and namespaces(lab) == []


def namespaces(lab):
    return re.findall(rf"^{lab.topology.group}\.(\S+)", command("ip", "netns").stdout, re.MULTILINE)


def start_ping(lab, site, node, *options):
    """Run the ping of the nodes' image, which this machine need not have, as a site's client or on the host."""
    root = STATE / "images" / read_lab_config(lab.name).image / "root"
    enter = ("ip", "netns", "exec", f"{lab.topology.group}.{site}") if site else ()
    ping = ("chrt", "--fifo", "1", "chroot", root, "ping", "-nD", *options, lab.topology.node(node).address)
    return subprocess.Popen([*enter, *ping], stdout=subprocess.PIPE, text=True)


def round_trip(lab, site, node):
    output = start_ping(lab, site, node, "-c", "30", "-i", "0.02").communicate()[0]
    return statistics.median(map(float, re.findall(r"time=([\d.]+)", output)))


def answer_times(output):
    return [float(at) for at in re.findall(r"^\[([\d.]+)\] \d+ bytes from", output, re.MULTILINE)]


def test_each_sites_client_has_each_links_round_trip(lab):
    for site in NODES:
        for other, nodes in NODES.items():
            expected = ROUND_TRIPS.get(tuple(sorted((site, other))), 0)
            measured = round_trip(lab, site, nodes.split(",")[0])
            print(f"{site} to {other}: {measured} ms")
            assert measured == pytest.approx(expected, abs=1 + expected / 10)
        assert round_trip(lab, site, "backup") < 1


def test_distance_replaces_the_round_trips_while_it_lasts(lab):
    with incidents.incident(lab, "distance", round_trip_ms=40):
        assert round_trip(lab, "A", "pg-3") == pytest.approx(40, abs=5)
    assert round_trip(lab, "A", "pg-3") == pytest.approx(8, abs=1.8)


@pytest.mark.parametrize("kind", ["site-power-cut"])
def test_site_falls_silent_at_once_after_a_partition_and_sends_no_reset(lab, kind):
    listen = f"exec 3<>/dev/tcp/{lab.topology.node('e1').address}/22; exec cat <&3"
    session = subprocess.Popen(["bash", "-c", listen], stdout=subprocess.PIPE)
    client = start_ping(lab, "A", "backup")
    pings = [start_ping(lab, None, node, "-i", "0.01") for node in ("pg-1", "pg-2", "e1")]
    try:
        assert session.stdout.readline().startswith(b"SSH") and client.stdout.readline()
        with incidents.incident(lab, "partition", "A", "B"), incidents.incident(lab, kind, "A"):
            for ping in pings:
                ping.terminate()
            last_answers = [answer_times(ping.communicate()[0])[-1] for ping in pings]
            assert client.wait(timeout=1) == -9 and session.poll() is None
    finally:
        for process in (session, client, *pings):
            with process:
                process.kill()
    print(f"the nodes fell silent within {max(last_answers) - min(last_answers):.3f} s")
    assert max(last_answers) - min(last_answers) < 0.2
    assert round_trip(lab, "A", "pg-3") == pytest.approx(8, abs=1.8)


@pytest.mark.parametrize("kind", ["link-flaps"])
def test_link_flaps_on_time_on_a_busy_machine(lab, kind):
    busy = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(4)]
    ping = start_ping(lab, "A", "pg-3", "-i", "0.05")
    try:
        incidents.inject(lab, kind, "A", "B", down_seconds=2, up_seconds=3, times=3)
        wait_until(lambda: not incidents.active(lab), goal="the end of the flapping", timeout=60)
    finally:
        for process in (*busy, ping):
            process.terminate()
    cuts = [(begin, end) for begin, end in pairwise(answer_times(ping.communicate()[0])) if end - begin > 0.5]
    times = [at - cuts[0][0] for cut in cuts for at in cut]
    print(f"the link was down at {times}")
    assert times == pytest.approx([0, 2, 5, 7, 10, 12], abs=0.2)


@pytest.mark.parametrize("victims", [[0], [1], [1, 0]], ids=["relay", "cleaner", "both"])
def test_heal_restores_a_killed_relay(lab, victims):
    [relay] = command("pgrep", "-f", f"{lab.paths.journal}/sites.helper").stdout.split()
    pids = [relay, *command("pgrep", "-P", relay).stdout.split()]
    command("kill", "-9", *(pids[victim] for victim in victims)).check_returncode()
    if len(victims) == 1:
        wait_until(lambda: not slowdowns(lab), goal="the end of the relay", timeout=10)
        assert round_trip(lab, "A", "pg-3") < 1
    assert "sites-down" in [problem.kind for problem in lab_status(lab.topology).problems]
    assert incidents.heal(lab).ok and round_trip(lab, "A", "pg-3") == pytest.approx(8, abs=1.8)


def test_sites_outlast_stop_and_belong_to_their_snapshot(lab):
    stop(lab)
    assert slowdowns(lab) == [] and namespaces(lab) == []
    ensure_up(lab.name)
    assert round_trip(lab, "B", "e3") == pytest.approx(30, abs=4)
    lab.patroni.wait_for_healthy(timeout=120)
    operations.take(lab, "sited", replace=True)
    sites.clear(lab)
    without = operations.goto(lab, "sited").automatic
    assert round_trip(lab, "B", "e3") == pytest.approx(30, abs=4)
    operations.goto(lab, without.name)
    assert not lab.topology.sites and slowdowns(lab) == [] and namespaces(lab) == []
    operations.delete(lab.name, "sited")


def test_down_leaves_nothing(lab):
    incidents.inject(lab, "site-power-cut", "C")
    destroy(lab.name)
    assert this_machine.residues(lab.name) == [] and namespaces(lab) == []
