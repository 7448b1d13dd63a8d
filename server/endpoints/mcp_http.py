"""Stateless MCP over Streamable HTTP, with one JSON response per request.

Before the SDK sees a request, these are checked in order: Host and Origin, path, method, ambiguous headers, misplaced
tokens, the bearer token (401), body size and time, strict JSON-RPC, and the token's permission for the tool (403).
Refusals use the format of `http_guard`. The tool itself checks its arguments.

OAuth metadata (RFC 9728) is published only if a token endpoint is configured, because some hosts drop their configured
Authorization header once they find it.
"""

import asyncio
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, Final
from urllib.parse import urlsplit

import mcp_types
from mcp.server.streamable_http import check_accept_headers
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send
from starlette.types import Message as Received

from _remit.error_codes import ErrorCode
from capabilities.errors import CredentialError
from capabilities.token import Capability
from execution.text.picture_advice import UPLOAD_PATH
from server.configuration.loader import Config
from server.endpoints.bot_requests import BotRequests, HeldResponse
from server.endpoints.http_guard import (
    HttpRefused,
    RequestGuard,
    allowed_hosts_and_origins,
    extend_time_limit,
    handle_with_timeout,
    json_response,
    require_method,
)
from server.endpoints.mcp_server import (
    CALL_TOOL,
    MESSAGE_BYTES_MAX,
    Context,
    Message,
    build_mcp_server,
    error_body,
    parse_message,
)
from server.endpoints.monitoring.health import HealthEndpoints
from server.endpoints.slow_reads import READ_S_MAX, is_wrapped_read
from server.endpoints.token_endpoint import RESOURCE_PATH, resource_metadata
from server.endpoints.uploads import Uploads
from server.endpoints.url_spellings import urls_by_host
from server.gateway.callers import bearer_token
from server.gateway.errors import GatewayRefused, Refusal, credential_refusal, standard_refusal
from server.gateway.gateway import Gateway
from server.gateway.tools import GatewayTools
from server.rate_limit import ConcurrencyLimiter

BODY_S_MAX: Final = 20.0
BODIES_BYTES_MAX: Final = 8 * MESSAGE_BYTES_MAX
"""The combined size limit of all in-flight request bodies."""
CALLS_MAX: Final = 64
"""Concurrent calls per agent. Calls can wait, and all agents share `CONNECTIONS_MAX` connections."""
CAPABILITY: Final = "remit.capability"
REALM: Final = 'Bearer realm="remit"'


def build_mcp_app(tools: GatewayTools, config: Config, health: HealthEndpoints, version: str) -> ASGIApp:
    """Build the ASGI application: request checks in front of the MCP server."""
    section = config.settings.http
    server = build_mcp_server(tools, version, lambda context: lambda: _verified_capability(context))
    security = allowed_hosts_and_origins(section)
    protocol = server.streamable_http_app(
        streamable_http_path=section.path,
        json_response=True,
        stateless_http=True,
        max_request_body_size=MESSAGE_BYTES_MAX,
        transport_security=security,
        host=section.host,
    )
    published = ResourceMetadata.of(config) if config.settings.token_endpoint.enabled else None
    guard = RequestGuard(security)
    bots = BotRequests(config)
    intents = tools.reads.catalog.intents.values() if tools.reads else ()
    servers = tools.reads.catalog.servers.values() if tools.reads else ()
    uploads = Uploads(
        gateway=tools.gateway,
        store=health.store,
        clock=health.clock,
        settings=bots.current_settings,
        grants={each.grant for each in intents if each.takes_pictures},
        table_grants={each.grant for each in servers if each.takes_files},
    )
    return McpRequestGuard(protocol, tools.gateway, section.path, guard, health, published, bots=bots, uploads=uploads)


def _verified_capability(context: Context) -> Capability:
    """Return the capability verified from this request's Authorization header."""
    found = context.request.scope[CAPABILITY] if context.request is not None else None
    assert isinstance(found, Capability), "the HTTP guard admits only authenticated requests"
    return found


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceMetadata:
    """The URL and content of the metadata for clients without a token (RFC 9728 §3)."""

    paths: frozenset[str]
    url: str
    document: Mapping[str, Any]
    urls_by_host: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, config: Config) -> ResourceMetadata:
        """Build the metadata for the gateway's public URL."""
        audience = urlsplit(config.settings.http.url() or config.settings.gateway.audience)
        own = RESOURCE_PATH + audience.path
        url = f"{audience.scheme}://{audience.netloc}{own}"
        return cls(
            paths=frozenset({own, f"{own}/", RESOURCE_PATH}),
            url=url,
            document=resource_metadata(config),
            urls_by_host=urls_by_host(config.settings.http),
        )

    def for_host(self, host: str) -> ResourceMetadata:
        """Spell the gateway's URL as the client does. An unknown Host header is never repeated."""
        resource = self.urls_by_host.get(host)
        if resource is None:
            return self
        url = urlsplit(self.url)._replace(netloc=host).geturl()
        return replace(self, url=url, document={**self.document, "resource": resource})


