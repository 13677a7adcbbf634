"""The registry of checks, and checks on scripted nodes."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Callable
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from labhelpers.cli.check import _print
from labhelpers.cli.check import check as check_command
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LANGUAGES
from labhelpers.course import chapters as chapter_package
from labhelpers.course import checks
from labhelpers.course.authoring.errors import UnknownChapterError
from labhelpers.course.chapters.ch08_configuration import _pending
from labhelpers.course.chapters.loader import NUMBERS, all_chapters
from labhelpers.course.chapters.start_states import ALREADY_DONE
from labhelpers.course.checks import CheckFailedError, chapters, checks_of, find_check, run_check, start_results
from labhelpers.course.toolkit.check import Check, CheckResult
from labhelpers.course.toolkit.check_helpers import run_probes
from labhelpers.course.toolkit.finding import Finding
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.chapter import CourseMagics, start_warning, wrong_state
from labhelpers.jupyter.magics.check_results import failed_html, merged, result_text
from tests.support.scripted_lab import Reply, ScriptedContainers, ScriptedLab, ScriptedNodes, lab, probed, topology


def answering(**facts: str) -> Callable[[str, str], Reply]:
    """Nodes that answer each question of a probe with the text given for it, and status 0."""
    return lambda name, command: probed(command, facts)


def test_check_names_start_with_their_chapter_and_keep_their_order() -> None:
    for chapter in chapters():
        assert all(check.name.startswith(f"{chapter}.") for check in checks_of(chapter))
    names = [check.name for check in checks_of("04")]
    assert names.index("04.packages") < names.index("04.disabled") < names.index("04.cluster")


def test_every_check_has_a_title_in_both_languages() -> None:
    for chapter in chapters():
        for check in checks_of(chapter):
            english, french = (check.title.translate(of) for of in LANGUAGES)
            assert english and french and english != french


def test_every_chapter_module_and_every_check_is_registered() -> None:
    names = [module.name for module in pkgutil.walk_packages(chapter_package.__path__, f"{chapter_package.__name__}.")]
    assert {name.split(".")[3][2:4] for name in names if name.split(".")[3].startswith("ch")} == set(NUMBERS)
    assert tuple(chapter.number for chapter in all_chapters()) == NUMBERS
    for name in names:
        for value in vars(importlib.import_module(name)).values():
            if isinstance(value, Check):
                assert find_check(value.name) is value


def test_start_conditions_refer_to_existing_checks() -> None:
    for chapter in all_chapters():
        for name in chapter.requires:
            assert find_check(name).chapter == "start"


def test_an_unknown_check_names_those_of_its_chapter() -> None:
    with pytest.raises(UsageError, match=r"03\.config"):
        find_check("03.zzz")
    with pytest.raises(UsageError, match=r"02\.hosts"):
        find_check("77.zzz")


def test_probes_of_a_node_share_one_round_trip() -> None:
    scripted_lab = lab(answering(a="one\ntwo", b=""))
    facts, silent = run_probes(scripted_lab, ["e1", "e2"], {"a": "cat a", "b": "cat b"})
    assert silent == []
    assert facts["e2"]["a"] == "one\ntwo"
    assert facts["e1"].ok("b")
    assert len(scripted_lab.nodes.asked) == 1


def test_frozen_node_is_a_finding_with_a_remedy() -> None:
    scripted_lab: Any = ScriptedLab(
        ScriptedNodes(topology(), {"e2": (None, "", "")}), containers=ScriptedContainers({"e2": "frozen"})
    )
    _, silent = run_probes(scripted_lab, ["e2"], {"a": "true"})
    assert silent[0].key == "node-frozen"
    assert "lxc-unfreeze" in silent[0].command


def test_stopped_nodes_are_reported_once_with_the_command_that_starts_them(capsys: pytest.CaptureFixture[str]) -> None:
    stopped = ScriptedContainers(dict.fromkeys(topology().names, "stopped"))
    stopped_lab = lab(lambda *_: (None, "", ""), containers=stopped)
    results = [run_check(stopped_lab, name) for name in ("04.packages", "03.packages", "04.replication")]
    _print("04", results, 1, only_failed=False, lab=stopped_lab.name)
    output = capsys.readouterr().out
    assert output.count("✗") == 3 and "pg-1 pg-2 pg-3 e1 e2 e3" in output
    assert output.count("the node is stopped") == output.count("workshop up") == output.count("expected:") == 1


@pytest.mark.parametrize(
    ("local", "dynamic", "keys"),
    [
        ("", '["local all all peer"]', {"hba-by-hand"}),
        ("", '["host app app 192.168.56.0/24 md5"]', {"hba-by-hand"}),
        ("", '["host  app  app samenet md5"]', set()),
        ("postgresql: {pg_hba: [host app app samenet md5]}", '["local all all peer"]', set()),
        ("", "null", set()),
    ],
)
def test_rule_for_the_application_must_survive_a_switchover(local: str, dynamic: str, keys: set[str]) -> None:
    files = answering(hba="host app app samenet md5", local=local, dynamic=f'{{"postgresql": {{"pg_hba": {dynamic}}}}}')
    postgres = SimpleNamespace(query=lambda *_, **__: ([], [(True, True)]))
    assert {finding.key for finding in run_check(lab(files, postgres=postgres), "04.client").findings} == keys


def test_packages_missing_on_all_three_show_as_one_finding() -> None:
    result = run_check(lab(answering(commands="curl jq ping", unit="")), "03.packages")
    assert not result.passed
    (merged_finding,) = merged(result.findings)
    assert merged_finding.node == "e1 e2 e3"
    assert merged_finding.command.startswith("%%on e1 e2 e3 ")


def test_check_passes_when_packages_are_installed() -> None:
    assert run_check(lab(answering(commands="etcd etcdctl curl jq ping", unit="x")), "03.packages").passed


@pytest.mark.parametrize(
    ("line", "passes"),
    [("", False), ("ETCD_AUTO_COMPACTION_RETENTION=0", False), ("ETCD_AUTO_COMPACTION_RETENTION=10m", True)],
)
def test_check_detects_etcd_without_auto_compaction(line: str, passes: bool) -> None:
    scripted = lab(answering(variables=f"ETCD_NAME=e1\n{line}"))
    scripted.patroni = SimpleNamespace(node_status=lambda _: {"role": "replica"})  # asked before a restart is advised
    assert run_check(scripted, "03.compaction").passed is passes


def test_check_retries_until_a_change_reaches_the_node(monkeypatch: pytest.MonkeyPatch) -> None:
    late = Finding(
        "late", "pg-1", observed="the old value", expected="the new value", hint="Has it heard of the change?"
    )
    answers = iter([[late], []])
    check = replace(find_check("11.settings"), body=lambda lab: next(answers))
    monkeypatch.setattr(checks, "find_check", lambda name: check)
    assert run_check(lab(), "11.settings", timeout=5).passed


def test_pending_restart_findings_merge_into_one_command_on_the_leader() -> None:
    [together] = merged([_pending(lab(), node) for node in topology().postgres])
    assert together.node == "pg-1 pg-2 pg-3"
    assert together.command.startswith("%%on leader ")


def test_hints_are_given_one_at_a_time() -> None:
    result = run_check(lab(answering(enabled="disabled")), "03.enabled")
    first, second, third = (result_text(result, level) for level in (1, 2, 3))
    assert "systemctl enable" not in first + second
    assert "Enable the service" in second
    assert "systemctl enable etcd" in third
    assert "systemctl enable" not in failed_html(result, hints=1)


def test_a_failed_check_names_node_and_next_hint() -> None:
    error = CheckFailedError([run_check(lab(answering(enabled="disabled")), "03.enabled")])
    assert "e1" in str(error)
    assert "%hint" in str(error) and "03.enabled" not in str(error)


def test_chapter_03_starts_on_a_fresh_lab() -> None:
    assert wrong_state("03", start_results(lab(answering()), "03")) is None


def test_completed_chapter_suggests_goto_to_repeat_it() -> None:
    results = start_results(lab(answering(etcd="/usr/bin/etcd")), "03")
    assert results[-1].findings[0].key == ALREADY_DONE
    error = wrong_state("03", results)
    assert error and "goto 03" in str(error)


def test_stopped_node_is_reported_first() -> None:
    scripted_lab = lab(answering(etcd="/usr/bin/etcd"), containers=ScriptedContainers({"pg-2": "stopped"}))
    results = start_results(scripted_lab, "03")
    assert len(results) == 1
    error = wrong_state("03", results)
    assert error and "pg-2" in str(error) and "workshop up" in str(error)


def test_node_stopped_by_another_chapters_experiment_gets_no_start_command() -> None:
    results = start_results(lab(containers=ScriptedContainers({"pg-2": "stopped"})), "25")
    message = str(wrong_state("25", results, experiment="07-freeze"))
    assert "The experiment '07-freeze' is running" in message and "workshop up" not in message


def test_resumed_chapter_warns_of_missing_prerequisites_but_not_of_its_own_changes() -> None:
    lacking = start_results(lab(containers=ScriptedContainers({"pg-2": "stopped"})), "07")
    assert "start the chapter again" in str(start_warning(lacking, experiment=None))
    begun = start_results(lab(answering(etcd="/usr/bin/etcd")), "03")
    assert not begun[-1].passed and start_warning(begun, experiment=None) is None


def test_paused_cluster_is_reported_with_the_resume_command() -> None:
    finding = Finding(
        "paused",
        "pg-1",
        observed="the cluster is paused",
        expected="",
        hint="",
        remedy="",
        command="%%on pg-1\npatronictl resume 17-main",
    )
    error = wrong_state("06", [CheckResult(find_check("start.healthy"), (finding,))])
    assert error and "patronictl resume 17-main" in str(error) and "goto" not in str(error)


def test_unmet_prerequisite_is_always_named_but_diagnosed_only_in_a_batch_run(monkeypatch: pytest.MonkeyPatch) -> None:
    finding = Finding("diverged", "pg-1", observed="timeline 2 at 0/5000001", expected="", hint="")
    results = [CheckResult(find_check("start.healthy"), (finding,))]
    monkeypatch.setenv("WORKSHOP_BATCH", "0")
    for message in (str(wrong_state("06", results)), str(start_warning(results, experiment=None))):
        assert "a leader and two streaming replicas" in message and "0/5000001" not in message
    monkeypatch.setenv("WORKSHOP_BATCH", "1")
    assert "pg-1: timeline 2 at 0/5000001" in str(wrong_state("06", results))


def test_chapters_without_start_conditions_accept_any_state() -> None:
    assert start_results(lab(), "01") == []


def test_chapter_that_needs_all_nodes_reports_a_stopped_one() -> None:
    scripted_lab = lab(containers=ScriptedContainers({"e3": "frozen"}))
    for chapter in ("00", "02"):
        error = wrong_state(chapter, start_results(scripted_lab, chapter))
        assert error and "e3" in str(error) and "lxc-unfreeze" in str(error)
        assert "goto" not in str(error)  # that would discard a lab in which a node only needs thawing


def test_a_chapter_without_checks_is_no_error(capsys: pytest.CaptureFixture[str]) -> None:
    CourseMagics(None, NotebookSession()).check("01")
    assert "nothing to check in chapter 01" in capsys.readouterr().out
    result = CliRunner().invoke(check_command, ["01"], standalone_mode=False)
    assert result.return_value == 0 and "nothing to check in chapter 01" in result.output
    with pytest.raises(UnknownChapterError, match=r"no chapter '77'.*, 99"):
        CliRunner().invoke(check_command, ["77"], standalone_mode=False, catch_exceptions=False)


def test_several_checks_show_their_progress_once_and_no_internal_name(monkeypatch: pytest.MonkeyPatch) -> None:
    bundles: list[dict[str, str]] = []
    monkeypatch.setattr("IPython.display.display", lambda bundle, **_: bundles.append(bundle))
    monkeypatch.setattr(Check, "run", lambda check, _: CheckResult(check, ()))
    CourseMagics(None, NotebookSession(lab=lab)).check("02")
    total = len(checks_of("02"))
    for text in bundles[-1].values():
        assert text.count("checks passed") == 1 and f"{total} of {total} checks passed" in text
        assert "02.nodes" not in text
    CourseMagics(None, NotebookSession(lab=lab)).check("02.nodes")
    assert "checks passed" not in bundles[-1]["text/plain"]


def test_findings_are_shown_as_text_not_markup() -> None:
    finding = Finding("k", "e1", observed="<b>x</b>", expected="y", hint="h")
    assert "<b>x" not in failed_html(CheckResult(find_check("03.config"), (finding,)), hints=1)
