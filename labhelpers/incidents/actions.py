"""The actions that incidents consist of, each with its inverse and its detection.

**Invariant.** ``undo`` may be repeated, also if ``inject`` never happened, was interrupted, or was already repaired by
hand: it first looks at the state and changes only what is wrong. An action is plain data, so that the journal can store
it and any process can undo it.

    action = Freeze(("pg-1",))
    action.inject(driver, tag="primary-frozen-1a2b3c")
    action.undo(driver, tag="primary-frozen-1a2b3c")
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import ClassVar, cast, get_args

import msgspec

from labhelpers.common.errors import CommandFailedError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.driver import LabDriver
from labhelpers.lab.diagnosis.restore import HAS_RECOVERY_TARGET
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.simulation import Fault
from labhelpers.simulation.model import FaultKind

REACH_SECONDS = 30.0
"""The longest time until a started node answers (measured: 3.5 s for seven)."""
POWEROFF_SECONDS = 60.0
SCRIPT_SECONDS = 15.0
DISK_SECONDS = 60.0
"""The timeout for placing or removing the small disk: PostgreSQL stops, and up to a diskful of WAL is copied."""
SMALL_DISK_MEGABYTES = 320
"""Enough for a healthy cluster: Patroni keeps 128 MB (wal_keep_size), PostgreSQL prepares 80 MB (min_wal_size)."""
SLOW_KILOBITS_PER_SECOND = 256
"""Slow enough that a replica falls behind during a pgbench run, fast enough for SSH and Patroni's messages."""


def run_on(driver: LabDriver, node: str, script: str) -> None:
    """Run a short script on a node.

    Args:
        script: Shell code that needs less than ``SCRIPT_SECONDS``.

    Raises:
        CommandFailedError: The script failed or timed out.
    """
    driver.nodes.run([node], script, timeout=SCRIPT_SECONDS)


def run_on_host(driver: LabDriver, node: str, script: str) -> None:
    """Run a short script as root on the machine that hosts the lab.

    Args:
        node: The node whose interface on this machine is ``$link`` in the script. A stopped node's does not exist.
        script: Shell code for ``sh``.

    Raises:
        HostError: The script failed or timed out.
    """
    driver.network.run({node: script})


def start_or_thaw(driver: LabDriver, nodes: Sequence[str]) -> None:
    """Start or thaw the nodes, and bring their links up.

    Args:
        nodes: The names of the nodes, in any state.
    """
    states = driver.containers.states()
    frozen = [node for node in nodes if states.get(node) == "frozen"]
    stopped = [node for node in nodes if states.get(node) == "stopped"]
    if frozen:
        driver.containers.unfreeze(*frozen)
    for node in nodes:
        if node not in stopped:  # its link is about to disappear
            driver.network.attach(node)
        driver.network.set_link(node, up=True)
    if stopped:
        driver.containers.start(*[node for node in stopped if driver.containers.states().get(node) == "stopped"])


def wait_until_reachable(nodes: Nodes, *names: str) -> None:
    """Wait until the nodes accept commands, all in parallel and with one timeout.

    Raises:
        WaitTimeoutError: A node does not answer after ``REACH_SECONDS``.
    """
    failures: list[CommandResult] = []

    def all_answer() -> bool:
        failures[:] = [result for result in nodes.try_run(names, "true", timeout=3) if not result.ok]
        return not failures

    def reasons() -> str:
        return "; ".join(f"{failure.node}: {failure.error or failure.stderr}" for failure in failures)

    description = tr("{listed} to answer", listed=" ".join(names))
    wait_until(all_answer, goal=description, timeout=REACH_SECONDS, every=0.3, last_state=reasons)


@dataclass(frozen=True, slots=True)
class Detection:
    """How healing finds an action's effect without the journal. It then calls ``undo`` of ``TheAction(node)``.

    Attributes:
        kind: The name of the leftover, one word.
        description: The leftover for the user, such as "replay paused".
        shell_test: A shell command that succeeds only while a node is affected.
        on_host: Whether the test runs as in ``run_on_host``, once for each node. Otherwise it runs on each node.
    """

    kind: str
    description: LazyText
    shell_test: str
    on_host: bool = False


