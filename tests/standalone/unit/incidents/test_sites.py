"""The incidents of a lab that has sites."""

from __future__ import annotations

import time
from itertools import permutations

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.incidents import site_network
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.incidents.healing.leftovers import survey
from labhelpers.incidents.healing.repair import heal
from labhelpers.lab.nodes.sites import Sites

SITES = Sites(
    {"A": ("e1", "pg-1", "pg-2"), "B": ("e2", "pg-3"), "C": ("e3",)}, (("A", "B", 8), ("A", "C", 20), ("B", "C", 30))
)


@pytest.fixture
def sited(driver, monkeypatch):
    monkeypatch.setattr("labhelpers.lab.nodes.topology.read_sites", lambda lab: SITES)
    site_network.ensure(driver)
    return driver


def test_relay_has_each_sites_nodes_and_client_with_half_of_each_round_trip(sited):
    relay = sited.helpers["sites"]
    hosts = [sorted(address.rpartition(".")[2] for address in site.values()) for site in relay["sites"]]
    assert hosts == [["101", "201", "202", "249"], ["102", "203", "248"], ["103", "247"]]
    assert relay["delay_seconds"] == [[0, 0.004, 0.01], [0.004, 0, 0.015], [0.01, 0.015, 0]]


def test_partition_of_sites_cuts_their_clients_and_spares_the_witness(engine, sited):
    assert engine.inject("partition", ["A", "B"]).where == "A | B"
    passes = sited.network.passes
    assert not passes("client-A", "pg-3") and not passes("pg-1", "client-B")
    assert passes("client-A", "pg-1") and passes("client-C", "pg-3") and passes("e3", "e1") and passes("client", "pg-3")


def test_leader_cut_from_etcd_keeps_the_client_beside_the_witness(engine, sited):
    engine.inject("primary-cut-from-etcd")
    assert sited.network.passes("client-C", "pg-1") and not sited.network.passes("e3", "pg-1")


def test_leader_cut_from_the_client_loses_those_of_every_site(engine, sited):
    engine.inject("primary-cut-from-client")
    assert not any(sited.network.passes(client, "pg-1") for client in ("client", "client-A", "client-C"))


def test_packet_loss_of_a_site_spares_its_inside(engine, sited):
    engine.inject("packet-loss", ["A"])
    passes = sited.network.passes
    assert not passes("client-A", "pg-3") and not passes("client-B", "pg-1")
    assert passes("client-A", "pg-1") and passes("pg-1", "pg-2") and passes("client-B", "e3")


@pytest.mark.parametrize("order", list(permutations(range(3))))
def test_power_cut_follows_faults_of_links_and_all_are_undone_in_any_order(engine, sited, order):
    entries = [engine.inject("partition", ["A", "B"]), engine.inject("distance"), engine.inject("site-power-cut")]
    assert [node for node, state in sited.containers.items() if state == "stopped"] == ["e1", "pg-1", "pg-2"]
    assert [site for site, clients in sited.client_network.sites.items() if clients.was_killed] == ["A"]
    assert list(sited.helpers) == [entries[1].id]
    for position in order:
        engine.undo(entries[position].id)
    assert survey(sited).leftovers == () and list(sited.helpers) == ["sites"]


def test_flapping_link_has_its_timetable_and_ends_by_itself(engine, sited, monkeypatch):
    entry = engine.inject("link-flaps", ["A", "B"], strength={"down_seconds": 2, "up_seconds": 5, "times": 3})
    first = sited.network.periods[0][0]
    assert [(begin - first, end - first) for begin, end in sited.network.periods] == [(0, 2), (7, 9), (14, 16)]
    assert first <= time.time() and not engine.close_if_gone(entry)
    monkeypatch.setattr(time, "monotonic", lambda: entry.acted_monotonic + 21.1)
    assert engine.close_if_gone(entry) and not sited.network.cuts


def test_same_fault_of_links_is_refused_and_another_is_not(engine, sited):
    engine.inject("partition", ["A", "B"])
    engine.inject("partition", ["A", "C"])
    with pytest.raises(IncidentNotPossibleError, match="Network partition"):
        engine.inject("partition", ["B", "A"])


def test_heal_restores_a_dead_relay_and_leaves_a_living_one(engine, sited):
    assert heal(engine).repaired == []
    sited.helpers.clear()
    assert heal(engine).ok and list(sited.helpers) == ["sites"]


@pytest.mark.parametrize(
    ("kind", "targets", "strength", "message"),
    [
        ("site-power-cut", ["pg-1"], {}, "no site 'pg-1'. The sites are: A, B, C"),
        ("site-power-cut", ["A", "B"], {}, "one site of A, B, C"),
        ("link-flaps", ["A"], {}, "at least two groups"),
        ("link-flaps", ["A", "B"], {"down_seconds": 1.5}, "whole number"),
    ],
)
def test_wrong_request_is_refused(engine, sited, kind, targets, strength, message):
    with pytest.raises(UsageError, match=message):
        engine.inject(kind, targets, strength=strength)


@pytest.mark.parametrize("targets", [[], ["A"]])
def test_power_cut_without_sites_says_how_to_define_them(engine, targets):
    with pytest.raises((UsageError, IncidentNotPossibleError), match=r"no sites.*sites A=pg-1"):
        engine.inject("site-power-cut", targets)
