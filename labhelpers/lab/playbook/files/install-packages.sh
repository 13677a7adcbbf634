#!/bin/sh
# Installs Debian packages on this machine, without questions.   install-packages.sh PACKAGE…
# Recommended packages are left out: the lab needs neither LXC's templates nor its DHCP server.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l

# In a container, the package lxc would wait 30 s for its bridge, unless its lock file exists.
if systemd-detect-virt -qc 2>/dev/null && ! command -v lxc-start >/dev/null; then
  mkdir -p /run/lock/subsys && : >/run/lock/subsys/lxc && trap 'rm -f /run/lock/subsys/lxc' EXIT
fi

# A new machine's automatic updates may hold dpkg's lock, for which dpkg does not wait, but `check` does.
# `check` fails after an interrupted installation, which the next line completes.
apt-get -o DPkg::Lock::Timeout=300 check -qq
dpkg --configure -a || exit

# The update does not wait for its lock either. Its other errors are ignored: they may concern an unrelated source.
for _ in $(seq 150); do
  output=$(apt-get -o Acquire::Retries=2 update -qq 2>&1)
  case $output in *"/lists/lock"*) sleep 2 ;; *) break ;; esac
done
printf '%s\n' "$output"
apt-get -o DPkg::Lock::Timeout=300 -o Acquire::Retries=2 install -y -qq --no-install-recommends "$@"
