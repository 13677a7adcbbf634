"""The sources of predictions agree: the precomputed table and a separate process."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labhelpers.common.state_files import decode
from labhelpers.incidents import precompute
from labhelpers.incidents.engine import Engine
from labhelpers.incidents.prediction import (
    Prediction,
    Settings,
    SimQuery,
    healthy,
    predict,
)
from labhelpers.incidents.prediction.predictor import TABLE, simulated
from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.incidents.prediction.worker import answer
from labhelpers.simulation import Fault
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_versions import DEFAULT_RELEASE, MAIN_RELEASES, patroni_version
from labhelpers.simulation.report.formatting import span_text
from labhelpers.simulation.report.pool import Simulator
from labhelpers.simulation.report.scenarios import scenario_named
from labhelpers.simulation.spec.cluster import describe
from labhelpers.simulation.spec.options import ClusterOptions

MEMBERS, ETCD_MEMBERS = ("pg-1", "pg-2", "pg-3"), ("e1", "e2", "e3")
FROZEN = Fault("freeze", ("pg-1",))
REGENERATE_HINT = "make the table again: python -m labhelpers.incidents.precompute"


@pytest.mark.parametrize("every", [40, pytest.param(1, marks=pytest.mark.long)])
def test_precomputed_predictions_match_the_simulation(every: int) -> None:
    table, queries = json.loads(TABLE.read_text(encoding="utf-8")).get(patroni_version()), precompute.questions()
    if table is None:
        pytest.skip("the table has only the releases that a new lab can run")
    assert table.keys() == queries.keys(), REGENERATE_HINT
    for key in list(queries)[::every]:
        assert decode(json.dumps(table[key]), Prediction) == answer(queries[key].text, RUNS), REGENERATE_HINT


def test_table_has_every_query_for_the_patroni_of_each_new_lab() -> None:
    table, queries = json.loads(TABLE.read_text(encoding="utf-8")), precompute.questions()
    for version in (DEFAULT_RELEASE, MAIN_RELEASES[-1]):
        assert table[version].keys() == queries.keys(), f"with Patroni {version}, {REGENERATE_HINT}"


def test_prediction_is_reused_whichever_member_leads() -> None:
    first = healthy(MEMBERS, ETCD_MEMBERS).ask(FROZEN)
    last = healthy(MEMBERS[::-1], ETCD_MEMBERS).ask(Fault("freeze", ("pg-3",)))
    assert first and last and first.text == last.text
    assert (set(predict(first).leaders), set(predict(last).leaders)) == ({"pg-2", "pg-3"}, {"pg-1", "pg-2"})


def test_prediction_request_contains_no_password() -> None:
    config = {"postgresql": {"parameters": {"archive_command": "sesame"}, "pg_hba": ["ldapbindpasswd=sesame"]}}
    question = healthy(MEMBERS, ETCD_MEMBERS, Settings.from_config(config)).ask(FROZEN)
    assert question and "sesame" not in question.text


def test_failed_prediction_is_reported_and_the_next_one_works() -> None:
    sound = healthy(MEMBERS, ETCD_MEMBERS).ask(FROZEN)
    assert sound is not None
    failed, after = (decode(simulated(query, 1), Prediction) for query in (SimQuery("[", ()), sound))
    assert failed.mechanism == "unknown" and "JSONDecodeError" in failed.sentence()
    assert after.mechanism == "failover"


@pytest.mark.parametrize("name", ["primary-frozen", "postgres-hung", "dcs-lost"])
def test_break_and_simulate_predict_the_same_outcome(name: str, engine: Engine, tmp_path: Path) -> None:
    prediction = engine.inject(name).prediction
    file = tmp_path / "settings.yml"
    file.write_text(json.dumps({"ttl": 30, **DEBIANS.written}), encoding="utf-8")
    description = describe([str(file)], ClusterOptions(etcd_has_two_names=True))
    with Simulator(range(RUNS)) as simulator:
        [effect] = next(simulator.results(description, [scenario_named(description, name)])).effects
    span = effect.outage or effect.stops_after
    assert span and (span_text(span), set(effect.writers)) == (prediction.interval, set(prediction.leaders))
