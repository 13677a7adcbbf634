"""Each module has a JupyterLab of its own, without a lab."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.browser import browser, page, pytest_runtest_makereport
from tests.support.jupyterlab import JupyterLab, serving_without_lab

__all__ = ["browser", "page", "pytest_runtest_makereport"]


@pytest.fixture(scope="module")
def jupyterlab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JupyterLab]:
    with serving_without_lab(tmp_path_factory.mktemp("jupyterlab")) as server:
        yield server
