"""On real nodes: logs are read in any format, advice fits the cause, and healing loses no data."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.healing.repair import heal
from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.support import cluster_lab
from tests.support.instance import BIN, CONFIG, DATA, UNIT

WRONG_PASSWORD = "s/rep-pass/rep-pas/"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


@contextmanager
def edited(lab: Lab, node: str, *edits: str) -> Iterator[None]:
    """Restart a node's Patroni with these sed commands applied to its file."""
    lab.nodes[node].run(f"cp -a {CONFIG} {CONFIG}.kept; sed -i -f - {CONFIG} <<'END'\n" + "\n".join(edits) + "\nEND")
    try:
        lab.nodes[node].run(f"systemctl restart {UNIT}")
        yield
    finally:
        lab.nodes[node].run(f"mv {CONFIG}.kept {CONFIG}; systemctl restart {UNIT}")


def parameters(**values: str) -> list[str]:
    """Return the sed commands that set PostgreSQL's parameters in Patroni's file."""
    additions = [f"s|^  parameters:|&\\n    {name}: '{value}'|" for name, value in values.items()]
    return [*(f"/^    {name}:/d" for name in values), *additions]


def problem_with(lab: Lab, node: str, text: str) -> Problem:
    def problems() -> list[Problem]:
        return [problem for problem in lab_status(lab.topology).problems if problem.node == node]

    return wait_until(
        lambda: next((problem for problem in problems() if text in str(problem)), None),
        goal=text,
        timeout=45,
        every=1.0,
        last_state=lambda: str(problems()),
    )


@pytest.mark.parametrize(
    "settings",
    [
        {"log_destination": "csvlog", "log_timezone": "America/St_Johns"},
        {"log_destination": "jsonlog", "log_directory": "log", "log_timezone": "Asia/Kathmandu"},
        {"log_destination": "syslog", "log_error_verbosity": "verbose"},
        {"logging_collector": "off", "log_line_prefix": ""},
    ],
    ids=["csvlog", "jsonlog", "syslog", "no collector"],
)
def test_wrong_password_is_found_wherever_postgresql_logs_it(lab: Lab, settings: dict[str, str]) -> None:
    node = cluster_lab.replica_of(lab)
    with edited(lab, node, WRONG_PASSWORD, *parameters(**settings)):
        problem = problem_with(lab, node, "password authentication failed")
        assert problem.kind == "cannot-connect" and "authentication.replication" in problem.remedy
    lab.patroni.wait_for_healthy(timeout=60)


def test_log_without_times_is_reported_as_unreadable(lab: Lab) -> None:
    node = cluster_lab.replica_of(lab)
    with edited(lab, node, WRONG_PASSWORD, *parameters(log_line_prefix="[%p] ")):
        assert "can't be read" in problem_with(lab, node, "log_line_prefix").text
    lab.patroni.wait_for_healthy(timeout=60)


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ("sslmode: verify-full\\n      sslrootcert: /tmp/leader.pem", "is for another name"),
        ("sslmode: verify-ca\\n      sslrootcert: /nowhere.pem", "missing or unreadable"),
    ],
    ids=["name", "no CA file"],
)
def test_refused_tls_connection_gets_the_advice_for_its_reason(lab: Lab, options: str, advice: str) -> None:
    node = cluster_lab.replica_of(lab)
    certificate = lab.nodes[lab.patroni.wait_for_leader()].run("cat /etc/ssl/certs/ssl-cert-snakeoil.pem").stdout
    lab.nodes[node].run("cat >/tmp/leader.pem", input=certificate)
    with edited(lab, node, f"s|^    replication:|&\\n      {options}|"):
        assert problem_with(lab, node, advice).kind == "cannot-connect"
    lab.patroni.wait_for_healthy(timeout=60)


@pytest.mark.parametrize(
    ("edit", "error"),
    [
        ("/^restapi:/,/listen:/ s/listen:.*/listen: 192.0.2.1:8008/", "Cannot assign requested address"),
        ("s/^etcd3:/etdc3:/", "Can not find suitable configuration"),
    ],
    ids=["address", "DCS"],
)
def test_failing_replica_patroni_is_explained_from_its_log(lab: Lab, edit: str, error: str) -> None:
    node = cluster_lab.replica_of(lab)
    with edited(lab, node, edit):
        assert error in problem_with(lab, node, " says: ").line
        report = heal(incidents.engine(lab), timeout=3)
        assert report.repaired == [] and report.unresolved, report
    lab.patroni.wait_for_healthy(timeout=60)


@pytest.mark.parametrize("end", [f"systemctl stop {UNIT}", f"systemctl kill -s KILL {UNIT}"], ids=["stop", "kill"])
def test_errors_of_clients_are_not_given_as_the_cause(lab: Lab, end: str) -> None:
    node = cluster_lab.replica_of(lab)
    lab.nodes[node].run(
        "cd /; runuser -u postgres -- psql -d nowhere; curl -sk https://$(hostname):8008\n"
        "runuser -u postgres -- psql -c \"select 'No space left on device'::int\"\n" + end
    )
    problem = problem_with(lab, node, "Patroni does not run")
    assert problem.kind == "patroni-stopped" and (not problem.line or "code=killed" in problem.line), problem
    assert incidents.heal(lab).ok


