"""The command line sent to a node's login shell, run here by local shells as sshd would start them."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from labhelpers.common.output_buffer import OutputStream
from labhelpers.lab.nodes.ssh_command import RemoteCommand, exports, remote_command

SECRET = "it's q7Xk9vPd $x\nof two lines \\ é"
SHELLS = [shell for shell in ("bash", "dash", "fish", "tcsh", "zsh") if shutil.which(shell)]

STARTS = {
    ".bashrc": """
        echo Welcome; echo 'no disk left' >&2; printf '\\033]0;the title\\007'
        trap 'echo Bye' EXIT; PS4='$(echo traced >&2)'; export PS4 SHELLOPTS BASH_ENV=~/.bashrc PAGER=more
        cat() { echo mine; }; export -f cat; cd /tmp; umask 077; set -exu
        """,
    ".zshenv": "echo Welcome; cd /tmp; cat() { echo mine }; setopt xtrace; export PAGER=more",
    ".config/fish/config.fish": "echo Welcome; cd /tmp; function cat; echo mine; end; set -x PAGER more",
    ".tcshrc": "echo Welcome; cd /tmp; alias cat echo mine; setenv PAGER more; set echo",
}
"""The contents of the shells' startup files, by file name."""


@pytest.fixture
def home(tmp_path: Path) -> Path:
    for name, text in STARTS.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text + "\n")
    return tmp_path


def remote(script: str, *, login: bool = False, typed: str | None = None, **env: str) -> RemoteCommand:
    return remote_command(script, user=None, login=login, timeout=20, input=typed, env=env)


def run(command: RemoteCommand, home: Path, shell: str = "bash", status: int = 0) -> tuple[str, str]:
    """Return stdout and stderr. Stdin stays open meanwhile, as on an SSH connection."""
    process = subprocess.Popen(
        [shutil.which(shell) or shell, "-c", command.line],
        cwd=home,
        text=True,
        env={"HOME": str(home), "PATH": "/usr/bin:/bin", "SSH_CLIENT": "192.0.2.1 50000 22"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert process.stdin and process.stdout and process.stderr
    process.stdin.write(command.sent)
    process.stdin.flush()
    streams = OutputStream(after=command.mark), OutputStream(after=command.mark)
    for stream, pipe in zip(streams, (process.stdout, process.stderr), strict=True):
        stream.write(pipe.read())
    process.stdin.close()
    assert process.wait(timeout=20) == status, streams[1].before
    return streams[0].text, streams[1].text


@pytest.mark.parametrize("shell", SHELLS)
def test_command_is_unaffected_by_login_scripts(shell: str, home: Path) -> None:
    (home / "file").write_text("scope: demo\n")
    script = f'cat {home}/file; echo "it\'s" \'a\\b!\' é >&2\npwd; umask; echo "$-${{PAGER-}}"\nfalse; true'
    assert run(remote(script), home, shell) == ("scope: demo\n/\n0022\nhpBc\n", "it's a\\b! é\n")


@pytest.mark.parametrize("shell", SHELLS)
def test_user_command_gets_the_login_environment(shell: str, home: Path) -> None:
    starts_here = shell in ("bash", "fish", "tcsh", "zsh")  # dash reads no file
    output, errors = run(remote('pwd; echo "${PAGER-}"', login=True), home, shell)
    assert (output, errors) == (("/tmp\nmore\n" if starts_here else f"{home}\n\n"), "")


def test_internal_command_environment_ignores_user_settings(home: Path) -> None:
    output, _ = run(remote("env | grep -v ^_="), home)
    environment: Mapping[str, str] = dict(line.split("=", 1) for line in output.splitlines())
    assert environment == {
        "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "PWD": "/",
        "SHLVL": "1",
        "HOME": pwd.getpwuid(os.getuid()).pw_dir,  # on a node, that is root
        "USER": "root",
        "LOGNAME": "root",
        "LC_ALL": "C.UTF-8",
        "TIME_FACTOR": os.environ.get("WORKSHOP_SLOWNESS", "1"),
    }


def test_error_line_number_matches_the_users_script(tmp_path: Path) -> None:
    assert run(remote("true\nno-such; true", A="b"), tmp_path)[1] == "bash: line 2: no-such: command not found\n"


@pytest.mark.parametrize("login", [False, True])
def test_syntax_error_quotes_only_the_users_line(tmp_path: Path, login: bool) -> None:
    errors = run(remote("echo (", login=login, A="b"), tmp_path, status=2)[1]
    assert errors.splitlines()[-1] == "bash: -c: line 1: `echo ('"


def test_output_marker_does_not_appear_in_the_command_line() -> None:
    command = remote("true")
    assert command.mark not in command.line


def test_a_variable_reaches_the_script_and_no_command_line(tmp_path: Path) -> None:
    # Any process of the machine may end before cat has read its file, so only the status of tr counts.
    script = 'printf %s "$SECRET"; echo; cat /proc/[0-9]*/cmdline | tr -c "[:print:]" " "'
    output, _ = run(remote(script, SECRET=SECRET, OTHER="x"), tmp_path)
    assert output.startswith(SECRET + "\n")
    listing = output.removeprefix(SECRET)
    assert "cat /proc/[0-9]*/cmdline" in listing  # the script itself is seen there
    assert "q7Xk9vPd" not in listing
    assert exports({"SECRET": SECRET})[:40] not in listing


def test_stdin_and_variables_are_sent_together_and_closed(tmp_path: Path) -> None:
    script = 'cat; printf " %s " "$A"; ls /proc/self/fd | tr "\\n" " "'
    assert run(remote(script, typed="typed", A="b"), tmp_path)[0].startswith("typed b 0 1 2 3 ")


def test_without_variables_nothing_is_read_from_the_connection(tmp_path: Path) -> None:
    assert remote("true").sent == ""
    assert run(remote("cat; echo done"), tmp_path)[0] == "done\n"


def test_connection_lost_before_the_variables_arrive_runs_nothing(tmp_path: Path) -> None:
    command = remote(f"touch {tmp_path}/ran", A="b")
    process = subprocess.run(["bash", "-c", command.line], stdin=subprocess.DEVNULL, timeout=20, check=False)
    assert process.returncode != 0
    assert list(tmp_path.iterdir()) == []
