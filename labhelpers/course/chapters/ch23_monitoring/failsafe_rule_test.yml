# The test of the trainee's rule, for "promtool test rules". The task tells the failures apart by expr and eval_time.
rule_files: [/etc/prometheus/local.rules.yml]
tests:
  - interval: 1m
    input_series:
      # Failsafe mode is active for three minutes from minute 10, and for good from minute 20.
      - &pg-1 {series: 'patroni_failsafe_mode_is_active{job="patroni", scope="$instance", name="pg-1", instance="pg-1:8008"}', values: 0x9 1x2 0x6 1x20}
      - &pg-2 {series: 'patroni_failsafe_mode_is_active{job="patroni", scope="$instance", name="pg-2", instance="pg-2:8008"}', values: 0x9 1x2 0x6 1x20}
      - &pg-3 {series: 'patroni_failsafe_mode_is_active{job="patroni", scope="$instance", name="pg-3", instance="pg-3:8008"}', values: 0x9 1x2 0x6 1x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 19m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 24m
        exp_samples: []
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: "{}", value: 1}]
  # In each of the other tests, one member is not scraped.
  - interval: 1m
    input_series: [*pg-1, *pg-2]
    promql_expr_test: &one-alert
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 27m
        exp_samples: [{labels: "{}", value: 1}]
  - {interval: 1m, input_series: [*pg-1, *pg-3], promql_expr_test: *one-alert}
  - {interval: 1m, input_series: [*pg-2, *pg-3], promql_expr_test: *one-alert}
