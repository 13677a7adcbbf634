"""``workshop simulate`` on a user's own cluster: it needs no lab, root or Linux, and prints no secret."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, ClassVar

import pytest

from labhelpers.cli.main import main
from labhelpers.common import schemas
from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.simulation.report.scenarios import scenarios_for
from labhelpers.simulation.spec.clamping import Correction, effective_settings
from labhelpers.simulation.spec.cluster import ClusterSpec, describe, describe_other
from labhelpers.simulation.spec.options import ClusterOptions
from tests.support.documents import read_document

SECRET = "hunter2"
MEMBER = f"""
scope: shop
name: db1
restapi: {{connect_address: "10.0.0.1:8008", authentication: {{username: admin, password: {SECRET}}}}}
etcd3: {{hosts: "10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379", username: root, password: {SECRET}}}
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 10
    postgresql: {{parameters: {{primary_conninfo: "password={SECRET}"}}}}
  users: {{admin: {{password: {SECRET}}}}}
postgresql:
  connect_address: 10.0.0.1:5432
  authentication: {{superuser: {{username: postgres, password: {SECRET}}}}}
  parameters: {{max_connections: 300, archive_command: "curl http://me:{SECRET}@backup"}}
  callbacks: {{on_role_change: "/bin/tell {SECRET}"}}
tags: {{nofailover: false, token: {SECRET}}}
"""
ONE_RUN = ["--tell", "primary-shutdown", "--runs", "1"]


def written(directory: Path, text: str, name: str = "patroni.yml") -> str:
    path = directory / name
    path.write_text(text, encoding="utf-8")
    return str(path)


def described(directory: Path, text: str, **options: Any) -> ClusterSpec:
    return describe([written(directory, text)], ClusterOptions(**options))


def answer(capfd: pytest.CaptureFixture[str], *words: str) -> tuple[int, str]:
    """The exit status, and all that was printed."""
    with pytest.raises(SystemExit) as end:
        main(["simulate", *words])
    assert isinstance(end.value.code, int)
    return end.value.code, "".join(capfd.readouterr())


def test_cluster_size_is_inferred_from_one_file_with_colocated_etcd(tmp_path: Path) -> None:
    cluster = described(tmp_path, MEMBER).cluster
    assert (tuple(cluster.members), cluster.etcd) == (("db1", "db2", "db3"), ("db1", "db2", "db3"))


@pytest.mark.parametrize(
    ("text", "members", "etcd"),
    [
        ("ttl: 30", "pg-1 pg-2 pg-3", "e1 e2 e3"),
        ("{scope: shop, etcd3: {host: '10.1.1.1:2379'}}", "pg-1 pg-2 pg-3", "10.1.1.1 e1 e2"),
        (
            "{name: node7, etcd: {hosts: [a:2379, b:2379, c:2379, d:2379, e:2379]}}",
            "node7 node1 node2",
            "a b c d e",
        ),
    ],
)
def test_missing_topology_gets_default_members_and_etcd_nodes(
    tmp_path: Path, text: str, members: str, etcd: str
) -> None:
    cluster = described(tmp_path, text).cluster
    assert (" ".join(cluster.members), " ".join(cluster.etcd)) == (members, etcd)


def test_the_files_of_all_members_are_one_cluster(tmp_path: Path) -> None:
    files = [
        written(tmp_path, f"{{name: {name}, tags: {{nofailover: {tag}}}}}", f"{name}.yml")
        for name, tag in (("ada", "true"), ("bob", "false"), ("eve", "false"), ("kim", "false"))
    ]
    description = describe(files, ClusterOptions())
    assert (list(description.cluster.members), description.leader) == (["ada", "bob", "eve", "kim"], "bob")
    assert description.cluster.members["ada"]["tags"] == {"nofailover": True}


def test_declared_sites_get_site_loss_and_network_partition_scenarios(tmp_path: Path) -> None:
    sites = {"paris": ("pg-1", "pg-3", "e1"), "lyon": ("pg-2", "e2"), "tours": ("e3",)}
    names = [scenario.name for scenario in scenarios_for(described(tmp_path, "ttl: 30", sites=sites))]
    assert {"site-paris-lost", "site-paris-cut-from-lyon", "site-tours-isolated"} <= set(names) and len(names) == len(
        set(names)
    )
    with pytest.raises(UnknownNodeError, match="pg-9"):
        described(tmp_path, "ttl: 30", sites={"paris": ("pg-9",)})


@pytest.mark.usefixtures("english")
@pytest.mark.parametrize(
    ("second_site", "words"),
    [(("pg-2",), "none: e1, e2, e3. .* --site a=pg-1,e1,"), (("e1", "e2", "e3"), "none: pg-2. .* --site SITE=pg-2")],
)
def test_machine_without_a_site_is_refused(tmp_path: Path, second_site: tuple[str, ...], words: str) -> None:
    with pytest.raises(UsageError, match=words):
        described(tmp_path, "ttl: 30", members=2, sites={"a": ("pg-1",), "b": second_site})


def test_compared_settings_reuse_the_same_nodes(tmp_path: Path) -> None:
    first = described(tmp_path, MEMBER, members=4)
    other = describe_other(written(tmp_path, "ttl: 60", "new.yml"), ClusterOptions(), first)
    assert other.cluster.members == first.cluster.members and other.cluster.settings == {"ttl": 60}


def test_settings_that_patroni_adjusts_are_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATRONI_CONFIGURATION", "{ttl: 99}")
    corrections = effective_settings(described(tmp_path, MEMBER)).corrections
    assert corrections == (Correction("loop_wait", "10", "1"), Correction("max_connections", "300", "100"))
    assert os.environ["PATRONI_CONFIGURATION"] == "{ttl: 99}"
    text = "{synchronous_mode: qorum, ttl: '30', failsafe_mode: yes, member_slots_ttl: 10min}"
    settings = effective_settings(described(tmp_path, text))
    assert settings.corrections == (Correction("synchronous_mode", "qorum", "off"),) and not settings.synchronous


def test_invalid_settings_are_refused_with_patronis_message(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"ttl: thirty.*Exception when setting"):
        effective_settings(described(tmp_path, "ttl: thirty"))


@pytest.mark.parametrize(
    "line",
    [f"password: *{SECRET}", f"password: !{SECRET}", f"password: a: {SECRET}", f"password: '{SECRET}", f"- {SECRET}"],
)
def test_a_damaged_file_is_refused_without_quoting_it(tmp_path: Path, line: str) -> None:
    with pytest.raises(UsageError, match=r"patroni\.yml") as error_info:
        described(tmp_path, f"scope: shop\n{line}\n")
    assert SECRET not in str(error_info.value)


@pytest.mark.slow
def test_secrets_of_the_input_file_are_never_output(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    file, page = written(tmp_path, MEMBER), tmp_path / "page.html"
    exit_status, output = answer(capfd, file, *ONE_RUN, "--html", str(page))
    assert (exit_status, SECRET in output) == (0, False) and "promoted self to leader" in output
    markup = page.read_text(encoding="utf-8")
    assert (
        SECRET not in markup
        and "<svg" in markup
        and "http" not in markup.replace("http://www.w3.org", "").split("<h2")[0]
    )
    exit_status, output = answer(capfd, file, *ONE_RUN, "--json")
    document: Any = read_document(output, schemas.SimulateJson)
    assert (exit_status, SECRET in output) == (0, False)
    assert document["not_simulated"] == ["restapi.authentication", "postgresql.callbacks"]
    assert answer(capfd, file, *ONE_RUN, "--json") == (0, output), "the same call gives another answer"


def test_html_option_does_not_overwrite_an_unrelated_file(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    file = written(tmp_path, MEMBER)
    exit_status, output = answer(capfd, file, "--html", file)
    assert exit_status == 2 and "not overwritten" in output and Path(file).read_text(encoding="utf-8") == MEMBER


class Member(BaseHTTPRequestHandler):
    """Patroni's REST API, as far as it is read."""

    answers: ClassVar[dict[str, object]] = {
        "/config": {"ttl": 40, "synchronous_mode": True},
        "/patroni": {"patroni": {"version": "3.3.2"}},
        "/cluster": {
            "members": [
                {"name": "ada", "role": "replica", "tags": {"nosync": True}},
                {"name": "bob", "role": "leader"},
            ]
        },
    }
    asked: ClassVar[list[tuple[str, str, str | None]]] = []

    def do_GET(self) -> None:
        self.asked.append((self.command, self.path, self.headers.get("Authorization")))
        body = json.dumps(self.answers[self.path]).encode()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""


