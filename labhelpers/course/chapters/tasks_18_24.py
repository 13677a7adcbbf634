"""The tasks of chapters 18 to 24, in their order."""

from __future__ import annotations

from labhelpers.common.i18n import Message
from labhelpers.course.checks.tasks import Question, on, question, task

question(
    "shop-identity",
    Message("Find the shop's system identifier"),
    Question("pg-1", "sql 'select system_identifier from pg_control_system()' -p 5433"),
    Message("It is in the control file of the instance."),
    "psql -p 5433 -c 'select * from pg_control_system()'",
)
task(
    "empty-shop-leads",
    Message("Patroni runs 17-shop on pg-2"),
    on("pg-2", "api=8009; leads && api config .ttl"),
    Message("The commands are those of chapter 04, with another name."),
    "pg_createconfig_patroni --port=…; systemctl start patroni@…",
)
task(
    "shop-open",
    Message("The shop lets the application in"),
    on("pg-1", "psql -w -h pg-1 -p 5433 -U app -c '' 2>&1 | grep 'no password supplied'"),
    Message("PostgreSQL reads /etc/postgresql/17/shop/pg_hba.conf at a reload."),
    "cp -a; systemctl reload postgresql@17-shop",
)
task(
    "shop-forgotten",
    Message("The DCS has forgotten 17-shop"),
    on(
        "e1",
        "keys=$(etcdctl get --prefix --keys-only /postgresql-common/) && ! grep -E "
        "'17-shop/(initialize|config)' <<<$keys",
    ),
    Message("patronictl has a command for it, which takes the cluster's name."),
    "patronictl remove",
)
task(
    "shop-rules",
    Message("Patroni's file has a rule for the application"),
    on(
        "pg-1",
        "rules /etc/patroni/17-shop.yml | grep -E '^host(ssl)? +(app|all) +(app|all) ' | grep -vE ' (127|::1)|reject'",
    ),
    Message("The list is below bootstrap.dcs. Keep its indentation."),
    "- host app app samenet scram-sha-256",
)
task(
    "shop-leads",
    Message("pg-1 is the shop's leader"),
    on("pg-1", "api=8009; leads && api config .ttl"),
    Message("Leave PostgreSQL running."),
    "systemctl start patroni@…",
)
task(
    "shop-followed",
    Message("Patroni runs 17-shop on pg-2"),
    on("pg-2", "active patroni@17-shop"),
    Message("Its configuration is still there, and it has no data."),
    "systemctl start patroni@…",
)
task(
    "fifteen-installed",
    Message("PostgreSQL 15 is installed"),
    on("pg-1 pg-2", "installed postgresql-15"),
    Message("apt-get also takes the paths of files."),
    "apt-get install /srv/packages/…/*.deb",
)
question(
    "old-shop-leader",
    Message("Find the leader of 15-shop"),
    Question("e1", "etcdctl get --print-value-only /postgresql-common/15-shop/leader"),
    Message("patronictl can show any cluster of the same DCS."),
    "patronictl list 15-shop",
)
task(
    "shop-published",
    Message("The shop publishes its tables"),
    on("pg-1", "holds \"select count(*) >= 2 from pg_publication_tables where pubname = 'upgrade'\" -p 5433 -d app"),
    Message("Connect to the database app on pg-1, port 5433, as postgres."),
    "CREATE PUBLICATION … FOR ALL TABLES",
)
task(
    "shop-sequence",
    Message("The next order gets a new number"),
    on(
        "pg-3",
        "holds 'select last_value + is_called::int > (select max(id) from orders) from orders_id_seq' -p 5433 -d app",
    ),
    Message("Compare orders_id_seq with the highest id."),
    "setval()",
)
task(
    "shop-upgraded",
    Message("The shop's only leader runs version 17"),
    on("pg-1", "api=8009; leads && api patroni '.server_version >= 170000' && ! curl -sf -m 3 pg-2:8009/primary"),
    Message("A member that is stopped cannot take over."),
    "systemctl stop patroni@15-shop; upgrade; shop join 17",
)
task(
    "shop-tuned",
    Message("Statistics, index and collation are up to date"),
    on(
        "pg-1",
        'holds "select collversion = pg_collation_actual_version(c.oid) and exists (select from '
        "pg_stats where tablename = 'orders') and exists (select from pg_class where relname = "
        "'orders_customer_key' and relfilenode <> oid) from pg_collation c where collname = 'fr'\""
        " -p 5433 -d app",
    ),
    Message("The warning above names the last of three commands."),
    "ANALYZE; REINDEX; ALTER COLLATION",
)
task(
    "patroni-updated",
    Message("The new Patroni is installed"),
    on("postgres", "installed patroni && dpkg --compare-versions $(dpkg-query -W -f '${Version}' patroni) ge 4.1"),
    Message("apt-get also takes the paths of files."),
    "apt-get install /srv/packages/…/*.deb",
)
question(
    "running-version",
    Message("Find the version that runs"),
    Question("pg-1", "api patroni .patroni.version"),
    Message("Ask the process, not the program on the disk."),
    "curl pg-1:8008/patroni",
)
task(
    "replicas-updated",
    Message("Both replicas stream with the new Patroni"),
    on("pg-2 pg-3", "streams && api patroni '.patroni.version >= \"4.1\"'"),
    Message("patronictl restart would only restart PostgreSQL."),
    "systemctl daemon-reload; systemctl restart",
)
task(
    "first-updated",
    Message("pg-1 streams with the new Patroni"),
    on("pg-1", "streams && api patroni '.patroni.version >= \"4.1\"'"),
    Message("Once it is a replica, clients do not notice its restart."),
    "patronictl switchover; systemctl restart",
)
task(
    "paused",
    Message("All members are in maintenance mode"),
    on("postgres", "api patroni .pause && api cluster '.members | length == 3' && log | tail -n 5 | grep PAUSE"),
    Message("patronictl calls it a pause."),
    "patronictl pause --wait",
)
task(
    "site-slot",
    Message("Paris has a permanent slot for Lyon"),
    on(
        "pg-1",
        "api config '.slots | has(\"lyon\")' && holds \"select slot_type = 'physical' from "
        "pg_replication_slots where slot_name = 'lyon'\"",
    ),
    Message("The section is called slots. Each slot has a name and a type."),
    "patronictl edit-config -s slots.….type=…",
)
task(
    "site-rules",
    Message("Lyon lets app and rewind in"),
    on("pg-3", "admits app app && admits rewind postgres"),
    Message("Copy the two lines from the difference above."),
    "patronictl edit-config 17-lyon",
)
task(
    "paris-writes",
    Message("Paris writes, and Lyon follows"),
    on(
        "pg-3",
        "api patroni '.role == \"standby_leader\"' && streams && { curl -sf -m 3 pg-1:8008/primary "
        "|| curl -sf -m 3 pg-2:8008/primary; }",
    ),
    Message("The same three steps, with the sites exchanged."),
    "patronictl edit-config 17-lyon; patronictl edit-config 17-main",
)
task(
    "lyon-writes",
    Message("Lyon accepts writes"),
    on("pg-3", "leads"),
    Message("It is the last of the three steps."),
    "patronictl edit-config 17-lyon",
)
task(
    "no-site-slot",
    Message("The slot for Lyon is gone"),
    on(
        "pg-1 pg-2",
        "api config '.slots.lyon == null' && holds \"select count(*) = 0 from pg_replication_slots"
        " where slot_name = 'lyon'\"",
    ),
    Message("If you drop it by SQL, Patroni creates it again."),
    "patronictl edit-config",
)
task(
    "arbiter-replaced",
    Message("Three healthy arbiters form one cluster"),
    on("etcd", "[ \"$(etcdctl member list | grep -c ', started,')\" = 3 ] && etcdctl endpoint health --cluster"),
    Message("Talk to e1. When you add the member, etcdctl prints the settings that e3 needs."),
    "etcdctl member list, remove, add --peer-urls=…",
)
task(
    "cluster-back",
    Message("A leader and two streaming replicas"),
    on(
        "postgres",
        "leads || { streams && api patroni '.cluster_unlocked | not' && api patroni 'now - .dcs_last_seen < 10'; }",
    ),
    Message("Each of the three Patronis has to forget."),
    "systemctl restart",
)
task(
    "etcd-users",
    Message("etcd knows root and patroni"),
    on(
        "e1",
        "etcdctl user get root | grep 'Roles:.* root' && [ \"$(etcdctl user get patroni --detail |"
        " grep -c 'prefix /postgresql-common')\" -ge 2 ]",
    ),
    Message("A permission belongs to a role, and a role is granted to a user."),
    "etcdctl user add, user grant-role, role add, role grant-permission --prefix=true",
)
task(
    "dcs-secured",
    Message("Patroni reaches etcd with TLS and a password"),
    on(
        "postgres",
        "grep -E '^ +protocol: .?https' /etc/patroni/17-main.yml && api cluster '.members | "
        "length == 3' && api patroni 'now - .dcs_last_seen < 8'",
    ),
    Message("The four lines stand beside hosts. The protocol is https."),
    "systemctl restart patroni@17-main; journalctl -u patroni@17-main",
)
task(
    "resumed",
    Message("No member is in maintenance mode"),
    on("postgres", "api patroni '.pause | not'"),
    Message("It is the opposite of pause."),
    "patronictl resume",
)
question(
    "replay-metric",
    Message("Find the metric's name"),
    Question("pg-2", "curl -s -m 3 pg-2:8008/metrics | grep -o '^patroni_xlog_paused'"),
    Message("Patroni still calls the WAL xlog."),
    "curl -s pg-2:8008/metrics",
)
task(
    "etcd-alarm",
    Message("The alarm is quiet now, and rings without arbiters"),
    on("backup", "timeout 5 /etc/alarms/etcd && ! unshare --net timeout 8 /etc/alarms/etcd"),
    Message("The script must be executable. A frozen node never answers, so set a time limit."),
    "curl -sf -m 3 http://e1:2379/health",
)
task(
    "wal-logical",
    Message("wal_level is logical on all three"),
    on("postgres", "shows wal_level logical && { leads || streams; }"),
    Message("Wait for the stars in the list before you restart."),
    "patronictl edit-config -p; patronictl restart",
)
task(
    "warehouse-reads",
    Message("The consumer reads from its slot"),
    on(
        "pg-1",
        'holds "select active and confirmed_flush_lsn is not null from pg_replication_slots where'
        " slot_name = 'warehouse'\"",
    ),
    Message("The service is on backup."),
    "systemctl start; select * from pg_replication_slots",
)
task(
    "slots-synchronised",
    Message("PostgreSQL copies slots, and Patroni leaves this one alone"),
    on(
        "postgres",
        "shows sync_replication_slots on && shows hot_standby_feedback on && api config "
        '\'.ignore_slots | any((.name // "warehouse") == "warehouse")\'',
    ),
    Message("ignore_slots is a list at the top of the shared configuration."),
    "patronictl edit-config -p … -s 'ignore_slots=[{name: …}]'",
)
task(
    "failover-slot",
    Message("warehouse is a failover slot"),
    on(
        "pg-2",
        "holds \"select failover and database = 'app' and plugin = 'test_decoding' from "
        "pg_replication_slots where slot_name = 'warehouse'\"",
    ),
    Message("A logical slot belongs to the database in which you create it."),
    "pg_create_logical_replication_slot(…, failover => true)",
)
task(
    "old-slot-dropped",
    Message("The old slot on pg-2 is gone"),
    on("pg-2", "holds \"select count(*) = 0 from pg_replication_slots where slot_name = 'warehouse' and not synced\""),
    Message("A slot can be dropped on a replica too."),
    "pg_drop_replication_slot()",
)
