task.etcd-installed:
  - name: only on e1
    do: |
      %%on e1 --quiet
      apt-get install -y etcd-server etcd-client
    shows: etcd-server is not installed on e2, e3
  - name: without the client
    do: |
      %%on e2 e3 --quiet
      apt-get install -y --no-install-recommends etcd-server
    shows: etcd-client is not installed on e2, e3

# tests/lab/wrong_states has more mistakes in this file, for 03.config.
task.first-etcd-member:
  - name: the package's file
    shows: ETCD_INITIAL_CLUSTER is not set
  - name: only the required settings, with host names
    do: |
      %%file /root/etcd e1
      ETCD_AUTO_COMPACTION_RETENTION=1h
      ETCD_LISTEN_PEER_URLS=http://{{ address }}:2380
      ETCD_LISTEN_CLIENT_URLS=http://localhost:2379,http://{{ address }}:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS=http://e1:2380
      ETCD_ADVERTISE_CLIENT_URLS=http://e1:2379
      ETCD_INITIAL_CLUSTER=e1=http://e1:2380,e2=http://e2:2380,e3=http://e3:2380
      %%on e1
      cp /root/etcd /etc/default/etcd
    shows: null
  - name: the two ports are swapped
    do: |
      %%on e1
      sed '/LISTEN_PEER/s/2380/2379/; /LISTEN_CLIENT/s/2379/2380/g' /root/etcd >/etc/default/etcd
    shows: has no URL with this node's IP address and the right port
  - name: no local client URL
    do: |
      %%on e1
      sed 's#http://localhost:2379,##' /root/etcd >/etc/default/etcd
    shows: lacks the local URL
  - name: only itself in the member list
    do: |
      %%on e1
      sed 's/,e2=.*//' /root/etcd >/etc/default/etcd
    shows: does not list the three members
  - name: another name
    do: |
      %%on e1
      sed '1i ETCD_NAME=etcd1' /root/etcd >/etc/default/etcd
    shows: etcd1 is not the name
  - name: the client port for the peers
    do: |
      %%on e1
      sed '/ADVERTISE_PEER/s/2380/2379/' /root/etcd >/etc/default/etcd
    shows: is not this member's URL in the member list
  - name: localhost for the clients
    do: |
      %%on e1
      sed '/ADVERTISE_CLIENT/s/e1/localhost/' /root/etcd >/etc/default/etcd
    shows: at which remote clients reach this member
  - name: the state of a member that joins
    do: |
      %%on e1
      sed '1i ETCD_INITIAL_CLUSTER_STATE=existing' /root/etcd >/etc/default/etcd
    shows: there is none to join
  - name: a unit that etcd does not know
    do: |
      %%on e1
      sed 's/=1h/=1hour/' /root/etcd >/etc/default/etcd
    shows: etcd rejects the configuration
  - name: no retention
    do: |
      %%on e1
      sed '/RETENTION/d' /root/etcd >/etc/default/etcd
    shows: ETCD_AUTO_COMPACTION_RETENTION is not set
  - name: a retention of zero
    do: |
      %%on e1
      sed 's/=1h/=0/' /root/etcd >/etc/default/etcd
    shows: does not turn compaction on
    undo: |
      %%on e1
      rm /root/etcd

task.etcd-wiped:
  - name: deleted while etcd is running
    do: |
      %%on e1
      systemctl start etcd && rm -r ~etcd/default/member
    shows: etcd is running on e1,
    undo: |
      %%on e1
      systemctl stop etcd
  - name: only a part of the files
    do: |
      %%on e2
      rm -r ~etcd/default/member/snap
      %%on e3
      rm -r ~etcd/default/member/wal
    shows: on e2, e3 still has files
    seconds: 2
  - name: the data directory is deleted, or created again by root
    solved: true
    do: |
      %%on e2 e3
      rmdir ~etcd/default
      %%on e3
      mkdir ~etcd/default
    shows: on e2, e3, /var/lib/etcd/default is missing, or the user etcd cannot write
    undo: |
      %%on e2 e3
      install -d -o etcd -g etcd -m 700 ~etcd/default
  - name: the configuration is deleted too
    solved: true
    do: |
      %%on e3
      mv /etc/default/etcd /root/etcd
    shows: /etc/default/etcd is missing or empty on e3
    undo: |
      %%on e3
      mv /root/etcd /etc/default/etcd

03.cluster:
  - name: only e1
    do: |
      %%on e1
      systemctl start --no-block etcd
    shows: has not reached a majority of the members yet (checked on e1)
  - name: only a majority
    do: |
      %%on e2
      systemctl start etcd
    shows: inactive (checked on e3)

task.etcd-leader:
  - name: a follower
    do: |
      %%on e1
      etcdctl --endpoints e1:2379,e2:2379,e3:2379 move-leader $(etcdctl member list | grep ', e2,' | cut -d , -f 1)
    answer: e1
    shows: e1 is a follower
    seconds: 2
  - name: a member ID
    answer: 8e9e05c52164694d
    shows: the answer is the name of an etcd member

task.first-candidate:
  - name: the last candidate
    do: |
      %%on e2
      etcdctl del /workshop/race
      for node in pg-2 pg-1 pg-3; do etcdctl put /workshop/race $node; done
    answer: pg-3
    shows: so it wrote last
    seconds: 2
  - name: the second candidate
    answer: pg-1
    shows: the key was not created by pg-1
