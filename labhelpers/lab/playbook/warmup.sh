#!/bin/bash
# Builds the nodes' image once for this machine. A lab can then be built in seconds, without a network.
#   sudo ./warmup.sh [EDITION]      a name from editions.txt
# The image's name is a hash of the files and settings that define it. It gets that name only when it is complete.
# The proxy (http_proxy, or apt's configuration) and the settings for a mirror (WORKSHOP_APT_OPTIONS, in apt.conf's syntax,
# WORKSHOP_PGDG_MIRROR and WORKSHOP_PGDG_KEY) are not part of the hash, so only the build needs them.
set -euo pipefail
umask 022
here="$(cd "$(dirname "$0")" && pwd)"

# The defaults come from the inventory. Ansible overrides them in the environment.
inventory_value() { sed -nE "s/^    $1: *\"?([^\"#]*[^\"# ])\"? *(#.*)?\$/\1/p" "$here/inventory.yml"; }
STATE="${STATE:-$(inventory_value state)}"
export EDITION="${1:-${EDITION:-default}}"
mirror="${APT_MIRROR:-$(inventory_value apt_mirror)}"
source="${APT_SOURCE:-$(inventory_value apt_source)}"

fail() { echo "$1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "warmup.sh needs root: sudo ./warmup.sh"
read -r _ POSTGRES_VERSION POSTGRES_ORIGIN PATRONI_VERSION _ suite < <(awk '!/^#/ && $1 == ENVIRON["EDITION"]' "$here/editions.txt") ||
  fail "There is no edition '$EDITION'. $here/editions.txt lists them."
export POSTGRES_VERSION POSTGRES_ORIGIN PATRONI_VERSION
# The later errors in a log are consequences of the first.
first_error() {
  grep -m 1 -E '^E: Failed to fetch|No space left|Could not resolve' "$1" || grep -m 1 -E '^E: |^Err' "$1" || tail -n 1 "$1"
}
advice() {
  if grep -q 'Release file .* is expired' "$1"; then
    echo "Check the clock. If the mirror is a dated copy that you trust: export WORKSHOP_APT_OPTIONS='Acquire::Check-Valid-Until \"false\";'"
  elif grep -q 'is not signed' "$1"; then
    echo "Check the mirror and its signing key."
  elif [ -n "${http_proxy:-}$(apt_proxy_settings)" ]; then
    echo "Check the proxy's address and password, and the free disk space."
  else
    echo "Is there a network, and room on the disk? Behind a proxy, set http_proxy."
  fi
}
# In a mount namespace, the build's mounts disappear however this process ends. While a container's image is built, root
# may not mount, and mmdebstrap works without that.
if [ -z "${WORKSHOP_OWN_MOUNTS:-}" ] && unshare --mount true 2>/dev/null; then
  exec env WORKSHOP_OWN_MOUNTS=1 unshare --mount "$0"
fi
mkdir -p "$STATE/images" "$STATE/log"

# Reads lines of /etc/subuid and /etc/subgid, and prints the start of the first free range of 65536 ids. It is below 2^31,
# because some programs treat higher ids as negative numbers.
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

# Reads lines of /etc/subuid, and prints the start of root's range if that is suitable.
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
    echo "root:$base:65536" >"$STATE/id-range" # so that `down --purge` can remove it
    echo "root:$base:65536" >>/etc/subuid
    echo "root:$base:65536" >>/etc/subgid
  fi
  echo "$base"
}

# Debian's own repositories, among those that this machine's apt knows. They are identified by their origin, because other
# addresses, such as Docker's, also end in /debian.
debian_mirrors() {
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' 2>/dev/null |
    grep -E '^https?://' || true
}

# The first of them. On a derivative there is none. apt knows a repository's origin only from its package lists, which
# may have been deleted.
own_mirror() {
  [ -n "$(debian_mirrors)" ] || apt-get -qq update >/dev/null 2>&1 || true
  debian_mirrors | head -n 1 || true
}

# This machine's proxy settings in apt.conf's syntax. The build's apt reads only the image's own configuration.
apt_proxy_settings() {
  apt-config dump --no-empty | grep -iE '^Acquire::https?::Proxy(::| )' || true
}

