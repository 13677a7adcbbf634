"""Finds out how to reach Patroni and etcd on a node (port, TLS, certificate and password), and sends requests to them.

**Invariant.** The first request assumes the configuration that the course sets up. Only if the service refuses it is
the configuration read on the node, as root, and the request is repeated if that gives another endpoint. So a healthy
lab costs no command, an unreachable node no more than its timeout, and a change is noticed while the lab runs.

Keys and passwords stay in this process's memory. The services' own certificates are not verified: the address is that
of a container of ours on this machine's own bridge, and what is sent there as a secret comes from the lab's nodes.
"""

from __future__ import annotations

import base64
import shlex
import ssl
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import chain
from typing import Any, Literal
from urllib.parse import urlsplit

import httpx2
import yaml

from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import POSTGRES_PORT, Topology

PATRONI_PORT = 8008
ETCD_PORT = 2379
REFUSED = (400, 401, 403)
"""The HTTP statuses for a request that came in plain HTTP, or without a password or a certificate."""
READ_AGAIN_SECONDS = 10.0
"""The least time between two readings of a configuration after the same kind of refusal: one HA loop cycle."""
READING_SECONDS = 5.0
ETCD_SECONDS = 1.5
LARGEST_FILE_BYTES = 1 << 16
MOST_FILES = 20

Refusal = Literal["connection", "tls", "request"]
"""The stage at which a service refused. If that changes, so has its configuration, however recently it was read."""
ReadFiles = Callable[..., list[str]]
"""Returns the text of each of these paths on the service's node, "" for one that can't be read."""


@dataclass(frozen=True)
class Identity:
    """The credentials of a client, and the certificates that it trusts.

    Attributes:
        authorization: The value of the ``Authorization`` header; empty for none.
        certificate: The client certificate with its key, in PEM; empty for none.
        key_password: The password of that key.
        authorities: The CA certificates, in PEM, that must have signed the service's certificate. Empty means this
            machine's CAs, and None that any certificate is accepted.
    """

    authorization: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    key_password: str = field(default="", repr=False)
    authorities: str | None = field(default=None, repr=False)

    @cached_property
    def headers(self) -> dict[str, str]:
        """The HTTP headers that authenticate a request."""
        return {"Authorization": self.authorization} if self.authorization else {}

    @cached_property
    def tls(self) -> ssl.SSLContext:
        """The TLS context with the client certificate and the trusted CAs. It does not check host names."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE if self.authorities is None else ssl.CERT_REQUIRED
        if self.authorities:
            with suppress_and_log(ssl.SSLError):  # it is damaged: nothing will be trusted
                context.load_verify_locations(cadata=self.authorities)
        elif self.authorities is not None:
            context.load_default_certs()
        if self.certificate:
            # OpenSSL wants a file: this one has no name and stays in memory. conda's Python lacks os.memfd_create.
            with tempfile.TemporaryFile(dir="/dev/shm", buffering=0) as file:
                file.write(self.certificate.encode())
                with suppress_and_log(ssl.SSLError):  # it is damaged: the service will say that it wants one
                    context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password=self.key_password)
        return context

    @cached_property
    def client(self) -> httpx2.Client:
        """The shared HTTP client for this identity.

        It keeps no connections open: one to a node that lost power would fail at its next use, although the service
        works again.
        """
        limits = httpx2.Limits(max_keepalive_connections=0)
        return httpx2.Client(trust_env=False, verify=self.tls, headers=self.headers, limits=limits)


ANYBODY = Identity()


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The URL of a service, and the credentials to use there.

    Attributes:
        url: The base URL, such as ``https://10.0.3.201:8008``.
        identity: The credentials for our own requests.
        patronictl: The credentials with which ``patronictl`` or Patroni on this node calls another node.
    """

    url: str
    identity: Identity = ANYBODY
    patronictl: Identity = ANYBODY


