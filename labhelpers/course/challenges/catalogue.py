"""All challenges, in the order of the chapters. The names do not reveal the cause."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.challenges import faults
from labhelpers.course.toolkit.challenge import Challenge
from labhelpers.course.toolkit.verification import ARCHIVE, RESTARTS, SLOT_COPIES, SWITCHOVERS

_ALL = (
    Challenge(
        "deaf-arbiter", "03",
        LazyText("On {node}, etcdctl says that etcd is healthy. From any other machine, the same question to {node} "
                "gets no answer."),
        (faults.ANOTHER_PORT,), ("03.config", "03.cluster", "03.enabled"), RESTARTS,
    ),
    Challenge(
        "reinstalled-arbiter", "03",
        LazyText("{node} was reinstalled this morning, and its etcd says that all is well. The two others have not "
                "seen it since."),
        (faults.FOUNDED_ALONE,), ("03.config", "03.cluster", "03.enabled"), RESTARTS,
    ),
    Challenge(
        "silent-replica", "04",
        LazyText("{node} has received nothing since its Patroni was restarted. The other replica follows the leader "
                "without delay."),
        (faults.REPLICATION_PASSWORD,), ("04.replication", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "locked-out", "04",
        LazyText("Since somebody tidied up last night, the application cannot connect to any of the three PostgreSQL "
                "nodes. On the nodes themselves, psql works."),
        (faults.ANOTHER_NETWORK,), ("04.client", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "after-the-maintenance", "05",
        LazyText(
            "Maintenance on pg-1 ended on Monday, and the application still writes to {node}. On Tuesday {node} was "
            "down for ten minutes, and no other node took over."
        ),
        (faults.LEADER_ELSEWHERE, faults.PAUSED), ("05.leader", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "refused-orders", "05",
        LazyText(
            "{node} streams and looks healthy in every list. But it refuses every command that a colleague sends "
            "from another node: restart, reload, rebuild."
        ),
        (faults.PROTECTED_API,), ("05.leader", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "noon-reboot", "06",
        LazyText("An etcd member is to be rebooted at noon, which was harmless last week. Today the monitoring warns "
                "that it would make every PostgreSQL node read-only."),
        (faults.ASLEEP,), ("06.arbiters", "06.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "carved-in-stone", "06",
        LazyText(
            "The etcd members agree, there is a leader, and both replicas stream. Yet every switchover fails, and so "
            "does every change of the configuration."
        ),
        (faults.NO_SPACE,), ("06.arbiters", "06.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "slow-return", "07",
        LazyText("After last night's failover, the old primary came back as a full copy, hours later. The month "
                "before, it was back within a minute."),
        (faults.REWIND_RIGHTS,), ("07.rewind", "07.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "copied-again", "07",
        LazyText(
            "Each time {node} fails as the leader, it has to be copied again from scratch. The two others come back "
            "by themselves within a minute."
        ),
        (faults.REWIND_LOGIN,), ("07.rewind", "07.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "after-the-storm", "07",
        LazyText("After a power failure, three people repaired things in the night, each of them in a hurry. In the "
                "morning the application works, and nobody would bet that it survives the next failure."),
        (faults.REPLICATION_PASSWORD, faults.PAUSED, faults.ASLEEP),
        ("06.arbiters", "04.replication", "07.home", "07.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "one-of-three", "08",
        LazyText("The same query sorts on disk on one node, and in memory on the two others. The dynamic configuration "
                "is the same for the three."),
        (faults.ALTERED_SYSTEM,), ("08.one-source", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "busy-arbiters", "08",
        LazyText("Since Monday the etcd members have had several times as many requests as before. Nodes and clients "
                "are still the same."),
        (faults.SHORT_LEASE,), ("08.timeouts", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "growing-disk", "09",
        LazyText("The leader's disk fills up, a little more each hour. The application writes as much as it always "
                "has."),
        (faults.NO_ARCHIVE,), ("09.config", "09.archiving", "04.cluster"), ARCHIVE,
    ),
    Challenge(
        "nobody-to-copy", "09",
        LazyText("Last night's backup failed, for the first time in months. It did not know which node to copy."),
        (faults.ANOTHER_SCOPE,), ("09.leader-script", "04.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "restore-drill", "09",
        LazyText("The yearly restore drill is tomorrow, and last night's backup has failed. Somebody worked on the "
                "cluster last week, and since then it has not survived a single failure of its leader."),
        (faults.NO_ARCHIVE, faults.ANOTHER_SCOPE, faults.PAUSED),
        ("07.home", "09.config", "09.archiving", "09.leader-script", "04.cluster"), ARCHIVE,
    ),
    Challenge(
        "date-with-the-past", "10",
        LazyText("The restore went well, and the cluster is whole again. An auditor claims that from {year} on, no "
                "replica will follow the leader any more."),
        (faults.RECOVERY_TARGET,), ("10.config-kept", "10.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "missing-customer", "10",
        LazyText("Customer {customer} has not been able to log in since the restore. The other 999 can."),
        (faults.DELETED_ROW,), ("10.rows", "10.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "handed-over", "10",
        LazyText("Your predecessor restored the cluster on his last day, and left no note. It works; find what he did "
                "not finish."),
        (faults.RECOVERY_TARGET, faults.ANOTHER_SCOPE, faults.PAUSED, faults.ASLEEP),
        ("06.arbiters", "07.home", "09.leader-script", "10.config-kept", "10.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "waiting-application", "11",
        LazyText("Whenever a replica hangs, the application hangs too. Before last week's experiments, nobody noticed "
                "it."),
        (faults.SYNCHRONOUS,), ("11.settings", "11.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "sold-twice", "11",
        LazyText(
            "The shop has sold its last chair twice within a minute. Both orders were confirmed, each on a different "
            "PostgreSQL node."
        ),
        (faults.TWO_PRIMARIES,), ("06.writers", "11.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "off-the-list", "12",
        LazyText("{node} answers every query, and systemd says that all its services are active. Yet the cluster's "
                "list has not shown it since lunch."),
        (faults.FROZEN_PATRONI,), ("12.alive", "12.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "passed-over", "12",
        LazyText("{node} streams without delay, and yet it is refused as the next leader. The other replica is "
                "accepted."),
        (faults.NO_WATCHDOG,), ("12.watchdog", "12.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "nobody-else-noticed", "13",
        LazyText("When {arbiter} was rebooted last night, all went on as usual, except that {node} was missing from "
                "the cluster's list until {arbiter} was back. This morning the list is complete."),
        (faults.ONE_ETCD_MEMBER_LEFT,), ("13.network", "13.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "second-choice", "13",
        LazyText("{node} streams without delay, and the list shows it in perfect health. But every switchover to it is "
                "refused, and the other replica is accepted."),
        (faults.CLOSED_API,), ("13.network", "13.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "monthly-drill", "14",
        LazyText("Each month somebody cuts the leader off from the etcd members, and a replica takes over. This month "
                "nobody took over, and the application noticed nothing."),
        (faults.FAILSAFE,), ("14.settings", "14.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "long-weekend", "14",
        LazyText("A colleague changed two settings, so that the application could write over a weekend without etcd. "
                "On Saturday it could not, and now both changes have to be undone."),
        (faults.PROTECTED_API, faults.FAILSAFE), ("14.settings", "14.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "endless-checkout", "15",
        LazyText("Since this morning nobody can finish an order: the last click gets no answer. Reading works, the "
                "disks have room, and every list shows a leader and two streaming replicas."),
        (faults.ABSENT_STANDBY,), ("15.commits", "15.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "confirmed-and-gone", "15",
        LazyText("PostgreSQL crashed on the leader and was back after a few seconds, on the same node. Since then, "
                "orders are missing that the shop had confirmed."),
        (faults.WAIVED_PROMISE,), ("15.promise", "15.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "only-on-sundays", "16",
        LazyText("Last night the leader died while the shop was busy, and nobody took over. In every drill, on a quiet "
                "Sunday, another node took over within a minute."),
        (faults.TIGHT_LIMIT,), ("16.settings", "16.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "hungry-disk", "16",
        LazyText("The leader's disk fills a little more each day. The tables have not grown, both replicas stream, and "
                "the archive, where there is one, works."),
        (faults.UNREAD_SLOT,), ("16.slots", "16.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "one-in-three", "17",
        LazyText("Since the proxy's configuration was tidied up, most orders are refused, and a few go through. The "
                "cluster is healthy, and nobody has touched it."),
        (faults.ANYBODY_WILL_DO,), ("17.haproxy", "17.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "since-tuesday", "17",
        LazyText("On Tuesday the leader changed as planned, and since then every order that goes through the pool is "
                "refused. Reading works, and so do the applications that do not use the pool."),
        (faults.POOL_OF_ONE,), ("17.pooler", "17.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "new-disk", "18",
        LazyText("{node} was reinstalled on a new disk. Its Patroni starts, and is gone a few seconds later."),
        (faults.FOREIGN_DATA,), ("18.cluster",), SWITCHOVERS,
    ),
    Challenge(
        "early-riser", "18",
        LazyText("The move to Patroni went well. An auditor says that after its next boot, {node} may start PostgreSQL "
                "outside Patroni's control."),
        (faults.STARTS_AT_BOOT,), ("04.disabled", "18.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "first-invoice", "19",
        LazyText("Since the upgrade, no new row goes into the table invoices. All the old ones are there."),
        (faults.SEQUENCE_BEHIND,), ("19.sequences", "19.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "slow-monday", "19",
        LazyText("Since the upgrade, queries on the table articles get bad plans. Its rows have not changed."),
        (faults.NO_STATISTICS,), ("19.statistics", "19.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "closed-ticket", "20",
        LazyText("A security update is installed on all three PostgreSQL nodes. The scanner still reports one of "
                 "them."),
        (faults.NOT_RESTARTED,), ("20.running", "20.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "quiet-since-patch-day", "20",
        LazyText("A colleague was called away in the middle of an update. Since then, the cluster has not passed a"
                " single failover drill."),
        (faults.NOT_RESTARTED, faults.PAUSED), ("20.running", "20.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "after-the-exercise", "21",
        LazyText("The disaster drill is over, and the second site is switched off. Every PostgreSQL node answers, and "
                "none takes an order."),
        (faults.STANDBY_CLUSTER,), ("21.writes", "21.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "closed-branch", "21",
        LazyText("The second site was closed last month. Since then, the disks here have been filling up."),
        (faults.SLOT_OF_A_SITE,), ("16.slots", "21.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "fourth-chair", "22",
        LazyText("Somebody began to replace an etcd member, then gave up. All three are healthy, yet etcd no longer "
                "survives the loss of one."),
        (faults.FOURTH_ETCD_MEMBER,), ("22.members", "22.cluster"), RESTARTS,
    ),
    Challenge(
        "six-months", "22",
        LazyText("An etcd member was set up again from an old recipe. Whenever it is etcd's leader, etcd's data only "
                "grows."),
        (faults.NO_COMPACTION,), ("03.compaction", "22.cluster"), RESTARTS,
    ),
    Challenge(
        "all-green", "23",
        LazyText("No alert has fired for months. But in the last drill, {node} was the only PostgreSQL node left, and "
                "did not take over."),
        (faults.NEVER_LEADS,), ("23.candidates", "23.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "yesterdays-report", "23",
        LazyText("Reports on the replicas lack today's orders. Both stream, and no alert fires."),
        (faults.DELAYED_REPLAY,), ("23.replay", "23.cluster"), SWITCHOVERS,
    ),
    Challenge(
        "missing-parcels", "24",
        LazyText("After each switchover, the parcel service misses some orders. It reads them from the WAL."),
        (faults.SLOT_STAYS,), ("24.slots", "24.cluster"), SLOT_COPIES,
    ),
    Challenge(
        "ready-on-paper", "24",
        LazyText("The parcel service has set up its side as the manual says. Yet it would lose its place at the "
                "next switchover."),
        (faults.SLOT_NOT_COPIED,), ("24.slots", "24.cluster"), SLOT_COPIES,
    ),
)  # fmt: skip

CHALLENGES = {challenge.name: challenge for challenge in _ALL}
