"""A class's links, with scripted machines: which token is given to whom, what is remembered, and what is printed."""

from __future__ import annotations

import datetime
import json
import os
import re
import stat
import subprocess
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from bs4 import BeautifulSoup
from click.testing import CliRunner

from labhelpers.cli.classroom.commands import class_
from labhelpers.common.errors import HostError, UsageError
from labhelpers.common.schemas import LinksJson
from labhelpers.jupyter.server_extension import address_message
from labhelpers.trainer.classroom import gateway, inventory
from labhelpers.trainer.classroom import playbook as classroom_playbook
from labhelpers.trainer.classroom.inventory import Classroom, TraineeHost
from labhelpers.trainer.classroom.links import choose_links, links_file, read_links
from labhelpers.trainer.classroom.playbook import PLAYBOOKS, HostResult
from labhelpers.trainer.classroom.playbooks.vars_plugins.untrusted_hosts import VARIABLES
from tests.support.documents import read_document

KEY = "ssh-ed25519 " + "A" * 68
ADA = TraineeHost("ada", "Ada <b>", "en", "192.0.2.11", None, 2201)
BOB = TraineeHost("Host_2", "Bob", "fr", "192.0.2.12", "trainee", 22, private=("10.0.0.12", 22))
GATEWAY = TraineeHost("gateway", "gateway", "en", "192.0.2.10", "admin", 22)
FIRST = ("--domain", "Class.example.org", "--until", "2099-01-18 18:00")
UNREACHABLE = HostResult(ok=False, reachable=False, problem="SSH does not reach it")


@dataclass
class Machines:
    """Stands in for Ansible. ``answers`` replaces a success, by playbook and machine."""

    classroom: Classroom
    answers: dict[tuple[str, str], HostResult] = field(default_factory=dict)
    played: list[tuple[str, list[str], Mapping[str, Any]]] = field(default_factory=list)
    tokens: dict[str, str] = field(default_factory=dict)

    def play(
        self, classroom: Classroom, playbook: str, variables: Mapping[str, Any], only: Collection[str] = (), **_: object
    ) -> dict[str, HostResult]:
        names = [host.name for host in classroom.chosen(only)]
        self.played.append((playbook, names, variables))
        for name, link in variables.get("links", {}).items():
            self.tokens[name] = Path(link["token_file"]).read_text()
        texts = {"install_gateway.yml": KEY, "open_link.yml": f"trainee {KEY}"}
        text = texts.get(playbook) or "\n".join(f"{tunnel['label']} 200" for tunnel in variables.get("tunnels", ()))
        return {name: self.answers.get((playbook, name), HostResult(True, True, text=text)) for name in names}

    def run(self, *words: str, status: int = 0) -> str:
        self.played.clear()
        result = CliRunner().invoke(class_, words, standalone_mode=False, catch_exceptions=False)
        assert result.return_value == status, result.output
        return result.stdout if "--json" in words else result.output

    def links(self, *words: str, status: int = 0) -> dict[str, str]:
        document = read_document(self.run("links", "--json", *words, status=status), LinksJson)
        return {link["machine"]: link["url"] for link in document["links"]}

    def tunnels(self) -> list[dict[str, Any]]:
        return [tunnel for _, _, variables in self.played for tunnel in variables.get("tunnels", ())]


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machines:
    scripted = Machines(Classroom(tmp_path / "class.yml", (ADA, BOB), GATEWAY))
    monkeypatch.setattr(inventory, "read_class", lambda _: scripted.classroom)
    for module in (gateway, classroom_playbook):
        monkeypatch.setattr(module, "play", scripted.play)
    return scripted


def test_each_machine_gets_a_host_name_and_a_token_of_its_own(machines: Machines) -> None:
    assert machines.links(*FIRST) == {
        "ada": f"https://ada.class.example.org/#{machines.tokens['ada']}",
        "Host_2": f"https://host-2.class.example.org/#{machines.tokens['Host_2']}",
    }
    assert machines.tokens["ada"] != machines.tokens["Host_2"]
    assert [(each["address"], each["port"]) for each in machines.tunnels()] == [("192.0.2.11", 2201), ("10.0.0.12", 22)]


