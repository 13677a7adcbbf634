task.callback-address:
  - name: on a replica
    do: |
      %%on pg-2 --user postgres
      sudo /usr/local/sbin/move-vip on_start primary
    shows: the script has not run on pg-1
    seconds: 2
  - name: by hand on a replica
    do: |
      %%on pg-3
      ip address add $(hostname -i | cut -d. -f1-3).210/24 dev eth0
    shows: is on pg-3, but only pg-1 should have it
    undo: |
      %%on pg-3
      /usr/local/sbin/move-vip on_stop
  - name: another address
    do: |
      %%on pg-1
      ip address add $(hostname -i | cut -d. -f1-3).21/24 dev eth0
    shows: .21)
    undo: |
      %%on pg-1
      ip address del $(hostname -i | cut -d. -f1-3).21/24 dev eth0
  - name: without sudo
    do: |
      %%on pg-1 --user postgres --expect-failure
      /usr/local/sbin/move-vip on_start primary
    shows: that user cannot change addresses
  - name: the role as patronictl shows it
    do: |
      %%on pg-1 --user postgres
      sudo /usr/local/sbin/move-vip on_start leader
    shows: role=leader; with these arguments it removes
  - name: the wrong event
    do: |
      %%on pg-1 --user postgres
      sudo /usr/local/sbin/move-vip on_stop primary
    shows: event=on_stop role=primary; with these arguments it removes
  - name: by hand on the leader and on a node that is no member
    do: |
      %%on backup
      ip address add $(hostname -i | cut -d. -f1-3).210/24 dev eth0
      %%on pg-1
      ip address add $(hostname -i | cut -d. -f1-3).210/24 dev eth0
    shows: is on backup, but only pg-1 should have it
    undo: |
      %%on pg-1 backup
      ip address del $(hostname -i | cut -d. -f1-3).210/24 dev eth0
  - name: a member has not applied the callbacks
    solved: true
    do: |
      %%on pg-3 --user postgres
      sed -i s/move-vip/other-script/g ${{ data_dir }}/patroni.dynamic.json
    shows: Patroni on pg-3 has not loaded the callbacks
    undo: |
      %%on pg-3 --user postgres
      sed -i s/other-script/move-vip/g ${{ data_dir }}/patroni.dynamic.json

task.vip-manager:
  - name: nothing yet
    shows: is not running on pg-1, pg-2, pg-3
  - name: the key in YAML syntax
    do: |
      %%on pg-2
      echo 'VIP_TRIGGER_KEY: /postgresql-common/${{ instance }}/leader' >>/etc/patroni/${{ instance }}.vip
      systemctl start vip-manager@${{ instance }}
    shows: trigger-key is mandatory
    undo: |
      %%on pg-2
      systemctl reset-failed vip-manager@${{ instance }}
  - name: only on the leader
    do: |
      %%on pg-1
      echo VIP_TRIGGER_KEY=/postgresql-common/${{ instance }}/leader >>/etc/patroni/${{ instance }}.vip
      systemctl start vip-manager@${{ instance }}
    shows: is not running on pg-2, pg-3
  - name: the default namespace on the replicas, corrected without a restart
    do: |
      %%on pg-2 pg-3
      echo VIP_TRIGGER_KEY=/service/${{ instance }}/leader >>/etc/patroni/${{ instance }}.vip
      systemctl start vip-manager@${{ instance }}
      sed -i s,/service/,/postgresql-common/, /etc/patroni/${{ instance }}.vip
    shows: pg-2 was started with /service/${{ instance }}/leader, which is not the leader key
  - name: one replica's file copied to the other
    do: |
      %%on pg-2 pg-3
      sed -i s/VALUE=.*/VALUE=pg-2/ /etc/patroni/${{ instance }}.vip
      systemctl restart vip-manager@${{ instance }}
    shows: pg-3 runs with VIP_TRIGGER_VALUE=pg-2
  - name: another address on a replica
    do: |
      %%on pg-3
      sed -i 's/VALUE=.*/VALUE=pg-3/; s/[.]211$/.221/' /etc/patroni/${{ instance }}.vip
      systemctl reset-failed vip-manager@${{ instance }} && systemctl restart vip-manager@${{ instance }}
    shows: pg-3 runs with VIP_IP=
  - name: another interface on a replica
    do: |
      %%on pg-3
      sed -i 's/[.]221$/.211/; s/=eth0/=lo/' /etc/patroni/${{ instance }}.vip
      systemctl reset-failed vip-manager@${{ instance }} && systemctl restart vip-manager@${{ instance }}
    shows: Cannot run vip-manager on the loopback device
  - name: the wrong port of etcd on a replica
    do: |
      %%on pg-3
      sed -i 's/=lo$/=eth0/; s/:2379/:2397/g' /etc/patroni/${{ instance }}.vip
      systemctl reset-failed vip-manager@${{ instance }} && systemctl restart vip-manager@${{ instance }}
    shows: on pg-3 is not connected to etcd
    undo: |
      %%on pg-3
      systemctl stop vip-manager@${{ instance }}
      sed -i s/:2397/:2379/g /etc/patroni/${{ instance }}.vip
  - name: the address also added by hand
    solved: true
    do: |
      %%on backup
      ip address add $(hostname -i | cut -d. -f1-3).211/24 dev eth0
    shows: is on backup, but only pg-1 should have it
    undo: |
      %%on backup
      ip address del $(hostname -i | cut -d. -f1-3).211/24 dev eth0

