"""Wrong states for chapter 02."""

from __future__ import annotations

from tests.lab.wrong_states.case import Case, container, edited, right, wrong

HOSTS = "/etc/hosts"

CASES: tuple[Case, ...] = (
    wrong("a machine of the seven is off", "02.nodes", "node-stopped", "backup", container("stop", "start", "backup")),
    wrong("a name is missing in /etc/hosts", "02.hosts", "hosts-missing", "pg-2", edited(HOSTS, "pg-2",
        "sed -i '/e2$/d' $f"),
          fast=True),
    wrong("a name leads to another node", "02.hosts", "hosts-wrong", "e1",
          edited(HOSTS, "e1", "sed -i -E 's/^([0-9.]+)[.]102/\\1.103/' $f")),
    right("aliases and comments in /etc/hosts", "02.hosts",
          edited(HOSTS, "pg-1", "tac $f.before-wrong | sed 's/$/ # lab/; s/ e1 / e1 etcd-1 /' >$f")),
)  # fmt: skip
