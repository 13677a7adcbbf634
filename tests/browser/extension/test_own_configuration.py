"""The course opens in its own folder, whatever the user's Jupyter configuration says about folders."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from tests.support.jupyterlab import open_notebook, page_of, run_cell, save, serving_without_lab

SETTINGS = {
    "root_dir": "ServerApp LabApp NotebookApp ContentsManager FileContentsManager AsyncLargeFileManager "
    "MappingKernelManager AsyncMappingKernelManager FileCheckpoints AsyncFileCheckpoints",
    "preferred_dir": "ServerApp LabApp ContentsManager FileContentsManager AsyncLargeFileManager",
    "notebook_dir": "ServerApp LabApp NotebookApp",
    "checkpoint_dir": "FileCheckpoints AsyncFileCheckpoints",
    "file_to_run": "ServerApp LabApp",
    "workspaces_dir": "LabApp",
    "app_settings_dir": "LabApp",
}


@pytest.mark.parametrize("folder", ["elsewhere", "removed"])
def test_course_opens_runs_and_saves_in_its_own_folder(browser: Browser, tmp_path: Path, folder: str) -> None:
    for name in ("configuration", "elsewhere"):
        (tmp_path / name).mkdir()
    lines = [f"c.{owner}.{key} = '{tmp_path / folder}'\n" for key in SETTINGS for owner in SETTINGS[key].split()]
    for application in ("server", "lab", "notebook"):
        (tmp_path / f"configuration/jupyter_{application}_config.py").write_text("".join(lines))
    with serving_without_lab(tmp_path) as jupyterlab, page_of(browser) as page:
        open_notebook(page, jupyterlab, jupyterlab.write_notebook("where", "import os; print(os.getcwd())"))
        expect(run_cell(page, "getcwd").locator(".jp-OutputArea")).to_have_text(str(jupyterlab.notebooks / "own"))
        assert Path(json.loads(page.locator("#jupyter-config-data").text_content() or "")["serverRoot"]).name == "mine"
        save(page)
        assert (jupyterlab.notebooks / "own/.ipynb_checkpoints/where-checkpoint.ipynb").exists()
    assert list((tmp_path / folder).glob("*")) == []
    assert "from LabApp" not in (tmp_path / "server.log").read_text()
