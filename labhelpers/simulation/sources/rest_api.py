"""Reads the configuration and the members of a running cluster from Patroni's REST API."""

from __future__ import annotations

import json
import re
import ssl
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import certifi

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import Settings, streams
from labhelpers.simulation.sources import keys
from labhelpers.simulation.sources.deployment import (
    Caveat,
    Deployment,
    configured_member,
    dynamic_settings,
    one_cluster,
)
from labhelpers.simulation.sources.documents import LARGEST_BYTES
from labhelpers.simulation.sources.hba import login_settings

RESPONSE_TIMEOUT_SECONDS = 5.0
"""The time limit for one request, from its start to its last byte."""
_LEADER_ROLES = ("leader", "promoted", "standby_leader")


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The PEM files for a REST API that uses HTTPS.

    Attributes:
        cacert: The certificates of the authorities to trust, or None for the public ones.
        cert: The client's certificate, or None if the server asks for none.
        key: The client's private key, or None if ``cert`` contains it.
    """

    cacert: Path | None = None
    cert: Path | None = None
    key: Path | None = None

    def context(self) -> ssl.SSLContext:
        """Return a TLS context that uses these files.

        Raises:
            UsageError: A file cannot be loaded, or there is a key without a certificate.
        """
        if self.key and not self.cert:
            raise UsageError(tr("--key needs --cert."))
        try:
            # Without cacert, public authorities only, whatever SSL_CERT_FILE says.
            context = ssl.create_default_context(cafile=self.cacert or certifi.where())
            if self.cacert:  # as curl does: a CA from a plain `openssl req -x509` has no key usage
                context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if self.cert:
                context.load_cert_chain(self.cert, self.key)
        except OSError as error:
            raise UsageError(
                tr("--cacert, --cert or --key cannot be loaded as PEM ({reason}).", reason=error)
            ) from None
        return context


def is_url(source: str) -> bool:
    """Return whether a source is the address of a REST API, rather than a path."""
    return bool(re.match("https?://", source, re.IGNORECASE))


def reported_version(status: Mapping[str, Any]) -> str:
    """Return Patroni's version from the answer to ``GET /patroni``; ``?`` if it has no valid one."""
    version = str(section(status, "patroni").get("version"))
    return version if re.fullmatch(r"[0-9.]{1,16}", version) else "?"


def read_rest_api(url: str, tls: TlsFiles) -> Deployment:
    """Return what one member's REST API says about its cluster.

    Args:
        url: The member's URL, such as ``http://db1:8008``.

    Raises:
        LabError: The API does not respond, or is not Patroni's.
    """
    api = RestApi(url, tls)
    config, listed_members = api.get("/config"), api.get("/cluster").get("members")
    entries = (
        [entry for entry in listed_members if section(entry).get("name")] if isinstance(listed_members, list) else []
    )
    if not entries:
        raise _no_answer(api.address, tr("it lists no members"))
    status, settings = api.get("/patroni"), dynamic_settings(config, api.address)
    reports, members = keys.account_dynamic(config, api.address), []
    for entry in entries:
        local = {
            "scope": section(status, "patroni").get("scope"),
            "name": entry["name"],
            "site": entry.get("site"),
            "tags": entry.get("tags"),
            "restapi": {"connect_address": str(entry.get("api_url", "")).rpartition("//")[2].partition("/")[0]},
            "postgresql": {"connect_address": entry.get("host") and f"{entry['host']}:{entry.get('port', 5432)}"},
        }
        members.append(replace(configured_member(local, api.address), has_file=False))
        reports += keys.account_local({"tags": local["tags"]}, api.address)
    leader = next((str(entry["name"]) for entry in entries if entry.get("role") in _LEADER_ROLES), None)
    problems = _health_problems(entries, leader, Settings.from_config(settings).maximum_lag_bytes)
    return Deployment(
        one_cluster(members),
        settings,
        tuple(dict.fromkeys(reports)),
        tuple(Caveat("unhealthy", text) for text in problems),
        lists_all_members=True,
        leader=leader,
        patroni_version=reported_version(status),
        login=login_settings(config, is_dynamic=True),
    )


