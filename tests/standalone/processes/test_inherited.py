"""The user's settings do not affect the lab: hostile homes, environments and shells, with real files and processes."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from labhelpers.common import environment
from labhelpers.common.paths import LabPaths
from labhelpers.course.execution import kernels
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.jupyter.magics.shell.host import host_environment, run_on_host
from labhelpers.jupyter.settings import terminal_files
from labhelpers.lab.nodes.topology import INVENTORY, PLAYBOOK, load_topology
from labhelpers.lifecycle import ownership
from labhelpers.recording.analysis.summary import without_commit
from labhelpers.recording.records import Attempt, AttemptOutcome, ClientInfo
from labhelpers.recording.storage import Recording
from tests.support.hostile import SETTINGS, together

ROOT = Path(__file__).parents[3]

HOSTILE = {
    **together(SETTINGS).environ,
    "PYTHONPATH": "/tmp/theirs",
    "PYTHONHOME": "/tmp/theirs",
    "LD_PRELOAD": "/tmp/theirs.so",
}
"""With those that no process of a person's own would live with."""


@pytest.fixture
def hostile_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    home = tmp_path / "home"
    SETTINGS["ssh"].arrange(home, tmp_path / "here")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(tmp_path / "here")
    return home


@pytest.mark.parametrize("name", [name for name in HOSTILE if "proxy" not in name.lower() and name[:9] != "WORKSHOP_"])
def test_a_child_process_inherits_nothing_that_changes_what_it_does(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(name, HOSTILE[name])
    assert environment.for_child().get(name) == environment.C_LOCALE.get(name)
    assert environment.for_python().get(name) == {**environment.C_LOCALE, **environment.PYTHON}.get(name)


def test_child_inherits_proxy_and_workshop_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    lab_variables = {
        "https_proxy": "http://proxy:3128",
        "no_proxy": "localhost",
        "WORKSHOP_LANGUAGE": "fr",
        "PATH": "/bin",
    }
    for name, value in lab_variables.items():
        monkeypatch.setenv(name, value)
    assert (lab_variables | {"PATH": "/bin:/usr/sbin:/sbin"}).items() <= environment.for_child().items()


def test_requests_to_nodes_bypass_the_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    """``curl http://10.0.3.201:8008`` in a cell or in JupyterLab's terminal."""
    for name, value in SETTINGS["proxy"].environ.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("no_proxy", "intranet")
    node = load_topology("test-x").node("pg-1")
    for environ in (kernels.environment("test-x"), host_environment("test-x")):
        assert environ["HTTPS_PROXY"] == "http://192.0.2.1:3128"
        for name in ("no_proxy", "NO_PROXY"):
            assert {"intranet", node.name, node.address} <= set(environ[name].split(","))


def test_root_command_ignores_the_umask_and_a_deleted_working_directory(tmp_path: Path) -> None:
    script = (
        "import os, sys\nfrom labhelpers.lab.nodes.host import as_root\n"
        "os.umask(0o077)\nos.mkdir(sys.argv[1])\nos.chdir(sys.argv[1])\nos.rmdir(sys.argv[1])\n"
        "print(as_root(['sh', '-c', 'pwd; umask']).stdout)\n"
    )
    result = subprocess.run(
        [sys.executable, "-P", "-c", script, str(tmp_path / "gone")],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.stdout.split() == ["/", "0022"], result.stderr


def test_cell_script_ignores_bash_env_and_cdpath(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``BASH_ENV=~/.bashrc``, which greets and goes to a directory."""
    (tmp_path / "bashrc").write_text("echo Welcome; cd /\n")
    (tmp_path / "here" / "tmp").mkdir(parents=True)
    monkeypatch.setenv("BASH_ENV", str(tmp_path / "bashrc"))
    monkeypatch.setenv("CDPATH", "/")
    monkeypatch.chdir(tmp_path / "here")
    result = run_on_host("cd tmp; pwd", name="here", lab="test-x", timeout=20)
    assert result.stdout == f"{tmp_path}/here/tmp\n"


def test_kernel_inherits_user_variables_but_not_tool_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in HOSTILE.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("EDITOR", "ed")
    kernel = environment.for_kernel()
    assert kernel["EDITOR"] == "ed"
    assert [name for name in kernel if name.startswith(("PG", "ANSIBLE_", "FABRIC_", "INVOKE_"))] == []
    assert not {"PYTHONPATH", "PYTHONHOME", "PYTHONSTARTUP"} & kernel.keys()


def test_node_connections_ignore_the_users_configuration_files(hostile_home: Path) -> None:
    from fabric import Connection

    connection = Connection("10.0.3.11", user="root", config=environment.fabric_config())
    assert (connection.host, connection.port, connection.user) == ("10.0.3.11", 22, "root")
    assert connection.gateway is None and connection.connect_kwargs == {}
    assert connection.config.clone().port == 22
    assert not (hostile_home / "ran").exists()


def test_libpq_ignores_the_users_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Judged by libpq itself: what it would use for each parameter."""
    from psycopg import pq

    from labhelpers.lab.clients.postgres import Postgres

    for name in [name for name in HOSTILE if name.startswith("PG")]:
        monkeypatch.setenv(name, HOSTILE[name])
    conninfo = Postgres(load_topology("test-x"), lambda _: "secret").conninfo(["pg-1"])
    defaults = {option.keyword.decode(): option.val for option in pq.Conninfo.get_defaults()}
    defaults |= {option.keyword.decode(): option.val for option in pq.Conninfo.parse(conninfo.encode()) if option.val}
    assert defaults["service"] is None
    assert (defaults["sslmode"], defaults["gssencmode"], defaults["target_session_attrs"]) == (
        b"prefer",
        b"disable",
        b"any",
    )
    assert not defaults["options"] and not defaults["require_auth"] and defaults["host"] == b"pg-1"


def test_root_imports_nothing_from_the_working_directory(tmp_path: Path) -> None:
    user_directory = tmp_path / "theirs"
    (user_directory / "labhelpers").mkdir(parents=True)
    for file in ("labhelpers/__init__.py", "random.py", "json.py", "sitecustomize.py"):
        (user_directory / file).write_text(f"open({str(tmp_path / 'imported')!r}, 'w')\n")
    script = (
        "import os\nfrom pathlib import Path\n"
        "from labhelpers.lifecycle.snapshots.disks import DiskError, call\n"
        "from labhelpers.common.paths import LabPaths\n"
        f"os.chdir({str(user_directory)!r})\nos.environ['PYTHONPATH'] = {str(user_directory)!r}\n"
        "try:\n    call(LabPaths('test-x'), 'no-such-verb', {})\nexcept DiskError: print('answered')\n"
    )
    result = subprocess.run(
        [sys.executable, "-P", "-c", script],
        env={**os.environ, "WORKSHOP_STATE": str(tmp_path / "state")},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.stdout == "answered\n", result.stderr
    assert not (tmp_path / "imported").exists()


def test_playbook_python_imports_nothing_from_the_working_directory(tmp_path: Path) -> None:
    """``sudo ansible-playbook …/teardown.yml``, typed in a directory of somebody else's."""
    SETTINGS["python"].arrange(tmp_path, tmp_path / "here")
    snapshots_directory = tmp_path / "labs" / "test-x" / "snapshots"
    snapshots_directory.mkdir(parents=True)
    (tmp_path / "locks").mkdir()
    result = subprocess.run(
        [PLAYBOOK / "files" / "nodes.sh", "forget"],
        cwd=tmp_path / "here",
        capture_output=True,
        text=True,
        timeout=60,
        env={**os.environ, "LAB": "test-x", "STATE": str(tmp_path), "PYTHON": sys.executable},
        check=False,
    )
    assert result.returncode == 0, result.stderr
    assert not snapshots_directory.exists() and not (tmp_path / "imported").exists()


def test_workshop_ignores_the_users_pythonpath(tmp_path: Path) -> None:
    """``PYTHONPATH`` as ROS and others leave it in ``~/.bashrc``: an older package there would go before ours."""
    (tmp_path / "click.py").write_text("raise SystemExit('theirs')\n")
    script = (ROOT / "workshop").read_text()
    first = script[: script.index("# fail ")] + 'exec "$root/.venv/bin/python" -c "import click; print(click.Group)"\n'
    (tmp_path / "workshop").write_text(first)
    (tmp_path / ".venv").symlink_to(sys.prefix)
    result = subprocess.run(
        ["sh", str(tmp_path / "workshop")],
        env={**os.environ, "PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert "click.core.Group" in result.stdout, result.stderr


def test_ansible_ignores_user_and_system_ssh_config() -> None:
    """``ssh -v`` names each that it reads."""
    arguments = re.search(r"ansible_ssh_common_args: (.*)", INVENTORY.read_text())
    assert arguments
    result = subprocess.run(
        ["ssh", "-v", "-G", *re.sub(r"{{.*?}}", "x", arguments[1]).split(), "pg-1"],
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    assert "Reading configuration data" not in result.stderr


def test_plain_python_imports_from_the_working_directory(tmp_path: Path) -> None:
    """The test above can fail: plain ``python -m`` does import it."""
    (tmp_path / "random.py").write_text("print('theirs')\n")
    plain = subprocess.run(
        [sys.executable, "-c", "import random"], cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False
    )
    assert plain.stdout == "theirs\n"


def ssh_would_use(config: Path, node: str) -> dict[str, str]:
    result = subprocess.run(
        ["ssh", "-G", "-F", str(config), node],
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    return dict(line.partition(" ")[::2] for line in result.stdout.splitlines())


def ours_followed_by(tmp_path: Path, theirs: str) -> Path:
    """Return a configuration that includes the lab's at its top, as chapter 02 says."""
    config, ours = tmp_path / "config", tmp_path / "workshop"
    ours.write_text(ownership.ssh_config(load_topology("test-x")))
    config.write_text(f"Include {ours}\n{theirs}")
    return config


def test_users_wildcard_ssh_host_does_not_override_the_lab_config(tmp_path: Path) -> None:
    config = ours_followed_by(
        tmp_path, "Host *\n  Port 2222\n  ProxyJump 192.0.2.1\n  HostName 192.0.2.2\n  ControlPath /tmp/c\n"
    )
    defaults = ssh_would_use(config, "pg-1")
    assert defaults["port"] == "22" and defaults["hostname"] == load_topology("test-x").node("pg-1").address
    assert (
        defaults.get("proxyjump", "none")
        == defaults.get("proxycommand", "none")
        == defaults.get("controlpath", "none")
        == "none"
    )
    command = ssh_would_use(ours_followed_by(tmp_path, "Host *\n  ProxyCommand false\n"), "pg-1")
    assert command.get("proxycommand", "none") == "none"


def test_terminal_ssh_uses_the_users_config_only_for_other_hosts(tmp_path: Path) -> None:
    marker = tmp_path / "ran"
    user_directory = tmp_path / "theirs"
    user_directory.write_text(f'Match exec "touch {marker}"\n  Port 2222\nMatch final all\n  ProxyCommand false\n')
    bashrc = terminal_files(LabPaths("test-x"), tmp_path / "jupyter")
    lab = ours_followed_by(tmp_path, "")
    for file in (bashrc, tmp_path / "jupyter/ssh_config"):
        # ssh takes ~ from the list of users, not from HOME, and the lab has no files here.
        text = file.read_text().replace(str(LabPaths("test-x").ssh_config), str(lab))
        file.write_text(text.replace("~/.ssh/config", str(user_directory)))

    def port(*arguments: str) -> str:
        script = f'. {bashrc} >/dev/null 2>&1; ssh "$@" | grep "^port "'
        result = subprocess.run(
            ["bash", "-c", script, "terminal", *arguments], capture_output=True, text=True, timeout=60, check=False
        )
        return result.stdout.strip() or result.stderr

    assert port("-G", "pg-1") == port("-G", "-v", "-l", "root", "root@pg-1") == "port 22"
    assert not marker.exists()
    assert port("-G", "elsewhere", "pg-1") == "port 2222"
    assert marker.exists()


def test_ssh_alias_does_not_break_terminal_startup(tmp_path: Path) -> None:
    bashrc = terminal_files(LabPaths("test-x"), tmp_path / "jupyter")
    (tmp_path / ".bashrc").write_text("alias ssh='TERM=xterm ssh -X' scp='scp -C' workshop=false\n")
    result = subprocess.run(
        ["bash", "--rcfile", str(bashrc), "-i", "-c", "type -t ssh scp workshop; echo $WORKSHOP_LAB"],
        env={**os.environ, "HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.stdout.split() == ["function", "function", "file", "test-x"], result.stderr


LOCALES: dict[str, dict[str, str]] = {
    "C": {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"},
    "Latin-1": {"PYTHONIOENCODING": "latin-1", "PYTHONUTF8": "0"},
    "ASCII": {"PYTHONIOENCODING": "ascii", "PYTHONUTF8": "0"},
}


@pytest.mark.parametrize("locale", LOCALES)
@pytest.mark.parametrize("command", ["status", "doctor", "break", "snapshots", "nonsense"])
def test_command_prints_output_in_any_locale(locale: str, command: str) -> None:
    environ = {**os.environ, "WORKSHOP_LANGUAGE": "fr", **LOCALES[locale]}
    result = subprocess.run(
        [sys.executable, "-m", "labhelpers.cli", command],
        cwd=ROOT,
        env=environ,
        capture_output=True,
        timeout=120,
        check=False,
    )
    assert b"Traceback" not in result.stderr and b"UnicodeEncodeError" not in result.stdout + result.stderr
    assert result.stdout + result.stderr


def test_unencodable_characters_are_printed_as_question_marks() -> None:
    script = "from labhelpers.cli.main import configure_output_encoding as f; f(); print('état → ✓')"
    environ = {**os.environ, "PYTHONIOENCODING": "latin-1"}
    result = subprocess.run([sys.executable, "-c", script], env=environ, capture_output=True, timeout=60, check=True)
    assert result.stdout == "état ? ?\n".encode("latin-1")


def recording(*outcomes: AttemptOutcome) -> Recording:
    attempts: list[Any] = [
        Attempt(1.0 + n, 1.1 + n, "app", n, 1, outcome, error=None if outcome == "acknowledged" else "read-only")
        for n, outcome in enumerate(outcomes)
    ]
    return Recording([ClientInfo(0.0, "app", None, 10, None), *attempts])


def test_recording_without_commits_reports_that_none_was_made() -> None:
    output = without_commit(recording("refused", "refused"))
    assert output is not None and "read-only" in output
    assert without_commit(recording()) is not None
    assert without_commit(recording("refused", "acknowledged")) is None
    assert without_commit(Recording()) is None


def test_a_batch_runs_without_a_users_ipython_profile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    import nbformat

    profile = tmp_path / ".ipython" / "profile_default"
    (profile / "startup").mkdir(parents=True)
    (profile / "startup" / "00-mine.py").write_text("print = None\n")
    (profile / "ipython_config.py").write_text("c.InteractiveShell.ast_node_interactivity = 'none'\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    kernel = {"kernelspec": {"name": "python3", "language": "python", "display_name": "Python"}}
    cell = nbformat.v4.new_code_cell("print('seen')\n1 + 1")
    nbformat.write(nbformat.v4.new_notebook(cells=[cell], metadata=kernel), tmp_path / "one.ipynb")
    record = execute_notebook(tmp_path / "one.ipynb", tmp_path / "done.ipynb", lab="test-x", language="en")
    assert record.outcome == "passed", record
    assert [output.output_type for output in nbformat.read(tmp_path / "done.ipynb", 4).cells[0].outputs] == [
        "stream",
        "execute_result",
    ]


HAS_TO_SAY = {
    "subprocess.run": "env",
    "subprocess.Popen": "env",
    "httpx2.Client": "trust_env",
    "httpx2.AsyncClient": "trust_env",
}
"""Arguments that each such call needs, directly or by ``**as_child(…)``, so as not to inherit the user's settings."""

CLEAN_ALREADY = ("lifecycle/snapshots/disks", "lab/nodes/delays", "lab/playbook")
"""Code that root runs, which starts with a clean environment."""


def calls_in(file: Path) -> Iterator[tuple[str, ast.Call]]:
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Call):
            yield ast.unparse(node.func), node


def test_every_process_and_http_client_sets_its_environment_explicitly() -> None:
    package = ROOT / "labhelpers"
    files = [file for file in package.rglob("*.py") if not str(file.relative_to(package)).startswith(CLEAN_ALREADY)]
    calls = [(file, call, name) for file in files for name, call in calls_in(file) if name in HAS_TO_SAY]
    assert len(calls) > 5
    for file, call, name in calls:
        keywords = {keyword.arg or ast.unparse(keyword.value).partition("(")[0] for keyword in call.keywords}
        assert keywords & {HAS_TO_SAY[name], "as_child"}, f"{file}:{call.lineno}"
