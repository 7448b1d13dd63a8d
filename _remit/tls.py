"""Builds the TLS context of every client, so that all of them accept the same certificates on every Python."""

import os
import re
import ssl
from contextlib import suppress
from pathlib import Path
from typing import Final

_HASHED_NAME: Final = re.compile(r"[0-9a-f]{8}\.\d+")
"""The only files that OpenSSL reads from a folder of authorities."""
_CERTIFICATE: Final = re.compile(rb"-----BEGIN ((?:TRUSTED )?CERTIFICATE)-----.*?-----END \1-----", re.DOTALL)


def client_tls_context(
    *,
    ca_file: str | None = None,
    ca_pem: str | None = None,
    verify: bool = True,
    check_hostname: bool = True,
) -> ssl.SSLContext:
    """Return a new context for TLS 1.2 or later. By default, it trusts the system's certificate authorities.

    If the system has none, as with python.org's Python for macOS, it trusts the public ones in `certifi`. It never does
    so when SSL_CERT_FILE or SSL_CERT_DIR is set.

    Unlike `ssl.create_default_context`, it ignores SSLKEYLOGFILE, and accepts an authority without a key usage, such
    as one from a plain `openssl req -x509`.

    Args:
        ca_file: A PEM file with the authorities to trust instead. They may be intermediate ones.
        ca_pem: The same as text.
        verify: If false, any certificate is accepted.
        check_hostname: If false, a certificate from the given authorities may be for any host. Without them, the name
            is still checked, because anyone can get a certificate from a public authority.

    Raises:
        OSError: The authorities cannot be read.
        ValueError: `ca_pem` is empty.
    """
    context = context_without_trust()
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif not ca_file and ca_pem is None:
        context.load_default_certs()
        if not context.cert_store_stats()["x509"] and not _is_store_chosen() and not _files_in_system_folder():
            context.load_verify_locations(cafile=_public_authorities_file())
    else:
        context.load_verify_locations(cafile=ca_file or None, cadata=ca_pem)
        context.check_hostname = check_hostname
    return context


def context_without_trust() -> ssl.SSLContext:
    """Return a context that accepts no certificate. It saves loading the system's where TLS will not be used."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # noqa: TID251 (the one place)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def default_authorities_pem() -> bytes:
    """Return the authorities that are trusted by default, for a program that takes them in one file.

    A context cannot list them, because it reads a folder's files only when a handshake needs them.
    """
    bundle = ssl.get_default_verify_paths().cafile
    files = [Path(bundle)] if bundle else []
    # Python's own clients add the system's folder even to a chosen file, but the operator meant to replace it.
    if _openssl_variable("SSL_CERT_DIR") or not _openssl_variable("SSL_CERT_FILE"):
        files += _files_in_system_folder()
    certificates = _read_certificates(files)
    if not certificates and not _is_store_chosen():
        certificates = _read_certificates([Path(_public_authorities_file())])
    return b"".join(certificate + b"\n" for certificate in certificates)


def _openssl_variable(name: str) -> str:
    return os.environ.get(name, "")  # noqa: TID251 (OpenSSL reads it from there, whatever Remit's configuration says)


def _is_store_chosen() -> bool:
    return bool(_openssl_variable("SSL_CERT_FILE") or _openssl_variable("SSL_CERT_DIR"))


def _files_in_system_folder() -> list[Path]:
    """SSL_CERT_DIR replaces the system's folder, and may list several."""
    folders = _openssl_variable("SSL_CERT_DIR") or ssl.get_default_verify_paths().capath or ""
    files = []
    for folder in filter(None, folders.split(os.pathsep)):
        with suppress(OSError):  # OpenSSL skips such a folder too
            files += [path for path in sorted(Path(folder).iterdir()) if _HASHED_NAME.fullmatch(path.name)]
    return files


def _read_certificates(files: list[Path]) -> list[bytes]:
    """Return each certificate once, and nothing else: such a file may also hold a private key."""
    certificates = []
    for file in files:
        with suppress(OSError):  # such as a link to an authority that was removed
            certificates += [found[0] for found in _CERTIFICATE.finditer(file.read_bytes())]
    return list(dict.fromkeys(certificates))


def _public_authorities_file() -> str:
    import certifi  # most systems never need it

    return certifi.where()
