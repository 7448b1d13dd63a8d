"""`remit connect`: forwards MCP from stdio to a remote gateway. The agent's machine needs only a token file.

Each call rereads the token file and makes one POST, which is sent again only if its token was spent or expired. A
lost response is reported as an unknown outcome, distinct from a failed connection or a refusal. The agent can then
query the status or safely propose again. Errors are returned as tool results, and the process keeps running.

After `remit join`, tokens come from a sign-in instead, and a request whose token was refused is sent once more.
"""

import asyncio
import json
import logging
import os
import re
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, Protocol

import httpx2
import mcp_types
from mcp.server.lowlevel import Server
from mcp.server.subscriptions import InMemorySubscriptionBus, ListenHandler, ToolsListChanged
from mcp.shared.inbound import MCP_METHOD_HEADER, MCP_NAME_HEADER, MCP_PROTOCOL_VERSION_HEADER, encode_header_value
from mcp_types.version import LATEST_MODERN_VERSION, MODERN_PROTOCOL_VERSIONS
from pydantic import ValidationError

from _remit.error_codes import ErrorCode
from _remit.tls import client_tls_context, context_without_trust
from adapters.http.network import Proxy, tls_context
from capabilities.errors import CredentialCode, CredentialError, KeyFileError
from server.endpoints.brief import BRIEF_HEADER
from server.endpoints.connect.saved_tools import (
    built_in_tools,
    save_instructions,
    save_tools,
    saved_instructions,
    saved_tools,
)
from server.endpoints.mcp_server import CALL_TOOL, DISCOVER, LIST_TOOLS, Context, _new_server, refused_result
from server.endpoints.slow_reads import READ_S_MAX, SITE_READ_S_MAX, is_wrapped_read, may_read_system
from server.endpoints.tasks import EXTENSION, GET_TASK, Task, accepts_tasks, is_temporary, task_error, waiting_task
from server.endpoints.token_wait import RENEWAL_S_MAX, TokenWait
from server.gateway.arguments import QUERY_TOOL, REQUEST_ID_META_KEYS, UNTIL_DONE_S, WAIT_S_MAX
from server.gateway.callers import read_token
from server.gateway.errors import GatewayRefused, Refusal, credential_refusal, standard_refusal, token_file_refusal
from server.gateway.results import Problem
from server.gateway.sessions import SESSION_META_KEY
from server.gateway.texts.instructions import GENERAL_INSTRUCTIONS, WRAPPED_TOO
from server.machine import UlidGenerator

CONNECT_S_MAX: Final = 5.0
LIST_S_MAX: Final = 5.0
ANSWER_S_MAX: Final = 15.0
"""The response timeout, added to the wait that the call requests."""
ANSWER_BYTES_MAX: Final = 16 * 1_048_576
"""Room for a result's images, or for the largest article, which is sent as text and as structured content."""
IDLE_S_MAX: Final = 5.0
"""Drop idle connections before the gateway closes them."""
NO_TOKEN_FILE: Final = Path(os.devnull, "none")
"""Stands for the token file of a bot, which has none."""
READS: Final = frozenset({QUERY_TOOL})
_RELIST_S: Final = 5.0
_COMPARE_S: Final = 30.0
"""How often the gateway's tools are compared with those that the client has."""
_SIGNED_OUT_RELIST_S: Final = 60.0
_RENEWABLE: Final = frozenset({*CredentialCode, ErrorCode.ISSUED_BEFORE_RESTORE, ErrorCode.DECISION_CLOSED}) - {
    CredentialCode.CREDENTIAL_IN_ARGUMENTS
}
"""Refusals of a request's token, which the gateway makes before it reads the request."""
_TASKS_KEPT_MAX: Final = 256
_COMPACT: Final = re.compile(r"[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+")
_TRACE: Final = ("traceparent", "tracestate")
_UNSENT: Final = (httpx2.ConnectError, httpx2.ConnectTimeout, httpx2.PoolTimeout, httpx2.UnsupportedProtocol)


log = logging.getLogger("remit.connect")


class NoGatewayResponse(Exception):
    """The request may have reached the gateway, but no response came back."""


