"""Tells a server on this machine from one across a network."""

from ipaddress import ip_address


def is_local_host(host: str) -> bool:
    """Whether a host is a loopback address or a Unix socket. No name is resolved."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.lower() in ("", "localhost") or host.startswith(("/", "@"))
