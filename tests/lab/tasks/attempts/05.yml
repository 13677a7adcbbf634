task.leader-address:
  - name: the leader's name
    answer: pg-1
    shows: the answer is an IP address

task.pg-2-leads:
  - name: another candidate
    do: |
      %%on pg-1 --user postgres
      patronictl switchover --candidate pg-3 --force
    shows: pg-3 is the leader
    undo: |
      %%on pg-1 --user postgres
      until patronictl switchover --candidate pg-1 --force | grep Successfully; do sleep 1; done
