"""Every incident is tried on real nodes."""

from __future__ import annotations

from labhelpers.incidents.catalogue import CATALOGUE
from tests.live import test_incidents


def test_every_incident_is_tried_on_real_nodes() -> None:
    marks = [mark for test in vars(test_incidents).values() for mark in getattr(test, "pytestmark", [])]
    tested_kinds = {kind for mark in marks if mark.args[:1] == ("kind",) for kind in mark.args[1]}
    assert tested_kinds == set(CATALOGUE)
