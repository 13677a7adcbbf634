task.failsafe-timeout:
  - name: the default retry_timeout
    answer: "10"
    shows: had another timeout
  - name: with a unit
    answer: 2 s
    shows: null

14.writer:
  - name: only Patroni on pg-3 is resumed
    do: |
      %%on pg-3
      systemctl kill -s CONT --kill-whom=main ${{ patroni_unit }}
    shows: no PostgreSQL node accepts writes
    seconds: 2
  - name: one etcd member
    do: |
      %%host
      sudo lxc-unfreeze -P "$LXC_PATH" -n e3
    shows: one etcd member alone has no quorum
    undo: |
      %%host
      sudo lxc-freeze -P "$LXC_PATH" -n e3
  - name: a manual promotion, which failsafe mode adopts
    do: |
      %%on pg-1 --user postgres
      psql -c 'select pg_promote()'
      until curl -sf http://pg-1:8008/primary; do sleep 1; done
    shows: pg-1 accepts writes without a leader key

task.failsafe-field:
  - name: the role
    answer: role
    shows: the same value on a leader that reaches etcd
  - name: the last contact with etcd
    answer: dcs_last_seen
    shows: has lost etcd and demoted itself
