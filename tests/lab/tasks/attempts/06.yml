task.dcs-frozen:
  - name: nothing yet
    shows: e1 is still running
  - name: only a majority
    do: |
      %%host
      for node in e1 e2; do sudo lxc-freeze -P "$LXC_PATH" -n $node; done
    shows: 'Now: e3 is still running'
  - name: another node too
    solved: true
    do: |
      %%host
      sudo lxc-freeze -P "$LXC_PATH" -n backup
    shows: backup is frozen but should keep running
    undo: |
      %%host
      sudo lxc-unfreeze -P "$LXC_PATH" -n backup

task.demotion-time:
  - name: no seconds
    answer: '21:48'
    shows: as HH:MM:SS
  - name: another time
    answer: 00:00:00
    shows: did not decide to stop the writes

task.reports-connect:
  - name: nothing yet
    shows: session is read-only
  - name: a misspelt kind of session
    do: |
      %%on pg-3 --user postgres
      echo 'host=pg-1,pg-2,pg-3 user=app dbname=app target_session_attrs=readonly' > reports.conninfo
    shows: invalid target_session_attrs
  - name: an empty file, which connects to another database
    do: |
      %%on pg-3 --user postgres
      echo '' > reports.conninfo
    shows: '"commits" does not exist'
  - name: one host
    do: |
      %%on pg-3 --user postgres
      echo 'host=pg-2 user=app dbname=app' > reports.conninfo
    shows: work on pg-2, but cannot connect to another
  - name: the local socket
    do: |
      %%on pg-3 --user postgres
      echo 'dbname=app' > reports.conninfo
    shows: work on pg-3, but cannot connect to another
  - name: the second host has a wrong port
    do: |
      %%on pg-3 --user postgres
      echo 'host=pg-1,pg-2 port=5432,5433 user=app dbname=app' > reports.conninfo
    shows: work on pg-1, but cannot connect to another
  - name: two names of one node
    do: |
      %%on pg-3 --user postgres
      echo 'host=pg-3,localhost user=app dbname=app' > reports.conninfo
    shows: work on pg-3, but cannot connect to another
  - name: no file
    do: |
      %%on pg-3 --user postgres
      rm reports.conninfo
    shows: No such file
  - name: a URI with two hosts
    do: |
      %%on pg-3 --user postgres
      echo 'postgresql://app@pg-3,pg-1/app' > reports.conninfo
    shows: null
    undo: |
      %%on pg-3 --user postgres
      echo 'host=pg-1,pg-2,pg-3 user=app dbname=app target_session_attrs=read-write' > reports.conninfo

task.survives-without-dcs:
  - name: nothing yet
    shows: the leader demotes itself
  - name: -p for -s
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p failsafe_mode=true
    shows: at the top level
  - name: pause is off
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -p failsafe_mode=null -s pause=off
    shows: the leader demotes itself
  - name: a misspelt value
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s pause=null -s failsafe_mode=ture
    shows: failsafe mode is off
  - name: failsafe mode
    do: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s failsafe_mode=on
    shows: null
    undo: |
      %%on pg-2 --user postgres
      patronictl edit-config --force -s failsafe_mode=null
