"""The lock file pins and hashes every dependency, for each supported Python version."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import NormalizedName, canonicalize_name

from labhelpers.course.authoring.catalogue import clone_root
from tests.standalone.static.test_packaging import named_in_pyproject

ROOT = clone_root()
LOCK = (ROOT / "labhelpers" / "requirements.lock").read_text(encoding="utf-8")
SIMULATOR_LOCK = (ROOT / "labhelpers" / "requirements-simulate.lock").read_text(encoding="utf-8")
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
PYTHONS = ("3.13", "3.14", "3.15")
SOURCES = ("python-etcd", "ydiff")
"""Packages without a wheel. They are pure Python, and setuptools builds them."""


def locked(lock: str = LOCK) -> dict[NormalizedName, tuple[str, list[str]]]:
    """Each package of the lock with its version and hashes."""
    packages = {}
    for entry in re.split(r"\n(?=\S)", lock.strip()):
        match = re.match(r"([A-Za-z0-9._-]+)(?:\[[^]]*\])?==([^\s;\\]+)", entry)
        assert match, entry[:80]
        packages[canonicalize_name(match[1])] = (match[2], re.findall(r"--hash=sha256:[0-9a-f]{64}", entry))
    return packages


def test_lock_pins_every_dependency_with_hashes() -> None:
    packages = locked()
    for item in named_in_pyproject():
        requirement = Requirement(item)
        version, hashes = packages[canonicalize_name(requirement.name)]
        assert requirement.specifier.contains(version, prereleases=True), item
        assert hashes
    assert all(hashes for _, hashes in packages.values())


def test_container_image_has_the_same_packages_but_those_for_tests() -> None:
    packages, own_packages = locked((ROOT / "container" / "requirements.lock").read_text(encoding="utf-8")), locked()
    assert packages == {name: entry for name, entry in own_packages.items() if name in packages}
    project = PYPROJECT["project"]
    dependencies = {canonicalize_name(Requirement(item).name) for item in project["dependencies"]}
    only_for_tests = {"hypothesis", "mypy", "playwright", "ruff"}
    assert (
        dependencies <= packages.keys()
        and not only_for_tests & packages.keys()
        and only_for_tests < own_packages.keys()
    )


def test_simulator_lock_is_a_small_part_of_the_lock() -> None:
    packages = locked(SIMULATOR_LOCK)
    assert packages == {name: entry for name, entry in locked().items() if name in packages}
    assert len({*packages, "pip", "setuptools", "patroni-workshop"}) <= 45


def test_simulator_lock_has_its_dependency_group_and_the_build_backend() -> None:
    group = {str(Requirement(item)) for item in PYPROJECT["dependency-groups"]["simulate"]}
    assert set(PYPROJECT["build-system"]["requires"]) <= group <= named_in_pyproject()
    assert {canonicalize_name(Requirement(item).name) for item in group} <= locked(SIMULATOR_LOCK).keys()


@pytest.mark.parametrize(
    ("recipe", "lock"),
    [
        ("Containerfile", "container/requirements.lock"),
        ("docs/simulate.md", "labhelpers/requirements-simulate.lock"),
        (".github/workflows/tests.yml", "labhelpers/requirements-simulate.lock"),
    ],
)
def test_recipe_installs_the_locked_setuptools_first_and_builds_without_isolation(recipe: str, lock: str) -> None:
    text = (ROOT / recipe).read_text(encoding="utf-8")
    command = f"grep -A2 '^setuptools==' {lock}"
    assert re.search(rf"{re.escape(command)}.*-r \S*setuptools.txt.*-r {lock}", text, re.DOTALL)
    assert "--no-build-isolation --use-pep517" in text
    entry = subprocess.check_output(command, shell=True, cwd=ROOT, text=True)
    assert locked(entry) == {"setuptools": locked()[canonicalize_name("setuptools")]}


@pytest.mark.parametrize("lock", [LOCK, SIMULATOR_LOCK], ids=["course", "simulator"])
def test_lock_names_no_host(lock: str) -> None:
    assert "://" not in lock
    assert not re.search(r"^\s*--(index|extra|find|trusted)", lock, re.MULTILINE)


def locked_for(python: str) -> dict[NormalizedName, str]:
    """Each package that the lock has for that Python, by its whole entry: version and hashes, without the marker."""
    environment = {"python_version": python, "python_full_version": f"{python}.5"}
    versions = {}
    for entry in re.split(r"\n(?=\S)", LOCK.strip()):
        line, _, hashes = entry.partition("\\\n")
        requirement = Requirement(line.strip())
        if requirement.marker is None or requirement.marker.evaluate(environment):
            name = canonicalize_name(requirement.name)
            assert name not in versions, f"{name} is there twice for Python {python}"
            requirement.marker = None
            versions[name] = f"{requirement} \\\n{hashes}"
    return versions


@pytest.mark.parametrize("python", PYTHONS)
def test_lock_has_every_dependency_for_each_python_of_the_project(python: str) -> None:
    assert SpecifierSet(PYPROJECT["project"]["requires-python"]).contains(f"{python}.0")
    packages = locked_for(python)
    for item in named_in_pyproject():
        requirement = Requirement(item)
        entry = packages.get(canonicalize_name(requirement.name))
        assert entry, f"{item} is not locked for Python {python}"
        [version] = Requirement(entry.partition("\\")[0]).specifier
        assert requirement.specifier.contains(version.version, prereleases=True), item


def test_project_allows_no_other_python_than_the_lock_is_made_for() -> None:
    python_versions = SpecifierSet(PYPROJECT["project"]["requires-python"])
    assert [f"3.{minor}" for minor in range(8, 20) if f"3.{minor}.5" in python_versions] == list(PYTHONS)


def test_ci_tries_the_newest_and_the_oldest_supported_python() -> None:
    assert (ROOT / ".python-version").read_text(encoding="utf-8") == f"{PYTHONS[-1]}\n"
    assert f"oldest_python={PYTHONS[0]} " in (ROOT / ".ci" / "run").read_text(encoding="utf-8")


@pytest.mark.parametrize("python", PYTHONS)
def test_lock_omits_packages_that_slow_startup(python: str) -> None:
    """docs/contributing/locks.md says why, and how the lock is made without them."""
    assert not locked_for(python).keys() & {"rfc3987-syntax", "lark"}


@pytest.mark.long
@pytest.mark.parametrize("python", PYTHONS)
def test_lock_can_be_installed_without_a_compiler(python: str, tmp_path: Path) -> None:
    """pip reads markers for the Python that it runs on, so it gets the entries of the other one without them."""
    entries = tmp_path / "requirements.txt"
    wheels = [entry for name, entry in locked_for(python).items() if name not in SOURCES]
    entries.write_text("\n".join(wheels) + "\n", encoding="utf-8")
    result = subprocess.run(
        [sys.executable, "-m", "pip", "install", "--dry-run", "--quiet", "--ignore-installed", "--no-deps",
         "--require-hashes", "--only-binary=:all:", "--python-version", python, "--target", str(tmp_path / "site"),
         "-r", str(entries)],
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert result.returncode == 0, result.stderr


@pytest.mark.slow
def test_packages_without_a_wheel_are_built_from_a_directory_and_no_index(tmp_path: Path) -> None:
    """As at a site that has the lock's packages on a disk. Only the installed setuptools can build them."""
    entries = tmp_path / "requirements.txt"
    packages = locked_for(f"{sys.version_info.major}.{sys.version_info.minor}")
    entries.write_text("\n".join(packages[canonicalize_name(name)] for name in SOURCES) + "\n")
    download = ["-m", "pip", "download", "--quiet", "--no-deps", "--dest", str(tmp_path / "disk")]
    install = [
        "-m",
        "labhelpers.lifecycle.python_packages",
        "--no-deps",
        "--no-build-isolation",
        "--target",
        str(tmp_path / "site"),
    ]
    offline_variables = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path / "disk"), "PIP_CONFIG_FILE": os.devnull}
    for argv, settings in ((download, {}), (install, {**offline_variables, "HOME": str(tmp_path)})):
        result = subprocess.run(
            [sys.executable, *argv, "--require-hashes", "-r", str(entries)],
            cwd=ROOT,
            env={**os.environ, **settings},
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == 0, result.stderr
    assert {"etcd", "ydiff.py"} <= {path.name for path in (tmp_path / "site").iterdir()}
