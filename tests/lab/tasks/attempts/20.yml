task.running-version:
  - name: the version on disk
    answer: patroni ${{ other_patroni_version }}
    shows: is the version on disk
  - name: an incomplete version
    answer: "${{ patroni_version }}"
    shows: all three parts

task.members-updated:
  - name: nothing yet
    shows: on pg-1, pg-2, pg-3 still runs the previous version
  - name: PostgreSQL is restarted instead of Patroni, except on one replica
    do: |
      %%on pg-3
      sudo -iu postgres patronictl restart ${{ instance }} pg-2 --force
      systemctl daemon-reload && systemctl restart ${{ patroni_unit }}
    shows: on pg-1, pg-2 still runs the previous version
    seconds: 40
  - name: maintenance mode
    do: |
      %%on pg-1 --user postgres
      patronictl pause --wait
    shows: disables automatic failover
  - name: a replica stays down
    do: |
      %%on pg-3 --user postgres
      ${{ bin_dir }}/pg_ctl stop -D ${{ data_dir }}
    shows: pg-3 is not streaming
  - name: maintenance mode is left after the restarts
    do: |
      %%on pg-1 pg-2
      systemctl daemon-reload && systemctl restart ${{ patroni_unit }}
      until curl -sf -o /dev/null pg-1:8008/leader && curl -sf -o /dev/null pg-2:8008/replica; do sleep 0.5; done
      %%on pg-1 --user postgres
      patronictl resume --wait
    shows: on pg-1, pg-2 was restarted without its PostgreSQL
    seconds: 40

task.only-patroni-restarted:
  - name: nothing yet
    shows: is not installed on pg-1, pg-2, pg-3
  - name: a switchover before the installation on the leader
    do: |
      %%on replicas
      dpkg --force-confold -i /var/cache/apt/archives/patroni_${{ patroni_version }}*.deb
      %%on leader
      sudo -iu postgres patronictl switchover --force | grep Successfully || exit
      until curl -s $HOSTNAME:8008/patroni | grep -q replication_state.*streaming; do sleep 0.5; done
      dpkg --force-confold -i /var/cache/apt/archives/patroni_${{ patroni_version }}*.deb
    shows: has restarted since the package was installed
  - name: the package is installed, and nothing is restarted
    do: |
      %%on postgres
      dpkg --force-confold -i /var/cache/apt/archives/patroni_${{ patroni_version }}*.deb
    shows: not been restarted since the installation, on pg-1, pg-2, pg-3