def test_token_is_only_in_private_files_and_never_printed(machines: Machines) -> None:
    output = machines.run("links", *FIRST)
    assert "ada.class.example.org" in output and "2099-01-18 18:00" in output
    for token in machines.tokens.values():
        assert token not in output + json.dumps(machines.played)
    files = {file.name: stat.S_IMODE(file.stat().st_mode) for file in machines.classroom.directory.glob("[!.]*")}
    assert files == {"links.json": 0o600, "links.html": 0o600}


@pytest.mark.slow
def test_git_ignores_the_tokens_whatever_the_inventory_is_called(machines: Machines, tmp_path: Path) -> None:
    machines.classroom = Classroom(tmp_path / "monday.yml", (ADA,), GATEWAY)
    machines.links(*FIRST)
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    assert subprocess.check_output(["git", "-C", tmp_path, "status", "--porcelain", "monday"]) == b""


def test_revoking_all_includes_a_machine_that_has_left_the_inventory(machines: Machines) -> None:
    machines.links(*FIRST)
    machines.classroom = Classroom(machines.classroom.file, (ADA,), GATEWAY)
    machines.run("revoke", "all")
    assert machines.played[0][2]["labels"] == ["ada", "host-2"]


@pytest.mark.slow
def test_the_trainers_ssh_agent_is_not_forwarded_to_a_trainee(tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text("ForwardAgent yes\n")
    ssh = ["ssh", "-G", "-F", str(config), *VARIABLES["ansible_ssh_args"].split(), "ada"]
    assert "forwardagent no" in subprocess.check_output(ssh, text=True).splitlines()


def test_a_card_has_the_link_its_qr_code_and_its_expiry_in_the_trainees_language(machines: Machines) -> None:
    urls = machines.links(*FIRST)
    page = BeautifulSoup((machines.classroom.directory / "links.html").read_text(), "html.parser")
    english, french = page.select("section")
    assert [code.text for code in page.select("code.url")] == list(urls.values())
    assert len({str(image["src"]) for image in page.select("img[src^='data:image/svg+xml']")}) == 2
    assert "Ada <b>" in english.text and "2099-01-18 18:00" in english.text
    assert "Ouvrez ce lien" in french.text and "18/01/2099 18:00" in french.text


def test_a_valid_link_stays_the_same_when_its_expiry_changes(machines: Machines) -> None:
    urls = machines.links(*FIRST)
    assert machines.links() == urls
    assert machines.links("ada", "--until", "2099-01-19 18:00") == urls
    later = datetime.datetime(2099, 1, 19, 18).timestamp()
    assert [(tunnel["label"], tunnel["until"]) for tunnel in machines.tunnels()] == [("ada", later)]
    machines.links()
    assert [tunnel["until"] for tunnel in machines.tunnels()] == [later, later - 86400]


def test_an_expired_link_does_not_come_back(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    urls = machines.links(*FIRST)
    monkeypatch.setattr(time, "time", lambda: datetime.datetime(2099, 1, 18, 18).timestamp())
    with pytest.raises(UsageError, match="--until '2099-01-19 18:00'"):
        machines.links()
    assert not set(machines.links("--until", "2099-02-01 18:00").values()) & set(urls.values())


def test_a_revoked_link_gets_no_tunnel_until_its_machine_has_another_token(machines: Machines) -> None:
    urls = machines.links(*FIRST)
    machines.answers = {("close_link.yml", "ada"): UNREACHABLE, ("open_link.yml", "ada"): UNREACHABLE}
    machines.run("revoke", "ada", status=1)
    assert [(playbook, names) for playbook, names, _ in machines.played] == [
        ("stop_tunnels.yml", ["gateway"]),
        ("close_link.yml", ["ada"]),
    ]
    assert machines.links(status=1) == {"Host_2": urls["Host_2"]}
    assert [tunnel["label"] for tunnel in machines.tunnels()] == ["host-2"]
    machines.answers = {}
    assert machines.links()["ada"] != urls["ada"]


def test_down_closes_the_links_on_the_machines_even_without_the_gateway(machines: Machines) -> None:
    machines.links(*FIRST)
    machines.answers = {("stop_tunnels.yml", "gateway"): UNREACHABLE, ("close_link.yml", "ada"): UNREACHABLE}
    output = machines.run("down", "all", status=1)
    assert re.findall(r"^workshop: (\w+)", output, re.MULTILINE) == ["gateway", "ada"]
    assert machines.played[1:] == [
        ("close_link.yml", ["ada", "Host_2"], {"end_service": True}),
        ("command.yml", ["Host_2"], {"words": ["down", "--yes"]}),
    ]
    links = read_links(machines.classroom)
    assert links is not None and links.by_machine == {}


@pytest.mark.parametrize(
    "answer", [f"{{{{ lookup('pipe', 'id') }}}} {KEY}", f"trainee {KEY}\nUNTIL=9999999999", f"-oProxyCommand {KEY}", ""]
)
def test_a_machine_cannot_put_its_own_text_into_the_gateways_playbook(machines: Machines, answer: str) -> None:
    machines.answers = {("open_link.yml", "ada"): HostResult(True, True, text=answer)}
    assert "workshop: ada: it did not return an Ed25519" in machines.run("links", *FIRST, status=1)
    assert [tunnel["label"] for tunnel in machines.tunnels()] == ["host-2"]


def test_a_link_that_does_not_answer_is_explained(machines: Machines) -> None:
    machines.answers = {("configure_gateway.yml", "gateway"): HostResult(True, True, text="host-2 502\nada 000")}
    problems = read_document(machines.run("links", "--json", *FIRST, status=1), LinksJson)["problems"]
    assert "certificate" in problems["ada"] and "at 10.0.0.12, port 22" in problems["Host_2"]


def test_no_machine_is_touched_without_a_gateway_that_works(machines: Machines) -> None:
    machines.answers = {("install_gateway.yml", "gateway"): UNREACHABLE}
    with pytest.raises(HostError, match="gateway: SSH does not reach it"):
        machines.links(*FIRST)
    machines.classroom = Classroom(machines.classroom.file, (ADA,))
    with pytest.raises(UsageError, match="no machine named gateway"):
        machines.links(*FIRST)
    assert machines.tokens == {}


@pytest.mark.parametrize("domain", [None, "https://example.org", "*.example.org", "a..org", "a.org {", "192.0.2.10"])
def test_invalid_domain_is_refused(machines: Machines, domain: str | None) -> None:
    with pytest.raises(UsageError, match="--domain"):
        choose_links(machines.classroom, domain, 2, None, now=1)


def test_two_machines_cannot_share_a_host_name(tmp_path: Path) -> None:
    twin = TraineeHost("host-2", "Eve", "en", "192.0.2.13", None, 22)
    with pytest.raises(UsageError, match="Host_2 does not give a valid, unique host name"):
        choose_links(Classroom(tmp_path / "class.yml", (BOB, twin)), "example.org", 2, None, now=1)


def test_links_are_revoked_and_replaced_although_their_file_is_damaged(machines: Machines) -> None:
    urls = machines.links(*FIRST)
    links_file(machines.classroom).write_text("{")
    assert "has been renamed" in machines.run("revoke", "ada")
    assert machines.played[0][2]["labels"] == ["ada"]
    assert machines.links(*FIRST)["ada"] != urls["ada"]


def test_the_tunnel_of_a_link_that_expires_this_second_does_not_start() -> None:
    """To ``timeout``, 0 seconds means no limit."""
    environment = {"PATH": os.defpath, "UNTIL": str(int(time.time()))}
    assert subprocess.run(["sh", PLAYBOOKS / "files" / "tunnel.sh"], env=environment, check=False).returncode == 124


def test_the_token_is_shown_in_a_terminal_but_not_in_the_journal(monkeypatch: pytest.MonkeyPatch) -> None:
    server = {"url": "http://localhost:8888/", "port": 8888, "base_url": "/", "token": "s3cret"}
    monkeypatch.setenv("JOURNAL_STREAM", "0:0")  # inherited from the service
    assert "s3cret" in address_message(server)
    monkeypatch.setenv("JOURNAL_STREAM", f"{os.fstat(2).st_dev}:{os.fstat(2).st_ino}")
    assert "s3cret" not in address_message(server)
