"""The report of a shift and the page of a failed case study can be read in every window, language and colour scheme."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from labhelpers.common.i18n import Language, speaking
from labhelpers.common.paths import LabPaths
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.case_studies import explanation
from labhelpers.course.case_studies.verdict import Verdict
from labhelpers.course.oncall import report
from labhelpers.course.oncall.host_commands import HOST
from labhelpers.course.oncall.scenarios import CASES
from labhelpers.course.oncall.state import Call, Harm, ShellCommand, ShiftState
from labhelpers.course.toolkit.case_study import AcceptanceTest
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.storage import Recording
from tests.support import scenes
from tests.support.instance import TOPOLOGY
from tests.support.jupyterlab import page_of
from tests.support.legibility import WINDOW_SIZES, assert_legible

pytestmark = [pytest.mark.usefixtures("state")]


def closed_call(node: str, fault_at: float, closed_at: float, repaired_at: float | None) -> Call:
    scenario = CASES["primary-frozen"]
    hint, problem, repair = scenario.guidance.texts({"nodes": node, "lxc": ""}, TOPOLOGY)
    call = Call(
        str(scenario.page), fault_at, fault_at + 40, fault_at + 600, fault_at + 42, None, repaired_at, closed_at
    )
    call = replace(call, case=scenario.name, causes=scenario.causes, found=problem, good_repair=repair, missing=problem)
    call = replace(
        call, answer="machine", answers=["patroni", "machine"], hints=1, hint_texts=[hint], by_fault=Harm(31)
    )
    return replace(call, points=call.earned())


def shift_report() -> str:
    """Two pages, of which a colleague repairs the second. Many commands follow each other within seconds."""
    commands = [
        ShellCommand(62, "pg-2", "clear"),
        *(ShellCommand(63 + second, "pg-2", "sudo -iu postgres patronictl list") for second in range(6)),
        ShellCommand(70, "pg-3", "tail " + "/var/log/postgresql" * 15),
        ShellCommand(71, "pg-3", "exit"),
        ShellCommand(620, HOST, "lxc-unfreeze pg-1", is_inferred=True),
        ShellCommand(705, "pg-3", "sudo -iu postgres patronictl list"),
    ]
    calls = [closed_call("pg-1", 20, 635, 632), closed_call("pg-2", 660, 714, None)]
    shift = ShiftState(1, 15, ("07",), False, "", "before", 2, time.time() - 730, calls=calls, commands=commands)
    paths = LabPaths("test-report")
    report.write(paths, shift, Recording(scenes.two_incidents()), ())
    return report.page_of(paths, shift).read_text(encoding="utf-8")


def case_study_page() -> str:
    recording = Recording(scenes.frozen_primary())
    outage, verdict = measure_outage(recording), Verdict(AcceptanceTest("primary-frozen", 20), 21, (), 0.004, True)
    verdict = replace(verdict, explanation=explanation.explain(verdict, outage, Settings()))
    return explanation.html_page(verdict, recording, outage, ())


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("language", ["en", "fr"])
def test_no_label_is_clipped_overlapping_or_pale(
    browser: Browser, language: Language, scheme: str, tmp_path: Path
) -> None:
    with speaking(language):
        documents = {"shift": shift_report(), "case-study": case_study_page()}
    with page_of(browser, color_scheme=scheme) as page:
        for name, document in documents.items():
            page.set_content(document)
            for size in WINDOW_SIZES:
                page.set_viewport_size(size)
                page.screenshot(path=tmp_path / f"{name}-{language}-{scheme}-{size['width']}.png", full_page=True)
                assert_legible(page.locator("main"))


def test_the_shift_report_has_the_host_commands_and_names_its_plots(browser: Browser) -> None:
    with speaking("en"), page_of(browser) as page:
        page.set_content(shift_report())
        commands = page.locator("table.commands code").all_inner_texts()
        assert "lxc-unfreeze pg-1" in commands and not {"clear", "exit"} & set(commands)
        for text in ("Role", "lag", "writes", "alert sent", "all checks pass"):
            expect(page.locator("svg").first).to_contain_text(text, ignore_case=True)
        expect(page.locator("main")).to_contain_text("A good repair")
