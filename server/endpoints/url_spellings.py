"""The spellings of the gateway's URL that OAuth clients may use.

A client compares the URL in the metadata with the one that it connected to, and names it when it asks for a token.
`localhost` and `127.0.0.1` are the same listener, so both are accepted. The audience in a token has only one spelling.
"""

from urllib.parse import urlsplit

from server.configuration.listeners import HttpSection


def gateway_urls(section: HttpSection) -> list[str]:
    """Return the gateway's URL, and then its other spellings."""
    url = section.url()
    if url is None:
        return []
    if section.public_url is not None:
        return [url]
    # A listener has one address: `localhost` reaches it, but the other protocol's loopback address does not.
    others = ("127.0.0.1",) if section.host == "localhost" else ("localhost",)
    return [url, *(f"http://{host}:{section.port}{section.path}" for host in others)]


def names_gateway(section: HttpSection, resource: str) -> bool:
    """Whether a resource indicator (RFC 8707) is a spelling of the gateway's URL."""
    return resource.removesuffix("/") in (url.removesuffix("/") for url in gateway_urls(section))


def urls_by_host(section: HttpSection) -> dict[str, str]:
    """Return each spelling by the Host header of a client that uses it."""
    return {urlsplit(url).netloc: url for url in gateway_urls(section)}
