"""An HTTP API as an upstream. Its requests go through the shared transport, with the system's credentials."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import unquote, urlencode, urljoin, urlsplit

from _remit.error_codes import ErrorCode
from adapters.http.network import NetworkSettings
from adapters.http.responses import NoReply, Reply
from adapters.http.system import HttpSystem
from adapters.upstream.calls import (
    METHOD_KEEPING_REDIRECTS,
    Classifier,
    Credentials,
    DeclaredRequest,
    RequestSender,
    explain_redirect,
)
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, Refused, Unprepared, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared

REDIRECTS_MAX: Final = 5
_REDIRECTS: Final = (301, 302, 303, *METHOD_KEEPING_REDIRECTS)
_READ_S_MAX: Final = 300.0
_DOWN: Final = frozenset(range(500, 600)) - {501}
"""A server that is up answers 501 to a method that it does not implement, such as OPTIONS."""


class HttpUpstream:
    """Implements `Upstream` for `DeclaredRequest`."""

    def __init__(self, sender: RequestSender, url: str) -> None:
        self._sender, self._url = sender, url.rstrip("/")

    async def read(self, call: DeclaredRequest) -> CallResponse:
        for _ in range(REDIRECTS_MAX + 1):
            reply = await self._sender.read(call)
            if isinstance(reply, NoReply):
                raise Unprepared(FailureClass.TRANSIENT, reply.code)
            response = CallResponse.of(reply)
            if not (call.for_agent and reply.status in _REDIRECTS and (location := reply.headers.get("location"))):
                return response
            if (target := self._target_within_url(call, location)) is None:
                return replace(response, note="Remit follows only redirects that stay within the API's URL.")
            call = replace(call, target=target)
            if reply.status not in METHOD_KEEPING_REDIRECTS and call.method not in ("GET", "HEAD"):
                call = replace(call, method="GET", body=b"")
        return replace(response, note=f"Remit stopped after {REDIRECTS_MAX} redirects.")

    async def prepare(self, call: DeclaredRequest, classify: Classifier) -> Prepared:
        return await self._sender.write(call, lambda reply: explain_redirect(classify(CallResponse.of(reply)), reply))

    async def is_up(self, call: DeclaredRequest) -> bool:
        """If the system's URL is itself the endpoint, it may be a webhook that even a GET would trigger."""
        has_path = call.target.partition("?")[0].strip("/")
        method, target = ("GET", "/.remit-probe") if has_path else ("OPTIONS", "")
        return (await self.read(DeclaredRequest(method, target, {}, b""))).status not in _DOWN

    async def aclose(self) -> None:
        await self._sender.aclose()

    def _target_within_url(self, call: DeclaredRequest, location: str) -> str | None:
        """Credentials go nowhere else. A server behind a TLS proxy may name http:// for its own host."""
        try:
            base, moved = urlsplit(self._url), urlsplit(urljoin(self._url + call.target, location))
        except ValueError:
            return None
        is_same_origin = moved.netloc.lower() == base.netloc.lower() and moved.scheme in (base.scheme, "http")
        is_inside = f"{moved.path}/".startswith(f"{base.path}/") and ".." not in re.split(r"[/\\]", unquote(moved.path))
        if not (is_same_origin and is_inside and location.isprintable()):
            return None
        return moved.path.removeprefix(base.path) + (f"?{moved.query}" if moved.query else "")


async def _no_query() -> Mapping[str, str]:
    return {}


class HttpExchange:
    """The `RequestSender` for a real system.

    query: returns the parameters that every request carries, such as a token.
    is_token_refused: whether a response says that a fetched token is no longer valid, and that nothing was done.
    """

    def __init__(
        self,
        url: str,
        credentials: Credentials,
        network: NetworkSettings,
        *,
        plain_http: bool,
        query: Callable[[], Awaitable[Mapping[str, str]]] = _no_query,
        is_token_refused: Callable[[Reply], bool] = lambda reply: False,
    ) -> None:
        self._system = HttpSystem(
            url, bounds=Bounds(), headers={}, read_s=_READ_S_MAX, plain_http=plain_http, network=network
        )
        self._credentials = credentials
        self._query = query
        self._is_token_refused = is_token_refused
        self._refusals_in_a_row = 0

    async def read(self, request: DeclaredRequest) -> Reply | NoReply:
        reply = await self._read_once(request)
        if self._has_refused_token(reply):
            reply = await self._read_once(request)
            self._has_refused_token(reply)
        return reply

    async def write(self, request: DeclaredRequest, judge: Callable[[Reply], WriteOutcome]) -> Prepared:
        def classify_and_note_status(reply: Reply) -> WriteOutcome:
            if not self._has_refused_token(reply):
                return judge(reply)
            # A token can end early, as when another program has fetched one. Only a second refusal needs a person.
            code = ErrorCode.CONNECTION_EXPIRED if self._refusals_in_a_row == 1 else ErrorCode.NOT_AUTHENTICATED
            return Refused(failure=FailureClass.TRANSIENT, code=code)

        headers = await self._merged_request_headers(request)
        content_type = headers.pop("content-type", "")
        return self._system.write(
            request.method,
            await self._target_with_query(request),
            request.body,
            judge=classify_and_note_status,
            content_type=content_type,
            headers=headers,
        )

    async def aclose(self) -> None:
        await self._system.aclose()

    async def _read_once(self, request: DeclaredRequest) -> Reply | NoReply:
        headers = await self._merged_request_headers(request)
        target = await self._target_with_query(request)
        try:
            async with asyncio.timeout(request.timeout_s):
                return await self._system.read(request.method, target, request.body, headers)
        except TimeoutError:
            return NoReply(code=ErrorCode.NO_ANSWER_IN_TIME)

    def _has_refused_token(self, reply: Reply | NoReply) -> bool:
        """Tell the credentials about a response, so that they discard a token that it refuses."""
        if isinstance(reply, NoReply) or not self._is_token_refused(reply):
            self._credentials.note_status(reply.status)
            self._refusals_in_a_row = 0
            return False
        self._credentials.note_status(401)
        self._refusals_in_a_row += 1
        return True

    async def _target_with_query(self, request: DeclaredRequest) -> str:
        """The system's parameters replace a request's own, because a link to the next page can repeat an old token."""
        shared = await self._query()
        if not shared:
            return request.target
        path, _, query = request.target.partition("?")
        own = [each for each in query.split("&") if each and unquote(each.partition("=")[0]) not in shared]
        return f"{path}?{'&'.join([*own, urlencode(shared)])}"

    async def _merged_request_headers(self, request: DeclaredRequest) -> dict[str, str]:
        """A request can override its system's headers. Its body's default type does not."""
        shared = await self._credentials.headers()
        headers = {**shared, **request.headers}
        if "content-type" in shared and headers["content-type"] == "application/json":
            headers["content-type"] = shared["content-type"]
        return headers
