"""The HTTP client that the MCP SDK uses to reach other servers, with Remit's network settings and size limit."""

import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import aclosing, suppress
from typing import Any, Final
from urllib.parse import urlsplit

import httpx2

from _remit.urls import LOOPBACK
from adapters.http.network import NetworkSettings, is_certificate_error, tls_context
from adapters.http.responses import BODY_BYTES_MAX, Reply, retry_after_s
from adapters.upstream.calls import METHOD_KEEPING_REDIRECTS
from adapters.upstream.mcp_bodies import repaired_events, repaired_json
from adapters.upstream.mcp_limits import TOO_LARGE
from adapters.upstream.responses import parse_json

CONNECT_S: Final = 10.0
IDLE_S: Final = 1_200.0
"""Longer than the wait for a late response."""
NO_RESPONSE: Final = 599
FOLLOWED: Final = "Remit-Followed"
"""Marks a redirect that later requests take. A server cannot send it, because its header names are in lower case."""
CAUSE: Final = "remit-cause"


def mcp_http_client(
    network: NetworkSettings,
    headers: Callable[[], Mapping[str, str]],
    on_response: Callable[[str, Reply], None],
    may_redirect: Callable[[], bool] = lambda: False,
) -> httpx2.AsyncClient:
    """Return a client that adds `headers` to each request, and reports its method and the head of its response.

    may_redirect: whether the SDK may send the current request again. It follows redirects within one origin, and
    later requests go straight to the new URL. A POST that gets no response is reported with the status NO_RESPONSE.
    """
    moved: dict[httpx2.URL, httpx2.URL] = {}

    async def prepare_request(request: httpx2.Request) -> None:
        request.url = moved.get(request.url, request.url)
        request.headers.update(headers())

    async def report_response(response: httpx2.Response) -> None:
        sent, received = response.request.url, dict(response.headers)
        response.headers.pop("location", None)
        if 300 <= response.status_code < 400 and (target := _same_origin_target(sent, received.get("location"))):
            if response.status_code in METHOD_KEEPING_REDIRECTS:
                moved.update({url: target for url in (sent, *moved) if moved.get(url, url) == sent})
                moved.pop(target, None)
                received[FOLLOWED] = "true"
            if may_redirect():
                response.headers["location"] = str(target)
        delay_s = retry_after_s(received.get("retry-after"), received.get("date"))
        head = Reply(status=response.status_code, body=b"", headers=received, retry_after_s=delay_s)
        on_response(response.request.method, head)

    hooks = {"request": [prepare_request], "response": [report_response]}
    return _new_http_client(network, is_session=True, event_hooks=hooks)


def _same_origin_target(sent: httpx2.URL, location: str | None) -> httpx2.URL | None:
    """A server behind a TLS proxy often names http:// for its own host. The connection stays encrypted."""
    try:
        target = sent.join(location) if location else None
    except httpx2.InvalidURL:
        return None
    if target is None or (target.host, target.port) != (sent.host, sent.port) or target.userinfo:
        return None
    return sent.copy_with(raw_path=target.raw_path) if target.scheme in (sent.scheme, "http") else None


async def run_oauth_flow(
    url: str,
    provider: httpx2.Auth,
    network: NetworkSettings,
    scope: str = "",
    edit_metadata: Callable[[dict[str, Any]], dict[str, Any]] = dict,
    headers: Mapping[str, str] | None = None,
) -> None:
    """Make the SDK's OAuth client sign in, with a request that changes nothing. Also raises ConnectionError.

    scope: replaces the scopes that the server asks for.
    edit_metadata: is applied to the authorization server's metadata before the SDK reads it.
    headers: are sent with that request only, and so never to the authorization server.
    """

    async def require_https_request(request: httpx2.Request) -> None:
        require_https(str(request.url))

    async def force_auth_challenge(response: httpx2.Response) -> None:
        # Only a 401 starts the flow, but some servers ask for a token only when a tool is called.
        if response.request is first and "authorization" not in first.headers:
            response.status_code = 401
            if scope:
                others = re.sub(r'\bscope=("[^"]*"|[^\s,]+),?', "", response.headers.get("www-authenticate", ""))
                response.headers["www-authenticate"] = f'Bearer scope="{scope}", {others.removeprefix("Bearer")}'

    hooks = {"request": [require_https_request], "response": [force_auth_challenge]}
    async with _new_http_client(network, auth=_MetadataEditor(provider, edit_metadata), event_hooks=hooks) as client:
        listing = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
        first = client.build_request("POST", url, json=listing, headers=headers)
        first.headers["accept"] = "application/json, text/event-stream"
        try:
            await client.send(first)
        except (httpx2.HTTPError, httpx2.StreamError, httpx2.InvalidURL) as error:
            raise ConnectionError(f"the server or its OAuth server did not respond ({type(error).__name__})") from None


