"""Trials with real Consul and Kubernetes servers, real Patroni and real PostgreSQL: see ``__main__``."""
