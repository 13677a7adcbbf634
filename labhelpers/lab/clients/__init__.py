"""Clients for the services on a lab's nodes: Patroni, etcd, PostgreSQL and pgBackRest.

They are attributes of a ``Lab``: ``lab.patroni``, ``lab.etcd``, ``lab.postgres`` and ``lab.pgbackrest``.
"""
