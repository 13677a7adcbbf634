#!/bin/bash
# The lab's nodes: create their files, start them, remove them.
#   nodes.sh create image=HASH id_base=N      nodes.sh start (done when SSH answers on each)
#   nodes.sh remove                           nodes.sh forget (the lab's other files)
# Each command may be repeated, and continues after an interruption.
set -euo pipefail
lab_dir="$STATE/labs/$LAB"
keys="$lab_dir/keys"
here="$(cd "$(dirname "$0")" && pwd)"

address_of() { local var="ADDRESS_${1//-/_}"; printf %s "${!var}"; }
generation() { basename "$(readlink "$lab_dir/current")"; }

# Include only these two files: Debian 13's lxc has no debian.*.conf. The halt signal is systemd's, or each stop waits.
# The hardware address is fixed, so that the node's neighbours need not learn a new one after each start.
# In a container, LXC cannot load an AppArmor profile, and would not start the node (lxc.container.conf(5)).
# This machine's end of the link gets no IPv6 address: Chromium aborts its requests whenever an address comes or goes.
# The command for that fails on a kernel without IPv6, where it is not needed.
write_config() {
  local address hardware profile=generated
  [ -d /sys/kernel/security/apparmor ] || profile=unchanged
  address="$(address_of "$1")"
  # shellcheck disable=SC2086  # four words
  hardware="$(printf '02:00:%02x:%02x:%02x:%02x' ${address//./ })"
  cat <<CONF
lxc.include = /usr/share/lxc/config/common.conf
lxc.include = /usr/share/lxc/config/userns.conf
lxc.uts.name = $1
lxc.group = workshop-$LAB
lxc.rootfs.path = dir:$lab_dir/nodes/$1/root
lxc.hook.version = 1
lxc.hook.pre-start = $lab_dir/mount-node
lxc.hook.post-stop = $lab_dir/mount-node
lxc.idmap = u 0 $id_base 65536
lxc.idmap = g 0 $id_base 65536
lxc.keyring.session = 0
lxc.seccomp.profile = $lab_dir/seccomp
lxc.apparmor.profile = $profile
lxc.apparmor.allow_nesting = 1
lxc.cgroup.dir = workshop-$LAB
lxc.signal.halt = SIGRTMIN+3
lxc.console.logfile = $lab_dir/log/$1.console
lxc.console.size = 128KB
lxc.net.0.type = veth
lxc.net.0.link = $BRIDGE
lxc.net.0.veth.pair = $PREFIX-$1
lxc.net.0.script.up = /bin/sh -c 'ip link set dev $PREFIX-$1 addrgenmode none || true'
lxc.net.0.name = eth0
lxc.net.0.flags = up
lxc.net.0.hwaddr = $hardware
lxc.net.0.ipv4.address = $address/24
lxc.net.0.ipv4.gateway = $NETWORK.1
CONF
}

# LXC's seccomp profile, which here also denies the kernel's keyrings. All nodes of all labs are one user to the kernel,
# and three labs would exhaust its 200 keys (kernel.keys.maxkeys); units would then fail with status 237. systemd and PAM
# work without keyrings if these calls return ENOSYS.
write_seccomp() {
  cat /usr/share/lxc/config/common.seccomp
  printf '%s errno 38\n' keyctl add_key request_key
}

# See labhelpers/lifecycle/snapshots/generations.py. The link is renamed last, so that an interrupted call can be repeated.
create_first_generation() {
  local first
  [ -L "$lab_dir/.first" ] || ln -s "generations/$(od -An -tx4 -N4 /dev/urandom | tr -d ' ')" "$lab_dir/.first"
  first="$(readlink "$lab_dir/.first")"
  install -d -m 700 "$lab_dir/snapshots"
  mkdir -p "$lab_dir/$first/keys" "$lab_dir/snapshots/disks/${first#*/}"
  echo "$STATE/images/$image/root" >"$lab_dir/$first/layers"
  ln -sfT current/keys "$keys"
  mv -T "$lab_dir/.first" "$lab_dir/current"
}

