task.etcd-member-replaced:
  - name: nothing yet
    shows: etcd on e3 is stopped
  - name: the old member is only removed
    do: |
      %%on e1
      etcdctl member remove $(etcdctl member list | grep ', e3,' | cut -d , -f 1)
    shows: the members e1, e2 instead
  - name: the new member is not started
    do: |
      %%on e3
      until etcdctl --endpoints e1:2379 member add e3 --learner --peer-urls=http://$(hostname -I | xargs):2380; do sleep 1; done
    shows: has been added, but its etcd has not joined
  - name: a learner
    do: |
      %%on e3
      rm -rf /var/lib/etcd/default/member
      sed -i "s/^ETCD_INITIAL_CLUSTER_STATE=.*/ETCD_INITIAL_CLUSTER_STATE='existing'/" /etc/default/etcd
      systemctl start etcd
    shows: is a learner
    undo: |
      %%on e3
      systemctl stop etcd

task.etcd-accepted:
  - name: nothing yet
    shows: Patroni on pg-2, pg-3 does not reach etcd, or rejects it
  - name: a new token, but the data is kept
    do: |
      %%on etcd
      echo ETCD_INITIAL_CLUSTER_TOKEN=kept >>/etc/default/etcd
      systemctl restart etcd
    shows: on e1, e2, e3, etcd has kept its data
  - name: a new token on one member
    do: |
      %%on e3
      systemctl stop etcd
      rm -rf /var/lib/etcd/default/member
      echo ETCD_INITIAL_CLUSTER_TOKEN=other >>/etc/default/etcd
      systemctl start --no-block etcd
    shows: etcd on e3 is stopped, or is not part of a quorum
  - name: pg-1 is started
    solved: true
    do: |
      %%on pg-1
      systemctl start --no-block ${{ patroni_unit }}
    shows: Patroni on pg-1 has been started
    undo: |
      %%on pg-1
      systemctl stop ${{ patroni_unit }}
  - name: the replica's Patroni is restarted
    solved: true
    seconds: 40
    do: |
      %%on pg-2 pg-3
      curl -sf $(hostname):8008/primary || systemctl restart ${{ patroni_unit }}
    shows: has been restarted

task.cluster-back:
  - name: nothing yet
    shows: Patroni on pg-1, pg-2, pg-3 is stopped
  - name: the outdated pg-1 is started first
    seconds: 60
    do: |
      %%on pg-1
      cp -a ${{ data_dir }} /root/outdated
      systemctl start ${{ patroni_unit }}
    shows: 'exist on pg-2, pg-3, and a member that has them cannot follow it. Save them first'
    undo: |
      %%on pg-1
      systemctl stop ${{ patroni_unit }} && rm -r ${{ data_dir }} && mv /root/outdated ${{ data_dir }}
      %%on e1
      etcdctl del --prefix /postgresql-common/${{ instance }}/
  - name: pg-1 is forgotten
    do: |
      lab.nodes[former_leader].run("systemctl start ${{ patroni_unit }}")
      lab.patroni.wait_for_leader(former_leader)
      %%on pg-2 pg-3
      systemctl start ${{ patroni_unit }}
    shows: Patroni on pg-1 is stopped
  - name: pg-1 runs, but cannot replicate
    solved: true
    do: |
      %%on leader --user postgres
      psql -c 'alter role replicator nologin'
      psql -c "select pg_terminate_backend(pid) from pg_stat_replication where application_name = 'pg-1'"
    shows: pg-1 is not streaming
    undo: |
      %%on leader --user postgres
      psql -c 'alter role replicator login'

task.paused:
  - name: nothing yet
    shows: Patroni on pg-1, pg-2, pg-3 would still stop or demote
  - name: failsafe mode
    do: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s failsafe_mode=true
    shows: failsafe mode covers the loss of etcd
    undo: |
      %%on pg-1 --user postgres
      patronictl edit-config --force -s failsafe_mode=null

task.dcs-secured:
  - name: nothing yet
    shows: on pg-1, the username for etcd is not set
  - name: wrong indentation
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: patroni\n    password: dcs-pass' \
        ${{ patroni_config }}.open >${{ patroni_config }}
    shows: file on pg-1 is not valid YAML
  - name: the section etcd instead of etcd3
    do: |
      %%on pg-1
      sed '$a etcd: {username: patroni, password: dcs-pass}' ${{ patroni_config }}.open >${{ patroni_config }}
    shows: on pg-1, username is under etcd, but belongs under etcd3
  - name: a wrong password, no protocol, and cafile
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: patroni\n  password: patroni\n  cafile: /etc/patroni/etcd.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
    shows: 'section etcd3: password, protocol, cacert'
  - name: one node only
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: patroni\n  password: dcs-pass\n  protocol: https\n  cacert: /etc/patroni/etcd.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
    shows: on pg-2, the username for etcd is not set
  - name: a reload
    do: |
      %%on postgres
      sed '/^etcd3:/a\  username: patroni\n  password: dcs-pass\n  protocol: https\n  cacert: /etc/patroni/etcd.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
      systemctl reload ${{ patroni_unit }}
    shows: Patroni on pg-1, pg-2, pg-3 was started before its file changed
  - name: etcd's root user
    solved: true
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: root\n  password: root-pass\n  protocol: https\n  cacert: /etc/patroni/etcd.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
      systemctl restart ${{ patroni_unit }}
      until curl -sf pg-1:8008/cluster; do sleep 0.5; done
    shows: on pg-1, the username for etcd is root
  - name: root is replaced in the file only
    solved: true
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: patroni\n  password: dcs-pass\n  protocol: https\n  cacert: /etc/patroni/etcd.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
    shows: Patroni on pg-1 was started before its file changed
  - name: a copy of the certificate
    solved: true
    seconds: 40
    do: |
      %%on pg-1
      sed '/^etcd3:/a\  username: patroni\n  password: dcs-pass\n  protocol: https\n  cacert: /etc/patroni/ca.pem' \
        ${{ patroni_config }}.open >${{ patroni_config }}
      cp /etc/patroni/etcd.pem /etc/patroni/ca.pem
      systemctl restart ${{ patroni_unit }}
    shows: null
  - name: authentication is disabled
    solved: true
    do: |
      %%on e1
      etcdctl --user root:root-pass --dial-timeout 10s auth disable
    shows: etcd accepts clients without a password
  - name: TLS is disabled on one member
    solved: true
    do: |
      %%on e3
      cp /etc/default/etcd.open /etc/default/etcd
      systemctl restart etcd
    shows: etcd on e3 accepts clients without TLS
