"""A Patroni cluster as a model, and a client for each service on the nodes.

model             a cluster at one moment: its members, its leader, its health
settings          Patroni's settings and tags, read as Patroni does
patroni_cluster   one of the lab's clusters: its members, leader key, health
access            how Patroni and etcd are asked: port, TLS, certificate and password
patroni           a client for Patroni's REST API
patroni_answers   Patroni's answers, converted to types
etcd              a client for etcd's JSON gateway
postgres          PostgreSQL, as a client of the lab sees it
pgbackrest        the contents of the repository on the backup server
"""
