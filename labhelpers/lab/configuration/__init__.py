"""Records the lab's configuration while it works, and lists what has changed since. Start with ``baseline``.

**Invariant.** Lines are compared, not interpreted, so a change is never called a cause. Secrets are masked as soon as
they are read.
"""
