#!/bin/bash
# Builds the nodes' image once for this machine, so that a class can then build its labs in seconds and with no network.
#   sudo ./warmup.sh [EDITION]      a name from editions.txt
# For a mirror: WORKSHOP_APT_OPTIONS (in apt.conf's syntax), WORKSHOP_PGDG_MIRROR and WORKSHOP_PGDG_KEY. They are not part
# of the recipe, so only the command that builds the image needs them.
# The image is named by a hash of its recipe and published by a rename: it is whole, or it is not there.
set -euo pipefail
umask 022
here="$(cd "$(dirname "$0")" && pwd)"

# The inventory is the one place where these are written; the environment goes first (Ansible sets it).
variable() { sed -nE "s/^    $1: *\"?([^\"#]*[^\"# ])\"? *(#.*)?\$/\1/p" "$here/inventory.yml"; }
STATE="${STATE:-$(variable state)}"
export EDITION="${1:-${EDITION:-default}}"
mirror="${APT_MIRROR:-$(variable apt_mirror)}"
source="${APT_SOURCE:-$(variable apt_source)}"

fail() { echo "$1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "warmup.sh needs root: sudo ./warmup.sh"
read -r _ POSTGRES_VERSION POSTGRES_ORIGIN PATRONI_VERSION _ suite < <(awk '!/^#/ && $1 == ENVIRON["EDITION"]' "$here/editions.txt") ||
  fail "There is no edition '$EDITION'. $here/editions.txt lists them."
export POSTGRES_VERSION POSTGRES_ORIGIN PATRONI_VERSION
# The first thing that went wrong: what follows it in the log only follows from it.
reason() {
  grep -m 1 -E '^E: Failed to fetch|No space left|Could not resolve' "$1" || grep -m 1 -E '^E: |^Err' "$1" || tail -n 1 "$1"
}
advice() {
  if grep -q 'Release file .* is expired' "$1"; then
    echo "Check the clock. If the mirror is a dated copy that you trust: export WORKSHOP_APT_OPTIONS='Acquire::Check-Valid-Until \"false\";'"
  elif grep -q 'is not signed' "$1"; then
    echo "Check the mirror and its signing key."
  else
    echo "Is there a network, and room on the disk?"
  fi
}
# Mounts of our own, which go when this process goes, however it ends. While a container's image is built, root may not
# mount, and mmdebstrap does without.
if [ -z "${WORKSHOP_OWN_MOUNTS:-}" ] && unshare --mount true 2>/dev/null; then
  exec env WORKSHOP_OWN_MOUNTS=1 unshare --mount "$0"
fi
mkdir -p "$STATE/images" "$STATE/log"

# The first 65536 ids that nobody has, of the lines of /etc/subuid and /etc/subgid. Below 2^31, because some programs take
# an id from there on for a negative number.
free_ids() {
  awk -F: '
    { first[NR] = $2 + 0; end[NR] = $2 + $3 }
    END {
      for (base = 2 ^ 20; base < 2 ^ 31; base += 65536) {
        for (n = 1; n <= NR && (end[n] <= base || base + 65536 <= first[n]); n++);
        if (n > NR) { printf "%d\n", base; exit }
      }
    }'
}

# The range that root has already.
range_of_root() {
  awk -F: '$1 == "root" && $3 >= 65536 && $2 >= 1000000 { print $2; exit }'
}

# The nodes' users are shifted to a range of their own: Debian gives 100000 to the first ordinary user.
own_id_range() {
  local base
  base="$({ cat /etc/subuid 2>/dev/null || true; } | range_of_root)"
  if [ -z "$base" ] || ! grep -q "^root:$base:" /etc/subgid 2>/dev/null; then
    base="$({ cat /etc/subuid /etc/subgid 2>/dev/null || true; } | free_ids)"
    [ -n "$base" ] || fail "No 65536 user ids are free for the nodes: see /etc/subuid and /etc/subgid."
    echo "root:$base:65536" >"$STATE/id-range" # what a purge may take away again
    echo "root:$base:65536" >>/etc/subuid
    echo "root:$base:65536" >>/etc/subgid
  fi
  echo "$base"
}

# Debian's own repositories, of those that this machine's apt knows. Their address does not tell: Docker's ends in /debian
# too.
debian_mirrors() {
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' 2>/dev/null |
    grep -E '^https?://' || true
}

# The first of them; none where this is no Debian, and mmdebstrap then takes its default. Without its lists, which may have
# been deleted, apt does not know whose a repository is.
own_mirror() {
  [ -n "$(debian_mirrors)" ] || apt-get -qq update >/dev/null 2>&1 || true
  debian_mirrors | head -n 1 || true
}

# One warm-up at a time: two would fight for the same range of ids and the same image.
# Who can open the lock can hold it: it is root's alone.
(umask 077 && : >>"$STATE/images/.lock" && chmod 600 "$STATE/images/.lock")
exec 9>"$STATE/images/.lock"
flock -n 9 || { echo "Another warm-up is at work here: waiting for it." >&2; flock 9; }
base="$(own_id_range)"
# A container's image brings the nodes' image along. `made` has the day, because another day's packages may be others.
brought=/usr/share/patroni-workshop
made="$(cat "$brought/made" 2>/dev/null || true)"
recipe="$(cat "$0" "$here/files/customize-image.sh" "$here/files/shift_owners.py" "$here/files/dpkg.cfg" <(echo "$suite $mirror $source $POSTGRES_VERSION $POSTGRES_ORIGIN $base$made") | sha256sum | cut -c1-12)"
image="$STATE/images/$recipe"
if [ ! -d "$image" ] && [ -d "$brought/images/$recipe" ]; then ln -s "$brought/images/$recipe" "$image"; fi

if [ ! -d "$image" ]; then
  rm -rf --one-file-system "$STATE"/images/.new-*
  new="$(mktemp -d "$STATE/images/.new-XXXXXX")"
  where="$new"
  trap '[ "$where" = "$new" ] || umount "$where"; rm -rf --one-file-system "$new"' EXIT
  chmod 755 "$new"
  # Built in memory where there is plenty, and copied when it is whole: a quarter of the time is the disk's.
  if [ -n "${WORKSHOP_OWN_MOUNTS:-}" ] && [ "$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)" -ge 4096 ]; then
    mkdir "$new/memory"
    mount -t tmpfs -o size=2g,mode=755 workshop-image "$new/memory"
    where="$new/memory"
  fi
  log="$STATE/log/warmup.log"
  [ -n "$mirror" ] || mirror="$(own_mirror)"
  sources=()
  [ -z "$mirror" ] || sources+=("deb $mirror $suite main")
  [ -z "$source" ] || sources+=("$source")
  packages=systemd,systemd-sysv,dbus,openssh-server,openssh-client,sudo,curl,jq,less,python3,procps,iproute2,iputils-ping,vim,nano,nftables,ca-certificates,rsync
  mmdebstrap --mode=root --variant=minbase --include="$packages" --skip=cleanup/apt,cleanup/reproducible \
    --aptopt='APT::Install-Recommends "false"' --aptopt='Acquire::Retries "3"' ${WORKSHOP_APT_OPTIONS:+"--aptopt=$WORKSHOP_APT_OPTIONS"} \
    --extract-hook="cp '$here/files/dpkg.cfg' \"\$1/etc/dpkg/dpkg.cfg.d/90workshop\"" \
    --customize-hook="'$here/files/customize-image.sh' \"\$1\" $suite" \
    "$suite" "$where/root" "${sources[@]}" >"$log" 2>&1 9>&- ||
    fail "The image could not be built ($(reason "$log")). $(advice "$log") The whole log: $log"
  python3 "$here/files/shift_owners.py" "$where/root" "$base"
  chmod 700 "$where/root" # its set-user-id files would make any user of this machine the nodes' root
  if [ "$where" != "$new" ]; then
    cp -a "$where/root" "$new/root"
    umount "$where"
    rmdir "$where"
    where="$new"
  fi
  mv "$new" "$image"
fi
echo "image=$recipe id_base=$base"
