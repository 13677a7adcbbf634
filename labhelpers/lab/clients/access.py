"""How Patroni and etcd on the nodes are asked: port, TLS, certificate and password, as their own configuration says.

**Invariant.** A service is first asked in the way in which the course sets it up. Only if it refuses, its configuration
is read on its node, as root, and it is asked once more if that names another way. So a healthy lab costs no command, a
silent node no more than its timeout, and a change is noticed while the lab runs.

Keys and passwords stay in this process's memory. The services' own certificates are not verified: the address is that
of a container of ours on this machine's own bridge, and what is sent there as a secret comes from the lab's nodes.
"""

from __future__ import annotations

import base64
import os
import shlex
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import chain
from typing import Any, Literal
from urllib.parse import urlsplit

import httpx
import yaml

from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import POSTGRES_PORT, Topology

PATRONI_PORT = 8008
ETCD_PORT = 2379
REFUSED = (400, 401, 403)
"""The request came in plain HTTP, or without a password or a certificate."""
READ_AGAIN_SECONDS = 10.0
"""A configuration is not read more often, however often the service refuses in the same way: one loop of Patroni."""
READING_SECONDS = 5.0
ETCD_SECONDS = 1.5
LARGEST_FILE_BYTES = 1 << 16
MOST_FILES = 20

Refusal = Literal["connection", "tls", "request"]
"""What a service has refused. If that changes, so has its configuration, however lately it was read."""
ReadFiles = Callable[..., list[str]]
"""Returns the text of each of these paths on the service's node, "" for one that can't be read."""