def test_patroni_that_logs_to_a_file_and_fails_again_is_not_called_repaired(lab: Lab) -> None:
    node, leader = cluster_lab.replica_of(lab), lab.patroni.wait_for_leader()
    with edited(lab, node, f"s|^name:.*|name: {leader}\\nlog:\\n  dir: /var/log/postgresql|"):
        assert problem_with(lab, node, "already a node named").log == "/var/log/postgresql/patroni.log"
        report = incidents.heal(lab, wait=False)
        assert report.repaired == [], report
    lab.patroni.wait_for_healthy(timeout=60)


@pytest.mark.parametrize(
    ("edit", "obstacle"),
    [(WRONG_PASSWORD, "password authentication failed"), ("s|/usr/share/patroni/pg_clone.*|/bin/false|", "methods")],
    ids=["password", "method"],
)
def test_diverged_member_is_rebuilt_only_if_it_can_be_copied_and_its_old_data_is_kept(
    lab: Lab, edit: str, obstacle: str
) -> None:
    node = cluster_lab.replica_of(lab)
    has_table = "select count(*) from pg_class where relname = 'only_here'"
    cluster_lab.diverge(lab, node)
    with edited(lab, node, edit):
        assert problem_with(lab, node, "has diverged").diverged
        refused = heal(incidents.engine(lab), timeout=25)
        assert not refused.ok and obstacle in str(refused) and "left as it is" in str(refused), refused
        assert cluster_lab.sql(lab, node, has_table) == "1"
    healed = incidents.heal(lab)
    assert healed.ok and cluster_lab.sql(lab, node, has_table) == "0", healed
    [kept] = re.findall(rf"kept in ({DATA}\.diverged-[\d-]+)", str(healed))
    # On the leader's own timeline, the member has streamed the leader's WAL over its last checkpoint record.
    lab.nodes[node].run(f"cd /; {BIN}/pg_resetwal -f {kept}", user="postgres")
    in_old_data = lab.nodes[node].run(
        f'cd /; rm -f {kept}/standby.signal; echo "{has_table}" | {BIN}/postgres --single '
        f"-D {kept} -c config_file=/dev/null postgres && rm -r {kept}",
        user="postgres",
    )
    assert 'count = "1"' in in_old_data.stdout


def test_divergence_is_still_proved_after_the_leader_has_switched_its_wal(lab: Lab) -> None:
    node = cluster_lab.replica_of(lab)
    cluster_lab.diverge(lab, node)
    cluster_lab.sql(lab, lab.patroni.wait_for_leader(), "select pg_switch_wal()")
    lab.nodes[node].run(f"systemctl start {UNIT}")
    assert problem_with(lab, node, "where the leader's WAL differs").diverged
    healed = incidents.heal(lab)
    assert healed.ok and "old data is kept" in str(healed), healed


def test_diverged_member_keeps_its_data_if_the_trial_backup_fails(lab: Lab) -> None:
    node, leader = cluster_lab.replica_of(lab), lab.nodes[lab.patroni.wait_for_leader()]
    cluster_lab.diverge(lab, node)
    lab.nodes[node].run(f"systemctl start {UNIT}")
    leader.run(f"install -m 600 /dev/null {DATA}/only-for-root")
    try:
        refused = heal(incidents.engine(lab), timeout=25)
    finally:
        leader.run(f"rm {DATA}/only-for-root")
    assert not refused.ok and "only-for-root" in str(refused), refused
    assert cluster_lab.sql(lab, node, "select count(*) from pg_class where relname = 'only_here'") == "1"
    assert incidents.heal(lab).ok


def test_member_with_a_tablespace_is_rebuilt(lab: Lab) -> None:
    node, leader = cluster_lab.replica_of(lab), lab.patroni.wait_for_leader()
    lab.nodes.run(lab.topology.postgres, "install -d -o postgres -m 700 /srv/space")
    cluster_lab.sql(lab, leader, "create tablespace space location '/srv/space'")
    try:
        has_tablespace = "select 1 from pg_tablespace where spcname = 'space'"
        wait_until(lambda: cluster_lab.sql(lab, node, has_tablespace), goal="the tablespace on the replica", timeout=20)
        cluster_lab.diverge(lab, node)
        with edited(lab, node, "s/^    - pg_clonecluster$/    - basebackup/"):  # Debian's method empties it by itself
            healed = incidents.heal(lab)
        assert healed.ok and "rebuilt from the leader" in str(healed), healed
    finally:
        cluster_lab.sql(lab, leader, "drop tablespace space")
    lab.patroni.wait_for_healthy(timeout=60)


def test_heal_names_a_disabled_member_and_leaves_it_stopped(lab: Lab) -> None:
    node = cluster_lab.replica_of(lab)
    lab.nodes[node].run(f"systemctl disable --now {UNIT}")
    try:
        report = incidents.heal(lab)
        assert report.healthy is False and f"systemctl enable --now {UNIT}" in str(report)
        assert lab.nodes[node].try_run(f"systemctl is-active {UNIT}").failed
    finally:
        lab.nodes[node].run(f"systemctl enable --now {UNIT}")
    assert incidents.heal(lab).healthy