def _health_problems(entries: Sequence[Mapping[str, Any]], leader: str | None, maximum_lag_bytes: int) -> Iterator[str]:
    """Yield each way in which the members in ``/cluster`` differ from the healthy ones that are simulated."""
    if leader is None:
        yield tr("The cluster has no leader, but a healthy cluster is simulated. Repair it first.")
    for entry in entries:
        name = str(entry["name"])
        state = str(entry.get("state"))
        lag = entry.get("lag")
        replica_state = "streaming" if streams(section(entry, "tags")) else "in archive recovery"
        expected = "running" if name == leader else replica_state
        if entry.get("role") == "promoted":
            yield tr("The promotion of {member} has not ended, but a healthy cluster is simulated.", member=name)
        elif state != expected:
            yield tr(
                "{member} is in the state “{state}”, but is simulated as “{expected}”. It may be unable to lead: "
                "repair it first.",
                member=name,
                state=state[:40],
                expected=expected,
            )
        elif isinstance(lag, int) and lag > maximum_lag_bytes:
            yield tr(
                "{member} lags by more than maximum_lag_on_failover, but is simulated without lag. It cannot be "
                "promoted until it catches up.",
                member=name,
            )


class RestApi:
    """A read-only client for one member's REST API.

    It sends only ``GET``, which needs no password. A password in the URL is not sent.

    Args:
        url: The member's URL, such as ``http://db1:8008``. The port defaults to 8008.

    Raises:
        UsageError: The URL is invalid, or a certificate cannot be loaded or is given for plain HTTP.
    """

    def __init__(self, url: str, tls: TlsFiles) -> None:
        try:
            parts = urlsplit(url)
            port = parts.port or 8008
        except ValueError:
            raise UsageError(tr("This is not a valid URL. Example: http://db1:8008")) from None
        if not parts.hostname:
            raise UsageError(tr("This is not a valid URL. Example: http://db1:8008"))
        name = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
        self.address = f"{parts.scheme.lower()}://{name}:{port}"
        if tls != TlsFiles() and self.address.startswith("http:"):
            raise UsageError(tr("--cacert, --cert and --key need an address that begins with https://."))
        self._verify = tls.context()

    def get(self, path: str) -> Mapping[str, Any]:
        """Return the JSON object at an endpoint.

        Args:
            path: The endpoint, such as ``/config``.

        Raises:
            LabError: The request fails, or the response is too long, too slow or not a JSON object with status 200.
        """
        import httpx2

        deadline = time.monotonic() + RESPONSE_TIMEOUT_SECONDS
        body = b""
        try:
            # No proxy, no .netrc, no redirection: the request goes to that address alone.
            with (
                httpx2.Client(
                    timeout=RESPONSE_TIMEOUT_SECONDS, verify=self._verify, trust_env=False, follow_redirects=False
                ) as client,
                client.stream("GET", self.address + path, headers={"Accept-Encoding": "identity"}) as response,
            ):
                for chunk in response.iter_raw():
                    body += chunk
                    if len(body) > LARGEST_BYTES or time.monotonic() > deadline:
                        raise _no_answer(self.address, tr("the response is too large or too slow"))
                status = response.status_code
        except (httpx2.HTTPError, httpx2.InvalidURL, ssl.SSLError) as error:
            # With TLS 1.3, a server rejects a client's certificate after the handshake, and may just disconnect.
            is_dropped = isinstance(error, httpx2.ReadError | httpx2.WriteError | httpx2.RemoteProtocolError)
            if "[SSL" in str(error) or (is_dropped and self.address.startswith("https:")):
                raise LabError(
                    tr(
                        "The TLS connection to {address} failed ({reason}). Give the server's CA with --cacert, and a "
                        "client certificate with --cert and --key.",
                        address=self.address,
                        reason=error,
                    )
                ) from None
            raise _no_answer(self.address, str(error) or type(error).__name__) from None
        try:
            document = json.loads(body)
        except (ValueError, RecursionError):
            document = None
        if status != 200 or not isinstance(document, dict):
            raise _no_answer(self.address, f"GET {path}: HTTP {status}")
        return document


def _no_answer(address: str, reason: str) -> LabError:
    return LabError(
        tr(
            "Patroni's REST API at {address} gives no usable answer ({reason}). Check the URL, or give the output of "
            "patronictl show-config instead.",
            address=address,
            reason=reason,
        )
    )
