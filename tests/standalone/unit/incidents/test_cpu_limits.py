"""The files that a CPU limit writes, in a directory that is laid out like version 2 of cgroups."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.incidents import cpu_limits
from labhelpers.incidents.errors import IncidentNotPossibleError


@pytest.fixture
def cgroup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    cgroup = tmp_path / "workshop-test-unit" / "lxc.payload.pg-1"
    cgroup.mkdir(parents=True)
    monkeypatch.setattr(cpu_limits, "CGROUPS", tmp_path)
    monkeypatch.setattr(cpu_limits, "find_cgroup", lambda lab, node: cgroup)
    monkeypatch.setattr(cpu_limits, "as_root", lambda argv, input: Path(argv[-1]).write_text(input))
    return cgroup


@pytest.mark.parametrize(("percent", "limit"), [(50, "50000 100000"), (0.2, "1000 500000"), (0.1, "1000 1000000")])
def test_version_2_gets_a_quota_and_a_period_within_the_kernels_bounds(
    cgroup: Path, percent: float, limit: str
) -> None:
    limits, file = cpu_limits.CpuLimits("test-unit"), cgroup / "cpu.max"
    file.write_text("max 100000\n")
    assert not limits.is_limited("pg-1")
    limits.limit("pg-1", percent)
    assert file.read_text() == limit and limits.is_limited("pg-1")
    limits.lift("pg-1")
    assert file.read_text() == "max 100000"


def test_node_without_a_controller_is_refused_with_the_reason(cgroup: Path) -> None:
    with pytest.raises(IncidentNotPossibleError, match="no CPU controller"):
        cpu_limits.CpuLimits("test-unit").limit("pg-1", 1)
