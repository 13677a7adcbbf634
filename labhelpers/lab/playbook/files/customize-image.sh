#!/bin/bash
# Turns a minimal Debian into the nodes' image.   customize-image.sh ROOT SUITE
# The packages that the chapters install are downloaded into apt's cache, and only their dependencies are installed. The
# trainee's own apt-get is therefore quick, and needs no network.
set -euo pipefail
root=$1 suite=$2
v=$POSTGRES_VERSION
taught="etcd-server etcd-client postgresql-$v postgresql-client-$v patroni python3-etcd pgbackrest haproxy pgbouncer check-patroni"

cat >"$root/etc/apt/apt.conf.d/90workshop" <<'CONF'
APT::Install-Recommends "false";
Acquire::http::Timeout "5";
Acquire::Retries "0";
Dpkg::Progress-Fancy "0";
APT::Keep-Downloaded-Packages "true";
// Each installation would write these 44 MB again, into every snapshot.
Dir::Cache::pkgcache "";
CONF
printf 'LANG=C.UTF-8\n' >"$root/etc/default/locale"
printf 'LANG=C.UTF-8\nDEBIAN_FRONTEND=noninteractive\n' >"$root/etc/environment"
# No pager, so that patronictl, psql, journalctl and systemctl never wait for a `q`. PAM sets the variable for ssh and su.
echo 'PAGER DEFAULT=cat' >>"$root/etc/security/pam_env.conf"
(umask 337 && echo 'Defaults env_keep += PAGER' >"$root/etc/sudoers.d/workshop-pager")
# nano's syntax colours are illegible in JupyterLab's white terminal.
sed -i 's/^include /# &/' "$root/etc/nanorc"

apt_in_image() { chroot "$root" apt-get -y -qq "$@"; }

# PostgreSQL's own repository: https://wiki.postgresql.org/wiki/Apt. Its key comes with a package of Debian, whose
# signature apt has checked. Its Patroni is always the newest, so the nodes keep Debian's, which the chapters describe.
add_pgdg() {
  local key=/etc/apt/keyrings/pgdg.asc
  apt_in_image --download-only install postgresql-client-common
  if [ -n "${WORKSHOP_PGDG_KEY:-}" ]; then
    cat "$WORKSHOP_PGDG_KEY" || { echo "E: WORKSHOP_PGDG_KEY must be the absolute path of a readable file" >&2; exit 1; }
  else
    dpkg-deb --fsys-tarfile "$root"/var/cache/apt/archives/postgresql-client-common_*.deb |
      tar -xO ./usr/share/postgresql-common/pgdg/apt.postgresql.org.asc
  fi >"$root$key"
  echo "deb [signed-by=$key] ${WORKSHOP_PGDG_MIRROR:-https://apt.postgresql.org/pub/repos/apt} $suite-pgdg main" \
    >"$root/etc/apt/sources.list.d/pgdg.list"
  printf 'Package: patroni\nPin: release n=%s-pgdg\nPin-Priority: -1\n' "$suite" >"$root/etc/apt/preferences.d/pgdg"
  apt_in_image update --error-on=any
}
# There, the package `postgresql` would bring the newest major version.
if [ "$POSTGRES_ORIGIN" = pgdg ]; then add_pgdg; else taught+=" postgresql"; fi

rm -f "$root"/var/cache/apt/{archives/*.deb,pkgcache.bin}
# shellcheck disable=SC2086  # a list of words
apt_in_image --download-only install $taught
compgen -G "$root/var/cache/apt/archives/patroni_$PATRONI_VERSION.*" >/dev/null ||
  { echo "E: Debian $suite no longer has Patroni $PATRONI_VERSION: update the course, or its editions.txt" >&2; exit 1; }
dependencies=()
for deb in "$root"/var/cache/apt/archives/*.deb; do
  name="$(basename "$deb")"
  case " $taught " in *" ${name%%_*} "*) ;; *) dependencies+=("${deb#"$root"}") ;; esac
done
DEBIAN_FRONTEND=noninteractive chroot "$root" dpkg --install "${dependencies[@]}"
rm -f "${dependencies[@]/#/$root}"

# Three nodes install at the same time, so each second of an installation counts three times.
# The large packages are decompressed here, once. dpkg gets a package's files from `dpkg-deb --fsys-tarfile`.
mkdir -p "$root/var/cache/workshop" "$root/usr/local/lib/workshop" "$root/etc/postgresql-common/createcluster.d"
for deb in "$root"/var/cache/apt/archives/{etcd,postgresql}-*.deb; do
  dpkg-deb --fsys-tarfile "$deb" >"$root/var/cache/workshop/${deb##*/}.tar"
