"""Wrong states for chapter 10."""

from __future__ import annotations

from labhelpers.course.chapters import ch10_point_in_time_recovery, shared_faults
from tests.lab.wrong_states.case import Case, container, edited, faulty, on, parameter, psql, right, stored, wrong
from tests.lab.wrong_states.cases.shared import EMPTY_STANZA, LIBRARY
from tests.support.instance import CONFIG

GET = 'timeout 5 pgbackrest --stanza=main archive-get %f "%p"'
_FULL = "pgbackrest info --output=json | jq -r '.[0].backup[] | select(.type == \"full\").label'"
_FORGET_NEW = f"set -e; pgbackrest --stanza main expire --set=$({_FULL} | tail -n 1); {_FULL} | grep ."
"""The full backup of after the restore goes; the one of before it must be there still."""

CASES: tuple[Case, ...] = (
    wrong("the backup server is off after the restore", "10.backup-after", "node-stopped", "backup",
          container("stop", "start", "backup")),
    wrong("no backup since the restore", "10.backup-after", "backup-before-restore", "backup", *EMPTY_STANZA),
    wrong("the newest full backup is of the old past", "10.backup-after", "backup-before-restore", "backup",
          on("backup", f"cp -a {LIBRARY} {LIBRARY}.kept", f"rm -rf {LIBRARY}; mv {LIBRARY}.kept {LIBRARY}"),
          on("backup", _FORGET_NEW, "true", user="postgres")),
    wrong("Patroni is paused", "10.cluster", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("the table is not there", "10.rows", "table-missing", "pg-2",
          psql("alter table customers rename to clients", "alter table clients rename to customers", database="app")),
    wrong("a row too few", "10.rows", "rows-differ", "pg-1",
          faulty(ch10_point_in_time_recovery.DELETED_ROW, customer="1000"), fast=True),
    wrong("the configuration was lost", "10.config-kept", "config-lost", None, parameter("archive_mode", None, "on")),
    wrong("a recovery target for all replicas", "10.config-kept", "recovery-target", None,
          faulty(ch10_point_in_time_recovery.RECOVERY_TARGET, year="2099")),
    right("replicas follow the newest timeline", "10.config-kept",
          stored({"postgresql": {"recovery_conf": {"recovery_target_timeline": "latest"}}},
                 {"postgresql": {"recovery_conf": {"recovery_target_timeline": None}}})),
    wrong("a replica has no way to the archive", "10.method", "method-no-archive", "pg-3",
          stored({"postgresql": {"recovery_conf": {"restore_command": None}}},
                 {"postgresql": {"recovery_conf": {"restore_command": GET}}})),
    wrong("the leader is copied first", "10.method", "method-missing", "pg-3",
          edited(CONFIG, "pg-3", "sed -i '/^    - pgbackrest/d' $f")),
    wrong("the method lacks no_params", "10.method", "method-settings", "pg-3",
          edited(CONFIG, "pg-3", "sed -i '/no_params/d' $f")),
    wrong("the method names another stanza", "10.method", "method-command", "pg-3",
          edited(CONFIG, "pg-3", "sed -i 's/--stanza=main/--stanza=demo/' $f")),
    right("the method under another name", "10.method",
          edited(CONFIG, "pg-3", "sed -i 's/^    - pgbackrest$/    - library/; s/^  pgbackrest:/  library:/' $f")),
    right("the methods as an inline list", "10.method",
          edited(CONFIG, "pg-3", r"sed -i '/^    - pgbackrest/d; /^    - pg_clonecluster/d; "
                 r"s/^  create_replica_methods:/& [pgbackrest, pg_clonecluster]/' $f")),
)  # fmt: skip
