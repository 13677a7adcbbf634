"""The minimal ``patroni.yml`` of chapter 04 passes Patroni's validator, and three members bootstrap from it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import closing

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import cluster_lab
from tests.support.course_files import read_course
from tests.support.instance import EDITION

PATH = "/tmp/minimal.yml"
UNIT = "minimal-patroni"


def minimal_file(language: Language) -> str:
    [chapter] = [chapter for chapter in read_course(edition=EDITION) if chapter.number == "04"]
    text = "\n".join(cell.text for cell in chapter.cells_in(language))
    [block] = re.findall(r"^```yaml\n(scope: .*?)^```", text, re.M | re.S)
    return str(block)


@pytest.fixture
def lab() -> Iterator[Lab]:
    with closing(cluster_lab()) as lab:
        yield lab
        stop = f"if systemctl is-active -q {UNIT}; then systemctl stop {UNIT}; fi"
        lab.nodes.run(lab.topology.postgres, f"{stop}; rm -rf {PATH} ~postgres/shop ~postgres/pgpass")
        lab.nodes["e1"].run("etcdctl del --prefix /service/shop/")


@pytest.mark.parametrize("language", LANGUAGES)
def test_validator_accepts_the_file(lab: Lab, language: Language) -> None:
    lab.nodes["pg-1"].write(PATH, minimal_file(language))
    result = lab.nodes["pg-1"].try_run(f"sudo -iu postgres patroni --validate-config --ignore-listen-port {PATH}")
    assert (result.ok, result.stdout, result.stderr) == (True, "", "")


def test_members_that_start_together_form_one_cluster(lab: Lab) -> None:
    # The lab's own cluster has the usual ports.
    text = minimal_file("en").replace(":8008", ":8018").replace(":5432", ":5442")
    for node in lab.topology.postgres:
        lab.nodes[node].write(PATH, text.replace("pg-1", node))
    lab.nodes.run(lab.topology.postgres, f"systemd-run -qG -u {UNIT} --uid postgres -p KillMode=mixed patroni {PATH}")

    def is_healthy() -> bool:
        members = json.loads(lab.nodes["pg-1"].run(f"patronictl -c {PATH} list -f json").stdout)
        return sorted(member["State"] for member in members) == ["running", "streaming", "streaming"]

    wait_until(is_healthy, goal="a leader and two streaming replicas", timeout=120, every=2)
