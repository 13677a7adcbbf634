"""One trial: starts a real cluster, injects the faults, and reports what its clients saw."""

from __future__ import annotations

import json
import signal
import threading
import time
from contextlib import suppress
from pathlib import Path

import httpx2
import psycopg

from benchmarks.dcs_trials.machines import UNPRIVILEGED, Machines, run
from benchmarks.dcs_trials.servers import SCOPE, START_SECONDS, Consul, Kubernetes, get_json
from labhelpers.common.waiting import wait_until
from labhelpers.simulation import Fault
from labhelpers.simulation.model import COMMIT_EVERY_SECONDS
from labhelpers.simulation.trace import outcome_of
from tests.standalone.simulation.dcs_trials import LEADER, Result, Trial


def create_template(data: Path) -> None:
    """Create the data directory of which every member gets a copy."""
    run(*UNPRIVILEGED, "initdb", "--username=postgres", "--auth=trust", "--wal-segsize=1", "--no-sync", data)
    table = "CREATE TABLE commits (id uuid DEFAULT gen_random_uuid())"
    run(*UNPRIVILEGED, "postgres", "--single", "-D", data, "postgres", stdin=table)
    (data / "pg_hba.conf").write_text("host all all all trust\nhost replication all all trust\n")


class RealCluster:
    """Three members with a client each, and their DCS."""

    def __init__(self, trial: Trial, folder: Path, template: Path) -> None:
        self._trial, self._cluster = trial, trial.cluster
        self._machines = Machines(self._cluster.machines, folder)
        self._dcs = (Consul if trial.dcs.kind == "consul" else Kubernetes)(self._machines, self._cluster)
        self._commits: dict[str, dict[object, float]] = {name: {} for name in self._cluster.members}
        """The time at which each member acknowledged each row."""
        for name in self._cluster.members:
            self._start_member(name, template)
            threading.Thread(target=self._write, args=(name,), daemon=True).start()
            wait_until(lambda: self._commits[LEADER], goal="the first commit", timeout=START_SECONDS)
        wait_until(self._has_settled, goal="two streaming replicas", timeout=START_SECONDS, every=1)

    def _start_member(self, name: str, template: Path) -> None:
        folder, address = self._machines.folder, self._machines.addresses[name]
        run("cp", "-a", template, folder / name)
        if name != LEADER:
            run(*UNPRIVILEGED, "touch", folder / name / "standby.signal")
        # As after a restart. At its very first start, Patroni opens its connections with the default timeouts.
        (folder / name / "patroni.dynamic.json").write_text(json.dumps(self._trial.settings))
        user = {"username": "postgres"}
        config = {
            "scope": SCOPE,
            "name": name,
            **self._dcs.patroni_section(name),
            "bootstrap": {"dcs": self._trial.settings},
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "postgresql": {
                "listen": f"{address}:5432",
                "connect_address": f"{address}:5432",
                "data_dir": str(folder / name),
                "pgpass": str(folder / f"{name}.pgpass"),
                "authentication": {"superuser": user, "replication": user},
                "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "16MB"},
            },
        }
        (folder / f"{name}.yml").write_text(json.dumps(config))
        self._machines.start(name, "patroni", f"{name}.yml")

    def _connect(self, name: str) -> psycopg.Connection:
        host = self._machines.addresses[name]
        return psycopg.connect(host=host, user="postgres", autocommit=True, connect_timeout=2, sslmode="disable")

    def _write(self, name: str) -> None:
        while True:
            with suppress(psycopg.Error), self._connect(name) as connection:  # a failed commit is what is measured
                while True:
                    if connection.info.parameter_status("in_hot_standby") == "on":
                        connection.execute("SELECT")
                    else:
                        [(row,)] = connection.execute("INSERT INTO commits DEFAULT VALUES RETURNING id")
                        self._commits[name][row] = time.time()
                    time.sleep(COMMIT_EVERY_SECONDS)
            time.sleep(COMMIT_EVERY_SECONDS)

    def _api(self, path: str) -> str:
        return f"http://{self._machines.addresses[LEADER]}:8008/{path}"

    def _standbys(self) -> tuple[str, ...]:
        members = (get_json(self._api("cluster")) or {}).get("members", ())
        return tuple(member["name"] for member in members if member["role"] in ("sync_standby", "quorum_standby"))

    def _has_settled(self) -> bool:
        members = (get_json(self._api("cluster")) or {}).get("members", ())
        settings = self._trial.settings
        return (
            sum(member["state"] == "streaming" for member in members) == len(self._cluster.members) - 1
            and len(self._standbys()) == {None: 0, True: 1, "quorum": 2}[settings.get("synchronous_mode")]
            and (not settings.get("failsafe_mode") or len(get_json(self._api("failsafe")) or ()) == len(members))
        )

    def measure(self, delay_seconds: float) -> Result:
        """Inject and heal the faults at their times, beginning after a delay, and return the outcome."""
        time.sleep(delay_seconds)
        dcs_leader, standbys = self._dcs.leader() or "", self._standbys()
        faults = self._trial.faults_for(dcs_leader)
        events = [(fault.at, self._inject, fault) for fault in faults]
        events += [(fault.until, self._heal, fault) for fault in faults if fault.until is not None]
        origin = time.time()
        (self._machines.folder / "fault.log").write_text(f"{time.strftime('%T')} {origin % 1:.3f} {faults}\n")
        for at, action, fault in sorted(events, key=lambda event: event[0]):
            time.sleep(max(0, origin + at - time.time()))
            action(fault)
        time.sleep(max(0, origin + self._trial.watch_seconds - time.time()))
        commits = {name: dict(rows) for name, rows in self._commits.items()}
        times = {name: [at - origin for at in rows.values()] for name, rows in commits.items()}
        outcome = outcome_of(times, LEADER, time.time() - origin, dict.fromkeys(times, 0))
        lost = 0
        for name in set(outcome.writers) - {LEADER}:
            with self._connect(name) as connection:
                lost = len(commits[LEADER].keys() - {row for (row,) in connection.execute("SELECT id FROM commits")})
        seconds = None if outcome.seconds is None else round(outcome.seconds, 1)
        return Result(self._trial.name, dcs_leader, standbys, outcome.kind, seconds, lost)

    def _inject(self, fault: Fault) -> None:
        machines = self._machines
        if fault.kind == "partition":
            machines.drop_packets(fault.blocked_pairs)
        for name in fault.nodes:
            match fault.kind:
                case "freeze":
                    machines.signal_all(name, signal.SIGSTOP)
                case "power-cut":
                    machines.power_off(name)
                case "crash-patroni":
                    machines.programs[name, "patroni"].kill()
                case "restart-patroni":
                    machines.programs[name, "patroni"].terminate()
                    machines.programs[name, "patroni"].wait()
                    machines.start(name, "patroni", f"{name}.yml")
                case "switchover":
                    request = {"leader": LEADER, "candidate": name}
                    httpx2.post(self._api("switchover"), json=request, timeout=30, trust_env=False).raise_for_status()
                case _:
                    raise NotImplementedError(fault.kind)

    def _heal(self, fault: Fault) -> None:
        match fault.kind:
            case "partition":
                self._machines.drop_packets(())
            case "freeze":
                for name in fault.nodes:
                    self._machines.signal_all(name, signal.SIGCONT)
            case _:
                raise NotImplementedError(fault.kind)
