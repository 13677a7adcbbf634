task.wal-logical:
  - name: nothing yet
    shows: overrides the nodes' files and ALTER SYSTEM
  - name: -s for -p
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s wal_level=logical
    shows: ignores wal_level
  - name: no restart
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s wal_level=null -p wal_level=logical
    shows: PostgreSQL on pg-1, pg-2, pg-3 was started with the old value

task.slots-synchronised:
  - name: nothing yet
    shows: sync_replication_slots is off on pg-1, pg-2, pg-3
  - name: -s for -p
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p sync_replication_slots=on -s hot_standby_feedback=on
    shows: ignores hot_standby_feedback
  - name: only on the present replicas
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s hot_standby_feedback=null
      %%on pg-1 pg-3 --user postgres
      psql -c 'alter system set hot_standby_feedback = on' -c 'select pg_reload_conf()'
    shows: hot_standby_feedback is off on pg-2
    undo: |
      %%on pg-1 pg-3 --user postgres
      psql -c 'alter system reset hot_standby_feedback' -c 'select pg_reload_conf()'
  - name: ignore_slots under postgresql
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p hot_standby_feedback=on -s 'postgresql.ignore_slots=[{name: warehouse}]'
    shows: ignore_slots is under postgresql, but belongs at the top level
  - name: a list of names
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s postgresql.ignore_slots=null -s 'ignore_slots=[warehouse]'
    shows: not a list of mappings
  - name: an entry for another database
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s 'ignore_slots=[{name: warehouse, database: postgres}]'
    shows: no entry of ignore_slots matches
  - name: an unknown key, so that the entry matches every slot
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s 'ignore_slots=[{slot_name: warehouse}]'
    shows: also matches the members' physical slots
  - name: a right entry without a name, but no pg_hba rule
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s 'ignore_slots=[{type: logical, database: app}]'
    shows: user "replicator", database "postgres"
  - name: pg_hba at the top level
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s 'pg_hba=[host postgres replicator samenet scram-sha-256]'
    shows: pg_hba is at the top level, but belongs under postgresql
    undo: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s pg_hba=null
  - name: the application is locked out
    do: |
      %%on pg-3 --user postgres
      sed -i '1i host app app all reject' ${{ config_dir }}/pg_hba.conf && psql -c 'select pg_reload_conf()'
    shows: pg-3 refuses app
  - name: the consumer is locked out
    do: |
      %%on pg-3 --user postgres
      sed -i '1c host app replicator all reject' ${{ config_dir }}/pg_hba.conf && psql -c 'select pg_reload_conf()'
    shows: user "replicator", database "app"
  - name: the replicas are locked out
    do: |
      %%on pg-3 --user postgres
      sed -i '1c host replication all all reject' ${{ config_dir }}/pg_hba.conf && psql -c 'select pg_reload_conf()'
    shows: rejects replication connection

task.failover-slot:
  - name: nothing yet
    shows: no slot named warehouse
  - name: a physical slot
    do: |
      %%sql pg-2 --as-postgres
      select pg_create_physical_replication_slot('warehouse')
    shows: "slot_type: physical"
    undo: &drop |
      %%sql pg-2 --as-postgres
      select pg_drop_replication_slot('warehouse')
  - name: not a failover slot
    do: |
      %%sql pg-2 --as-postgres --database app
      select pg_create_logical_replication_slot('warehouse', 'test_decoding', false, true)
    shows: "failover: f"
    undo: *drop
  # The next two are not failover slots either: a replica's copy would outlive them.
  - name: in the default database
    do: |
      %%sql pg-2 --as-postgres
      select pg_create_logical_replication_slot('warehouse', 'test_decoding')
    shows: "database: postgres"
    undo: *drop
  - name: another plugin
    do: |
      %%sql pg-2 --as-postgres --database app
      select pg_create_logical_replication_slot('warehouse', 'pgoutput')
    shows: "plugin: pgoutput"
    undo: *drop

task.awaited-slot:
  - name: the member's name
    answer: pg-3
    shows: its slot is pg_3
  - name: the other slot in the list
    answer: pg_1
    shows: pg_1

task.old-slot-dropped:
  - name: nothing yet
    shows: is not a copy of the leader's
  - name: synchronisation turned off to silence the errors
    do: |
      %%on pg-2 --user postgres
      psql -c 'alter system set sync_replication_slots = off' -c 'select pg_reload_conf()'
    shows: sync_replication_slots is off on pg-2
    undo: |
      %%on pg-2 --user postgres
      psql -c 'alter system reset sync_replication_slots' -c 'select pg_reload_conf()'
  - name: the consumer stopped
    solved: true
    do: |
      %%on backup
      systemctl stop warehouse
    shows: the consumer is not reading
  - name: no longer a failover slot
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT warehouse (failover false)'
    shows: "failover: f"
    undo: |
      %%on pg-1 --user postgres
      psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT warehouse (failover)'
      %%on backup
      systemctl start warehouse
