"""Host and Origin checks, request time limits and error responses for all HTTP listeners.

Host and Origin are checked on every path to prevent DNS rebinding. A refusal is a JSON-RPC error whose `data` has the
same form as a tool error. It never echoes the request.
"""

import asyncio
import json
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final
from urllib.parse import urlsplit

from mcp.server.transport_security import TransportSecurityMiddleware, TransportSecuritySettings
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from _remit.error_codes import ErrorCode
from execution.store.errors import StoreError
from server.configuration.listeners import ListenerSection
from server.endpoints.mcp_server import error_body
from server.gateway.errors import RETRY_AFTER_S, Refusal, standard_refusal

REQUEST_S_MAX: Final = 60.0
"""Calls wait at most 30 s. This limit also ends responses that the client never reads."""
_ONCE: Final = frozenset(
    {
        b"authorization",
        b"host",
        b"origin",
        b"content-type",
        b"content-length",
        b"content-encoding",
        b"transfer-encoding",
        b"accept",
        b"mcp-protocol-version",
        b"mcp-method",
        b"mcp-name",
        b"mcp-session-id",
    }
)
_TIME_LIMIT: Final = "remit.time_limit"
_SECURITY: Final = {
    421: ("host_not_allowed", "host name", "allowed_hosts"),
    403: ("origin_not_allowed", "origin", "allowed_origins"),
}

log = logging.getLogger("remit.http")


class HttpRefused(Exception):
    """The HTTP guard refused the request."""

    def __init__(self, status: int, found: Refusal, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(found.code)
        self.status = status
        self.refusal = found
        self.headers = headers or {}


def allowed_hosts_and_origins(section: ListenerSection) -> TransportSecuritySettings:
    """Which Host and Origin headers pass."""
    return TransportSecuritySettings(
        enable_dns_rebinding_protection=True,
        allowed_hosts=list(section.hosts()),
        allowed_origins=list(section.origins()),
    )


class RequestGuard:
    """The initial checks on a request. Raises HttpRefused. `section` names the listener's table in remit.toml."""

    def __init__(self, security: TransportSecuritySettings, section: str = "http") -> None:
        self._security = TransportSecurityMiddleware(security)
        self._section = section

    async def __call__(self, request: Request) -> None:
        reject_ambiguous_headers(request)
        answer = await self._security.validate_request(request)
        if answer is not None:
            raise self._refusal(answer.status_code)
        if not _is_bare_host_and_port(request.headers["host"]):
            raise self._refusal(421)

    def _refusal(self, status: int) -> HttpRefused:
        code, subject, key = _SECURITY[status]
        fix = None  # the standard advice is the gateway's
        if self._section != "http":
            fix = f"This {subject} is not allowed. Ask an operator to add it to [{self._section}] {key}."
        return HttpRefused(status, standard_refusal(code, fix=fix))


def _is_bare_host_and_port(text: str) -> bool:
    """Whether this is only a host and optional port. Anything more would be parsed as part of the URL."""
    try:
        parts = urlsplit(f"//{text}")
        return parts.netloc == text and parts.username is None and (parts.port or 0) >= 0
    except ValueError:
        return False


def reject_ambiguous_headers(request: Request) -> None:
    """Reject ambiguous duplicate headers and conflicting body lengths (RFC 9112 §6.3)."""
    counted = Counter(name for name, _ in request.headers.raw if name in _ONCE)
    if any(count > 1 for count in counted.values()):
        raise HttpRefused(400, standard_refusal("duplicate_header"), {"Connection": "close"})
    if counted[b"content-length"] and counted[b"transfer-encoding"]:
        raise HttpRefused(400, standard_refusal("ambiguous_length"), {"Connection": "close"})


async def handle_with_timeout(
    work: Awaitable[None],
    scope: Scope,
    receive: Receive,
    send: Send,
    body: Callable[[Refusal], Mapping[str, Any]] = error_body,
) -> None:
    """Handle a request under a time limit, formatting any refusal with `body`."""
    try:
        async with asyncio.timeout(REQUEST_S_MAX) as time_limit:
            scope[_TIME_LIMIT] = time_limit
            await work
    except HttpRefused as error:
        await json_response(error.status, body(error.refusal), error.headers)(scope, receive, send)
    except StoreError as error:
        log.error("the journal cannot be used: %s", error.code)
        found = standard_refusal(ErrorCode.UNAVAILABLE, retry_after_s=RETRY_AFTER_S)
        await json_response(503, body(found), {"Retry-After": f"{RETRY_AFTER_S:.0f}"})(scope, receive, send)
    except ClientDisconnect:
        log.debug("a client disconnected before sending its whole request")
    except TimeoutError:
        log.warning("a request exceeded its time limit")


def extend_time_limit(scope: Scope, extra_s: float) -> None:
    """Give more time to a request that `handle_with_timeout` is handling."""
    time_limit = scope[_TIME_LIMIT]
    time_limit.reschedule(time_limit.when() + extra_s)


def as_asgi_app(
    handle: Callable[[Request], Awaitable[Response]], body: Callable[[Refusal], Mapping[str, Any]] = error_body
) -> ASGIApp:
    """Wrap a request handler as an ASGI application."""

    async def asgi_app(scope: Scope, receive: Receive, send: Send) -> None:
        async def handle_request() -> None:
            await (await handle(Request(scope, receive)))(scope, receive, send)

        await handle_with_timeout(handle_request(), scope, receive, send, body)

    return asgi_app


def require_method(request: Request, *methods: str) -> None:
    """Raises HttpRefused for any other method."""
    if request.method not in methods:
        raise HttpRefused(405, standard_refusal("method_not_allowed"), {"Allow": ", ".join(methods)})


def json_response(status: int, body: Mapping[str, Any], headers: Mapping[str, str] | None = None) -> Response:
    """Build an uncacheable JSON response."""
    fixed = {"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"}
    return Response(json.dumps(body), status, {**fixed, **(headers or {})}, "application/json")
