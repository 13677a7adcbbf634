task.promotion-limit:
  - name: the lease
    answer: ttl
    shows: decides when the leader key expires
  - name: the value
    answer: "1048576"
    shows: the name of the setting
  - name: the log's message
    answer: My wal position exceeds maximum replication lag
    shows: the name of the setting

16.writer:
  - name: nothing yet
    shows: pg-2 is still a read-only replica
  - name: a raised lag limit
    solved: true
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s maximum_lag_on_failover=100000000
    shows: changed from 1048576 to 100000000
  - name: a pause
    solved: true
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s maximum_lag_on_failover=1048576 -s pause=true
    shows: the cluster is paused
    undo: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s pause=null
  - name: the old leader is thawed
    solved: true
    do: |
      %%host
      sudo lxc-unfreeze -P "$LXC_PATH" -n pg-1
    shows: pg-1 is running again
    undo: |
      %%host
      sudo lxc-freeze -P "$LXC_PATH" -n pg-1

task.oldest-slot:
  - name: the member's name
    answer: pg-3
    shows: the name of its slot is pg_3
  - name: the old leader's slot
    answer: pg_2
    shows: another slot has the oldest

task.slots-limited:
  - name: nothing yet
    shows: no parameter in the dynamic configuration limits
  - name: no slots at all
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s postgresql.use_slots=false
    shows: use_slots is off
  - name: a time limit
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s postgresql.use_slots=null -s member_slots_ttl=1min
    shows: not its size
  - name: -s for -p
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s member_slots_ttl=null -s max_slot_wal_keep_size=128MB
    shows: outside postgresql.parameters
  - name: an invalid unit
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s max_slot_wal_keep_size=null -p max_slot_wal_keep_size=128mb
    shows: 128mb is not a valid size
  - name: too little
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p max_slot_wal_keep_size=12MB
    shows: is 12 MB
  - name: too much
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p max_slot_wal_keep_size=129MB
    shows: is 129 MB
  - name: wal_keep_size defeats the limit
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p max_slot_wal_keep_size=128 -p wal_keep_size=1GB
    shows: wal_keep_size retains 1GB
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p max_slot_wal_keep_size=null -p wal_keep_size=null
  - name: ALTER SYSTEM on a replica
    do: |
      %%on pg-3 --user postgres
      psql -c "alter system set max_slot_wal_keep_size = '128MB'" -c 'select pg_reload_conf()'
    shows: ALTER SYSTEM has set max_slot_wal_keep_size on pg-3,
    undo: |
      %%on pg-3 --user postgres
      psql -c 'alter system reset max_slot_wal_keep_size' -c 'select pg_reload_conf()'
  - name: a replica has its own value
    solved: true
    do: |
      %%on pg-3 --user postgres
      echo 'max_slot_wal_keep_size = 1GB' >> $(psql -XAtc 'show config_file')
      psql -c 'select pg_reload_conf()'
    shows: the limit on pg-3 is 1024 MB
    undo: |
      %%on pg-3 --user postgres
      sed -i '/max_slot_wal_keep_size = 1GB/d' $(psql -XAtc 'show config_file')
      psql -c 'select pg_reload_conf()'

16.cluster:
  - name: a restart instead of a new copy
    do: |
      %%on pg-3
      systemctl restart ${{ patroni_unit }}
    shows: it lacks WAL that the leader no longer has
    seconds: 40
