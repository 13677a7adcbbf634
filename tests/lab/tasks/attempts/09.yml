09.stanza:
  - name: another stanza's name
    do: |
      %%on leader --user postgres --expect-failure
      pgbackrest --stanza ${{ instance }} stanza-create
    shows: the repository has no stanza main
    seconds: 1
  - name: as root
    do: |
      %%on leader --expect-failure
      rm -rf /tmp/pgbackrest
      pgbackrest --stanza main stanza-create
    shows: pgBackRest was run as root
    undo: |
      %%on leader
      chown -R postgres: /tmp/pgbackrest

task.archiving-stored:
  - name: nothing yet
    shows: archive_mode is not on
  - name: -s for -p
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s archive_mode=on
    shows: Patroni ignores archive_mode outside postgresql.parameters
  - name: only archive_mode
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s archive_mode=null -p archive_mode=on
    shows: has no archive_command
  - name: both placeholders
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push %p %f'
    shows: but gets %p %f
  - name: sudo
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=sudo -u postgres pgbackrest --stanza=main archive-push %p'
    shows: runs sudo instead of pgBackRest
  - name: a directory before the path
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push ${{ data_dir }}/pg_wal/%p'
    shows: /pg_wal/%p (%p stands for
  - name: the name for the path
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push %f'
    shows: but gets %f
  - name: the path first
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main %p archive-push'
    shows: comes before archive-push
  - name: failures are hidden
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push %p || true'
    shows: it has ||
  - name: an unclosed quote
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push "%p'
    shows: unclosed quote
  - name: the opposite command
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-get %p'
    shows: lacks pgBackRest's command for sending
  - name: a wrong program path
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=/usr/local/bin/pgbackrest --stanza=main archive-push %p'
    shows: No such file
  - name: the scope for the stanza
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=${{ instance }} archive-push %p'
    shows: does not name the stanza main
  - name: the path written out
    solved: true
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=/usr/bin/pgbackrest archive-push --stanza main "pg_wal/%f"'
    shows: null
    seconds: 1
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p 'archive_command=pgbackrest --stanza=main archive-push %p'
  - name: restarted, with a wrong pg1-path
    solved: true
    do: |
      %%on postgres
      systemctl reload ${{ patroni_unit }}
      until curl -s $(hostname):8008/patroni | jq -e .pending_restart; do sleep 0.5; done
      %%on pg-1
      sed -i 's/^pg1-path=.*/&-old/' /etc/pgbackrest.conf
      %%on pg-1 --user postgres
      patronictl restart ${{ instance }} pg-1 --force
      psql -c "select pg_create_restore_point('attempt')" -c 'select pg_switch_wal()'
    shows: shows that archiving fails
    undo: |
      %%on pg-1
      sed -i 's/-old$//' /etc/pgbackrest.conf
      %%on pg-1 --user postgres
      pgbackrest --stanza=main check

09.leader-script:
  - name: nothing yet
    shows: leader.sh is not there
  - name: not executable
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 644
      #!/bin/bash
      curl -s pg-1:8008/cluster | jq -r '.members[] | select(.role == "leader") | .name'
    shows: not allowed to execute
  - name: jq without -r
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -s pg-1:8008/cluster | jq '.members[] | select(.role == "leader") | .name'
    shows: the quotes would become part of the host name
  - name: etcd's v2 API
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -s e1:2379/v2/keys/postgresql-common/${{ instance }}/leader | jq -r .node.value
    shows: instead of the leader's name
  - name: a fixed name
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      echo pg-1
    shows: even without a network
  - name: the name of the member that is asked
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -s http://pg-1:8008/primary | jq -r .patroni.name
    shows: but not pg-2 after a simulated switchover
    seconds: 1
  - name: only pg-1 is asked
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -sf -o /dev/null pg-1:8008/primary && echo pg-1
    shows: but not pg-2 after a simulated switchover
    seconds: 1
  - name: the HTTP status is ignored
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/sh
      for node in pg-1 pg-2 pg-3; do curl -s $node:8008/primary >/dev/null && echo $node && break; done
    shows: but not pg-2 after a simulated switchover
    seconds: 1
  - name: the first member
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -s pg-1:8008/cluster | jq -r '.members[0].name'
    shows: but not pg-2 after a simulated switchover
    seconds: 1
  - name: through a file
    solved: true
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -so /tmp/cluster.json pg-1:8008/cluster
      jq -r '.members[] | select(.role == "leader") | .name' /tmp/cluster.json
    shows: null
    seconds: 1
  - name: without curl
    solved: true
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      ssh pg-1 ./leader.sh
    shows: null
    seconds: 1
  - name: each member's /primary
    solved: true
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      for node in pg-1 pg-2 pg-3; do
        curl -s -o /dev/null -w "$node %{http_code}\n" http://$node:8008/primary
      done | awk '$2 == 200 { print $1 }'
    shows: null
    seconds: 1
  - name: the exit status of curl
    solved: true
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      for node in pg-1 pg-2 pg-3; do curl -sf $node:8008/primary >/dev/null && echo $node; done
    shows: null
    seconds: 1
  - name: Patroni's /cluster
    solved: true
    do: |
      %%file /var/lib/postgresql/leader.sh backup --owner postgres:postgres --mode 755
      #!/bin/bash
      curl -s pg-1:8008/cluster | jq -r '.members[] | select(.role == "leader") | .name'
    shows: null
    seconds: 1

09.backup:
  - name: a replica as the host
    do: |
      %%on backup --user postgres --expect-failure
      pgbackrest --stanza main --pg1-host=pg-2 backup --type=full
    shows: the stanza has no full backup
    seconds: 1
