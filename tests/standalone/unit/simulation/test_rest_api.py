"""``workshop simulate https://…`` against a REST API that requires a client certificate."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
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
    with HTTPServer(("127.0.0.1", 0), ConfigHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.server_port
        server.shutdown()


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


def test_only_an_option_adds_an_authority(folder: Path, port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(folder / "server.crt"))
    with pytest.raises(LabError, match="CERTIFICATE_VERIFY_FAILED"):
        RestApi(f"https://localhost:{port}", TlsFiles()).get("/config")


def test_a_key_of_another_certificate_is_refused(folder: Path) -> None:
    with pytest.raises(UsageError, match="cannot be loaded"):
        RestApi("https://localhost", tls_files(folder, "server.crt client.crt stranger.key"))


def test_certificate_option_is_refused_with_a_plain_http_url(folder: Path) -> None:
    with pytest.raises(UsageError, match="https://"):
        RestApi("http://localhost", tls_files(folder, "server.crt"))
