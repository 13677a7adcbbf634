task.partition-demotion-time:
  - name: no seconds
    answer: "12:30"
    shows: HH:MM:SS
  - name: too early
    answer: "00:00:00"
    shows: before the old leader's decision
  - name: too late
    answer: "23:59:59"
    shows: had already begun to stop

task.unreachable-etcd-member:
  - name: another member
    # The chapter has drawn a link at random; these attempts need a known one.
    do: |
      %%on postgres
      ip route flush type blackhole
      %%on pg-3
      ip route add blackhole $(getent hosts e3 | cut -d ' ' -f 1)
    answer: e1
    shows: all three PostgreSQL nodes reach e1
    seconds: 2
  - name: the other end of the link
    answer: pg-3
    shows: the answer is one of e1, e2, e3
  - name: the right member
    answer: e3
    shows: null

13.network:
  - name: the wrong end of the link
    do: |
      %%on e3
      ip route flush type blackhole
    shows: e3:2379 does not answer this node (checked on pg-3)
    seconds: 2
  - name: a new firewall rule blocks PostgreSQL
    solved: true
    do: |
      %%on pg-2
      nft 'add table inet attempt; add chain inet attempt output { type filter hook output priority 0; }'
      nft add rule inet attempt output ip daddr pg-3 tcp dport 5432 drop
    shows: pg-3:5432 does not answer this node (checked on pg-2)
  - name: a new firewall rule blocks the REST API
    solved: true
    do: |
      %%on pg-2
      nft flush chain inet attempt output
      nft add rule inet attempt output ip daddr pg-1 tcp dport 8008 drop
    shows: pg-1:8008 does not answer this node (checked on pg-2)
    undo: |
      %%on pg-2
      nft delete table inet attempt
