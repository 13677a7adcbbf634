"""What a node's shells print and set, as any trainee or package may have them do, does not get into what is read."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest

from labhelpers.jupyter.magics.file import write_on_nodes
from labhelpers.lab.lab import Lab
from tests.support.cluster_lab import cluster_lab, inside

NODE = "pg-2"
NOISE = r"""
echo "Welcome to $(hostname)"
echo 'The disk is nearly full' >&2
printf '\033]0;%s\007' "$(hostname)"
trap 'echo Goodbye' EXIT
export PGDATABASE=nowhere PGOPTIONS=nonsense PAGER=more CDPATH=/
cat() { echo mine; }
cd /tmp
umask 077
"""
IN_BASH = "export -f cat; export BASH_ENV=/etc/bash.bashrc SHELLOPTS; set -eux"
FILES = {
    "/root/.bashrc": NOISE + IN_BASH,
    "/etc/bash.bashrc": NOISE,
    "/etc/profile.d/zz-site.sh": NOISE,
    "/var/lib/postgresql/.profile": f"{NOISE}export PGDATA=/srv/data\n",
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab()
    yield lab
    lab.close()


@pytest.fixture(params=["/bin/bash", "/bin/dash"])
def noisy(lab: Lab, request: pytest.FixtureRequest) -> Iterator[str]:
    """A node whose shells greet, name the window and set what they can; root's is the given one."""
    move_aside = "mv {0} {0}.aside 2>/dev/null"
    for file, text in FILES.items():
        assert inside(lab, NODE, f"{move_aside.format(file)}; cat >{file} <<'EOF'\n{text}\nEOF").returncode == 0
    assert inside(lab, NODE, f"usermod -s {request.param} root").returncode == 0
    yield NODE
    for file in FILES:
        inside(lab, NODE, f"rm {file}; mv {file}.aside {file}")
    inside(lab, NODE, "usermod -s /bin/bash root")


def test_internal_command_is_unaffected_by_login_scripts(lab: Lab, noisy: str) -> None:
    script = "cat /etc/hostname; pwd; umask; echo \"${PGDATABASE-none}\"; echo 'é!' >&2"
    for user in (None, "postgres"):
        result = lab.nodes[noisy].run(script, user=user)
        assert (result.stdout, result.stderr) == (f"{noisy}\n/\n0022\nnone\n", "é!\n")
    assert lab.nodes[noisy].run("psql -XAtc 'select 1'", user="postgres", env={"A": "b"}).stdout == "1\n"


def test_user_command_gets_the_login_environment_without_its_output(lab: Lab, noisy: str) -> None:
    result = lab.nodes[noisy].run('echo "$PGDATA $PGDATABASE"; pwd', user="postgres", login=True)
    assert (result.stdout, result.stderr) == ("/srv/data nowhere\n/tmp\n", "")


def test_appending_to_a_file_adds_no_login_script_output(lab: Lab, noisy: str) -> None:
    path = "/etc/patroni/notes.yml"
    lab.nodes[noisy].write(path, "scope: demo\n")
    write_on_nodes(lab, [noisy], path, "name: x", owner="root:root", mode="644", append=True)
    assert inside(lab, noisy, f"command cat {path}; rm {path}").stdout == "scope: demo\nname: x\n"


def test_a_login_that_fails_says_why(lab: Lab) -> None:
    result = lab.nodes[NODE].try_run("true", user="nobody-there", login=True)
    assert result.exited is None and "nobody-there" in (result.error or "")


def test_locale_of_the_host_does_not_reach_a_node(lab: Lab) -> None:
    ssh = ["ssh", "-F", str(lab.paths.ssh_config), "-o", "SetEnv=LC_TIME=fr_FR.UTF-8", "pg-1", "printenv"]
    assert "LC_TIME" not in subprocess.run(ssh, capture_output=True, text=True, timeout=30, check=True).stdout