# Creates a node's own overlay layer, with its name, addresses and keys. The layer is renamed when it is complete.
create_node() {
  local node=$1 dir new="$lab_dir/nodes/.new-$1"
  dir="$lab_dir/snapshots/disks/$(generation)/$node"
  mkdir -p "$lab_dir/nodes/$node/root"
  [ -d "$dir" ] && return 0
  rm -rf "$new"
  mkdir -p "$new"/{etc/ssh,root/.ssh}
  printf '%s\n' "$node" >"$new/etc/hostname"
  cp "$lab_dir/hosts" "$new/etc/hosts"
  cp "$lab_dir/resolv.conf" "$new/etc/resolv.conf"
  printf %s "$LAB/$node/$(cat "$lab_dir/serial")" | md5sum | cut -d' ' -f1 >"$new/etc/machine-id"
  cp "$keys/host/$node" "$new/etc/ssh/ssh_host_ed25519_key"
  cp "$keys/host/$node.pub" "$new/etc/ssh/ssh_host_ed25519_key.pub"
  cp "$keys/id_ed25519.pub" "$new/root/.ssh/authorized_keys"
  chmod 700 "$new/root" "$new/root/.ssh"
  chmod 600 "$new/etc/ssh/ssh_host_ed25519_key" "$new/root/.ssh/authorized_keys"
  chmod 755 "$new" "$new/etc" "$new/etc/ssh"
  chmod 644 "$new"/etc/{hostname,hosts,resolv.conf,machine-id}
  chown -R "$id_base:$id_base" "$new"
  mv "$new" "$dir"
}

# Whoever could run a node's set-user-id files here would be root of all nodes. So only the owner may read the directory.
# The nodes' root may pass through it, because LXC enters a node's file system as that user.
restrict_access() {
  chgrp "$id_base" "$lab_dir/nodes"
  chmod 710 "$lab_dir/nodes"
}

record_edition() {
  if [ ! -e "$lab_dir/edition" ]; then
    echo "$EDITION" >"$lab_dir/edition.new"
    sync "$lab_dir/edition.new"
    mv "$lab_dir/edition.new" "$lab_dir/edition"
  elif [ "$(cat "$lab_dir/edition")" != "$EDITION" ]; then
    echo "The lab $LAB has the edition $(cat "$lab_dir/edition"), which can't be changed. Build another lab." >&2
    exit 1
  fi
}

create() {
  umask 022
  local image id_base node key resolver
  declare -r "$@"
  mkdir -p "$lab_dir/nodes" "$lab_dir/log" "$LXC_PATH"
  record_edition
  install -m 755 "$here/mount-node.sh" "$lab_dir/mount-node"
  [ -L "$lab_dir/current" ] || create_first_generation
  mkdir -p "$keys/host"
  restrict_access
  # An interrupted set-up leaves an incomplete key pair, which ssh-keygen would ask to overwrite: it is created again.
  for node in client $NODES; do
    key="$keys/host/$node"
    [ "$node" = client ] && key="$keys/id_ed25519"
    if [ ! -s "$key.pub" ]; then
      rm -f "$key" "$key.new" "$key.new.pub"
      ssh-keygen -q -t ed25519 -N '' -C "$node of the lab $LAB" -f "$key.new"
      mv "$key.new" "$key"
      mv "$key.new.pub" "$key.pub"
    fi
  done
  [ -s "$lab_dir/serial" ] || od -An -tx8 -N8 /dev/urandom | tr -d ' ' >"$lab_dir/serial"
  { for node in $NODES; do printf '%s,%s %s\n' "$node" "$(address_of "$node")" "$(cut -d' ' -f1,2 "$keys/host/$node.pub")"; done; } >"$keys/known_hosts"
  # The nodes can't reach this machine's loopback resolver, so they get the name servers that it uses.
  resolver=/etc/resolv.conf
  grep -qE '^nameserver +127\.' "$resolver" && [ -s /run/systemd/resolve/resolv.conf ] && resolver=/run/systemd/resolve/resolv.conf
  { grep -E '^nameserver' "$resolver" | grep -vE ' 127\.| ::1' || true; echo 'options timeout:1 attempts:2'; } >"$lab_dir/resolv.conf"
  { echo '127.0.0.1 localhost'; for node in $NODES; do echo "$(address_of "$node") $node"; done; } >"$lab_dir/hosts"
  write_seccomp >"$lab_dir/seccomp"
  for node in $NODES; do create_node "$node"; done
  for node in $NODES; do
    mkdir -p "$LXC_PATH/$node"
    write_config "$node" >"$LXC_PATH/$node/config.new"
    mv "$LXC_PATH/$node/config.new" "$LXC_PATH/$node/config"
  done
  chmod 755 "$lab_dir"
  printf '{"format": 1, "lab": "%s", "network": "%s", "bridge": "%s", "image": "%s", "id_base": %d}\n' "$LAB" "$NETWORK" "$BRIDGE" "$image" "$id_base" >"$lab_dir/lab.json.new"
  mv "$lab_dir/lab.json.new" "$lab_dir/lab.json"
}

