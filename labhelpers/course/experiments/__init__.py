"""Experiments that belong to one chapter each: client routing, alerts and logical slot failover."""
