"""The faults that the challenges of several chapters use, and the paths that their scripts share.

The paths depend on the lab's versions: ``Topology.fill`` puts them in when a script runs.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    BadPractice,
    Guidance,
    RepairableFault,
    Script,
    change_file,
    edit_config,
    run_sql,
)

ETCD = "/etc/default/etcd"
PATRONI = "$patroni_config"
UNIT = "$patroni_unit"
DATA = "$data_dir"
BIN = "$bin_dir"
ETCD_MEMBERS = ("e1", "e2", "e3")


def change_patroni_file(script: str, action: str = "reload") -> tuple[Script, Script]:
    """Build the scripts that change Patroni's file on the drawn ``node`` and apply the change.

    Args:
        script: Shell commands that change the file ``$f``.
        action: The ``systemctl`` command that applies the change.

    Returns:
        The two scripts, in order.
    """
    return change_file("node", PATRONI, script), Script("node", f"systemctl {action} {UNIT}")


def change_etcd_file(script: str) -> tuple[Script, Script]:
    """Build the scripts that change etcd's file on the drawn ``node`` and restart etcd.

    Args:
        script: Shell commands that change the file ``$f``.

    Returns:
        The two scripts, in order.
    """
    return change_file("node", ETCD, script), Script("node", "systemctl restart etcd")


def dropped_packets(match: str, tables: tuple[str, ...]) -> RepairableFault:
    """Build the fault of a replica whose firewall drops packets from the other nodes.

    Args:
        match: The nftables expression that selects the packets.
        tables: The names from which that of the rule's ``table`` is drawn.
    """
    # The lab's own requests come from the gateway's address, and must still pass.
    script = f"""\
gateway=$(ip route show default | cut -d ' ' -f 3)
nft -f - <<END
table inet $table {{
  chain input {{
    type filter hook input priority 0;
    iifname != "lo" ip saddr != $gateway {match} drop
  }}
}}
END"""
    return RepairableFault(
        causes=("network",),
        draws={"node": A_REPLICA, "table": tables},
        injection=(Script("node", script),),
        repair=(Script("node", "nft flush ruleset"),),
    )


def login_name(purpose: str) -> str:
    """Return shell text that expands to a user name in Patroni's file: that for ``replication`` or ``rewind``."""
    lookup = f"['postgresql']['authentication']['{purpose}']['username']"
    return f"$(python3 -c \"import yaml; print(yaml.safe_load(open('{PATRONI}')){lookup})\")"


def superuser_login(where: str, purpose: str) -> BadPractice:
    """Build the bad practice of a superuser as a node's role for ``replication`` or ``rewind``."""
    query = "select rolname from pg_roles where rolsuper and rolname = '$role'"
    return BadPractice(
        Script(where, f'role={login_name(purpose)}\npsql -XAtc "{query}"', "postgres"),
        LazyText(
            "The role {found} is a superuser, so whoever has its password controls the whole instance. For this "
            "login, use a role with only the privileges that it needs."
        ),
    )


def trusted_login(role: str) -> BadPractice:
    """Build the bad practice of a ``trust`` rule that admits a role from other machines. The shell expands its name."""
    return BadPractice(
        run_sql(
            "select string_agg(line_number::text, ', ') from pg_hba_file_rules where auth_method = 'trust' "
            f"and address not in ('127.0.0.1', '::1', 'localhost') and user_name && array['all', '{role}']"
        ),
        LazyText(
            "The method trust in pg_hba.conf (line {found}) lets other machines log in without a password. "
            "Change it to scram-sha-256 with patronictl edit-config; every client then needs the right password."
        ),
    )


FROZEN_ETCD_MEMBER = RepairableFault(
    causes=("etcd",),
    draws={"etcd_member": ETCD_MEMBERS},
    injection=(Script("etcd_member", "systemctl kill -s STOP etcd"),),
    repair=(Script("etcd_member", "systemctl kill -s CONT etcd"),),
    repaired_if="06.etcd",
)

REPLICATION_PASSWORD = RepairableFault(
    causes=("patroni", "postgresql"),
    draws={"node": A_REPLICA, "password": ("rep-pas", "rep_pass", "Rep-pass", "rep-pass1")},
    injection=change_patroni_file('sed -i "s/rep-pass/$password/" $f', "restart"),
    repair=change_patroni_file(
        "sed -i '/^    replication:/,/password:/s/password:.*/password: \"rep-pass\"/' $f", "restart"
    ),
    repaired_if="04.replication",
    bad_practices=(superuser_login("node", "replication"), trusted_login(login_name("replication"))),
)

PROTECTED_API = RepairableFault(
    causes=("patroni",),
    draws={"node": A_REPLICA, "account": ("ops", "admin", "monitoring"), "password": ("s3cret", "changeme", "x")},
    injection=change_patroni_file(
        'sed -i "s/^restapi:/&\\n  authentication: {username: $account, password: $password}/" $f'
    ),
    repair=change_patroni_file("sed -i '/^  authentication: {username:/d' $f"),
    repaired_if="04.cluster",
)

PAUSED = RepairableFault(
    causes=("configuration", "patroni"),
    injection=(Script("leader", "patronictl pause --wait", "postgres"),),
    repair=(Script("leader", "patronictl resume --wait", "postgres"),),
    explanation=LazyText(
        "The cluster is in maintenance mode, in which Patroni performs no failover. End that mode: patronictl resume"
    ),
    repaired_if=lambda lab: not lab.patroni.cluster().paused,
)

UNREAD_SLOT = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"slot": ("reports", "warehouse", "audit", "mirror")},
    injection=(
        edit_config("slots.$slot.type=physical"),
        Script("leader", "until psql -XAtc 'select slot_name from pg_replication_slots' | grep -qx $slot; "
               "do sleep 0.5; done", "postgres"),
    ),
    repair=(edit_config("slots=null"),),
)  # fmt: skip
"""A permanent slot whose consumer no longer exists. Patroni creates the slot again if somebody drops it."""

UNREAD_SLOT_GUIDANCE = Guidance(
    hint=LazyText("On the leader, look for an inactive slot in pg_replication_slots."),
    problem=LazyText("The permanent slot {slot} has no consumer, and retains WAL."),
    repair=LazyText(
        "Remove the slot with patronictl edit-config -s slots.{slot}=null. If you only drop it in SQL, "
        "Patroni creates it again."
    ),
)


def _leader_script(scope: str) -> Script:
    """Return a script that writes ``leader.sh`` on the backup server, to look up the leader of ``scope``."""
    return Script(
        "backup",
        f"wanted={scope}\n"
        """\
cat >leader.sh <<'END'
#! /bin/bash
SCOPE='SCOPE'
KEY=$(printf "/postgresql-common/$SCOPE/leader" | base64 -w 0)
for scheme in http https; do
  curl -skf $scheme://e1:2379/v3/kv/range -d "{\\"key\\": \\"$KEY\\"}" && break
done | jq -r '.kvs[0].value | @base64d'
END
sed -i "s/'SCOPE'/'$wanted'/" leader.sh""",
        "postgres",
    )


ANOTHER_SCOPE = RepairableFault(
    causes=("backup",),
    draws={"scope": ("13-main", "14-main", "main", "test")},
    injection=(_leader_script('"$scope"'),),
    repair=(_leader_script("$instance"),),
    repaired_if="09.leader-script",
)
