"""Stateless MCP over Streamable HTTP, with one JSON response per request.

Before the SDK sees a request, these are checked in order: Host and Origin, path, method, ambiguous headers, misplaced
tokens, the bearer token (401), body size and time, strict JSON-RPC, and the token's permission for the tool (403).
Refusals use the format of `http_guard`. The tool itself checks its arguments.

OAuth metadata (RFC 9728) is published only if a token endpoint is configured, because some hosts drop their configured
Authorization header once they find it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlsplit

import mcp_types
from mcp.server.streamable_http import check_accept_headers
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send
from starlette.types import Message as Received

from capabilities.errors import CredentialError
from capabilities.token import Capability
from server.agent_api.callers import bearer
from server.agent_api.errors import GatewayRefused, Refusal, from_credential, refusal
from server.agent_api.gateway import Gateway
from server.agent_api.tools import Tools
from server.configuration.loader import Config
from server.rate_limit import Places
from server.transport.health import Health
from server.transport.http_guard import Guard, HttpRefused, bounded, document, only, security_of
from server.transport.mcp_server import CALL_TOOL, MESSAGE_BYTES_MAX, Context, Message, build, parse_message
from server.transport.token_endpoint import RESOURCE_PATH, resource_metadata

BODY_S_MAX: Final = 20.0
BODIES_BYTES_MAX: Final = 8 * MESSAGE_BYTES_MAX
"""The combined size limit of all in-flight request bodies."""
CALLS_MAX: Final = 64
"""Concurrent calls per agent. Calls can wait, and all agents share `CONNECTIONS_MAX` connections."""
CAPABILITY: Final = "remit.capability"
REALM: Final = 'Bearer realm="remit"'


def app_of(tools: Tools, config: Config, health: Health, version: str) -> ASGIApp:
    """Build the ASGI application: request checks in front of the MCP server."""
    section = config.settings.http
    server = build(tools, version, lambda context: lambda: _capability(context))
    security = security_of(section)
    protocol = server.streamable_http_app(
        streamable_http_path=section.path,
        json_response=True,
        stateless_http=True,
        max_request_body_size=MESSAGE_BYTES_MAX,
        transport_security=security,
        host=section.host,
    )
    published = Published.of(config) if config.settings.token_endpoint.enabled else None
    return Door(protocol, tools.gateway, section.path, Guard(security), health, published)


def _capability(context: Context) -> Capability:
    """Return the capability verified from this request's Authorization header."""
    found = context.request.scope[CAPABILITY] if context.request is not None else None
    assert isinstance(found, Capability), "the HTTP guard admits only authenticated requests"
    return found


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The URL and content of the metadata for clients without a token (RFC 9728 §3)."""

    paths: frozenset[str]
    url: str
    document: Mapping[str, Any]

    @classmethod
    def of(cls, config: Config) -> Published:
        """Build the metadata for the gateway's public URL."""
        audience = urlsplit(config.settings.gateway.audience)
        own = RESOURCE_PATH + audience.path
        url = f"{audience.scheme}://{audience.netloc}{own}"
        return cls(paths=frozenset({own, RESOURCE_PATH}), url=url, document=resource_metadata(config))


@dataclass(slots=True)
class Bodies:
    """Tracks the memory used by in-flight request bodies."""

    held: int = 0

    def take(self, size: int) -> None:
        if self.held + size > BODIES_BYTES_MAX:
            raise _busy()
        self.held += size

    def give(self, size: int) -> None:
        self.held -= size


