"""Waits on a scripted clock, beside a cgroup whose processes wait for the processor for a share of that time."""

from __future__ import annotations

import time

import pytest

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.stalls import allow_for_stalls, with_longer_limits
from labhelpers.common.waiting import timeout_factor, wait_until


class Machine:
    def __init__(self, cgroup):
        self.cgroup, self.now, self.stalled, self.share = cgroup, 0.0, 0.0, 0.0

    def sleep(self, seconds):
        seconds = max(seconds, 0.01)
        self.now, self.stalled = self.now + seconds, self.stalled + seconds * self.share
        figures = f"avg10={100 * self.share:.2f} avg60=0.00 avg300=0.00 total={self.stalled * 1e6:.0f}"
        (self.cgroup / "cpu.pressure").write_text(f"some {figures}\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n")

    def seconds_until_timeout(self, condition=lambda: False):
        begin = self.now
        with pytest.raises(WaitTimeoutError):
            wait_until(condition, goal="nothing", timeout=10, every=0.5)
        return self.now - begin


@pytest.fixture
def machine(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    monkeypatch.delenv("WORKSHOP_SLOWNESS", raising=False)
    monkeypatch.setattr(time, "monotonic", lambda: machine.now)
    monkeypatch.setattr(time, "sleep", machine.sleep)
    return machine


@pytest.mark.parametrize(("share", "seconds"), [(0, 10), (0.5, 20), (0.9, 100), (1, 300)])
def test_only_the_time_in_which_the_lab_could_run_counts_up_to_a_bound(machine, share, seconds):
    machine.share = share
    with allow_for_stalls(machine.cgroup):
        assert machine.seconds_until_timeout() == pytest.approx(seconds, rel=0.02)
        assert timeout_factor() == pytest.approx(seconds / 10)
    assert machine.seconds_until_timeout() == pytest.approx(10, rel=0.02) and timeout_factor() == 1


def test_restart_of_all_nodes_takes_no_time_from_a_wait(machine):
    def restart():
        machine.stalled = 0.0

    machine.stalled = 1000.0
    machine.sleep(1)
    with allow_for_stalls(machine.cgroup):
        assert machine.seconds_until_timeout(restart) == pytest.approx(10, rel=0.02)


def test_limits_stay_on_a_kernel_that_counts_no_stalls(machine):
    machine.share = 0.9
    with allow_for_stalls(machine.cgroup / "absent"):
        assert machine.seconds_until_timeout() == pytest.approx(10, rel=0.02)


def test_limits_inside_a_script_grow_and_settings_do_not(machine):
    script = "timeout {} psql 'connect_timeout={}'; patronictl edit-config -s retry_timeout=10; %%on e1 --timeout 9"
    machine.share = 0.9
    machine.sleep(1)
    with allow_for_stalls(machine.cgroup):
        assert with_longer_limits(script.format(5, 3)) == script.format(50, 30)
    assert with_longer_limits(script.format(5, 3)) == script.format(5, 3)
