"""Builds a new cluster from ``notebooks/production/patroni.yml``, by the steps in its comments.

A real watchdog would reset the host. The unit's drop-in prepares a plain file instead, which never resets anything.
Like the device, it is missing after a boot, and a member without it cannot lead.
"""

from __future__ import annotations

import re
import secrets
import textwrap
from collections.abc import Callable

import yaml

from labhelpers.course.authoring.catalogue import PRODUCTION
from labhelpers.course.execution import start_states
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots
from tests.support.instance import CONFIG, SCOPE, UNIT, VERSION

WATCHDOG = "/run/watchdog"
TLS = "/etc/patroni/tls"
ISSUE_CERTIFICATE = """\
set -e
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
[ -e ca.crt ] || $new -subj /CN=CA -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.crt
$new -CA ca.crt -CAkey ca.key -subj /CN=$NODE -addext subjectAltName=$NAMES -addext basicConstraints=CA:false \
  -keyout node.key -out node.crt
tar -c ca.crt node.crt node.key | base64
"""
ENABLE_ETCD_AUTHENTICATION = f"""\
set -e
. /root/etcdctl.env
etcdctl user add $ETCDCTL_USER
etcdctl user grant-role root root
etcdctl role add patroni
etcdctl role grant-permission patroni --prefix=true readwrite /postgresql-common/{SCOPE}/
etcdctl user add patroni:$PASSWORD
etcdctl user grant-role patroni patroni
etcdctl auth enable
"""
ENABLE_ETCD_TLS = f"""\
set -e
sed -i '/CLIENT_URLS/s/http:/https:/g' /etc/default/etcd
printf '%s\\n' ETCD_CERT_FILE={TLS}/node.crt ETCD_KEY_FILE={TLS}/node.key >> /etc/default/etcd
install -m 600 /dev/stdin /root/etcdctl.env <<END
export ETCDCTL_ENDPOINTS=https://$HOSTNAME:2379 ETCDCTL_CACERT={TLS}/ca.crt ETCDCTL_USER=root:$PASSWORD
END
systemctl restart etcd
"""
PREPARE_MEMBER = f"""\
set -e
install -D -m 644 /dev/stdin /etc/systemd/system/$EDITED_UNIT.d/override.conf
systemctl daemon-reload
pg_dropcluster {VERSION} main
echo "initdb_options = '--data-checksums'" >> /etc/postgresql-common/createcluster.conf
sudo -iu postgres patroni --validate-config {CONFIG}
"""
CREATE_APP = "create role app login password :'password'; create database app owner app"


def restore(lab: Lab, snapshot: str = "production", builder: Callable[[Lab], None] | None = None) -> None:
    """Go to a snapshot, or take it after ``builder`` has run if the lab lacks it. By default, that of a new cluster."""
    if snapshot in {existing.name for existing in read_snapshots(lab.paths)}:
        operations.goto(lab, snapshot, keep=False)
    else:
        (builder or build)(lab)
        operations.take(lab, snapshot)


def adapted_file(lab: Lab) -> str:
    """Return the file with passwords, and with the lab's network, version of PostgreSQL and watchdog."""
    text = (PRODUCTION / "patroni.yml").read_text(encoding="utf-8")
    text = re.sub(rf"\b{DEFAULT_EDITION.postgres_version}\b", str(VERSION), text)
    text = re.sub("CHANGE-ME", lambda _: secrets.token_hex(24), text)
    text = re.sub(r"fallocate -l \w+", "fallocate -l 1M", text)  # each snapshot copies the ballast
    text = text.replace("192.0.2", lab.topology.network)
    text = text.replace("allowlist: [", f"allowlist: [{lab.topology.gateway}, ")  # the administration host
    text = text.replace("device: /dev/watchdog", "device: /dev/watchdog\n  driver: testing")
    return text.replace("/usr/sbin/modprobe softdog", "/usr/bin/touch /dev/watchdog").replace("/dev/watchdog", WATCHDOG)


