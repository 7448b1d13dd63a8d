"""The addresses of ours in `remit.toml`: where each listens, and under which names it may be reached."""

from __future__ import annotations

from typing import Final

from pydantic import BaseModel, ConfigDict, Field

LOOPBACK: Final = frozenset({"127.0.0.1", "localhost", "::1"})
CONSOLE_NAME: Final = "remit.localhost"
"""A name of this machine that no other program answers to (RFC 6761 §6.3)."""
_LOOPBACK_NAMES: Final = ("127.0.0.1", "localhost", "[::1]")


class Section(BaseModel):
    """A closed part of the file."""

    model_config = ConfigDict(extra="forbid", strict=True, frozen=True, hide_input_in_errors=True)


class ListenerSection(Section):
    """An HTTP address of ours. TLS is a front's business.

    Every request names a host and perhaps an origin; those that are not listed are refused. Entries may end in `:*` for
    any port. On a loopback address the loopback names are allowed by themselves; elsewhere `allowed_hosts` must be set.
    """

    enabled: bool = False
    host: str = "127.0.0.1"
    port: int = Field(ge=0, le=65_535)
    allowed_hosts: tuple[str, ...] = ()
    allowed_origins: tuple[str, ...] = ()

    @property
    def local(self) -> bool:
        """Whether only this machine can reach it."""
        return self.host in LOOPBACK

    def hosts(self) -> tuple[str, ...]:
        """The Host headers that pass."""
        own = tuple(f"{name}{port}" for name in _LOOPBACK_NAMES for port in ("", ":*")) if self.local else ()
        return (*own, *self.allowed_hosts)

    def origins(self) -> tuple[str, ...]:
        """The Origin headers that pass; a request without one always does."""
        own = tuple(f"http://{name}{port}" for name in _LOOPBACK_NAMES for port in ("", ":*")) if self.local else ()
        return (*own, *self.allowed_origins)


class HttpSection(ListenerSection):
    """MCP over Streamable HTTP. `public_url`: the address that clients use, when a front is before it."""

    port: int = Field(default=8765, ge=0, le=65_535)
    path: str = Field(default="/mcp", pattern=r"^/[a-z0-9][a-z0-9/_-]{0,63}$")
    public_url: str | None = None

    def url(self) -> str | None:
        """Where clients reach it; None when only its front's owner could say."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.public_url or (f"http://{host}:{self.port}{self.path}" if self.local else None)


class TokenEndpointSection(ListenerSection):
    """Where registered clients fetch tokens: `remit issuer`. The gateway then tells clients about it (RFC 9728).

    `public_url`: the address that clients use when a front is before it; `[gateway] issuer` is the same.
    """

    port: int = Field(default=8766, ge=0, le=65_535)
    public_url: str | None = None

    def url(self) -> str:
        """The issuer's identifier, under which it is reached."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.public_url or f"http://{host}:{self.port}"


class ConsoleSection(ListenerSection):
    """Where operators look and decide in a browser: `remit console`.

    On a loopback address it has a name of its own, because browsers send what they remember of a name to every port of
    it. `public_url`: the address that people use when a front with TLS is before it; anywhere else browsers refuse to
    sign.
    """

    port: int = Field(default=8767, ge=0, le=65_535)
    public_url: str | None = Field(default=None, pattern=r"^https://[a-z0-9.-]+(:[0-9]{1,5})?$")

    def url(self, port: int) -> str:
        """Where people open it."""
        return self.public_url or f"http://{CONSOLE_NAME if self.local else self.host}:{port}"

    def hosts(self) -> tuple[str, ...]:
        """The Host headers that pass."""
        own = (CONSOLE_NAME, f"{CONSOLE_NAME}:*") if self.local else ()
        public = (self.public_url.removeprefix("https://"),) if self.public_url else ()
        return (*super().hosts(), *own, *public)

    def origins(self) -> tuple[str, ...]:
        """The Origin headers that pass."""
        own = (f"http://{CONSOLE_NAME}", f"http://{CONSOLE_NAME}:*") if self.local else ()
        return (*super().origins(), *own, *((self.public_url,) if self.public_url else ()))


class MetricsSection(ListenerSection):
    """Figures for Prometheus, of everybody who works on this journal; exported by `serve` over HTTP."""

    port: int = Field(default=9464, ge=0, le=65_535)
