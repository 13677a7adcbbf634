"""Wrong states for chapter 12."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, ch12_split_brain, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, wrong
from tests.support.instance import UNIT

_DROP_IN = f"/etc/systemd/system/{UNIT}.service.d"
_REVERT = f"systemctl revert {UNIT}"
_BACK = (
    f"mkdir -p {_DROP_IN} && printf '[Service]\\nRestart=always\\n' >{_DROP_IN}/restart.conf; systemctl daemon-reload"
)
RESTART = on("pg-1 pg-2 pg-3", _BACK, _REVERT)

CASES: tuple[Case, ...] = (
    wrong("a replica was promoted behind Patroni's back", "12.writers", "writers", "pg-1",
          faulty(ch11_synchronous_replication.TWO_PRIMARIES, node="pg-2")),
    wrong("systemd leaves one Patroni dead", "12.restart", "restart-off", "pg-2",
          on("pg-2", _REVERT, _BACK)).given(RESTART),
    wrong("Patroni is frozen on a replica", "12.alive", "patroni-frozen", "pg-3",
          faulty(ch12_split_brain.FROZEN_PATRONI, node="pg-3")),
    wrong("a member requires a watchdog that there is not", "12.watchdog", "watchdog-missing", "pg-2",
          faulty(ch12_split_brain.NO_WATCHDOG, node="pg-2", device="/dev/no-watchdog"), fast=True),
    wrong("Patroni is stopped on a replica after a split brain", "12.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a split brain", "12.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("quorum mode was left on", "12.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="quorum")),
)  # fmt: skip
