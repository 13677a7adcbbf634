task.sync-key:
  - name: the leader
    answer: pg-1
    shows: as the leader, not as a replica
  - name: the survivor
    answer: pg-3
    shows: does not name pg-3

task.remote-standby:
  - name: no standby while B is down
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=remote_only
    shows: without any synchronous standby
  - name: a misspelt value
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=remote
    shows: may keep the standby beside the leader
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=null
  - name: the cure for older versions
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_node_count=2
    shows: synchronous_node_count must stay 1
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_node_count=null

task.leader-in-a:
  - name: without synchronous mode
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode=false
    shows: synchronous_mode must stay true
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode=true
      until patronictl list | grep 'Sync Standby'; do sleep 1; done

task.both-sites:
  - name: strict mode alone
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode_strict=true
    shows: a replica beside the leader can confirm commits
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_mode_strict=null
  - name: remote_only alone
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=remote_only
    shows: would commit alone

task.commits-in-b:
  - name: a standby anywhere, where there is none
    do: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=any
    shows: still wait for a standby
    undo: |
      %%on pg-3 --user postgres
      patronictl edit-config --force -s synchronous_cross_site=remote_only
