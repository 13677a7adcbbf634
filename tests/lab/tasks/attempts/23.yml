task.streaming-metric:
  - name: a WAL position
    answer: patroni_xlog_received_location
    shows: while nothing is written
  - name: the role
    answer: patroni_replica
    shows: stays at 1
  - name: the name in an expression
    answer: patroni_postgres_streaming == 0
    shows: null

task.promotion-time:
  - name: another time
    answer: '24:00:00'
    shows: has another time
  - name: no seconds
    answer: '12:30'
    shows: as HH:MM:SS

task.failsafe-rule:
  - name: nothing yet
    shows: does not exist
  - name: an unknown unit
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'max(patroni_failsafe_mode_is_active) == 1', for: 5min}
    shows: promtool rejects the file
  - name: too early
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'max(patroni_failsafe_mode_is_active) == 1', for: 4m}
    shows: has not been active for five minutes
  - name: too late
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'max(patroni_failsafe_mode_is_active) == 1', for: 6m}
    shows: no alert fires when all three
  - name: no comparison
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'max(patroni_failsafe_mode_is_active)', for: 5m}
    shows: has not been active for five minutes
  - name: all three members
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'sum(patroni_failsafe_mode_is_active) == 3', for: 5m}
    shows: if one of the members does not answer
  - name: exactly two members
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'sum(patroni_failsafe_mode_is_active) == 2', for: 5m}
    shows: no alert fires when all three
  - name: pg-1 only
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'patroni_failsafe_mode_is_active{name="pg-1"} == 1', for: 5m}
    shows: if one of the members does not answer
  - name: no aggregation
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'patroni_failsafe_mode_is_active == 1', for: 5m}
    shows: several alerts
  - name: pg-2 only
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'patroni_failsafe_mode_is_active{name="pg-2"} == 1', for: 5m}
    shows: if one of the members does not answer
  - name: pg-3 only
    seconds: 2
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'patroni_failsafe_mode_is_active{name="pg-3"} == 1', for: 5m}
    shows: if one of the members does not answer
  - name: a sum, seconds, and a second rule
    solved: true
    seconds: 2
    do: |
      %%file /etc/prometheus/local.rules.yml backup
      groups:
        - name: local
          rules:
            - {alert: Failsafe, expr: 'sum(patroni_failsafe_mode_is_active) > 0', for: 300s}
            - {alert: Paused, expr: patroni_is_paused == 1}
    shows: null
