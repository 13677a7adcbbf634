task.last-surviving-commit:
  - name: a node
    answer: pg-1
    shows: a number from the column sequence
  - name: a commit that the leader lacks
    answer: "999999"
    shows: the leader has no commit 999999
  - name: an early commit
    answer: "1"
    shows: so will later ones
  - name: the commit of an earlier client, and of another one
    do: |
      %%sql leader
      insert into commits (client, sequence, at)
      values ('app-earlier', 888888, now() - interval '1 day'), ('other', 888888, now() + interval '1 day')
    answer: "888888"
    shows: the leader has no commit 888888
    seconds: 2
    undo: |
      %%sql leader
      delete from commits where sequence = 888888

12.writers:
  - name: nothing yet
    shows: writes are accepted by pg-1, pg-
  - name: the orphan is only stopped
    do: |
      %%on pg-1 --user postgres
      /usr/lib/postgresql/${{ version }}/bin/pg_ctl -D ${{ data_dir }} stop
    shows: PostgreSQL does not answer
  - name: the orphan is made read-only, without Patroni
    do: |
      %%on pg-1 --user postgres
      touch ${{ data_dir }}/standby.signal
      /usr/lib/postgresql/${{ version }}/bin/pg_ctl -D ${{ data_dir }} -l /dev/null restart
    shows: systemctl is-active ${{ patroni_unit }}

12.restart:
  - name: nothing yet
    shows: there is no drop-in
  - name: the package's file
    do: |
      %%on pg-1
      sed -i s/^Restart=no/Restart=always/ $(systemctl show --value -p FragmentPath ${{ patroni_unit }})
      systemctl daemon-reload
    shows: the unit file itself has been edited
    undo: |
      %%on pg-1
      sed -i s/^Restart=always/Restart=no/ $(systemctl show --value -p FragmentPath ${{ patroni_unit }})
      systemctl daemon-reload
  - name: no reload
    do: |
      %%on pg-1 pg-2
      mkdir -p /etc/systemd/system/${{ patroni_unit }}.service.d
      printf '[Service]\nRestart=always\n' > /etc/systemd/system/${{ patroni_unit }}.service.d/restart.conf
    shows: systemd has not read them
  - name: on one node, only until the next boot
    do: |
      %%on pg-3
      mkdir -p /run/systemd/system/${{ patroni_unit }}.service.d
      printf '[Service]\nRestart=always\n' > /run/systemd/system/${{ patroni_unit }}.service.d/restart.conf
      %%on postgres
      systemctl daemon-reload
    shows: there is no drop-in in /etc/systemd/system/${{ patroni_unit }}.service.d (checked on pg-3)
    undo: |
      %%on pg-3
      systemctl revert ${{ patroni_unit }}
      mkdir -p /etc/systemd/system/${{ patroni_unit }}.service.d
  - name: a value that does not cover SIGKILL
    do: |
      %%on pg-3
      printf '[Service]\nRestart=on-success\n' > /etc/systemd/system/${{ patroni_unit }}.service.d/restart.conf
      systemctl daemon-reload
    shows: restart.conf leaves a killed Patroni down
  - name: a second ExecStart
    do: |
      %%on pg-3
      printf '[Service]\nRestart=always\nExecStart=/bin/true\n' > /etc/systemd/system/${{ patroni_unit }}.service.d/restart.conf
      systemctl daemon-reload
    shows: systemd rejects the unit
  - name: a long delay
    do: |
      %%on pg-3
      printf '[Service]\nRestart=always\nRestartSec=11\n' > /etc/systemd/system/${{ patroni_unit }}.service.d/restart.conf
      systemctl daemon-reload
    shows: would wait 11 s
  - name: another value, and the longest delay
    solved: true
    seconds: 2
    do: |
      %%on pg-3
      printf '[Service]\nRestart=on-failure\nRestartSec=10\n' > /etc/systemd/system/${{ patroni_unit }}.service.d/restart.conf
      systemctl daemon-reload
    shows: null
