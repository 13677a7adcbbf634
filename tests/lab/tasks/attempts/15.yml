task.commit-wait-event:
  - name: the event's type
    answer: IPC
    shows: the type of the wait event
  - name: an idle session
    answer: ClientRead
    shows: belongs to an idle session

task.leader-commits-alone:
  - name: nothing yet
    shows: "synchronous_standby_names: *"
  - name: a replica is started
    do: |
      %%host
      sudo lxc-start -P "$LXC_PATH" -n pg-2
    shows: pg-2 is running again
    undo: |
      %%host
      sudo lxc-stop -P "$LXC_PATH" -n pg-2 --kill
  - name: synchronous mode is turned off
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s synchronous_mode=false
    shows: synchronous mode is off
  - name: no standby is required
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s synchronous_mode=true -s synchronous_mode_strict=null -s synchronous_node_count=0
    shows: synchronous_node_count is 0
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s synchronous_mode_strict=true -s synchronous_node_count=null
  - name: ALTER SYSTEM
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql -c "alter system set synchronous_standby_names = ''" -c 'select pg_reload_conf()'
    shows: ALTER SYSTEM has set synchronous_standby_names
    undo: |
      %%on pg-1 --user postgres
      psql -c 'alter system reset synchronous_standby_names' -c 'select pg_reload_conf()'
  - name: the application no longer waits
    solved: true
    do: |
      %%sql pg-1 --as-postgres
      alter role app set synchronous_commit = local
    shows: app never waits for a standby
    # Patroni may have deleted its sync key while synchronous mode was off, and the next experiment needs it.
    undo: |
      %%sql pg-1 --as-postgres
      alter role app reset synchronous_commit
      %%on e1
      until etcdctl get /postgresql-common/${{ instance }}/sync | grep pg-1; do sleep 1; done

task.excluding-key:
  - name: the leader key
    answer: leader
    shows: the leader key has expired
  - name: a field of the key
    answer: sync_standby
    shows: is a field in the value
  - name: the configuration
    answer: /postgresql-common/${{ instance }}/config
    shows: does not say which members may be promoted

task.new-leader:
  - name: nothing yet
    shows: pg-3 is still a read-only replica
  - name: synchronous mode is turned off
    solved: true
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode=null
    shows: synchronous mode has been turned off
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode=true