@dataclass(frozen=True, slots=True)
class GatewayResponse:
    """The gateway's response: a result or a refusal."""

    status: int
    document: Mapping[str, Any]


class RenewingTokens(Protocol):
    """A sign-in that renews its own access tokens."""

    async def token(self, *, instead_of: str | None = None) -> str: ...
    def ended_error(self) -> GatewayRefused: ...


class RemoteGateway:
    """A client of a remote gateway. It rereads the token file for each call."""

    def __init__(
        self,
        url: str,
        token_file: Path,
        client: httpx2.AsyncClient,
        version: str,
        *,
        sign_in: RenewingTokens | None = None,
    ) -> None:
        self._sign_in = sign_in
        self._url = url
        self._token_file = token_file
        self._token_wait = TokenWait(token_file)
        self._client = client
        self._info = {"name": "remit-connect", "version": version}
        self._sent = 0
        self._recovery: asyncio.Task[None] | None = None
        self._watcher: asyncio.Task[None] | None = None
        self._has_unknown_tool = asyncio.Event()
        self._tasks: dict[str, Task] = {}
        self._is_brief = False
        self._session: dict[str, str] = {}
        self._changes = InMemorySubscriptionBus()

    def as_server(self, *, brief: bool = False) -> Server[Any]:
        """Return the MCP server that forwards to this gateway. Its calls form one session."""
        self._session = {SESSION_META_KEY: UlidGenerator().new("ses")}
        self._is_brief = brief
        server = _new_server(
            self._info["version"],
            self.list_tools,
            lambda context, params: self._forward_call(context, params, tasks=accepts_tasks(context)),
            GENERAL_INSTRUCTIONS + WRAPPED_TOO,
            find_task=self._find_task,
            instructions_for=self._instructions,
            brief=brief,
        )
        listen = ListenHandler(self._changes)
        server.add_request_handler("subscriptions/listen", mcp_types.SubscriptionsListenRequestParams, listen)
        return server

    async def _instructions(self, context: Context) -> str | None:
        """Return the gateway's instructions for this token or, if it cannot be asked, the last known ones."""
        try:
            found = _parse_tool_result(await self._send_rpc_request(DISCOVER, {}, LIST_S_MAX), mcp_types.DiscoverResult)
        except GatewayRefused, NoGatewayResponse:
            return saved_instructions(self._url, self._token_file)
        save_instructions(self._url, self._token_file, found.instructions)
        return found.instructions

    async def list_tools(self, context: Context | None = None) -> Sequence[mcp_types.Tool]:
        """List the gateway's tools.

        If it cannot be asked, list the last known or the built-in tools, whose calls then report the error. The client
        of `context` is notified once the real list is available, and whenever it changes.
        """
        try:
            tools = await self._list_tools()
        except GatewayRefused as error:
            cause = f"{error.refusal.code}. {error.refusal.fix}"
        except NoGatewayResponse as error:
            cause = f"no response from the gateway ({error})"
        else:
            if context is not None:
                self._watch_tools(context, tools)
            return tools
        if context is not None and (self._recovery is None or self._recovery.done()):
            self._recovery = asyncio.create_task(self._announce_tools(context), name="wait for the tool list")
        saved = saved_tools(self._url, self._token_file)
        log.warning("using the %s tool list: %s", "saved" if saved else "built-in", cause)
        return saved or built_in_tools(self._token_file)

    async def current_tools(self) -> Sequence[mcp_types.Tool]:
        """List the gateway's tools, with no fallback. Raises GatewayRefused or NoGatewayResponse."""
        return await self._list_tools()

    async def aclose(self) -> None:
        """Stop waiting for the tool list."""
        await _cancel(self._recovery)
        await _cancel(self._watcher)

    async def _list_tools(self) -> list[mcp_types.Tool]:
        tools = _parse_tool_result(
            await self._send_rpc_request(LIST_TOOLS, {}, LIST_S_MAX), mcp_types.ListToolsResult
        ).tools
        save_tools(self._url, self._token_file, tools)
        return tools

    async def _announce_tools(self, context: Context) -> None:
        """Wait for the gateway and a valid token. The gateway records refusals, so a refused token is not resent."""
        token = refused = None
        while True:
            await asyncio.sleep(_RELIST_S)
            try:
                if self._sign_in or (token := _read_token(self._token_file)) != refused:
                    await self._list_tools()
                    break
            except GatewayRefused as error:
                refused = token if error.refusal.code in tuple(CredentialCode) else refused
                if error.refusal.code == ErrorCode.SIGN_IN_NEEDED:
                    await asyncio.sleep(_SIGNED_OUT_RELIST_S)
            except NoGatewayResponse:
                continue
        await self._notify(context)

    def _watch_tools(self, context: Context, listed: Sequence[mcp_types.Tool]) -> None:
        if self._watcher is not None:
            self._watcher.cancel()
        self._watcher = asyncio.create_task(self._announce_changes(context, listed), name="watch the tool list")

    async def _announce_changes(self, context: Context, listed: Sequence[mcp_types.Tool]) -> None:
        """A change of mode renames a tool. The gateway cannot say so, because it keeps no connection open."""
        refused = token = None
        sent = self._sent
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._has_unknown_tool.wait(), _COMPARE_S)
            self._has_unknown_tool.clear()
            if self._sign_in and sent == self._sent:  # an idle client must not keep renewing its sign-in
                continue
            try:
                if self._sign_in or (token := _read_token(self._token_file)) != refused:
                    tools = await self._list_tools()
                    if tools != listed:
                        listed = tools
                        await self._notify(context)
            except GatewayRefused as error:
                refused = token if error.refusal.code in _RENEWABLE else refused
            except NoGatewayResponse:
                log.debug("the gateway did not list its tools")
            sent = self._sent

    async def _notify(self, context: Context) -> None:
        if context.protocol_version in MODERN_PROTOCOL_VERSIONS:
            await self._changes.publish(ToolsListChanged())
        else:
            await context.session.send_tool_list_changed()

    async def call_tool(self, context: Context, params: mcp_types.CallToolRequestParams) -> mcp_types.CallToolResult:
        """Forward a call to the gateway."""
        result = await self._forward_call(context, params, tasks=False)
        assert not isinstance(result, Task), "a task is accepted only if the client has declared the extension"
        return result

    async def call(self, tool: str, arguments: Mapping[str, Any]) -> mcp_types.CallToolResult:
        """Make a call that no MCP client has sent."""
        params = mcp_types.CallToolRequestParams(name=tool, arguments=dict(arguments))
        result = await self._forward_call(None, params, tasks=False)
        assert not isinstance(result, Task)
        return result

    async def _find_task(self, context: Context, task_id: str) -> Task:
        """Poll a task. It is still working while the gateway is down or the token is being renewed."""
        try:
            response = await self._send_rpc_request(GET_TASK, {"taskId": task_id}, ANSWER_S_MAX, tasks=True)
            return self._remember_task(_parse_tool_result(response, Task))
        except GatewayRefused as error:
            if not is_temporary(error.refusal):
                raise task_error(error.refusal) from None
            return waiting_task(task_id, error.refusal.fix, self._tasks.get(task_id))
        except NoGatewayResponse:
            return waiting_task(task_id, "The Remit server did not respond.", self._tasks.get(task_id))

    def _remember_task(self, task: Task) -> Task:
        self._tasks.pop(task.task_id, None)
        if task.result is None and len(self._tasks) < _TASKS_KEPT_MAX:
            self._tasks[task.task_id] = task
        return task

    async def _forward_call(
        self, context: Context | None, params: mcp_types.CallToolRequestParams, *, tasks: bool
    ) -> mcp_types.CallToolResult | Task:
        send = partial(self._send_call, context, params, tasks=tasks)
        try:
            return await (send() if self._sign_in else self._token_wait.call(send))
        except GatewayRefused as error:
            return refused_result(error.refusal)

    async def _send_call(
        self, context: Context | None, params: mcp_types.CallToolRequestParams, *, tasks: bool
    ) -> mcp_types.CallToolResult | Task:
        arguments: Mapping[str, Any] = params.arguments or {}
        meta: Mapping[str, Any] = (context.meta if context else None) or {}
        trace = {name: meta[name] for name in _TRACE if isinstance(meta.get(name), str)}
        request = {name: meta[name] for name in REQUEST_ID_META_KEYS if name in meta}
        wanted = {"name": params.name, "arguments": arguments, "_meta": trace | request | self._session}

        async def send(token: str | None = None) -> mcp_types.CallToolResult | Task:
            seconds = _requested_wait_s(params.name, arguments) + ANSWER_S_MAX
            response = await self._send_rpc_request(CALL_TOOL, wanted, seconds, tasks=tasks, token=token)
            if _tool_refusal_code(response) == "unknown_tool":
                self._has_unknown_tool.set()
            result = response.document.get("result")
            if tasks and isinstance(result, dict) and result.get("resultType") == "task":
                return self._remember_task(_parse_tool_result(response, Task))
            return _parse_tool_result(response, mcp_types.CallToolResult)

        try:
            if self._sign_in:
                return await send()
            result = await send(token := _read_token(self._token_file))
            return await send() if _awaits_renewal(result) and await self._token_wait.is_replaced(token) else result
        except GatewayRefused as error:
            return refused_result(error.refusal)
        except NoGatewayResponse as error:
            log.warning("no response to a call of %s: %s", params.name[:64], error)
            is_read = params.name in READS or params.name.startswith("query_")
            return refused_result(standard_refusal(ErrorCode.NO_ANSWER if is_read else ErrorCode.OUTCOME_UNKNOWN))

    async def _send_rpc_request(
        self, method: str, params: Mapping[str, Any], seconds: float, *, tasks: bool = False, token: str | None = None
    ) -> GatewayResponse:
        """Send a request. Raises GatewayRefused if it was not sent or was refused, and NoGatewayResponse."""

        async def send(token: str) -> GatewayResponse:
            return await self._post(self._build_rpc_request(method, params, token, tasks=tasks), seconds)

        if self._sign_in is None:
            return await send(token or _read_token(self._token_file))
        token = await _current_token(self._sign_in, seconds)
        response = await send(token)
        if _needs_new_token(response):
            response = await send(await _current_token(self._sign_in, seconds, instead_of=token))
        if _tool_refusal_code(response) in (ErrorCode.DECISION_CLOSED, ErrorCode.DECISION_EXHAUSTED):
            raise self._sign_in.ended_error()
        return response

    async def _post(self, request: httpx2.Request, seconds: float) -> GatewayResponse:
        try:
            async with asyncio.timeout(seconds):
                response = await self._client.send(request, stream=True)
                try:
                    return GatewayResponse(response.status_code, _parse_response(response, await _read_body(response)))
                finally:
                    await response.aclose()
        except httpx2.ProxyError:
            fix = (
                "The proxy refused the connection, so nothing was sent. Ask the user to check `remit connect --proxy`."
            )
            raise GatewayRefused(standard_refusal(ErrorCode.GATEWAY_UNREACHABLE, fix=fix)) from None
        except _UNSENT as error:
            code = (
                "gateway_untrusted" if isinstance(_root_cause(error), ssl.SSLError) else ErrorCode.GATEWAY_UNREACHABLE
            )
            raise GatewayRefused(standard_refusal(code)) from None
        except TimeoutError:
            raise NoGatewayResponse(f"timed out after {seconds:.0f} s") from None
        except httpx2.HTTPError as error:
            raise NoGatewayResponse(type(error).__name__) from None

    def _build_rpc_request(self, method: str, params: Mapping[str, Any], token: str, *, tasks: bool) -> httpx2.Request:
        self._sent += 1
        envelope = {
            mcp_types.PROTOCOL_VERSION_META_KEY: LATEST_MODERN_VERSION,
            mcp_types.CLIENT_CAPABILITIES_META_KEY: {"extensions": {EXTENSION: {}}} if tasks else {},
            mcp_types.CLIENT_INFO_META_KEY: self._info,
        }
        meta = {**params.get("_meta", {}), **envelope}
        message = {"jsonrpc": "2.0", "id": self._sent, "method": method, "params": {**params, "_meta": meta}}
        headers = {
            "Authorization": f"Bearer {token}",
            "Accept": "application/json, text/event-stream",
            "Content-Type": "application/json",
            MCP_PROTOCOL_VERSION_HEADER: LATEST_MODERN_VERSION,
            MCP_METHOD_HEADER: method,
        }
        if self._is_brief and method == LIST_TOOLS:  # results are shortened here, which works with any gateway
            headers[BRIEF_HEADER] = "1"
        if (name := params.get("name", params.get("taskId"))) is not None:
            headers[MCP_NAME_HEADER] = encode_header_value(name)
        return self._client.build_request("POST", self._url, headers=headers, content=json.dumps(message).encode())


