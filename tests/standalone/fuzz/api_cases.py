"""The public functions of ``labhelpers``, called from Python on a lab that does not run."""

from __future__ import annotations

import contextlib
import io
from collections.abc import Callable
from pathlib import Path
from typing import Any

from hypothesis import strategies as st

from labhelpers import incidents, open_lab, recording, sites
from labhelpers.common import waiting
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.paths import validate_lab_name
from labhelpers.course import checks
from labhelpers.course.authoring import catalogue
from labhelpers.course.execution import start_states
from labhelpers.course.quiz import parse_question
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.jupyter.magics.arguments import interpolate, nodes_of, split, split_command
from labhelpers.jupyter.magics.file import fields_of, render
from labhelpers.jupyter.magics.watch_conditions import parse_conditions
from labhelpers.jupyter.widgets import quorum
from labhelpers.jupyter.widgets.panel import panel
from labhelpers.lab import lock
from labhelpers.lab.clients.pgbackrest import parse_info
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology, scratch_lab_name
from labhelpers.lifecycle import down, up
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.status import lab_status
from labhelpers.recording import experiment
from labhelpers.recording.storage import Recording
from tests.support.fuzz_values import LAB, broken_lab_names, is_snapshot_name, numbers, raw_words
from tests.support.fuzz_verdict import BrokenError, check_sentence

Call = Callable[..., Any]
PAST = (0.0, -1.0, -1e9, float("-inf"), float("nan"), float("inf"))
"""Time limits that expire at once, and two that are not limits at all (NaN and infinity)."""
NODES = ("e1", "e2", "e3", "pg-1", "pg-2", "pg-3", "backup")
node = st.one_of(raw_words, st.sampled_from(NODES))
no_node = raw_words.filter(lambda word: word not in (*NODES, "all", "etcd", "postgres"))
some_nodes = st.lists(node, max_size=3)
absent_snapshot = raw_words.filter(lambda word: word != "fresh" and start_states.chapter_number(word) is None)
no_size = st.integers().filter(lambda number: number not in quorum.SIZES)
less_than_none = st.integers(max_value=-1)
no_seconds = st.one_of(raw_words, numbers, st.integers(max_value=19))
kind = st.one_of(raw_words, st.sampled_from(sorted(CATALOGUE)))


def calls(lab: Lab) -> dict[str, tuple[Call, tuple[st.SearchStrategy[Any], ...]]]:
    """Return each function and its arguments, by name."""
    return {
        **_names(lab),
        **_nodes(lab),
        **_services(lab),
        **_incidents(lab),
        **_course(lab),
        **_reading(lab),
    }


def _names(lab: Lab) -> dict[str, Any]:
    return {
        "open_lab": (open_lab, (raw_words.filter(lambda word: word not in ("", LAB)),)),
        "load_topology": (load_topology, (raw_words,)),
        "validate_lab_name": (validate_lab_name, (broken_lab_names,)),
        "scratch_lab_name": (scratch_lab_name, (raw_words,)),
        "lock.locked": (lambda name: lock.locked(name).__enter__(), (broken_lab_names,)),
        "lock.is_held": (lock.is_held, (broken_lab_names,)),
        "up.ensure_up": (up.ensure_up, (broken_lab_names,)),
        "down.destroy": (
            lambda name, purge: down.destroy(name, purge=purge),
            (broken_lab_names, st.booleans()),
        ),
        "waiting.at_most": (waiting.at_most, (numbers,)),
        "waiting.bounded": (waiting.bounded, (numbers,)),
        "waiting.extended": (waiting.extended, (numbers,)),
        "waiting.wait_until": (
            lambda what, bound: waiting.wait_until(lambda: None, goal=what, timeout=bound),
            (raw_words, st.sampled_from(PAST)),
        ),
        "lab_status": (lambda name: lab_status(load_topology(name)), (raw_words,)),
        "topology.node": (lab.topology.node, (raw_words,)),
        "topology.site": (lab.topology.site, (raw_words,)),
        "sites.define": (
            lambda name, nodes, round_trip: sites.define(lab, {"A": "pg-1", name: nodes}, round_trip),
            (raw_words, node, numbers),
        ),
        "topology.node_at": (lab.topology.node_at, (raw_words,)),
        "topology.fill": (lab.topology.fill, (raw_words,)),
        "topology.expand": (lab.topology.expand, (some_nodes,)),
        "topology.replicas": (lab.topology.replicas, (raw_words,)),
        "lab.cluster": (lambda scope: lab.cluster(scope).now(), (raw_words,)),
        "lab.secret": (lab.secret, (raw_words.filter(lambda word: not _is_secret_name(word)),)),
    }


