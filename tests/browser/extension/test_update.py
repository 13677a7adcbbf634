"""An update of the course reaches a browser that has already loaded the extension."""

from __future__ import annotations

import os
import shutil
import time
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from labhelpers.jupyter import settings
from tests.support.jupyterlab import await_in_page, page_of, serving_without_lab


def test_browser_gets_each_new_version(browser: Browser, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first version is in a folder ``static``, which JupyterLab tells browsers to keep for a year."""
    extensions = shutil.copytree(settings.LABEXTENSIONS, tmp_path / "labextensions")
    monkeypatch.setattr(settings, "LABEXTENSIONS", extensions)
    package = extensions / "patroni-workshop/package.json"
    manifest = package.read_text()
    shutil.copytree(package.with_name("src"), package.with_name("static"))
    package.write_text(manifest.replace("src/", "static/"))
    with serving_without_lab(tmp_path) as server, page_of(browser) as page:
        for version, folder in enumerate(["static", "src", "src"], start=1):
            module = package.with_name(folder) / "flow.js"
            module.write_text(f"{module.read_text()}window.version = {version};\n")
            modified = time.time() - 60 + version  # Last-Modified counts whole seconds, and a page may load in less
            os.utime(module, (modified, modified))
            page.goto(server.url("lab"))
            await_in_page(page, "window.version")
            assert page.evaluate("window.version") == version
            page.goto("about:blank")
            package.write_text(manifest)
