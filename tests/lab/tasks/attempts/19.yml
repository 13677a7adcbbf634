task.shop-cut-off:
  - name: nothing yet
    shows: still has the right to log in
  - name: the session stays open
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -c 'alter user app nologin'
    shows: still has an open session
  - name: the subscriber has not caught up
    solved: true
    do: |
      %%on pg-3 --user postgres
      kill -STOP $(psql -p 5433 -Atc 'select pid from pg_stat_subscription')
      %%on pg-1 --user postgres
      psql -p 5433 -c 'alter user app nologin'
    shows: bytes behind
    undo: |
      %%on pg-3 --user postgres
      kill -CONT $(psql -p 5433 -Atc 'select pid from pg_stat_subscription')
  - name: the subscription is disabled
    solved: true
    do: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c 'alter subscription upgrade disable'
    shows: the subscriber is not connected
    undo: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c 'alter subscription upgrade enable'

task.shop-sequence:
  - name: nothing yet
    shows: would get the number 2;
  - name: the sequence restarts at the last number
    do: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c 'alter sequence orders_id_seq restart 20000'
    shows: would get the number 20000;
  - name: the order in the way is deleted, and another is changed
    do: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c "delete from orders where id = 20000; update orders set customer = 'Ada' where id = 1"
    shows: changed or deleted on pg-3 (2)
    undo: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c "insert into orders values (20000, 20000); update orders set customer = id where id = 1"
  - name: a new order is inserted as a test
    solved: true
    do: |
      %%on pg-3 --user postgres
      psql -p 5433 -d app -c "insert into orders (customer) values ('Ada')"
    shows: null
    seconds: 1

task.shop-upgraded:
  - name: the replica's PostgreSQL is stopped, but not its Patroni
    do: |
      %%on pg-2 --user postgres
      patronictl pause --wait ${{ old_version }}-shop && /usr/lib/postgresql/${{ old_version }}/bin/pg_ctl stop -D ~/${{ old_version }}/shop
    shows: still running on pg-1, pg-2
    seconds: 1
    undo: |
      %%on pg-2
      sudo -iu postgres patronictl resume --wait ${{ old_version }}-shop && shop join ${{ old_version }}
  - name: the leader is stopped first
    do: |
      %%on pg-1
      systemctl stop patroni@${{ old_version }}-shop
    shows: pg-2 was promoted
  - name: the card's advice is followed, but nothing is upgraded
    do: |
      %%on pg-2
      systemctl stop patroni@${{ old_version }}-shop
      sudo -u postgres touch ~postgres/${{ old_version }}/shop/standby.signal
    shows: the new version's Patroni is not running
  - name: the replica's old data is gone
    do: |
      %%on pg-2 --user postgres
      mv ~/${{ old_version }}/shop{,.away}
    shows: pg-2 has lost its data
    undo: |
      %%on pg-2 --user postgres
      mv ~/${{ old_version }}/shop{.away,}
  - name: the replica's PostgreSQL runs without Patroni
    solved: true
    do: |
      %%on pg-2 --user postgres
      pg_ctlcluster ${{ old_version }} shop start
    shows: still running on pg-2
    undo: |
      %%on pg-2 --user postgres
      pg_ctlcluster ${{ old_version }} shop stop
  - name: the new instance lacks the shop's database
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -c 'alter database app rename to away'
    shows: has no database app
    undo: |
      %%on pg-1 --user postgres
      psql -p 5433 -c 'alter database away rename to app'

task.shop-tuned:
  - name: nothing yet
    shows: amcheck still has version 1.3
  - name: the extension is dropped
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'drop extension amcheck'
    shows: lost the extension amcheck
  - name: the wrong index is rebuilt
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'create extension amcheck; reindex index orders_pkey'
    shows: built in the old sort order
  - name: the index is rebuilt concurrently, but the collation is forgotten
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'reindex index concurrently orders_customer_key'
    shows: the collation fr is still the old one
  - name: the new index is not unique, unlike that of a copy of the table
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'create table copy (like orders including indexes);
        alter table orders drop constraint orders_customer_key; create index on orders (customer)'
    shows: lost its unique index
    undo: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'drop table copy; create unique index another_name on orders (customer)'
  - name: only one column has statistics
    solved: true
    do: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c "delete from pg_statistic where starelid = 'orders'::regclass; analyze orders (id)"
    shows: lacks statistics
    undo: |
      %%on pg-1 --user postgres
      psql -p 5433 -d app -c 'analyze orders'
