"""Split URLs, and tell public IP addresses from private ones."""

import ipaddress
from typing import Final
from urllib.parse import urlsplit

_NAT64: Final = ipaddress.ip_network("64:ff9b::/96")
_UNICAST: Final = ipaddress.ip_network("2000::/3")
"""The assignable range (IANA, IPv6 Global Unicast Address Assignments)."""
_NOBODYS: Final = tuple(map(ipaddress.ip_network, ("192.0.0.0/24", "192.88.99.0/24", "3fff::/20")))
"""Ranges reserved for protocols and documentation that some Python versions do not recognize."""
_PLACEHOLDERS: Final = ipaddress.ip_network("198.18.0.0/15")
"""Reserved for benchmarks (RFC 2544). A proxy in fake-IP mode resolves every name to an address in it."""


def is_proxy_placeholder(address: str) -> bool:
    """Whether a name that resolves to this address was probably resolved by a proxy. Its real address is unknown."""
    found = ipaddress.ip_address(address.partition("%")[0])
    if isinstance(found, ipaddress.IPv6Address):
        return found.ipv4_mapped is not None and found.ipv4_mapped in _PLACEHOLDERS
    return found in _PLACEHOLDERS


def is_public(address: str) -> bool:
    """Whether the address is public: not private, not local, and not a tunnel to either."""
    found = ipaddress.ip_address(address.partition("%")[0])
    if isinstance(found, ipaddress.IPv6Address):
        inner = found.ipv4_mapped or found.sixtofour or (found.teredo[1] if found.teredo else None)
        if found in _NAT64:
            inner = ipaddress.IPv4Address(int(found) & 0xFFFF_FFFF)
        if inner is not None:
            return is_public(str(inner))
        if found not in _UNICAST:
            return False
    return found.is_global and not found.is_multicast and not any(found in network for network in _NOBODYS)


def path_and_query(address: str) -> str:
    """Return the URL's path and query."""
    parts = urlsplit(address)
    return f"{parts.path or '/'}{'?' if parts.query else ''}{parts.query}"
