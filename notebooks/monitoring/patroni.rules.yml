# Prometheus alerting rules for a Patroni cluster and its etcd (Patroni 4.0, PostgreSQL 17, etcd 3.5).
#
# They assume three scrape jobs, as in chapter 23 of Patroni Workshop:
#   patroni   every member's REST API, with the target label "scope": the cluster's name
#   etcd      every member of one etcd cluster
#   probe     the node exporter that publishes the results of postgres-probe, with the same label "scope"
# Check that these jobs are on Prometheus's page "Targets": under other names, most rules never fire.
# The rules are not for a standby cluster, which has no primary.
#
# Give the Patroni targets of a cluster without synchronous_mode the label "replication: asynchronous".
# In the links, replace REPOSITORY_URL with the address at which a Git forge shows the files of Patroni Workshop, such as
# https://git.example.com/ops/patroni-workshop/blob/main. The rest of a link is the page's path in a clone.
#
# A target that does not answer has no series except "up", and a comparison with a missing series never fires.
# So the rules for availability read "what should exist, unless it is known to be good".
groups:
  - name: availability
    rules:
      # The age of the last commit, at the time of the scrape. It also grows if the probe hangs or does not run.
      # The clocks of Prometheus and of the probe's host must agree. With several probes, it fires only if all fail.
      - alert: WriteProbeFailing
        expr: group by (scope) (up{job="patroni"}) unless on (scope) timestamp(postgres_probe_commit_time_seconds) - postgres_probe_commit_time_seconds < 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The probe cannot commit on {{ $labels.scope }}. Read its log: journalctl -u postgres-probe"
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#writeprobefailing

      # Keep "for" above the time of a failover: ttl, plus the promotion.
      # patroni_primary alone can stay at 1 while PostgreSQL is down.
      - alert: NoLeader
        expr: group by (scope) (up{job="patroni"}) unless on (scope) patroni_primary * patroni_postgres_running == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.scope }} reports a running primary. Run patronictl list, and check etcd."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/manual-failover.md

      # An etcd leader steps down when it loses the majority.
      - alert: EtcdNoQuorum
        expr: group by (job) (up{job="etcd"}) unless on (job) etcd_server_has_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No etcd member reports a leader. Without failsafe mode, Patroni demotes the primary."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/restore-etcd.md

      # The probe asks PostgreSQL itself, because the old primary's Patroni is usually dead or hung. It cannot count a
      # primary that it does not reach: with several sites, run a probe on each. Nor can it count one whose connections
      # are all in use, so the end of this alert does not prove the end of the split brain.
      - alert: SplitBrain
        expr: count by (scope) (min by (scope, member) (postgres_in_recovery) == 0) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} has {{ $value }} primaries. Do not start Patroni before you have saved the rows."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/split-brain.md

  - name: redundancy
    rules:
      # etcd 3.5 has no metric for its alarms, and NOSPACE outlasts a defragmentation, so the database's size does not
      # show it. This counts refused writes: after a commit, such as the probe's, Patroni writes in its next HA loop cycle.
      # An overloaded etcd refuses with the same code. Keep "for" above the range, so that one refusal does not fire.
      - alert: EtcdNoSpace
        expr: sum by (job) (rate(grpc_server_handled_total{job="etcd", grpc_code="ResourceExhausted"}[1m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "etcd refuses writes, so no failover is possible. Do not restart Patroni. Run etcdctl alarm list."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#etcdnospace

      # This also fires if somebody turns synchronous_mode off. Keep "for" above the time that Patroni needs to replace
      # a synchronous standby: the longer of ttl and wal_sender_timeout, plus two HA loop cycles.
      - alert: NoSynchronousStandby
        expr: group by (scope) (up{job="patroni", replication!="asynchronous"}) unless on (scope) (patroni_sync_standby + patroni_quorum_standby) * patroni_postgres_streaming > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} has no synchronous standby: losing the primary now can lose commits."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#nosynchronousstandby

      - alert: MemberDown
        expr: up{job="patroni"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Patroni does not answer at {{ $labels.instance }}."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#memberdown

      - alert: EtcdMemberUnhealthy
        expr: up{job="etcd"} unless on (job, instance) etcd_server_has_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "etcd at {{ $labels.instance }} does not answer, or has no leader."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/replace-etcd-member.md

      # One stall can demote the leader, and a percentile would hide it among the fast calls, so this counts the slow ones.
      # Keep "for" below the range. etcd counts an fsync only once it has ended. It does not time the write before it,
      # which a frozen file system blocks: etcd_disk_wal_write_duration_seconds covers only the copy into a buffer.
      - alert: EtcdSlowDisk
        expr: >-
          increase(etcd_disk_wal_fsync_duration_seconds_count{job="etcd"}[5m])
          > ignoring (le) increase(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", le="0.512"}[5m])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "etcd at {{ $labels.instance }} has waited over half a second for its disk."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#etcdslowdisk

      # Patroni omits patroni_postgres_streaming while PostgreSQL is down.
      - alert: ReplicaNotStreaming
        expr: up{job="patroni"} == 1 unless on (job, instance) (patroni_primary == 1 or patroni_postgres_streaming == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not streaming. Read its PostgreSQL log."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/replace-replica.md

      # Bytes not replayed yet. The members are scraped at different moments, so the threshold must exceed the WAL
      # that you write in one scrape interval. Exclude replicas that are delayed on purpose.
      - alert: ReplicaLagging
        expr: max by (scope) (patroni_xlog_location) - on (scope) group_right () (patroni_xlog_replayed_location > 0) > 50e6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize }}B of WAL to replay."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#replicalagging

  - name: maintenance
    rules:
      # The primary's slots. Keep the threshold well below max_slot_wal_keep_size and the free space for pg_wal.
      # The alert also ends when PostgreSQL invalidates the slot: check wal_status in pg_replication_slots.
      - alert: SlotRetainsWal
        expr: max by (scope, slot) (postgres_slot_retained_bytes) > 5e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The slot {{ $labels.slot }} of {{ $labels.scope }} retains {{ $value | humanize }}B of WAL."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/full-wal-disk.md

      # Unlike a count of failures, this also detects an archive_command that hangs. It is silent if archive_mode is off.
      - alert: ArchivingStalled
        expr: max by (scope) (postgres_archive_oldest_ready_seconds) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "WAL of {{ $labels.scope }} has waited {{ $value | humanizeDuration }} to be archived."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/full-wal-disk.md

      - alert: PendingRestart
        expr: patroni_pending_restart == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a changed parameter that its next restart will apply."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/configuration-change.md

      # A paused cluster works normally, but does not fail over. Keep "for" above your longest planned maintenance.
      - alert: ClusterPaused
        expr: max by (scope) (patroni_is_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.scope }} is still in maintenance mode, so it has no automatic failover."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/alerts.md#clusterpaused

  - name: events
    rules:
      # A failover is usually over before any other alert fires. Every promotion starts a timeline, also in a switchover,
      # so send this alert to a chat or a ticket, not to a pager. It ends after an hour, and misses a promotion that
      # follows an hour without a primary. Only primaries count: the metric is 0 while PostgreSQL is down.
      - alert: NewTimeline
        expr: changes(max by (scope) (patroni_postgres_timeline * patroni_primary > 0)[1h:]) > 0
        labels: {severity: info}
        annotations:
          summary: "A member of {{ $labels.scope }} was promoted in the last hour. If that was not planned, find out why."
          runbook_url: REPOSITORY_URL/notebooks/en/runbooks/messages.md
