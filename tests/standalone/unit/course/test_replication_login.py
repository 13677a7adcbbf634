"""The check of the replication role finds a node's password where Patroni and libpq do, and its remedies are safe."""

from __future__ import annotations

import hashlib
import subprocess

import pytest
import yaml

from labhelpers.course.checks import run_check
from labhelpers.course.toolkit import Finding
from tests.support import scripted_lab

PASSWORD = "a/b'c$d\\e\"f`g"
IN_PGPASS = PASSWORD.replace("\\", "\\\\")


def findings_for(login: dict[str, str], roles: str = "replicator|t|t", **facts: str | tuple[int, str]) -> list[Finding]:
    verifier = "md5" + hashlib.md5(f"{PASSWORD}replicator".encode(), usedforsecurity=False).hexdigest()
    config = yaml.safe_dump({"postgresql": {"authentication": {"replication": {"username": "replicator", **login}}}})

    def reply(node: str, command: str) -> scripted_lab.Reply:
        role_facts = {"roles": f"{'f' if node == 'pg-1' else 't'}\n{roles}", "verifiers": f"replicator|{verifier}"}
        return scripted_lab.probed(command, {"config": config, **role_facts, **facts})

    return list(run_check(scripted_lab.lab(reply), "04.replication").findings)


@pytest.mark.parametrize(
    ("login", "facts"),
    [
        ({"password": PASSWORD}, {"pgpass": "*:*:*:*:unused"}),
        ({}, {"environment": f"PATH=/bin\nPATRONI_REPLICATION_PASSWORD={PASSWORD}"}),
        ({"password": "unused"}, {"environment": f"PATRONI_REPLICATION_PASSWORD={PASSWORD}"}),
        ({}, {"pgpass": f"elsewhere:*:*:*:x\n*:*:app:*:x\n*:*:*:app:x\npg-1:5432:replication:replicator:{IN_PGPASS}"}),
        ({"sslcert": "/etc/patroni/replicator.pem"}, {}),
        ({}, {"environment": "PATRONI_REPLICATION_SSLCERT=/etc/patroni/replicator.pem"}),
    ],
    ids=["file", "variable", "variable overrides", "pgpass", "certificate", "variable with a certificate"],
)
def test_login_from_any_source_passes(login: dict[str, str], facts: dict[str, str]) -> None:
    assert findings_for(login, **facts) == []


@pytest.mark.parametrize(
    ("login", "facts", "file"),
    [
        ({}, {}, "17-main.yml"),
        ({"password": f"{PASSWORD}x"}, {}, "17-main.yml"),
        ({"password": PASSWORD}, {"environment": "PATRONI_REPLICATION_PASSWORD=x"}, "env.conf"),
        ({}, {"pgpass": "*:*:*:*:x"}, ".pgpass"),
    ],
    ids=["nowhere", "file", "variable", "pgpass"],
)
def test_wrong_or_missing_password_is_reported_with_its_file_and_is_not_shown(
    login: dict[str, str], facts: dict[str, str], file: str
) -> None:
    findings = findings_for(login, **facts)
    assert [finding.key for finding in findings] == ["role-password"] * 3
    for finding in findings:
        assert file in finding.remedy and finding.command.endswith(file) and "a/b" not in str(finding)


def test_role_passes_before_patroni_is_configured() -> None:
    assert findings_for({}, config="") == []


def test_environment_that_cannot_be_read_is_not_a_missing_password() -> None:
    [finding] = findings_for({}, environment=(1, ""))
    assert finding.key != "role-password"


def test_command_that_creates_the_role_quotes_its_password() -> None:
    [finding] = findings_for({"password": PASSWORD}, roles="postgres|t|t")
    script = 'psql() { echo "$2"; }\n' + finding.command.partition("\n")[2]
    statement = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True).stdout
    assert statement == "create user replicator replication password 'a/b''c$d\\e\"f`g'\n"