def _is_secret_name(word: str) -> bool:
    """Such a secret would be generated, which is not an error."""
    return word.isascii() and word.replace("-", "").replace("_", "").isalnum() and len(word) < 65


def _nodes(lab: Lab) -> dict[str, Any]:
    pg = lab.nodes["pg-1"]
    return {
        "nodes[]": (lambda name: lab.nodes[name], (raw_words,)),
        "nodes.run": (lab.nodes.run, (some_nodes, raw_words)),
        "nodes.try_run": (
            lambda names, text, user, bound: lab.nodes.try_run(names, text, user=user, timeout=bound),
            (some_nodes, raw_words, raw_words, numbers),
        ),
        "node.run": (
            lambda text, bound, given: pg.run(text, timeout=bound, input=given),
            (raw_words, numbers, raw_words),
        ),
        "node.try_run": (
            lambda text, key, value: pg.try_run(text, env={key: value}),
            (raw_words, raw_words, raw_words),
        ),
        "node.read": (pg.read, (raw_words,)),
        "node.write": (
            lambda path, text, owner, mode: pg.write(path, text, owner=owner, mode=mode),
            (raw_words, raw_words, raw_words, raw_words),
        ),
        "containers.state": (lab.containers.state, (raw_words,)),
        "containers.pid": (lab.containers.pid, (no_node,)),
        "containers.cgroup": (lab.containers.cgroup, (no_node,)),
        "containers.freezer_file": (lab.containers.freezer_file, (no_node,)),
        "containers.freeze": (lab.containers.freeze, (node,)),
        "containers.unfreeze": (lab.containers.unfreeze, (node,)),
        "containers.start": (lab.containers.start, (node,)),
        "containers.why_stopped": (lab.containers.why_stopped, (no_node,)),
        "containers.stop": (lambda name, bound: lab.containers.stop(name, timeout=bound), (node, numbers)),
        "containers.kill": (lab.containers.kill, (node,)),
        "containers.require_not_refused": (lab.containers.require_not_refused, (no_node,)),
    }


def _services(lab: Lab) -> dict[str, Any]:
    return {
        "patroni.cluster": (lab.patroni.cluster, (node,)),
        "patroni.node_status": (lab.patroni.node_status, (node, numbers)),
        "patroni.get": (lab.patroni.get, (node, raw_words)),
        "patroni.refusal": (lab.patroni.refusal, (node,)),
        "patroni.switchover": (lambda name: lab.patroni.switchover(name, timeout=0), (node,)),
        "patroni.reinitialize": (lab.patroni.reinitialize, (node,)),
        "patroni.wait_for_leader": (
            lambda name, bound: lab.patroni.wait_for_leader(name, timeout=bound),
            (node, st.sampled_from(PAST)),
        ),
        "patroni.patch_config": (lambda key, value: lab.patroni.patch_config({key: value}), (raw_words, raw_words)),
        "patroni.history": (lab.patroni.history, (node,)),
        "patroni.config": (lab.patroni.config, (node,)),
        "patroni.wait_for_healthy": (
            lambda bound: lab.patroni.wait_for_healthy(timeout=bound),
            (st.sampled_from(PAST),),
        ),
        "patroni.wait_for_replicas": (
            lambda bound: lab.patroni.wait_for_replicas(1, timeout=bound),
            (st.sampled_from(PAST),),
        ),
        "etcd.members": (lab.etcd.members, (node,)),
        "etcd.leader_key": (lab.etcd.leader_key, (node,)),
        "etcd.metrics": (lab.etcd.metrics, (node,)),
        "etcd.move_leader": (lambda name: lab.etcd.move_leader(name, timeout=0), (node,)),
        "etcd.status": (lab.etcd.status, (node,)),
        "etcd.wants_password": (lab.etcd.wants_password, (node,)),
        "etcd.get": (lab.etcd.get, (raw_words, node)),
        "etcd.contents": (lab.etcd.contents, (node,)),
        "postgres.is_in_recovery": (lab.postgres.is_in_recovery, (node,)),
        "postgres.value": (lab.postgres.value, (node, raw_words)),
        "postgres.values": (lab.postgres.values, (raw_words,)),
        "postgres.query": (lab.postgres.query, (node, raw_words)),
        "postgres.connect": (lambda name, database: lab.postgres.connect(name, dbname=database), (node, raw_words)),
        "postgres.conninfo": (lambda name, database: lab.postgres.conninfo([name], dbname=database), (node, raw_words)),
        "pgbackrest.stanza": (lab.pgbackrest.stanza, (raw_words,)),
    }


