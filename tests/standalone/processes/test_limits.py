"""Input past a documented limit is refused by the name of that limit, before it uses up memory or time."""

from __future__ import annotations

import subprocess
import sys

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate
from labhelpers.trainer.classroom import inventory


def repeated(form, levels=12):
    """A document whose every level has ten aliases of the one before."""
    lines = (f"a{n}: &a{n} {form.format(', '.join([f'*a{n - 1}'] * 10))}" for n in range(1, levels))
    return "\n".join(["a0: &a0 {ttl: 30}", *lines])


YAML = {
    "merges": (repeated("{{<<: [{}]}}"), "more than 200,000 keys and values"),
    "aliases": (repeated("[{}]"), "more than 200,000 keys and values"),
    "merges that only PyYAML reads": ("z: [a:]\n" + repeated("{{<<: [{}]}}"), "more than 200,000 keys and values"),
    "long text in aliases": (f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1000}]", "more than 10,000,000 characters"),
    "nesting": ("a: " + "[" * 50_000 + "]" * 50_000, "more than 100 levels"),
    "nesting by aliases": ("\n".join(["- &a0 []", *(f"- &a{n + 1} [*a{n}]" for n in range(500))]), "than 100 levels"),
    "itself": ("a: &a [*a]", "more than 100 levels"),
}
CONFIGURATIONS = YAML | {
    "size": ("#" * 5_000_000, "larger than"),
    "flat list": ("a: [" + "1," * 490_000 + "]", "more than 200,000 keys and values"),
    "sexagesimal": ("ttl: 1" + ":1" * 490_000, "needs quotes"),
    "ttl": ("ttl: 100000000", "ttl is above 86400 s"),
    "ttl as text": ("ttl: '100000000'", "ttl is above 86400 s"),
    "sender": ("ttl: 30\npostgresql: {parameters: {wal_sender_timeout: 20d}}", "wal_sender_timeout is above 86400 s"),
    "servers": ("name: a\nscope: s\netcd3: {hosts: [" + ",".join(f"e{n}" for n in range(5000)) + "]}", "1 to 9"),
}
INVENTORIES = YAML | {
    "size": ("#" * 50_000_000, "larger than"),
    "range": ("all: {hosts: {'vm-[1:99999999]': }}", "more than 2,000 names"),
    "ranges that multiply": ("[class]\nvm-[a:z][a:z][0:9]\n", "more than 2,000 names"),
}


def refusal(*arguments):
    """Run the command with 2 GB of address space. The limit for processor time only ends a run that hangs."""
    limited = ["prlimit", "--as=2048000000", "--cpu=30", sys.executable, "-m", "labhelpers", *map(str, arguments)]
    result = subprocess.run(limited, capture_output=True, text=True, check=False)
    assert result.returncode in (1, 2) and "Traceback" not in result.stderr and len(result.stderr) < 1000
    return result.stderr


@pytest.mark.parametrize("case", CONFIGURATIONS)
def test_simulate_names_the_limit(tmp_path, case):
    text, limit = CONFIGURATIONS[case]
    (file := tmp_path / "patroni.yml").write_text(text)
    assert limit in refusal("simulate", file)


@pytest.mark.parametrize("case", INVENTORIES)
def test_class_names_the_limit(tmp_path, case):
    text, limit = INVENTORIES[case]
    (file := tmp_path / "class.yml").write_text(text)
    assert limit in refusal("class", "check", "--inventory", file)


def test_ranges_below_the_limit_are_read(tmp_path):
    (file := tmp_path / "class.ini").write_text("# not vm-[1:9999]\n[class]\nvm-[1:9999:100]-[a:c]\n[::1]:2222\n")
    assert len(inventory.read_class(file).hosts) == 301


def test_inventory_that_ansible_does_not_finish_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(inventory, "READ_TIMEOUT_SECONDS", 0.01)
    (file := tmp_path / "class.ini").write_text("vm-1\n")
    with pytest.raises(UsageError, match="has not read it within"):
        inventory.read_class(file)


def test_long_ttl_below_the_limit_is_simulated():
    cluster = SimulatedCluster({"db1": {}, "db2": {}}, settings={"ttl": 30_000})
    trace = simulate(cluster, [Fault("power-cut", ("db1",))], InitialState("db1"))
    assert trace.outcome.seconds == pytest.approx(30_000, abs=20)