class Service:
    """An HTTP service on one node, whose endpoint is looked up again when it refuses a request.

    Example::

        patroni_service(lab.topology, "pg-1", scope).ask("GET", "patroni", timeout=2).json()["role"]

    Args:
        usual: The endpoint as the course sets it up.
        read: Returns the endpoint according to the node's configuration, or None if that can't be read.
        is_usual: Whether ``usual`` may be tried without reading the configuration first.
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
        """The endpoint to which requests are sent at present."""
        if not self._is_usual:
            self.look_again(self._endpoint)
        return self._endpoint

    def ask(
        self, method: str, path: str, *, timeout: float, sender: Service | None = None, **request: Any
    ) -> httpx2.Response:
        """Send a request, and repeat it once if the service refuses it and its endpoint has changed.

        Args:
            path: The path, without a leading slash.
            timeout: The HTTP timeout of each attempt, in seconds.
            sender: If given, use the credentials that ``patronictl`` has on that service's node.
            **request: Further arguments of ``httpx2.Client.request``.

        Returns:
            The response, whatever its status.

        Raises:
            httpx2.TransportError: The service can't be reached, or does not answer in time.
        """
        if sender and self.endpoint.url.startswith("https:"):
            sender.look_again(sender.endpoint)  # which certificates it trusts is only in its file
        endpoints = [(service, service.endpoint) for service in (self, sender) if service]

        def send() -> httpx2.Response:
            identity = sender.endpoint.patronictl if sender else self.endpoint.identity
            url = f"{self.endpoint.url}/{path}"
            return identity.client.request(method, url, timeout=timeout, **request)

        def endpoint_changed(refusal: Refusal = "request") -> bool:
            # A list, because any() would stop at the first change.
            changes = [service.look_again(endpoint, refusal) for service, endpoint in endpoints]
            return any(changes)

        try:
            answer = send()
            if answer.status_code not in REFUSED or not endpoint_changed():
                return answer
        except httpx2.TimeoutException:
            self._forget_token()
            raise
        except httpx2.TransportError as error:
            if not endpoint_changed(_refusal(error)):
                raise
        return send()

    def _forget_token(self) -> None:
        """Drop etcd's token, so that a later request is refused and logs in again.

        A token names a Raft index. After a restore, etcd does not refuse an old token, but waits for that index
        (``isValidSimpleToken`` in https://github.com/etcd-io/etcd/blob/release-3.5/server/auth/simple_token.go).
        """
        identity = self._endpoint.identity
        if identity.authorization and not identity.authorization.startswith("Basic "):
            self._endpoint = replace(self._endpoint, identity=replace(identity, authorization=""))
            self._read_at.pop("request", None)

    def look_again(self, refused: Endpoint, refusal: Refusal = "request") -> bool:
        """Read the node's configuration again, unless the same kind of refusal has recently caused that.

        Args:
            refused: The endpoint at which the service refused a request.
            refusal: The stage at which it refused.

        Returns:
            True if the endpoint now differs from ``refused``.
        """
        with self._reading:
            read_at = self._read_at.get(refusal, float("-inf"))
            if self._endpoint == refused and time.monotonic() - read_at > READ_AGAIN_SECONDS:
                self._endpoint = self._read() or self._endpoint
                self._read_at[refusal] = time.monotonic()
            return self._endpoint != refused


@cache
def patroni_service(topology: Topology, node: str, scope: str) -> Service:
    """Return the REST API of a node's Patroni.

    Returns:
        The service, which all callers with the same arguments share.

    Raises:
        UnknownNodeError: The lab has no such node.
    """
    address = topology.node(node).address
    port = PATRONI_PORT + topology.port - POSTGRES_PORT  # as pg_createconfig_patroni counts

    def read() -> Endpoint | None:
        with _files(topology) as files:
            others = "/etc/patroni/*.yml" if topology.port == POSTGRES_PORT else ""
            configs = files(node, f"{topology.patroni_config} {others}")
            return rest_api(configs, scope, address, lambda *paths: files(node, shlex.join(paths)))

    # A second cluster has a port of its own, and the usual one answers for the first.
    return Service(Endpoint(f"http://{address}:{port}"), read, is_usual=scope == topology.scope)


@cache
def etcd_service(topology: Topology, node: str) -> Service:
    """Return the JSON gateway of a node's etcd. If it requires a login, Patroni's user and password are used.

    Returns:
        The service, which all callers with the same arguments share.

    Raises:
        UnknownNodeError: The lab has no such node.
    """
    address = topology.node(node).address

    def read() -> Endpoint | None:
        with _files(topology) as files:
            environment = "".join(files(node, '"/proc/$(systemctl show -P MainPID etcd)/environ"'))
            endpoint = etcd_gateway(environment, address, lambda *paths: files(node, shlex.join(paths)))
            if endpoint is None or not wants_login(endpoint):
                return endpoint
            configs = (files(name, topology.patroni_config) for name in topology.postgres)
            return logged_in(endpoint, chain.from_iterable(configs))

    return Service(Endpoint(f"http://{address}:{ETCD_PORT}"), read)


def rest_api(configs: Sequence[str], scope: str, address: str, read: ReadFiles) -> Endpoint | None:
    """Derive the endpoint of Patroni's REST API from the configuration files on a node.

    The credentials are those that ``PatroniRequest`` in patroni/request.py reads. Our own requests trust any server
    certificate. If the API requires a client certificate and ``patronictl`` has none, they present the API's own.

    Args:
        configs: The text of each of Patroni's YAML files.
        scope: The cluster whose file is used. If no file has this scope, the first is used.

    Returns:
        The endpoint, or None if no file is a YAML mapping with content.
    """
    documents = [document for document in map(yaml_document, configs) if document]
    if not documents:
        return None
    config = next((document for document in documents if str(document.get("scope")) == scope), documents[0])
    api, ctl = _section(config, "restapi"), _section(config, "ctl")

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
    identity = replace(patronictl, authorities=None)
    if not identity.certificate and _text(api, "verify_client").lower() in ("required", "optional"):
        certificate = text_of(api, "certfile", "keyfile")
        identity = replace(identity, certificate=certificate, key_password=_text(api, "keyfile_password"))
    port = _port(f"//{_text(api, 'connect_address') or _text(api, 'listen')}") or PATRONI_PORT
    return Endpoint(f"{'https' if _text(api, 'certfile') else 'http'}://{address}:{port}", identity, patronictl)


def etcd_gateway(environment: str, address: str, read: ReadFiles) -> Endpoint | None:
    """Derive the endpoint of etcd's JSON gateway from the environment of the running etcd.

    etcd's own certificate is valid for a client too, because the gateway presents it to etcd itself
    (https://etcd.io/docs/v3.5/op-guide/security/).

    Args:
        environment: The content of ``/proc/PID/environ``.

    Returns:
        The endpoint, or None if the environment has no client URL.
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
    """Test whether etcd requires a login.

    Returns:
        True if etcd refuses to read a key; False if it reads it or does not answer.
    """
    with suppress_and_log(httpx2.HTTPError):
        return not _post(etcd, "kv/range", {"key": base64.b64encode(b"/").decode()}).is_success
    return False


def logged_in(etcd: Endpoint, configs: Iterable[str]) -> Endpoint:
    """Log in to etcd with the user and password in Patroni's configuration.

    See https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/#authentication.

    Args:
        configs: The text of each of Patroni's YAML files, which are tried in order.

    Returns:
        The endpoint with etcd's token, or unchanged if no login succeeds.
    """
    for login in (_section(yaml_document(text), "etcd3") for text in configs):
        with suppress_and_log(httpx2.HTTPError, ValueError):
            body = {"name": _text(login, "username"), "password": _text(login, "password")}
            if token := _text(_post(etcd, "auth/authenticate", body).json(), "token"):
                return replace(etcd, identity=replace(etcd.identity, authorization=token))
    return etcd


def _post(etcd: Endpoint, call: str, body: Mapping[str, str]) -> httpx2.Response:
    return etcd.identity.client.post(f"{etcd.url}/v3/{call}", json=body, timeout=ETCD_SECONDS)


def is_of_tls(error: httpx2.HTTPError) -> bool:
    """Recognize a TLS error: the service is reachable, but one side refused the other's certificate.

    Returns:
        True if it comes from the TLS layer.
    """
    return "[SSL: " in str(error)


def _refusal(error: httpx2.HTTPError) -> Refusal:
    if is_of_tls(error):
        return "tls"
    return "connection" if isinstance(error, httpx2.ConnectError) else "request"


def yaml_document(text: str) -> Mapping[str, Any]:
    """Parse a YAML file, tolerating errors.

    Returns:
        Its top-level mapping; empty if the text is not valid YAML or not a mapping.
    """
    try:
        document = yaml.safe_load(text)
    except (yaml.YAMLError, ValueError, RecursionError):
        return {}
    return document if isinstance(document, dict) else {}


def _section(document: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    section = document.get(name)
    return section if isinstance(section, dict) else {}


def _text(section: object, name: str) -> str:
    """Return a setting as text, because YAML parses a password of digits as a number; empty if it is missing."""
    value = section.get(name) if isinstance(section, Mapping) else None
    return str(value) if isinstance(value, str | int | float) else ""


def _port(url: str) -> int | None:
    with suppress(ValueError):
        return urlsplit(url).port
    return None


@contextmanager
def _files(topology: Topology) -> Iterator[Callable[[str, str], list[str]]]:
    """Yield a function that reads files on a node, if it runs; it takes the paths as shell words.

    It has its own SSH connections, because a cell's command may occupy the lab's.
    """
    containers = Containers(topology)
    nodes, states = Nodes(topology, containers), containers.states()

    def read(node: str, paths: str) -> list[str]:
        script = (
            f'set -- {paths}\nfor file in "${{@:1:{MOST_FILES}}}"; do\n'
            f'  head -c {LARGEST_FILE_BYTES} -- "$file" 2>/dev/null | base64 -w 0; echo\ndone'
        )
        result = nodes[node].try_run(script, timeout=READING_SECONDS) if states[node] == "running" else None
        return [_decoded(line) for line in result.stdout.splitlines()] if result is not None and result.ok else []

    with closing(nodes):
        yield read


def _decoded(line: str) -> str:
    with suppress(ValueError):
        return base64.b64decode(line).decode(errors="replace")
    return ""
