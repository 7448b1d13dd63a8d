"""Reads the certificates that a server presents, without logging in."""

import hashlib
import ssl

from remit import client_tls_context


class ProbeFinished(ssl.SSLError):
    """Ends a connection after its TLS handshake, before the driver can send a login."""


def probing(context: ssl.SSLContext, chain: list[bytes]) -> ssl.SSLContext:
    """Make the context end each connection after the handshake, and add the certificates to `chain` in DER form."""

    class Probe(ssl.SSLObject):
        def do_handshake(self) -> None:
            super().do_handshake()
            chain.extend(self.get_unverified_chain())
            raise ProbeFinished

    context.sslobject_class = Probe
    return context


def fingerprint(certificate: bytes) -> str:
    """Return the value of `ssl-pin` for a certificate in DER form."""
    return hashlib.sha256(certificate).hexdigest()


def trusting(certificate: bytes, *, check_hostname: bool) -> ssl.SSLContext:
    """Return a context that accepts only this certificate and those that it has issued."""
    return client_tls_context(ca_pem=ssl.DER_cert_to_PEM_cert(certificate), check_hostname=check_hostname)