# Only one build runs at a time. Anybody who can open the lock could hold it, so only root may open it.
(umask 077 && : >>"$STATE/images/.lock" && chmod 600 "$STATE/images/.lock")
exec 9>"$STATE/images/.lock"
flock -n 9 || { echo "Another build of the image is running: waiting for it." >&2; flock 9; }
base="$(own_id_range)"
# The course's container image includes the nodes' image. `made` has its date, because Debian's packages change.
bundled=/usr/share/patroni-workshop
made="$(cat "$bundled/made" 2>/dev/null || true)"
recipe="$(cat "$0" "$here/files/customize-image.sh" "$here/files/shift_owners.py" "$here/files/dpkg.cfg" <(echo "$suite $mirror $source $POSTGRES_VERSION $POSTGRES_ORIGIN $base$made") | sha256sum | cut -c1-12)"
image="$STATE/images/$recipe"
if [ ! -d "$image" ] && [ -d "$bundled/images/$recipe" ]; then ln -s "$bundled/images/$recipe" "$image"; fi

if [ ! -d "$image" ]; then
  rm -rf --one-file-system "$STATE"/images/.new-*
  new="$(mktemp -d "$STATE/images/.new-XXXXXX")"
  build_dir="$new"
  trap '[ "$build_dir" = "$new" ] || umount "$build_dir"; rm -rf --one-file-system "$new"' EXIT
  chmod 755 "$new"
  # With enough memory, the image is built there and then copied, which saves a quarter of the time.
  if [ -n "${WORKSHOP_OWN_MOUNTS:-}" ] && [ "$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)" -ge 4096 ]; then
    mkdir "$new/memory"
    mount -t tmpfs -o size=2g,mode=755 workshop-image "$new/memory"
    build_dir="$new/memory"
  fi
  log="$STATE/log/warmup.log"
  host_mirror="$(own_mirror)"
  # A derivative's apt does not trust Debian's keys, although they are installed.
  keyring=()
  [ -n "$host_mirror" ] || keyring=(--keyring=/usr/share/keyrings/debian-archive-keyring.gpg)
  sources=("deb ${mirror:-${host_mirror:-http://deb.debian.org/debian}} $suite main")
  [ -z "$source" ] || sources+=("$source")
  packages=systemd,systemd-sysv,dbus,openssh-server,openssh-client,sudo,curl,jq,less,python3,procps,iproute2,iputils-ping,vim,nano,nftables,ca-certificates,rsync
  # A proxy's address may contain a password, so these settings stay out of command lines, and are removed from the image.
  BUILD_APT_SETTINGS="$(apt_proxy_settings)"$'\n'"${WORKSHOP_APT_OPTIONS:+${WORKSHOP_APT_OPTIONS%;};}"
  export BUILD_APT_SETTINGS
  build_settings=etc/apt/apt.conf.d/99workshop-build
  # Other options stay, because chapter 04 runs apt-get update on the nodes.
  lasting_options="${WORKSHOP_APT_OPTIONS:-}"
  [[ ${lasting_options,,} != *proxy* ]] || lasting_options=
  mmdebstrap --mode=root --variant=minbase --include="$packages" --skip=cleanup/apt,cleanup/reproducible "${keyring[@]}" \
    --aptopt='APT::Install-Recommends "false"' --aptopt='Acquire::Retries "3"' ${lasting_options:+"--aptopt=$lasting_options"} \
    --setup-hook="umask 077 && printenv BUILD_APT_SETTINGS >\"\$1/$build_settings\"" \
    --extract-hook="cp '$here/files/dpkg.cfg' \"\$1/etc/dpkg/dpkg.cfg.d/90workshop\"" \
    --customize-hook="'$here/files/customize-image.sh' \"\$1\" $suite" --customize-hook="rm \"\$1/$build_settings\"" \
    "$suite" "$build_dir/root" "${sources[@]}" >"$log" 2>&1 9>&- ||
    fail "The image could not be built ($(first_error "$log")). $(advice "$log") The log: $log"
  python3 "$here/files/shift_owners.py" "$build_dir/root" "$base"
  chmod 700 "$build_dir/root" # its set-user-id files would make any user of this machine the nodes' root
  if [ "$build_dir" != "$new" ]; then
    cp -a "$build_dir/root" "$new/root"
    umount "$build_dir"
    rmdir "$build_dir"
    build_dir="$new"
  fi
  mv "$new" "$image"
fi
echo "image=$recipe id_base=$base"
