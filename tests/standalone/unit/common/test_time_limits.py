"""Waits on a scripted clock, beside a cgroup whose processes wait for the processor for a share of that time."""

from __future__ import annotations

import re
import subprocess
import time

import pytest

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.pressure import allow_for_pressure
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.ssh_command import remote_command


class Machine:
    def __init__(self, cgroup):
        self.cgroup, self.now, self.waited, self.share = cgroup, 0.0, 0.0, 0.0
        self.resources = ["cpu"]

    def sleep(self, seconds):
        seconds = max(seconds, 0.01)
        self.now, self.waited = self.now + seconds, self.waited + seconds * self.share
        figures = f"avg10={100 * self.share:.2f} avg60=0.00 avg300=0.00 total={self.waited * 1e6:.0f}"
        for resource in self.resources:
            (self.cgroup / f"{resource}.pressure").write_text(f"some {figures}\nfull avg10=0.00 avg60=0.00 total=0\n")

    def seconds_until_timeout(self, condition=lambda: False):
        begin = self.now
        with pytest.raises(WaitTimeoutError) as raised:
            wait_until(condition, goal="nothing", timeout=10, every=0.5)
        assert float(re.search(r"after (\S+) s", str(raised.value))[1]) == pytest.approx(self.now - begin, abs=1)
        return self.now - begin


@pytest.fixture
def machine(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    monkeypatch.delenv("WORKSHOP_SLOWNESS", raising=False)
    monkeypatch.setattr(time, "monotonic", lambda: machine.now)
    monkeypatch.setattr(time, "sleep", machine.sleep)
    return machine


@pytest.mark.parametrize(("share", "seconds"), [(0, 10), (0.5, 20), (0.9, 100), (1, 300)])
@pytest.mark.parametrize("resource", ["cpu", "io"])
def test_only_the_time_in_which_the_lab_could_run_counts_up_to_a_bound(machine, resource, share, seconds):
    machine.share, machine.resources = share, [resource]
    with allow_for_pressure(machine.cgroup):
        assert machine.seconds_until_timeout() == pytest.approx(seconds, rel=0.02)
        assert timeout_factor() == pytest.approx(seconds / 10)
    assert machine.seconds_until_timeout() == pytest.approx(10, rel=0.02) and timeout_factor() == 1


def test_restart_of_all_nodes_takes_no_time_from_a_wait(machine):
    def restart():
        machine.waited = 0.0

    machine.waited = 1000.0
    machine.sleep(1)
    with allow_for_pressure(machine.cgroup):
        assert machine.seconds_until_timeout(restart) == pytest.approx(10, rel=0.02)


def test_limits_stay_on_a_kernel_that_counts_no_pressure(machine):
    machine.share = 0.9
    with allow_for_pressure(machine.cgroup / "absent"):
        assert machine.seconds_until_timeout() == pytest.approx(10, rel=0.02)


@pytest.mark.parametrize(("slowness", "share", "seconds"), [(4, 0, 40), (4, 0.5, 80), (8, 1, 300), (100, 0, 300)])
def test_slowness_and_pressure_together_extend_a_limit_thirty_times_at_most(
    machine, monkeypatch, slowness, share, seconds
):
    monkeypatch.setenv("WORKSHOP_SLOWNESS", str(slowness))
    machine.share = share
    with allow_for_pressure(machine.cgroup):
        assert machine.seconds_until_timeout() == pytest.approx(seconds, rel=0.02)
        assert timeout_factor() == pytest.approx(seconds / 10)


def test_waiting_for_both_resources_at_once_saves_no_time_for_later(machine):
    def overloaded_for_a_minute():
        machine.share = 1 if machine.now < 60 else 0

    machine.resources = ["cpu", "io"]
    with allow_for_pressure(machine.cgroup):
        assert machine.seconds_until_timeout(overloaded_for_a_minute) < 90


@pytest.mark.parametrize(("login", "factor"), [(False, "10"), (True, "")])
def test_script_gets_the_factor_and_runs_as_it_is_written(machine, login, factor):
    machine.share = 0.9
    machine.sleep(1)
    script = "echo timeout 5 connect_timeout=15 factor=$TIME_FACTOR"
    with allow_for_pressure(machine.cgroup):
        command = remote_command(script, user=None, login=login, timeout=60, input=None, env={})
    with subprocess.Popen(["bash", "-c", command.line], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        assert shell.stdout.read().decode().endswith(f"timeout 5 connect_timeout=15 factor={factor}\n")


def test_command_on_the_host_allows_for_pressure_that_begins_after_it(tmp_path, monkeypatch):
    monkeypatch.setattr("labhelpers.lab.nodes.host._killable", lambda argv, timeout: argv)  # needs no root
    monkeypatch.delenv("WORKSHOP_SLOWNESS", raising=False)
    monkeypatch.setattr("labhelpers.common.pressure.total_seconds", time.monotonic)  # while its averages are still 0
    with allow_for_pressure(tmp_path):
        assert as_root(["sh", "-c", "sleep 1.5; echo done"], timeout=1).stdout == "done\n"
