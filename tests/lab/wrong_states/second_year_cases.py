"""Wrong states for chapters 18 to 24."""

from __future__ import annotations

from labhelpers.course.chapters import (
    ch19_major_upgrades,
    ch20_rolling_updates,
    ch21_standby_clusters,
    ch22_etcd_maintenance,
    ch23_monitoring,
    ch24_logical_slot_failover,
)
from tests.lab.wrong_states.case import WHOLE, Case, Step, faulty, psql, stored, wrong

_PAUSED = stored({"pause": True}, {"pause": None})
_DROP_SLOT = Step(lambda lab: None, psql("", "select pg_drop_replication_slot('parcels')").undo)

CASES: tuple[Case, ...] = (
    *(wrong(f"paused after chapter {number}", f"{number}.cluster", "paused", None, _PAUSED, fast=number == 18)
      for number in range(18, 25)),
    *(wrong(f"the maintenance of chapter {number} goes on", f"{number}.home", "paused", None, _PAUSED)
      for number in (20, 23)),
    wrong("a sequence was forgotten", "19.sequences", "sequence-behind", None,
          faulty(ch19_major_upgrades.SEQUENCE_BEHIND, rows="120"), fast=True),
    wrong("statistics were forgotten", "19.statistics", "no-statistics", None,
          faulty(ch19_major_upgrades.NO_STATISTICS, rows="20000"), fast=True),
    wrong("an update that does not run", "20.running", "not-restarted", "pg-3",
          faulty(ch20_rolling_updates.NOT_RESTARTED, node="pg-3"), fast=True),
    wrong("a standby of nobody", "21.writes", "standby-cluster", None,
          faulty(ch21_standby_clusters.STANDBY_CLUSTER, port="5441"),
          fast=True).given(WHOLE),
    wrong("a fourth etcd member that never came", "22.members", "member-too-many", None,
          faulty(ch22_etcd_maintenance.FOURTH_ETCD_MEMBER, port="2380"), fast=True),
    wrong("a forgotten nofailover", "23.candidates", "never-leads", "pg-2",
          faulty(ch23_monitoring.NEVER_LEADS, node="pg-2")),
    wrong("replicas that replay tomorrow", "23.replay", "replay-delayed", None,
          faulty(ch23_monitoring.DELAYED_REPLAY, delay="1d"), fast=True),
    wrong("a logical slot on one node", "24.slots", "slot-stays", None, _DROP_SLOT,
          faulty(ch24_logical_slot_failover.SLOT_STAYS, on="on"), fast=True).given(WHOLE),
    wrong("a failover slot that nobody copies", "24.slots", "slots-not-copied", None, _DROP_SLOT,
          faulty(ch24_logical_slot_failover.SLOT_NOT_COPIED, off="off")).given(WHOLE),
)  # fmt: skip