task.track-haproxy:
  - name: nothing yet
    shows: HAProxy is still running on e1
  - name: HAProxy stopped on both nodes
    do: |
      %%on e1 e2
      systemctl stop haproxy
    shows: haproxy is not running on e2
    undo: |
      %%on e2
      systemctl start haproxy
  - name: a script that no instance tracks
    do: |
      %%on e1 e2
      sed -i '/^vrrp_instance/i vrrp_script haproxy {\nscript "/usr/bin/pgrep -x systemd"\nuser nobody\n}' /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: instance on e1 tracks no script
    seconds: 2
  - name: reloaded only on e1
    do: |
      %%on e1 e2
      sed -i '/^vrrp_instance/a track_script {\nhaproxy\n}' /etc/keepalived/keepalived.conf
      %%on e1
      systemctl reload keepalived
    shows: keepalived on e2 tracks no script
  - name: a test that always succeeds
    do: |
      %%on e2
      systemctl reload keepalived
    shows: has not failed on e1
  - name: a weight that keeps e1 ahead
    do: |
      %%on e1 e2
      sed -i -e 's/-x systemd"/-x haproxy"\nweight -2/' -e 's/priority 101/priority 150/' /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: e1 is still MASTER
  - name: a misspelt test on e1
    do: |
      %%on e1
      sed -i -e 's/-x haproxy/-x haproxi/' -e /weight/d /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: the tests differ
  - name: a misspelt test on both
    do: |
      %%on e2
      sed -i 's/-x haproxy/-x haproxi/' /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: although HAProxy is running there
  - name: a script without a user
    do: |
      %%on e2
      sed -i 's/^user nobody/#&/' /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: keepalived_script
    undo: |
      %%on e1 e2
      sed -i -e s/haproxi/haproxy/ -e /weight/d -e 's/^#user/user/' /etc/keepalived/keepalived.conf
  - name: the address also added by hand
    solved: true
    do: |
      %%on e1
      ip address add $(hostname -i | cut -d. -f1-3).212/32 dev eth0
    shows: is on e1, but only e2 should have it
    undo: |
      %%on e1
      ip address flush dev eth0 to $(hostname -i | cut -d. -f1-3).212/32
  - name: a test of the port, by each node's own name
    solved: true
    do: |
      %%on e1 e2
      sed -i "s,/usr/bin/pgrep -x haproxy,/bin/bash -c '</dev/tcp/$(hostname)/5001'," /etc/keepalived/keepalived.conf
      systemctl reload keepalived
    shows: null
    seconds: 7
  - name: keepalived stopped on e1
    solved: true
    do: |
      %%on e1
      systemctl stop keepalived
    shows: keepalived is not running on e1
    undo: |
      %%on e1
      systemctl start keepalived
