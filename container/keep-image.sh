#!/bin/bash
# keep-image.sh SERVERS: the nodes' disks lie on a system that came with the container's image, and an update of that
# image would take it away. So a copy replaces the link to it in the volume, once the course is open (SERVERS).
set -euo pipefail
until compgen -G "$1/jpserver-*.json" >/dev/null; do sleep 1; done
for image in /var/lib/patroni-workshop/images/*; do
  [ -L "$image" ] || continue
  copy="${image%/*}/.new-${image##*/}"
  rm -rf "$copy"
  cp -a "$image/." "$copy"
  mv --exchange -T "$copy" "$image"
  rm "$copy"
done
