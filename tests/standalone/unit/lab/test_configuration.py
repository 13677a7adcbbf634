"""Configuration files are compared line by line, and their secrets are neither shown nor stored."""

from __future__ import annotations

import json
import stat
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.lab.configuration.baseline import Baseline, changes_since, read_baseline, record_baseline
from labhelpers.lab.configuration.files import read_dynamic_configuration, read_files
from labhelpers.lab.configuration.lines import differences, split_lines
from tests.support import scripted_lab

pytestmark = pytest.mark.usefixtures("english")


def compared(before: str, after: str) -> list[str]:
    return list(differences(split_lines(before, "salt"), split_lines(after, "salt")))


@pytest.mark.parametrize(
    ("before", "after", "changes"),
    [
        ("a:\n  b: 1\nc:\n  b: 1", "a:\n  b: 1\nc:\n  b: 2", ["c.b 1 → 2"]),
        ("a:\n  b: 1\n  c: 1", "a:\n b: 1\n  c: 1", ["`  b: 1` → ` b: 1`"]),
        ("etcd3:\n  hosts: e1", "etcd:\n  hosts: e1", ["`etcd3:` → `etcd:`"]),
        ("a:\n  b: 1", "a:\n#  b: 1", ["removed `b: 1` (a)"]),
        ("ETCD_NAME=e1", "ETCD_NAME=e2", ["ETCD_NAME e1 → e2"]),
        ("ssl = on\t\t# why", "ssl = off\t# why not", ["ssl on → off"]),
        ("local all all peer", "host  all all all reject\nlocal all all peer", ["added `host all all all reject`"]),
        ("password_encryption = md5", "password_encryption = on", ["password_encryption md5 → on"]),
        ("ssl_key_file = a", "ssl_key_file = b", ["ssl_key_file a → b"]),
        ("loop_wait: 10", "failsafe_mode: true\nloop_wait: 5", ["loop_wait 10 → 5", "added `failsafe_mode: true`"]),
        ("a = 1\nb = 1", "b = 2\na = 3", ["a 1 → 3", "b 1 → 2"]),
        ("a: 1", "b: 2", ["removed `a: 1`", "added `b: 2`"]),
        ("a = 1", "# note\n\na = 1 ", []),
    ],
)
def test_changed_line_is_shown_in_any_format(before: str, after: str, changes: list[str]) -> None:
    assert compared(before, after) == changes


@pytest.mark.parametrize(
    "template",
    [
        '  password: "{}"',
        "password:\n  {}",
        "authentication:\n  pwd: {}",
        "repo1-cipher-pass={}",
        "Environment=PATRONI_SUPERUSER_PASSWORD={}",
        "primary_conninfo = 'host=a password={}'",
        "Environment=AWS_SECRET_ACCESS_KEY={}",
        "ssl_passphrase_command = 'echo {}'",
        "ssl_passphrase_command: >\n  echo {}",
        "API_KEY={}",
        "SetCredential=superuser:{}",
        "url: https://me:{}@e1",
    ],
)
def test_changed_secret_is_noticed_but_not_kept(template: str) -> None:
    [change] = compared(template.format("hunter1"), template.format("hunter2"))
    assert "hunter" not in change + repr(split_lines(template.format("hunter1"), "salt"))


def test_secret_stays_masked_if_its_name_is_mistyped() -> None:
    assert compared("password: hunter", "psasword: hunter") == ["removed `password: ***`", "added `psasword: ***`"]
    assert "hunter" not in str(compared("password: hunter", "a: 1\npsasword: hunter"))


def lab_with(text: str, *, synchronous: bool = False) -> Any:
    """Return a lab whose pg-1 and pg-2 have this postgresql.conf."""
    files = json.dumps({"/postgresql.conf": ["root:root 644", 0, text]})
    replies = {node: (0, files if node in ("pg-1", "pg-2") else "{}", "") for node in scripted_lab.topology().names}
    etcd = SimpleNamespace(patroni_key=str, get=lambda key, via: json.dumps({"synchronous_mode": synchronous}))
    return scripted_lab.lab(replies, etcd=etcd)


def baseline_of(lab: Any) -> Baseline:
    nodes = lab.topology.names
    return Baseline(0, "salt", read_dynamic_configuration(lab, nodes, "salt"), read_files(lab, nodes, "salt")[0])


def test_same_change_on_two_nodes_is_one_line_without_control_characters() -> None:
    changes, _ = changes_since(lab_with("a = \x1b[2J"), baseline_of(lab_with("a = 1")))
    assert changes == [r"pg-1, pg-2 /postgresql.conf: a 1 → \x1b[2J"]


@pytest.mark.parametrize(("synchronous", "count"), [(True, 0), (False, 1)])
def test_settings_rewritten_by_patroni_in_a_failover_are_not_listed(synchronous: bool, count: int) -> None:
    baseline = baseline_of(lab_with("primary_conninfo = 'host=pg-3'", synchronous=synchronous))
    changes, _ = changes_since(lab_with("synchronous_standby_names = 'x'", synchronous=synchronous), baseline)
    assert len(changes) == count


def test_unreadable_node_is_not_reported_as_having_removed_files() -> None:
    lab = lab_with("a = 1")
    baseline = baseline_of(lab)
    lab.nodes.replies["pg-1"] = (127, "", "python3: command not found")
    assert changes_since(lab, baseline) == ([], ["Not compared: pg-1 (python3: command not found)"])


@pytest.mark.usefixtures("state")
def test_baseline_is_readable_only_by_its_owner() -> None:
    lab = lab_with("a = 1")
    lab.paths.root.mkdir(parents=True)
    record_baseline(lab)
    assert stat.S_IMODE(lab.paths.baseline.stat().st_mode) == 0o600


@pytest.mark.usefixtures("state")
def test_previous_baseline_stays_if_a_node_cannot_be_read() -> None:
    lab = lab_with("a = 1")
    lab.paths.root.mkdir(parents=True)
    record_baseline(lab)
    previous = read_baseline(lab)
    lab.nodes.replies["pg-1"] = (None, "", "")
    record_baseline(lab)
    assert previous and read_baseline(lab) == previous
