"""A program in a site's namespace is the same program: for an ordinary user with sudo, and for root.

Each test has a machine of its own: namespaces for mounts, processes and the network, with a resolver on loopback.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.root, pytest.mark.skipif(not shutil.which("sudo"), reason="it needs sudo")]

NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--groups=100,4242"]
MACHINE = """
set -e
mount -t tmpfs -o mode=755 none /run
mount -t tmpfs -o mode=1777 none /mnt
mkdir -p "$(dirname "$(readlink -m /etc/resolv.conf)")"
[ -e /etc/resolv.conf ] || touch "$(readlink -m /etc/resolv.conf)"
printf 'nameserver 127.0.0.54\\nnameserver 127.0.0.53\\n' >/run/our-resolv.conf  # nothing listens on the first
printf 'Defaults env_reset,use_pty,!fqdn,secure_path=/usr/sbin:/usr/bin\\nnobody ALL=NOPASSWD: ALL\\n' >/run/our-sudoers
mount --bind /run/our-resolv.conf /etc/resolv.conf
mount --bind /run/our-sudoers /etc/sudoers
ip link set lo up; ip netns add site; ip -n site link set lo up
mkdir -p /run/venv/bin  # the link to the interpreter may lead through root's home directory
ln -s "$1" /run/venv/bin/python; ln -s "$2/lib" /run/venv; echo "home = ${1%/*}" >/run/venv/pyvenv.cfg; shift 2
cd /mnt; umask 002; ulimit -Sn 777
exec "$@"
"""
NAME_SERVER = r"""
import socketserver, subprocess, sys, threading
def answer(query, *, is_udp):
    question = query[12 : query.index(0, 12) + 5]
    if is_udp and b"long" in question:  # truncated, so that the question is repeated over TCP
        return query[:2] + b"\x83\x80\0\1\0\0\0\0\0\0" + question
    record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + bytes([192, 0, 2, 1 if is_udp else 2])
    return query[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + question + record
def datagram(request, sender, _):
    request[1].sendto(answer(request[0], is_udp=True), sender)
def stream(connection, *_):
    text = answer(connection.recv(int.from_bytes(connection.recv(2))), is_udp=False)
    connection.sendall(len(text).to_bytes(2) + text)
for kind, handler in ((socketserver.UDPServer, datagram), (socketserver.TCPServer, stream)):
    threading.Thread(target=kind(("127.0.0.53", 53), handler).serve_forever, daemon=True).start()
sys.exit(subprocess.call(sys.argv[1:]))
"""
PROGRAM = """
import json, os, pathlib, resource, socket, sys, time
status = dict(line.split(":", 1) for line in open("/proc/self/status"))
commands = [path.read_text() for path in pathlib.Path("/proc").glob("[0-9]*/cmdline")]
began = time.monotonic()
addresses = [socket.gethostbyname(name) for name in ("short.example", "long.example")]
json.dump({
    **{name: status[name].split() for name in ("Uid", "Gid", "Groups", "Umask", "CapPrm", "CapEff", "CapAmb")},
    "directory": os.getcwd(), "environment": dict(os.environ), "files": resource.getrlimit(resource.RLIMIT_NOFILE),
    "network": os.readlink("/proc/self/ns/net"), "addresses": addresses, "is_quick": time.monotonic() < began + 5,
    "shows_secret": any(os.environ["TOKEN"] in command for command in commands),
}, open(sys.argv[1], "w"))
print("done")
time.sleep(600)
"""
RECORDING = """
import json, pathlib, sys, types
from labhelpers.common.waiting import wait_until
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.collectors.program import Program, ProgramClient
from labhelpers.recording.storage import Follower, Recording
lab = types.SimpleNamespace(topology=load_topology("test-unit"), secret=lambda _: "secret")
namespaces, log, clients = {"host": None, "one": "site", "two": "site"}, pathlib.Path("log"), []
for name, namespace in namespaces.items():
    program = Program([sys.executable, "-c", sys.argv[1], name], name=name, pattern="(?P<key>^done)")
    clients.append(ProgramClient(lab, program))
    clients[-1].namespace = namespace
    clients[-1].start(log)
def have_printed():
    recording = Recording(Follower(log).lines())
    assert not recording.program_ends and not any(client.check() for client in clients), recording.program_ends
    return len(recording.commits) == len(clients)
wait_until(have_printed, goal="the programs", timeout=120)
for client in clients:
    client.stop()
left = [path.name for path in pathlib.Path("/proc").glob("[0-9]*")]
print(json.dumps({"processes": len(left)} | {name: json.load(open(name)) for name in namespaces}))
"""


@pytest.mark.parametrize(("account", "uid"), [(NOBODY, "65534"), ([], "0")], ids=["user", "root"])
def test_program_keeps_its_account_directory_environment_and_dns(account: list[str], uid: str) -> None:
    python = Path(sys.executable).resolve()
    if subprocess.run([*account, "ls", python, sys.prefix, __file__], capture_output=True).returncode:
        pytest.skip("an ordinary user cannot read this clone or its Python")
    machine = ["unshare", "--mount-proc", "--net", "--pid", "--fork", "sh", "-c", MACHINE, "sh", python, sys.prefix]
    argv = [*machine, sys.executable, "-c", NAME_SERVER, *account, "/run/venv/bin/python", "-c", RECORDING, PROGRAM]
    environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/mnt", "LD_LIBRARY_PATH": "/mnt", "TOKEN": "a b\n'c$"}
    environment["PYTHONPATH"] = str(Path(__file__).parents[3])
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout)
    assert seen["host"].pop("network") != seen["one"].pop("network") == seen["two"].pop("network")
    assert seen["one"] == seen["two"] == seen["host"]
    assert seen["one"]["Uid"] == [uid] * 4 and seen["one"]["environment"].items() >= environment.items()
    assert seen["one"]["addresses"] == ["192.0.2.1", "192.0.2.2"] and seen["one"]["is_quick"]
    assert not seen["one"]["shows_secret"]
    assert seen["processes"] == 2, "only the name server and the recording"
