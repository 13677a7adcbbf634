# promtool test rules patroni.rules.test.yml
# Every rule fires, with the thresholds and durations for production. "1x9" is the value 1 for nine minutes.
rule_files: [patroni.rules.yml]
tests:
  - name: PostgreSQL is down on both members, whose Patroni still answers, and the probe has never run
    interval: 1m
    input_series:
      - {series: 'up{job="patroni", scope="a", instance="pg-1"}', values: 1x9}
      - {series: 'up{job="patroni", scope="a", instance="pg-2"}', values: 1x9}
      - {series: 'patroni_primary{job="patroni", scope="a", instance="pg-1"}', values: 1x9}
      - {series: 'patroni_postgres_running{job="patroni", scope="a", instance="pg-1"}', values: 0x9}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30s
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="WriteProbeFailing"}', value: 1}
          - {labels: '{alertname="NoLeader"}', value: 1}
          - {labels: '{alertname="NoSynchronousStandby"}', value: 1}
          - {labels: '{alertname="ReplicaNotStreaming", instance="pg-2"}', value: 1}

  - name: a healthy cluster does not hide another one, of which no member answers
    interval: 1m
    input_series:
      - {series: 'up{job="patroni", scope="a", replication="asynchronous", instance="pg-1"}', values: 1x9}
      - {series: 'patroni_primary{job="patroni", scope="a", instance="pg-1"}', values: 1x9}
      - {series: 'patroni_postgres_running{job="patroni", scope="a", instance="pg-1"}', values: 1x9}
      - {series: 'postgres_probe_commit_time_seconds{job="probe", scope="a"}', values: 0+60x9}
      - {series: 'up{job="patroni", scope="b", instance="pg-4"}', values: 0x9}
    promql_expr_test:
      - expr: count by (alertname, scope) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="WriteProbeFailing", scope="b"}', value: 1}
          - {labels: '{alertname="NoLeader", scope="b"}', value: 1}
          - {labels: '{alertname="NoSynchronousStandby", scope="b"}', value: 1}
          - {labels: '{alertname="MemberDown", scope="b"}', value: 1}

  - name: cluster a has two primaries; b has one, which two probes see
    interval: 1m
    input_series:
      - {series: 'postgres_in_recovery{scope="a", instance="paris", member="pg-1"}', values: 0x9}
      - {series: 'postgres_in_recovery{scope="a", instance="lyon", member="pg-2"}', values: 1 0x8}
      - {series: 'postgres_in_recovery{scope="b", instance="paris", member="pg-4"}', values: 0x9}
      - {series: 'postgres_in_recovery{scope="b", instance="lyon", member="pg-4"}', values: 0x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: count by (alertname, scope) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="SplitBrain", scope="a"}', value: 1}]

  - name: a synchronous standby becomes a quorum standby, then stops streaming while the DCS still lists it
    interval: 1m
    input_series:
      - {series: 'up{job="patroni", scope="a"}', values: 1x9}
      - {series: 'patroni_sync_standby{scope="a"}', values: 1x2 0x6}
      - {series: 'patroni_quorum_standby{scope="a"}', values: 0x2 1x6}
      - {series: 'patroni_postgres_streaming{scope="a"}', values: 1x5 0x3}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="NoSynchronousStandby"}[6m])', eval_time: 5m, exp_samples: []}
      - expr: count(ALERTS{alertname="NoSynchronousStandby", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: "{}", value: 1}]

  - name: etcd refuses one write, and from the fifth minute all writes
    interval: 15s
    input_series:
      - {series: 'grpc_server_handled_total{job="etcd", grpc_code="ResourceExhausted"}', values: 0x2 1x16 2+1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[6m])', eval_time: 6m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{alertname="EtcdNoSpace"}', value: 1}]

  - name: etcd has lost two members, and the third has no leader
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="e1"}', values: 1x9}
      - {series: 'up{job="etcd", instance="e2"}', values: 0x9}
      - {series: 'up{job="etcd", instance="e3"}', values: 0x9}
      - {series: 'etcd_server_has_leader{job="etcd", instance="e1"}', values: 1 1 0x7}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="EtcdNoQuorum"}', value: 1}
          - {labels: '{alertname="EtcdMemberUnhealthy"}', value: 3}

  - name: in the fifth minute, one fsync is slow on a quiet e2, and one on a busy e3; e1 is fast, and restarts
    interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_count{job="etcd", instance="e1"}', values: 0+600x4 0+600x15}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="e1", le="0.512"}', values: 0+600x4 0+600x15}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_count{job="etcd", instance="e2"}', values: 0+24x20}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="e2", le="0.512"}', values: 0+24x4 119+24x15}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_count{job="etcd", instance="e3"}', values: 0+600x20}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="e3", le="0.512"}', values: 0+600x4 2999+600x15}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="EtcdSlowDisk", instance="e2"}', value: 1}
          - {labels: '{alertname="EtcdSlowDisk", instance="e3"}', value: 1}
      - {expr: ALERTS, eval_time: 11m, exp_samples: []}

  - name: lag, a slot, archiving and a pending restart; pg-3 and its slot stay below the thresholds
    interval: 1m
    input_series:
      - {series: 'patroni_xlog_location{scope="a", instance="pg-1"}', values: 9e9x60}
      - {series: 'patroni_xlog_replayed_location{scope="a", instance="pg-1"}', values: 0x60}
      - {series: 'patroni_xlog_replayed_location{scope="a", instance="pg-2"}', values: 8.94e9x60}
      - {series: 'patroni_xlog_replayed_location{scope="a", instance="pg-3"}', values: 8.96e9x60}
      - {series: 'patroni_pending_restart{scope="a", instance="pg-1"}', values: 1x60}
      - {series: 'postgres_slot_retained_bytes{scope="a", slot="forgotten"}', values: 6e9x60}
      - {series: 'postgres_slot_retained_bytes{scope="a", slot="pg_3"}', values: 4e9x60}
      - {series: 'postgres_archive_oldest_ready_seconds{scope="a"}', values: 0+60x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, instance, slot) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ReplicaLagging", instance="pg-2"}', value: 1}
          - {labels: '{alertname="SlotRetainsWal", slot="forgotten"}', value: 1}
          - {labels: '{alertname="ArchivingStalled"}', value: 1}
          - {labels: '{alertname="PendingRestart", instance="pg-1"}', value: 1}

  - name: cluster a stays paused, and loses a member meanwhile; b is resumed after 50 minutes
    interval: 1m
    input_series:
      - {series: 'patroni_is_paused{scope="a", instance="pg-1"}', values: 1x30 stale}
      - {series: 'patroni_is_paused{scope="a", instance="pg-2"}', values: 1x70}
      - {series: 'patroni_is_paused{scope="a", instance="pg-3"}', values: 1x70}
      - {series: 'patroni_is_paused{scope="b", instance="pg-4"}', values: 1x49 0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: count by (alertname, scope) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples: [{labels: '{alertname="ClusterPaused", scope="a"}', value: 1}]

  - name: cluster a fails over; the primary of b restarts, then misses scrapes while a replica is on an old timeline
    interval: 1m
    input_series:
      - {series: 'patroni_primary{scope="a", instance="pg-1"}', values: 1x4 stale}
      - {series: 'patroni_postgres_timeline{scope="a", instance="pg-1"}', values: 3x4 stale}
      - {series: 'patroni_primary{scope="a", instance="pg-2"}', values: 0x6 1x70}
      - {series: 'patroni_postgres_timeline{scope="a", instance="pg-2"}', values: 3x6 4x70}
      - {series: 'patroni_primary{scope="b", instance="pg-4"}', values: 1x4 stale _ 1x70}
      - {series: 'patroni_postgres_timeline{scope="b", instance="pg-4"}', values: 7 7 0 7 7 stale _ 7x70}
      - {series: 'patroni_primary{scope="b", instance="pg-5"}', values: 0x77}
      - {series: 'patroni_postgres_timeline{scope="b", instance="pg-5"}', values: 6x77}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 6m, exp_samples: []}
      - expr: ALERTS
        eval_time: 7m
        exp_samples: &failover
          - {labels: 'ALERTS{alertname="NewTimeline", alertstate="firing", scope="a", severity="info"}', value: 1}
      - {expr: ALERTS, eval_time: 1h, exp_samples: *failover}
      - {expr: ALERTS, eval_time: 70m, exp_samples: []}
