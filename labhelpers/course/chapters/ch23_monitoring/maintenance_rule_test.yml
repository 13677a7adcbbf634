# The test of the trainee's rule, for "promtool test rules". The third member, pg-3, is down.
rule_files: [/etc/prometheus/local.rules.yml]
tests:
  - interval: 1m
    input_series:
      # Half an hour of maintenance from the 60th minute, and from the 150th a maintenance that is forgotten.
      - {series: 'patroni_is_paused{job="patroni", scope="main", name="pg-1", instance="pg-1:8008"}', values: 0x59 1x29 0x59 1x90}
      - {series: 'patroni_is_paused{job="patroni", scope="main", name="pg-2", instance="pg-2:8008"}', values: 0x59 1x29 0x59 1x90}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 89m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 149m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 205m
        exp_samples: []
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 215m
        exp_samples: [{labels: "{}", value: 1}]
