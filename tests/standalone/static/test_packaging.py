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
from labhelpers.common.patroni.releases import RELEASES
from labhelpers.course.authoring.catalogue import clone_root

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
    requirements = {str(Requirement(item)) for item in [*conda, *pip] if item != python}
    assert requirements == named_in_pyproject()


def test_project_admits_patroni_from_the_oldest_to_the_newest_tested_version() -> None:
    versions = list(RELEASES)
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


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> zipfile.ZipFile:
    """The wheel of a copy of this clone, in which a user has worked. It has no .gitignore, as in a source archive."""
    source = tmp_path_factory.mktemp("source")
    for folder in ("labhelpers", "notebooks", "docs/examples"):
        shutil.copytree(ROOT / folder, source / folder, ignore=shutil.ignore_patterns("__pycache__", "mine"))
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, source)
    (source / "notebooks/mine").mkdir()
    (source / "notebooks/mine/private.ipynb").touch()
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=source, check=True)
    return zipfile.ZipFile(next(source.glob("dist/*.whl")))


def test_wheel_carries_the_packages_data_and_the_course_but_not_the_users_work(wheel: zipfile.ZipFile) -> None:
    names = set(wheel.namelist())
    playbook = {
        str(path.relative_to(ROOT)) for path in (ROOT / "labhelpers" / "lab" / "playbook").rglob("*") if path.is_file()
    }
    playbook = {name for name in playbook if "__pycache__" not in name}
    assert playbook
    assert names >= playbook
    assert {
        "labhelpers/py.typed",
        "labhelpers/jupyter/app_settings/overrides.json5",
        "labhelpers/jupyter/widgets/panel/panel.css",
        "labhelpers/recording/charts/widget.js",
        "labhelpers/trainer/batch/templates/report.html.j2",
        "labhelpers/material/notebooks/fr/07_failover.ipynb",
        "labhelpers/material/docs/examples/07_failover.md",
    } <= names
    assert any(name.endswith("entry_points.txt") for name in names)
    assert not any("private.ipynb" in name for name in names)


@pytest.mark.slow
def test_installed_package_has_the_chapters_and_asks_for_a_clone_where_it_needs_one(
    wheel: zipfile.ZipFile, tmp_path: Path
) -> None:
    wheel.extractall(tmp_path / "site")
    installed = set((tmp_path / "site").rglob("*"))

    def workshop(*arguments: str) -> subprocess.CompletedProcess[str]:
        variables = {"PYTHONPATH": str(tmp_path / "site"), "HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}
        argv = [sys.executable, "-B", "-P", "-m", "labhelpers.cli", *arguments]
        return subprocess.run(argv, env=variables, cwd=ROOT, capture_output=True, text=True, check=False)

    for command in ("test", "notebooks"):
        assert re.fullmatch("workshop: This command needs a clone of the course.*\n", workshop(command).stderr)
    assert not re.search(r"\./workshop|notebooks/mine", workshop("--help").stdout + workshop("run", "--help").stdout)
    assert "Chapters: 00" in workshop("run", "77").stderr.replace("The chapters are", "Chapters")
    assert set((tmp_path / "site").rglob("*")) == installed


def test_generated_files_agree_with_their_sources() -> None:
    notebooks.main(["--check"], standalone_mode=False)