@pytest.fixture
def living() -> Iterator[str]:
    Member.asked.clear()
    server = HTTPServer(("127.0.0.1", 0), Member)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


def test_running_cluster_is_only_read(living: str) -> None:
    description = describe([f"http://me:{SECRET}@{living}"], ClusterOptions())
    assert (list(description.cluster.members), description.leader, description.cluster.settings["ttl"]) == (
        ["ada", "bob"],
        "bob",
        40,
    )
    assert description.cluster.members["ada"] == {"tags": {"nosync": True}}
    assert Member.asked == [("GET", "/config", None), ("GET", "/cluster", None), ("GET", "/patroni", None)]
    assert "other-patroni" in [caveat.topic for caveat in description.caveats]


def test_unreachable_url_is_reported_without_its_password() -> None:
    with pytest.raises(LabError, match=r"http://127\.0\.0\.1:1 ") as silent:
        describe([f"http://me:{SECRET}@127.0.0.1:1"], ClusterOptions())
    assert SECRET not in str(silent.value)


ELSEWHERE = """
import os, signal, sys
import psutil  # its part for Linux needs some of it
for name in ("fcntl", "grp", "pwd", "resource", "termios", "lxc", "fabric", "invoke", "paramiko", "ansible"):
    sys.modules[name] = None
for name in ("IPython", "ipywidgets", "jupyter_core", "nbformat", "numpy", "pandas", "plotly", "traitlets"):
    sys.modules[name] = None
for name in ("geteuid", "getuid", "getgroups", "fchown", "chown", "O_NOFOLLOW", "O_CLOEXEC", "O_DIRECTORY", "uname"):
    delattr(os, name)
for name in ("SIGKILL", "SIGHUP", "SIGUSR1", "SIGALRM", "SIGSTOP", "SIGCONT"):
    delattr(signal, name)
"""
"""Modules that Windows lacks, and modules that only a lab needs."""


@pytest.mark.slow
def test_simulate_needs_neither_linux_nor_a_lab(tmp_path: Path) -> None:
    written(tmp_path, ELSEWHERE, "sitecustomize.py")  # in each process that is started, also those that simulate
    page = str(tmp_path / "page.html")
    command = ["-m", "labhelpers.cli", "simulate", written(tmp_path, MEMBER), *ONE_RUN, "--html", page]
    environ = {**os.environ, "PYTHONPATH": str(tmp_path), "PATH": "/nonexistent"}
    run = subprocess.run([sys.executable, *command], env=environ, capture_output=True, text=True, timeout=300)
    assert (run.returncode, run.stderr) == (0, "") and "promoted self to leader" in run.stdout