start() {
  local node failed=()
  for node in $NODES; do
    case "$(lxc-info -P "$LXC_PATH" -n "$node" -sH)" in
      RUNNING | STARTING) ;;
      FROZEN) lxc-unfreeze -P "$LXC_PATH" -n "$node" ;;
      *) lxc-start -P "$LXC_PATH" -n "$node" -o "$lab_dir/log/$node.log" -l WARN 8>&- 2>/dev/null || failed+=("$node") ;;
    esac
  done
  if [ "${#failed[@]}" != 0 ]; then
    for node in "${failed[@]}"; do report_failed_start "$node"; done
    exit 1
  fi
  for node in $NODES; do wait_for_ssh "$node"; done
}

report_failed_start() { echo "$1 does not start: $("$here/why-stopped.sh" "$lab_dir" "$1")" >&2; }

wait_for_ssh() {
  local deadline=$((SECONDS + 120 * ${TIME_FACTOR:=1}))
  until [ "$(timeout $((2 * TIME_FACTOR)) bash -c 'head -c 4 2>/dev/null </dev/tcp/"$0"/22' "$(address_of "$1")" 2>/dev/null)" = SSH- ]; do
    [ "$(lxc-info -P "$LXC_PATH" -n "$1" -sH 2>/dev/null)" != STOPPED ] || { report_failed_start "$1"; exit 1; }
    [ "$SECONDS" -lt "$deadline" ] || { echo "$1 started, but SSH does not answer there. Type: sudo lxc-attach -P $LXC_PATH -n $1 -- systemctl --failed" >&2; exit 1; }
    sleep 0.1
  done
}

is_ours() { grep -qx "lxc.group = workshop-$LAB" "$LXC_PATH/$1/config" 2>/dev/null; }

remove() {
  for node in $NODES; do
    is_ours "$node" || continue
    { lxc-unfreeze -P "$LXC_PATH" -n "$node"; lxc-stop -P "$LXC_PATH" -n "$node" -k; } >/dev/null 2>&1 &
  done
  wait
  for node in $NODES; do
    is_ours "$node" || continue
    lxc-wait -P "$LXC_PATH" -n "$node" -s STOPPED -t 20
    # LXC's hook runs after the container counts as stopped, and may remove it at the same moment.
    umount -l "$lab_dir/nodes/$node/root" 2>/dev/null || ! mountpoint -q "$lab_dir/nodes/$node/root"
    rm -rf --one-file-system "${LXC_PATH:?}/$node" "$lab_dir/nodes/$node"
  done
  rm -rf --one-file-system "$lab_dir/nodes"
  remove_cgroups
}

# LXC leaves directories in the lab's cgroup; a container's monitor process exits shortly after the container.
remove_cgroups() {
  local top deadline=$((SECONDS + 5))
  for top in /sys/fs/cgroup/"workshop-$LAB" /sys/fs/cgroup/*/"workshop-$LAB"; do
    while [ -d "$top" ] && [ "$SECONDS" -lt "$deadline" ]; do
      find "$top" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1
    done
  done
}

# Only the named snapshots stay.
forget() {
  rm -f "$playbook_lock"
  [ -d "$lab_dir" ] || return 0
  rm -f "$lab_dir"/{"snapshots/$(generation).json",lab.json,current} # these first, in case it is interrupted
  if compgen -G "$lab_dir/recordings/*.jsonl" >/dev/null; then # renamed, so that the next lab does not recall them
    rm -f "$lab_dir"/recordings/{.lock,moved.json}
    mv -T "$lab_dir/recordings" "$lab_dir/recordings-$(date +%Y%m%d-%H%M%S)"
  fi
  find "$lab_dir" -mindepth 1 -maxdepth 1 ! -name snapshots ! -name 'recordings-*' -exec rm -rf --one-file-system {} +
  if [ -d "$lab_dir/snapshots" ]; then
    printf '{"lab_dir": "%s"}' "$lab_dir" | PYTHONPATH="$here/../../../.." PYTHONDONTWRITEBYTECODE=1 "${PYTHON:-python3}" -P -s -m labhelpers.lifecycle.snapshots.disks named >/dev/null
    rm -f "$lab_dir/.disks.lock" # created by that module
  fi
  [ ! -d "$lab_dir" ] || rmdir --ignore-fail-on-non-empty "$lab_dir"
}

# shellcheck source-path=SCRIPTDIR
. "$here/single_instance.sh"
"$@"
