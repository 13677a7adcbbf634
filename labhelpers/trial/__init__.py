"""``workshop trial``: a user's settings and program, on a real cluster in a lab of its own.

``plan`` decides what is applied and played, and ``verdict`` judges the figures; neither needs a lab. ``cluster`` and
``run`` carry the plan out.

**Invariant.** From the user's files, only the numbers and keywords that ``settings`` admits reach the lab, with the
names of the sites.
"""