done
cat >"$root/usr/local/lib/workshop/dpkg-deb" <<'SCRIPT'
#!/bin/sh
if [ "$1" = --fsys-tarfile ]; then
  deb=$(realpath "$2")
  tar=/var/cache/workshop/${deb#/var/cache/apt/archives/}.tar
  [ ! -f "$tar" ] || exec cat "$tar"
fi
exec /usr/bin/dpkg-deb "$@"
SCRIPT
chmod 755 "$root/usr/local/lib/workshop/dpkg-deb"
echo 'DPkg::Path "/usr/local/lib/workshop:/usr/sbin:/usr/bin:/sbin:/bin";' >>"$root/etc/apt/apt.conf.d/90workshop"
# Skip debconf's questions, and the links to manual pages: each link starts a process, and the nodes have no `man`.
rm -f "$root/etc/apt/apt.conf.d/70debconf"
echo '_link_manpages() { :; }' >>"$root/usr/share/postgresql-common/maintscripts-functions"
printf "# For the lab only: initdb does not wait for the disk.\ninitdb_options = '--no-sync'\n" \
  >"$root/etc/postgresql-common/createcluster.d/workshop.conf"
# After pg_ctl has waited for the server, pg_ctlcluster probes it four times, each after half a second.
sed -i 's/undef, undef, undef, 0\.5/undef, undef, undef, 0.1/' "$root/usr/bin/pg_ctlcluster"
# Each process of Patroni and patronictl parses 2,000 lines on PostgreSQL's parameters, a third of its start. libyaml does
# that ten times faster. Other files keep the usual parser, whose errors the course explains.
cat >>"$root/usr/lib/python3/dist-packages/yaml/__init__.py" <<'PYTHON'

def safe_load(stream):
    return load(stream, CSafeLoader if "/available_parameters/" in str(getattr(stream, "name", "")) else SafeLoader)
PYTHON
chroot "$root" python3 -m compileall -q /usr/lib/python3/dist-packages/yaml

# A node does not know its user's language. The host's terminal has a similar function (jupyter/settings.py).
cat >>"$root/root/.bashrc" <<'SCRIPT'

# Without a configuration, patronictl would only say "No cluster names were provided".
patronictl() {
  if [[ ${1-} == -* || $* == version || $* == *--help* || -v PATRONICTL_CONFIG_FILE || -d ~/.config/patroni ]]; then
    command patronictl "$@"
  else
    echo 'Run patronictl on a PostgreSQL node, as postgres: sudo -iu postgres' >&2
    echo 'Lancez patronictl sur un nœud PostgreSQL, en tant que postgres : sudo -iu postgres' >&2
    return 1
  fi
}
SCRIPT
# A terminal stays on a node from one chapter to the next.
cat >"$root/etc/profile.d/workshop.sh" <<'SCRIPT'
case $- in *i*)
  workshop() {
    echo 'workshop runs on the host. Type exit until you are back there.' >&2
    echo 'workshop se lance sur l’hôte. Tapez exit jusqu’à y revenir.' >&2
    return 127
  } ;;
esac
SCRIPT

# These units fail in a container, always or sometimes, and systemd would report the node as "degraded". The timers
# would disturb measurements.
chroot "$root" systemctl -q mask systemd-modules-load.service sys-kernel-debug.mount sys-kernel-config.mount \
  dev-mqueue.mount dev-hugepages.mount systemd-networkd-wait-online.service apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer
# These have nothing to do in a container, and seven nodes would run them at every goto. logind starts when it is asked.
chroot "$root" systemctl -q mask modprobe@.service systemd-remount-fs.service systemd-tmpfiles-setup-dev{,-early}.service \
  ldconfig.service systemd-sysusers.service systemd-journal-catalog-update.service systemd-update-done.service getty.target
mkdir -p "$root"/etc/systemd/{system-generators,system/multi-user.target.wants}
ln -sf /dev/null "$root/etc/systemd/system/multi-user.target.wants/systemd-logind.service"
for name in debug getty gpt-auto hibernate-resume run ssh system-update tpm2; do
  ln -sf /dev/null "$root/etc/systemd/system-generators/systemd-$name-generator"
done
# An idle etcd takes less processor time if Go does not wake a second thread for each heartbeat.
mkdir -p "$root/etc/systemd/system.conf.d"
printf '[Manager]\nDefaultEnvironment=GOMAXPROCS=1\n' >"$root/etc/systemd/system.conf.d/workshop.conf"
mkdir -p "$root/etc/ssh/sshd_config.d"
printf 'MaxSessions 100\nMaxStartups 100:30:200\nUseDNS no\nHostKey /etc/ssh/ssh_host_ed25519_key\n' >"$root/etc/ssh/sshd_config.d/workshop.conf"
# Debian's ssh sends the user's LANG and LC_*. A node lacks those locales: psql would warn, and pg_createcluster fail.
sed -i '/^AcceptEnv /d' "$root/etc/ssh/sshd_config"
rm -f "$root"/etc/ssh/ssh_host_* "$root/etc/hostname" "$root/etc/resolv.conf" "$root/etc/machine-id" "$root/var/lib/dbus/machine-id"
: >"$root/etc/machine-id"
rm -rf "$root"/var/log/*.log "$root"/var/log/apt/* "$root"/tmp/*
