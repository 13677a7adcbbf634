"""Wrong states for chapter 03."""

from __future__ import annotations

from labhelpers.course.chapters import ch03_etcd, ch06_dcs_loss, shared_faults
from labhelpers.lab.diagnosis.etcd import DATA as ETCD_DATA
from tests.lab.wrong_states.case import Case, edited, faulty, on, put_aside, right, wrong

ETC = "/etc/default/etcd"


def _set(variable: str, value: str) -> str:
    """A script that gives a variable of the file another value."""
    return f'sed -i -E "s#^{variable}=.*#{variable}={value}#" $f'


def _named(name: str, key: str, node: str, script: str, *, fast: bool = False) -> Case:
    return wrong(name, "03.config", key, node, edited(ETC, node, script), fast=fast)


CASES: tuple[Case, ...] = (
    wrong("jq is missing", "03.packages", "package-missing", "e2", put_aside("/usr/bin/jq", "e2")),
    wrong("etcdctl is missing", "03.packages", "package-missing", "e3", put_aside("/usr/bin/etcdctl", "e3")),
    _named("the configuration is still the package's", "config-missing", "e2", "echo '# ETCD_NAME=' >$f"),
    _named("+= lines, as in the old hand-out", "config-plus", "e1",
           "sed -i -E '/^ETCD_INITIAL_CLUSTER=/d' $f; for n in 1 2 3; do "
           "echo \"ETCD_INITIAL_CLUSTER+='e$n=http://$(getent hosts e$n | cut -d' ' -f1):2380'\" >>$f; done"),
    _named("a space after a comma", "config-space", "e3", "sed -i -E '/^ETCD_INITIAL_CLUSTER=/s/,/, /' $f", fast=True),
    _named("a no-break space", "config-space", "e2",
        "sed -i -E \"/^ETCD_INITIAL_CLUSTER=/s/,/,$(printf '\\302\\240')/\" $f"),
    _named("a member is missing", "config-cluster", "e1", "sed -i -E '/^ETCD_INITIAL_CLUSTER=/s/,e3=[^,]*:2380//' $f"),
    _named("a wrong address", "config-cluster", "e2", "sed -i -E '/^ETCD_INITIAL_CLUSTER=/s/[.]103:/.133:/' $f"),
    _named("two members of the same name", "config-name", "e3", _set("ETCD_NAME", "'e2'")),
    _named("the token differs", "config-token", "e2", _set("ETCD_INITIAL_CLUSTER_TOKEN", "'other'"), fast=True),
    _named("localhost as peer address", "config-peer", "e1", _set("ETCD_INITIAL_ADVERTISE_PEER_URLS",
        "'http://localhost:2380'")),
    _named("the client addresses of all three", "config-client", "e1",
           "own=$(hostname -I | tr -d ' '); net=${own%.*}; " +
           _set("ETCD_ADVERTISE_CLIENT_URLS", "'http://$net.101:2379,http://$net.102:2379,http://$net.103:2379'")),
    wrong("clients are listened to at another port", "03.config", "config-listen", "e3",
          faulty(ch03_etcd.ANOTHER_PORT, node="e3", port="2378")),
    _named("export before each variable", "config-missing", "e1", "sed -i 's/^ETCD/export &/' $f"),
    _named("a host name to listen on", "config-listen", "e2", _set("ETCD_LISTEN_PEER_URLS", "http://e2:2380")),
    _named("a retention that etcd cannot parse", "config-rejected", "e1", _set(ch03_etcd.RETENTION, "1hour")),
    _named("a misspelt variable", "config-rejected", "e3", "sed -i 's/_CLUSTER_STATE/_CLUSTER_STATUS/' $f"),
    _named("another data directory", "config-directory", "e2", _set("ETCD_DATA_DIR", "/srv/etcd")),
    right("no ETCD_NAME, which defaults to the host name", "03.config", edited(ETC, "e3", "sed -i /^ETCD_NAME/d $f")),
    right("spaces around the equals signs", "03.config", edited(ETC, "e1", "sed -i 's/=/ = /' $f")),
    right("double quotes, other order, comments", "03.config",
          edited(ETC, "e2", "tac $f.before-wrong | tr \"'\" '\"' | sed '1i # the second etcd member' >$f"), fast=True),
    right("no quotes at all", "03.config", edited(ETC, "e1", "sed -i \"s/'//g\" $f")),
    right("the members in another order on all three", "03.config",
          edited(ETC, "e1 e2 e3", "sed -i -E "
                 "'/^ETCD_INITIAL_CLUSTER=/s/(e1=[^,]*),(e2=[^,]*),(e3=[^,\\x27]*)/\\3,\\1,\\2/' $f")),
    wrong("etcd keeps every old value", "03.compaction", "config-compaction", "e2",
          edited(ETC, "e2", "sed -i '/^ETCD_AUTO_COMPACTION_RETENTION=/d' $f")),
    wrong("etcd was not restarted after the retention was set", "03.compaction", "compaction-not-applied", "e3",
          on("e3", f"sed -i.kept /RETENTION/d {ETC}; systemctl restart etcd; mv {ETC}.kept {ETC}",
             "systemctl restart etcd")),
    wrong("an etcd member is stopped", "03.cluster", "etcd-stopped", "e3", on("e3", "systemctl stop etcd",
        "systemctl start etcd"),
          fast=True),
    wrong("an etcd member runs and does not answer", "03.cluster", "etcd-unreachable", "e2",
          faulty(shared_faults.FROZEN_ETCD_MEMBER, etcd_member="e2")),
    wrong("etcd was started alone", "03.cluster", "cluster-old-data", "e3",
          faulty(ch03_etcd.FOUNDED_ALONE, node="e3", token="etcd-cluster")),
    wrong("etcd was first started with another token", "03.cluster", "cluster-old-data", "e3",
          on("e3", "systemctl stop etcd", "systemctl start etcd"), put_aside(ETCD_DATA, "e3"),
          edited(ETC, "e3", _set("ETCD_INITIAL_CLUSTER_TOKEN", "other") + "\n" +
                 _set("ETCD_INITIAL_CLUSTER_STATE", "new")),
          on("e3", "systemctl start --no-block etcd", "systemctl stop etcd")),
    wrong("one etcd member is started, and waits for a majority", "03.cluster", "etcd-stopped", "e1",
          on("e1 e2 e3", "systemctl stop etcd", "systemctl start etcd"),
          on("e1", "systemctl start --no-block etcd", "true")),
    wrong("etcd has no room left", "03.cluster", "etcd-full", "e1",
          faulty(ch06_dcs_loss.NO_SPACE, etcd_member="e1")),
    wrong("etcd asks for a password", "03.cluster", "etcd-auth", "e1",
          on("e1", "etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable",
             "etcdctl --user root:secret --dial-timeout 10s auth disable; "
             "etcdctl user delete root; etcdctl role delete root; true")),
    wrong("etcd does not start with its node", "03.enabled", "etcd-not-enabled", "e1",
          on("e1", "systemctl disable etcd", "systemctl enable etcd")),
)  # fmt: skip
