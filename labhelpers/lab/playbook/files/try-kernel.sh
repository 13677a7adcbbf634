#!/bin/bash
# Tests each kernel feature that the lab uses, in temporary namespaces. For each missing feature it prints a line: the
# feature's name (kernel_features.py), a tab, and the error. A feature whose tool is not installed is not tested.
set -u
try() {
  local name=$1 output
  shift
  command -v "$1" >/dev/null || return 0
  output="$("$@" 2>&1)" || printf '%s\t%s\n' "$name" "${output##*$'\n'}"
}

if [ -z "${WORKSHOP_TRYING:-}" ]; then
  try namespaces unshare --mount --net true
  exec env WORKSHOP_TRYING=1 unshare --mount --net "$0" 2>/dev/null
fi

parent="$STATE" # or its nearest existing ancestor
while [ ! -d "$parent" ]; do parent="$(dirname "$parent")"; done
groups=/sys/fs/cgroup
[ ! -d "$groups/freezer" ] || groups+=/freezer

# A trial that was killed, as by Ctrl-C, leaves its directories behind. Their names end with its process id.
has_ended() { [ -d "$1" ] && [ ! -d "/proc/${1##*-}" ]; }
for leftover in "$parent"/.workshop-trial-*; do ! has_ended "$leftover" || rm -rf --one-file-system "$leftover"; done
for leftover in "$groups"/workshop-trial-*; do ! has_ended "$leftover" || rmdir "$leftover"; done

trial="$(mktemp -d "$parent/.workshop-trial-XXXXXX-$$")" || exit # a full disk is not a missing feature
group="$groups/workshop-trial-$$"
trap 'umount "$trial/root" 2>/dev/null; rm -rf "$trial"; [ ! -d "$group" ] || rmdir "$group"' EXIT
mkdir "$trial"/{image,upper,work,root} || exit
ids="$(sed -n '/^root:[0-9]*:65536$/{s/^root:\([0-9]*\):.*/\1/p;q}' /etc/subuid 2>/dev/null)"

forward_and_masquerade='table ip trial {
  chain out { type nat hook postrouting priority srcnat; ip saddr 10.0.0.1 masquerade; }
  chain in { type filter hook forward priority filter; ct state new counter drop; }
}'
bridge_rules='table bridge trial { chain cuts { type filter hook forward priority 0; iifname "trial0" counter drop; }; }'
# As in incidents/network_faults.py: `ip link show` loads the host's module, also from a container.
filter_bridge() {
  nft "$bridge_rules" || { ip link show br_netfilter; [ -e /proc/sys/net/bridge ]; } || modprobe br_netfilter
}
divert='table netdev trial { chain out { type filter hook egress device "trial0" priority 0; fwd to "trial1"; }; }'
drop_at_random='table ip trial { chain loss { numgen random mod 100 < 1 drop; }; }'
# In version 2, only the real root, which has no type, can enable a controller for its children while it has processes.
limit_cpu() {
  local top=/sys/fs/cgroup list=controllers
  [ ! -e $top/cgroup.type ] || list=subtree_control
  [ -e $top/cpu/cpu.cfs_quota_us ] || grep -qsw cpu $top/cgroup.$list || { echo "no controller for the nodes"; false; }
}
freeze() { mkdir "$group" && { [ ! -e "$group/cgroup.freeze" ] || echo 1 >"$group/cgroup.freeze"; }; }

# The options are those of mount-node.sh.
try overlay mount -t overlay trial -o "redirect_dir=on,metacopy=off,index=off,lowerdir=$trial/image,upperdir=$trial/upper,workdir=$trial/work" "$trial/root"
# Root gets its range of ids with the first image, and LXC maps none before.
if [ -n "$ids" ]; then try users lxc-usernsexec -m "b:0:$ids:65536" -- true; else try users unshare --map-root-user true; fi
try bridge ip link add trial-br type bridge
try veth ip link add trial0 type veth peer name trial1
try nat nft "$forward_and_masquerade"
try forwarding sysctl -qw net.ipv4.ip_forward=1
! command -v nft >/dev/null || try cuts filter_bridge
try slow-link tc qdisc replace dev trial0 root tbf rate 256kbit burst 16kb latency 400ms
try tap ip tuntap add dev trial-tap mode tap
try divert nft "$divert"
try random nft "$drop_at_random"
try ptrace strace -o /dev/null true
try cpu limit_cpu
try freezer freeze
