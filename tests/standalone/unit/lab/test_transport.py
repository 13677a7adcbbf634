"""Access to a service: the defaults first, then its configured settings. The tests use real local servers."""

from __future__ import annotations

import asyncio
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx2
import pytest

from labhelpers.lab.clients import transport
from labhelpers.lab.clients.transport import (
    Endpoint,
    Identity,
    Service,
    etcd_gateway,
    logged_in,
    rest_api,
    wants_login,
)
from labhelpers.recording.collectors.sampler import request_json
from tests.support.certificates import Certificate, self_signed

Serve = Callable[..., str]
SECRET = "not-to-be-seen"


class Answers(BaseHTTPRequestHandler):
    """Patroni's ``/patroni`` for everybody, its other paths for ``u:p``, and etcd's gateway with authentication."""

    def handle(self) -> None:
        with suppress(ssl.SSLError):  # the tests first send plain HTTP to a TLS server, on purpose
            super().handle()

    def do_GET(self) -> None:
        self._say(200, {"role": "primary"})

    def do_PATCH(self) -> None:
        self._say(411 if self.headers["Authorization"] == "Basic dTpw" else 401, {})

    def do_POST(self) -> None:
        credentials = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v3/auth/authenticate":
            is_known = credentials == {"name": "patroni", "password": "1234"}
            self._say(200 if is_known else 400, {"token": "t.1"} if is_known else {"error": "authentication failed"})
        elif self.headers["Authorization"] == "t.999":  # from a Raft index that this etcd has not reached
            self.rfile.read()
        else:
            self._say(200 if self.headers["Authorization"] == "t.1" else 400, {})

    def _say(self, status: int, document: object) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Not on the terminal."""


@pytest.fixture
def serve(tmp_path: Path) -> Iterator[Serve]:
    """Starts a server and returns where it listens (``127.0.0.1:PORT``)."""
    servers = []

    def started(own: Certificate | None = None, clients: Certificate | None = None) -> str:
        server = ThreadingHTTPServer(("127.0.0.1", 0), Answers)
        if own:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(own.written(tmp_path / "own.pem"))
            if clients:
                context.load_verify_locations(cadata=clients.certificate)
                context.verify_mode = ssl.CERT_REQUIRED
            server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        servers.append(server)
        return f"127.0.0.1:{server.server_port}"

    yield started
    for server in servers:
        server.shutdown()
        server.server_close()


class Configuration:
    """A stub for the configuration on a node, which counts its reads."""

    def __init__(self, endpoint: Endpoint | None) -> None:
        self.endpoint, self.times = endpoint, 0

    def __call__(self) -> Endpoint | None:
        self.times += 1
        return self.endpoint


def test_configuration_is_not_read_while_the_service_responds(serve: Serve) -> None:
    configuration = Configuration(None)
    service = Service(Endpoint(f"http://{serve()}"), configuration)
    assert service.ask("GET", "patroni", timeout=5).json() == {"role": "primary"}
    assert configuration.times == 0


def test_etcd_token_from_before_a_restore_is_replaced(serve: Serve) -> None:
    url = f"http://{serve()}"
    service = Service(Endpoint(url, Identity("t.999")), Configuration(Endpoint(url, Identity("t.1"))))
    with pytest.raises(httpx2.TimeoutException):
        service.ask("POST", "v3/kv/range", timeout=0.2, json={})
    assert service.ask("POST", "v3/kv/range", timeout=5, json={}).is_success


def test_tls_service_is_queried_according_to_its_configuration(serve: Serve) -> None:
    address, client = serve(self_signed(), clients := self_signed()), clients
    identity = Identity(certificate=client.certificate + client.key)
    service = Service(Endpoint(f"http://{address}"), Configuration(Endpoint(f"https://{address}", identity)))
    assert service.ask("GET", "patroni", timeout=5).json() == {"role": "primary"}
    assert asyncio.run(request_json(service, "GET", "patroni", timeout=5)) == {"role": "primary"}


def test_sampler_discovers_a_changed_endpoint(serve: Serve) -> None:
    address = serve(self_signed())
    service = Service(Endpoint(f"http://{address}"), Configuration(Endpoint(f"https://{address}")))
    assert asyncio.run(request_json(service, "GET", "patroni", timeout=5)) == {"role": "primary"}


def test_transport_error_is_raised_and_configuration_read_only_once(serve: Serve) -> None:
    configuration = Configuration(None)
    service = Service(Endpoint(f"http://{serve(self_signed())}"), configuration)
    for _ in range(3):
        with pytest.raises(httpx2.TransportError):
            service.ask("GET", "patroni", timeout=5)
    assert configuration.times == 1


def test_client_follows_a_service_that_disables_tls(serve: Serve) -> None:
    """As at the end of chapter 22, where its configuration was read a few seconds before."""
    with_tls, without = serve(self_signed()), serve()
    configuration = Configuration(Endpoint(f"https://{without}"))
    service = Service(Endpoint(f"http://{with_tls}"), configuration)
    with pytest.raises(httpx2.ConnectError, match="SSL"):
        service.ask("GET", "patroni", timeout=5)
    configuration.endpoint = Endpoint(f"http://{without}")
    assert service.ask("GET", "patroni", timeout=5).json() == {"role": "primary"}


def test_configuration_is_not_read_after_a_timeout() -> None:
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        configuration = Configuration(None)
        service = Service(Endpoint(f"http://127.0.0.1:{deaf.getsockname()[1]}"), configuration)
        with pytest.raises(httpx2.TimeoutException):
            service.ask("GET", "patroni", timeout=0.1)
    assert configuration.times == 0


@pytest.mark.parametrize(("password", "status"), [("p", 411), ("another", 401)])
def test_request_needs_the_rest_api_password_of_the_target_node(serve: Serve, password: str, status: int) -> None:
    """411: it is let in, and its request has no length."""
    address = f"http://{serve()}"
    senders = rest_api([f"restapi: {{authentication: {{username: u, password: {password}}}}}"], "", "", lambda *_: [])
    own = rest_api(["restapi: {authentication: {username: u, password: p}}"], "", "", lambda *_: [])
    assert own and senders
    service = Service(Endpoint(address), Configuration(replace(own, url=address)))
    sender = Service(Endpoint(address), Configuration(replace(senders, url=address)))
    assert service.ask("PATCH", "config", content=iter(()), timeout=5, sender=sender).status_code == status


@pytest.mark.parametrize(("days", "is_trusted"), [(1, True), (-1, False)])
def test_expired_certificate_is_reported_and_the_service_still_queried(
    serve: Serve, days: int, is_trusted: bool
) -> None:
    own = self_signed(days=days)
    address = f"https://{serve(own)}"
    endpoint = rest_api(["restapi: {certfile: a}\nctl: {cacert: a}"], "", "", lambda *_: [own.certificate])
    assert endpoint
    service = Service(replace(endpoint, url=address))
    assert service.ask("GET", "patroni", timeout=5).json() == {"role": "primary"}
    if is_trusted:
        assert service.ask("GET", "patroni", timeout=5, sender=service).is_success
    else:
        with pytest.raises(httpx2.ConnectError, match="certificate has expired"):
            service.ask("GET", "patroni", timeout=5, sender=service)


def test_etcd_gives_a_token_for_patronis_password(serve: Serve) -> None:
    etcd = Endpoint(f"http://{serve()}")
    assert wants_login(etcd)
    files = ["", "etcd3: {username: patroni, password: wrong}", "etcd3: {username: patroni, password: 1234}"]
    assert not wants_login(logged_in(etcd, files))
    assert logged_in(etcd, files[:2]) == etcd


# Parsing of configuration files

TLS = """
scope: 17-main
restapi: {connect_address: "10.0.3.201:8008", certfile: /api.pem, keyfile: /api.key, verify_client: Required}
"""
SECOND = "scope: 17-shop\nrestapi: {listen: '*:8009'}"


def files(*paths: str) -> list[str]:
    return [f"({path})" for path in paths]


@pytest.mark.parametrize(
    ("written", "scope", "url", "ours", "patronictls"),
    [
        ([SECOND, "scope: 17-main"], "17-main", "http://10.0.3.9:8008", "", ""),
        (["scope: 17-main", SECOND], "17-shop", "http://10.0.3.9:8009", "", ""),
        ([TLS], "17-main", "https://10.0.3.9:8008", "(/api.pem)\n(/api.key)", ""),
        ([TLS + "ctl: {certfile: /c.pem}"], "17-main", "https://10.0.3.9:8008", "(/c.pem)", "(/c.pem)"),
        (["restapi: {connect_address: 'elsewhere.example:1'}"], "17-main", "http://10.0.3.9:1", "", ""),
        (["restapi: {connect_address: 'x:99999999'}"], "17-main", "http://10.0.3.9:8008", "", ""),
        (["restapi: 3\nctl: [a]"], "17-main", "http://10.0.3.9:8008", "", ""),
    ],
)
def test_endpoint_is_read_from_patronis_configuration(
    written: list[str], scope: str, url: str, ours: str, patronictls: str
) -> None:
    """The address is always the node's own, whatever they name."""
    endpoint = rest_api(written, scope, "10.0.3.9", files)
    assert endpoint is not None
    assert (endpoint.url, endpoint.identity.certificate, endpoint.patronictl.certificate) == (url, ours, patronictls)


