"""The file ``./workshop``: what it creates, what it leaves alone, and what it prints before anything is installed."""

from __future__ import annotations

import base64
import fcntl
import http.server
import os
import re
import shutil
import subprocess
import sys
import threading
import tomllib
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pexpect
import pytest

from labhelpers.cli.start import start
from labhelpers.common import schemas
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.lifecycle.python_packages import INHERITED
from tests.support.documents import read_document

ROOT = clone_root()
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
BASE_PYTHON = os.path.realpath(sys.executable)


def test_bootstrap_is_an_executable_posix_script() -> None:
    script = ROOT / "workshop"
    assert script.stat().st_mode & 0o111 == 0o111
    assert script.read_text(encoding="utf-8").startswith("#!/bin/sh\n")
    subprocess.run(["sh", "-n", str(script)], check=True)


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """What a newcomer has: this course without its environment, at a path with a space."""
    root = tmp_path / "my course"
    shutil.copytree(ROOT / "labhelpers", root / "labhelpers", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("workshop", "pyproject.toml", "README.md"):
        shutil.copy(ROOT / name, root / name)
    return root


def typed(*argv: object, **variables: str) -> subprocess.CompletedProcess[str]:
    """A newcomer's shell: no environment is on its path."""
    environ = {"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", "WORKSHOP_PYTHON": BASE_PYTHON, **variables}
    return subprocess.run([*map(str, argv)], env=environ, capture_output=True, text=True, check=False, timeout=300)


def fake_tools(clone: Path, scripts: dict[str, str]) -> Path:
    """Return a new directory beside the clone, with these shell scripts as programs."""
    tools = clone.parent / "tools"
    tools.mkdir()
    for name, script in scripts.items():
        (tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (tools / name).chmod(0o755)
    return tools


def fake_environment(clone: Path, installer: str = "exit 1") -> None:
    """Give the clone an empty environment of the launcher's, in which a shell command stands for pip."""
    python = clone / ".venv/bin/python"
    python.parent.mkdir(parents=True)
    python.write_text(f"#!/bin/sh\ncase $* in *python_packages*) {installer} ;; esac\n")
    python.chmod(0o755)
    (clone / ".venv/.workshop-created").touch()


def without_lxc(clone: Path, **scripts: str) -> str:
    """Make the clone miss a package, and return a ``PATH`` whose apt fails and whose ``sudo`` grants nothing."""
    packages = clone / "labhelpers/lab/playbook/files/host_packages.py"
    packages.write_text(packages.read_text().replace("lxc-start", "not-installed"))
    apt = "touch \"$0.ran\"; echo 'E: Unable to locate package'; exit 100"
    fakes = {"sudo": 'shift 2; exec "$@"', "unshare": "", "dpkg": "", "systemd-detect-virt": "false", "apt-get": apt}
    return f"{fake_tools(clone, fakes | scripts)}:/usr/bin:/bin"


def test_bootstrap_says_which_python_it_needs(clone: Path) -> None:
    fake = clone.parent / "python3"
    fake.write_text("#!/bin/sh\nexit 1\n")
    fake.chmod(0o755)
    result = typed(clone / "workshop", "up", WORKSHOP_PYTHON=str(fake))
    assert result.returncode == 1
    assert "is not a Python from 3.13 to 3.15" in result.stderr
    french = typed(clone / "workshop", "up", WORKSHOP_PYTHON=str(fake), LANG="fr_FR.UTF-8")
    assert "n'est pas un Python de 3.13 à 3.15" in french.stderr
    assert not (clone / ".venv").exists()


def test_newest_python_on_the_path_is_used(clone: Path) -> None:
    tools = fake_tools(clone, {name: f"echo {name}" for name in ("python3", "python3.13", "python3.15")})
    result = typed(clone / "workshop", "--help", PATH=f"{tools}:/usr/bin:/bin", WORKSHOP_PYTHON="")
    assert set(result.stdout.split()) == {"python3.15"}


@pytest.mark.parametrize("is_ours", [True, False])
def test_chosen_python_replaces_only_the_launchers_own_environment(clone: Path, is_ours: bool) -> None:
    fake_environment(clone, "true")
    program = clone / ".venv/bin/workshop"
    program.write_text("#!/bin/sh\necho ran\n")
    program.chmod(0o755)
    assert typed(clone / "workshop", "notebooks").stdout == "ran\n"
    (clone / ".venv/bin/python").write_text("#!/bin/sh\ncase $* in *'sys.version !='*) exit 1 ;; esac\n")
    assert typed(clone / "workshop", "notebooks", WORKSHOP_PYTHON="").stdout == "ran\n"
    if not is_ours:
        (clone / ".venv/.workshop-created").unlink()
    result = typed(clone / "workshop", "notebooks", PIP_NO_INDEX="1")
    assert ("Making the Python environment" if is_ours else "another Python than WORKSHOP_PYTHON") in result.stderr
    assert program.exists() != is_ours


def test_ansible_starts_without_a_warning() -> None:
    result = typed(Path(sys.executable).with_name("ansible-playbook"), "--version")
    assert result.returncode == 0 and "DSA" not in result.stderr


def test_systems_python_can_import_what_the_playbook_runs() -> None:
    """On Debian 12, it is older than the course's."""
    modules = "labhelpers.lab.playbook.files.preflight, labhelpers.lifecycle.snapshots.disks.__main__"
    subprocess.run(["/usr/bin/python3", "-BS", "-c", f"import {modules}"], cwd=ROOT, check=True)


@pytest.mark.parametrize("language", ["en", "fr"])
def test_help_before_the_installation_names_the_options_of_start(clone: Path, language: str) -> None:
    text = typed(clone / "workshop", "start", "--help", WORKSHOP_LANGUAGE=language).stdout
    options = [parameter.opts[0] for parameter in start.params]
    assert options and [option for option in options if option not in text] == []


def test_simulate_installs_no_system_package_and_names_the_one_that_python_lacks(clone: Path) -> None:
    with (clone / "labhelpers/__init__.py").open("a") as file:
        file.write("import sys; sys.modules['ensurepip'] = None\n")
    result = typed(clone / "workshop", "simulate", "patroni.yml", PATH=without_lxc(clone))
    assert result.returncode == 1
    assert result.stderr.endswith(
        f"sudo apt-get update && sudo apt-get install python3.{sys.version_info.minor}-venv\n"
    )
    assert not (clone.parent / "tools/apt-get.ran").exists()


@pytest.mark.parametrize(
    ("command", "message"), [("start", "Python packages"), ("test", "Python packages"), ("up", "can't run the lab")]
)
def test_no_lab_package_is_installed_where_no_node_can_run(command: str, message: str, clone: Path) -> None:
    fake_environment(clone)
    result = typed(clone / "workshop", command, PATH=without_lxc(clone, unshare="exit 1"))
    assert message in result.stderr
    assert not (clone.parent / "tools/apt-get.ran").exists()


@pytest.mark.parametrize("command", ["notebooks", "slides", "book"])
def test_command_without_a_lab_installs_no_lab_package(command: str, clone: Path) -> None:
    fake_environment(clone)
    assert "Python packages" in typed(clone / "workshop", command, PATH=without_lxc(clone)).stderr
    assert not (clone.parent / "tools/apt-get.ran").exists()


def test_failure_of_the_installation_beside_the_environment_is_reported(clone: Path) -> None:
    fake_environment(clone, "true")
    result = typed(clone / "workshop", "start", PATH=without_lxc(clone))
    assert result.returncode == 1
    assert re.search("Python packages.*system packages: lxc.*lacks a package", result.stderr, re.DOTALL), result.stderr


@pytest.mark.parametrize("command", ["up", "warmup"])
def test_command_installs_the_labs_packages_without_the_launcher(command: str, clone: Path) -> None:
    variables = {"PATH": without_lxc(clone), "PYTHONPATH": str(clone), "WORKSHOP_STATE": str(clone.parent / "state")}
    result = typed(sys.executable, "-P", "-m", "labhelpers.cli", command, WORKSHOP_LOG="", **variables)
    assert result.returncode == 1
    assert re.search("system packages: lxc.*lacks a package.*apt-get install.* lxc", result.stderr, re.DOTALL)


@pytest.mark.parametrize("options", [[], ["--debug"]])
def test_simulate_installs_only_its_own_packages(options: list[str], clone: Path) -> None:
    fake_environment(clone, 'for file; do :; done; [ ! -s "$file" ]')
    (clone / "labhelpers" / "requirements-simulate.lock").write_text("no simulator package\n")
    (clone / "labhelpers" / "requirements.lock").write_text("no course package\n")
    assert typed(clone / "workshop", *options, "simulate", "patroni.yml").returncode == 1
    assert (clone / ".venv" / "packages.txt").read_text() == "no simulator package\n"


def test_bootstrap_tolerates_a_file_vanishing_during_find(clone: Path) -> None:
    """Another ./workshop is at work in the same clone, say: find then ends with 1."""
    tools = fake_tools(clone, {"id": "echo 1000", "find": "exit 1"})
    result = typed(clone / "workshop", "up", PATH=f"{tools}:/usr/bin:/bin", WORKSHOP_PYTHON="/bin/false")
    assert "is not a Python from 3.13 to 3.15" in result.stderr


@pytest.mark.parametrize("command", ["notebooks", "doctor"])
def test_lost_run_bits_get_a_remedy_that_works(command: str, clone: Path) -> None:
    for script in (clone / "labhelpers").rglob("*.sh"):
        script.chmod(0o644)
    fake_environment(clone)
    result = typed(clone / "workshop", command)
    subprocess.run(result.stderr.partition("not executable. Type: ")[2], shell=True, check=True)
    assert "not executable" in result.stderr and "not executable" not in typed(clone / "workshop", command).stderr


@pytest.mark.root
@pytest.mark.parametrize(
    ("command", "message"),
    [("doctor", "needs Debian, and this is Fedora"), ("up", "this is Fedora"), ("start", "Python packages")],
)
def test_another_system_is_sent_to_the_container_and_gets_no_package(command: str, message: str, clone: Path) -> None:
    """The system is imitated: Debian's marks and tools, and /proc, are hidden in a mount namespace."""
    imitation = """set -e; cd "$0"; mkdir -p etc/u etc/w usr/u usr/w
        for top in etc usr; do mount -t overlay test -o lowerdir=/$top,upperdir=$top/u,workdir=$top/w /$top; done
        rm -f /usr/bin/apt-get /usr/bin/lxc-start /etc/debian_version /etc/os-release
        echo NAME=Fedora >/etc/os-release
        mount -t tmpfs test /proc
        exec "$@" 2>&1"""
    fake_environment(clone)
    output = typed("unshare", "-mn", "sh", "-c", imitation, clone.parent, clone / "workshop", command).stdout
    assert message in output and "apt" not in output and "Traceback" not in output
    assert command == "start" or "docker compose up" in output


def test_informational_commands_install_nothing(clone: Path) -> None:
    before = set(clone.rglob("*"))
    link = clone.parent / "bin-workshop"
    link.symlink_to(clone / "workshop")
    assert typed(link, "--version").stdout == f"workshop {PYPROJECT['project']['version']}\n"
    assert "Construire le lab" in typed(link, "--help", WORKSHOP_LANGUAGE="fr").stdout
    assert typed(link, "test", "--help").stdout == typed(link, "--help").stdout
    assert typed(link).stdout == typed(link, "--help").stdout
    assert typed(link, _WORKSHOP_COMPLETE="bash_source").stdout == ""
    assert re.search(r"^[✓→] root ", typed(link, "doctor").stdout, re.MULTILINE)
    assert read_document(typed(link, "doctor", "--json").stdout, schemas.DoctorJson)["machine"]
    assert set(clone.rglob("*")) == before


@pytest.mark.parametrize("module", ["lifecycle.bootstrap", "lifecycle.python_packages"])
def test_code_run_before_installation_needs_only_the_standard_library(module: str) -> None:
    subprocess.run([sys.executable, "-S", "-c", f"import labhelpers.{module}"], cwd=ROOT, check=True)


def test_first_setup_imports_nothing_from_the_working_directory(clone: Path) -> None:
    """As root, that would be somebody else's code run as root."""
    other_directory, marker = clone.parent / "theirs", clone.parent / "ran"
    other_directory.mkdir()
    for name in {"pip", *sys.stdlib_module_names}:
        (other_directory / f"{name}.py").write_text(f"open({str(marker)!r}, 'a').write({name + ' '!r})\n")
    (clone / "labhelpers" / "requirements.lock").write_text(
        "no package\n"
    )  # With a complete environment, the command ends here.
    result = typed("env", "-C", other_directory, clone / "workshop", "notebooks")
    assert "the Python packages could not be installed" in result.stderr
    assert (clone / ".venv/bin/pip").exists()
    assert not marker.exists(), marker.read_text()


def failed_installation(clone: Path) -> str:
    """Return what the launcher says where no package can be downloaded."""
    result = typed(clone / "workshop", "notebooks", PIP_NO_INDEX="1")
    assert result.returncode == 1
    return result.stderr


def install_fake_command(clone: Path, command: str) -> None:
    """Let the launcher finish an environment, whose ``workshop`` prints a word."""
    fake_environment(clone, "true")
    (clone / ".venv/bin/python").rename(clone / "python3.13")
    (clone / ".venv/bin/python").symlink_to(clone / "python3.13")
    (clone / ".venv/bin/workshop").write_text("#!/bin/sh\necho environment\n")
    (clone / ".venv/bin/workshop").chmod(0o755)
    assert typed(clone / "workshop", command).stdout == "environment\n"


@pytest.mark.parametrize("change", ["python", "lock"])
def test_environment_is_used_until_its_python_or_the_lock_changes(change: str, clone: Path) -> None:
    install_fake_command(clone, "notebooks")
    assert typed(clone / "workshop", "simulate", WORKSHOP_PYTHON=f"{clone}/python3.13").stdout == "environment\n"
    if change == "python":
        (clone / ".venv/bin/python").unlink()
        (clone / ".venv/bin/python").symlink_to(shutil.copy(clone / "python3.13", clone / "python3.15"))
    else:
        (clone / "labhelpers/requirements.lock").write_text("another package\n")
    assert typed(clone / "workshop", "--version").stdout.startswith("workshop ")


def test_simulators_environment_serves_no_other_command(clone: Path) -> None:
    install_fake_command(clone, "simulate")
    assert (
        typed(clone / "workshop", "--debug", "simulate", WORKSHOP_PYTHON=f"{clone}/python3.13").stdout
        == "environment\n"
    )
    assert typed(clone / "workshop", "--version").stdout.startswith("workshop ")


def test_users_own_environment_survives_failed_installations(clone: Path) -> None:
    fake_environment(clone)
    (clone / ".venv/.workshop-created").rename(clone / ".venv/mine")
    for _ in range(2):
        assert "packages could not be installed" in failed_installation(clone)
    assert (clone / ".venv/mine").exists()


@pytest.mark.parametrize(("output", "is_kept"), [("NewConnectionError", True), ("Prepared 3 packages", False)])
def test_failed_update_spoils_the_environment_only_if_it_changed_it(output: str, is_kept: bool, clone: Path) -> None:
    fake_environment(clone, f"echo {output}; exit 1")
    (clone / ".venv/.workshop-stamp").write_text("of an earlier commit")
    (clone / ".venv/.workshop-place").write_text(f"{clone}\n")
    assert ("there is no connection" in failed_installation(clone)) is is_kept
    assert (clone / ".venv/.workshop-unfinished").exists() is not is_kept


@pytest.mark.parametrize("files", [["mine"], ["mine", ".workshop-stamp", ".workshop-unfinished"]])
def test_unusable_environment_without_the_mark_is_named_and_kept(files: list[str], clone: Path) -> None:
    (clone / ".venv").mkdir()
    for name in files:
        (clone / ".venv" / name).touch()
    assert re.search(f"{clone}/.venv is not a working .* Remove or rename", failed_installation(clone))
    assert {path.name for path in (clone / ".venv").iterdir()} == set(files)


def test_launchers_own_incomplete_environment_is_made_again(clone: Path) -> None:
    fake_environment(clone)
    failed_installation(clone)
    (clone / ".venv/half-installed").touch()
    assert "Making the Python environment" in failed_installation(clone)
    assert not (clone / ".venv/half-installed").exists()


def test_only_its_owner_reads_the_installations_log(clone: Path) -> None:
    fake_environment(clone)
    (clone / ".venv.log").touch(0o644)
    failed_installation(clone)
    assert (clone / ".venv.log").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("setting", ["https_proxy", "HTTP_PROXY", "apt", "PIP_PROXY"])
def test_proxy_that_cannot_be_parsed_gets_one_sentence_and_reaches_no_log(setting: str, clone: Path) -> None:
    address = "http://ada:s3cret#pw@127.0.0.1:9"
    fakes = {
        "apt-config": f"""echo 'Acquire::http::Proxy "{address}";'""" if setting == "apt" else "",
    }
    variables = {"PATH": f"{fake_tools(clone, fakes)}:/usr/bin:/bin", setting: address}
    fake_environment(clone, f'exec {sys.executable} "$@"')
    (clone / "labhelpers" / "requirements-simulate.lock").write_text("no package\n")
    result = typed(clone / "workshop", "simulate", "patroni.yml", **variables)
    assert result.returncode == 1
    assert "percent-encoding" in result.stderr.splitlines()[-1]
    assert "s3cret" not in result.stderr + "".join(log.read_text() for log in clone.glob(".venv.log"))


def test_launcher_installs_the_locked_setuptools_first_and_builds_without_isolation(clone: Path) -> None:
    fake_environment(clone, "case $* in *--no-build-isolation*-r\\ *) grep -o '^[a-z].*==' \"${0%/*/*}\"/*.txt; esac")
    typed(clone / "workshop", "simulate", "patroni.yml")
    packages = re.findall(r"^(\S+)==$", (clone / ".venv.log").read_text(), re.MULTILINE)
    assert packages[0] == "setuptools" and "ydiff" in packages


def test_installation_counts_its_seconds_and_ends_with_one_sentence_at_ctrl_c(clone: Path) -> None:
    fake_environment(clone, "exec sleep 60")
    variables = {"PATH": "/usr/bin:/bin", "WORKSHOP_PYTHON": BASE_PYTHON}
    terminal = pexpect.spawn(str(clone / "workshop"), ["notebooks"], env=variables, timeout=60)
    terminal.expect(rb"\d+ s\x1b")
    terminal.sendintr()
    assert terminal.read().endswith(b"s\r\nworkshop: interrupted. Run the command again to continue.\r\n")
    assert terminal.wait() == 130
    with (clone / ".venv.lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize(
    ("variables", "file"),
    [
        ({}, "user = true"),
        ({}, "target = /tmp/elsewhere\nprefix = /tmp/elsewhere"),
        ({}, "constraint = /etc/constraints.txt\nno-binary = :all:"),
        ({"PIP_USER": "1", "PIP_TARGET": "/tmp/elsewhere", "PIP_PREFIX": "/tmp/elsewhere"}, ""),
        ({"PIP_CONSTRAINT": "/etc/constraints.txt", "PIP_DRY_RUN": "1"}, ""),
    ],
)
def test_pip_inherits_only_index_and_network_settings(variables: dict[str, str], file: str, tmp_path: Path) -> None:
    (tmp_path / ".config/pip").mkdir(parents=True)
    (tmp_path / ".config/pip/pip.conf").write_text(
        f"[global]\nindex-url = https://site.example/simple\ncert = /etc/site.pem\n{file}\n"
    )
    environ = {name: value for name, value in os.environ.items() if not name.startswith(("PIP_", "XDG_"))}
    with_pip_config_list = (  # uv fails without a package, and pip gets its turn
        "import os, runpy; execve = os.execve\n"
        "os.execve = lambda python, _, env: execve(python, [python, '-m', 'pip', 'config', 'list'], env)\n"
        "runpy.run_module('labhelpers.lifecycle.python_packages', run_name='__main__')"
    )
    success = subprocess.run(
        [sys.executable, "-c", with_pip_config_list],
        cwd=ROOT,
        text=True,
        check=True,
        env={**environ, "HOME": str(tmp_path), "PIP_TRUSTED_HOST": "a.example b.example", **variables},
        capture_output=True,
    ).stdout
    settings = dict(re.findall(r"^:env:\.(.+)='(.*)'$", success, re.MULTILINE))
    assert (settings["index-url"], settings["cert"]) == ("https://site.example/simple", "/etc/site.pem")
    assert settings["trusted-host"] == "a.example b.example"
    assert settings.keys() <= INHERITED | {"config-file", "disable-pip-version-check", "no-input", "use-pep517"}
    assert len(settings) == len(success.splitlines())


@dataclass
class Index:
    """A package index with the package ``demo``, for those who know the password."""

    address: str
    asked: list[str]


@pytest.fixture
def wheel(tmp_path: Path) -> Path:
    path = tmp_path / "wheels" / "demo-1-py3-none-any.whl"
    path.parent.mkdir()
    with zipfile.ZipFile(path, "w") as file:
        file.writestr("demo.py", "")
        file.writestr("demo-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: demo\nVersion: 1\n")
        file.writestr("demo-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        file.writestr("demo-1.dist-info/RECORD", "demo.py,,\n")
    return path


@pytest.fixture
def index(wheel: Path) -> Iterator[Index]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            files = {
                f"/{wheel.name}": wheel.read_bytes(),
                "/simple/demo/": f'<a href="/{wheel.name}">{wheel.name}</a>'.encode(),
            }
            let_in = self.headers.get("Authorization") == f"Basic {base64.b64encode(PASSWORD.encode()).decode()}"
            self.send_response(401 if not let_in else 200 if self.path in files else 404)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            if let_in:
                requests.append(self.path)
                self.wfile.write(files.get(self.path, b""))

        def log_message(self, *_: object) -> None:
            """Nothing."""

    requests: list[str] = []
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield Index(f"http://{PASSWORD}@127.0.0.1:{server.server_port}/simple", requests)
        server.shutdown()


PASSWORD = "site:s3cret"


def site_install(package: str, home: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environ = {name: value for name, value in os.environ.items() if not name.startswith(("PIP_", "XDG_"))}
    install = [
        sys.executable,
        "-m",
        "labhelpers.lifecycle.python_packages",
        "--no-deps",
        "--target",
        str(home / "site"),
    ]
    return subprocess.run(
        [*install, package],
        cwd=ROOT,
        env={**environ, "HOME": str(home), **variables},
        capture_output=True,
        text=True,
        check=False,
    )


def test_site_index_is_used_without_exposing_its_password(index: Index, tmp_path: Path) -> None:
    """uv reads none of pip's files."""
    (tmp_path / ".config/pip").mkdir(parents=True)
    (tmp_path / ".config/pip/pip.conf").write_text(f"[global]\nindex-url = {index.address}\nretries = 0\n")
    result = site_install("demo==1", tmp_path)
    assert (tmp_path / "site" / "demo.py").exists(), result.stderr
    assert index.asked == ["/simple/demo/", "/demo-1-py3-none-any.whl"], "one of them was enough"
    failure = site_install("absent==1", tmp_path)
    assert failure.returncode == 1 and "No matching distribution" in failure.stderr
    assert "s3cret" not in result.stdout + result.stderr + failure.stdout + failure.stderr


def test_install_falls_back_to_pip_when_uv_fails(wheel: Path, tmp_path: Path) -> None:
    """A directory that is not there stops uv, and is ignored by pip."""
    links = f"{tmp_path / 'absent'} {wheel.parent}"
    result = site_install("demo==1", tmp_path, PIP_NO_INDEX="yes", PIP_FIND_LINKS=links)
    assert "Successfully installed demo-1" in result.stdout, result.stderr
