"""A worker's connection to another MCP server, over stdio or streamable HTTP.

The SDK's contexts must be entered and left by one task, so each connection has a task that owns it. Tool calls go
through the low-level session, which never repeats one. The server's stderr is discarded, because it may hold secrets.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import httpx2
from mcp import Client, ClientSession, MCPError, StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client
from mcp_types import INVALID_PARAMS, PaginatedRequestParams, TextContent, Tool

from adapters.transport.network import DIRECT, Network, tls_context
from execution.core.events import canonical
from execution.core.outcomes import Answer, FailureClass, Lost, Unprepared
from execution.core.quiescence import Bounds
from server.intents.declared.history import digest
from server.intents.declared.http_client import Credentials
from server.intents.declared.outcomes import Response, parse_json

START_S: Final = 120.0
"""Launchers such as npx download the server first."""
READ_S: Final = 10.0
BUSY_S: Final = 600.0
"""An unresponsive server is not restarted this soon after a write began, because it may still be working on it."""
PAGES_MAX: Final = 100
_LOG: Final = logging.getLogger("remit.intents")


@dataclass(kw_only=True, repr=False)
class McpServer:
    """Connects on first use, and again after the connection has failed."""

    name: str
    command: Sequence[str] = ()
    env: Mapping[str, str] | None = None
    directory: Path | None = None
    url: str = ""
    headers: Mapping[str, str] | None = None
    credentials: Credentials | None = None
    network: Network = DIRECT
    wrote_at_s: float = -math.inf
    _ready: asyncio.Future[ClientSession | None] | None = None
    _stop: asyncio.Event = field(default_factory=asyncio.Event)
    _owners: set[asyncio.Task[None]] = field(default_factory=set)
    _status: int | None = None

    async def tools(self) -> tuple[ClientSession, list[Tool]]:
        """Return a session that has just responded, and its current tools. Raises Unprepared."""
        if self._ready is None or self._stop.is_set():
            self._ready, self._stop, self._status = asyncio.get_running_loop().create_future(), asyncio.Event(), None
            owner = asyncio.create_task(self._own(self._ready, self._stop))
            self._owners.add(owner)
            owner.add_done_callback(self._owners.discard)
        stop = self._stop
        if session := await asyncio.shield(self._ready):
            try:
                return session, await asyncio.wait_for(_list(session), READ_S)
            except TimeoutError:
                if self.url or asyncio.get_running_loop().time() - self.wrote_at_s > BUSY_S:
                    stop.set()
                raise Unprepared(FailureClass.TRANSIENT, "no_answer_in_time") from None
            except (MCPError, ValueError):
                stop.set()
        codes = {401: "not_authenticated", 403: "not_authorised", 429: "rate_limited"}
        raise Unprepared(FailureClass.TRANSIENT, codes.get(self._status or 0, "connect_failed"))

    async def aclose(self) -> None:
        self._stop.set()
        if self._ready is not None and not self._ready.done():
            for owner in self._owners:
                owner.cancel()
        await asyncio.gather(*self._owners, return_exceptions=True)

    async def _own(self, ready: asyncio.Future[ClientSession | None], stop: asyncio.Event) -> None:
        """The handshake is tried first, because some older servers exit when they get the newer discovery request."""
        cause: BaseException | None = None
        try:
            for mode in ("legacy", "auto"):
                try:
                    async with asyncio.timeout(START_S) as limit, Client(self._transport(), mode=mode) as client:
                        limit.reschedule(None)
                        ready.set_result(client.session)
                        await stop.wait()
                except Exception as error:  # noqa: BLE001  # the SDK passes on whatever its transports raise
                    cause = error
                if ready.done():
                    return
            while isinstance(cause, ExceptionGroup):
                cause = cause.exceptions[0]
            reason = f"HTTP {self._status}" if self._status else type(cause).__name__
            _LOG.warning('Cannot connect to MCP server "%s" (%s). Check its command or url.', self.name, reason)
        finally:
            stop.set()
            if not ready.done():
                ready.set_result(None)

    @asynccontextmanager
    async def _transport(self) -> AsyncIterator[Any]:
        async with AsyncExitStack() as stack:
            if self.command:
                program, *arguments = self.command
                env = dict(self.env or {})
                server = StdioServerParameters(command=program, args=arguments, env=env, cwd=self.directory)
                discarded = stack.enter_context(open(os.devnull, "w"))  # noqa: ASYNC230, SIM115  # does not block
                yield await stack.enter_async_context(stdio_client(server, errlog=discarded))
            else:
                http = await stack.enter_async_context(self._http_client())
                yield await stack.enter_async_context(streamable_http_client(self.url, http_client=http))

    def _http_client(self) -> httpx2.AsyncClient:
        async def authenticate(request: httpx2.Request) -> None:
            if self.credentials:
                request.headers.update(await self.credentials.headers())

        async def inspect(response: httpx2.Response) -> None:
            response.headers.pop("location", None)  # or the SDK would send a redirected write again
            if response.request.method == "POST":
                self._status = response.status_code
            if self.credentials:
                self.credentials.note_status(response.status_code)

        tls, proxy = tls_context(also=self.network.ca_file), None
        if via := self.network.proxy_for(urlsplit(self.url).hostname or ""):
            proxy = httpx2.Proxy(via.url, auth=via.login, ssl_context=tls if via.url.startswith("https:") else None)
        return httpx2.AsyncClient(
            headers=self.headers,
            verify=tls,
            proxy=proxy,
            trust_env=False,
            timeout=httpx2.Timeout(READ_S, read=BUSY_S),
            event_hooks={"request": [authenticate], "response": [inspect]},
        )


@dataclass(frozen=True)
class ToolCall:
    """A call on a connected session. With a `judge`, it is a prepared write."""

    server: McpServer
    session: ClientSession
    tool: str
    arguments: dict[str, Any]
    judge: Callable[[Response], Answer] | None = None
    bounds: Bounds = field(default_factory=Bounds)

    @property
    def request_digest(self) -> str:
        return digest(canonical([self.tool, self.arguments]))

    async def run(self, deadline_s: float = READ_S) -> Response | Lost:
        try:
            result = await asyncio.wait_for(self.session.call_tool(self.tool, self.arguments), deadline_s)
        except TimeoutError:
            return Lost(code="no_answer_in_time")
        except MCPError as error:  # the SDK reports its own transport failures with the other codes
            if error.code != INVALID_PARAMS:
                return Lost(code="connection_lost")
            return Response(text=error.message, body=None, is_error=True)
        except (RuntimeError, ValueError):
            return Lost(code="unexpected_response")
        text = "\n".join(block.text for block in result.content if isinstance(block, TextContent))
        body = parse_json(text) if result.structured_content in (None, {"result": text}) else result.structured_content
        return Response(text=text, body=body, is_error=bool(result.is_error))

    async def connect(self) -> None:
        return None

    async def send(self, deadline_s: float) -> Answer:
        assert self.judge is not None
        self.server.wrote_at_s = asyncio.get_running_loop().time()
        response = await self.run(deadline_s)
        return response if isinstance(response, Lost) else self.judge(response)

    async def close(self) -> None:
        return None


async def list_tools(**server: Any) -> list[Tool]:
    """Connect once and return the tools. Takes the fields of `McpServer`. Raises Unprepared."""
    connection = McpServer(name="upstream", **server)
    try:
        return (await connection.tools())[1]
    finally:
        await connection.aclose()


async def _list(session: ClientSession) -> list[Tool]:
    tools, cursor = list[Tool](), None
    for _ in range(PAGES_MAX):
        page = await session.list_tools(params=PaginatedRequestParams(cursor=cursor) if cursor else None)
        tools += page.tools
        if not (cursor := page.next_cursor):
            break
    return tools


def schema_digest(tool: Tool) -> str:
    """Hash a tool's input and output schemas, without their documentation."""
    return digest(canonical(_undocumented([tool.input_schema, tool.output_schema])))[:16]


def _undocumented(schema: Any, keyword: str = "") -> Any:
    if keyword in ("default", "const"):
        return schema
    if isinstance(schema, list):
        return sorted(schema, key=canonical) if keyword in ("required", "enum") else list(map(_undocumented, schema))
    if not isinstance(schema, dict):
        return schema
    if keyword in ("properties", "$defs", "definitions"):  # their keys are names, and one may be "title"
        return {name: _undocumented(member) for name, member in schema.items()}
    ignored = ("title", "description", "examples")
    return {name: _undocumented(member, name) for name, member in schema.items() if name not in ignored}
