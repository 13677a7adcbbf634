"""Gives a site's programs this machine's DNS, if its resolver has a loopback address, as with systemd or Docker.

In a site, that address is the site's own. A socket stays in the namespace in which it was made, so this module runs
there for a moment, listens on the address, and hands the sockets to the recording. That passes each query to the same
address on this machine. No file changes, and nothing outlives the recording's process.
"""

from __future__ import annotations

import re
import select
import socket
import subprocess
import threading
from contextlib import suppress
from pathlib import Path
from socketserver import BaseRequestHandler, TCPServer, ThreadingTCPServer, ThreadingUDPServer

from labhelpers.common.environment import as_child, for_python
from labhelpers.lab.nodes.host import RootCommandFailedError, require_sudo_did_not_refuse
from labhelpers.recording.collectors.namespace import argv_in

RESOLV_CONF = Path("/etc/resolv.conf")
PORT = 53
TIMEOUT_SECONDS = 30.0
"""The longest that the C library waits for an answer (resolv.conf(5))."""
MESSAGE_BYTES = 65535
IS_RESPONSE, SERVER_FAILURE = 0x80, 2
"""In the third and the fourth byte of a message: https://www.rfc-editor.org/rfc/rfc1035#section-4.1.1"""


def loopback_resolvers(configuration: Path = RESOLV_CONF) -> list[str]:
    """Return the name servers that have a loopback address. Without any, the C library asks 127.0.0.1."""
    text = ""
    with suppress(FileNotFoundError):
        text = configuration.read_text(encoding="utf-8", errors="replace")
    servers = re.findall(r"^nameserver[ \t]+([^\s#;]+)", text, re.MULTILINE) or ["127.0.0.1"]
    return [server for server in dict.fromkeys(servers) if re.fullmatch(r"127(\.\d+){3}|::1", server)]


class Resolver:
    """The threads that answer a namespace's queries to loopback addresses, until ``close``.

    Raises:
        HostError: The namespace cannot be entered, or a program there has the port.
    """

    def __init__(self, namespace: str) -> None:
        self._servers = [serve(listener) for listener in _listeners_in(namespace)] if loopback_resolvers() else []

    def close(self) -> None:
        """Stop answering. May be called twice."""
        while self._servers:
            server = self._servers.pop()
            server.shutdown()
            server.server_close()


def _listeners_in(namespace: str) -> list[socket.socket]:
    argv = argv_in(namespace, __name__, capability="net_bind_service")
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            done = subprocess.run(
                argv, stdin=theirs.fileno(), capture_output=True, text=True, check=False, **as_child(for_python())
            )
        require_sudo_did_not_refuse(done.returncode, done.stderr)
        if done.returncode != 0:
            raise RootCommandFailedError(argv, done.returncode, done.stderr)
        _, descriptors, _, _ = socket.recv_fds(ours, 1, 64)
    return [socket.socket(fileno=descriptor) for descriptor in descriptors]


def serve(listener: socket.socket) -> TCPServer:
    """Start to pass a listener's queries to its own address in this process's namespace."""
    kind, handler = (
        (ThreadingUDPServer, _Datagram) if listener.type == socket.SOCK_DGRAM else (ThreadingTCPServer, _Stream)
    )
    server = kind(listener.getsockname(), handler, bind_and_activate=False)
    server.socket.close()
    server.socket, server.daemon_threads = listener, True
    listener.set_inheritable(False)
    threading.Thread(target=server.serve_forever, args=(0.1,), name="workshop-resolver", daemon=True).start()
    return server


class _Datagram(BaseRequestHandler):
    def handle(self) -> None:
        query, listener = self.request
        # The program repeats a query that gets no answer.
        with suppress(OSError), socket.socket(listener.family, socket.SOCK_DGRAM) as upstream:
            upstream.settimeout(TIMEOUT_SECONDS)
            upstream.connect(listener.getsockname())
            upstream.send(query)
            try:
                answer = upstream.recv(MESSAGE_BYTES)
            except ConnectionRefusedError:  # as on this machine, the program then asks the next server at once
                answer = query[:2] + bytes([int.from_bytes(query[2:3]) | IS_RESPONSE, SERVER_FAILURE]) + query[4:]
            listener.sendto(answer, self.client_address)


class _Stream(BaseRequestHandler):
    def handle(self) -> None:
        # The program sees any failure as a closed connection.
        with suppress(OSError), socket.create_connection(self.request.getsockname()[:2], TIMEOUT_SECONDS) as upstream:
            peers = {self.request: upstream, upstream: self.request}
            while ready := select.select(list(peers), [], [], TIMEOUT_SECONDS)[0]:
                if not (data := ready[0].recv(MESSAGE_BYTES)):
                    return
                peers[ready[0]].sendall(data)


def main() -> None:
    """Listen on the resolvers' addresses, and send the sockets through the standard input."""
    listeners = []
    for address in loopback_resolvers():
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        datagrams = socket.socket(family, socket.SOCK_DGRAM)
        datagrams.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)  # each program of the site has its own
        datagrams.bind((address, PORT))
        listeners += [datagrams, socket.create_server((address, PORT), family=family, reuse_port=True)]
    with socket.socket(fileno=0) as recording:
        socket.send_fds(recording, [b"."], [listener.fileno() for listener in listeners])


if __name__ == "__main__":
    main()
