"""``workshop simulate https://…`` against a REST API that requires a client certificate."""

from __future__ import annotations

import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from labhelpers.common.errors import LabError, UsageError
from labhelpers.simulation.sources.rest_api import RestApi, TlsFiles
from tests.support.certificates import self_signed


class ConfigHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "11")
        self.end_headers()
        self.wfile.write(b'{"ttl": 40}')

    def log_message(self, *_: object) -> None:
        """Suppress the request log."""


@contextmanager
def serving(context: ssl.SSLContext) -> Iterator[int]:
    with HTTPServer(("127.0.0.1", 0), ConfigHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("tls")
    for name in ("server", "client", "stranger"):
        certificate = self_signed()
        certificate.written(folder / f"{name}.pem")
        (folder / f"{name}.crt").write_text(certificate.certificate)
        (folder / f"{name}.key").write_text(certificate.key)
    return folder


@pytest.fixture(scope="module")
def port(folder: Path) -> Iterator[int]:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=folder / "client.crt")
    context.load_cert_chain(folder / "server.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    with serving(context) as port:
        yield port


def tls_files(folder: Path, names: str) -> TlsFiles:
    return TlsFiles(*(folder / name for name in names.split()))


@pytest.mark.parametrize("names", ["server.crt client.crt client.key", "server.crt client.pem"])
def test_the_client_certificate_is_presented(folder: Path, port: int, names: str) -> None:
    assert RestApi(f"https://localhost:{port}", tls_files(folder, names)).get("/config") == {"ttl": 40}


@pytest.mark.parametrize(
    ("host", "names"),
    [
        ("localhost", "stranger.crt client.pem"),
        ("localhost", "server.crt"),
        ("localhost", "server.crt stranger.pem"),
        ("127.0.0.1", "server.crt client.pem"),
    ],
    ids=["unknown server", "no client certificate", "unknown client", "other host name"],
)
def test_tls_handshake_error_names_the_certificate_options(folder: Path, port: int, host: str, names: str) -> None:
    with pytest.raises(LabError, match=r"TLS connection .* --cacert"):
        RestApi(f"https://{host}:{port}", tls_files(folder, names)).get("/config")


@pytest.mark.parametrize("has_cert", [False, True])
def test_only_cacert_adds_an_authority(
    folder: Path, port: int, monkeypatch: pytest.MonkeyPatch, has_cert: bool
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(folder / "server.crt"))
    tls = TlsFiles(cert=folder / "client.pem" if has_cert else None)
    with pytest.raises(LabError, match="CERTIFICATE_VERIFY_FAILED"):
        RestApi(f"https://localhost:{port}", tls).get("/config")


@pytest.mark.slow
def test_authority_from_a_plain_openssl_command_is_accepted(tmp_path: Path) -> None:
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for options in (
        "-subj /CN=ca -keyout ca.key -out ca.crt",
        "-subj /CN=db -addext subjectAltName=DNS:localhost -CA ca.crt -CAkey ca.key -keyout db.key -out db.crt",
    ):
        subprocess.run(["openssl", *request.split(), *options.split()], cwd=tmp_path, check=True)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "db.crt", tmp_path / "db.key")
    with serving(context) as port:
        assert RestApi(f"https://localhost:{port}", TlsFiles(tmp_path / "ca.crt")).get("/config") == {"ttl": 40}


def test_a_key_of_another_certificate_is_refused(folder: Path) -> None:
    with pytest.raises(UsageError, match="cannot be loaded"):
        RestApi("https://localhost", tls_files(folder, "server.crt client.crt stranger.key"))


def test_certificate_option_is_refused_with_a_plain_http_url(folder: Path) -> None:
    with pytest.raises(UsageError, match="https://"):
        RestApi("http://localhost", tls_files(folder, "server.crt"))
