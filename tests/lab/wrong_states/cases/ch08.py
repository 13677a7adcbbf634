"""Wrong states for chapter 08."""

from __future__ import annotations

from labhelpers.course.chapters import ch08_configuration
from tests.lab.wrong_states.case import Case, faulty, parameter, right, stored, wrong

CASES: tuple[Case, ...] = (
    wrong("the value makes no sense", "08.applied", "config-invalid", None, parameter("max_connections",
        "lots", 123), fast=True),
    wrong("a restart is pending", "08.applied", "pending-restart", "pg-1", parameter("max_worker_processes", 9, None)),
    wrong("ALTER SYSTEM on the leader", "08.one-source", "alter-system", None,
          faulty(ch08_configuration.ALTERED_SYSTEM, value="512kB")),
    wrong("ttl is no number", "08.timeouts", "timeout-invalid", None, stored({"ttl": "long"}, {"ttl": 30})),
    wrong("ttl too short for the rest", "08.timeouts", "timeout-sum", None,
          faulty(ch08_configuration.SHORT_LEASE, ttl="20", retry="10")),
    right("123 as text", "08.applied", parameter("max_connections", "123", 123)),
    right("a short lease that agrees", "08.timeouts",
          stored({"ttl": 20, "loop_wait": 5, "retry_timeout": 5}, {"ttl": 30, "loop_wait": 10, "retry_timeout": 10})),
)  # fmt: skip
