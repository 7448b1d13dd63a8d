"""Settings of Remit's HTTP listeners: their addresses and the host names they accept."""

from typing import Annotated, Final
from urllib.parse import quote, urlsplit

from pydantic import BaseModel, ConfigDict, Field

from _remit.urls import LOOPBACK

CONSOLE_NAME: Final = "remit.localhost"
"""A name of this machine that no other program answers to (RFC 6761 §6.3)."""
_LOOPBACK_NAMES: Final = ("127.0.0.1", "localhost", "[::1]")


class ConfigSection(BaseModel):
    """A table of `remit.toml`. Unknown keys and values of the wrong type are rejected."""

    model_config = ConfigDict(extra="forbid", strict=True, frozen=True, hide_input_in_errors=True)


class ListenerSection(ConfigSection):
    """An HTTP listener. Use a reverse proxy for TLS. Requests with an unlisted Host or Origin are rejected."""

    enabled: bool = False
    """Turn this listener on."""
    host: str = "127.0.0.1"
    """Address to listen on."""
    port: int = Field(ge=0, le=65_535)
    """Port to listen on."""
    allowed_hosts: tuple[str, ...] = ()
    """Accepted Host headers; `:*` matches any port. Required unless `host` is a loopback address."""
    allowed_origins: tuple[str, ...] = ()
    """Accepted Origin headers besides Remit's own; `:*` matches any port. On loopback, loopback origins pass."""

    @property
    def local(self) -> bool:
        """Whether only this machine can reach it."""
        return self.host in LOOPBACK

    def hosts(self) -> tuple[str, ...]:
        """The Host headers that are allowed."""
        own = tuple(f"{name}{port}" for name in _LOOPBACK_NAMES for port in ("", ":*")) if self.local else ()
        return (*own, *self.allowed_hosts)

    def origins(self) -> tuple[str, ...]:
        """The allowed Origin headers. A request without one is always allowed."""
        own = tuple(f"http://{name}{port}" for name in _LOOPBACK_NAMES for port in ("", ":*")) if self.local else ()
        return (*own, *self.allowed_origins)


def _own_origins(allowed_hosts: tuple[str, ...], public_url: str | None) -> tuple[str, ...]:
    """Return the origins of a listener's own addresses. Only loopback is reached without TLS."""
    origins = []
    for host in allowed_hosts:
        is_loopback = host in _LOOPBACK_NAMES or host.rpartition(":")[0] in _LOOPBACK_NAMES
        origins.append(f"http://{host}" if is_loopback else f"https://{host}")
    if public_url:
        parts = urlsplit(public_url.lower())
        origins.append(f"{parts.scheme}://{parts.netloc}")
    return tuple(origin.removesuffix(":443" if origin.startswith("https:") else ":80") for origin in origins)


class HttpSection(ListenerSection):
    """The MCP endpoint (Streamable HTTP). When it is enabled, `remit serve` uses HTTP instead of stdio."""

    port: int = Field(default=8765, ge=0, le=65_535)
    """Port to listen on."""
    path: str = Field(default="/mcp", pattern=r"^/[a-z0-9][a-z0-9/_-]{0,63}$")
    """URL path of the endpoint."""
    public_url: str | None = None
    """URL that clients use when the endpoint is behind a reverse proxy."""
    drain_s: float = Field(default=0.0, ge=0, le=300)
    """Time for which the gateway keeps serving after SIGTERM while `/readyz` fails, so that a load balancer notices."""

    def url(self) -> str | None:
        """The URL for clients, or None if it depends on a reverse proxy."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.public_url or (f"http://{host}:{self.port}{self.path}" if self.local else None)

    def origins(self) -> tuple[str, ...]:
        """The Origin headers that are allowed."""
        return (*super().origins(), *_own_origins(self.allowed_hosts, self.public_url))


class TokenEndpointSection(ListenerSection):
    """The OAuth token endpoint served by `remit issuer`. The gateway advertises it to clients (RFC 9728)."""

    port: int = Field(default=8766, ge=0, le=65_535)
    """Port to listen on."""
    public_url: str | None = None
    """URL that clients use behind a reverse proxy. Must equal `[gateway] issuer`."""

    def url(self) -> str:
        """The issuer's identifier and URL."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.public_url or f"http://{host}:{self.port}"

    def origins(self) -> tuple[str, ...]:
        """The Origin headers that are allowed."""
        return (*super().origins(), *_own_origins(self.allowed_hosts, self.public_url))


