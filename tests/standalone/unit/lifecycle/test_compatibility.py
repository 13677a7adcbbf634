"""Each snapshot keeps its own image when an update gives the lab a new image and its nodes stay on the old one."""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers.common.state_files import write_text
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.snapshots import compatibility
from labhelpers.lifecycle.snapshots.compatibility import fresh, image_for, new_snapshot, why_unusable
from labhelpers.lifecycle.snapshots.records import NOTHING_EXPECTED

OLD, NEW = "0123456789ab", "ba9876543210"


@pytest.fixture
def lab(state: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    """A lab that was built on the old image, and brought up again after an update."""
    monkeypatch.setattr(compatibility, "STATE", state)
    monkeypatch.setattr(compatibility, "packages_of", lambda image: f"packages of {image}")
    lab = Lab(load_topology("test-image"))
    for image in (OLD, NEW):
        (state / "images" / image / "root").mkdir(parents=True)
    write_text(lab.paths.root / "current" / "layers", f"/snapshots/layers/11111111\n/images/{OLD}/root\n")
    about = {"network": lab.topology.network, "bridge": lab.topology.bridge, "image": NEW, "id_base": os.getuid()}
    write_text(lab.paths.description, json.dumps(about))
    return lab


def test_snapshot_keeps_the_image_of_its_nodes(lab: Lab) -> None:
    snapshot = new_snapshot(lab, "mine", "named", NOTHING_EXPECTED)
    assert snapshot.image == OLD
    assert snapshot.layers[1:] == ("11111111",)
    assert why_unusable(lab, snapshot) is None
    assert image_for(lab, snapshot) == OLD


def test_snapshot_of_a_former_next_names_the_option_that_builds_its_versions(lab: Lab) -> None:
    snapshot = replace(new_snapshot(lab, "mine", "named", NOTHING_EXPECTED), edition="next")
    assert str(why_unusable(lab, snapshot)).endswith("--postgres next-4.1")


def test_new_nodes_get_the_new_image(lab: Lab) -> None:
    assert image_for(lab, fresh(lab)) == NEW


def test_without_its_image_a_snapshot_needs_one_with_the_same_packages(
    lab: Lab, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    snapshot = new_snapshot(lab, "mine", "named", NOTHING_EXPECTED)
    shutil.rmtree(state / "images" / OLD)
    assert "other package versions" in str(why_unusable(lab, snapshot))
    monkeypatch.setattr(compatibility, "packages_of", lambda image: snapshot.packages)
    assert image_for(lab, snapshot) == NEW
