"""Wrong states for chapter 04."""

from __future__ import annotations

from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters import ch04_patroni, ch05_switchover, shared_faults
from labhelpers.lab.cluster import health
from tests.lab.wrong_states.case import (
    WHOLE,
    Case,
    Step,
    container,
    edited,
    faulty,
    on,
    parameter,
    psql,
    put_aside,
    right,
    written,
    wrong,
)
from tests.support.instance import BIN, CONFIG, DATA, SCOPE, UNIT, VERSION

DCS = "/etc/patroni/dcs.yml"
MEMBERS = "e1:2379,e2:2379,e3:2379"
PROFILE = "/var/lib/postgresql/.profile"
_NETWORK_METHOD = (
    "patronictl show-config | sed -E '/host +replication/{{/127.0.0.1|::1/!s/[^ ]+$/{}/}}' | "
    "patronictl edit-config --replace - --force"
)
_NO_PASSWORD = edited(CONFIG, "postgres", "sed -i /rep-pass/d $f")
_HIDDEN_PASSWORD = (
    on("leader", _NETWORK_METHOD.format("trust"), _NETWORK_METHOD.format("md5"), user="postgres"),
    WHOLE,  # Patroni does not apply a change of pg_hba that arrives while it starts PostgreSQL
    faulty(shared_faults.REPLICATION_PASSWORD, node="pg-3", password="rep-pas"),
    Step(
        lambda lab: wait_until(
            lambda: health(lab.patroni.cluster(), lab.topology.postgres).ok, goal="streaming", timeout=60
        ),
        lambda lab: None,
    ),
)


def _dcs(name: str, key: str, node: str, text: str, *, fast: bool = False) -> Case:
    return wrong(name, "04.dcs", key, node, written(DCS, node, text), fast=fast)


def _in_environment(password: str) -> Step:
    path = "/etc/patroni/env.conf"
    return on("postgres", f"echo 'PATRONI_REPLICATION_PASSWORD=\"{password}\"' >{path}", f"rm {path}")


def _in_password_file(mode: str) -> Step:
    entry = "*:5432:replication:replicator:rep-pass"
    return on("postgres", f"echo '{entry}' >~/.pgpass; chmod {mode} ~/.pgpass", "rm ~/.pgpass", user="postgres")


def _config(name: str, key: str, node: str, script: str) -> Case:
    return wrong(name, "04.config", key, node, edited(CONFIG, node, script))


