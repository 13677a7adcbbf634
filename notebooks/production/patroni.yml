# A production configuration for Patroni 4 on Debian: three members, and three etcd members on other machines.
# The chapters are those of Patroni Workshop.
#
# On each member:
#   1. Install this file as /etc/patroni/17-main.yml, owned by postgres, with mode 600.
#   2. Adapt the lines marked "this member", the other host names, PostgreSQL's version and the network 192.0.2.0/24.
#      Replace each CHANGE-ME with a password of its own (openssl rand -hex 24), the same on all members.
#   3. Put ca.crt, node.crt and node.key (owned by postgres, mode 600) into /etc/patroni/tls. The certificate must be
#      valid for the member's host name (chapter 26).
#   4. Configure pgBackRest, with the stanza "main". On the repository host, list all members in it (chapter 09).
#   5. Run "systemctl edit patroni@.service", which also covers the next major version's unit, and add (chapter 12):
#        [Service]
#        Restart=always
#        OOMPolicy=continue
#        ExecStartPre=-+/usr/sbin/modprobe softdog
#        ExecStartPre=-+/usr/bin/chown postgres /dev/watchdog
#   6. Drop the empty instance that Debian's package has created. If yours has data, see chapter 18 instead; for a
#      standby cluster, chapter 21. Before PostgreSQL 18, also set initdb_options = '--data-checksums' in
#      /etc/postgresql-common/createcluster.conf.
#   7. Run "patroni --validate-config" on this file, then "systemctl enable --now patroni@17-main".
#   8. For patronictl, export PATRONICTL_CONFIG_FILE=/etc/patroni/17-main.yml in the profile of postgres.
#   9. Run "fallocate -l 4G /var/lib/postgresql/ballast". Deleting this file gives a full disk room to recover (see the
#      runbook). It must be on the volume of pg_wal, outside the data directory, and larger than max_wal_size. On a file
#      system that compresses or has snapshots, such as ZFS, use a reservation instead.
# Then run "pgbackrest --stanza main stanza-create" on the leader, take a backup, and create the role and database "app".
#
# "workshop test production" starts a cluster from this file and fails it over, and "workshop test runbooks" executes the
# runbooks on it. The lab cannot try a real watchdog (it uses a stand-in), your load, or the latency between your sites.
#
# In the table of the command below, no single failure loses a commit or stops writes for more than 60 s, unless a slow
# shutdown or the replay of WAL adds to it. The table leaves out your load, and the keys of which it warns. Check yourself
# that the members accept each other's certificates (ctl.certfile), addresses (restapi.allowlist) and password
# (restapi.authentication), and for how long restore_command delays a promotion. With Patroni 4.0.7 or 4.1.0, the row
# dcs-no-leader stops writes too.
#   workshop simulate patroni.yml --members 3 --dcs-placement dedicated --watchdog --restart always

scope: 17-main  # Debian's scripts require VERSION-NAME
namespace: /postgresql-common/
name: pg-1  # this member

# Whoever can write to etcd or to the REST API can run commands on every member. The etcd user needs the permission
# readwrite on the prefix /postgresql-common/17-main/, and no other: the whole namespace would include the other
# clusters in it (chapter 22). A major upgrade changes the scope, and needs the same permission on the new one.
# Also put a firewall in front of both: etcd's passwords do not protect port 2380, nor 2379 before 3.5.28 and 3.6.9.
# Only etcd's own members may reach port 2380, not the PostgreSQL nodes.
etcd3:
  hosts: e1:2379,e2:2379,e3:2379
  protocol: https
  cacert: /etc/patroni/tls/ca.crt
  username: patroni
  password: "CHANGE-ME"

# The password and the allow-list protect only changes. Health checks and Prometheus need HTTPS, but no password.
restapi:
  listen: 0.0.0.0:8008
  connect_address: pg-1:8008  # this member
  certfile: /etc/patroni/tls/node.crt
  keyfile: /etc/patroni/tls/node.key
  authentication:
    username: admin
    password: "CHANGE-ME"
  # Add your administration hosts. If no name resolves, Patroni allows everybody: list addresses if your DNS may fail.
  # If /etc/hosts maps a member's own name to 127.0.1.1, add 127.0.0.1.
  allowlist: [pg-1, pg-2, pg-3]

# Without a client certificate, the members would send each other the API's password without checking the CA.
ctl:
  cacert: /etc/patroni/tls/ca.crt
  certfile: /etc/patroni/tls/node.crt
  keyfile: /etc/patroni/tls/node.key

# Resets a leader whose Patroni hangs, before the lease expires. A member without the device cannot become the leader.
watchdog:
  mode: required
  device: /dev/watchdog
  safety_margin: 5

