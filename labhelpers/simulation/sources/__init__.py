"""Reads a user's Patroni configuration in any supported form, or refuses it with the reason.

Start with ``loader``, which recognises each source and combines them into one ``Deployment``.

**Invariants.** Sources are untrusted, and never changed. Every key gets a ``KeyReport``. A ``Deployment`` holds
names of members and hosts, and the values that ``labhelpers.common.patroni.allowlist`` allows, but no other value:
no password, command or path can reach the screen, a file or a simulation.
"""
