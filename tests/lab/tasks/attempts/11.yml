task.synchronous:
  - name: nothing yet
    shows: synchronous mode is off
  - name: PostgreSQL's own setting
    do: |
      %%on pg-3 --user postgres
      psql -c "alter system set synchronous_standby_names = '*'" -c 'select pg_reload_conf()'
    shows: ALTER SYSTEM has set synchronous_standby_names on pg-3,
    undo: |
      %%on pg-3 --user postgres
      psql -c 'alter system reset synchronous_standby_names' -c 'select pg_reload_conf()'
  - name: -p for -s
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p synchronous_mode=true
    shows: postgresql.parameters.synchronous_mode does not change that
  - name: quorum commit
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s postgresql.parameters.synchronous_mode=null -s synchronous_mode=quorum
    shows: designates no Sync Standby
  - name: two standbys
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s synchronous_mode=true -s synchronous_node_count=2
    shows: more than one replica
  - name: a pause
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s synchronous_node_count=null -s pause=true
    shows: the cluster is paused
    undo: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s synchronous_mode=null -s pause=null
      until [ -z "$(patronictl list | grep Standby)" ]; do sleep 1; done
  - name: commits would not wait after a failover
    solved: true
    do: |
      %%on pg-3 --user postgres
      psql -c 'alter system set synchronous_commit = local' -c 'select pg_reload_conf()'
    shows: on pg-3, app never waits for a standby
    undo: |
      %%on pg-3 --user postgres
      psql -c 'alter system reset synchronous_commit' -c 'select pg_reload_conf()'

task.standby:
  - name: the old leader
    # It is seldom the synchronous standby, and must not be for this attempt.
    do: |
      %%on pg-1 --user postgres
      if patronictl list | grep 'pg-1.*Sync Standby'; then patronictl switchover --candidate pg-1 --force; fi
      until patronictl list | grep 'pg-[23].*Sync Standby'; do sleep 1; done
    answer: pg-1
    shows: pg-1 has the role
    seconds: 2

task.asynchronous-role:
  - name: another parameter, another database and another role
    do: |
      %%sql leader --as-postgres
      alter role clicks set jit = off;
      alter role clicks in database postgres set synchronous_commit = local;
      alter role postgres set synchronous_commit = local
    shows: no setting of the role clicks exempts
    seconds: 2
    undo: |
      %%sql leader --as-postgres
      alter role postgres reset synchronous_commit
  - name: a level that still waits
    do: |
      %%sql leader --as-postgres
      alter role clicks set synchronous_commit = remote_write
    shows: with the value remote_write
  - name: the whole database
    do: |
      %%sql leader --as-postgres
      alter database app set synchronous_commit = off
    shows: app never waits for a standby
    undo: |
      %%sql leader --as-postgres
      alter database app reset synchronous_commit
  - name: overridden for the database
    solved: true
    do: |
      %%sql leader --as-postgres
      alter role clicks in database app set synchronous_commit = on
    shows: with the value on
  - name: turned off for the database
    solved: true
    do: |
      %%sql leader --as-postgres
      alter role clicks in database app set synchronous_commit = 'OFF'
    shows: null
