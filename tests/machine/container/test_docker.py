"""Compose and the dev container on a Docker engine, from a clone as Git for Windows makes it.

The clone has the last commit, not the working tree.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from tests.support.docker import CLONE, DEVCONTAINER, ROOT, Docker, child_of, engine, ensure_root, v1_hierarchies
from tests.support.instance import CONFIG
from tests.support.jupyterlab import PATIENCE_MILLISECONDS, SCREENSHOTS, choose_path, page_beside
from tests.support.trainee import Trainee

SOMEBODY = 1234
"""The owner of the clone: an ordinary user, whom the image does not know."""
MINE = ROOT / CLONE.lstrip("/") / "notebooks" / "mine"
CHAPTER = MINE / "en" / "05_switchover.ipynb"
ADDRESS = re.compile(r"http://localhost:8888/workshop\?token=\w+")
WORKSHOP = ("docker", "compose", "exec", "course", "workshop")
NOTEBOOK = ".jp-NotebookPanel:not(.lm-mod-hidden)"
ANSWER = "my own answer"

expect.set_options(timeout=PATIENCE_MILLISECONDS)
pytestmark = [pytest.mark.timeout(3600)]


@pytest.fixture(autouse=True)
def clone() -> None:
    ensure_root()
    directory = MINE.parents[1]
    shutil.rmtree(directory)
    subprocess.run(["git", "clone", "--quiet", "-c", "core.autocrlf=true", clone_root(), directory], check=True)
    os.chown(MINE, SOMEBODY, SOMEBODY)


@contextmanager
def compose_up(docker: Docker, log: Path, *options: str) -> Iterator[str]:
    """Run ``docker compose up``, yield the address that it prints, and end it as Ctrl-C does."""
    argv = docker.argv("docker", "compose", "up", *options)
    with log.open("wb") as output:
        process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

    def address() -> re.Match[str] | None:
        assert process.poll() is None, log.read_text(encoding="utf-8")[-4000:]
        return ADDRESS.search(log.read_text(encoding="utf-8"))

    try:
        yield wait_until(address, goal="the course's address", timeout=3000, every=1)[0]
    finally:
        if process.poll() is None:
            # Without a terminal, docker passes the signal on. Compose would take one of its own for a second Ctrl-C.
            os.kill(child_of(process), signal.SIGINT)
        process.wait()
        wait_until(lambda: not docker.run("docker", "ps", "--quiet"), goal="the container's end", timeout=90, every=1)


def answer_the_first_task(page: Page) -> None:
    """Do the first exercise of chapter 05, and save the notebook."""
    expect(page).to_have_url(re.compile(CHAPTER.name))
    trainee = Trainee(page)
    output = trainee.type(trainee.task(1), f"%%on pg-2 --user postgres\npatronictl list  # {ANSWER}")
    expect(output).to_contain_text("Leader")
    page.keyboard.press("Control+S")
    wait_until(lambda: ANSWER in CHAPTER.read_text(encoding="utf-8"), goal="the saved answer", timeout=30)


def test_compose_restart_keeps_the_link_the_lab_and_the_answers(tmp_path: Path) -> None:
    log = tmp_path / "compose.log"
    with engine() as docker, page_beside(docker.pid, tmp_path) as page:
        docker.run("docker", "image", "rm", "--force", "patroni-workshop")
        with compose_up(docker, log) as address:
            assert not re.search("pull|Warning", log.read_text(encoding="utf-8").partition("#1 ")[0], re.IGNORECASE)
            page.goto(address)
            choose_path(page, "Two hours")
            answer_the_first_task(page)
            page.screenshot(path=SCREENSHOTS / "compose-05.png")
        assert docker.run("docker", "compose", "ps", "--all", "--format={{.ExitCode}}").strip() == "0"

        with compose_up(docker, log) as next_address:
            assert next_address == address
            assert "token=" not in page.url
            page.reload()
            expect(page.locator(NOTEBOOK)).to_contain_text(ANSWER)
            assert "pg-1" in docker.run(*WORKSHOP, "ssh", "pg-1", f"grep ^name {CONFIG}")
            shutil.copy(clone_root() / "tests/standalone/simulation/patroni.yml", MINE)
            assert "primary-frozen" in docker.run(*WORKSHOP, "simulate", "/notebooks/patroni.yml")
            docker.run(*WORKSHOP, "run", "01", "--language", "en")
            for command, name in (("slides", "slides/en/index.html"), ("book", "book/en/handout.html")):
                assert f"notebooks/mine/{name}" in docker.run(*WORKSHOP, command, "01", "--language", "en")
                assert "Principles" in (MINE / name).read_text(encoding="utf-8")

        docker.run("docker", "compose", "down", "--volumes")
    assert ANSWER in CHAPTER.read_text(encoding="utf-8")
    assert {path.stat().st_uid for path in MINE.glob("*/*.ipynb")} == {SOMEBODY}


def test_dev_container_runs_one_server() -> None:
    with engine() as docker:
        output = docker.run(*DEVCONTAINER, "up", "--workspace-folder", CLONE, timeout=3000)
        result = json.loads(output.splitlines()[-1])
        assert result["outcome"] == "success"
        assert ADDRESS.search(output)
        container = result["containerId"]
        assert docker.run("docker", "exec", container, "sh", "-c", "ls /run/jupyter/jpserver-*.json").count("\n") == 1
        docker.run("docker", "stop", container)
        assert docker.run("docker", "inspect", "--format={{.State.ExitCode}}", container).strip() == "0"


@pytest.mark.skipif(not v1_hierarchies(), reason="this machine's controllers are all in cgroup v2")
def test_nodes_run_and_freeze_under_docker_on_cgroup_v1(tmp_path: Path) -> None:
    with engine(cgroup_version=1) as docker, compose_up(docker, tmp_path / "compose.log", "--build"):
        assert docker.run("docker", "info", "--format={{.CgroupVersion}}").strip() == "1"
        docker.run(*WORKSHOP, "status")  # waits for the lab's build
        docker.run("docker", "compose", "exec", "course", "lxc-freeze", "pg-1")
        assert "frozen" in docker.try_run(*WORKSHOP, "status").stdout
        docker.run(*WORKSHOP, "stop")

        # The failure that the entry point prevents: doctor and `up` name it at once.
        docker.run("docker", "compose", "exec", "course", "umount", "--lazy", "/sys/fs/cgroup")
        for command in ("doctor", "up"):
            failure = docker.try_run(*WORKSHOP, command, timeout=60)
            assert failure.returncode == 1
            assert re.search("does not start: .*(cgroup|control group)", failure.stdout), failure.stdout


def test_build_without_buildx_is_refused_before_anything_is_installed() -> None:
    with engine() as docker:
        build = docker.try_run("env", "DOCKER_BUILDKIT=0", "docker", "build", "-f", "Containerfile", ".")
    assert build.returncode == 1
    assert re.search(r"^\S*This build needs Docker's plugin Buildx", build.stdout, re.MULTILINE)
    assert "apt-get" not in build.stdout


def test_rootless_engine_is_refused_by_the_first_step() -> None:
    steps = re.findall("^RUN .*", (clone_root() / "Containerfile").read_text(encoding="utf-8"), re.MULTILINE)
    assert "require-root.sh" in steps[0]
    script = clone_root() / "container" / "require-root.sh"
    rootless = subprocess.run(["unshare", "--map-root-user", script], capture_output=True, text=True, check=False)
    assert rootless.returncode == 1
    assert "docker context use default" in rootless.stderr
