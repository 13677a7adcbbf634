"""Declares chapter 04, on PostgreSQL and Patroni: Patroni is installed and manages three PostgreSQL instances.

The checks of Patroni's files and service are in ``service``, that of the replication role in ``replication``, and those
of the running cluster in ``cluster_checks``.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.course.chapters.ch04_patroni.cluster_checks import APP_RULE, client, cluster_findings, profile
from labhelpers.course.chapters.ch04_patroni.replication import PASSWORDS_IN_USE, replication_role
from labhelpers.course.chapters.ch04_patroni.service import FIRST_PATRONI, config, dcs, enabled
from labhelpers.course.chapters.shared_faults import REPLICATION_PASSWORD, trusted_login
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import BadPractice, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.check_helpers import list_installed, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.logins import expect_password
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, rest_api
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import END, NotDoneError, task
from labhelpers.lab.lab import Lab

_INSTALL = "apt-get install -y $postgres_package $patroni_package python3-etcd pgbackrest less"


@check("04.packages", title=LazyText("PostgreSQL, Patroni and pgBackRest are installed"))
def packages(lab: Lab) -> Findings:
    """Check that PostgreSQL, Patroni, its etcd library and pgBackRest are installed on every PostgreSQL node."""
    required = (f"postgresql-{lab.topology.postgres_version}", "patroni", "python3-etcd", "pgbackrest", "less")
    version = "dpkg-query -f '${Version}' -W patroni"
    facts = yield from probe(lab, lab.topology.postgres, installed=list_installed(required), version=version)
    edition = lab.topology.edition
    for node, fact in facts.items():
        missing = [package for package in required if package not in fact["installed"].split()]
        if missing:
            install = lab.topology.fill(_INSTALL)
            yield Finding(
                "package-missing",
                node,
                observed=tr("not installed: {missing}", missing=", ".join(missing)),
                expected=", ".join(required),
                hint=tr("What does dpkg -l say on this node?"),
                remedy=tr("Install them. Name python3-etcd too: Patroni needs it to talk to etcd."),
                command=on_cell(node, install, "--timeout 600"),
            )
        elif edition.repacks_patroni and not fact["version"].startswith(f"{edition.patroni_version}."):
            yield Finding(
                "other-patroni",
                node,
                observed=f"Patroni {fact['version']}",
                expected=f"Patroni {edition.patroni_version}",
                hint=tr("What does dpkg -l say on this node?"),
                remedy=tr("Install the course's package by its path: the name patroni chooses Debian's."),
                command=on_cell(node, lab.topology.fill("dpkg --force-confold -i $patroni_deb")),
            )


@check("04.disabled", title=LazyText("Only Patroni starts PostgreSQL"))
def disabled(lab: Lab) -> Findings:
    """Check that Debian's own PostgreSQL units are neither enabled nor active."""
    version = lab.topology.postgres_version
    unit = f"postgresql@{version}-main"
    probes = {
        "there": "systemctl cat postgresql",
        "service": "systemctl is-enabled postgresql",
        "instance": f"systemctl is-enabled {unit}",
        "active": f"systemctl is-active {unit}",
        "unmanaged": f"! systemctl is-active -q {lab.topology.patroni_unit} && pg_isready -q -t 1 -p 5432",
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    hint = tr("What would start PostgreSQL when this node boots?")
    for node, fact in facts.items():
        if not fact.ok("there"):
            first_hint = tr("Do the previous step first.")
            install = lab.topology.fill(_INSTALL)
            yield Finding(
                "package-missing",
                node,
                observed=tr("PostgreSQL is not installed"),
                expected=str(packages.title),
                hint=first_hint,
                remedy=tr("Install the four packages."),
                command=on_cell(node, install, "--timeout 600"),
            )
            continue
        # "enabled-runtime" is harmless: it means that the service postgresql would start the instance.
        if "enabled" in (fact["service"], fact["instance"]):
            yield Finding(
                "postgresql-enabled",
                node,
                observed=tr("a systemd unit of PostgreSQL is enabled at boot"),
                expected="disabled",
                hint=hint,
                remedy=tr("Two units can start PostgreSQL: postgresql and {unit}. Disable both.", unit=unit),
                command=on_cell(node, f"systemctl disable postgresql {unit}"),
            )
        if fact["active"] in ("active", "activating"):
            first_hint = tr("Which unit do the PostgreSQL processes belong to?")
            yield Finding(
                "postgresql-running",
                node,
                observed=tr("a systemd unit of PostgreSQL is active"),
                expected="inactive",
                hint=first_hint,
                remedy=tr("Stop the instance that the package started; Patroni starts its own."),
                command=on_cell(node, f"systemctl disable --now {unit}"),
            )
        elif fact.ok("unmanaged"):
            first_hint = tr("Was it started by hand, with pg_ctl or pg_ctlcluster?")
            yield Finding(
                "postgresql-running",
                node,
                observed=tr("PostgreSQL is running, although neither its unit nor Patroni is active"),
                expected="down",
                hint=first_hint,
                remedy=tr("Stop it the same way; Patroni starts its own."),
                command=postgres_cell(node, f"pg_ctlcluster {version} main stop"),
            )


_NO_WIDER_RULE = """\
holds "select count(*) = 0 from pg_hba_file_rules
  where database && '{app,all}' and user_name && '{app,all}'
    and address not in ('127.0.0.1', '::1') and auth_method <> 'reject'
    and ('all' = any(database || user_name || address) or netmask::inet < '255.255.255.0')"
"""


@task(
    "app-rule",
    LazyText("The rules of pg_hba.yml are in effect on the three nodes"),
    LazyText("patronictl edit-config can read a file. One option merges the file in, another replaces everything."),
    "patronictl edit-config --apply … --force",
    holds_until=END,
)
def app_rule(lab: Lab) -> None:
    settings = rest_api(lab, "pg-1", "config")
    if "ttl" not in settings or "use_pg_rewind" not in section(settings, "postgresql"):
        raise NotDoneError(
            tr(
                "the dynamic configuration has lost other settings, such as ttl or use_pg_rewind; "
                "the solution explains how to restore them"
            )
        )
    rules = settings["postgresql"].get("pg_hba")
    if not isinstance(rules, list):
        raise NotDoneError(tr("postgresql.pg_hba in the dynamic configuration is not a list of rules"))
    if not any(APP_RULE.match(str(rule)) for rule in rules):
        raise NotDoneError(
            misplacement(settings, "postgresql.pg_hba")
            or tr("postgresql.pg_hba in the dynamic configuration has no rule for app")
        )
    expect_password(lab, "app", "dbname=app")
    expect_password(lab, "replicator", "replication=true")
    expect_password(lab, "replicator", "replication=true hostaddr=127.0.0.1")  # Patroni reads the timeline this way
    if nodes := failing_nodes(lab, "postgres", _NO_WIDER_RULE):
        raise NotDoneError(
            tr("on {nodes}, the rule for app admits more roles, databases or addresses than the draft", nodes=nodes)
        )


def _application_from(network: str) -> Script:
    """Return a script that sets the network of the application's line in ``pg_hba``."""
    return Script(
        "leader",
        "before=$(patronictl show-config)\n"
        f'after=$(sed -E "s#(host +app +app +)[^ ]+#\\1{network}#" <<<"$before")\n'
        '[ "$after" != "$before" ]\npatronictl edit-config --force --replace - <<<"$after"',
        "postgres",
    )


# pg_hba.conf applies only to new connections.
_DISCONNECT_APPLICATION = """\
until grep -qF $network "$(psql -XAtc 'show hba_file')"; do sleep 0.5; done
psql -X -c "select pg_reload_conf()" -c "select pg_sleep(1)" \\
  -c "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'"
"""

_OPEN_TO_EVERY_ADDRESS = BadPractice(
    run_sql(
        "select line_number from pg_hba_file_rules where auth_method <> 'reject' "
        "and (address = 'all' or netmask in ('0.0.0.0', '::')) and user_name && array['all', 'app'] "
        "and database && array['all', 'app']"
    ),
    LazyText("Line {found} of pg_hba.conf admits the application from every address. Name only its network."),
)

ANOTHER_NETWORK = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"network": ("192.168.56.0/24", "172.16.4.0/24", "192.168.1.0/24")},
    injection=(_application_from("$network"), Script("leader", _DISCONNECT_APPLICATION, "postgres")),
    repair=(_application_from("samenet"),),
    bad_practices=(trusted_login("app"), _OPEN_TO_EVERY_ADDRESS),
)

