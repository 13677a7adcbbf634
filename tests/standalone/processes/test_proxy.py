"""The image's build asks this machine's proxy, also through sudo, and shows its password to nobody.

The proxy here only notes the requests, so each build fails. /etc is a private copy, and there is no other network.
"""

from __future__ import annotations

import base64
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

import pytest

from labhelpers.cli.main import main
from labhelpers.lifecycle.proxy import apt_proxies, apt_settings, is_valid_address, unreachable_proxy

LOGIN = "ada:s3cret"
PROXY = f"http://{LOGIN}@127.0.0.1:3128"
SERVER = """
import http.server, subprocess, sys, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        commands = subprocess.check_output(["ps", "-ewwo", "args"], text=True)
        print("asked", self.path, self.headers["Proxy-Authorization"], commands, flush=True)
        self.send_error(404)
server = http.server.ThreadingHTTPServer(("127.0.0.1", 3128), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
subprocess.run(sys.argv[1:])
"""
MACHINE = """set -e; cd "$0"; mkdir etc work; ip link set lo up
mount -t overlay test -o lowerdir=/etc,upperdir=etc,workdir=work /etc
printf 'nobody ALL=(ALL) NOPASSWD: ALL\\nDefaults logfile=%s/sudo.log\\n' "$0" >/etc/sudoers.d/test
(umask 077; printenv APT_FILE >/etc/apt/apt.conf.d/99test)
exec "$@"
"""


def warm_up(directory: Path, variables: dict[str, str]) -> str:
    """Build the image as an ordinary user. Return the output, the proxy's notes and the logs."""
    script = "from labhelpers.lifecycle.playbook import warm_up; warm_up()"
    # The capability lets that user read the clone, which may be in root's home directory.
    as_user = ["setpriv", "--reuid=65534", "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    namespaces = ["unshare", "--mount-proc", "--net", "--pid", "--fork", "sh", "-c", MACHINE, str(directory)]
    argv = [*namespaces, sys.executable, "-c", SERVER, *as_user, sys.executable, "-c", script]
    environment = {"PATH": "/usr/sbin:/usr/bin", "WORKSHOP_STATE": str(directory / "state"), "APT_FILE": ""}
    result = subprocess.run(argv, env=environment | variables, capture_output=True, text=True, timeout=300)
    logs = (directory / "sudo.log", directory / "state/log/warmup.log")
    return "\n".join([result.stdout, result.stderr, *(log.read_text(encoding="utf-8") for log in logs)])


@pytest.mark.root
@pytest.mark.skipif(not (shutil.which("mmdebstrap") and shutil.which("sudo")), reason="it needs the lab's packages")
@pytest.mark.parametrize(
    ("variables", "is_asked"),
    [
        ({"http_proxy": PROXY}, True),
        ({"HTTP_PROXY": PROXY}, True),
        ({"APT_FILE": f'Acquire::http {{ Proxy "{PROXY}"; }};'}, True),
        ({"WORKSHOP_APT_OPTIONS": f'Acquire::http::Proxy "{PROXY}"'}, True),
        ({"http_proxy": PROXY, "no_proxy": ".org"}, False),
    ],
)
def test_image_is_fetched_through_the_proxy(variables: dict[str, str], is_asked: bool, tmp_path: Path) -> None:
    output = warm_up(tmp_path, variables)
    assert (f"InRelease Basic {base64.b64encode(LOGIN.encode()).decode()}" in output) == is_asked, output
    assert "could not be built" in output and LOGIN not in output


@pytest.mark.skipif(not shutil.which("apt-config"), reason="it needs apt")
def test_apt_reads_the_settings_for_a_node_as_they_were_meant(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("http_proxy", 'http://ada:a"b;c@proxy:3128')
    (tmp_path / "apt.conf").write_text(apt_settings(apt_proxies(as_root=False)))
    dump = subprocess.check_output(["apt-config", "-c", tmp_path / "apt.conf", "dump", "--no-empty"], text=True)
    assert 'Acquire::http::proxy "http://ada:a%22b;c@proxy:3128";'.lower() in dump.lower()


@pytest.mark.parametrize(
    ("error", "host"),
    [
        ("Could not connect to 127.0.0.1:3128 (127.0.0.1). - connect (111: Connection refused)", "127.0.0.1"),
        ("Temporary failure resolving 'cache'", "cache"),
        ("Temporary failure resolving 'deb.debian.org'", None),
        ("404  Not Found [IP: 127.0.0.1 3128]", None),
    ],
)
def test_proxy_is_blamed_only_if_apt_could_not_connect_to_it(error: str, host: str | None) -> None:
    proxies = {"acquire::http::proxy": PROXY, "acquire::https::proxy": "http://cache:3142"}
    assert unreachable_proxy(proxies, f"E: Failed to fetch http://deb.debian.org/debian  {error}") == host


@pytest.mark.parametrize("password", ["a#b", "12#b", "a/b", "12/b", "a?b", "a[b", "a]b", "a b", "a\\b", "a\uff03b"])
def test_address_with_an_unencoded_password_is_invalid(password: str) -> None:
    assert not is_valid_address(f"http://ada:{password}@proxy:3128")
    assert not is_valid_address(f"ada:{password}@proxy:3128")
    assert is_valid_address(f"http://ada:{quote(password, safe='')}@proxy:3128")


@pytest.mark.parametrize(
    "address",
    ["proxy:3128", "http://proxy", "http://[::1]:3128/", "socks5h://ada:a@b!$@proxy:1080", "http://c:3142/x", "DIRECT"],
)
def test_usual_address_is_valid(address: str) -> None:
    assert is_valid_address(address)


@pytest.mark.parametrize("address", ["http://ada:s3cret[@proxy:3128", "http://ada:s3cret", "http://ada:s3cret@p:99999"])
def test_installed_command_refuses_an_address_that_cannot_be_parsed(
    address: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("https_proxy", address)
    with pytest.raises(SystemExit, match="1"):
        main(["packages", "--lab", "test-absent"])
    [sentence] = capsys.readouterr().err.splitlines()
    assert "https_proxy" in sentence and "percent-encoding" in sentence and "s3cret" not in sentence
