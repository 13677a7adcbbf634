#!/bin/sh
# Runs on a node, and puts the code of a wheel of Patroni into Debian's package, whose units and scripts stay.
# It reads the wheel, and writes a tar archive with the new package.
set -e
umask 022
work=$(mktemp -d /var/tmp/packages.XXXXXX)
trap 'rm -rf "$work"' EXIT
cd "$work"
cat >wheel
dpkg-deb --raw-extract /var/cache/apt/archives/patroni_*.deb tree
modules=tree/usr/lib/python3/dist-packages
rm -r $modules/patroni $modules/patroni-*-info
python3 -m zipfile -e wheel $modules
version=$(sed -n 's/^Version: //p' $modules/patroni-*-info/METADATA)
# Debian keeps the backups of the configuration out of the data directory, from where a new replica would copy them.
sed -i "s/self._postgresql.data_dir, f + '.backup'/self._config_dir, f + '.backup'/" $modules/patroni/postgresql/config.py
sed -i -E "s/patroni==[0-9.]+/patroni==$version/" tree/usr/bin/patroni*
sed -i "s/^Version: .*/Version: $version-0workshop1/; s/^Maintainer: .*/Maintainer: Patroni Workshop/" tree/DEBIAN/control
(cd tree && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
dpkg-deb --root-owner-group --build tree . >/dev/null
tar -c patroni_*.deb
