"""Packaging: all lists of dependencies agree, and all data files are installed."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
import yaml
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from labhelpers.cli.notebooks import notebooks
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.simulation.patroni_versions import supported_versions

ROOT = clone_root()
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
USERS_LIST = ("jupyterlab", "ipywidgets", "papermill", "nbval", "plotly", "pandas", "fabric", "psycopg")


def named_in_pyproject() -> set[str]:
    project = PYPROJECT["project"]
    extras = [item for items in project["optional-dependencies"].values() for item in items]
    return {str(Requirement(item)) for item in [*project["dependencies"], *extras]}


def test_environment_yml_and_pyproject_name_the_same_dependencies() -> None:
    dependencies = yaml.safe_load((ROOT / "environment.yml").read_text(encoding="utf-8"))["dependencies"]
    conda = [item for item in dependencies if isinstance(item, str)]
    pip = [item for group in dependencies if isinstance(group, dict) for item in group["pip"]]
    python = next(item for item in conda if item.startswith("python>") or item.startswith("python="))
    assert python.removeprefix("python") == PYPROJECT["project"]["requires-python"]
    requirements = {str(Requirement(item)) for item in [*conda, *pip] if item not in (python, "pip")}
    assert requirements == named_in_pyproject()


def test_project_admits_patroni_from_the_oldest_to_the_newest_tested_version() -> None:
    versions = supported_versions()
    [requirement] = [Requirement(item) for item in named_in_pyproject() if item.startswith("patroni")]
    assert requirement.specifier == f">={versions[0]},<={versions[-1]}"


@pytest.mark.slow
def test_conda_finds_the_packages_of_environment_yml() -> None:
    """The packages in its pip section do not come from conda."""
    conda = next(filter(None, map(shutil.which, ("micromamba", "mamba", "conda"))), None)
    if conda is None:
        pytest.skip("neither conda, mamba nor micromamba is on this machine")
    result = subprocess.run(
        [conda, "env", "create", "--dry-run", "--name", "workshop-dry-run", "--file", "environment.yml"],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr


def test_required_packages_are_declared_and_used() -> None:
    dependencies = {canonicalize_name(Requirement(item).name) for item in PYPROJECT["project"]["dependencies"]}
    assert dependencies >= set(USERS_LIST)
    code = "\n".join(
        path.read_text(encoding="utf-8") for top in ("labhelpers", "tests") for path in (ROOT / top).rglob("*.py")
    )
    for package in USERS_LIST:
        assert re.search(rf"^\s*(import|from) {package}\b", code, re.MULTILINE), package


def test_wheel_carries_the_packages_data(tmp_path: Path) -> None:
    subprocess.run(
        [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(tmp_path)],
        cwd=ROOT,
        check=True,
        capture_output=True,
    )
    [wheel] = tmp_path.glob("*.whl")
    names = set(zipfile.ZipFile(wheel).namelist())
    playbook = {
        str(path.relative_to(ROOT)) for path in (ROOT / "labhelpers" / "lab" / "playbook").rglob("*") if path.is_file()
    }
    playbook = {name for name in playbook if "__pycache__" not in name}
    assert playbook
    assert names >= playbook
    assert {
        "labhelpers/py.typed",
        "labhelpers/jupyter/widgets/panel/panel.css",
        "labhelpers/recording/charts/widget.js",
        "labhelpers/trainer/batch/templates/report.html.j2",
        "labhelpers/requirements.lock",
    } <= names
    assert any(name.endswith("entry_points.txt") for name in names)


def test_generated_files_agree_with_their_sources() -> None:
    notebooks.main(["--check"], standalone_mode=False)
