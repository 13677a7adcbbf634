"""The simulated nodes, network, etcd and PostgreSQL on which Patroni runs in virtual time."""
