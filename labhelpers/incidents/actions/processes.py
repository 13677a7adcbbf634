"""The actions that kill or suspend PostgreSQL or Patroni."""

from __future__ import annotations

from datetime import datetime

from labhelpers.incidents.actions.base import (
    SCRIPT_SECONDS,
    NodeAction,
    run_on,
)
from labhelpers.incidents.driver import LabDriver
from labhelpers.simulation import Fault


class CrashPostgres(NodeAction, frozen=True, tag="crash-postgres"):
    """An action that kills the postmaster with SIGKILL. Patroni restarts it, so there is nothing to undo."""

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Kill the postmaster."""
        script = f'pid=$(head -n 1 "{driver.topology.data_directory}/postmaster.pid") || exit 3\n'
        run_on(driver, self.node, script + '[ "$(cat /proc/$pid/comm)" = postgres ] || exit 4\nkill -KILL "$pid"\n')

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Only make sure that the node runs."""
        self._ensure_running(driver)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether PostgreSQL has started again after ``since``."""
        # Not from the cluster's list: the DCS still says "running" for some seconds after the crash.
        started_at = driver.cluster.postgres_started(self.node)
        return started_at is not None and started_at > since


_SIGNAL_POSTGRES = """\
pid=$(head -n 1 "{data}/postmaster.pid") && [ "$(cat /proc/$pid/comm)" = postgres ] || exit {without}
kill -{signal} "$pid"
pkill -{signal} -P "$pid" || true
"""


class HangPostgres(NodeAction, frozen=True, tag="hang-postgres"):
    """An action that suspends the postmaster and its children with SIGSTOP."""

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Send SIGSTOP to the postmaster and its children."""
        script = _SIGNAL_POSTGRES.format(data=driver.topology.data_directory, signal="STOP", without=3)
        run_on(driver, self.node, script)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Send SIGCONT to the postmaster and its children, if they still exist."""
        self._ensure_running(driver)
        script = _SIGNAL_POSTGRES.format(data=driver.topology.data_directory, signal="CONT", without=0)
        run_on(driver, self.node, script)


RESTART_SECONDS = 1.0
"""The time that systemd needs to restart a killed Patroni."""
RESTARTED_AFTER_SIGKILL = frozenset({"always", "on-failure", "on-abnormal", "on-abort"})
"""The values of ``Restart=`` with which systemd starts a killed service again (systemd.service(5))."""


class CrashPatroni(NodeAction, frozen=True, tag="crash-patroni"):
    """An action that kills only Patroni with SIGKILL.

    Debian's unit has ``Restart=no`` and ``KillMode=process``, so PostgreSQL continues.
    """

    detection = None

    def fault_on(self, driver: LabDriver) -> Fault:
        """Return the fault, which lasts only a moment if systemd restarts Patroni on this node."""
        command = f"systemctl show --value -p Restart {driver.topology.patroni_unit}"
        [answer] = driver.nodes.try_run(self.nodes, command, timeout=SCRIPT_SECONDS)
        is_restarted = RESTARTED_AFTER_SIGKILL.intersection(answer.stdout.split())
        return Fault("crash-patroni", self.nodes, until=RESTART_SECONDS if is_restarted else None)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Kill Patroni's main process."""
        run_on(driver, self.node, f"systemctl kill --kill-whom=main --signal=KILL {driver.topology.patroni_unit}")

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Restart Patroni unless it is active."""
        self._ensure_running(driver)
        unit = driver.topology.patroni_unit
        run_on(driver, self.node, f"systemctl is-active -q {unit} || systemctl restart --no-block {unit}")


class StopPatroni(NodeAction, frozen=True, tag="stop-patroni"):
    """An action that suspends only Patroni with SIGSTOP: it loses its lease without noticing."""

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Send SIGSTOP to Patroni's main process."""
        run_on(driver, self.node, f"systemctl kill --kill-whom=main --signal=STOP {driver.topology.patroni_unit}")

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Send SIGCONT to Patroni, or restart it if it is no longer active."""
        self._ensure_running(driver)
        unit = driver.topology.patroni_unit
        resume, restart = (
            f"systemctl kill --kill-whom=main --signal=CONT {unit}",
            f"systemctl restart --no-block {unit}",
        )
        run_on(driver, self.node, f"if systemctl is-active -q {unit}; then {resume}\nelse {restart}; fi")