class _Action(msgspec.Struct, frozen=True, tag_field="do"):
    """One change to the lab and its inverse, as data. The field ``do`` identifies the class in the journal.

    Subclasses define ``inject``, ``undo`` and ``detection``. Both methods take the lab's driver, and the incident's id
    as ``tag``.

    Attributes:
        detection: How healing finds the effect. None only if healing looks for it whatever its cause: a node that is
            frozen, stopped or partitioned, a link or a service that is down, or a suspended process.
        holds_data: Whether data of the node's PostgreSQL is only in memory until the action is undone.
    """

    detection: ClassVar[Detection | None]
    holds_data: ClassVar[bool] = False

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether somebody else has already undone the action, or it has ended by itself.

        Args:
            tag: The incident's id.
            since: A time before the action was injected.

        Returns:
            True if there is nothing left to undo; always False for actions that cannot tell.
        """
        return False

    @property
    def fault(self) -> Fault | None:
        """The equivalent fault in the simulation; None if it has none."""
        return None

    def fault_on(self, driver: LabDriver) -> Fault | None:
        """Return the equivalent fault on this lab, where a node's own settings may change the effect.

        Returns:
            The fault to simulate; None if the simulation has none.
        """
        return self.fault


class _NodeAction(_Action, frozen=True):
    """An action on one node. Its msgspec tag is the name of its fault, if the simulation has one."""

    node: str

    @property
    def nodes(self) -> tuple[str, ...]:
        """The target node, as a tuple."""
        return (self.node,)

    @property
    def fault(self) -> Fault | None:
        """The fault in the simulation whose kind is the action's tag; None if there is none."""
        tag = self.__struct_config__.tag
        return Fault(cast(FaultKind, tag), self.nodes) if tag in get_args(FaultKind) else None

    def _runs(self, driver: LabDriver) -> bool:
        return driver.containers.states().get(self.node) == "running"

    def _start(self, driver: LabDriver) -> None:
        start_or_thaw(driver, self.nodes)
        wait_until_reachable(driver.nodes, self.node)

    def _ensure_running(self, driver: LabDriver) -> None:
        """Bring the node back first, because it may be frozen or stopped by now."""
        if not self._runs(driver):
            self._start(driver)


class Freeze(_Action, frozen=True, tag="freeze"):
    """An action that freezes nodes.

    Processes stop between two instructions, TCP sessions stay open, and the kernel still accepts connections.

    Attributes:
        nodes: The nodes to freeze.
    """

    detection = None

    nodes: tuple[str, ...]

    @property
    def fault(self) -> Fault:
        """The equivalent fault in the simulation."""
        return Fault("freeze", self.nodes)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Freeze the nodes."""
        driver.containers.freeze(*self.nodes)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Thaw the nodes, or start them if they have stopped."""
        start_or_thaw(driver, self.nodes)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether none of the nodes is frozen."""
        states = driver.containers.states()
        return all(states.get(node) != "frozen" for node in self.nodes)


class PowerCut(_NodeAction, frozen=True, tag="power-cut"):
    """An action that cuts a node's power.

    The link goes down first, because killed processes would still close their sockets, which a power cut does not do.
    """

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> float:
        """Take the link down, and kill the node.

        Returns:
            The monotonic time at which the node became unreachable.
        """
        driver.network.set_link(self.node, up=False)
        unreachable_since = time.monotonic()  # the kill takes a while, and the node is already unreachable
        driver.containers.kill(self.node)
        return unreachable_since

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Start the node, and wait until it accepts commands."""
        self._start(driver)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the node runs and its link is not down."""
        return self._runs(driver) and driver.network.is_up(self.node) is not False


class Shutdown(_NodeAction, frozen=True, tag="shutdown"):
    """An action that runs ``systemctl poweroff`` on a node: services stop in order and the leader key is released."""

    detection = None

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Begin the shutdown, without waiting for its end."""
        [answer] = driver.nodes.try_run([self.node], "systemctl poweroff --no-block", timeout=5)
        if not answer.ok and answer.exited is not None:
            raise CommandFailedError([answer])  # without any answer, the node went down before it could reply

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Let the shutdown finish, start the node, and wait until it accepts commands."""
        if self._runs(driver) and self._going_down(driver):
            description = tr("{node} to power off", node=self.node)
            wait_until(lambda: not self._runs(driver), goal=description, timeout=POWEROFF_SECONDS)
        self._start(driver)

    def _going_down(self, driver: LabDriver) -> bool:
        [answer] = driver.nodes.try_run([self.node], "systemctl is-system-running", timeout=3)
        return answer.exited is None or answer.stdout.strip() == "stopping"


class CrashPostgres(_NodeAction, frozen=True, tag="crash-postgres"):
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


class HangPostgres(_NodeAction, frozen=True, tag="hang-postgres"):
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


class CrashPatroni(_NodeAction, frozen=True, tag="crash-patroni"):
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


class StopPatroni(_NodeAction, frozen=True, tag="stop-patroni"):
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


def _with_port(driver: LabDriver, node: str, script: str) -> None:
    run_on(driver, node, f"port={driver.topology.port}\n{script}")


_PAUSE_REPLAY = """\
sql() { sudo -u postgres psql -p $port -XAtqc "$1" </dev/null; }
is_paused() { [ "$(sql 'select pg_get_wal_replay_pause_state()')" = paused ]; }
startup=$(sql "select pid from pg_stat_activity where backend_type = 'startup'")
ends=$(($(date +%s) + 5))
while [ "$(date +%s)" -le $ends ]; do
  sql 'select pg_wal_replay_pause()' >/dev/null || exit 3
  if is_paused; then
    kill -STOP "$startup" || exit
    ! is_paused || exit 0
    kill -CONT "$startup"
  fi
  sleep 0.1
