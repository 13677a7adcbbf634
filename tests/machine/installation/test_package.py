"""The course as a Python tool: an ordinary user installs it, deletes its source, works with it, and uninstalls it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import expect

from labhelpers.common.waiting import timeout_factor, wait_until
from tests.machine.installation.conftest import COURSE, REPOSITORY, typed
from tests.support.fresh_machine import USER, FreshMachine
from tests.support.jupyterlab import PATIENCE_MILLISECONDS, choose_path, page_beside
from tests.support.own_chapter import save_chapter

HOME = f"/home/{USER}"
INSTALL = {
    "pipx": f"pipx run build --wheel '{COURSE}' && pipx install '{COURSE}'/dist/*.whl",
    "uv tool": f"git clone -q '{COURSE}' /tmp/source && pipx install uv && ~/.local/bin/uv tool install git+file:///tmp/source",
}  # fmt: skip
ENVIRONMENT = "$(dirname $(readlink -f $(command -v workshop)))/.."

expect.set_options(timeout=PATIENCE_MILLISECONDS)
pytestmark = [pytest.mark.timeout(1800 * timeout_factor())]


@pytest.fixture(scope="module", params=["pipx", pytest.param("uv tool", marks=pytest.mark.long)])
def installer(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def machine(installer: str) -> Iterator[FreshMachine]:
    with FreshMachine("trixie", 10 + list(INSTALL).index(installer)) as fresh:
        fresh.clone(REPOSITORY, COURSE)
        anywhere(fresh, "sudo apt-get -q update && sudo apt-get install -qy --no-install-recommends pipx")
        anywhere(fresh, f"{INSTALL[installer]} && rm -rf '{COURSE}' /tmp/source && touch ~/.installed")
        yield fresh


def anywhere(machine: FreshMachine, command: str) -> str:
    """Run a command in a directory that the user can't write to."""
    return typed(machine, command, timeout=1500 * timeout_factor(), cwd="/usr")


def test_start_builds_the_lab_and_the_panels_button_freezes_a_node(machine: FreshMachine, tmp_path: Path) -> None:
    anywhere(machine, ": >~/start.log; { nohup workshop start >~/start.log 2>&1 & echo $! >~/start.pid; }")
    log = machine.root / "home" / USER / "start.log"
    address = wait_until(
        lambda: re.search(r"http://\S+token=\w+", log.read_text()),
        goal="the course's address",
        timeout=180,
        last_state=log.read_text,
    )
    anywhere(machine, "workshop goto 07")
    assert f"{HOME}/patroni-notebooks" in log.read_text() and "./workshop" not in log.read_text()
    with page_beside(machine.pid, tmp_path) as page:
        page.goto(address[0])
        choose_path(page, "Second year")
        page.locator("button.workshop-all").click()
        page.locator(".workshop-menu button.workshop-incident-etcd-node-lost").click()
        expect(page.locator(".workshop-chip.frozen")).to_have_count(1)
        wait_until(lambda: "FROZEN" in anywhere(machine, "sudo lxc-ls -f"), goal="LXC to finish freezing", timeout=30)
        page.locator("button.workshop-heal").click()
        expect(page.locator(".workshop-foot")).to_contain_text("Cluster healthy")
    anywhere(machine, "kill $(cat ~/start.pid) && tail -f /dev/null --pid $(cat ~/start.pid)")


def test_chapter_runs_and_becomes_a_handout(machine: FreshMachine) -> None:
    anywhere(machine, "workshop run 07 --language en")
    assert f"{HOME}/patroni-notebooks/book" in anywhere(machine, "workshop book 07 --language en")


def test_documented_chapter_of_ones_own_runs(machine: FreshMachine) -> None:
    save_chapter(machine.root / "srv")
    anywhere(machine, "WORKSHOP_CHAPTERS=/srv/acme workshop run 50 --language en")


def test_package_is_unchanged_and_uninstalling_leaves_no_file_of_roots(machine: FreshMachine, installer: str) -> None:
    assert anywhere(machine, f"find {ENVIRONMENT} -type f -newer ~/.installed ! -name '*.pyc'") == ""
    anywhere(machine, f"workshop down --purge --yes && {installer} uninstall patroni-workshop")
    assert anywhere(machine, "find ~ -uid 0") == ""