@dataclass(slots=True)
class BodyMemoryBudget:
    """Tracks the memory used by in-flight request bodies."""

    held: int = 0

    def reserve(self, size: int) -> None:
        if self.held + size > BODIES_BYTES_MAX:
            raise _busy_error()
        self.held += size

    def release(self, size: int) -> None:
        self.held -= size


class McpRequestGuard:
    """Authenticates and checks each request before it reaches the MCP server."""

    def __init__(
        self,
        inner: ASGIApp,
        gateway: Gateway,
        path: str,
        guard: RequestGuard,
        health: HealthEndpoints,
        published: ResourceMetadata | None,
        *,
        bots: BotRequests | None = None,
        uploads: Uploads | None = None,
    ) -> None:
        self._inner = inner
        self._gateway = gateway
        self._path = path
        self._guard = guard
        self._health = health
        self._published = published
        self._bots = bots
        self._uploads = uploads
        self._bodies = BodyMemoryBudget()
        self._places = ConcurrencyLimiter(CALLS_MAX)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._inner(scope, receive, send)
            return
        await handle_with_timeout(
            self._route_request(Request(scope, receive), scope, receive, send), scope, receive, send
        )

    async def _route_request(self, request: Request, scope: Scope, receive: Receive, send: Send) -> None:
        await self._guard(request)
        match request.url.path:
            case path if path in (self._path, f"{self._path}/"):
                scope.update(path=self._path, raw_path=self._path.encode())  # the SDK would send a redirect
                await self._handle_mcp_request(request, scope, receive, send)
            case path if path == UPLOAD_PATH and self._uploads:
                response = await self._handle_upload(request, self._uploads)
                await response(scope, receive, send)
            case "/healthz":
                await _health_response(request, True, {"process": "alive"})(scope, receive, send)
            case "/readyz":
                await _health_response(request, *await self._health.ready())(scope, receive, send)
            case path if (metadata := self._metadata(request)) and path in metadata.paths:
                require_method(request, "GET", "HEAD")
                await json_response(200, metadata.document)(scope, receive, send)
            case _:
                raise HttpRefused(404, standard_refusal("not_found"))

    async def _handle_mcp_request(self, request: Request, scope: Scope, receive: Receive, send: Send) -> None:
        require_method(request, "POST")
        await self._reject_misplaced_tokens(request)
        capability = scope[CAPABILITY] = await self._authenticate(request)
        if "accept" not in request.headers:
            # Such a client accepts any type (RFC 9110, section 12.5.1), but the MCP SDK would refuse it.
            scope["headers"] = [*scope["headers"], (b"accept", b"*/*")]
        _check_request_headers(Request(scope))
        with self._concurrency_slot(capability.claims.sub):
            async with self._body_within_memory_budget(request, MESSAGE_BYTES_MAX, BODY_S_MAX) as body:
                try:
                    message = _parse_single_message(body)
                    await self._check_tool_is_allowed(request, message, capability)
                except HttpRefused as error:
                    refusal = json_response(error.status, error_body(error.refusal, body), error.headers)
                    await refusal(scope, receive, send)
                else:
                    if _calls_wrapped_read(message):
                        extend_time_limit(scope, READ_S_MAX)
                    await self._pass_to_server(body, scope, _replay_body(body, receive), send)

    async def _handle_upload(self, request: Request, uploads: Uploads) -> Response:
        require_method(request, "POST")
        await self._reject_misplaced_tokens(request)
        capability = await self._authenticate(request)
        with self._concurrency_slot(capability.claims.sub):
            return await uploads.respond(request, capability, self._body_within_memory_budget)

    async def _pass_to_server(self, body: bytes, scope: Scope, receive: Receive, send: Send) -> None:
        if self._bots is None or not self._bots.uses_secret(scope[CAPABILITY].claims):
            await self._inner(scope, receive, send)
            return
        response = HeldResponse()
        await self._inner(scope, receive, response.hold)
        if refusal := response.spent_token_refusal():
            challenge = self._token_challenge(Request(scope), 401, refusal, "invalid_token")
            await json_response(401, error_body(refusal, body), challenge.headers)(scope, receive, send)
        else:
            await response.release(send)

    def _metadata(self, request: Request) -> ResourceMetadata | None:
        """A home's first bot turns the token endpoint on while the gateway runs."""
        if self._published is None and self._bots and (config := self._bots.config_with_token_endpoint()):
            self._published = ResourceMetadata.of(config)
        return self._published and self._published.for_host(request.headers["host"])

    @contextmanager
    def _concurrency_slot(self, agent: str) -> Generator[None]:
        """Hold one of the agent's concurrency slots, so that it cannot starve others."""
        if not self._places.take(agent):
            raise _busy_error()
        try:
            yield
        finally:
            self._places.release(agent)

    async def _reject_misplaced_tokens(self, request: Request) -> None:
        """Reject tokens in the URL, cookies or any header other than Authorization."""
        elsewhere = [value for name, value in request.headers.items() if name != "authorization"]
        try:
            await self._gateway.refuse_misplaced_tokens([request.url.query, *elsewhere])
        except GatewayRefused as error:
            raise HttpRefused(400, error.refusal) from None
        if request.url.query:
            raise HttpRefused(400, standard_refusal("query_not_allowed"))

    async def _authenticate(self, request: Request) -> Capability:
        try:
            value = request.headers.get("authorization")
            return await self._gateway.authenticate(bearer_token(None if value is None else value.encode("latin-1")))
        except CredentialError as error:
            found = (await self._gateway.refuse_anonymous(credential_refusal(error))).refusal
        except GatewayRefused as error:
            found = error.refusal
        if self._bots is not None:
            found = self._bots.with_sign_in_advice(found, value or "")
        raise self._token_challenge(request, 401, found, None if found.code == ErrorCode.NO_TOKEN else "invalid_token")

    async def _check_tool_is_allowed(self, request: Request, message: Message, capability: Capability) -> None:
        if isinstance(message, mcp_types.JSONRPCRequest) and message.method == CALL_TOOL:
            given = message.params or {}
            try:
                await self._gateway.check_tool(capability, str(given.get("name")), given)
            except GatewayRefused as error:
                raise self._token_challenge(request, 403, error.refusal, "insufficient_scope") from None

    def _token_challenge(self, request: Request, status: int, found: Refusal, error: str | None) -> HttpRefused:
        """Build a refusal that challenges the client for another token (RFC 6750 §3)."""
        asked = [REALM]
        if error is not None:
            asked += [f'error="{error}"', f'error_description="{found.code}"']
        if metadata := self._metadata(request):
            asked.append(f'resource_metadata="{metadata.url}"')
        return HttpRefused(status, found, {"WWW-Authenticate": ", ".join(asked)})

    @asynccontextmanager
    async def _body_within_memory_budget(
        self, request: Request, bytes_max: int, within_s: float
    ) -> AsyncGenerator[bytes]:
        """The whole body. Its bytes count as held until the block ends."""
        declared = request.headers.get("content-length")
        if declared is not None and int(declared) > bytes_max:
            raise _too_large_error(bytes_max)
        body = bytearray()
        try:
            await self._read_body(body, request, bytes_max, within_s)
            yield bytes(body)
        finally:
            self._bodies.release(len(body))

    async def _read_body(self, body: bytearray, request: Request, bytes_max: int, within_s: float) -> None:
        try:
            async with asyncio.timeout(within_s):
                async for chunk in request.stream():
                    if len(body) + len(chunk) > bytes_max:
                        raise _too_large_error(bytes_max)
                    self._bodies.reserve(len(chunk))
                    body += chunk
        except TimeoutError:
            raise HttpRefused(408, standard_refusal(ErrorCode.BODY_TOO_SLOW)) from None


