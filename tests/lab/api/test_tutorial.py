"""The code of the tutorial "Write your own experiment", and of its page on programs, runs on a real cluster."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from labhelpers import Lab, experiment, incidents, sites
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.tutorial import GUIDES
from labhelpers.incidents import auto_undo
from tests.support.cluster_lab import trial_lab

DOCS = Path(__file__).parents[3] / "docs"
PYTHON_BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
FILE_NAME = re.compile(r"# (\w+\.py)\n")


@pytest.fixture
def lab() -> Iterator[Lab]:
    lab = trial_lab()
    rules = lab.patroni.config()["postgresql"]["pg_hba"]
    yield lab
    incidents.heal(lab)
    sites.clear(lab)
    lab.patroni.patch_config({"synchronous_mode": None, "postgresql": {"pg_hba": rules}})
    drop = "drop database if exists shop with (force); drop role if exists shop;"
    lab.nodes[lab.patroni.wait_for_leader()].run("psql", input=drop, user="postgres")
    auto_undo.stop(lab)
    lab.close()


def check_own_login(lab: Lab, login: dict[str, str]) -> None:
    """The shop commits as its own role, and its commits are counted in a database that is closed to ``app``."""
    leader = lab.patroni.wait_for_leader()
    create = ["psql", "-Xq", "-h", lab.topology.node(leader).address, "-c", "create table baskets (key uuid)"]
    wait_until(
        lambda: subprocess.run(create, env=os.environ | login, check=False).returncode == 0,
        goal="the login",
        timeout=30,
    )
    shop = experiment.Program([sys.executable, "shop.py"], stored="select key from baskets", env=login)
    with experiment.start(lab, "own-role", others=[shop]) as run:
        lab.nodes[leader].run("psql shop -c 'revoke connect on database shop from public'", user="postgres")
    assert experiment.results(run).lost_commits.tolist() == [0, 0]


def test_tutorial_gives_the_results_it_describes(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LAB", lab.name)
    monkeypatch.chdir(tmp_path)
    namespace: dict[str, Any] = {}
    for guide in GUIDES:
        for number, code in enumerate(PYTHON_BLOCK.findall((DOCS / guide).read_text(encoding="utf-8")), start=1):
            if file_name := FILE_NAME.match(code):
                (tmp_path / file_name[1]).write_text(code, encoding="utf-8")
            else:
                exec(compile(code, f"{guide}, block {number}", "exec"), namespace)

    frozen, shutdown = namespace["frozen"].outage(), namespace["shutdown"].outage()
    assert frozen.failed_over and shutdown.failed_over
    assert frozen.phases[0].name == "detect"
    assert namespace["frozen"].accounts[0].acknowledged > 0
    assert (tmp_path / "frozen.html").is_file() and (tmp_path / "results.html").is_file()
    shop = namespace["results"].query("client == 'shop'").set_index("recording")
    assert shop.waited_seconds["no-timeouts"] > shop.outage_seconds["timeouts"]
    assert not shop.resumed["no-timeouts"] or shop.resumed_after_undo["no-timeouts"]
    assert shop.resumed["timeouts"] and not shop.resumed_after_undo["timeouts"]
    assert shop.lost_commits["asynchronous"] > 0 and shop.lost_commits["synchronous"] == 0
    assert shop.recovered["timeouts"]
    near_cost, synchronous_cost = namespace["costs"].latency_ms
    assert namespace["costs"].round_trip_ms.tolist() == [8, 8] and synchronous_cost > max(near_cost, 8)
    switched = experiment.results(namespace["switched"]).set_index("client")
    assert switched.recovered[["shop", "proxied"]].all() and switched.outage_seconds["proxied"] > 0
    flaps, fire = (experiment.results(run).set_index("site") for run in namespace["runs"])
    assert flaps.latency_ms["A"] > 80 > fire.latency_ms["A"] and flaps.outages["A"] >= 2
    assert fire.new_leader["B"] == "pg-3" and fire.outage_seconds.isna().to_dict() == {"A": True, "B": False}
    assert experiment.results(namespace["earlier"]).equals(experiment.results(namespace["cured"]))
    check_own_login(lab, namespace["login"])
    subprocess.run([sys.executable, "-m", "pytest", "-q", "test_shop.py"], check=True)
    assert incidents.active(lab) == []