done
echo NEVER_PAUSED >&2
exit 4
"""
"""Pauses the replay and suspends the startup process.

Patroni may resume the replay at any moment. So each iteration requests the pause again, and checks once more after the
signal: if the startup process were stopped anywhere else than in the pause, it could hold a lock.
"""
_RESUME_REPLAY = f"""\
ps -eo pid=,stat=,comm= | while read -r pid stat comm; do
  case $stat in T*) [ "$comm" != postgres ] || kill -CONT "$pid" ;; esac
done
sql() {{ sudo -u postgres psql -p $port -XAtqc "$1" </dev/null; }}
[ "$(sql "select pg_is_in_recovery() and not {HAS_RECOVERY_TARGET}" 2>/dev/null)" = t ] || exit 0
sql 'select pg_wal_replay_resume()' >/dev/null || [ "$(sql 'select pg_get_wal_replay_pause_state()')" != paused ]
"""
"""Resumes the replay. If the node is leader by now, or its PostgreSQL is down, nothing is paused.

A promotion that has waited for the startup process ends the pause too, at any moment after SIGCONT. A server with a
recovery target is left alone, because resuming would promote it.
"""
_IS_PAUSED = (
    "pgrep -x postgres >/dev/null && timeout 3 sudo -u postgres psql -XAtqc "
    f'"select 1 where pg_is_in_recovery() and pg_is_wal_replay_paused() and not {HAS_RECOVERY_TARGET}" '
    "2>/dev/null </dev/null | grep -q 1"
)


class PauseReplay(_NodeAction, frozen=True, tag="pause-replay"):
    """An action that makes a replica receive WAL without replaying it.

    A pause alone does not last: Patroni 4 resumes it in its next HA loop cycle (``handle_parameter_change``, PostgreSQL
    14 and later). So the startup process is suspended during the pause, between two records and without a lock.
    """

    detection = Detection("replay-paused", LazyText("replay paused"), _IS_PAUSED)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Pause the replay, and suspend the startup process."""
        message = tr("PostgreSQL did not pause its replay within 5 s")
        _with_port(driver, self.node, _PAUSE_REPLAY.replace("NEVER_PAUSED", shlex.quote(message)))

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Continue the startup process, and resume the replay."""
        self._ensure_running(driver)
        _with_port(driver, self.node, _RESUME_REPLAY)


SMALL_DISK = "workshop-small-disk"
"""The name of the small disk in the list of mounts. Any other disk below PostgreSQL's directories is the trainee's."""
_SMALL_DISK = """\
set -e
wal={data}/pg_wal
bin=/usr/lib/postgresql/{version}/bin
small_disk() {{ [ "$(findmnt -rno SOURCE "$1")" = {name} ]; }}
patroni() {{ systemctl kill --kill-whom=main --signal="$1" {unit} || true; }}
stop() {{ runuser -u postgres -- $bin/pg_ctl stop -s -D "$wal/.." "$@"; }}
segments() {{ ls "$1" | grep -E '^[0-9A-F]{{24}}$'; }}
"""
"""The common beginning of the scripts that place and remove the small disk.