class Door:
    """Authenticates and checks each request before it reaches the MCP server."""

    def __init__(
        self, inner: ASGIApp, gateway: Gateway, path: str, guard: Guard, health: Health, published: Published | None
    ) -> None:
        self._inner = inner
        self._gateway = gateway
        self._path = path
        self._guard = guard
        self._health = health
        self._published = published
        self._bodies = Bodies()
        self._places = Places(CALLS_MAX)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._inner(scope, receive, send)
            return
        await bounded(self._enter(Request(scope, receive), scope, receive, send), scope, receive, send)

    async def _enter(self, request: Request, scope: Scope, receive: Receive, send: Send) -> None:
        await self._guard(request)
        match request.url.path:
            case self._path:
                await self._call(request, scope, receive, send)
            case "/healthz":
                await _told(request, True, {"process": "alive"})(scope, receive, send)
            case "/readyz":
                await _told(request, *await self._health.ready())(scope, receive, send)
            case path if self._published is not None and path in self._published.paths:
                only(request, "GET", "HEAD")
                await document(200, self._published.document)(scope, receive, send)
            case _:
                raise HttpRefused(404, refusal("not_found"))

    async def _call(self, request: Request, scope: Scope, receive: Receive, send: Send) -> None:
        only(request, "POST")
        await self._nothing_misplaced(request)
        capability = scope[CAPABILITY] = await self._authenticated(request)
        _acceptable(request)
        with self._place(capability.claims.sub):
            async with self._body(request) as body:
                await self._within_reach(_one_message(body), capability)
                await self._inner(scope, _replay(body, receive), send)

    @contextmanager
    def _place(self, agent: str) -> Generator[None, None, None]:
        """Hold one of the agent's concurrency slots, so that it cannot starve others."""
        if not self._places.take(agent):
            raise _busy()
        try:
            yield
        finally:
            self._places.give(agent)

    async def _nothing_misplaced(self, request: Request) -> None:
        """Reject tokens in the URL, cookies or any header other than Authorization."""
        elsewhere = [value for name, value in request.headers.items() if name != "authorization"]
        try:
            await self._gateway.refuse_misplaced_tokens([request.url.query, *elsewhere])
        except GatewayRefused as error:
            raise HttpRefused(400, error.refusal) from None
        if request.url.query:
            raise HttpRefused(400, refusal("query_not_allowed"))

    async def _authenticated(self, request: Request) -> Capability:
        try:
            value = request.headers.get("authorization")
            return await self._gateway.authenticate(bearer(None if value is None else value.encode("latin-1")))
        except CredentialError as error:
            found = (await self._gateway.refuse_anonymous(from_credential(error))).refusal
        except GatewayRefused as error:
            found = error.refusal
        raise self._asking(401, found, None if found.code == "no_token" else "invalid_token")

    async def _within_reach(self, message: Message, capability: Capability) -> None:
        if isinstance(message, mcp_types.JSONRPCRequest) and message.method == CALL_TOOL:
            given = message.params or {}
            try:
                await self._gateway.check_tool(capability, str(given.get("name")), given)
            except GatewayRefused as error:
                raise self._asking(403, error.refusal, "insufficient_scope") from None

    def _asking(self, status: int, found: Refusal, error: str | None) -> HttpRefused:
        """Build a refusal that challenges the client for another token (RFC 6750 §3)."""
        asked = [REALM]
        if error is not None:
            asked += [f'error="{error}"', f'error_description="{found.code}"']
        if self._published is not None:
            asked.append(f'resource_metadata="{self._published.url}"')
        return HttpRefused(status, found, {"WWW-Authenticate": ", ".join(asked)})

    @asynccontextmanager
    async def _body(self, request: Request) -> AsyncGenerator[bytes, None]:
        """The whole body. Its bytes count as held until the block ends."""
        declared = request.headers.get("content-length")
        if declared is not None and int(declared) > MESSAGE_BYTES_MAX:
            raise _too_large()
        body = bytearray()
        try:
            await self._fill(body, request)
            yield bytes(body)
        finally:
            self._bodies.give(len(body))

    async def _fill(self, body: bytearray, request: Request) -> None:
        try:
            async with asyncio.timeout(BODY_S_MAX):
                async for chunk in request.stream():
                    if len(body) + len(chunk) > MESSAGE_BYTES_MAX:
                        raise _too_large()
                    self._bodies.take(len(chunk))
                    body += chunk
        except TimeoutError:
            raise HttpRefused(408, refusal("body_too_slow")) from None


def _acceptable(request: Request) -> None:
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind != "application/json" or request.headers.get("content-encoding", "identity") != "identity":
        raise HttpRefused(415, refusal("content_type_not_supported"))
    if not check_accept_headers(request)[0]:
        raise HttpRefused(406, refusal("not_acceptable"))
    if "mcp-session-id" in request.headers:
        raise HttpRefused(404, refusal("session_unknown"))


def _one_message(body: bytes) -> Message:
    try:
        message = parse_message(body)
    except GatewayRefused as error:
        raise HttpRefused(400, error.refusal) from None
    if not isinstance(message, mcp_types.JSONRPCRequest | mcp_types.JSONRPCNotification):
        raise HttpRefused(400, refusal("not_a_message"))
    return message


def _busy() -> HttpRefused:
    return HttpRefused(503, refusal("busy", retry_after_s=1), {"Retry-After": "1"})


def _too_large() -> HttpRefused:
    return HttpRefused(413, refusal("payload_too_large", limit=MESSAGE_BYTES_MAX))


def _replay(body: bytes, receive: Receive) -> Receive:
    """The body that was read already, then whatever follows."""
    waiting: list[Received] = [{"type": "http.request", "body": body, "more_body": False}]

    async def replayed() -> Received:
        return waiting.pop() if waiting else await receive()

    return replayed


def _told(request: Request, well: bool, told: Mapping[str, str]) -> Response:
    only(request, "GET", "HEAD")
    return document(200 if well else 503, {"ok": well, **told})
