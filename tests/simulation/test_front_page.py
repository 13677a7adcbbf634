"""The example in the docstring of ``labhelpers.simulation`` prints what it shows."""

from __future__ import annotations

import doctest

from labhelpers import simulation


def test_front_page_example_runs() -> None:
    results = doctest.testmod(simulation)
    assert results.attempted and not results.failed