They suspend Patroni, which would otherwise start PostgreSQL while its WAL is being copied.
"""
_PLACE_SMALL_DISK = """\
! small_disk "$wal" || exit 0
if mountpoint -q "$wal"; then echo {taken} >&2; exit 1; fi
trap 'patroni CONT' EXIT
patroni STOP
stop -m fast -t 30
redo=$(LC_ALL=C $bin/pg_controldata "$wal/.." | sed -n "s/^Latest checkpoint's REDO WAL file: *//p")
cd "$wal"  # stays in the old directory, beneath the new disk
mount -t tmpfs -o size={megabytes}m,mode=700,uid=$(id -u postgres),gid=$(id -g postgres) {name} "$wal"
cp -a $(segments . | awk -v redo="$redo" '$0 "" <= redo ""' | tail -n 2) "$wal"
find . -maxdepth 1 \\( -name '*.history' -o -name archive_status -o -name summaries \\) -exec cp -a -t "$wal" {{}} +
rm -f $(segments . | awk -v redo="$redo" '$0 "" > redo ""')
"""
"""After a clean stop PostgreSQL needs only the file of its last checkpoint. A replica may ask for the one before.

Later files are recycled ones. If they came back after PostgreSQL has used their names, it would archive their old
contents."""
_REMOVE_SMALL_DISK = """\
failed={data}.failed
if small_disk "$failed/pg_wal"; then
  umount -l "$failed/pg_wal"
  rm -rf "$failed"
fi
small_disk "$wal" || exit 0
trap 'patroni CONT' EXIT
patroni STOP
stop -m fast -t 5 || stop -m immediate -t 10 || true  # before the lease ends; it may be down already
if runuser -u postgres -- $bin/pg_ctl status -D "$wal/.." >&2; then exit 1; fi
beneath=$(mktemp -d)
mount --bind "$wal/.." "$beneath"  # shows the directory that the small disk covers
unfinished=$(segments "$beneath/pg_wal" | tail -n 1)
if [[ $(segments "$wal" | tail -n 1) > $unfinished ]]; then rm -f "$beneath/pg_wal/$unfinished"; fi
cp -a "$wal/." "$beneath/pg_wal"
umount "$beneath"
rmdir "$beneath"
umount -l "$wal"
"""
"""Where the disk was too full for a rewind, Patroni copies the data again. It cannot delete a directory with a disk in
it, and puts it aside as ``main.failed``.

The file that was being written when the disk was placed is outdated, and must not be archived either."""


def _small_disk_script(driver: LabDriver, steps: str, **values: object) -> str:
    """Return the script that places or removes a small disk for the WAL."""
    version, unit = driver.topology.postgres_version, driver.topology.patroni_unit
    return (_SMALL_DISK + steps).format(
        data=driver.topology.data_directory, version=version, unit=unit, name=SMALL_DISK, **values
    )


class SmallDisk(_NodeAction, frozen=True, tag="small-disk"):
    """An action that moves PostgreSQL's WAL to a small disk of its own: a tmpfs on ``pg_wal``.

    PostgreSQL is stopped cleanly for it, and Patroni starts it again. A node that loses its power loses this WAL too.

    Attributes:
        megabytes: The size of the disk.
    """

    detection = Detection("small-disk", LazyText("small disk for the WAL"), f'grep -q "^{SMALL_DISK} " /proc/mounts')
    holds_data: ClassVar[bool] = True

    megabytes: int = SMALL_DISK_MEGABYTES

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Mount the tmpfs, and copy the necessary WAL files to it."""
        refusal = shlex.quote(tr("pg_wal is already on a separate disk, which is not replaced"))
        script = _small_disk_script(driver, _PLACE_SMALL_DISK, megabytes=self.megabytes, taken=refusal)
        driver.nodes.run([self.node], script, timeout=DISK_SECONDS)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Copy the WAL back, and unmount the tmpfs."""
        self._ensure_running(driver)
        driver.nodes.run([self.node], _small_disk_script(driver, _REMOVE_SMALL_DISK), timeout=DISK_SECONDS)


WAL_WRITER = "workshop-wal-writer"
"""The systemd unit on the node."""
_WRITE_WAL = f"""\
systemd-run -q --collect --unit={WAL_WRITER} --uid=postgres -E PGPORT=$port bash -c '
  while psql -XqAt -o /dev/null -c checkpoint -c "
    select pg_logical_emit_message(false, chr(120), repeat(chr(120), 1000000)) from generate_series(1, 16)"
  do sleep 1; done'
