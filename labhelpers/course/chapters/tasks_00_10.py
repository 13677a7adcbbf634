"""The tasks of chapters 00 to 10, in their order. Later chapters use some of them again."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.tasks import LookupTask, on, question, state, task

question(
    "debian-name",
    LazyText("Find the name of the nodes' Debian release"),
    LookupTask("pg-1", ". /etc/os-release; echo $VERSION_CODENAME"),
    LazyText("It is in the file /etc/os-release."),
    "ssh pg-1 cat /etc/os-release",
)
question(
    "first-address",
    LazyText("Find the address of pg-1"),
    LookupTask("pg-1", "hostname -I | xargs"),
    LazyText("SSH calls it HostName."),
    "ssh -G pg-1",
)
question(
    "kernel",
    LazyText("Find the version of the kernel on e1"),
    LookupTask("e1", "uname -r"),
    LazyText("Log in there first."),
    "ssh e1 uname -r",
)
question(
    "backup-address",
    LazyText("Find the address of backup"),
    LookupTask("pg-1", "getent hosts backup | cut -d ' ' -f 1"),
    LazyText("It is in /etc/hosts on each node."),
    "ssh pg-1 cat /etc/hosts",
)
task(
    "etcd-installed",
    LazyText("etcd is installed on the three etcd nodes"),
    on("etcd", "installed etcd-server etcd-client"),
    LazyText("In a cell, apt-get can't ask you: give it -y."),
    "%%on e1 e2 e3, apt-get install -y",
)
task(
    "first-arbiter",
    LazyText("e1 has its configuration"),
    on(
        "e1",
        ". /etc/default/etcd && own=$(hostname -I | xargs) && [[ $ETCD_NAME = e1 && "
        "$ETCD_LISTEN_PEER_URLS =~ ($own|0.0.0.0):2380 && $ETCD_ADVERTISE_CLIENT_URLS =~ "
        "($own|e1):2379 && $ETCD_INITIAL_CLUSTER =~ e1=$ETCD_INITIAL_ADVERTISE_PEER_URLS && "
        "$ETCD_INITIAL_CLUSTER =~ e2=http && $ETCD_INITIAL_CLUSTER =~ e3=http ]]",
    ),
    LazyText("Replace everything between double braces. The addresses are in /etc/hosts."),
    "nano /etc/default/etcd",
)
task(
    "etcd-wiped",
    LazyText("No etcd member has the data of a single-member cluster"),
    on("etcd", "! grep -qs localhost:2380 ~etcd/default/member/snap/db"),
    LazyText("ETCD_DATA_DIR says where the data is."),
    "rm -r /var/lib/etcd/default/…",
)
question(
    "etcd-leader",
    LazyText("Find the name of etcd's leader"),
    LookupTask(
        "e1",
        "for node in e1 e2 e3; do etcdctl --endpoints $node:2379 endpoint status | grep -q ', "
        "true, false' && echo $node; done",
    ),
    LazyText("One table says which ID is the leader, another has the names."),
    "etcdctl endpoint status --cluster -w table; etcdctl member list",
)
task(
    "first-patroni",
    LazyText("Patroni runs on pg-1, and starts with it"),
    on("pg-1", "systemctl is-enabled patroni@17-main && active patroni@17-main"),
    LazyText("The service is called patroni@17-main."),
    "systemctl enable --now",
)
task(
    "visitor-gone",
    LazyText("On pg-3, postgresql is stopped and not marked as failed"),
    on("pg-3", "ended postgresql && ! systemctl is-failed postgresql@17-main"),
    LazyText("systemd remembers a failure until you tell it to forget."),
    "systemctl stop; systemctl reset-failed",
)
task(
    "app-rule",
    LazyText("The dynamic configuration has the rule for app"),
    on("pg-1", "api cluster . && api config '.postgresql.pg_hba | any(test(\"^host +app +app \"))'"),
    LazyText("As postgres on pg-1: edit-config can apply a file."),
    "patronictl edit-config --apply … --force",
)
question(
    "leader",
    LazyText("Find the leader"),
    LookupTask("pg-2", "api cluster '.members[] | select(.role == \"leader\").name'"),
    LazyText("Any member that runs can list the cluster, as the user postgres."),
    "sudo -iu postgres patronictl list",
)
task(
    "pg-1-leads",
    LazyText("pg-1 is the leader"),
    on("pg-1", "leads"),
    LazyText("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
task(
    "pg-2-leads",
    LazyText("pg-2 is the leader"),
    on("pg-2", "leads"),
    LazyText("It is a planned change. In a cell, --force skips the questions."),
    "patronictl switchover --candidate …",
)
question(
    "ended-timeline",
    LazyText("Find the timeline that ended when pg-3 took over"),
    LookupTask("pg-1", "api cluster . >/dev/null && api history 'map(select(.[4] == \"pg-3\")) | last[0]'"),
    LazyText("Look for the last line with pg-3 as the new leader."),
    "patronictl history",
)
task(
    "arbiters-run",
    LazyText("No etcd member is frozen"),
    state("e1 e2 e3", "running"),
    LazyText("Click the card's button again, or type on this machine, not on a node."),
    "sudo lxc-ls -f; sudo lxc-unfreeze -n …",
)
task(
    "arbiters-frozen",
    LazyText("The three etcd members are frozen"),
    state("e1 e2 e3", "frozen"),
    LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-freeze -n …",
)
question(
    "ttl",
    LazyText("Find the length of the lease, in seconds"),
    LookupTask("pg-2", "api config .ttl"),
    LazyText("The setting is ttl, in the dynamic configuration."),
    "sudo -iu postgres patronictl show-config",
)
task(
    "pg-1-frozen",
    LazyText("pg-1 is frozen"),
    state("pg-1", "frozen"),
    LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-freeze -n …",
)
task(
    "pg-1-runs",
    LazyText("pg-1 runs again"),
    state("pg-1", "running"),
    LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
    "sudo lxc-unfreeze -n …",
)
question(
    "promoted-member",
    LazyText("Find the member that took over"),
    LookupTask("pg-2", "api cluster '.members[] | select(.role == \"leader\").name'"),
    LazyText('Its Patroni has written "promoted self".'),
    "journalctl -u patroni@17-main | grep promoted",
)
question(
    "silent-member",
    LazyText("Find the member that did not answer"),
    LookupTask("e1", "curl -s -m 3 pg-2:8008/history | jq -r '.[-2][4] // \"pg-1\"'"),
    LazyText("Look for the last warning before the promotion."),
    "journalctl -u patroni@17-main --reverse",
)
task(
    "pg-1-follows",
    LazyText("pg-1 streams on the leader's timeline"),
    on("pg-1", "streams && api cluster '[.members[].timeline] | length == 3 and (unique | length == 1)'"),
    LazyText("The command takes the names of the cluster and of the member."),
    "patronictl reinit 17-main … --force",
)
task(
    "rewind-rule",
    LazyText("The dynamic configuration has the rule for rewind"),
    on("pg-1", "api cluster . && api config '.postgresql.pg_hba | any(test(\"^host +(postgres|all) +rewind \"))'"),
    LazyText("In a terminal, edit-config opens an editor. Add a line below pg_hba."),
    "sudo -iu postgres patronictl edit-config",
)
task(
    "connections-stored",
    LazyText("max_connections is 123 in the dynamic configuration"),
    on("pg-2", "api config '.postgresql.parameters.max_connections | tostring == \"123\"'"),
    LazyText("PostgreSQL's settings are below postgresql.parameters."),
    "patronictl edit-config --force -p …=…",
)
task(
    "work-mem",
    LazyText("All three instances use a work_mem of 8 MB"),
    on("postgres", "shows work_mem 8MB"),
    LazyText("pg_settings tells where each instance takes its value from."),
    "patronictl edit-config; select setting, sourcefile from pg_settings where name = 'work_mem'",
)
task(
    "own-work-mem",
    LazyText("Patroni on pg-3 has read the new line"),
    on("pg-3", "grep -E '^ +work_mem:' /etc/patroni/17-main.yml && shows work_mem 12MB"),
    LazyText("It belongs to the last section of the file, indented by four spaces."),
    "nano /etc/patroni/17-main.yml; systemctl reload patroni@17-main",
)
question(
    "leader-key",
    LazyText("Read the leader's name in the leader key"),
    LookupTask("pg-1", "api cluster '.members[] | select(.role == \"leader\").name | ., @base64'"),
    LazyText("The field value is encoded."),
    "echo … | base64 -d",
)
task(
    "archiving-stored",
    LazyText("Archiving is in the dynamic configuration"),
    on(
        "pg-1",
        "api cluster . && api config '.postgresql.parameters | (.archive_mode | . == true or . =="
        ' "on") and (.archive_command | test("archive-push.*%p"))\'',
    ),
    LazyText("PostgreSQL's settings are below postgresql.parameters."),
    "patronictl edit-config --force -p …=…",
)
question(
    "backup-label",
    LazyText("Find the label of the newest backup"),
    LookupTask("backup", "runuser -u postgres -- pgbackrest info --output=json | jq -r '.[0].backup[-1].label'"),
    LazyText("Ask pgBackRest, as postgres on backup."),
    "pgbackrest --stanza main info",
)
question(
    "orders",
    LazyText("Count the orders"),
    LookupTask("pg-1", "sql 'select count(*) from orders' -d app"),
    LazyText("The table orders is in the database app."),
    "sudo -iu postgres psql -d app",
)
task(
    "replicas-stopped",
    LazyText("Patroni is stopped on both replicas"),
    on("pg-2 pg-3", "ended patroni@17-main"),
    LazyText("The service is called patroni@17-main."),
    "systemctl stop",
)
task(
    "restored",
    LazyText("pg-1 is restored, with a moment as its target"),
    on(
        "pg-1",
        "cd /var/lib/postgresql/17/main && [ -e recovery.signal ] && [ -e global/pg_control ] && "
        "grep ^recovery_target_time postgresql.auto.conf && grep "
        "'^recovery_target_action.*promote' postgresql.auto.conf",
    ),
    LazyText("Work as postgres. The moment contains a space, so quote it."),
    "pgbackrest --stanza main --delta --type=time --target=… --target-action=promote restore",
)
task(
    "cluster-forgotten",
    LazyText("The DCS has forgotten 17-main"),
    on("e1", 'keys=$(etcdctl get --prefix --keys-only /postgresql-common/17-main/) && [ -z "$keys" ]'),
    LazyText("patronictl has a command for it, which takes the cluster's name."),
    "patronictl remove",
)
task(
    "replicas-started",
    LazyText("Patroni runs on pg-2 and pg-3"),
    on("pg-2 pg-3", "active patroni@17-main"),
    LazyText("First empty /var/lib/postgresql/17/main there, and never on pg-1."),
    "rm -r; systemctl start",
)
task(
    "restore-command",
    LazyText("All members have a restore_command"),
    on("pg-1", "api config '.postgresql.recovery_conf.restore_command | test(\"archive-get.*%f.*%p\")'"),
    LazyText("It belongs below postgresql.recovery_conf."),
    "patronictl edit-config --force -s …=…",
)