_POSTGRES_UNIT = """\
pid=$(head -n 1 $data_dir/postmaster.pid) &&
  unit=$(grep -om 1 '[^/]*[.]service$' "/proc/$pid/cgroup") && echo "$unit" && echo "${unit%.service}"
"""


def _other_unit(lab: Lab, answer: str) -> str | None:
    unit = answer.removesuffix(".service")
    if unit == "postgresql":
        return tr("the unit postgresql has no process of its own: it only starts the units of the instances")
    if unit == f"postgresql@{lab.topology.instance}":
        return tr("the server's process is not in that unit: look at its state with systemctl status")
    return None


CHAPTER = ChapterSpec(
    "04",
    requires=("start.nodes", "start.no-patroni", "start.etcd"),
    checks=(packages, disabled, dcs, config, replication_role, enabled, cluster_findings, client, profile),
    tasks=(
        FIRST_PATRONI,
        question(
            "postgres-unit",
            LazyText("Find the systemd unit that runs PostgreSQL on pg-3"),
            LookupTask("pg-3", _POSTGRES_UNIT),
            LazyText("Find the process ID of the PostgreSQL server. systemd knows the unit of every process."),
            "pgrep -o postgres; systemctl status PID",
            explain=_other_unit,
        ),
        app_rule,
    ),
    challenges=(
        Challenge(
            "silent-replica",
            LazyText(
                "{node} has received nothing since its Patroni was restarted. The other replica follows the leader "
                "without delay."
            ),
            (REPLICATION_PASSWORD,),
            ("04.replication", "04.cluster"),
            PASSWORDS_IN_USE,
            guidance=Guidance(
                hint=LazyText("Read the last lines of PostgreSQL's log on {node}, in /var/log/postgresql."),
                problem=LazyText("Patroni's file on {node} has a wrong password for the replication role."),
                repair=LazyText(
                    "On {node}, copy the replication password from another node into $patroni_config, then "
                    "reload Patroni."
                ),
            ),
        ),
        Challenge(
            "locked-out",
            LazyText(
                "Since somebody tidied up last night, the application cannot connect to any of the three PostgreSQL "
                "nodes. On the nodes themselves, psql works."
            ),
            (ANOTHER_NETWORK,),
            ("04.client", "04.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "PostgreSQL logs why it refuses a connection. Read its log on the leader, in /var/log/postgresql."
                ),
                problem=LazyText(
                    "The pg_hba rule for app in the dynamic configuration allows only {network}, which is not the "
                    "application's network."
                ),
                repair=LazyText(
                    "With patronictl edit-config, replace {network} by samenet. Do not edit pg_hba.conf, which "
                    "Patroni overwrites."
                ),
            ),
            stops_writes=True,
        ),
    ),
)