class ConsoleSection(ListenerSection):
    """The web console served by `remit console`.

    On loopback it uses its own host name, because browsers send a host's cookies to all of its ports.
    """

    port: int = Field(default=8767, ge=0, le=65_535)
    """Port to listen on."""
    public_url: str | None = Field(default=None, pattern=r"^https://[a-z0-9.-]+(:[0-9]{1,5})?$")
    """HTTPS URL of the reverse proxy, also used in links to the console. Required unless `host` is loopback."""

    def url(self, port: int) -> str:
        """The console's URL."""
        return self.public_url or f"http://{CONSOLE_NAME if self.local else self.host}:{port}"

    def origin(self) -> str | None:
        """Return the console's origin as browsers report it, or None if its address is unknown."""
        return self.url(self.port).removesuffix(":443" if self.public_url else ":80") if self.link() else None

    def link(self, *path: str) -> str | None:
        """Return the URL of a page, such as `link("approvals", command_id)`. Opening it requires a login.

        Return None if the console's address is unknown. `public_url` is enough, because it may run on another host.
        """
        if self.public_url is None and not (self.enabled and self.port):
            return None
        return f"{self.url(self.port)}/{'/'.join(quote(part, safe='') for part in path)}"

    def hosts(self) -> tuple[str, ...]:
        """The Host headers that are allowed."""
        own = (CONSOLE_NAME, f"{CONSOLE_NAME}:*") if self.local else ()
        public = (self.public_url.removeprefix("https://"),) if self.public_url else ()
        return (*super().hosts(), *own, *public)

    def origins(self) -> tuple[str, ...]:
        """The Origin headers that are allowed."""
        own = (f"http://{CONSOLE_NAME}", f"http://{CONSOLE_NAME}:*") if self.local else ()
        return (*super().origins(), *own, *((self.public_url,) if self.public_url else ()))


class ConnectorsSection(ConfigSection):
    """OAuth sign-in for remote MCP clients, such as the connectors of Claude and ChatGPT."""

    enabled: bool = False
    """Serve the authorization-code flow from `remit issuer`. This also enables `[token_endpoint]`."""
    public_url: str | None = Field(default=None, pattern=r"^https://[a-z0-9.-]+(:[0-9]{1,5})?$")
    """HTTPS URL of one reverse proxy for both `[http]` and `[token_endpoint]`, without a path."""
    redirect_origins: tuple[Annotated[str, Field(pattern=r"^[a-z][a-z0-9.+-]*://[a-z0-9.-]+(:[0-9]{1,5})?$")], ...] = (
        "https://claude.ai",
        "https://claude.com",
        "https://chatgpt.com",
        "https://www.cursor.com",
        "cursor://anysphere.cursor-mcp",
        "https://vscode.dev",
        "https://insiders.vscode.dev",
    )
    """Origins that may receive authorization codes. Loopback addresses are always allowed."""
    refresh_grace_s: int = Field(default=300, ge=0, le=900)
    """Seconds for which a used refresh token is still accepted, because clients refresh in parallel."""
    uses: int = Field(default=20, ge=1, le=1_000_000)
    """Maximum number of proposals per access token."""
    open: int = Field(default=10, ge=1, le=1_000_000)
    """Maximum number of unfinished commands per access token."""


class MetricsSection(ListenerSection):
    """The Prometheus endpoint, served by `remit serve --http`. It covers all processes that use the journal.

    REMIT_METRICS_ADDRESS, such as `10.0.0.5:9464`, turns it on at that address and allows that Host.
    """

    port: int = Field(default=9464, ge=0, le=65_535)
    """Port to listen on."""
