"""The actions on the WAL: its replay, its disk and its volume."""

from __future__ import annotations

import shlex
from datetime import datetime
from typing import ClassVar

from labhelpers.common.i18n import LazyText, tr
from labhelpers.incidents.actions.base import (
    Detection,
    NodeAction,
    run_on,
)
from labhelpers.incidents.driver import LabDriver
from labhelpers.lab.diagnosis.restore import HAS_RECOVERY_TARGET

DISK_SECONDS = 60.0
"""The timeout for placing or removing the small disk: PostgreSQL stops, and up to a diskful of WAL is copied."""
SMALL_DISK_MEGABYTES = 320
"""Enough for a healthy cluster: Patroni keeps 128 MB (wal_keep_size), PostgreSQL prepares 80 MB (min_wal_size)."""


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
    "pgrep -x postgres >/dev/null && timeout $((3 * TIME_FACTOR)) sudo -u postgres psql -XAtqc "
    f'"select 1 where pg_is_in_recovery() and pg_is_wal_replay_paused() and not {HAS_RECOVERY_TARGET}" '
    "2>/dev/null </dev/null | grep -q 1"
)


class PauseReplay(NodeAction, frozen=True, tag="pause-replay"):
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


class SmallDisk(NodeAction, frozen=True, tag="small-disk"):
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


class WriteWal(NodeAction, frozen=True, tag="write-wal"):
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
