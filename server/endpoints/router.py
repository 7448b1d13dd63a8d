"""Serves a shared server on one port by forwarding each request to the gateway, the issuer or the console.

The router is a process of its own, so that the gateway never sees a console session or a refresh token. It reads no
secret and does not open the journal. It accepts any Host header, because proxies rewrite it, and sends the public one
instead. Each role still checks the Origin header and authenticates the request.
"""

import logging
from collections.abc import AsyncIterator, Iterable
from contextlib import aclosing
from enum import StrEnum
from typing import Final
from urllib.parse import urlsplit

import httpcore
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.types import Receive, Scope, Send

from _remit.error_codes import ErrorCode
from execution.text.picture_advice import UPLOAD_PATH
from server.configuration.settings import Settings
from server.configuration.team import reachable_host
from server.endpoints.http_guard import HttpRefused, extend_time_limit, handle_with_timeout, reject_ambiguous_headers
from server.endpoints.http_server import CONNECTIONS_MAX
from server.endpoints.oauth_routes import REGISTER_PATH, REVOKE_PATH
from server.endpoints.slow_reads import READ_S_MAX
from server.endpoints.token_endpoint import AUTHORIZE_PATH, METADATA_PATH, RESOURCE_PATH, TOKEN_PATH
from server.gateway.errors import RETRY_AFTER_S, standard_refusal
from server.rate_limit import ConcurrencyLimiter

Headers = list[tuple[bytes, bytes]]

ROLE_REQUESTS_MAX: Final = CONNECTIONS_MAX * 3 // 4
"""Agents' calls can wait for an approval, so they must leave connections for the approver."""
_ISSUER_PATHS: Final = frozenset({AUTHORIZE_PATH, METADATA_PATH, REGISTER_PATH, REVOKE_PATH, TOKEN_PATH})
_HOP_BY_HOP: Final = frozenset({b"connection", b"expect", b"keep-alive", b"proxy-authorization", b"te", b"upgrade"})
_SET_BY_SERVER: Final = frozenset({b"date", b"transfer-encoding"})
_GATEWAY_MAY_SET: Final = frozenset(
    {b"allow", b"content-length", b"mcp-protocol-version", b"retry-after", b"www-authenticate"}
)
_INERT_JSON: Final = (
    (b"content-type", b"application/json"),
    (b"x-content-type-options", b"nosniff"),
    (b"content-security-policy", b"default-src 'none'; sandbox"),
    (b"cache-control", b"no-store"),
)
_CONNECTION_ERRORS: Final = (httpcore.NetworkError, httpcore.ProtocolError)

log = logging.getLogger("remit.router")


class Role(StrEnum):
    """A process behind the router."""

    GATEWAY = "gateway"
    ISSUER = "issuer"
    CONSOLE = "console"


class Router:
    """The ASGI application. It streams bodies, and never sends a request twice."""

    def __init__(self, settings: Settings) -> None:
        self._public_host = urlsplit(settings.team.url or "").netloc.encode()
        mcp_path = settings.http.path
        self._gateway_paths = {mcp_path, UPLOAD_PATH, "/healthz", "/readyz", RESOURCE_PATH, RESOURCE_PATH + mcp_path}
        self._listeners = {
            Role.GATEWAY: settings.http,
            Role.ISSUER: settings.token_endpoint,
            Role.CONSOLE: settings.console,
        }
        self._slots = ConcurrencyLimiter(ROLE_REQUESTS_MAX)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await handle_with_timeout(self._route(Request(scope, receive), send), scope, receive, send)

    async def _route(self, request: Request, send: Send) -> None:
        reject_ambiguous_headers(request)
        path = request.scope["path"].removesuffix("/")
        if request.scope["path"] not in self._gateway_paths and path in self._gateway_paths:
            request.scope.update(path=path, raw_path=path.encode())  # not every client follows a redirect
        role = self._role_of(request.scope["path"])
        if not self._slots.take(role):
            raise _retry_later(ErrorCode.BUSY)
        try:
            await self._forward(role, request, send)
        finally:
            self._slots.release(role)

    def _role_of(self, path: str) -> Role:
        if path in _ISSUER_PATHS:
            return Role.ISSUER
        if path in self._gateway_paths:
            return Role.GATEWAY
        if path.startswith("/.well-known/"):  # clients probe these, and the console would send its login page
            raise HttpRefused(404, standard_refusal("not_found"))
        return Role.CONSOLE

    async def _forward(self, role: Role, request: Request, send: Send) -> None:
        """Use a new connection each time, because the role could close an idle one just as it is reused."""
        outgoing = self._request_to(role, request)
        async with httpcore.AsyncHTTPConnection(outgoing.url.origin) as connection:
            try:
                response = await connection.handle_async_request(outgoing)
            except httpcore.ConnectError:
                raise _retry_later(ErrorCode.UNAVAILABLE) from None
            except _CONNECTION_ERRORS:
                log.warning("the %s did not respond to a request", role)
                # Not a refusal: the request may have taken effect, and `remit connect` finds that out itself.
                await PlainTextResponse("Remit did not respond.", 502)(request.scope, request.receive, send)
                return
            await _send_response(role, response, send)

    def _request_to(self, role: Role, request: Request) -> httpcore.Request:
        listener = self._listeners[role]
        host = reachable_host(listener.host)
        target = request.scope["raw_path"]
        if query := request.scope["query_string"]:
            target += b"?" + query
        withheld = _HOP_BY_HOP | {b"host"}
        if role is not Role.CONSOLE:
            withheld |= {b"cookie"}
        return httpcore.Request(
            request.method,
            httpcore.URL(scheme="http", host=host, port=listener.port, target=target),
            headers=[(b"host", self._public_host), *_without(request.headers.raw, withheld)],
            content=_request_body(role, request),
        )


async def _request_body(role: Role, request: Request) -> AsyncIterator[bytes]:
    """Yield the body. Only a complete request gets the extra time that a slow read needs."""
    async for chunk in request.stream():
        yield chunk
    if role is Role.GATEWAY:
        extend_time_limit(request.scope, READ_S_MAX)


async def _send_response(role: Role, response: httpcore.Response, send: Send) -> None:
    async with aclosing(response):
        headers = _response_headers(role, response.headers)
        await send({"type": "http.response.start", "status": response.status, "headers": headers})
        try:
            async for chunk in response.aiter_stream():
                await send({"type": "http.response.body", "body": chunk, "more_body": True})
        except _CONNECTION_ERRORS:
            log.warning("the %s did not finish a response", role)
            return  # the server closes the connection, so the client sees that the response is incomplete
    await send({"type": "http.response.body"})


def _response_headers(role: Role, headers: Headers) -> Headers:
    """The gateway shares the console's origin, so it must not be able to serve a page or a script, or set a cookie."""
    if role is Role.GATEWAY:
        allowed = [(name, value) for name, value in headers if name.lower() in _GATEWAY_MAY_SET]
        return [*allowed, *_INERT_JSON]
    return _without(headers, _HOP_BY_HOP | _SET_BY_SERVER)


def _without(headers: Iterable[tuple[bytes, bytes]], names: frozenset[bytes]) -> Headers:
    return [(name, value) for name, value in headers if name.lower() not in names]


def _retry_later(code: str) -> HttpRefused:
    refusal = standard_refusal(code, retry_after_s=RETRY_AFTER_S)
    return HttpRefused(503, refusal, {"Retry-After": f"{RETRY_AFTER_S:.0f}"})
