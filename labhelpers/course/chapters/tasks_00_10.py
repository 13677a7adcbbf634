"""The tasks of chapters 00 to 10, in their order. Later chapters use some of them again."""

from __future__ import annotations

from labhelpers.common.i18n import Message
from labhelpers.course.checks.tasks import Question, on, question, state, task

question(
    "debian-name",
    Message("Find the name of the nodes' Debian release"),
    Question("pg-1", ". /etc/os-release; echo $VERSION_CODENAME"),
    Message("It is in the file /etc/os-release."),
    "ssh pg-1 cat /etc/os-release",
)
question(
    "first-address",
    Message("Find the address of pg-1"),
    Question("pg-1", "hostname -I | xargs"),
    Message("SSH calls it HostName."),
    "ssh -G pg-1",
)
question(
    "kernel",
    Message("Find the version of the kernel on e1"),
    Question("e1", "uname -r"),
    Message("Log in there first."),
    "ssh e1 uname -r",
)
question(
    "backup-address",
    Message("Find the address of backup"),
    Question("pg-1", "getent hosts backup | cut -d ' ' -f 1"),
    Message("It is in /etc/hosts on each node."),
    "ssh pg-1 cat /etc/hosts",
)
task(
    "etcd-installed",
    Message("etcd is installed on the three arbiters"),
    on("etcd", "installed etcd-server etcd-client"),
    Message("In a cell, apt-get can't ask you: give it -y."),
    "%%on e1 e2 e3, apt-get install -y",
)
task(
    "first-arbiter",
    Message("e1 has its configuration"),
    on(
        "e1",
        ". /etc/default/etcd && own=$(hostname -I | xargs) && [[ $ETCD_NAME = e1 && "
        "$ETCD_LISTEN_PEER_URLS =~ ($own|0.0.0.0):2380 && $ETCD_ADVERTISE_CLIENT_URLS =~ "
        "($own|e1):2379 && $ETCD_INITIAL_CLUSTER =~ e1=$ETCD_INITIAL_ADVERTISE_PEER_URLS && "
        "$ETCD_INITIAL_CLUSTER =~ e2=http && $ETCD_INITIAL_CLUSTER =~ e3=http ]]",
    ),
    Message("Replace everything between double braces. The addresses are in /etc/hosts."),
    "nano /etc/default/etcd",
)
task(
    "etcd-wiped",
    Message("No arbiter remembers a cluster of its own"),
    on("etcd", "! grep -qs localhost:2380 ~etcd/default/member/snap/db"),
    Message("ETCD_DATA_DIR says where the data is."),
    "rm -r /var/lib/etcd/default/…",
)
question(
    "etcd-leader",
    Message("Find the name of etcd's leader"),
    Question(
        "e1",
        "for node in e1 e2 e3; do etcdctl --endpoints $node:2379 endpoint status | grep -q ', "
        "true, false' && echo $node; done",
    ),
    Message("One table says which ID is the leader, another has the names."),
    "etcdctl endpoint status --cluster -w table; etcdctl member list",
)
task(
    "first-patroni",
    Message("Patroni runs on pg-1, and starts with it"),
    on("pg-1", "systemctl is-enabled patroni@17-main && active patroni@17-main"),
    Message("The service is called patroni@17-main."),
    "systemctl enable --now",
)
task(
    "visitor-gone",
    Message("On pg-3, postgresql is stopped and not marked as failed"),
    on("pg-3", "ended postgresql && ! systemctl is-failed postgresql@17-main"),
    Message("systemd remembers a failure until you tell it to forget."),
    "systemctl stop; systemctl reset-failed",
)
task(
    "app-rule",
    Message("The shared configuration has the rule for app"),
    on("pg-1", "api cluster . && api config '.postgresql.pg_hba | any(test(\"^host +app +app \"))'"),
    Message("As postgres on pg-1: edit-config can apply a file."),
    "patronictl edit-config --apply … --force",
)
question(
    "leader",
    Message("Find the leader"),
    Question("pg-2", "api cluster '.members[] | select(.role == \"leader\").name'"),
    Message("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
task(
    "pg-1-leads",
    Message("pg-1 is the leader"),
    on("pg-1", "leads"),
    Message("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
task(
    "pg-2-leads",
    Message("pg-2 is the leader"),
    on("pg-2", "leads"),
    Message("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
question(
    "ended-timeline",
    Message("Find the timeline that ended when pg-3 took over"),
    Question("pg-1", "api cluster . >/dev/null && api history 'map(select(.[4] == \"pg-3\")) | last[0]'"),
    Message("Look for the last line with pg-3 as the new leader."),
    "patronictl history",
)
task(
    "arbiters-run",
    Message("No arbiter is frozen"),
    state("e1 e2 e3", "running"),
    Message("Click the card's button again, or type on this machine, not on a node."),
    "sudo lxc-ls -f; sudo lxc-unfreeze -n …",
)
task(
    "arbiters-frozen",
    Message("The three arbiters are frozen"),
    state("e1 e2 e3", "frozen"),
    Message("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-freeze -n …",
)
question(
    "ttl",
    Message("Find the length of the lease, in seconds"),
    Question("pg-2", "api config .ttl"),
    Message("The setting is ttl, in the configuration that all members share."),
    "sudo -iu postgres patronictl show-config",
)
task(
    "pg-1-frozen",
    Message("pg-1 is frozen"),
    state("pg-1", "frozen"),
    Message("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-freeze -n …",
)
task(
    "pg-1-runs",
    Message("pg-1 runs again"),
    state("pg-1", "running"),
    Message("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-unfreeze -n …",
)
question(
    "promoted-member",
    Message("Find the member that took over"),
    Question("pg-2", "api cluster '.members[] | select(.role == \"leader\").name'"),
    Message('Its Patroni has written "promoted self".'),
    "journalctl -u patroni@17-main | grep promoted",
)
question(
    "silent-member",
    Message("Find the member that did not answer"),
    Question("e1", "curl -s -m 3 pg-2:8008/history | jq -r '.[-2][4] // \"pg-1\"'"),
    Message("Look for the last warning before the promotion."),
    "journalctl -u patroni@17-main --reverse",
)
task(
    "pg-1-follows",
    Message("pg-1 streams on the leader's timeline"),
    on("pg-1", "streams && api cluster '[.members[].timeline] | length == 3 and (unique | length == 1)'"),
    Message("The command takes the names of the cluster and of the member."),
    "patronictl reinit 17-main … --force",
)
task(
    "rewind-rule",
    Message("The shared configuration has the rule for rewind"),
    on("pg-1", "api cluster . && api config '.postgresql.pg_hba | any(test(\"^host +(postgres|all) +rewind \"))'"),
    Message("In a terminal, edit-config opens an editor. Add a line below pg_hba."),
    "sudo -iu postgres patronictl edit-config",
)
task(
    "connections-stored",
    Message("max_connections is 123 in the shared configuration"),
    on("pg-2", "api config '.postgresql.parameters.max_connections | tostring == \"123\"'"),
    Message("PostgreSQL's settings are below postgresql.parameters."),
    "patronictl edit-config --force -p …=…",
)
task(
    "work-mem",
    Message("All three instances use a work_mem of 8 MB"),
    on("postgres", "shows work_mem 8MB"),
    Message("pg_settings tells where each instance takes its value from."),
    "patronictl edit-config; select setting, sourcefile from pg_settings where name = 'work_mem'",
)
task(
    "own-work-mem",
    Message("Patroni on pg-3 has read the new line"),
    on("pg-3", "grep -E '^ +work_mem:' /etc/patroni/17-main.yml && shows work_mem 12MB"),
    Message("It belongs to the last section of the file, indented by four spaces."),
    "nano /etc/patroni/17-main.yml; systemctl reload patroni@17-main",
)
question(
    "leader-key",
    Message("Read the leader's name in the key"),
    Question("pg-1", "api cluster '.members[] | select(.role == \"leader\").name | ., @base64'"),
    Message("The field value is encoded."),
    "echo … | base64 -d",
)
task(
    "archiving-stored",
    Message("Archiving is in the shared configuration"),
    on(
        "pg-1",
        "api cluster . && api config '.postgresql.parameters | (.archive_mode | . == true or . =="
        ' "on") and (.archive_command | test("archive-push.*%p"))\'',
    ),
    Message("PostgreSQL's settings are below postgresql.parameters."),
    "patronictl edit-config --force -p …=…",
)
question(
    "backup-label",
    Message("Find the label of the newest backup"),
    Question("backup", "runuser -u postgres -- pgbackrest info --output=json | jq -r '.[0].backup[-1].label'"),
    Message("Ask pgBackRest, as postgres on backup."),
    "pgbackrest --stanza main info",
)
question(
    "orders",
    Message("Count the orders"),
    Question("pg-1", "sql 'select count(*) from orders' -d app"),
    Message("The table orders is in the database app."),
    "sudo -iu postgres psql -d app",
)
task(
    "replicas-stopped",
    Message("Patroni is stopped on both replicas"),
    on("pg-2 pg-3", "ended patroni@17-main"),
    Message("The service is called patroni@17-main."),
    "systemctl stop",
)
task(
    "restored",
    Message("pg-1 is restored, with a moment as its target"),
    on(
        "pg-1",
        "cd /var/lib/postgresql/17/main && [ -e recovery.signal ] && [ -e global/pg_control ] && "
        "grep ^recovery_target_time postgresql.auto.conf && grep "
        "'^recovery_target_action.*promote' postgresql.auto.conf",
    ),
    Message("Work as postgres. The moment contains a space, so quote it."),
    "pgbackrest --stanza main --delta --type=time --target=… --target-action=promote restore",
)
task(
    "cluster-forgotten",
    Message("The DCS has forgotten 17-main"),
    on("e1", 'keys=$(etcdctl get --prefix --keys-only /postgresql-common/17-main/) && [ -z "$keys" ]'),
    Message("patronictl has a command for it, which takes the cluster's name."),
    "patronictl remove",
)
task(
    "replicas-started",
    Message("Patroni runs on pg-2 and pg-3"),
    on("pg-2 pg-3", "active patroni@17-main"),
    Message("First empty /var/lib/postgresql/17/main there, and never on pg-1."),
    "rm -r; systemctl start",
)
task(
    "restore-command",
    Message("All members have a restore_command"),
    on("pg-1", "api config '.postgresql.recovery_conf.restore_command | test(\"archive-get.*%f.*%p\")'"),
    Message("It belongs below postgresql.recovery_conf."),
    "patronictl edit-config --force -s …=…",
)
