# What people believed when they opened an issue at https://github.com/patroni/patroni, and the cell that answers them.
#
#   issue     its number
#   belief    what was believed, in short; from chapter 18 on, the usual mistake on the subject of that issue
#   chapter   the chapter whose source has the cell
#   cell      what one cell of that chapter holds, all of it, in English (runs of blanks count as one)
#
# tests/unit/test_misconceptions.py looks each of them up.

- issue: 271
  belief: when PostgreSQL crashes, another node becomes leader
  chapter: "11"
  cell: ["%outcome crash --must"]
- issue: 280
  belief: a replication slot keeps WAL for a replica, however long it stays away
  chapter: "16"
  cell: [half an hour, member_slots_ttl]
- issue: 318
  belief: a check of the cluster tells whether clients can write
  chapter: "23"
  cell: ["%outcome cut_off"]
- issue: 421
  belief: when the leader is gone, its clients' connections end, so that they connect to the next one
  chapter: "17"
  cell: ["%outcome hanging --must"]
- issue: 541
  belief: members with different data can form one cluster
  chapter: "18"
  cell: ["%outcome empty_first"]
- issue: 784
  belief: a replica that runs and follows is healthy enough to take over
  chapter: "16"
  cell: ["%%on pg-2", "journalctl", "wal position"]
- issue: 807
  belief: a running database has to be stopped before Patroni takes it over
  chapter: "18"
  cell: ["%outcome restarted"]
- issue: 1067
  belief: Patroni needs an empty data directory to begin with
  chapter: "18"
  cell: ["%outcome restarted"]
- issue: 1096
  belief: a standby cluster takes over by itself
  chapter: "21"
  cell: ["cannot tell a dead site"]
- issue: 1101
  belief: other arbiters mean an outage
  chapter: "22"
  cell: ["%%solution task.arbiter-replaced"]
- issue: 1114
  belief: a leader that is cut off accepts writes until a firewall of one's own stops it
  chapter: "14"
  cell: ["%outcome cut_default --must"]
- issue: 1269
  belief: the cluster is lost with the data of etcd
  chapter: "22"
  cell: ["has restored the settings"]
- issue: 1539
  belief: a system ID mismatch means damaged data
  chapter: "18"
  cell: ["The data is intact"]
- issue: 1606
  belief: a major upgrade can go through the members one by one
  chapter: "19"
  cell: ["%outcome quick_loss"]
- issue: 1699
  belief: in synchronous mode, a failover to any healthy replica needs nobody's consent
  chapter: "15"
  cell: ["%%on pg-3", "patronictl failover --candidate", "--force"]
- issue: 1738
  belief: the DCS needs no attention after pg_upgrade
  chapter: "19"
  cell: ["has a new system identifier"]
- issue: 1749
  belief: a logical slot follows the leader
  chapter: "24"
  cell: ["%outcome missed --must"]
- issue: 1849
  belief: a shorter ttl is simply better
  chapter: "07"
  cell: ["Then why not a shorter ttl?"]
- issue: 1923
  belief: two sites exchange their roles by promoting one
  chapter: "21"
  cell: ["%outcome hasty"]
- issue: 1941
  belief: WAL that a dead replica has not read is cleared away before the disk is full
  chapter: "16"
  cell: ["%outcome weekend --must"]
- issue: 2075
  belief: a replica can follow a leader of another major version
  chapter: "19"
  cell: ["cannot follow a leader of another"]
- issue: 2151
  belief: the last replica that is left becomes leader, however far it is behind
  chapter: "16"
  cell: ["%outcome who_follows --must"]
- issue: 2222
  belief: in synchronous mode too, the last healthy node becomes leader by itself
  chapter: "15"
  cell: ["%outcome who_leads --must"]
- issue: 2325
  belief: Patroni simply goes on with another etcd
  chapter: "22"
  cell: ["%outcome empty_dcs"]
- issue: 2338
  belief: deleting the data makes Patroni create the cluster again
  chapter: "18"
  cell: ["it would wait for ever"]
- issue: 2625
  belief: with failsafe mode, a machine with an arbiter and a member on it can be lost
  chapter: "14"
  cell: ["%outcome replica_hangs --must"]
- issue: 3028
  belief: the first site has to be rebuilt after a move
  chapter: "21"
  cell: ["%%solution task.paris-writes"]
- issue: 3194
  belief: in synchronous mode, a row that others can read is on two machines
  chapter: "15"
  cell: ["%%on pg-1", timeout --foreground -s INT, "select * from commits where client = 'me'"]
- issue: 3327
  belief: in strict mode, a replica that comes back after the leader's loss can always take over
  chapter: "15"
  cell: ["%%on e1", etcdctl get, /sync]
- issue: 3403
  belief: without a single arbiter the leader steps down, with failsafe mode as well
  chapter: "14"
  cell: ["%outcome no_arbiter --must"]
- issue: 3488
  belief: Patroni leaves PostgreSQL's failover slots alone
  chapter: "24"
  cell: ["%%solution task.slots-synchronised"]
- issue: 3572
  belief: with failsafe mode, the leader stays whatever etcd answers
  chapter: "14"
  cell: ["## At work", "patroni#3572", it has no leader]