def repository_stanza(lab: Lab, name: str, data_directory: str, port: int) -> str:
    """Return a stanza for the repository host that lists all members, as chapter 09 recommends for production."""
    return f"\n[{name}]\n" + "".join(
        f"pg{number}-host={node}\npg{number}-path={data_directory}\npg{number}-port={port}\n"
        for number, node in enumerate(lab.topology.postgres, start=1)
    )


def install_certificate(lab: Lab, node: str, owner: str, names: str) -> None:
    archive = lab.nodes["backup"].run(ISSUE_CERTIFICATE, env={"NODE": node, "NAMES": names}).stdout
    lab.nodes[node].run(f"mkdir -p {TLS} && base64 -d | tar -x -C {TLS} && chown -R {owner}: {TLS}", input=archive)


def enable_etcd_authentication(lab: Lab) -> None:
    """Create etcd's users, with the passwords that Patroni and ``etcdctl`` have."""
    password = yaml.safe_load(lab.nodes["pg-1"].read(CONFIG))["etcd3"]["password"]
    lab.nodes["e1"].run(ENABLE_ETCD_AUTHENTICATION, env={"PASSWORD": password})


def grant_scope(lab: Lab, scope: str, permission: str = "readwrite") -> None:
    """Give Patroni's etcd user the keys of another cluster."""
    grant = f"etcdctl role grant-permission patroni --prefix=true {permission} /postgresql-common/{scope}/"
    lab.nodes["e1"].run(f". /root/etcdctl.env; {grant}")


def as_postgres(lab: Lab, node: str, script: str) -> str:
    return lab.nodes[node].run(script, user="postgres", login=True, timeout=180).stdout.strip()


def create_app(lab: Lab, leader: str) -> None:
    """Create the application's role and database."""
    command = f'psql -Xq -p {lab.topology.port} -v ON_ERROR_STOP=1 -v password="$PASSWORD"'
    lab.nodes[leader].run(command, user="postgres", input=CREATE_APP, env={"PASSWORD": lab.secret("app")})


def build(lab: Lab) -> None:
    """Replace the cluster of chapter 10's start state, which has the packages and pgBackRest's configuration."""
    start_states.prepare(lab, "10", keep=False)
    topology, text = lab.topology, adapted_file(lab)
    lab.nodes.run(topology.postgres, f"systemctl stop {UNIT}")
    lab.nodes["backup"].run("rm -r /var/lib/pgbackrest/*")
    stanza = repository_stanza(lab, "main", topology.data_directory, topology.port)
    lab.nodes["backup"].run(r"sed -i '/^\[main]/,$d' /etc/pgbackrest.conf && cat >> /etc/pgbackrest.conf", input=stanza)
    lab.nodes["e1"].run("etcdctl del --prefix /postgresql-common/")

    for node in topology.etcd:
        install_certificate(lab, node, "etcd", f"DNS:{node},IP:{topology.node(node).address}")
    lab.nodes.run(topology.etcd, ENABLE_ETCD_TLS, env={"PASSWORD": secrets.token_hex(24)})
    for node in topology.postgres:
        install_certificate(lab, node, "postgres", f"DNS:{node}")
        own_text = re.sub("pg-1(?=.*# this member)", node, text)
        lab.nodes[node].write(CONFIG, own_text, owner="postgres:postgres", mode="600")
    enable_etcd_authentication(lab)

    [(unit, lines)] = re.findall(r'"systemctl edit (\S+?)(?:\.service)?".*\n((?:# {8}.*\n)+)', text)
    drop_in = textwrap.dedent(re.sub("(?m)^#", "", lines))
    lab.nodes.run(topology.postgres, PREPARE_MEMBER, input=drop_in, env={"EDITED_UNIT": f"{unit}.service"})
    lab.nodes.run(topology.postgres, f"systemctl enable --now {UNIT}")
    (create_ballast,) = re.findall(r'"(fallocate .*?)"', text)
    lab.nodes.run(topology.postgres, create_ballast)
    leader = lab.patroni.wait_for_leader(timeout=90)
    as_postgres(lab, leader, "pgbackrest --stanza main stanza-create")
    lab.patroni.wait_for_healthy(*topology.postgres, timeout=120)
    as_postgres(lab, "backup", "pgbackrest --stanza main --log-level-console warn backup")
    create_app(lab, leader)