@pytest.mark.parametrize("text", ["", "a: [", "- 1", "[" * 5000, "a: 2026-99-99", "\0"])
@pytest.mark.slow
def test_invalid_configuration_gives_no_endpoint(text: str) -> None:
    assert rest_api([text], "17-main", "10.0.3.9", files) is None


CERTIFICATE = "ETCD_CERT_FILE=/c\0ETCD_KEY_FILE=/k\0"


@pytest.mark.parametrize(
    ("environment", "url", "certificate"),
    [
        ("ETCD_ADVERTISE_CLIENT_URLS=http://10.0.3.101:2379\0HOME=/", "http://10.0.3.9:2379", ""),
        (CERTIFICATE + "ETCD_ADVERTISE_CLIENT_URLS=https://e1:2381,http://e1:1", "https://10.0.3.9:2381", ""),
        (
            CERTIFICATE + "ETCD_ADVERTISE_CLIENT_URLS=https://e1\0ETCD_TRUSTED_CA_FILE=/ca",
            "https://10.0.3.9:2379",
            "(/c)\n(/k)",
        ),
    ],
)
def test_endpoint_is_read_from_etcds_environment(environment: str, url: str, certificate: str) -> None:
    endpoint = etcd_gateway(environment, "10.0.3.9", files)
    assert endpoint is not None and (endpoint.url, endpoint.identity.certificate) == (url, certificate)
    assert etcd_gateway("", "10.0.3.9", files) is None, "etcd does not run"


def test_endpoint_does_not_reveal_secrets() -> None:
    configs = [f"restapi: {{certfile: /a, authentication: {{username: u, password: {SECRET}}}}}\nctl: {{certfile: /a}}"]
    endpoint = rest_api(configs, "", "", lambda *_: [SECRET])
    assert endpoint and SECRET in endpoint.identity.certificate
    assert "Basic" in endpoint.identity.authorization and "Basic" not in repr(endpoint) and SECRET not in repr(endpoint)


def test_damaged_certificate_is_treated_as_missing() -> None:
    damaged_identity = Identity(certificate="-----BEGIN", authorities="no certificate")
    assert damaged_identity.tls.verify_mode is ssl.CERT_REQUIRED
    assert transport.ANYBODY.tls.verify_mode is ssl.CERT_NONE