"""
_STOP_WAL_WRITER = f"! systemctl is-active -q {WAL_WRITER} || systemctl stop {WAL_WRITER}"


class WriteWal(_NodeAction, frozen=True, tag="write-wal"):
    """An action that writes WAL continuously: one file and one checkpoint a second, and no row.

    It ends by itself when PostgreSQL stops. On a full disk a checkpoint fails before PostgreSQL does, so a failed
    checkpoint does not end it.
    """

    detection = Detection(
        "wal-writer", LazyText("job that writes WAL continuously"), f"systemctl is-active -q {WAL_WRITER}"
    )

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Start the writer as a transient systemd unit."""
        _with_port(driver, self.node, _WRITE_WAL)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Stop the writer if it is active."""
        self._ensure_running(driver)
        run_on(driver, self.node, _STOP_WAL_WRITER)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the writer has ended."""
        [answer] = driver.nodes.try_run([self.node], f"systemctl is-active {WAL_WRITER}", timeout=3)
        return answer.exited is not None and answer.stdout.strip() in ("inactive", "failed")


_IS_SLOW = 'tc qdisc show dev "$link" 2>/dev/null | grep -q "^qdisc tbf"'


class SlowLink(_NodeAction, frozen=True, tag="slow-link"):
    """An action that slows down the traffic to a node with a token bucket (tc tbf).

    Attributes:
        kilobits_per_second: The remaining bandwidth.
    """

    detection = Detection("slow-link", LazyText("network link slowed"), _IS_SLOW, on_host=True)

    kilobits_per_second: int = SLOW_KILOBITS_PER_SECOND

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Limit the bandwidth."""
        token_bucket = f"tbf rate {self.kilobits_per_second}kbit burst 16kb latency 400ms"
        run_on_host(driver, self.node, f'tc qdisc replace dev "$link" root {token_bucket}')

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the limit, if there is one."""
        run_on_host(driver, self.node, f'if {_IS_SLOW}; then tc qdisc del dev "$link" root; fi')


class Partition(_Action, frozen=True, tag="partition"):
    """An action that partitions the network between groups of nodes. A node in no group still reaches all others.

        Partition((("pg-1",), ("e1", "e2", "e3")))  # pg-1 without its DCS
        Partition((("pg-1", "e1"), ("pg-2", "pg-3", "e2", "e3")))

    Attributes:
        groups: The node names on each side.
        one_way: If true, a group's messages do not reach the groups after it, but theirs still arrive.
    """

    detection = None

    groups: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False

    @property
    def fault(self) -> Fault:
        """The equivalent fault in the simulation."""
        return Fault("partition", groups=self.groups, one_way=self.one_way)

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Add the nftables rules, with ``tag`` as their comment."""
        driver.network.block(tag, sorted(self.fault.blocked_pairs))

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Remove the nftables rules that have ``tag`` as their comment."""
        driver.network.unblock(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the rules are no longer loaded, as after a reload of this machine's firewall."""
        return not driver.network.blocks(tag)


Action = (
    Freeze
    | PowerCut
    | Shutdown
    | CrashPostgres
    | CrashPatroni
    | StopPatroni
    | PauseReplay
    | SmallDisk
    | HangPostgres
    | WriteWal
    | SlowLink
    | Partition
)
"""Any action. Its ``inject`` returns the time of the fault (monotonic seconds) if that is not when it returns."""


def action_for(fault: Fault) -> Action:
    """Return the action that causes a fault on a lab: the inverse of the actions' property ``fault``.

    Args:
        fault: A fault of a kind for which there is an action.

    Returns:
        The action on the fault's nodes or groups.
    """
    if fault.kind == "partition":
        return Partition(fault.groups, fault.one_way)
    if fault.kind == "freeze":
        return Freeze(fault.nodes)
    return next(action for action in get_args(Action) if action.__struct_config__.tag == fault.kind)(*fault.nodes)
