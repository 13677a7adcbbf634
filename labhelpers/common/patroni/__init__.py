"""Patroni's configuration, as the lab, the recordings and the simulator all read it."""
