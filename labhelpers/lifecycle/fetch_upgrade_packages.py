"""Fetches the packages of other Debian releases that the chapters on upgrades install.

They weigh 50 MB and few chapters need them, so they are not in the nodes' image. A node fetches them once from its own
mirror, where apt checks their signatures. From then on they are available without a network, also after a ``goto``.
"""

from __future__ import annotations

import subprocess

from labhelpers.common.child_environment import as_child, for_python
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.shell_independent_ssh_command import for_any_shell, new_mark

RELEASES = {"postgresql-15": "bookworm", "patroni": "forky"}
"""The Debian release of each package. Its dependencies come from the nodes' own release where possible."""
DIRECTORY = "/srv/packages"
FETCH_SECONDS = 900

_FETCH = """\
set -e
work=$(mktemp -d /var/tmp/packages.XXXXXX); trap 'rm -rf $work' EXIT; chmod 755 $work; cd $work
mkdir -p lists/partial archives/partial
read -r _ mirror own _ </etc/apt/sources.list
printf 'deb [check-valid-until=no] %s %s main\\n' $mirror $own $mirror {release} >sources
printf 'Package: {package}\\nPin: release n={release}\\nPin-Priority: 990\\n\\n' >pins
printf 'Package: *\\nPin: release n={release}\\nPin-Priority: 50\\n' >>pins
apt() {{
  apt-get -qq -o Dir::Etc::SourceList=$work/sources -o Dir::Etc::Preferences=$work/pins -o Dir::Cache=$work \\
    -o Dir::State::Lists=$work/lists -o Acquire::Languages=none -o Acquire::Retries=3 -o Acquire::http::Timeout=30 \\
    "$@" >&2
}}
apt update --error-on=any
apt install --download-only {package}
cd archives && tar -c *.deb
"""


def provide(lab: Lab, package: str) -> int:
    """Copy a package and its dependencies into ``/srv/packages/<package>`` on the PostgreSQL nodes.

    Args:
        lab: The running lab, in whose directory the download is cached.
        package: A key of ``RELEASES``.

    Returns:
        The size of the packages' archive in bytes.

    Raises:
        LabError: A node can't be reached, or could not download or unpack the packages.
    """
    cache_file, directory = lab.paths.root / f"packages-{package}.tar", f"{DIRECTORY}/{package}"
    if not cache_file.exists():
        # An etcd node has none of them installed, so apt leaves nothing out.
        download = _run(lab, lab.topology.etcd[0], _FETCH.format(package=package, release=RELEASES[package]))
        write_text(cache_file, download)
    archive = cache_file.read_bytes()
    for node in lab.topology.postgres:
        _run(lab, node, f"mkdir -p {directory} && tar -x -C {directory}", archive)
    return len(archive)


def _run(lab: Lab, node: str, script: str, stdin: bytes = b"") -> bytes:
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
        reason = result.stderr.decode(errors="replace").rpartition(mark)[2].strip().partition("\n")[0]
    message = tr(
        "{node} could not get the packages ({reason}). The first time, this needs a network: connect, then try again.",
        node=node,
        reason=reason,
    )
    raise LabError(message)
