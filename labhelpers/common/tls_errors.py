"""Gives the remedy for the reason why a TLS connection was refused.

The messages are those of OpenSSL 3 (as Python and libpq quote them), of PostgreSQL 17, and of Go, which etcd is
written in.
"""

from __future__ import annotations

import re

from labhelpers.common.i18n import LazyText

_REMEDIES = {
    r"certificate (has )?expired|expired certificate": LazyText(
        "a certificate has expired, or a clock is wrong: compare date with openssl x509 -noout -dates -in FILE, and "
        "renew the certificate"
    ),
    r"not yet valid": LazyText(
        "a certificate is not valid yet: compare date with openssl x509 -noout -dates -in FILE, and correct the clock "
        "or issue the certificate again"
    ),
    r"certificate revoked|revoked certificate": LazyText("a certificate is revoked: issue a new one"),
    r"(hostname|IP address) mismatch|certificate .*does not match host name|hostname .* doesn't match": LazyText(
        "the server's certificate is for another name: connect by a name that it has (openssl x509 -noout -ext "
        "subjectAltName -in FILE), or issue it again with this name"
    ),
    r"self.signed certificate|unable to get (local )?issuer": LazyText(
        "the client does not trust the CA that signed the server's certificate: give the client that CA (cacert for "
        "Patroni, sslrootcert for PostgreSQL)"
    ),
    r"alert unknown ca|unknown (certificate )?authority": LazyText(
        "the other side does not trust the CA that signed this certificate: add that CA to its trusted ones, or use a "
        "certificate from a CA that it trusts"
    ),
    r"certificate required|requires a valid client certificate|didn't provide a certificate": LazyText(
        "the server requires a client certificate: give the client one, with its key (cert and key for etcd3, "
        "certfile and keyfile for ctl, sslcert and sslkey for PostgreSQL)"
    ),
    r"(alert|tls:) (bad|unsupported|unknown) certificate|certificate authentication failed": LazyText(
        "the server refuses the client's certificate, or received none: check that the client has one, and its name, "
        "issuer and purpose (openssl x509 -noout -subject -issuer -purpose -in FILE)"
    ),
    r"key.values.mismatch": LazyText("the private key does not belong to the certificate: use the matching pair"),
    r"private key file .* (has group or world access|must be owned by)": LazyText(
        "the private key must belong to postgres and be closed to others: chown postgres FILE; chmod 600 FILE"
    ),
    r"certificate file .* does not exist|could not (load|read|access) .*(certificate|private key) file": LazyText(
        "a certificate or key file is missing or unreadable: correct its path, its contents or its permissions"
    ),
    r"wrong.version.number|record.layer.failure|server does not support SSL": LazyText(
        "the client uses TLS and the server does not: turn TLS on in the server, or off in the client"
    ),
    r"alert protocol version|SSL.*unsupported protocol|no shared cipher": LazyText(
        "the two sides have no TLS version or cipher in common: compare their minimum versions and their ciphers"
    ),
    r"certificate verify failed": LazyText(
        "the client refuses the server's certificate, and does not say why: openssl verify -CAfile CA_FILE FILE shows "
        "whether it has expired or comes from another CA"
    ),
}
"""The remedies by pattern. The first match decides, so the message without a reason comes last."""
TLS_ERROR = re.compile("|".join(_REMEDIES), re.IGNORECASE)


def tls_remedy(message: str) -> str:
    """Return the cause of a TLS error and its remedy, in the user's language.

    Returns:
        A sentence without a final period; empty if the message names no known TLS error.
    """
    return next((str(remedy) for pattern, remedy in _REMEDIES.items() if re.search(pattern, message, re.I)), "")
