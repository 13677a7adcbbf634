"""The first ``goto`` of a lab: what it builds once, what it only checks again, and a machine that is slow."""

from __future__ import annotations

import signal
import subprocess
import threading
from pathlib import Path

import pytest

from labhelpers.lab.lab import open_lab
from labhelpers.lifecycle.up import ensure_up
from tests.support.cluster_lab import inside
from tests.support.labs import claimed
from tests.support.this_machine import WORKSHOP, workshop

LAB = "test-prep"
BUILDS = "Executing the commands of chapter"


@pytest.fixture
def lab():
    with claimed(LAB):
        ensure_up(LAB)
        yield open_lab(LAB)


def goto(chapter):
    result = subprocess.run([*WORKSHOP, "goto", chapter, "--lab", LAB], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stderr


def states():
    return {word for word in workshop("snapshots", "--lab", LAB).stdout.split() if word.startswith("after-")}


def interrupt_in_the_check(chapter):
    with subprocess.Popen([*WORKSHOP, "goto", chapter, "--lab", LAB], stderr=subprocess.PIPE, text=True) as command:
        note = open_lab(LAB).paths.root / "current" / "unchecked"
        while not note.exists():
            with pytest.raises(subprocess.TimeoutExpired):
                command.wait(0.02)
        command.send_signal(signal.SIGINT)
        command.communicate()
    assert command.returncode != 0 and not states()


def test_interrupted_check_is_repeated_unless_the_lab_has_changed(lab):
    interrupt_in_the_check("04")
    inside(lab, "e1", "touch /root/mine")
    assert BUILDS in goto("04") and inside(lab, "e1", "test -e /root/mine").returncode

    workshop("snapshots", "--delete", "after-03", "--lab", LAB)
    goto("fresh")
    interrupt_in_the_check("04")
    assert BUILDS not in goto("04") and states() == {"after-03"}


def test_chapters_that_share_their_beginning_build_it_once(lab):
    goto("11")
    assert states() == {"after-04", "after-07"} and BUILDS not in goto("06")


@pytest.mark.timeout(3600)
def test_lab_with_seven_percent_of_a_core_is_slow_and_does_not_fail(lab):
    group, is_over = lab.topology.group, threading.Event()
    version_1 = Path("/sys/fs/cgroup/cpu", group, "cpu.cfs_quota_us")
    quota = version_1 if version_1.exists() else Path("/sys/fs/cgroup", group, "cpu.max")

    def limit():
        while not is_over.wait(1):  # a restart of all nodes makes the cgroup again
            subprocess.run(["tee", quota], input=b"7000", capture_output=True, check=False)

    quota.write_text("7000")
    (limiter := threading.Thread(target=limit)).start()
    try:
        goto("11")
    finally:
        is_over.set()
        limiter.join()
        quota.write_text("-1" if quota == version_1 else "max")
    assert "after-07" in states()