@asynccontextmanager
async def open_remote_gateway(
    url: str,
    token_file: Path,
    version: str,
    ca: Path | None = None,
    proxy: Proxy | None = None,
    *,
    sign_in: RenewingTokens | None = None,
) -> AsyncIterator[RemoteGateway]:
    """Open a client for the gateway at `url`. Raises like `_gateway_client`."""
    client = _gateway_client(url, ca, proxy)
    async with client, aclosing(RemoteGateway(url, token_file, client, version, sign_in=sign_in)) as gateway:
        yield gateway


async def request_json(
    url: str, ca: Path | None, proxy: Proxy | None, form: Mapping[str, str] | None = None
) -> GatewayResponse:
    """Get a JSON object, or post a form for one. Raises NoGatewayResponse."""
    try:
        async with (
            _gateway_client(url, ca, proxy) as client,
            client.stream("GET" if form is None else "POST", url, data=form) as response,
        ):
            document = json.loads(await _read_body(response))
    except (httpx2.HTTPError, ValueError) as error:
        raise NoGatewayResponse(type(error).__name__) from None
    return GatewayResponse(response.status_code, document if isinstance(document, dict) else {})


async def _cancel(task: asyncio.Task[None] | None) -> None:
    if task is not None:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def _gateway_client(url: str, ca: Path | None, proxy: Proxy | None) -> httpx2.AsyncClient:
    """Return an HTTP client with no redirects, environment proxies or retries.

    `ca` replaces the system's trusted certificates. Raises OSError (ssl.SSLError) if it cannot be read.
    """
    if ca is None and not url.lower().startswith("https:") and proxy is None:
        trusted = context_without_trust()
    else:
        trusted = client_tls_context(ca_file=None if ca is None else str(ca))
    limits = httpx2.Limits(max_connections=16, max_keepalive_connections=4, keepalive_expiry=IDLE_S_MAX)
    timeout = httpx2.Timeout(READ_S_MAX + ANSWER_S_MAX, connect=CONNECT_S_MAX, pool=CONNECT_S_MAX)
    proxy_tls = tls_context(also=None if ca is None else str(ca)) if proxy and proxy.url.startswith("https:") else None
    via = None if proxy is None else httpx2.Proxy(proxy.url, auth=proxy.login, ssl_context=proxy_tls)
    return httpx2.AsyncClient(
        proxy=via, verify=trusted, trust_env=False, follow_redirects=False, limits=limits, timeout=timeout
    )