def _check_request_headers(request: Request) -> None:
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind != "application/json" or request.headers.get("content-encoding", "identity") != "identity":
        raise HttpRefused(415, standard_refusal("content_type_not_supported"))
    if not check_accept_headers(request)[0]:
        raise HttpRefused(406, standard_refusal("not_acceptable"))
    if "mcp-session-id" in request.headers:
        raise HttpRefused(404, standard_refusal("session_unknown"))


def _parse_single_message(body: bytes) -> Message:
    try:
        message = parse_message(body)
    except GatewayRefused as error:
        raise HttpRefused(400, error.refusal) from None
    if not isinstance(message, mcp_types.JSONRPCRequest | mcp_types.JSONRPCNotification):
        raise HttpRefused(400, standard_refusal("not_a_message"))
    return message


def _calls_wrapped_read(message: Message) -> bool:
    if not isinstance(message, mcp_types.JSONRPCRequest) or message.method != CALL_TOOL:
        return False
    return is_wrapped_read(str((message.params or {}).get("name")))


def _busy_error() -> HttpRefused:
    return HttpRefused(503, standard_refusal(ErrorCode.BUSY, retry_after_s=1), {"Retry-After": "1"})


def _too_large_error(bytes_max: int) -> HttpRefused:
    return HttpRefused(413, standard_refusal("payload_too_large", limit=bytes_max))


def _replay_body(body: bytes, receive: Receive) -> Receive:
    """The body that was read already, then whatever follows."""
    waiting: list[Received] = [{"type": "http.request", "body": body, "more_body": False}]

    async def receive_buffered_body() -> Received:
        return waiting.pop() if waiting else await receive()

    return receive_buffered_body


def _health_response(request: Request, well: bool, told: Mapping[str, str]) -> Response:
    require_method(request, "GET", "HEAD")
    return json_response(200 if well else 503, {"ok": well, **told})
