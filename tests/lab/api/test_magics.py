"""The magics in a real kernel, on real nodes: what a trainee sees, what fails, and what an interrupt leaves."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest
from jupyter_client.blocking.client import BlockingKernelClient
from jupyter_client.manager import KernelManager, start_new_kernel

from labhelpers import incidents
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import scratch_lab_name
from tests.support import cluster_lab
from tests.support.instance import CONFIG, UNIT

CELL_SECONDS = 120.0


@dataclass
class CellOutput:
    """What one cell showed: outputs by display id, the last drawing of each, and the error."""

    outputs: dict[str, dict[str, Any]] = field(default_factory=dict)
    drawings: list[str] = field(default_factory=list)
    error: tuple[str, str, list[str]] | None = None
    stderr: str = ""

    @property
    def text(self) -> str:
        return "\n".join(str(data.get("text/plain", "")) for data in self.outputs.values())


class Notebook:
    """A kernel with the magics, as a front end drives it."""

    def __init__(self, lab: str) -> None:
        self.manager: KernelManager
        self.client: BlockingKernelClient
        self.manager, self.client = start_new_kernel(kernel_name="python3", env=dict(os.environ, WORKSHOP_LAB=lab))

    def start(self, code: str) -> str:
        return str(self.client.execute(code, store_history=False, allow_stdin=False))

    def finish(self, message: str, timeout: float = CELL_SECONDS) -> CellOutput:
        output = CellOutput()
        deadline = time.monotonic() + timeout
        while True:
            reply = self.client.get_iopub_msg(timeout=max(0.1, deadline - time.monotonic()))
            if reply["parent_header"].get("msg_id") != message:
                continue
            kind, content = reply["msg_type"], reply["content"]
            if kind == "status" and content["execution_state"] == "idle":
                return output
            if kind in ("display_data", "update_display_data", "execute_result"):
                name = content.get("transient", {}).get("display_id") or f"output-{len(output.outputs)}"
                output.outputs[name] = content["data"]
                output.drawings.append(str(content["data"].get("text/plain", "")))
            if kind == "error":
                output.error = (content["ename"], content["evalue"], content["traceback"])
            if kind == "stream" and content["name"] == "stderr":
                output.stderr += content["text"]

    def run(self, code: str) -> CellOutput:
        return self.finish(self.start(code))

    def close(self) -> None:
        self.client.stop_channels()
        self.manager.shutdown_kernel(now=True)


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    assert incidents.heal(lab).ok
    lab.patroni.switchover("pg-1")  # the incidents' tests leave the lead where it fell
    lab.patroni.wait_for_healthy(timeout=90)
    yield lab
    lab.close()


@pytest.fixture(scope="module")
def notebook(lab: Lab) -> Iterator[Notebook]:
    notebook = Notebook(lab.name)
    output = notebook.run("%load_ext labhelpers\n%chapter 00")
    assert output.error is None, output.error
    yield notebook
    notebook.close()


def test_output_has_one_block_per_node_in_node_order(notebook: Notebook) -> None:
    output = notebook.run("%%on pg-1 e2 e1\nhostname")
    answers = [line.split() for line in output.text.splitlines() if not line.startswith(" ")]
    assert answers == [["e1", "e1"], ["e2", "e2"], ["pg-1", "pg-1"]]


def test_kernel_is_needed_while_a_recording_or_an_incident_is_active(notebook: Notebook, lab: Lab) -> None:
    def is_needed() -> str:
        return notebook.run("from labhelpers.jupyter import activity; activity.is_kernel_needed(get_ipython())").text

    cluster_lab.ensure_app(lab)
    assert is_needed() == "False"
    assert notebook.run("from labhelpers import experiment; recording = experiment.start(lab, 'needed')").error is None
    assert is_needed() == "True"
    notebook.run("recording.stop()")
    with incidents.incident(lab, "etcd-node-lost"):
        assert is_needed() == "True"
    assert is_needed() == "False"


def test_very_long_output_line_is_truncated(notebook: Notebook) -> None:
    output = notebook.run("%%on e1 --timeout 30\nhead -c 20000000 /dev/zero | tr '\\0' x; echo; echo done")
    assert output.error is None, output.error
    assert output.text.rstrip().splitlines()[1].startswith("   done")
    assert len(output.text) < 20_000


def test_lines_are_shown_while_the_command_runs(notebook: Notebook) -> None:
    output = notebook.run("%%on e1\nfor i in 1 2 3; do echo line-$i; sleep 1; done")
    assert any("line-1" in drawing and "line-3" not in drawing for drawing in output.drawings)
    assert len(output.outputs) == 1


def test_a_failure_gives_a_clear_error_and_the_other_nodes_stay_visible(notebook: Notebook) -> None:
    output = notebook.run("%%on e1 e2\n[ $(hostname) = e1 ] && echo fine || { echo 'no such key' >&2; exit 3; }")
    assert output.error is not None
    name, sentence, traceback = output.error
    assert name == "CommandFailedError"
    assert "e2" in sentence and "exit status 3" in sentence and "no such key" in sentence
    assert len(traceback) == 1
    assert "fine" in output.text


def test_wrong_magic_arguments_raise_a_usage_error(notebook: Notebook) -> None:
    for code in ("%%on e9\ntrue", "%%on --bogus e1\ntrue", "%%on\ntrue", "%watch e1 --until nonsense -- date"):
        output = notebook.run(code)
        assert output.error is not None, code
        assert output.error[0] in ("UnknownNodeError", "UsageError")
        assert "UsageError" not in output.stderr


def test_answers_are_typed_at_the_prompts_and_echoed(notebook: Notebook) -> None:
    output = notebook.run('%%on e1 --input "bob\\ny\\n"\nread -p "Name: " n; read -p "Sure, $n? " a; echo "done: $a"')
    assert output.text.splitlines()[:3] == ["e1 Name: bob", "   Sure, bob? y", "   done: y"]


def test_unreachable_node_times_out_alone_and_is_reported(notebook: Notebook, lab: Lab) -> None:
    lab.containers.freeze("e3")
    try:
        output = notebook.run("%%on e1 e3 --timeout 5\nhostname")
    finally:
        lab.containers.unfreeze("e3")
    assert output.error is not None and "e3" in output.error[1]
    assert "e1 e1" in output.text
    assert any(drawing.startswith("e1 e1") for drawing in output.drawings)


def test_syntax_error_quotes_only_the_cells_line(notebook: Notebook) -> None:
    assert "line 1: `echo ('" in notebook.run("%%on e1\necho (").text


@pytest.mark.parametrize(
    ("code", "name"),
    [
        ("%%on e1 e2 --timeout 300\nsleep 271", "sleep 271"),
        ("%%on e1 --user nobody-else --timeout 300\nsleep 272", "sleep 272"),
        ('%%on e1 --timeout 300 --input "x\\n"\nsleep 273', "sleep 273"),
    ],
)
def test_an_interrupt_ends_the_command_and_leaves_kernel_and_node_usable(
    notebook: Notebook, lab: Lab, code: str, name: str
) -> None:
    lab.nodes["e1"].run("id -u nobody-else 2>/dev/null || useradd -m -s /bin/bash nobody-else")

    def running() -> bool:
        return lab.nodes["e1"].try_run(f"pgrep -fx '{name}'").ok

    message = notebook.start(code)
    wait_until(running, goal=name, timeout=20)
    notebook.manager.interrupt_kernel()
    output = notebook.finish(message, timeout=30)
    assert output.error is not None and output.error[0] == "CellInterruptedError"
    assert "interrupted" in output.text
    wait_until(lambda: not running(), goal=f"no {name}", timeout=20)
    assert notebook.run("%%on e1 e2\necho again").text.count("again") == 2


SLOW_DELETE = "delete from interrupted where (select pg_sleep(30)) is not null"


@pytest.mark.parametrize(
    "code",
    [
        f"%%sql leader\n{SLOW_DELETE}",
        f"%%sql leader --as-postgres --database app\n{SLOW_DELETE}",
        f"%%on leader --user postgres\npsql app -c '{SLOW_DELETE}'\npsql app -c 'delete from interrupted'",
        f"%%on leader\nsudo -iu postgres psql app <<< '{SLOW_DELETE};\ndelete from interrupted;'",
        f"%%on leader\nsu - postgres -c \"psql app -c '{SLOW_DELETE}'; psql app -c 'delete from interrupted'\"",
        f"%%on leader --user postgres --input y\npsql app -c '{SLOW_DELETE}'",
    ],
    ids=["sql", "sql as postgres", "on", "sudo", "su", "with a terminal"],
)
def test_interrupt_cancels_the_statement_and_the_rest_of_the_cell(notebook: Notebook, lab: Lab, code: str) -> None:
    leader = lab.patroni.wait_for_leader()

    def value(sql: str) -> str:
        return lab.nodes[leader].run("psql -XAt app", input=sql, user="postgres").stdout.strip()

    def is_sleeping() -> bool:
        return value("select count(*) from pg_stat_activity where wait_event = 'PgSleep'") != "0"

    lab.postgres.query(leader, "drop table if exists interrupted; create table interrupted as select 1")
    message = notebook.start(code)
    wait_until(is_sleeping, goal="the statement", timeout=20)
    notebook.manager.interrupt_kernel()
    output = notebook.finish(message, timeout=30)
    assert output.error is not None and output.error[0] == "CellInterruptedError"
    assert "canceling statement due to user request" in output.text + output.error[1]
    assert not is_sleeping()
    assert value("select count(*) from interrupted") == "1"
    lab.postgres.query(leader, "drop table interrupted")


def test_interrupt_ends_a_host_command(notebook: Notebook) -> None:
    message = notebook.start("%%host\nsleep 274 & sleep 275")
    pgrep = ["pgrep", "-fx", "sleep 275"]
    wait_until(lambda: not subprocess.run(pgrep, capture_output=True, check=False).returncode, goal="it", timeout=20)
    notebook.manager.interrupt_kernel()
    output = notebook.finish(message, timeout=30)
    assert output.error is not None and output.error[0] == "CellInterruptedError"
    assert notebook.run("%%host --expect-failure\npgrep -fx 'sleep 27[45]'").error is None


def test_watch_keeps_only_its_last_frame(notebook: Notebook) -> None:
    output = notebook.run("%watch pg-1 --until healthy --timeout 30 -- hostname; date +%s%N")
    assert output.error is None
    assert len(output.outputs) == 1
    assert re.fullmatch(r"\$ hostname; date \+%s%N\npg-1 pg-1\n +\d+", output.text)


def test_watch_timeout_reports_the_last_state(notebook: Notebook) -> None:
    output = notebook.run("%watch pg-1 --until no-leader --timeout 2 -- hostname")
    assert output.error is not None and output.error[0] == "LabError"
    assert "until there is no leader" in output.error[1] and "pg-1" in output.error[1]


def test_a_watch_gives_up_early_if_nothing_is_about_to_change(notebook: Notebook) -> None:
    output = notebook.run("%watch pg-1 --until no-leader --timeout 600 -- hostname")
    assert output.error is not None and "no incident or switchover is in progress" in output.error[1]


def test_file_magic_fills_fields_per_node_and_is_idempotent(notebook: Notebook, lab: Lab) -> None:
    code = "%%file /root/magic.conf etcd --mode 600\nname={{ node }} me={{ address }} first={{ addresses.e1 }}"
    assert "+name=e2" in notebook.run(code).text
    second_text = notebook.run(code).text
    assert "+name" not in second_text and "no change" in second_text
    address = lab.topology.node("e2").address
    assert lab.nodes["e2"].read("/root/magic.conf") == (
        f"name=e2 me={address} first={lab.topology.node('e1').address}\n"
    )
    assert lab.nodes["e2"].run("stat -c %a /root/magic.conf").stdout.strip() == "600"
    lab.nodes.run(["etcd"], "rm /root/magic.conf")


def test_file_is_written_on_the_other_nodes_while_one_is_unresponsive(notebook: Notebook, lab: Lab) -> None:
    notebook.run("%%on e1\ntrue")  # with a connection that stands, a frozen node is silent for all of its time-out
    lab.containers.freeze("e1")
    try:
        message = notebook.start("%%file /root/magic.conf e1 e2 e3\nname={{ node }}")
        grep = "grep -qx name=e3 /root/magic.conf"
        wait_until(lambda: lab.nodes["e3"].try_run(grep).ok, goal="the file on e3", timeout=15)
        output = notebook.finish(message)
    finally:
        lab.containers.unfreeze("e1")
    assert output.error is not None and output.error[0] == "LabError"
    assert "e1" in output.error[1] and "e2:" not in output.error[1]
    assert "+name=e2" in output.text and "+name=e3" in output.text
    lab.nodes.run(["etcd"], "rm -f /root/magic.conf")


def test_adding_to_a_file_of_an_unresponsive_node_loses_nothing(notebook: Notebook, lab: Lab) -> None:
    lab.nodes["e1"].run("echo kept >'/root/magic it'\\''s.conf'")
    lab.containers.freeze("e1")
    try:
        output = notebook.run('%%file "/root/magic it\'s.conf" e1 --append\nadded')
    finally:
        lab.containers.unfreeze("e1")
    assert output.error is not None and output.error[0] == "LabError"
    assert notebook.run('%%file "/root/magic it\'s.conf" e1 --append\nadded').error is None
    assert lab.nodes["e1"].read("/root/magic it's.conf") == "kept\nadded\n"
    lab.nodes["e1"].run("rm /root/magic*.conf")


def test_sql_result_includes_the_node(notebook: Notebook) -> None:
    output = notebook.run("%%sql postgres --as-postgres --into rows\nselect pg_is_in_recovery() as replica")
    assert output.error is None, output.error
    text = notebook.run("rows[~rows.replica].node.tolist(), list(rows.columns)").text
    assert "['node', 'replica']" in text


def test_failed_statement_raises_unless_failure_is_expected(notebook: Notebook) -> None:
    write = "create table magic(a int)"
    output = notebook.run(f"%%sql replicas --as-postgres\n{write}")
    assert output.error is not None and output.error[1].startswith("The statement failed")
    assert "read-only transaction" in output.error[1]
    assert notebook.run(f"%%sql replicas --as-postgres --expect-failure\n{write}").error is None
    output = notebook.run("%%sql leader --as-postgres --expect-failure\nselect 1")
    assert output.error is not None and output.error[0] == "CommandSucceededError"


def test_statement_on_a_frozen_node_times_out(notebook: Notebook, lab: Lab) -> None:
    cluster_lab.ensure_app(lab)

    def asleep() -> bool:
        return "pg_sleep" in cluster_lab.sql(lab, "pg-2", "select query from pg_stat_activity where usename = 'app'")

    message = notebook.start("%%sql pg-2 pg-3 --timeout 22\nselect pg_sleep(15)")
    wait_until(asleep, goal="the statement to run", timeout=40, every=0.1)
    lab.containers.freeze("pg-2")
    try:
        output = notebook.finish(message, timeout=60)
    finally:
        lab.containers.unfreeze("pg-2")
    assert output.error is not None and output.error[1].startswith("The statement failed")
    assert "pg-2" in output.error[1] and "within 25 s" in output.error[1]
    assert "pg-3:" not in output.error[1]
    assert output.stderr == ""
    lab.patroni.wait_for_healthy(timeout=60)


def test_completion_knows_nodes_options_and_checks(notebook: Notebook) -> None:
    def complete(code: str) -> list[str]:
        reply = notebook.client.complete(code, reply=True, timeout=30)
        return [str(match) for match in reply["content"]["matches"]]

    assert complete("%%on pg-") == ["pg-1", "pg-2", "pg-3"]
    assert complete("%%on e1 --us") == ["--user"]
    assert "postgres" in complete("%%on e1 --user p")
    assert "03.cluster" in complete("%check 03.")


def test_help_of_a_magic_lists_its_options(notebook: Notebook) -> None:
    reply = notebook.client.inspect("%%on", detail_level=0, reply=True, timeout=30)
    assert "--expect-failure" in reply["content"]["data"]["text/plain"]


def test_completed_chapter_prints_a_notice_and_opens_the_lab(notebook: Notebook, lab: Lab) -> None:
    output = notebook.run("%chapter 03")
    assert output.error is not None and output.error[0] == "WrongStateError"
    assert "goto 03" in output.error[1]
    assert notebook.run("lab.name").text == f"'{lab.name}'"
    output = notebook.run("%chapter 05")
    assert output.error is None, output.error


def test_failed_check_gives_three_levels_of_hints(notebook: Notebook, lab: Lab) -> None:
    lab.nodes["pg-2"].run(f"systemctl disable {UNIT}")
    try:
        output = notebook.run("%check 04.enabled")
        assert output.error is not None and output.error[0] == "CheckFailedError"
        assert "pg-2" in output.text and "systemctl enable" not in output.text
        assert "start is for now" in notebook.run("%hint 04.enabled").text
        assert "systemctl enable" in notebook.run("%hint 04.enabled").text
    finally:
        lab.nodes["pg-2"].run(f"systemctl enable {UNIT}")
    assert notebook.run("%check 04.enabled").error is None


@pytest.mark.parametrize(
    ("node", "spoil", "mend", "check", "key"),
    [
        (
            "e2",
            "sed -i.was 's/2380,e2=/2380, e2=/' /etc/default/etcd",
            "mv /etc/default/etcd.was /etc/default/etcd",
            "03.config",
            "config-space",
        ),
        (
            "e3",
            "cp /etc/default/etcd /root/was; echo \"ETCD_INITIAL_CLUSTER_TOKEN='x'\" >> /etc/default/etcd",
            "mv /root/was /etc/default/etcd",
            "03.config",
            "config-token",
        ),
        ("e1", "systemctl stop etcd", "systemctl start etcd", "03.cluster", "etcd-stopped"),
        (
            "pg-3",
            "systemctl enable postgresql",
            "systemctl disable postgresql",
            "04.disabled",
            "postgresql-enabled",
        ),
        (
            "pg-1",
            "sed -i.was 's/etcd3:/etcd:/' /etc/patroni/dcs.yml",
            "mv /etc/patroni/dcs.yml.was /etc/patroni/dcs.yml",
            "04.dcs",
            "dcs-v2",
        ),
        (
            "pg-2",
            f"sed -i.was 's/rep-pass/other/' {CONFIG}",
            f"mv {CONFIG}.was {CONFIG}",
            "04.replication",
            "role-password",
        ),
        (
            "pg-2",
            f"systemctl stop {UNIT}",
            f"systemctl start {UNIT}",
            "04.cluster",
            "patroni-stopped",
        ),
        (
            "pg-3",
            f"systemctl stop {UNIT}",
            f"systemctl start {UNIT}",
            "04.enabled",
            "patroni-stopped",
        ),
    ],
)
def test_check_magic_detects_a_wrong_lab_state(
    lab: Lab, node: str, spoil: str, mend: str, check: str, key: str
) -> None:
    lab.nodes[node].run(spoil)
    try:
        findings = [(finding.key, finding.node) for finding in run_check(lab, check).findings]
    finally:
        lab.nodes[node].run(mend)
    assert (key, node) in findings
    wait_until(lambda: run_check(lab, check).passed, goal=f"{check} to pass again", timeout=60, every=1)


def test_check_detects_a_partly_removed_scratch_lab(lab: Lab) -> None:
    assert run_check(lab, "02.scratch-gone").passed
    scratch = LabPaths(scratch_lab_name(lab.name))
    assert not scratch.root.exists()
    (scratch.nodes / "e2").mkdir(parents=True)
    try:
        (finding,) = run_check(lab, "02.scratch-gone").findings
    finally:
        shutil.rmtree(scratch.root)
    assert finding.node == scratch_lab_name(lab.name) and "e2" in finding.observed
