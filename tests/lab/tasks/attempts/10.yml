task.late-orders-saved:
  - name: nothing yet
    shows: is missing or empty
  - name: tabs
    do: |
      %%on pg-1 --user postgres
      psql -d app -q -c "copy (select id, at from orders where at > '$(cat before_the_mistake)') to stdout" > late_orders.csv
    shows: separated by a comma
  - name: one order too many
    do: |
      %%on pg-1 --user postgres
      psql -d app --csv -t -c "select id, at from orders where id >= 340" > late_orders.csv
    shows: the recovery itself brings back, such as order 340
  - name: one order too few
    do: |
      %%on pg-1 --user postgres
      psql -d app --csv -t -c "select id, at from orders where id > 341" > late_orders.csv
    shows: order 341 would be lost
  - name: whole seconds
    do: |
      %%on pg-1 --user postgres
      psql -d app --csv -t -c "select id, at::timestamptz(0) from orders where id > 340" > late_orders.csv
    shows: does not have exactly the same time
  - name: appended to an earlier attempt
    do: |
      %%on pg-1 --user postgres
      psql -d app --csv -t -c "select id, at from orders where id > 340" >> late_orders.csv
    shows: in the file twice
  - name: a header, and another time zone
    solved: true
    do: |
      %%on pg-1 --user postgres
      PGTZ=Asia/Kolkata psql -d app --csv -c "select id, at from orders where id > 340" > late_orders.csv
    shows: null
    seconds: 1

task.restored:
  - name: nothing yet
    shows: has not been restored with a time
  - name: no --target-action
    do: |
      %%on pg-1 --user postgres
      pgbackrest --stanza main --delta --type=time --target="$(cat before_the_mistake)" --log-level-console=warn restore
    shows: its action at the target is pause
  - name: a target cut to whole seconds
    do: |
      %%on pg-1 --user postgres
      echo "recovery_target_time = '$(cut -c 1-19 before_the_mistake)'" >> ${{ data_dir }}/postgresql.auto.conf
    shows: not exactly the time in before_the_mistake
  - name: an interrupted restore
    solved: true
    do: |
      %%on pg-1 --user postgres
      mv ${{ data_dir }}/global/pg_control .
    shows: no restore has finished
    undo: |
      %%on pg-1 --user postgres
      mv pg_control ${{ data_dir }}/global
  - name: recovery.signal is deleted
    solved: true
    do: |
      %%on pg-1 --user postgres
      rm ${{ data_dir }}/recovery.signal
    shows: recovery.signal is missing
    undo: |
      %%on pg-1 --user postgres
      touch ${{ data_dir }}/recovery.signal
  - name: another time zone
    solved: true
    do: |
      %%on pg-1 --user postgres
      echo "recovery_target_time = '$(TZ=UTC-2 date -f before_the_mistake '+%F %T.%6N%:z')'" >> ${{ data_dir }}/postgresql.auto.conf
    shows: null
    seconds: 1
  - name: already started
    solved: true
    do: |
      %%on pg-1
      systemctl start postgresql@${{ instance }}
      while [ -e ${{ data_dir }}/recovery.signal ]; do sleep 0.5; done
    shows: null
    seconds: 1

task.late-orders-back:
  - name: nothing yet
    shows: order 341 is in the file, but not in the table
  - name: the sequence is forgotten
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "\copy orders from late_orders.csv csv header"
    shows: the sequence would give the number 390 again
  - name: the sequence restarts at the highest id
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "alter table orders alter id restart with 390"
    shows: the sequence would give the number 390 again
    seconds: 1
  - name: new times
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "update orders set at = now() where id > 340"
    shows: does not have exactly the same time
  - name: new numbers
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "delete from orders where id > 340" \
        -c "\copy orders (at) from program 'cut -d, -f2 late_orders.csv' csv header"
    shows: under a new number
    undo: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "delete from orders where id > 340"
  - name: the table is emptied first
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "\copy orders to all_orders.txt" \
        -c "truncate orders" \
        -c "\copy orders from late_orders.csv csv header"
    shows: are no longer in the table
    undo: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "truncate orders" \
        -c "\copy orders from all_orders.txt" && rm all_orders.txt
  - name: the sequence restarts after the highest id
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql -d app -v ON_ERROR_STOP=1 -c "alter table orders alter id restart with 391"
    shows: null
    seconds: 1

task.restore-command:
  - name: nothing yet
    shows: has no postgresql.recovery_conf.restore_command
  - name: a level too high
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s 'recovery_conf.restore_command=pgbackrest --stanza=main archive-get %f %p'
    shows: restore_command is under recovery_conf, but belongs under postgresql.recovery_conf
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s recovery_conf=null
  - name: sudo
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=sudo -u postgres pgbackrest --stanza=main archive-get %f %p'
    shows: sudoers
  - name: a redirection
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main archive-get %f > %p'
    shows: 'ERROR: [043]'
  - name: the command for a whole backup
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main restore %f %p'
    shows: lacks pgBackRest's command for fetching
  - name: the arguments in the other order
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main archive-get %p %f'
    shows: name, and then its destination
  - name: an option of restore
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main --delta archive-get %f %p'
    shows: option 'delta' not valid
  - name: another destination
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main archive-get %f %p.wal'
    shows: no segment arrives
  - name: a second command that fails
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main archive-get %f %p && echo %f >> /var/log/wal'
    shows: Permission denied
  - name: no time limit
    solved: true
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=pgbackrest --stanza=main archive-get %f "%p"'
    shows: null
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force \
        -s 'postgresql.recovery_conf.restore_command=timeout 5 pgbackrest --stanza=main archive-get %f "%p"'
  - name: one member does not know the repository
    solved: true
    do: |
      %%on pg-3
      sed -i 's/^repo1-host/#&/' /etc/pgbackrest.conf
    shows: fails as postgres on pg-3
    undo: |
      %%on pg-3
      sed -i 's/^#repo1-host/repo1-host/' /etc/pgbackrest.conf
