#!/bin/bash
# Sets up the lab's network on this machine: its bridge, NAT and firewall rules.   network.sh up|rules|down
# Each step may be repeated. An existing bridge that is not ours (lxc-net's) is used and left as it is.
set -euo pipefail
mark="patroni-workshop:$LAB"
table="workshop_${LAB//-/_}"
subnet="$NETWORK.0/24"
here="$(cd "$(dirname "$0")" && pwd)"
# Other containers may be on lxc-net's bridge, so the rules there apply only to the nodes.
nodes="$(for node in $NODES; do address="ADDRESS_${node//-/_}"; printf '%s, ' "${!address}"; done)"
# shellcheck disable=SC2086  # four words for each node, as in nodes.sh
hardware_addresses="$(printf '02:00:%02x:%02x:%02x:%02x, ' ${nodes//[.,]/ })"

# Each nftables chain whose policy is drop needs an accept rule of its own.
firewall() { LAB="$LAB" BRIDGE="$BRIDGE" python3 "$here/preflight.py" firewall "$1" | nft -f -; }

bridge_is_ours() { [ "$(cat "/sys/class/net/$BRIDGE/ifalias" 2>/dev/null || true)" = "$mark" ]; }

# Docker sets the FORWARD policy to DROP, and bridged packets go through it too: then the lab needs its own accept rule.
forward_drops() { command -v iptables >/dev/null && iptables -S FORWARD 2>/dev/null | grep -qx -- '-P FORWARD DROP'; }
accept_rules() { printf '%s\n' "-i $BRIDGE" "-o $BRIDGE"; }

# The bridge is marked before it is named. After an interruption, an unmarked bridge would be taken for another program's.
unfinished="$PREFIX-new"
create_bridge() {
  [ -d "/sys/class/net/$unfinished" ] || ip link add name "$unfinished" type bridge
  # A bridge without a MAC address of its own takes the lowest of its ports. When a node stopped or started, the others
  # would then lose this machine until their ARP entry expired.
  # shellcheck disable=SC2086  # three words
  ip link set dev "$unfinished" address "$(printf '02:00:%02x:%02x:%02x:01' ${NETWORK//./ })"
  ip link set dev "$unfinished" alias "$mark"
  ip link set dev "$unfinished" name "$BRIDGE"
}

up() {
  [ -d "/sys/class/net/$BRIDGE" ] || create_bridge
  if bridge_is_ours; then
    ip addr replace "$NETWORK.1/24" brd + dev "$BRIDGE"
    ip link set dev "$BRIDGE" up
  fi
  # Without the bridge, no packet for a lab address may leave this machine: a real network may use them.
  ip route replace unreachable "$subnet" metric 4294967294
  sysctl -qw net.ipv4.ip_forward=1
  # All nodes of all labs count as one user: each node's systemd needs several inotify instances, of 128 by default.
  [ "$(sysctl -n fs.inotify.max_user_instances)" -ge 1024 ] || sysctl -qw fs.inotify.max_user_instances=1024
  rules
}

# A reload of this machine's firewall removes these. lab/nodes/firewall.py checks whether they are loaded.
rules() {
  local protected="$nodes"
  if bridge_is_ours; then protected="$subnet"; fi
  nft -f - <<NFT
table ip $table
delete table ip $table
table ip $table {
  chain postrouting {
    type nat hook postrouting priority srcnat;
    # Also for a program in a site. On lxc-net's bridge, lxc-net does that.
    ip saddr { $protected } ip daddr != $subnet masquerade
  }
  chain forward {
    type filter hook forward priority filter;
    oifname "$BRIDGE" iifname != "$BRIDGE" ip daddr { $protected } ct state new drop
    # On a shared bridge, a node's virtual IP looks like another container's address until the node replies.
    iifname "$BRIDGE" oifname != "$BRIDGE" ether saddr { $hardware_addresses } ct direction reply drop
  }
}
NFT
  if forward_drops; then
    accept_rules | while read -r match; do
      # shellcheck disable=SC2086  # two words
      iptables -C FORWARD $match -m comment --comment "$mark" -j ACCEPT 2>/dev/null ||
        iptables -I FORWARD $match -m comment --comment "$mark" -j ACCEPT
    done
  fi
  firewall open
}

down() {
  nft delete table ip "$table" 2>/dev/null || true
  nft delete table bridge "$table" 2>/dev/null || true
  nft delete table netdev "$table" 2>/dev/null || true
  nft delete table ip "${table}_cuts" 2>/dev/null || true
  if command -v iptables >/dev/null; then
    accept_rules | while read -r match; do
      # shellcheck disable=SC2086
      while iptables -D FORWARD $match -m comment --comment "$mark" -j ACCEPT 2>/dev/null; do :; done
    done
  fi
  ! command -v nft >/dev/null || firewall close
  # The clients have network namespaces and links of their own, in a site or for an incident.
  for link in "/sys/class/net/$PREFIX-client"*; do ip link del dev "${link##*/}" 2>/dev/null || true; done
  for space in "workshop-$LAB-client" "/run/netns/workshop-$LAB".*; do ip netns del "${space##*/}" 2>/dev/null || true; done
  ip route del unreachable "$subnet" metric 4294967294 2>/dev/null || true
  ip link del dev "$unfinished" 2>/dev/null || true
  if bridge_is_ours; then ip link del dev "$BRIDGE"; fi
}

# shellcheck source-path=SCRIPTDIR
. "$here/single_instance.sh"
"$1"
