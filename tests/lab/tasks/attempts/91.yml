task.slow-disk-message:
  - name: an effect
    answer: apply request took too long
    shows: that is an effect
  - name: the guess of etcd's leader
    answer: leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk
    shows: only guesses
  - name: from memory
    answer: slow fsync
    shows: names a variant of that system call
  - name: the whole line
    answer: '{"level":"warn","msg":"slow fdatasync","took":"15.0s","expected-duration":"1s"}'
    shows: null

task.survives-slow-etcd:
  - name: a PostgreSQL parameter
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p failsafe_mode=true
    shows: would still demote itself
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -p failsafe_mode=null
  - name: the default lease, which is longer than the chapter's
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s ttl=30 -s failsafe_mode=true
    shows: would delay every failover
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s ttl=20 -s failsafe_mode=null
  - name: a pause
    do: |
      %%on pg-1 --user postgres
      patronictl pause --wait
    shows: the cluster is paused
    undo: |
      %%on pg-1 --user postgres
      patronictl resume --wait

task.disk-wait-event:
  - name: the type
    answer: IO
    shows: the type of the wait event
  - name: the lock
    answer: WALWrite
    shows: queues behind
  - name: the spelling before PostgreSQL 17
    answer: WALSync
    shows: null
