# A member of a trial's cluster, before the user's settings are added. It has no default of Debian's that decides a failover.
scope: $instance
namespace: /postgresql-common/
name: $node
etcd3:
  hosts: $etcd_hosts
restapi:
  listen: $address:8008
  connect_address: $address:8008
bootstrap:
  method: pg_createcluster
  pg_createcluster:
    command: /usr/share/patroni/pg_createcluster_patroni
postgresql:
  listen: "*:5432"
  connect_address: $address:5432
  use_unix_socket: true
  bin_dir: $bin_dir
  data_dir: $data_dir
  config_dir: $config_dir
  pgpass: /var/lib/postgresql/$instance.pgpass
  create_replica_methods: [pg_clonecluster]
  pg_clonecluster:
    command: /usr/share/patroni/pg_clonecluster_patroni
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator, password: "$password"}
    rewind: {username: rewind, password: "$password"}
  pg_hba:
    - local all all peer
    - local replication all peer
    - host replication replicator samenet scram-sha-256
    - host all all samenet scram-sha-256
  parameters:
    unix_socket_directories: /var/run/postgresql
    logging_collector: "on"
    log_directory: /var/log/postgresql
    log_filename: postgresql-$instance.log
