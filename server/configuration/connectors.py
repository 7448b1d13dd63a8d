"""Derives the listener and token settings that `[team]` and `[connectors]` imply."""

from urllib.parse import urlsplit

from server.configuration.listeners import HttpSection, TokenEndpointSection
from server.configuration.settings import Settings


def with_connectors(settings: Settings) -> Settings:
    """Enable the token endpoint, fill in unset public URLs, and replace the placeholder issuer and audience."""
    settings = _with_team_url(settings)
    if not settings.connectors.enabled:
        return settings
    http, endpoint = settings.http, settings.token_endpoint.model_copy(update={"enabled": True})
    if origin := settings.connectors.public_url:
        http, endpoint = _with_public_url(http, origin, http.path), _with_public_url(endpoint, origin, "")
    urls = {"issuer": endpoint.url(), "audience": http.url()}
    claims = {name: url for name, url in urls.items() if url and ".remit.invalid/" in getattr(settings.gateway, name)}
    gateway = settings.gateway.model_copy(update=claims)
    return settings.model_copy(update={"http": http, "token_endpoint": endpoint, "gateway": gateway})


def _with_team_url(settings: Settings) -> Settings:
    """Put every public endpoint of a shared server at its one URL."""
    if settings.team.url is None:
        return settings
    url = settings.team.url.removesuffix(":443")  # browsers and OAuth clients leave the default port out
    mcp_url = url + settings.http.path
    implied: dict[str, dict[str, object]] = {
        "team": {"url": url},
        "connectors": {"enabled": True, "public_url": url},
        "console": {"enabled": True, "public_url": url},
        "token_endpoint": {"public_url": url},
        "http": {"public_url": mcp_url},
        "gateway": {"issuer": url, "audience": mcp_url},
    }
    sections = {name: getattr(settings, name).model_copy(update=keys) for name, keys in implied.items()}
    return settings.model_copy(update=sections)


def _with_public_url[Listener: (HttpSection, TokenEndpointSection)](
    section: Listener, origin: str, path: str
) -> Listener:
    hosts = (*section.allowed_hosts, urlsplit(origin).netloc)
    return section.model_copy(update={"public_url": section.public_url or origin + path, "allowed_hosts": hosts})