@dataclass(frozen=True)
class Identity:
    """Who asks: the value of the header ``Authorization``, and a certificate with its key, in PEM.

    ``authorities``: the certificates that must have signed the service's own, "" for this machine's. None: any will do.
    """

    authorization: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    key_password: str = field(default="", repr=False)
    authorities: str | None = field(default=None, repr=False)

    @cached_property
    def headers(self) -> dict[str, str]:
        return {"Authorization": self.authorization} if self.authorization else {}

    @cached_property
    def tls(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE if self.authorities is None else ssl.CERT_REQUIRED
        if self.authorities:
            with suppress_and_log(ssl.SSLError):  # it is damaged: nothing will be trusted
                context.load_verify_locations(cadata=self.authorities)
        elif self.authorities is not None:
            context.load_default_certs()
        if self.certificate:
            file = os.memfd_create("certificate")  # OpenSSL wants a file: this one is never on a disk
            try:
                os.write(file, self.certificate.encode())
                with suppress_and_log(ssl.SSLError):  # it is damaged: the service will say that it wants one
                    context.load_cert_chain(f"/proc/self/fd/{file}", password=self.key_password)
            finally:
                os.close(file)
        return context

    @cached_property
    def client(self) -> httpx.Client:
        """It is shared, and keeps no connections: one to a node whose power was cut would fail at its next use although
        the service works."""
        limits = httpx.Limits(max_keepalive_connections=0)
        return httpx.Client(trust_env=False, verify=self.tls, headers=self.headers, limits=limits)


ANYBODY = Identity()


@dataclass(frozen=True, slots=True)
class Endpoint:
    """Where a service answers, such as ``https://10.0.3.201:8008``, and to whom.

    ``patronictl``: who asks when ``patronictl``, or the Patroni of this node, asks another node's.
    """

    url: str
    identity: Identity = ANYBODY
    patronictl: Identity = ANYBODY


class Service:
    """A service on one node. ``read`` finds its endpoint in the node's configuration; None if it can't.

    ``is_usual``: the course sets it up so that the ``usual`` endpoint can be tried without reading anything.

    >>> patroni_service(lab.topology, "pg-1", "17-main").ask("GET", "patroni", timeout=2).json()["role"]
    'primary'
    """

    def __init__(
        self, usual: Endpoint, read: Callable[[], Endpoint | None] = lambda: None, *, is_usual: bool = True
    ) -> None:
        self._endpoint = usual
        self._read = read
        self._is_usual = is_usual
        self._read_at: dict[Refusal, float] = {}
        self._reading = threading.Lock()

    @property
    def endpoint(self) -> Endpoint:
        """Where it is asked at present."""
        if not self._is_usual:
            self.look_again(self._endpoint)
        return self._endpoint

    def ask(
        self, method: str, path: str, *, timeout: float, sender: Service | None = None, **request: Any
    ) -> httpx.Response:
        """The answer, whatever its status, to a request of httpx within ``timeout`` seconds.

        With ``sender``, it is sent as ``patronictl`` on that service's node would. Raises
        :class:`httpx.TransportError`.
        """
        if sender and self.endpoint.url.startswith("https:"):
            sender.look_again(sender.endpoint)  # which certificates it trusts is only in its file
        used = [(service, service.endpoint) for service in (self, sender) if service]

        def asked() -> httpx.Response:
            identity = sender.endpoint.patronictl if sender else self.endpoint.identity
            return identity.client.request(method, f"{self.endpoint.url}/{path}", timeout=timeout, **request)

        def another_way(how: Refusal = "request") -> bool:
            found = [service.look_again(endpoint, how) for service, endpoint in used]  # each of them
            return any(found)

        try:
            answer = asked()
            if answer.status_code not in REFUSED or not another_way():
                return answer
        except httpx.TimeoutException:
            raise
        except httpx.TransportError as error:
            if not another_way(_refusal(error)):
                raise
        return asked()

    def look_again(self, refused: Endpoint, how: Refusal = "request") -> bool:
        """Read the node's configuration, because the service has ``refused`` what was asked there. Returns whether
        there is another endpoint now."""
        with self._reading:
            read_at = self._read_at.get(how, float("-inf"))
            if self._endpoint == refused and time.monotonic() - read_at > READ_AGAIN_SECONDS:
                self._endpoint = self._read() or self._endpoint
                self._read_at[how] = time.monotonic()
            return self._endpoint != refused


@cache
def patroni_service(topology: Topology, node: str, scope: str) -> Service:
    """The REST API of the Patroni that runs the cluster ``scope`` on the node. Raises :class:`UnknownNodeError`."""
    address = topology.node(node).address
    port = PATRONI_PORT + topology.port - POSTGRES_PORT  # as pg_createconfig_patroni counts

    def read() -> Endpoint | None:
        with _files(topology) as files:
            others = "/etc/patroni/*.yml" if topology.port == POSTGRES_PORT else ""
            written = files([node], f"{topology.patroni_config} {others}").get(node, [])
            return rest_api(written, scope, address, lambda *paths: files([node], shlex.join(paths)).get(node, []))

    # A second cluster has a port of its own, and the usual one answers for the first.
    return Service(Endpoint(f"http://{address}:{port}"), read, is_usual=scope == topology.scope)


@cache
def etcd_service(topology: Topology, node: str) -> Service:
    """The node's etcd. Its user and password are Patroni's. Raises :class:`UnknownNodeError`."""
    address = topology.node(node).address

    def read() -> Endpoint | None:
        with _files(topology) as files:
            running = files([node], '"/proc/$(systemctl show -P MainPID etcd)/environ"').get(node, [])
            found = etcd_gateway(
                "".join(running), address, lambda *paths: files([node], shlex.join(paths)).get(node, [])
            )
            if found is None or not wants_login(found):
                return found
            written = (files([name], topology.patroni_config).get(name, []) for name in topology.postgres)
            return logged_in(found, chain.from_iterable(written))

    return Service(Endpoint(f"http://{address}:{ETCD_PORT}"), read)


def rest_api(written: Sequence[str], scope: str, address: str, read: ReadFiles) -> Endpoint | None:
    """The endpoint according to Patroni's files on a node: that of the cluster ``scope``, else the first.

    Who asks is what ``PatroniRequest`` in patroni/request.py reads. We ourselves trust the API, and if it wants a
    certificate and ``patronictl`` has none, we show its own.
    """
    documents = [document for document in map(yaml_document, written) if document]
    if not documents:
        return None
    own = next((document for document in documents if str(document.get("scope")) == scope), documents[0])
    api, ctl = _section(own, "restapi"), _section(own, "ctl")

    def text_of(section: Mapping[str, Any], *names: str) -> str:
        paths = [path for path in (_text(section, name) for name in names) if path]
        return "\n".join(read(*paths)).strip() if paths else ""

    login = _section(ctl, "authentication") or _section(api, "authentication")
    pair = f"{_text(login, 'username')}:{_text(login, 'password')}"
    patronictl = Identity(
        f"Basic {base64.b64encode(pair.encode()).decode()}" if login else "",
        text_of(ctl, "certfile", "keyfile"),
        _text(ctl, "keyfile_password"),
        None if ctl.get("insecure") is True else text_of(ctl, "cacert") or text_of(api, "cafile"),
    )
    we = replace(patronictl, authorities=None)
    if not we.certificate and _text(api, "verify_client").lower() in ("required", "optional"):
        we = replace(we, certificate=text_of(api, "certfile", "keyfile"), key_password=_text(api, "keyfile_password"))
    port = _port(f"//{_text(api, 'connect_address') or _text(api, 'listen')}") or PATRONI_PORT
    return Endpoint(f"{'https' if _text(api, 'certfile') else 'http'}://{address}:{port}", we, patronictl)


def etcd_gateway(environment: str, address: str, read: ReadFiles) -> Endpoint | None:
    """The endpoint according to the environment of a running etcd, as ``/proc`` shows it.

    Its own certificate is good for a client too: etcd's JSON gateway shows it to etcd itself
    (https://etcd.io/docs/v3.5/op-guide/security/).
    """
    settings = dict(line.partition("=")[::2] for line in environment.split("\0"))
    url = settings.get("ETCD_ADVERTISE_CLIENT_URLS", "").split(",")[0].strip()
    if not url:
        return None
    wants_certificate = settings.get("ETCD_TRUSTED_CA_FILE") or settings.get("ETCD_CLIENT_CERT_AUTH") == "true"
    files = [settings.get(name, "") for name in ("ETCD_CERT_FILE", "ETCD_KEY_FILE")]
    certificate = "\n".join(read(*files)) if wants_certificate and all(files) else ""
    scheme = "https" if url.startswith("https:") else "http"
    return Endpoint(f"{scheme}://{address}:{_port(url) or ETCD_PORT}", Identity(certificate=certificate))


def wants_login(etcd: Endpoint) -> bool:
    """Whether etcd reads a key for nobody without a user."""
    with suppress_and_log(httpx.HTTPError):
        return not _post(etcd, "kv/range", {"key": base64.b64encode(b"/").decode()}).is_success
    return False


def logged_in(etcd: Endpoint, written: Iterable[str]) -> Endpoint:
    """The endpoint with the token that etcd gives for the user and the password in Patroni's files; unchanged if it
    gives none (https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/#authentication)."""
    for login in (_section(yaml_document(text), "etcd3") for text in written):
        with suppress_and_log(httpx.HTTPError, ValueError):
            body = {"name": _text(login, "username"), "password": _text(login, "password")}
            if token := _text(_post(etcd, "auth/authenticate", body).json(), "token"):
                return replace(etcd, identity=replace(etcd.identity, authorization=token))
    return etcd


def _post(etcd: Endpoint, call: str, body: Mapping[str, str]) -> httpx.Response:
    return etcd.identity.client.post(f"{etcd.url}/v3/{call}", json=body, timeout=ETCD_SECONDS)


def is_of_tls(error: httpx.HTTPError) -> bool:
    """Whether the service is there, and one side refused the other's certificate."""
    return "[SSL: " in str(error)


def _refusal(error: httpx.HTTPError) -> Refusal:
    if is_of_tls(error):
        return "tls"
    return "connection" if isinstance(error, httpx.ConnectError) else "request"


def yaml_document(text: str) -> Mapping[str, Any]:
    """A YAML file's mapping; empty if it has none."""
    try:
        document = yaml.safe_load(text)
    except (yaml.YAMLError, ValueError, RecursionError):
        return {}
    return document if isinstance(document, dict) else {}


def _section(document: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    section = document.get(name)
    return section if isinstance(section, dict) else {}


def _text(section: object, name: str) -> str:
    """The setting as text, because YAML takes a password of digits for a number; "" if there is none."""
    value = section.get(name) if isinstance(section, Mapping) else None
    return str(value) if isinstance(value, str | int | float) else ""


def _port(url: str) -> int | None:
    with suppress(ValueError):
        return urlsplit(url).port
    return None


@contextmanager
def _files(topology: Topology) -> Iterator[Callable[[Sequence[str], str], dict[str, list[str]]]]:
    """A function that reads files on those of the named nodes that run; their paths are written as for a shell.

    The connections are its own, because a cell's command may occupy the lab's.
    """
    containers = Containers(topology)
    nodes, states = Nodes(topology, containers), containers.states()

    def read(names: Sequence[str], paths: str) -> dict[str, list[str]]:
        script = (
            f'set -- {paths}\nfor file in "${{@:1:{MOST_FILES}}}"; do\n'
            f'  head -c {LARGEST_FILE_BYTES} -- "$file" 2>/dev/null | base64 -w 0; echo\ndone'
        )
        told = nodes.try_run([name for name in names if states[name] == "running"], script, timeout=READING_SECONDS)
        return {result.node: [_decoded(line) for line in result.stdout.splitlines()] for result in told if result.ok}

    try:
        yield read
    finally:
        nodes.close()


def _decoded(line: str) -> str:
    with suppress(ValueError):
        return base64.b64decode(line).decode(errors="replace")
    return ""
