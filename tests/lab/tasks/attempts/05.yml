task.leader-address:
  - name: the leader's name
    answer: pg-1
    shows: the answer is an IP address

task.pg-2-leads:
  - name: nothing yet
    shows: pg-1 is the leader
  # The chapter's prediction is about one switchover, so its measurement starts again.
  - name: another candidate
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force
    shows: pg-3 is the leader
    undo: |
      timeline_before = lab.patroni.wait_for_healthy(timeout=90).leader.timeline
  - name: a member's Patroni is stopped
    solved: true
    do: |
      %%on pg-1
      systemctl stop ${{ patroni_unit }}
    shows: 'pg-1: Patroni does not answer'
    undo: |
      %%on pg-1
      systemctl start ${{ patroni_unit }}

task.row-timeline:
  - name: an earlier timeline
    answer: '1'
    shows: had already ended
  - name: a later timeline
    answer: '99'
    shows: had not begun yet

task.scheduled-switchover:
  - name: nothing yet
    shows: no change of leader is planned
  - name: no candidate
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --force --scheduled "$(date -u -d tomorrow +%F)T09:45+00:00"
    shows: to any replica
  - name: a minute too early
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force --scheduled "$(date -u -d tomorrow +%F)T09:29+00:00"
    shows: 09:29 UTC, but it must be
  - name: the busy node
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-2 --force --scheduled "$(date -u -d tomorrow +%F)T09:45+00:00"
    shows: a node that is busy
  - name: when pg-1 is shut down
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force --scheduled "$(date -u -d tomorrow +%F)T10:00+00:00"
    shows: 10:00 UTC, but it must be
  - name: local time
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force --scheduled "$(date -u -d tomorrow +%F)T09:45+02:00"
    shows: 07:45 UTC, but it must be
  - name: a day late
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force --scheduled "$(date -u -d '2 days' +%F)T09:45+00:00"
    shows: but the maintenance is on
  - name: the earliest time, in another time zone
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force --scheduled "$(date -u -d tomorrow +%F)T11:30+02:00"
    shows: null
    undo: |
      %%on pg-2 --user postgres
      patronictl flush ${{ instance }} switchover
  - name: the cluster is paused for the maintenance
    solved: true
    do: |
      %%on pg-2 --user postgres
      patronictl pause
    shows: while the cluster is paused
    undo: |
      %%on pg-2 --user postgres
      patronictl resume
  - name: a switchover at once
    solved: true
    do: |
      %%on pg-2 --user postgres
      patronictl switchover --candidate pg-3 --force
    shows: pg-1 is no longer the leader