CASES: tuple[Case, ...] = (
    wrong("python3-etcd is missing", "04.packages", "package-missing", "pg-3",
          on("pg-3", "dpkg --force-depends --remove python3-etcd", "apt-get install -y -qq python3-etcd")),
    wrong("the instance's own unit is enabled", "04.disabled", "postgresql-enabled", "pg-2",
          on("pg-2", f"systemctl enable postgresql@{SCOPE}", f"systemctl disable postgresql@{SCOPE}"), fast=True),
    wrong("the service postgresql is left enabled", "04.disabled", "postgresql-enabled", "pg-1",
          on("pg-1", f"cat /etc/postgresql/{VERSION}/main/start.conf >/root/start.conf.kept; sed -i 's/^[a-z]*$/auto/' "
             f"/etc/postgresql/{VERSION}/main/start.conf; systemctl enable postgresql",
             f"systemctl disable postgresql; cat /root/start.conf.kept >/etc/postgresql/{VERSION}/main/start.conf")),
    right("masked rather than disabled", "04.disabled",
          on("pg-3", f"systemctl mask postgresql@{SCOPE}", f"systemctl unmask postgresql@{SCOPE}")),
    _dcs("etcd: instead of etcd3:", "dcs-v2", "pg-1", "etcd:\n  hosts: e1:2379, e2:2379, e3:2379\n", fast=True),
    _dcs("dcs.yml is empty", "dcs-missing", "pg-2", ""),
    _dcs("dcs.yml is no YAML", "dcs-yaml", "pg-3", "etcd3:\n hosts: [e1:2379\n"),
    _dcs("the port of the peers", "dcs-hosts", "pg-2", "etcd3:\n  hosts: e1:2380, e2:2380, e3:2380\n"),
    _dcs("one etcd member of three", "dcs-hosts", "pg-3", "etcd3:\n  hosts: e1:2379\n"),
    _dcs("host instead of hosts", "dcs-host", "pg-1", f"etcd3:\n  host: {MEMBERS}\n"),
    _dcs("https without certificates", "dcs-unusable", "pg-2", f"etcd3:\n  protocol: https\n  hosts: {MEMBERS}\n"),
    _dcs("a document marker in dcs.yml", "dcs-unusable", "pg-3", f"---\netcd3:\n  hosts: {MEMBERS}\n"),
    right("etcd hosts without a port", "04.dcs", written(DCS, "pg-2", "etcd3:\n  hosts: e1, e2, e3\n")),
    _dcs("another kind of DCS", "dcs-none", "pg-1", "consul:\n  host: e1:8500\n"),
    right("the etcd members as a YAML list", "04.dcs", written(DCS, "pg-1",
        "etcd3:\n  hosts:\n  - e3:2379\n  - e1:2379\n  - e2:2379\n")),
    wrong("the configuration was not generated", "04.config", "config-missing", "pg-3", put_aside(CONFIG, "pg-3")),
    _config("a tab in the YAML", "config-yaml", "pg-2", "printf '\\n\\tfoo: bar\\n' >>$f"),
    _config("another scope", "config-scope", "pg-2", "sed -i 's/^scope: .*/scope: \"main\"/' $f"),
    _config("the name of another node", "config-name", "pg-3", "sed -i 's/^name: .*/name: pg-1/' $f"),
    _config("the address of another node", "config-address", "pg-2",
            "sed -i -E 's/(connect_address: [0-9.]*)[.]202:/\\1.201:/' $f"),
    _config("the v2 API in the configuration", "config-dcs", "pg-1", "sed -i 's/^etcd3:/etcd:/' $f"),
    _config("a password of digits without quotes", "config-invalid", "pg-2", "sed -i 's/.rep-pass./1234/' $f"),
    _config("a misspelt data_dir", "config-invalid", "pg-2", "sed -i 's/^  data_dir:/  datadir:/' $f"),
    wrong("only root can read the configuration", "04.config", "config-unreadable", "pg-3",
          on("pg-3", f"chown root: {CONFIG}", f"chown postgres: {CONFIG}")),
    wrong("Patroni crashes on its configuration", "04.enabled", "config-dcs", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl restart {UNIT}"),
          edited(CONFIG, "pg-3", f"sed -i 's/^  hosts:/  host:/' $f; systemctl start {UNIT}")),
    wrong("the role has another name", "04.replication", "role-missing", None,
          psql("alter role replicator rename to replication_user", "alter role replication_user rename to replicator"),
          psql("alter role replication_user password 'rep-pass'", "select 1"),),
    wrong("the role may not replicate", "04.replication", "role-not-replication", None,
          psql("alter role replicator noreplication", "alter role replicator replication")),
    wrong("the role's password is another", "04.replication", "role-password", None,
          psql("alter role replicator password 'something-else'",
              "alter role replicator password 'rep-pass'"), fast=True),
    wrong("one node has the wrong replication password", "04.replication", "role-password", "pg-3",
          faulty(shared_faults.REPLICATION_PASSWORD, node="pg-3", password="rep-pas")),
    wrong("trust hides a wrong replication password", "04.replication", "role-password", "pg-3", *_HIDDEN_PASSWORD),
    wrong("trust hides that no node has the role's password", "04.replication", "role-password", None,
          _HIDDEN_PASSWORD[0], WHOLE, psql("alter role replicator password 'something-else'",
                                           "alter role replicator password 'rep-pass'")),
    wrong("trust hides a missing replication password", "04.replication", "role-password", "pg-3",
          _HIDDEN_PASSWORD[0], edited(CONFIG, "pg-3", "sed -i /rep-pass/d $f")),
    right("the replication password is in env.conf", "04.replication", _NO_PASSWORD, _in_environment("rep-pass")),
    right("env.conf overrides a wrong replication password", "04.replication", _in_environment("rep-pass"),
          edited(CONFIG, "postgres", "sed -i s/rep-pass/unused/ $f")),
    wrong("env.conf has a wrong replication password", "04.replication", "role-password", "pg-3",
          _in_environment("rep-pas")),
    right("the replication password is in .pgpass", "04.replication", _NO_PASSWORD, _in_password_file("600")),
    wrong("libpq ignores the .pgpass with the replication password", "04.replication", "role-password", "pg-3",
          _NO_PASSWORD, _in_password_file("644")),
    right("a certificate replaces the replication password", "04.replication",
          edited(CONFIG, "postgres", "sed -i 's|password: .rep-pass.|sslcert: /etc/patroni/replicator.pem|' $f")),
    wrong("a replica streams but can't read its timeline", "04.cluster", "timeline-unknown", "pg-3", *_HIDDEN_PASSWORD),
    wrong("Patroni does not start with its node", "04.enabled", "patroni-not-enabled", "pg-3",
          on("pg-3", f"systemctl disable {UNIT}", f"systemctl enable {UNIT}")),
    wrong("Patroni is stopped on a replica", "04.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("a replica is frozen", "04.cluster", "node-frozen", "pg-2", container("freeze", "unfreeze", "pg-2")),
    wrong("the cluster is paused", "04.cluster", "paused", None, faulty(shared_faults.PAUSED), fast=True),
    wrong("the REST API asks for a password", "04.cluster", "rest-protected", "pg-2",
          faulty(shared_faults.PROTECTED_API, node="pg-2", account="u", password="p")),
    wrong("a replica was not wiped", "04.cluster", "replica-not-wiped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}"), put_aside(DATA, "pg-3"),
          on("pg-3", f"runuser -u postgres -- {BIN}/initdb -D {DATA} >/dev/null; "
             f"systemctl start {UNIT}", f"systemctl stop {UNIT}")),
    right("another node leads", "04.cluster", WHOLE, faulty(ch05_switchover.LEADER_ELSEWHERE, node="pg-3"), WHOLE),
    wrong("pg_hba lets the client in from another network", "04.client", "hba-missing", "pg-1",
          faulty(ch04_patroni.ANOTHER_NETWORK, network="192.168.56.0/24")),
    wrong("a rule for the client is only in pg_hba.conf", "04.client", "hba-by-hand", "pg-2",
          edited(f"/etc/postgresql/{VERSION}/main/pg_hba.conf", "pg-2", "echo 'host app app samenet md5' >>$f")),
    wrong("the client's password differs", "04.client", "client-password", None,
          Step(lambda lab: lab.nodes.run([lab.patroni.leader() or "pg-1"],
              "psql -Xc \"alter role app password 'x'\"", user="postgres"),
               lambda lab: lab.nodes.run(
                   [lab.patroni.leader() or "pg-1"],
                       "psql -X -v p=\"$P\" <<< \"alter role app password :'p'\"", user="postgres",
                   env={"P": lab.secret("app")}))),
    wrong("the client's database has another name", "04.client", "client-database", None,
          psql("alter database app rename to shop", "alter database shop rename to app")),
    wrong("the database is not the client's", "04.client", "client-rights", None,
          psql("alter database app owner to postgres", "alter database app owner to app"),),
    wrong("the client may not read statistics", "04.client", "client-monitor", None,
          psql("revoke pg_monitor from app", "grant pg_monitor to app")),
    wrong("the profile lacks the variable", "04.profile", "profile", "pg-2", edited(PROFILE, "pg-2",
        "sed -i '/PATRONICTL/d' $f"),
          fast=True),
    right("the variable in .bash_profile", "04.profile", edited(PROFILE, "pg-3", "echo >$f"),
          on("pg-3", f"echo 'export PATRONICTL_CONFIG_FILE={CONFIG}' >/var/lib/postgresql/.bash_profile",
             "rm -f /var/lib/postgresql/.bash_profile")),
    right("a parameter of one's own", "04.cluster", parameter("work_mem", "6MB", None)),
)  # fmt: skip
