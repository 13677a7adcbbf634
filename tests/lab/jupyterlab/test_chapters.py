"""Chapters 05 and 07 on a real lab, with clicks and typed commands only: once as planned, and once with mishaps."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, expect

from labhelpers import experiment
from labhelpers.common import state_files
from labhelpers.common.waiting import wait_until
from labhelpers.course.execution.start_states import goto
from labhelpers.jupyter.learning_paths import Bookmark
from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import lxc_state
from tests.support.jupyterlab import (
    PATIENCE_MILLISECONDS,
    SCREENSHOTS,
    command,
    dark,
    page_of,
    save,
    serving,
    standing_still,
)
from tests.support.legibility import legibility_problems
from tests.support.trainee import STEP_MILLISECONDS, Trainee

pytestmark = [pytest.mark.usefixtures("restored_lab")]

AS_POSTGRES = "%%on pg-2 --user postgres\n"
SWITCH_OVER = AS_POSTGRES + "patronictl switchover --force --candidate "
FREEZE = '%%host\nsudo lxc-freeze -P "$LXC_PATH" -n pg-1'
RESCUE = """%%on leader --user postgres --secret PGPASSWORD=app
psql -h pg-1 -U app -c 'copy commits to stdout' | psql -h $HOSTNAME -U app \\
  -c 'create temp table t (like commits)' -c 'copy t from stdin' \\
  -c 'create table rescued as table t except table commits'"""
ADD_RULE = """patronictl show-config | sed '/pg_hba:/a\\  - host postgres rewind samenet scram-sha-256' |
  patronictl edit-config --replace - --force"""

Begin = Callable[[str], Trainee]


@pytest.fixture
def begin(browser: Browser, lab: Lab, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Begin]:
    """Opens a chapter in a new copy of the course, on its start state."""
    with serving(tmp_path, lab.name) as server, page_of(browser, viewport={"width": 1280, "height": 720}) as page:
        trainee = Trainee(page)

        def open_chapter(name: str) -> Trainee:
            goto(lab, name[:2])
            lab.nodes.close()
            page.goto(server.url(f"lab/workspaces/workshop-en/tree/en/{name}.ipynb"))
            expect(trainee.notebook.locator("h1")).to_contain_text(name[:2])
            return trainee

        yield open_chapter
        trainee.page.screenshot(path=SCREENSHOTS / f"{request.node.name}.png")


def photograph(cell: Locator, name: str) -> None:
    for width, height in ((1440, 900), (1280, 720)):
        cell.page.set_viewport_size({"width": width, "height": height})
        standing_still(cell.bounding_box)
        cell.evaluate("cell => cell.scrollIntoView({block: 'center'})")
        cell.page.screenshot(path=SCREENSHOTS / f"{name}-{width}.png")


def timeline(lab: Lab) -> int | None:
    leader = lab.patroni.wait_for_healthy().leader
    return leader.timeline if leader else None


def assert_complete(trainee: Trainee) -> None:
    expect(trainee.cells("due", "open", "failed", "running", "later")).to_have_count(0, timeout=STEP_MILLISECONDS)
    expect(trainee.notebook.locator("[data-mime-type$='stderr'], [data-mime-type$='error']")).to_have_count(0)
    expect(trainee.notebook).not_to_contain_text("Error displaying widget")
    trainee.assert_no_grey_line()


def repeat_the_failover(trainee: Trainee) -> None:
    """The end of chapter 07."""
    trainee.press("Write these lines")
    trainee.run("systemctl reload")
    trainee.press("Start the two clients")
    trainee.run("lxc-freeze", "lxc-unfreeze", "journalctl", "--candidate pg-1")
    trainee.finish(trainee.stop("due", "case study"), "Skip")
    assert_complete(trainee)


def test_switchover_chapter_can_be_completed_in_the_browser(begin: Begin, lab: Lab) -> None:
    trainee = begin("05_switchover")
    task = trainee.task(1)
    photograph(task, "05-task")
    expect(trainee.type(task, AS_POSTGRES + "patronictl list")).to_contain_text("Leader")
    trainee.answer(task, lab.topology.node("pg-1").address)
    trainee.finish(task)
    expect(trainee.notebook).not_to_contain_text("The solution, and its output")  # it would repeat the trainee's own
    photograph(trainee.stop("open", "by 1"), "05-prediction")
    trainee.predict("by 1")
    trainee.type(task := trainee.task(2), SWITCH_OVER + "pg-2")
    trainee.finish(task)
    photograph(trainee.stop("due"), "05-command")
    expect(trainee.notebook).to_contain_text("✓ as predicted")
    first_row_timeline = timeline(lab)
    trainee.run("create table tick")
    trainee.predict("less than fifteen")
    trainee.press("Start the client")
    trainee.run("--candidate pg-3", "stop tick", "longest_pause", "--candidate pg-1")
    history = trainee.type(task := trainee.task(3), AS_POSTGRES + "patronictl history").locator("pre")
    expect(history).to_contain_text("New Leader")
    assert history.evaluate("table => table.scrollWidth <= table.parentElement.clientWidth")
    trainee.answer(task, f"timeline {first_row_timeline}")
    trainee.finish(task)
    trainee.run("pg_wal")
    trainee.type(task := trainee.task(4), SWITCH_OVER + "pg-3 --scheduled $(date -u -d 'tomorrow 09:45' -Iminutes)")
    trainee.finish(task)
    trainee.run("patronictl flush")
    assert_complete(trainee)


def test_failover_chapter_can_be_completed_in_the_browser(begin: Begin, lab: Lab) -> None:
    trainee, names = begin("07_failover"), lab.topology.variables
    trainee.predict("more than fifteen")
    trainee.predict("one of them")
    photograph(trainee.stop("due"), "07-button")
    trainee.press("Start the two clients")
    task = trainee.task(1)
    assert lxc_state(lab, "pg-1") == "RUNNING"
    trainee.type(task, FREEZE)
    trainee.finish(task)
    photograph(task, "07-frozen")
    photograph(task := trainee.task(2), "07-task")
    log = trainee.type(task, f"%%on leader\njournalctl -u {names['patroni_unit']} -o cat | grep 'promoted self'")
    expect(log).to_contain_text("promoted self")
    trainee.answer(task, re.findall(".*promoted self.*", log.inner_text())[-1])
    trainee.finish(task)
    task = trainee.task(3)
    trainee.page.get_by_role("button", name="Thaw pg-1").click()
    trainee.finish(task)
    expect(trainee.type(task := trainee.task(4), AS_POSTGRES + "patronictl show-config")).to_contain_text("1048576")
    trainee.answer(task, "1 MB")
    trainee.finish(task)
    trainee.run("forked off")
    task = trainee.task(5)
    expect(trainee.notebook.get_by_role("heading", name="Repair the replica", include_hidden=True)).to_be_hidden()
    trainee.type(task, RESCUE)
    trainee.finish(task)
    trainee.type(task := trainee.task(6), AS_POSTGRES + f"patronictl reinit {names['instance']} pg-1 --force")
    trainee.finish(task)
    trainee.run("--candidate pg-1", "no pg_hba", "REWIND_PASSWORD")
    trainee.type(task := trainee.task(7), AS_POSTGRES + ADD_RULE)
    trainee.finish(task)
    repeat_the_failover(trainee)


def test_short_cut_ends_the_failover_chapter_and_prepares_chapter_11(begin: Begin, lab: Lab) -> None:
    trainee = begin("07_failover")
    page = trainee.page
    for _ in range(2):  # the predictions
        trainee.finish(trainee.stop("open"), "Skip")
    trainee.press("Start the two clients")
    trainee.give_up(trainee.task(1))
    trainee.finish(trainee.task(2), "Skip")
    trainee.give_up(trainee.task(3))
    trainee.finish(trainee.task(4), "Skip")
    trainee.stop("due", "forked off")
    recorded = experiment.recall(lab, "07-freeze")
    link = trainee.notebook.get_by_role("link", name="skip to chapter 11")
    photograph(link, "07-short-cut")
    link.click()
    page.get_by_role("button", name="Cancel").click()
    expect(link).not_to_have_attribute("aria-busy", "true")
    assert "07" not in state_files.read(lab.paths.bookmark, Bookmark).done
    link.click()
    page.get_by_role("button", name="Reset the lab").click()
    expect(trainee.notebook.locator("h1")).to_contain_text("11")
    expect(page.get_by_text("The lab is ready for chapter 11.")).to_be_visible(timeout=3 * PATIENCE_MILLISECONDS)
    trainee.stop("due", "Prepare the baseline")
    recalled = experiment.recall(lab, "07-freeze")
    assert recorded and recalled and recalled.accounts == recorded.accounts
    command(page, "docmanager:open", path="en/00_welcome.ipynb")
    expect(page.locator(".workshop-bookmark")).to_contain_text(re.compile(r"With skipped tasks: (\d\d, )*07"))


def test_switchover_chapter_survives_mistakes_a_closed_tab_and_a_restart(begin: Begin, lab: Lab) -> None:
    trainee = begin("05_switchover")
    task = trainee.task(1)
    expect(trainee.type(task, "patronictl list")).to_contain_text("add a first line such as")
    output = trainee.type(task, AS_POSTGRES + "patronictl lst")
    expect(output).to_contain_text("The command failed on pg-2.")
    assert output.inner_text().count("No such command") == 1
    trainee.type(task, AS_POSTGRES + "patronictl list")
    trainee.answer(task, lab.topology.node("pg-3").address)
    expect(task).to_contain_text(re.compile(r"not accepted: .*pg-3"))
    trainee.finish(task, "Skip")
    expect(trainee.notebook).to_contain_text(f"The answer: {lab.topology.node('pg-1').address}")
    trainee.predict("by 1")
    task = trainee.task(2)
    expect(trainee.type(task, AS_POSTGRES + "patronictl switchover")).to_contain_text("a cell cannot answer it")
    trainee.type(task, SWITCH_OVER + "pg-3")
    expect(task).to_contain_text("Now: pg-3 is the leader.")
    task.get_by_role("button", name="Show solution").click()
    expect(task).to_contain_text("Type it yourself")
    standing_still(task.bounding_box)
    trainee.reopen_tab()
    expect(task := trainee.cells("open")).to_be_in_viewport()
    task.get_by_role("button", name="Hint 1").click()
    with dark(trainee.page):
        expect(trainee.page.locator("#jupyterlab-splash")).to_have_count(0)
        photograph(task, "05-solution-dark")
        assert legibility_problems(task.locator(".workshop-task")) == []
    lab.patroni.wait_for_healthy()
    trainee.finish(trainee.task(2), "Run it for me")
    trainee.run("create table tick")
    expect(trainee.notebook).to_contain_text("Your prediction is not graded")
    trainee.predict("more than a minute")
    before = timeline(lab)
    trainee.restart_kernel()
    photograph(trainee.stop("due"), "05-restarted")
    assert timeline(lab) == before
    trainee.press("Start the client")
    trainee.run("--candidate pg-3", "stop tick", "longest_pause", "--candidate pg-1")
    expect(trainee.notebook).to_contain_text("✗ not as predicted")
    trainee.finish(trainee.task(3), "Skip")
    trainee.finish(trainee.stop("due", "pg_wal"), "Skip")
    trainee.give_up(trainee.task(4))
    trainee.run("patronictl flush")
    assert_complete(trainee)


def test_prediction_gets_its_verdict_after_a_restart_between_the_measurements(begin: Begin) -> None:
    trainee = begin("05_switchover")
    trainee.finish(trainee.task(1), "Skip")
    trainee.predict("by 1")
    trainee.task(2)
    trainee.restart_kernel()
    trainee.give_up(trainee.task(2))
    trainee.stop("due", "create table tick")
    expect(verdict := trainee.notebook.get_by_text("✓ as predicted")).to_be_visible()
    photograph(verdict, "05-verdict")


def test_step_does_not_offer_to_thaw_what_a_restart_has_thawed(begin: Begin, lab: Lab) -> None:
    trainee = begin("06_dcs_loss")
    trainee.finish(trainee.stop("due"), "Skip")
    trainee.finish(trainee.stop("open"), "Skip")
    trainee.press("Start the client")
    trainee.press("Freeze one etcd member")
    trainee.finish(trainee.stop("due", "patronictl list"), "Run")
    trainee.stop("due", "Thaw the member")
    trainee.restart_kernel()
    photograph(step := trainee.stop("due", "The incident has already been undone"), "06-restarted")
    assert {lxc_state(lab, node) for node in lab.topology.etcd} == {"RUNNING"}
    expect(step).not_to_contain_text("Thaw")


def test_failover_chapter_survives_a_reload_and_a_restart_while_the_leader_is_frozen(begin: Begin, lab: Lab) -> None:
    trainee = begin("07_failover")
    for _ in range(2):  # the predictions
        trainee.finish(trainee.stop("open"), "Skip")
    trainee.press("Start the two clients")
    trainee.give_up(trainee.task(1))
    save(trainee.page)  # the browser would ask before it drops changes
    trainee.page.reload()
    # Until the page has checked the lab, it offers to run the step that the file names.
    expect(trainee.cells("running", "open")).to_be_visible(timeout=PATIENCE_MILLISECONDS)
    trainee.task(2)
    expect(trainee.notebook).to_contain_text("no prediction was made")
    trainee.restart_kernel()
    trainee.finish(trainee.task(2), "Skip")
    photograph(task := trainee.task(3), "07-restarted")
    wait_until(lambda: lxc_state(lab, "pg-1") == "RUNNING", goal="the thaw after the kernel's exit", timeout=60)
    trainee.finish(task)
    trainee.finish(trainee.task(4), "Skip")
    trainee.finish(trainee.stop("due", "forked off"), "Skip")
    trainee.give_up(trainee.task(5))
    # Without its clients, pg-1 may not have diverged. The task is then done already.
    reinit = f"patronictl reinit {lab.topology.variables['instance']} pg-1 --force --wait"
    trainee.type(task := trainee.task(6), AS_POSTGRES + reinit)
    trainee.finish(task)
    trainee.run("--candidate pg-1", "no pg_hba", "REWIND_PASSWORD")
    trainee.give_up(trainee.task(7))
    repeat_the_failover(trainee)


def test_chapter_notices_a_reset_lab_before_the_next_step(begin: Begin, lab: Lab) -> None:
    trainee = begin("07_failover")
    warning = trainee.notebook.get_by_text("The lab was reset or replaced")
    for _ in range(2):  # the predictions
        trainee.finish(trainee.stop("open"), "Skip")
    cell = trainee.stop("due", "Start the two clients")
    expect(warning).to_be_hidden()
    goto(lab, "07")
    cell.get_by_role("button", name="Start the two clients").click()
    expect(warning).to_be_in_viewport()
    expect(cell.locator(".jp-OutputArea-child")).to_have_count(0)
    trainee.page.screenshot(path=SCREENSHOTS / "07-lab-reset.png")
    save(trainee.page)
    trainee.page.reload()
    expect(warning).to_be_in_viewport()
    trainee.notebook.get_by_role("button", name="Continue anyway").click()
    expect(warning).to_be_hidden()
    goto(lab, "07")
    trainee.stop("due").get_by_role("button", name="Skip").click()
    trainee.notebook.locator(".workshop-warning").get_by_role("button", name="Start the chapter again").click()
    lab.nodes.close()
    lab.nodes["pg-1"].run("touch /root/my-work")
    trainee.page.screenshot(path=SCREENSHOTS / "07-start-again.png")
    trainee.choose("Start again, and reset the lab")
    expect(warning).to_be_hidden(timeout=3 * PATIENCE_MILLISECONDS)
    trainee.stop("open", "more than fifteen")
    lab.nodes.close()
    assert not lab.nodes["pg-1"].try_run("test -e /root/my-work").ok