def _read_token(path: Path) -> str:
    """Read the token file, checking its format before it is used in a header."""
    try:
        raw = read_token(path)
        if not _COMPACT.fullmatch(raw):
            raise CredentialError(CredentialCode.MALFORMED_TOKEN)
        return raw
    except KeyFileError as error:
        raise GatewayRefused(token_file_refusal(error)) from None
    except CredentialError as error:
        raise GatewayRefused(credential_refusal(error)) from None


async def _current_token(sign_in: RenewingTokens, seconds: float, *, instead_of: str | None = None) -> str:
    """Return the sign-in's token. A renewal that takes longer than `seconds` continues in the background."""
    try:
        async with asyncio.timeout(seconds):
            return await sign_in.token(instead_of=instead_of)
    except TimeoutError:
        raise GatewayRefused(standard_refusal(ErrorCode.GATEWAY_UNREACHABLE)) from None


def _needs_new_token(response: GatewayResponse) -> bool:
    """Whether the request changed nothing, and may succeed with another token."""
    refusal = _gateway_refusal(response.document)
    if refusal is not None:
        return refusal.code in _RENEWABLE
    return _tool_refusal_code(response) == ErrorCode.TOKEN_EXHAUSTED


def _tool_refusal_code(response: GatewayResponse) -> str | None:
    match response.document:
        case {"result": {"isError": True, "structuredContent": {"code": str(code), "fix": str()}}}:
            return code
        case _:
            return None