bootstrap:
  method: pg_createcluster
  pg_createcluster:
    command: /usr/share/patroni/pg_createcluster_patroni

  # Copied to the DCS when the cluster is created; afterwards, use "patronictl edit-config". Anybody who reaches the
  # REST API can read these settings, so keep secrets out of them.
  dcs:
    # A failover takes about ttl. With the default of 30, the watchdog could reset the leader before failsafe mode takes
    # effect: keep ttl - safety_margin at least 5 s above loop_wait + 2 * retry_timeout (chapter 27).
    ttl: 40
    loop_wait: 10
    retry_timeout: 10  # with Patroni 4.0.7 or 4.1.0, at most 20 (chapter 14)

    # The leader continues without etcd while every other member answers it. This does not help if etcd shares the
    # members' machines, or if a member takes two seconds to answer. Without etcd, a synchronous standby that fails is
    # not replaced, and commits wait. Do not restart a surviving etcd member: that can demote the leader (chapter 14).
    failsafe_mode: true

    # An automatic failover loses no acknowledged commit; each commit waits for a round trip (chapter 11). With no standby
    # left, the primary commits alone, so alert on that (chapter 23). Strict mode stops writes instead. Before Patroni 5.0,
    # another replication client, such as a logical consumer or a diverged member, can still confirm them (chapter 15).
    synchronous_mode: true
    synchronous_mode_strict: false

    # Without this, a member on an old timeline can be promoted, and the commits of the newer one are lost (chapter 07).
    check_timeline: true

    # 1 TB, in effect no limit. During a bulk load, the synchronous standby has every acknowledged commit but can lag by
    # more than the default of 1 MB, and Patroni would promote nobody (chapter 16). The price: nothing limits the loss of
    # commits made with synchronous_commit = local or off. If you turn synchronous_mode off, lower this at the same time.
    maximum_lag_on_failover: 1099511627776

    # Fail over if PostgreSQL has not recovered from a crash in this time. The default is 300 s.
    primary_start_timeout: 30

    postgresql:
      # A former leader rejoins by itself (chapter 07). Unlike Debian's template, this file does not let Patroni delete
      # the data directory when the rewind fails: an operator decides.
      use_pg_rewind: true
      parameters:  # add your own, such as shared_buffers and max_connections
        wal_log_hints: "on"
        # How long commits wait for a standby that the network has cut off. The default is 60 s.
        wal_sender_timeout: 30s
        # Ends the idle session of a lost client or proxy, with its locks, after 55 s instead of two hours (chapter 25).
        # If the client was waiting for an answer, Linux retransmits that for about 15 minutes. The session of a client
        # that gave up during a network stall ends with the next probe. A proxy answers these probes itself, and must
        # probe its own clients: option clitcpka in HAProxy (chapter 17).
        tcp_keepalives_idle: 10
        tcp_keepalives_interval: 5
        tcp_keepalives_count: 9
        # A slot must not fill the disk: keep this well below the free space for pg_wal (chapter 16). The price: a
        # logical slot that exceeds it is lost, and its consumer needs a new full copy.
        max_slot_wal_keep_size: 20GB
        archive_mode: "on"
        archive_command: pgbackrest --stanza=main archive-push %p
        archive_timeout: 60s
        ssl: "on"
        ssl_cert_file: /etc/patroni/tls/node.crt
        ssl_key_file: /etc/patroni/tls/node.key
      # Replicas and pg_rewind fetch from the archive the WAL that is no longer in pg_wal.
      # Without the time limit, a hung backup host delays a promotion by ten minutes or more. The price: a file that takes
      # longer to fetch counts as missing. Time archive-get on your repository, and adapt the limit. Never use it to
      # restore a backup, where a missing file can end the recovery too early.
      recovery_conf:
        restore_command: timeout 5 pgbackrest --stanza=main archive-get %f "%p"
      # Applications should connect with sslmode=verify-full. Chapter 23's probe needs a line too.
      pg_hba:
        - local   all         postgres                peer
        - local   replication replicator              scram-sha-256
        - hostssl replication replicator 192.0.2.0/24 scram-sha-256
        - hostssl postgres    rewind     192.0.2.0/24 scram-sha-256
        - hostssl app         app        192.0.2.0/24 scram-sha-256

postgresql:
  listen: "*:5432"
  connect_address: pg-1:5432  # this member
  use_unix_socket: true
  use_unix_socket_repl: true
  bin_dir: /usr/lib/postgresql/17/bin
  data_dir: /var/lib/postgresql/17/main
  config_dir: /etc/postgresql/17/main
  pgpass: /var/lib/postgresql/17-main.pgpass
  create_replica_methods: [pg_clonecluster]
  pg_clonecluster:
    command: /usr/share/patroni/pg_clonecluster_patroni

  # Patroni creates these roles with the cluster. The superuser has no password, and connects only through the socket.
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
      password: "CHANGE-ME"
      sslmode: verify-full
      sslrootcert: /etc/patroni/tls/ca.crt
    rewind:
      username: rewind
      password: "CHANGE-ME"
      sslmode: verify-full
      sslrootcert: /etc/patroni/tls/ca.crt

  parameters:
    unix_socket_directories: /var/run/postgresql
    logging_collector: "on"
    log_directory: /var/log/postgresql
    log_filename: postgresql-17-main.log
