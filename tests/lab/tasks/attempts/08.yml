task.work-mem:
  - name: nothing yet
    shows: does not set work_mem
  - name: -s for -p
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s work_mem=8MB
    shows: use -p, not -s
  - name: no unit
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s work_mem=null -p work_mem=8
    shows: 'work_mem: 8 instead of 8MB'
  - name: an invalid unit, and ALTER SYSTEM on every node
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p work_mem=8mb
      %%on postgres --user postgres
      psql -c "alter system set work_mem = '8MB'" -c "select pg_reload_conf()"
    shows: 'work_mem: 8mb instead of 8MB'
  - name: ALTER SYSTEM remains on one node
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p work_mem=8192
      %%on pg-1 pg-2 --user postgres
      psql -c "alter system reset work_mem" -c "select pg_reload_conf()"
      %%on postgres
      systemctl reload ${{ patroni_unit }}
    shows: on pg-3, ALTER SYSTEM
  - name: in kilobytes
    do: |
      %%on pg-3 --user postgres
      psql -c "alter system reset work_mem" -c "select pg_reload_conf()"
    shows: null
    undo: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p work_mem=null
  - name: the application's role has its own value
    solved: true
    do: |
      %%sql leader
      alter role app set work_mem = '4MB'
    shows: a role or a database
    undo: |
      %%sql leader
      alter role app reset work_mem
  - name: a similar parameter is set in other ways
    solved: true
    seconds: 2
    do: |
      %%sql leader
      alter role app set maintenance_work_mem = '32MB'
      %%on pg-2 --user postgres
      psql -c "alter system set maintenance_work_mem = '32MB'" -c "select pg_reload_conf()"
    shows: null
    undo: |
      %%sql leader
      alter role app reset maintenance_work_mem
      %%on pg-2 --user postgres
      psql -c "alter system reset maintenance_work_mem" -c "select pg_reload_conf()"

task.work-mem-restored:
  - name: nothing yet
    shows: overrides the dynamic configuration, and uses 64kB
  - name: only ALTER SYSTEM is undone
    do: |
      %%on postgres --user postgres
      psql -c "alter system reset work_mem" -c "select pg_reload_conf()"
    shows: overrides the dynamic configuration, and uses 256kB
  - name: no reload
    do: |
      %%on postgres
      sed -i '/^    work_mem:/d' ${{ patroni_config }}
    shows: still uses 256kB
  - name: broken YAML
    do: |
      %%on pg-1
      echo 'work_mem 8MB' >> ${{ patroni_config }}
    shows: cannot read its configuration file on pg-1
    undo: |
      %%on pg-1
      sed -i '/^work_mem/d' ${{ patroni_config }}
  - name: the right value in the local configuration
    do: |
      %%on pg-2
      sed -i 's/^  parameters:/&\n    work_mem: 8MB/' ${{ patroni_config }}
      %%on postgres
      systemctl reload ${{ patroni_unit }}
    shows: on pg-2, the local configuration

08.applied:
  - name: nothing yet
    shows: 'max_connections: 110 instead of 123'
  - name: in bootstrap.dcs
    do: |
      %%on pg-2
      sed -i '0,/^      parameters:/s//&\n        max_connections: 123/' ${{ patroni_config }}
    shows: is in bootstrap.dcs
    undo: |
      %%on pg-2
      sed -i '/max_connections: 123/d' ${{ patroni_config }}
  - name: -s for -p
    seconds: 2
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s max_connections=123
    shows: 'postgresql.parameters.max_connections: 110'
  - name: no restart
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s max_connections=null -p max_connections=123
    shows: 123 is stored, but PostgreSQL still uses 110
  - name: a local value, which Patroni ignores
    solved: true
    seconds: 4
    do: |
      %%on pg-3
      sed -i 's/^  parameters:/&\n    max_connections: 77/' ${{ patroni_config }}
      systemctl reload ${{ patroni_unit }}
    shows: null
    undo: |
      %%on pg-3
      sed -i '/max_connections: 77/d' ${{ patroni_config }}
      systemctl reload ${{ patroni_unit }}

task.connections-after-restart:
  - name: the value in use
    answer: '123'
    shows: is in use now
  - name: the stored value
    answer: lots
    shows: does not pass an invalid value
  - name: Patroni's default
    answer: '100'
    shows: null
