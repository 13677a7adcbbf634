"""The helper programs that delay the nodes' packets (``relay``) and their writes to disk (``fsync``).

**Invariant.** A delay lasts only as long as its processes: if one is killed, the others exit, and nothing stays behind.

They run as root on this machine. ``labhelpers.incidents.helpers`` starts and stops them.
"""
