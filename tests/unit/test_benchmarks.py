"""The benchmarks' evaluation of their measurements. Measuring itself needs a machine and is not tested here."""

from __future__ import annotations

import pytest

import benchmarks.__main__ as whole
from labhelpers.common.errors import LabError


def test_all_but_the_long_one_run_unless_asked_for() -> None:
    names = [benchmark.name for benchmark in whole.chosen([], loss=False)]
    assert names == ["lab", "sizing", "goto", "newcomer"]
    assert [benchmark.name for benchmark in whole.chosen([], loss=True)] == [*names, "loss"]
    assert [benchmark.name for benchmark in whole.chosen(["goto", "lab"], loss=False)] == ["lab", "goto"]
    assert [benchmark.name for benchmark in whole.chosen(["lab"], loss=True)] == ["lab", "loss"]


@pytest.mark.parametrize("benchmark", whole.BENCHMARKS, ids=lambda benchmark: benchmark.name)
def test_every_benchmark_takes_the_arguments_it_is_called_with(
    benchmark: whole.Benchmark, capsys: pytest.CaptureFixture[str]
) -> None:
    """``--help`` after them: they are parsed, and nothing runs."""
    help_benchmark = whole.Benchmark(benchmark.name, benchmark.title, (*benchmark.arguments, "--help"))
    with pytest.raises(SystemExit) as exit_info:
        help_benchmark.run()
    assert exit_info.value.code == 0
    assert f"benchmarks.{benchmark.name}" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("problem", "told"),
    [(LabError("no way out"), "✗ no way out"), (AssertionError("no commit"), "✗ AssertionError('no commit')")],
)
def test_one_that_fails_is_told_and_keeps_what_it_said(problem: Exception, told: str) -> None:
    class Failing(whole.Benchmark):
        def run(self) -> int:
            print("| half | a table |")
            raise problem

    lab = whole.BENCHMARKS[0]
    section = whole.measure(Failing(lab.name, lab.title, lab.arguments))
    assert not section.reached
    assert section.text == f"| half | a table |\n\n{told}"
    text = whole.report([section])
    assert "## How long a lab takes ✗" in text and "`python -m benchmarks.lab --runs 3 --from-nothing`" in text
