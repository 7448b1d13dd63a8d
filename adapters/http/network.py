"""Outbound network settings shared by all HTTP clients: the proxy and the trusted certificate authorities.

Proxy variables in the environment are ignored, so that credentials only travel where the configuration says.
"""

import ipaddress
import ssl
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final
from urllib.parse import unquote, urlsplit

from _remit.tls import client_tls_context
from _remit.urls import LOOPBACK

_CAUSES_MAX: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Proxy:
    """An HTTP proxy. `url` has no credentials; `login` is the user and password for Basic authentication."""

    url: str
    login: tuple[str, str] | None = field(default=None, repr=False)

    @classmethod
    def parse(cls, url: str) -> Proxy:
        """Parse `http(s)://[user:password@]host[:port]`. The ValueError for any other form omits the URL."""
        try:
            parts = urlsplit(url)
            valid = parts.scheme in ("http", "https") and (parts.hostname or "").encode("idna") and parts.port != 0
        except ValueError:
            valid = False
        if not valid or parts.path.strip("/") or parts.query or parts.fragment or " " in url or not url.isprintable():
            raise ValueError("the proxy must have the form http://host:port or https://host:port")
        login = None if parts.username is None else (unquote(parts.username), unquote(parts.password or ""))
        return cls(url=f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}", login=login)


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkSettings:
    """How to reach external systems.

    no_proxy: domains (with their subdomains), IP addresses and CIDR ranges to connect to directly.
    ca_file: PEM certificates to trust in addition to those of the operating system.
    """

    proxy: Proxy | None = None
    no_proxy: tuple[str, ...] = LOOPBACK
    ca_file: str | None = None

    def proxy_for(self, host: str) -> Proxy | None:
        """Return the proxy for this host, or None for a direct connection."""
        return None if any(_no_proxy_matches(entry.lower(), host.lower()) for entry in self.no_proxy) else self.proxy


DIRECT: Final = NetworkSettings()


def _no_proxy_matches(entry: str, host: str) -> bool:
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return entry == "*" or f".{host}".endswith(f".{entry.lstrip('*.')}")


@lru_cache(maxsize=16)
def tls_context(*, only: str | None = None, also: str | None = None) -> ssl.SSLContext:
    """Return a verifying TLS 1.2+ context. The CA file `only` replaces the system's certificates; `also` adds to them.

    It is for HTTP, and is cached because loading certificates takes tens of milliseconds. Raises OSError if a file is
    unreadable or contains no PEM certificate.
    """
    context = client_tls_context(ca_file=only)
    context.set_alpn_protocols(["http/1.1"])
    if also:
        context.load_verify_locations(cafile=also)
    return context


def is_certificate_error(error: BaseException | None) -> bool:
    """Return whether a failed certificate check caused this error. HTTP libraries wrap it several times."""
    for _ in range(_CAUSES_MAX):
        if error is None or isinstance(error, ssl.SSLCertVerificationError):
            return error is not None
        error = error.__cause__ or error.__context__
    return False
