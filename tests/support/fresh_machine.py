"""A whole Debian machine with systemd, made in a privileged nesting container: as a new user would have it.

It has Debian's minimal system, SSH, git and python3, and an ordinary user who may use sudo; nothing of the workshop.
The nodes of a lab run inside it as they do on a trainee's VM.

    with FreshMachine("trixie") as machine:
        machine.clone(REPOSITORY, "/home/trainee/my course")
        machine.run("./workshop up", cwd="/home/trainee/my course")
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from types import TracebackType

from labhelpers.common.waiting import wait_until

WHERE = Path("/var/lib/patroni-workshop-test-machines")
"""Outside the workshop's state directory, so that the tests of ``down --purge`` don't find it."""

USER = "trainee"
NETWORK = "10.78.0"
BRIDGE = "wsm-br"
PACKAGES = (
    "systemd,systemd-sysv,dbus,udev,kmod,openssh-server,sudo,git,python3,ca-certificates,"
    "iproute2,iputils-ping,procps,less"
)
CONFIG = """\
lxc.include = /usr/share/lxc/config/common.conf
lxc.include = /usr/share/lxc/config/nesting.conf
# The profile that nesting.conf selects allows no overlay mounts.
lxc.apparmor.profile = unconfined
lxc.uts.name = {name}
lxc.rootfs.path = dir:{root}
lxc.net.0.type = veth
lxc.net.0.link = {bridge}
lxc.net.0.flags = up
lxc.net.0.ipv4.address = {address}/24
lxc.net.0.ipv4.gateway = {network}.1
lxc.signal.halt = SIGRTMIN+3
lxc.cap.drop =
lxc.cgroup.devices.allow = a
lxc.cgroup2.devices.allow = a
lxc.mount.auto = proc:rw sys:rw cgroup:rw:force
"""
FORWARD_RULES = [["FORWARD", direction, BRIDGE, "-j", "ACCEPT"] for direction in ("-i", "-o")]
"""For iptables. Docker sets the policy of that chain to DROP."""
UPSTREAM_RESOLVERS = Path("/run/systemd/resolve/resolv.conf")
"""With systemd-resolved, /etc/resolv.conf names a loopback address, which a nested machine cannot reach."""
STOP_SECONDS = 60
PASSED_ON = ("PIP_", "UV_", "SSL_CERT_", "REQUESTS_CA_", "CURL_CA_", "WORKSHOP_SLOWNESS")
"""Settings that a nested machine inherits: those of the package clients, and the timeout factor."""
AUTOMATIC_UPDATES = """
import fcntl, subprocess, time
locks = [open(path, "w") for path in ("/var/lib/dpkg/lock-frontend", "/var/lib/apt/lists/lock")]
for lock in locks:
    fcntl.lockf(lock, fcntl.LOCK_EX)
subprocess.run(["systemd-notify", "--ready"], check=True)
for lock in locks:
    time.sleep(15)
    lock.close()