def _incidents(lab: Lab) -> dict[str, Any]:
    return {
        "incidents.inject": (
            lambda what, name, bound: incidents.inject(lab, what, name, minutes=bound),
            (kind, node, numbers),
        ),
        "experiment.predict": (lambda what, name: experiment.predict(lab, what, name), (kind, node)),
        "incidents.kind_of": (incidents.kind_of, (kind,)),
        "incidents.heal(one)": (lambda name: incidents.heal(lab, name), (raw_words,)),
        "recording.Client": (lambda name, rate: recording.Client(lab, name, rate=rate), (node, numbers)),
        "recording.ClientSpec": (lambda name: recording.ClientSpec(pinned_to=name), (node,)),
        "recording.Session": (
            lambda name, to: recording.Session(lab, name, [recording.ClientSpec(to)]).start(),
            (raw_words, no_node.filter(bool)),
        ),
        "experiment.start": (
            lambda name, to: experiment.start(lab, name, pinned_to=to),
            (raw_words, no_node.filter(bool)),
        ),
        "experiment.adjust": (lambda ttl, pace: experiment.adjust(lab, ttl, pace), (no_seconds, numbers)),
        "experiment.compare": (lambda _: experiment.compare(), (raw_words,)),
        "experiment.load": (experiment.load, (raw_words,)),
        "panel.open": (
            lambda name: panel.open(lab, name),
            (raw_words.filter(lambda name: name not in incidents.CATALOGUE),),
        ),
        "panel.inject": (panel.inject, (kind, node)),
        "panel.undo": (panel.undo, (kind,)),
        "Panel.inject": (panel.Panel(lab).inject, (kind, node)),
        "Recording.load": (lambda name: Recording.load(Path("/nonexistent") / name.lstrip("/")), (raw_words,)),
    }


def _course(lab: Lab) -> dict[str, Any]:
    return {
        "checks.find_check": (checks.find_check, (raw_words,)),
        "checks.checks_of": (checks.checks_of, (raw_words,)),
        "checks.start_results": (lambda chapter: list(checks.start_results(lab, chapter)), (raw_words,)),
        "checks.run_check": (lambda name: checks.run_check(lab, name), (raw_words,)),
        "checks.check_patiently": (lambda name: checks.check_patiently(lab, name), (raw_words,)),
        "checks.check_in_order": (lambda name: list(checks.check_in_order(lab, [name])), (raw_words,)),
        "start_states.goto": (lambda name: start_states.goto(lab, name), (absent_snapshot,)),
        "snapshots.take": (
            lambda name: operations.take(lab, name),
            (raw_words.filter(lambda word: not is_snapshot_name(word)),),
        ),
        "snapshots.delete": (lambda name: operations.delete(LAB, name), (absent_snapshot,)),
        "snapshots.find": (lambda name: operations.find(lab, name), (absent_snapshot,)),
        "chapter_index.choose": (
            lambda name: catalogue.choose([name], catalogue.chapter_files()),
            (raw_words,),
        ),
        "states.is_at_start": (lambda name: start_states.is_at_start(lab, name), (absent_snapshot,)),
    }


def _reading(lab: Lab) -> dict[str, Any]:
    postgres_nodes = lab.topology.postgres
    return {
        "magics.split": (split, (raw_words,)),
        "magics.split_command": (split_command, (raw_words,)),
        "magics.nodes_of": (lambda names: nodes_of(lab, names), (some_nodes,)),
        "magics.interpolate": (lambda names: interpolate(names, {}), (some_nodes,)),
        "magics.condition": (lambda text: parse_conditions(text, postgres_nodes), (raw_words,)),
        "magics.render": (lambda text: render(text, fields_of(lab.topology, "pg-1")), (raw_words,)),
        "quorum.explorer": (quorum.explorer, (st.one_of(raw_words, no_size, numbers), st.integers())),
        "quorum.explorer(3)": (lambda failed: quorum.explorer(3, failed), (st.one_of(raw_words, less_than_none),)),
        "parse_question": (parse_question, (raw_words, raw_words)),
        "parse_info": (parse_info, (raw_words,)),
    }


def attempt(name: str, call: Call) -> Callable[[tuple[Any, ...]], None]:
    """Call the function once and check the outcome. Raises ``BrokenError``."""

    def judge(given: tuple[Any, ...]) -> None:
        try:
            with contextlib.redirect_stdout(io.StringIO()):
                call(*given)
        except LabError as error:
            if isinstance(error, UsageError) and error.exit_code != 2:
                raise BrokenError(f"{name}{given!r}: wrong input with exit status {error.exit_code}") from error
            check_sentence(str(error))
        except Exception as error:
            raise BrokenError(f"{name}{given!r}: {type(error).__name__}: {error}") from error

    return judge