def _awaits_renewal(result: mcp_types.CallToolResult | Task) -> bool:
    """Whether the call changed nothing because its token is spent, and a new one is about to be written."""
    found = result.structured_content if isinstance(result, mcp_types.CallToolResult) and result.is_error else None
    is_spent = isinstance(found, dict) and found.get("code") == ErrorCode.TOKEN_EXHAUSTED
    return is_spent and isinstance(found, dict) and 0 < (found.get("retry_after_s") or 0) <= RENEWAL_S_MAX


def _requested_wait_s(tool: str, arguments: Mapping[str, Any]) -> float:
    if is_wrapped_read(tool):
        return READ_S_MAX
    if may_read_system(arguments):
        return SITE_READ_S_MAX
    if arguments.get("until"):
        return UNTIL_DONE_S
    asked = arguments.get("wait_seconds", WAIT_S_MAX)
    return min(max(asked, 0), WAIT_S_MAX) if type(asked) is int else WAIT_S_MAX


async def _read_body(response: httpx2.Response) -> bytes:
    body = bytearray()
    async for chunk in response.aiter_bytes():
        body += chunk
        if len(body) > ANSWER_BYTES_MAX:
            raise NoGatewayResponse("the response is too large")
    return bytes(body)


def _parse_response(response: httpx2.Response, body: bytes) -> Mapping[str, Any]:
    """Parse the gateway's response. Raises the matching error for any other response."""
    status = response.status_code
    try:
        found = json.loads(body)
    except ValueError, RecursionError:
        found = None
    if status == 413 and not (isinstance(found, dict) and _gateway_refusal(found)):
        raise GatewayRefused(standard_refusal("too_large_for_proxy"))
    if isinstance(found, dict) and (status < 500 or _gateway_refusal(found) is not None):
        return found
    if 300 <= status < 500:
        raise GatewayRefused(standard_refusal("gateway_elsewhere"))
    raise NoGatewayResponse(f"HTTP {status} with an unreadable body")


