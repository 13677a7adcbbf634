"""Fetches the Debian packages that a chapter installs and that are not in the nodes' image.

They are large, or from another release, and few chapters need them. A node fetches them once from its own
mirror, where apt checks their signatures. From then on they are available without a network, also after a ``goto``.

Patroni's packages are the course's own: a node puts a pinned wheel into the Debian package of its image. So any lab
gets exactly the version that the chapters name, whatever Debian offers.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.environment import as_child, for_python
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.releases import newest_release, wheel
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.edition import NEXT_EDITION, OLD_DEBIAN_SUITE, OLD_POSTGRES_VERSION, Edition
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh_command import for_any_shell, new_mark
from labhelpers.lifecycle.playbook import APT_OPTIONS
from labhelpers.lifecycle.proxy import apt_proxies, apt_settings, proxy_variables, unreachable_proxy


@dataclass(frozen=True, slots=True)
class PackageSet:
    """Packages that are fetched together.

    Attributes:
        packages: Their names in Debian.
        nodes: The nodes that receive them.
        release: The Debian release that they come from, or an empty string for the nodes' own. Their dependencies
            come from the nodes' own release where possible.
        patroni_version: For the course's own package of Patroni, returns its minor version.
    """

    packages: tuple[str, ...]
    nodes: tuple[str, ...] = ("pg-1", "pg-2", "pg-3")
    release: str = ""
    patroni_version: Callable[[Edition], str] | None = None


OLD_POSTGRES = f"postgresql-{OLD_POSTGRES_VERSION}"
NEWEST_PATRONI = f"patroni-{NEXT_EDITION.patroni_version}"
PACKAGE_SETS = {
    OLD_POSTGRES: PackageSet((OLD_POSTGRES,), release=OLD_DEBIAN_SUITE),
    NEWEST_PATRONI: PackageSet(("patroni",), patroni_version=lambda edition: NEXT_EDITION.patroni_version),
    # Chapter 20
    "patroni": PackageSet(("patroni",), patroni_version=lambda edition: edition.other_patroni_version),
    "needrestart": PackageSet(("needrestart",)),
    # Chapter 23
    "prometheus": PackageSet(("prometheus", "prometheus-node-exporter"), nodes=("backup",)),
    # Chapter 25
    "virtual-ip": PackageSet(
        ("iputils-arping", "keepalived", "vip-manager2"), nodes=("e1", "e2", "pg-1", "pg-2", "pg-3", "backup")
    ),
}
DIRECTORY = "/srv/packages"
FETCH_SECONDS = 900

_FETCH = """\
set -e
work=$(mktemp -d /var/tmp/packages.XXXXXX); chmod 755 $work; cd $work
mkdir -p lists/partial archives/partial
# An image that was built on a derivative may have [signed-by=…] after `deb`.
sed 's/ \\[[^]]*] / /' /etc/apt/sources.list >sources
read -r _ mirror own _ <sources
echo "deb $mirror $own main" >sources
# The options may contain a proxy's password, so they stay in memory, which no snapshot includes.
options=$(mktemp /run/apt-options.XXXXXX); trap 'rm -rf $work $options' EXIT
read -r no_proxy; export no_proxy
cat >$options
: >pins
if [ -n '{release}' ]; then
  echo "deb $mirror {release} main" >>sources
  printf 'Package: {packages}\\nPin: release n={release}\\nPin-Priority: 990\\n\\n' >pins
  printf 'Package: *\\nPin: release n={release}\\nPin-Priority: 50\\n' >>pins