class _MetadataEditor(httpx2.Auth):
    """Runs another authentication flow, and edits the authorization server's metadata on its way there.

    It ends the flow once there is a token. After a 403, the SDK would ask for more scopes than the operator chose.
    """

    def __init__(self, inner: httpx2.Auth, edit: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
        self._inner, self._edit = inner, edit

    async def async_auth_flow(self, request: httpx2.Request) -> AsyncGenerator[httpx2.Request, httpx2.Response]:
        async with aclosing(self._inner.async_auth_flow(request)) as flow:
            with suppress(StopAsyncIteration):
                first = request = await anext(flow)
                while True:
                    response = yield request
                    if request is first and "authorization" in first.headers:
                        return
                    if request.method == "GET" and response.status_code == 200:
                        found = parse_json((await response.aread()).decode("utf-8-sig", "replace"))
                        if isinstance(found, dict) and isinstance(found.get("issuer"), str):
                            response = httpx2.Response(200, json=self._edit(found), request=request)
                    request = await flow.asend(response)


def require_https(url: str) -> None:
    """Raise ValueError unless a sign-in may use this URL. The server chooses most of them."""
    parts = urlsplit(url)
    if parts.scheme != "https" and not (parts.scheme == "http" and parts.hostname in LOOPBACK):
        raise ValueError(f"{parts.scheme}://{parts.hostname or ''} does not use HTTPS")


def outbound_transport(network: NetworkSettings) -> httpx2.AsyncBaseTransport:
    """Return a transport that uses the configured proxy and certificates, and limits response bodies."""
    return _ProxyAwareTransport(network, is_session=False)


def _new_http_client(network: NetworkSettings, *, is_session: bool = False, **options: Any) -> httpx2.AsyncClient:
    timeout = httpx2.Timeout(CONNECT_S, read=IDLE_S)
    transport = _ProxyAwareTransport(network, is_session=is_session)
    return httpx2.AsyncClient(transport=transport, trust_env=False, timeout=timeout, **options)


class _ProxyAwareTransport(httpx2.AsyncBaseTransport):
    """Chooses the proxy for each host, and limits response bodies. The SDK limits the events of a stream itself.

    is_session: it carries an MCP session. Messages are then repaired, and a failed POST becomes a response. On an
    exception the SDK would end the session, and with it every other call.
    """

    def __init__(self, network: NetworkSettings, *, is_session: bool) -> None:
        tls = tls_context(also=network.ca_file)
        self._network, self._is_session = network, is_session
        self._direct = self._proxied = httpx2.AsyncHTTPTransport(verify=tls)
        if via := network.proxy:
            proxy = httpx2.Proxy(via.url, auth=via.login, ssl_context=tls if via.url.startswith("https:") else None)
            self._proxied = httpx2.AsyncHTTPTransport(verify=tls, proxy=proxy)

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        transport = self._proxied if self._network.proxy_for(request.url.host) else self._direct
        try:
            response = await transport.handle_async_request(request)
        except httpx2.TransportError as error:
            if not self._is_session or request.method != "POST":
                raise
            cause = "the TLS certificate is not trusted" if is_certificate_error(error) else type(error).__name__
            return httpx2.Response(NO_RESPONSE, headers={CAUSE: cause})
        media_type = response.headers.get("content-type", "").lower()
        is_repaired = self._is_session and response.status_code == 200  # an error is classified by its own form
        if media_type.startswith("text/event-stream"):
            return _with_body(response, repaired_events(response.aiter_bytes())) if is_repaired else response
        body = _limited_body(response)
        if is_repaired and media_type.startswith("application/json"):
            body = repaired_json(body)
        return _with_body(response, body)

    async def aclose(self) -> None:
        await self._direct.aclose()
        await self._proxied.aclose()


async def _limited_body(response: httpx2.Response) -> AsyncIterator[bytes]:
    """Yield the decompressed body, and fail once it passes the limit."""
    size = 0
    try:
        async for chunk in response.aiter_bytes():
            size += len(chunk)
            if size > BODY_BYTES_MAX:
                raise httpx2.StreamError(TOO_LARGE)
            yield chunk
    except httpx2.RequestError as error:  # only on a StreamError does the SDK keep the session
        raise httpx2.StreamError(type(error).__name__) from None


def _with_body(response: httpx2.Response, chunks: AsyncIterator[bytes]) -> httpx2.Response:
    """Return the response with another body, which is not compressed."""
    headers = [pair for pair in response.headers.raw if pair[0].lower() != b"content-encoding"]
    return httpx2.Response(response.status_code, headers=headers, stream=_Body(response, chunks))


class _Body(httpx2.AsyncByteStream):
    """Chunks that are made from a response, which is closed with them."""

    def __init__(self, response: httpx2.Response, chunks: AsyncIterator[bytes]) -> None:
        self._response = response
        self._chunks = chunks

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self._chunks

    async def aclose(self) -> None:
        await self._response.aclose()