def _parse_tool_result[Answer: (mcp_types.CallToolResult, mcp_types.ListToolsResult, mcp_types.DiscoverResult, Task)](
    told: GatewayResponse, form: type[Answer]
) -> Answer:
    """Validate the result's shape. Raises the matching error if it differs."""
    found = _gateway_refusal(told.document)
    if found is not None:
        raise GatewayRefused(found)
    if isinstance(told.document.get("result"), dict):
        try:
            return form.model_validate(told.document["result"], by_name=False)
        except ValidationError:
            raise NoGatewayResponse("the result is invalid") from None
    if _error_code(told.document) == mcp_types.INTERNAL_ERROR or told.status == 200:
        raise NoGatewayResponse("the gateway failed")
    if _error_code(told.document) == mcp_types.HEADER_MISMATCH:
        fix = (
            "The server misses an Mcp-* header of this request. Nothing was accepted. Ask the user to upgrade Remit on "
            "the server, and to check that any proxy in front of it passes these headers on."
        )
        raise GatewayRefused(standard_refusal("gateway_elsewhere", fix=fix))
    raise GatewayRefused(standard_refusal("gateway_elsewhere"))


def _error_code(document: Mapping[str, Any]) -> Any:
    error = document.get("error")
    return error.get("code") if isinstance(error, dict) else None


def _gateway_refusal(document: Mapping[str, Any]) -> Refusal | None:
    """The gateway's refusal of a request, before any tool."""
    error = document.get("error")
    data = error.get("data") if isinstance(error, dict) else None
    try:
        found = Problem.model_validate(data)
    except ValidationError:
        return None
    return Refusal(**found.model_dump(exclude={"differing"}))


def _root_cause(error: BaseException) -> BaseException:
    while (below := error.__cause__ or error.__context__) is not None:
        error = below
    return error
