"""The tasks of chapters 18 to 24, in their order."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.tasks import LookupTask, on, question, task

question(
    "shop-identity",
    LazyText("Find the shop's system identifier"),
    LookupTask("pg-1", "sql 'select system_identifier from pg_control_system()' -p 5433"),
    LazyText("It is in the control file of the instance."),
    "psql -p 5433 -c 'select * from pg_control_system()'",
)
task(
    "empty-shop-leads",
    LazyText("Patroni runs 17-shop on pg-2"),
    on("pg-2", "api=8009; leads && api config .ttl"),
    LazyText("The commands are those of chapter 04, with another name."),
    "pg_createconfig_patroni --port=…; systemctl start patroni@…",
)
task(
    "shop-open",
    LazyText("The shop lets the application in"),
    on("pg-1", "psql -w -h pg-1 -p 5433 -U app -c '' 2>&1 | grep 'no password supplied'"),
    LazyText("PostgreSQL reads /etc/postgresql/17/shop/pg_hba.conf at a reload."),
    "cp -a; systemctl reload postgresql@17-shop",
)
task(
    "shop-forgotten",
    LazyText("The DCS has forgotten 17-shop"),
    on(
        "e1",
        "keys=$(etcdctl get --prefix --keys-only /postgresql-common/) && ! grep -E "
        "'17-shop/(initialize|config)' <<<$keys",
    ),
    LazyText("patronictl has a command for it, which takes the cluster's name."),
    "patronictl remove",
)
task(
    "shop-rules",
    LazyText("Patroni's file has a rule for the application"),
    on(
        "pg-1",
        "rules /etc/patroni/17-shop.yml | grep -E '^host(ssl)? +(app|all) +(app|all) ' | grep -vE ' (127|::1)|reject'",
    ),
    LazyText("The list is below bootstrap.dcs. Keep its indentation."),
    "- host app app samenet scram-sha-256",
)
task(
    "shop-leads",
    LazyText("pg-1 is the shop's leader"),
    on("pg-1", "api=8009; leads && api config .ttl"),
    LazyText("Leave PostgreSQL running."),
    "systemctl start patroni@…",
)
task(
    "shop-followed",
    LazyText("Patroni runs 17-shop on pg-2"),
    on("pg-2", "active patroni@17-shop"),
    LazyText("Its configuration is still there, and it has no data."),
    "systemctl start patroni@…",
)
task(
    "fifteen-installed",
    LazyText("PostgreSQL 15 is installed"),
    on("pg-1 pg-2", "installed postgresql-15"),
    LazyText("apt-get also takes the paths of files."),
    "apt-get install /srv/packages/…/*.deb",
)
question(
    "old-shop-leader",
    LazyText("Find the leader of 15-shop"),
    LookupTask("e1", "etcdctl get --print-value-only /postgresql-common/15-shop/leader"),
    LazyText("patronictl can show any cluster of the same DCS."),
    "patronictl list 15-shop",
)
task(
    "shop-published",
    LazyText("The shop publishes its tables"),
    on("pg-1", "holds \"select count(*) >= 2 from pg_publication_tables where pubname = 'upgrade'\" -p 5433 -d app"),
    LazyText("Connect to the database app on pg-1, port 5433, as postgres."),
    "CREATE PUBLICATION … FOR ALL TABLES",
)
task(
    "shop-sequence",
    LazyText("The next order gets a new number"),
    on(
        "pg-3",
        "holds 'select last_value + is_called::int > (select max(id) from orders) from orders_id_seq' -p 5433 -d app",
    ),
    LazyText("Compare orders_id_seq with the highest id."),
    "setval()",
)
task(
    "shop-upgraded",
    LazyText("The shop's only leader runs version 17"),
    on("pg-1", "api=8009; leads && api patroni '.server_version >= 170000' && ! curl -sf -m 3 pg-2:8009/primary"),
    LazyText("A member that is stopped cannot take over."),
    "systemctl stop patroni@15-shop; upgrade; shop join 17",
)
task(
    "shop-tuned",
    LazyText("Statistics, index and collation are up to date"),
    on(
        "pg-1",
        'holds "select collversion = pg_collation_actual_version(c.oid) and exists (select from '
        "pg_stats where tablename = 'orders') and exists (select from pg_class where relname = "
        "'orders_customer_key' and relfilenode <> oid) from pg_collation c where collname = 'fr'\""
        " -p 5433 -d app",
    ),
    LazyText("The warning above names the last of three commands."),
    "ANALYZE; REINDEX; ALTER COLLATION",
)
task(
    "patroni-updated",
    LazyText("The new Patroni is installed"),
    on("postgres", "installed patroni && dpkg --compare-versions $(dpkg-query -W -f '${Version}' patroni) ge 4.1"),
    LazyText("apt-get also takes the paths of files."),
    "apt-get install /srv/packages/…/*.deb",
)
question(
    "running-version",
    LazyText("Find the version that runs"),
    LookupTask("pg-1", "api patroni .patroni.version"),
    LazyText("Ask the process, not the program on the disk."),
    "curl pg-1:8008/patroni",
)
task(
    "replicas-updated",
    LazyText("Both replicas stream with the new Patroni"),
    on("pg-2 pg-3", "streams && api patroni '.patroni.version >= \"4.1\"'"),
    LazyText("patronictl restart would only restart PostgreSQL."),
    "systemctl daemon-reload; systemctl restart",
)
task(
    "first-updated",
    LazyText("pg-1 streams with the new Patroni"),
    on("pg-1", "streams && api patroni '.patroni.version >= \"4.1\"'"),
    LazyText("Once it is a replica, clients do not notice its restart."),
    "patronictl switchover; systemctl restart",
)
task(
    "paused",
    LazyText("All members are in maintenance mode"),
    on("postgres", "api patroni .pause && api cluster '.members | length == 3' && log | tail -n 5 | grep PAUSE"),
    LazyText("patronictl calls it a pause."),
    "patronictl pause --wait",
)
task(
    "site-slot",
    LazyText("Paris has a permanent slot for Lyon"),
    on(
        "pg-1",
        "api config '.slots | has(\"lyon\")' && holds \"select slot_type = 'physical' from "
        "pg_replication_slots where slot_name = 'lyon'\"",
    ),
    LazyText("The section is called slots. Each slot has a name and a type."),
    "patronictl edit-config -s slots.….type=…",
)
task(
    "site-rules",
    LazyText("Lyon lets app and rewind in"),
    on("pg-3", "admits app app && admits rewind postgres"),
    LazyText("Copy the two lines from the difference above."),
    "patronictl edit-config 17-lyon",
)
task(
    "paris-writes",
    LazyText("Paris writes, and Lyon follows"),
    on(
        "pg-3",
        "api patroni '.role == \"standby_leader\"' && streams && { curl -sf -m 3 pg-1:8008/primary "
        "|| curl -sf -m 3 pg-2:8008/primary; }",
    ),
    LazyText("The same three steps, with the sites exchanged."),
    "patronictl edit-config 17-lyon; patronictl edit-config 17-main",
)
task(
    "lyon-writes",
    LazyText("Lyon accepts writes"),
    on("pg-3", "leads"),
    LazyText("It is the last of the three steps."),
    "patronictl edit-config 17-lyon",
)
task(
    "no-site-slot",
    LazyText("The slot for Lyon is gone"),
    on(
        "pg-1 pg-2",
        "api config '.slots.lyon == null' && holds \"select count(*) = 0 from pg_replication_slots"
        " where slot_name = 'lyon'\"",
    ),
    LazyText("If you drop it by SQL, Patroni creates it again."),
    "patronictl edit-config",
)
task(
    "arbiter-replaced",
    LazyText("Three healthy etcd members form one cluster"),
    on("etcd", "[ \"$(etcdctl member list | grep -c ', started,')\" = 3 ] && etcdctl endpoint health --cluster"),
    LazyText("Talk to e1. When you add the member, etcdctl prints the settings that e3 needs."),
    "etcdctl member list, remove, add --peer-urls=…",
)
task(
    "cluster-back",
    LazyText("A leader and two streaming replicas"),
    on(
        "postgres",
        "leads || { streams && api patroni '.cluster_unlocked | not' && api patroni 'now - .dcs_last_seen < 10'; }",
    ),
    LazyText("Each of the three Patronis has to forget."),
    "systemctl restart",
)
task(
    "etcd-users",
    LazyText("etcd knows root and patroni"),
    on(
        "e1",
        "etcdctl user get root | grep 'Roles:.* root' && [ \"$(etcdctl user get patroni --detail |"
        " grep -c 'prefix /postgresql-common')\" -ge 2 ]",
    ),
    LazyText("A permission belongs to a role, and a role is granted to a user."),
    "etcdctl user add, user grant-role, role add, role grant-permission --prefix=true",
)
task(
    "dcs-secured",
    LazyText("Patroni reaches etcd with TLS and a password"),
    on(
        "postgres",
        "grep -E '^ +protocol: .?https' /etc/patroni/17-main.yml && api cluster '.members | "
        "length == 3' && api patroni 'now - .dcs_last_seen < 8'",
    ),
    LazyText("The four lines stand beside hosts. The protocol is https."),
    "systemctl restart patroni@17-main; journalctl -u patroni@17-main",
)
task(
    "resumed",
    LazyText("No member is in maintenance mode"),
    on("postgres", "api patroni '.pause | not'"),
    LazyText("It is the opposite of pause."),
    "patronictl resume",
)
question(
    "replay-metric",
    LazyText("Find the metric's name"),
    LookupTask("pg-2", "curl -s -m 3 pg-2:8008/metrics | grep -o '^patroni_xlog_paused'"),
    LazyText("Patroni still calls the WAL xlog."),
    "curl -s pg-2:8008/metrics",
)
task(
    "etcd-alarm",
    LazyText("The alert is silent now, and fires when etcd is unreachable"),
    on("backup", "timeout 5 /etc/alarms/etcd && ! unshare --net timeout 8 /etc/alarms/etcd"),
    LazyText("The script must be executable. A frozen node never answers, so set a time limit."),
    "curl -sf -m 3 http://e1:2379/health",
)
task(
    "wal-logical",
    LazyText("wal_level is logical on all three"),
    on("postgres", "shows wal_level logical && { leads || streams; }"),
    LazyText("Wait for the stars in the list before you restart."),
    "patronictl edit-config -p; patronictl restart",
)
task(
    "warehouse-reads",
    LazyText("The consumer reads from its slot"),
    on(
        "pg-1",
        'holds "select active and confirmed_flush_lsn is not null from pg_replication_slots where'
        " slot_name = 'warehouse'\"",
    ),
    LazyText("The service is on backup."),
    "systemctl start; select * from pg_replication_slots",
)
task(
    "slots-synchronised",
    LazyText("PostgreSQL copies slots, and Patroni leaves this one alone"),
    on(
        "postgres",
        "shows sync_replication_slots on && shows hot_standby_feedback on && api config "
        '\'.ignore_slots | any((.name // "warehouse") == "warehouse")\'',
    ),
    LazyText("ignore_slots is a list at the top of the dynamic configuration."),
    "patronictl edit-config -p … -s 'ignore_slots=[{name: …}]'",
)
task(
    "failover-slot",
    LazyText("warehouse is a failover slot"),
    on(
        "pg-2",
        "holds \"select failover and database = 'app' and plugin = 'test_decoding' from "
        "pg_replication_slots where slot_name = 'warehouse'\"",
    ),
    LazyText("A logical slot belongs to the database in which you create it."),
    "pg_create_logical_replication_slot(…, failover => true)",
)
task(
    "old-slot-dropped",
    LazyText("The old slot on pg-2 is gone"),
    on("pg-2", "holds \"select count(*) = 0 from pg_replication_slots where slot_name = 'warehouse' and not synced\""),
    LazyText("A slot can be dropped on a replica too."),
    "pg_drop_replication_slot()",
)