"""


class FreshMachine:
    """A machine that is new at each ``with``; only Debian's bare system is kept between two of them.

    ``host``: the last number of its address. Machines that run at the same time need different ones.
    """

    def __init__(self, suite: str, host: int = 2) -> None:
        self.suite = suite
        self.name = f"fresh-{host}"
        self.address = f"{NETWORK}.{host}"
        self.directory = WHERE / self.name
        self.root = self.directory / "rootfs"

    def __enter__(self) -> FreshMachine:
        self._remove()
        base = WHERE / f"base-{self.suite}"
        if not base.is_dir():
            self._build(base)
        self.directory.mkdir(parents=True)
        _run(["cp", "-a", "--reflink=auto", str(base), str(self.root)])
        self._settle_in()
        self._bring_up_network()
        config = CONFIG.format(name=self.name, root=self.root, bridge=BRIDGE, network=NETWORK, address=self.address)
        (self.directory / "config").write_text(config)
        self._start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._remove()

    @property
    def pid(self) -> int:
        """The process ID of the machine's systemd, as this machine sees it."""
        return int(subprocess.check_output(["lxc-info", "-P", str(WHERE), "-n", self.name, "--pid", "--no-humanize"]))

    def reboot(self, *, power_cut: bool = False) -> None:
        """Shut the machine down, or kill all its processes, and start it again."""
        how = ["--kill"] if power_cut else ["--nokill", "--timeout", "300"]
        _run(["lxc-stop", "-P", str(WHERE), "-n", self.name, *how], timeout=360)
        self._start()

    def clone(self, repository: Path, to: str) -> None:
        """A clone of the repository's HEAD, as ``git clone`` would give it."""
        target = Path(f"{self.root}{to}")
        _run(["git", "clone", "-q", "--no-hardlinks", str(repository), str(target)])
        _run(["chroot", str(self.root), "chown", "-R", f"{USER}:", to])

    def begin_automatic_updates(self) -> None:
        """Imitate a new VM's first minutes: no package lists, and dpkg's lock held for 15 s and apt's for 30 s."""
        service = "systemd-run --quiet --service-type=notify --property=NotifyAccess=all"
        hold_locks = f"sudo {service} python3 -c {shlex.quote(AUTOMATIC_UPDATES)}"
        process = self.run(f"sudo find /var/lib/apt/lists -type f -delete && {hold_locks}")
        assert process.returncode == 0, process.stdout

    def let_in(self, public_key: str) -> None:
        """Let the owner of that key log in as the user, by SSH."""
        directory = self.root / "home" / USER / ".ssh"
        directory.mkdir(mode=0o700)
        (directory / "authorized_keys").write_text(public_key)
        _run(["chroot", str(self.root), "chown", "-R", f"{USER}:", f"/home/{USER}/.ssh"])

    def run(
        self, command: str, *, cwd: str = f"/home/{USER}", timeout: float = 900
    ) -> subprocess.CompletedProcess[str]:
        """Run a command as the logged-in user. The output has both streams, in order."""
        line = f"set -a; . /etc/environment; set +a; cd {shlex.quote(cwd)} && {command}"
        argv = ["lxc-attach", "-P", str(WHERE), "-n", self.name, "--clear-env", "--", "su", "-", USER, "-c", line]
        return subprocess.run(
            argv,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            stdin=subprocess.DEVNULL,
            text=True,
            timeout=timeout,
            check=False,
        )

    def _start(self) -> None:
        _run(["lxc-start", "-P", str(WHERE), "-n", self.name])
        wait_until(lambda: self._state() in ("running", "degraded"), goal="systemd in the fresh machine", timeout=60)

    def _state(self) -> str:
        argv = ["lxc-attach", "-P", str(WHERE), "-n", self.name, "--", "systemctl", "is-system-running"]
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()

    def _build(self, base: Path) -> None:
        new = base.with_suffix(".new")
        shutil.rmtree(new, ignore_errors=True)
        WHERE.mkdir(parents=True, exist_ok=True)
        mirror = own_mirror()
        sources = [f"deb {mirror} {self.suite} main"] if mirror else []
        _run(["mmdebstrap", "--variant=minbase", f"--include={PACKAGES}", self.suite, str(new), *sources], timeout=600)
        new.rename(base)

    def _settle_in(self) -> None:
        etc = self.root / "etc"
        for name in ("resolv.conf", "pip.conf", "ssl/certs/ca-certificates.crt"):
            if (Path("/etc") / name).exists():
                (etc / name).unlink(missing_ok=True)
                shutil.copy(Path("/etc") / name, etc / name)
        if UPSTREAM_RESOLVERS.exists():
            shutil.copyfile(UPSTREAM_RESOLVERS, etc / "resolv.conf")
        (etc / "hostname").write_text(f"{self.name}\n")
        (etc / "hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")
        (etc / "environment").write_text(
            "".join(
                f"{k}={shlex.quote(v)}\n" for k, v in os.environ.items() if k.startswith(PASSED_ON) and "FIND" not in k
            )
        )
        _run(["chroot", str(self.root), "useradd", "-m", "-G", "sudo", "-s", "/bin/bash", USER])
        self.let_sudo(f"{USER} ALL=(ALL) NOPASSWD: ALL")

    def let_sudo(self, rule: str) -> None:
        """Set the user's ``sudo`` rights, given as one line of sudoers."""
        file = self.root / "etc" / "sudoers.d" / USER
        file.write_text(f"{rule}\n")
        file.chmod(0o440)

    def _bring_up_network(self) -> None:
        if not Path(f"/sys/class/net/{BRIDGE}").exists():
            _run(["ip", "link", "add", BRIDGE, "type", "bridge"])
        _run(["ip", "addr", "replace", f"{NETWORK}.1/24", "dev", BRIDGE])
        _run(["ip", "link", "set", BRIDGE, "up"])
        _run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        rules = (
            "table ip workshop_machines {}\n"
            "delete table ip workshop_machines\n"
            "table ip workshop_machines {\n"
            " chain out {\n"
            "  type nat hook postrouting priority srcnat;\n"
            f"  ip saddr {NETWORK}.0/24 ip daddr != {NETWORK}.0/24 masquerade\n"
            " }\n"
            "}\n"
        )
        _run(["nft", "-f", "-"], input=rules)
        for rule in FORWARD_RULES:
            if _iptables("-S", "FORWARD").stdout.startswith("-P FORWARD DROP") and _iptables("-C", *rule).returncode:
                _run(["iptables", "-I", *rule])

    def _remove(self) -> None:
        self._thaw()
        stop = ["lxc-stop", "-P", str(WHERE), "-n", self.name, "-k"]
        subprocess.run(stop, capture_output=True, check=False, timeout=STOP_SECONDS)
        for line in reversed(Path("/proc/mounts").read_text().splitlines()):
            mount_point = line.split()[1]
            if mount_point.startswith(f"{self.directory}/"):
                subprocess.run(["umount", "-l", mount_point], check=False)
        subprocess.run(["rm", "-rf", "--one-file-system", str(self.directory)], check=True)
        if not list(WHERE.glob("fresh-*")):
            for argv in (["nft", "delete", "table", "ip", "workshop_machines"], ["ip", "link", "del", BRIDGE]):
                subprocess.run(argv, capture_output=True, check=False, timeout=STOP_SECONDS)
            for rule in FORWARD_RULES:
                _iptables("-D", *rule)

    def _thaw(self) -> None:
        """Thaw nodes that a test left frozen: they can't be killed, and would keep the machine from stopping."""
        for group, _, files in os.walk("/sys/fs/cgroup"):  # skips cgroups that disappear meanwhile
            for name, thaw_value in (("freezer.state", "THAWED"), ("cgroup.freeze", "0")):
                if name in files and f"/lxc.payload.{self.name}/" in f"{group}/":
                    with suppress(OSError):  # a cgroup disappears with its last process
                        Path(group, name).write_text(thaw_value)


def own_mirror() -> str | None:
    """Debian's mirror as this machine has it; ``None``: mmdebstrap's default."""
    argv = [
        "apt-get",
        "indextargets",
        "--format",
        "$(REPO_URI)",
        "Created-By: Packages",
        "Origin: Debian",
        "Label: Debian",
    ]
    addresses = subprocess.run(argv, capture_output=True, text=True, check=False).stdout.splitlines()
    return next((address for address in addresses if address.startswith("http")), None)


def _iptables(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Through ``env``, so that a machine without iptables gives an exit status too."""
    return subprocess.run(["env", "iptables", *arguments], capture_output=True, text=True, check=False)


def _run(argv: list[str], *, input: str | None = None, timeout: float = 120) -> None:
    process = subprocess.run(argv, input=input, capture_output=True, text=True, timeout=timeout, check=False)
    assert process.returncode == 0, f"{shlex.join(argv)}: {process.stderr[-800:]}"
