"""Wrong states for chapter 09."""

from __future__ import annotations

from labhelpers.course.chapters import ch09_backups, shared_faults
from tests.lab.wrong_states.case import (
    Case,
    Step,
    container,
    edited,
    faulty,
    on,
    parameter,
    put_aside,
    restarted,
    right,
    written,
    wrong,
)
from tests.lab.wrong_states.cases.shared import LIBRARY
from tests.support.instance import BIN, DATA, VERSION

PGBACKREST = "/etc/pgbackrest.conf"
READ_FIRST = "/etc/pgbackrest/pgbackrest.conf"
SSH = "/var/lib/postgresql/.ssh"
PUSH = "pgbackrest --stanza=main archive-push %p"


def _pgbackrest(name: str, key: str, node: str, script: str, *, fast: bool = False) -> Case:
    return wrong(name, "09.config", key, node, edited(PGBACKREST, node, script), fast=fast)


OLD_SEGMENT = "00000001000000F000000001"
"""On the first timeline, and far from every segment that the lab has written."""
_CHANGE = "psql -Xqc 'create table if not exists wrong (n int)' -c 'drop table wrong' -c 'select pg_switch_wal()'"
_OFFER_ANOTHER = f"""set -e
cd {VERSION}/main/pg_wal
cp $(psql -XAtc 'select pg_walfile_name(pg_current_wal_lsn())') {OLD_SEGMENT}
pgbackrest --stanza=main archive-push "$PWD/{OLD_SEGMENT}"
echo changed | dd of={OLD_SEGMENT} bs=1 seek=9000000 conv=notrunc status=none
touch archive_status/{OLD_SEGMENT}.ready
{_CHANGE}"""
_MARK_AS_ARCHIVED = f"""set -e
cd {VERSION}/main/pg_wal
mv archive_status/{OLD_SEGMENT}.ready archive_status/{OLD_SEGMENT}.done
{_CHANGE}
rm {OLD_SEGMENT}"""

CASES: tuple[Case, ...] = (
    wrong("pgBackRest is missing on the backup server", "09.config", "package-missing", "backup",
          put_aside("/usr/bin/pgbackrest", "backup")),
    wrong("the stanza has the path of the hand-out", "09.config", "stanza-path", "pg-1",
          faulty(ch09_backups.NO_ARCHIVE, wrong_version="14"), fast=True),
    _pgbackrest("the same on the backup server", "stanza-path", "backup", f"sed -i 's#{VERSION}/main#14/main#' $f"),
    _pgbackrest("the stanza has another name", "stanza-section", "pg-1", "sed -i 's/^.main./[demo]/' $f"),
    _pgbackrest("a node does not know where the repository is", "repo-host", "pg-3", "sed -i '/^repo1-host=/d' $f"),
    _pgbackrest("the backup server looks for it elsewhere", "repo-host", "backup",
        "sed -i 's/^.global./&\\nrepo1-host=pg-1/' $f"),
    _pgbackrest("the user of the repository is missing", "repo-user", "pg-2", "sed -i '/^repo1-host-user/d' $f"),
    _pgbackrest("start-fast is yes instead of y", "config-rejected", "backup", "sed -i 's/^start-fast=y/&es/' $f"),
    wrong("postgres can't read the file", "09.config", "config-unreadable", "pg-1",
          on("pg-1", f"chown root:root {PGBACKREST}", f"chown postgres:postgres {PGBACKREST}")),
    right("another order, an address, blanks", "09.config",
          written(PGBACKREST, "pg-2", "[global]\nlog-level-console = info\n\n[main]\nrepo1-host-user = postgres\n"
                  f"pg1-port = 5432\nrepo1-host = backup\npg1-path = {DATA}/\n"), fast=True),
    wrong("a node's key is missing on backup", "09.keys", "ssh-refused", "pg-2",
          edited(f"{SSH}/authorized_keys", "backup", "sed -i '/@pg-2$/d; / pg-2/d' $f")),
    wrong("backup's key is missing on a node", "09.keys", "ssh-refused",
        "backup", put_aside(f"{SSH}/authorized_keys", "pg-3")),
    wrong("a node does not know the host backup", "09.keys", "ssh-host-unknown", "pg-1",
          edited(f"{SSH}/known_hosts", "pg-1", "sed -i '/^backup/d' $f")),
    wrong("the stanza is another cluster's", "09.stanza", "stanza-mismatch", "backup",
          put_aside(f"{LIBRARY}/backup", "backup"), put_aside(f"{LIBRARY}/archive", "backup"),
          on("pg-3", f"{BIN}/initdb -D other >/dev/null && "
             f"{BIN}/pg_ctl -D other -o '-p 5499 -k /tmp' -l other.log -w start"
             " && "
             "pgbackrest --stanza=main --pg1-path=$HOME/other --pg1-port=5499 --pg1-socket-path=/tmp stanza-create",
             f"{BIN}/pg_ctl -D other -m fast stop; rm -rf other other.log", user="postgres")),
    wrong("another archive_command", "09.archiving", "archive-command", "pg-1", parameter("archive_command",
        "/bin/true", PUSH)),
    wrong("archive_command is empty", "09.archiving", "archive-command", "pg-2", parameter("archive_command",
        "", PUSH)),
    wrong("archiving is stored, and nothing was restarted", "09.archiving", "archive-pending", "pg-2",
          parameter("archive_mode", "off", "on"), Step(restarted(), restarted()),
          parameter("archive_mode", "on", "on")),
    wrong("the repository can't be asked", "09.stanza", "node-frozen", "backup",
          container("freeze", "unfreeze", "backup")),
    wrong("pgBackRest has gone from the backup server", "09.backup", "package-missing", "backup",
          put_aside("/usr/bin/pgbackrest", "backup")),
    right("pgBackRest's own place for the file", "09.config",
          on("pg-2", f"install -D -o postgres -m 640 {PGBACKREST} {READ_FIRST}",
             f"rm -r {READ_FIRST}"), written(PGBACKREST, "pg-2", "[demo]\n")),
    wrong("pg1-path is in [global], where it is ignored", "09.config", "stanza-section", "pg-3",
          written(PGBACKREST, "pg-3", f"[global]\npg1-path={DATA}\nrepo1-host=backup\n"
                  "repo1-host-user=postgres\n")),
    wrong("the archive can't be reached", "09.archiving", "archive-failing", "pg-1",
          put_aside(f"{SSH}/known_hosts", "pg-1"),
          on("pg-1", "psql -Xc 'create table if not exists wrong (n int); select pg_switch_wal()'",
             "psql -Xc 'drop table if exists wrong; select pg_switch_wal()'", user="postgres")),
    wrong("the archive has an old segment, with other content", "09.archiving", "archive-refused", "pg-1",
          on("pg-1", _OFFER_ANOTHER, _MARK_AS_ARCHIVED, user="postgres"),
          on("backup", "true", f"rm {LIBRARY}/archive/main/*/*/{OLD_SEGMENT}-*")),
    right("the same command with its whole path", "09.archiving",
          parameter("archive_command", '/usr/bin/pgbackrest --stanza=main archive-push "%p"', PUSH)),
    wrong("leader.sh has the hand-out's scope", "09.leader-script", "script-wrong", "backup",
          faulty(shared_faults.ANOTHER_SCOPE, scope="14-main")),
    wrong("archive_command names another stanza", "09.archiving", "archive-command", "pg-1",
          parameter("archive_command", "pgbackrest --stanza=17-main archive-push %p", PUSH)),
)  # fmt: skip