fi
apt() {{
  apt-get -qq -o Dir::Etc::SourceList=$work/sources -o Dir::Etc::Preferences=$work/pins -o Dir::Cache=$work \\
    -o Dir::State::Lists=$work/lists -o Acquire::Languages=none -o Acquire::Retries=3 -o Acquire::http::Timeout=30 \\
    -o Dir::Etc::SourceParts=/dev/null -c $options "$@" >&2
}}
apt update --error-on=any
apt install --download-only {packages}
cd archives && tar -c *.deb
"""


def provide(lab: Lab, name: str, release: str | None = None) -> int:
    """Copy a set of packages and their dependencies into ``/srv/packages/<name>`` on the nodes that install them.

    Args:
        name: A key of ``PACKAGE_SETS``.
        release: For Patroni, another release than the set's.

    Returns:
        The size of the packages' archive in bytes.

    Raises:
        HostError: Patroni's wheel could not be downloaded.
        LabError: A node can't be reached, or could not download or unpack the packages.
    """
    package_set, directory = PACKAGE_SETS[name], f"{DIRECTORY}/{name}"
    if package_set.patroni_version:
        version = release or str(newest_release(package_set.patroni_version(lab.topology.edition)))
        key, make = f"patroni-{version}", lambda: _repack(lab, version)
    else:
        key, make = "+".join(package_set.packages), lambda: _download(lab, package_set)
    cache_file = lab.paths.root / f"packages-{key}.tar"
    if not cache_file.exists():
        write_text(cache_file, make())
    archive = cache_file.read_bytes()
    # apt downloads a file that it is given if its mirror has the same version, unless that is in its cache. Without a
    # network, each download times out first.
    unpack = f"mkdir -p {directory} && tar -x -C {directory} && ln -f {directory}/*.deb /var/cache/apt/archives/"
    for node in package_set.nodes:  # a node may have another version of Patroni from an earlier release of the course
        _run(lab, node, f"rm -f {directory}/patroni_*.deb && {unpack}", archive)
    return len(archive)


def _repack(lab: Lab, release: str) -> bytes:
    """Return Patroni's package as a tar archive. An etcd node builds it: its cache has only the image's package."""
    script = Path(__file__).with_name("repack-patroni.sh").read_text(encoding="utf-8")
    return _run(lab, lab.topology.etcd[0], script, wheel(release).read_bytes())


def _download(lab: Lab, package_set: PackageSet) -> bytes:
    """Return the packages as a tar archive. An etcd node fetches them: it has none installed, so apt omits none."""
    script = _FETCH.format(packages=" ".join(package_set.packages), release=package_set.release)
    proxies = apt_proxies(as_root=True)
    options = os.environ.get(APT_OPTIONS, "").strip().removesuffix(";")
    settings = f"{proxy_variables().get('no_proxy', '')}\n{apt_settings(proxies)}{options}{';' if options else ''}"
    return _run(lab, lab.topology.etcd[0], script, settings.encode(), proxies)


def _run(lab: Lab, node: str, script: str, stdin: bytes, proxies: Mapping[str, str] | None = None) -> bytes:
    """Return the output of a script on a node. This uses OpenSSH, because the lab's own connections carry text."""
    lab.nodes[node].run("true")  # reports why a node can't be reached, and sends nothing without the lab's network
    mark = new_mark()
    argv = ["ssh", "-F", str(lab.paths.ssh_config), node, for_any_shell(script, mark)]
    try:
        result = subprocess.run(argv, input=stdin, capture_output=True, timeout=FETCH_SECONDS, **as_child(for_python()))
    except subprocess.TimeoutExpired:
        reason = tr("no answer within {seconds} s", seconds=FETCH_SECONDS)
    else:
        if result.returncode == 0:
            return result.stdout.partition(mark.encode())[2]
        errors = result.stderr.decode(errors="replace").rpartition(mark)[2].strip()
        reason = errors.partition("\n")[0]
        if proxy := unreachable_proxy(proxies or {}, errors):
            message = tr(
                "{node} can't reach the proxy {proxy}. Name it by an address that other machines can use, not by "
                "localhost, then try again.",
                node=node,
                proxy=proxy,
            )
            raise LabError(message)
    if "is expired" in reason:
        message = tr(
            "{node} could not get the packages ({reason}). Check the clock. If the mirror is a dated copy that you "
            "trust: {command}",
            node=node,
            reason=reason,
            command=f"{APT_OPTIONS}='Acquire::Check-Valid-Until \"false\";' {command_hint('packages', lab.name)}",
        )
        raise LabError(message)
    message = tr(
        "{node} could not get the packages ({reason}). The first time, this needs a network: connect, then try again.",
        node=node,
        reason=reason,
    )
    raise LabError(message)
