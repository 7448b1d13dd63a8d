"""A worker's connection to another MCP server, over stdio, streamable HTTP or the older HTTP+SSE transport.

Tool calls go through the SDK's low-level session, which never repeats one. No session is closed while a call uses it.

After an error, later calls to a hosted server get a new session, and a stdio server is restarted once it has no call in
progress. If a hosted server has forgotten its session, a read is repeated once in a new one, but never a write.
"""

import asyncio
import logging
import math
import os
import re
import shlex
import subprocess
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

from mcp import Client, ClientSession, MCPError
from mcp.client.sse import sse_client
from mcp.client.stdio import get_default_environment
from mcp.client.streamable_http import streamable_http_client
from mcp_types import (
    INVALID_PARAMS,
    METHOD_NOT_FOUND,
    PARSE_ERROR,
    REQUEST_TIMEOUT,
    CallToolRequest,
    CallToolRequestParams,
    CallToolResult,
    InputRequiredResult,
    JSONRPCRequest,
    ListRootsResult,
    PaginatedRequestParams,
    TextContent,
    Tool,
)
from pydantic import TypeAdapter

from _remit.error_codes import ErrorCode
from _remit.progress import awaiting_response
from _remit.trace_context import trace_fields
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import BODY_BYTES_MAX, Reply
from adapters.upstream.calls import (
    METHOD_KEEPING_REDIRECTS,
    READ_S,
    SCOPE_NEEDED,
    Credentials,
    explain_redirect,
    redirect_location,
    text_digest,
)
from adapters.upstream.folders import folder_problem
from adapters.upstream.mcp_http import CAUSE, FOLLOWED, NO_RESPONSE, mcp_http_client
from adapters.upstream.mcp_limits import TOO_LARGE
from adapters.upstream.mcp_repair import with_repairs
from adapters.upstream.mcp_requests import (
    RefusedRequest,
    refused_in_error,
    refused_in_request,
    refused_in_result,
    with_refusal,
)
from adapters.upstream.mcp_stdio import ProcessExit, private_files, stdio_transport
from adapters.upstream.programs import current_program, search_path_for
from adapters.upstream.responses import CallResponse, parse_json
from execution.core.events import canonical
from execution.core.outcomes import STILL_WORKING, FailureClass, Lost, Refused, Unprepared, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from execution.intents.redaction import mask_secrets
from execution.trace_forwarding import within_trace

START_S: Final = 120.0
"""Launchers such as npx download the server first."""
BUSY_S: Final = 600.0
"""An unresponsive server is not restarted this soon after a write began, because it may still be working on it."""
PAGES_MAX: Final = 100
PAUSES_MAX: Final = 10
"""How often one read is continued, as in the SDK's client."""
_PAUSE_S: Final = 0.25
ROOTS_WAIT_S: Final = 5.0
_ROOTS_APPLY_S: Final = 0.5
"""The protocol has no signal that a server has applied its roots. Until it has, it serves its arguments' folders."""
SESSION_ENDED: Final = ErrorCode.CONNECTION_EXPIRED
SERVER_EXITED: Final = ErrorCode.CONNECT_SERVER_EXITED
FOLDER_MISSING: Final = ErrorCode.CONNECT_FOLDER_MISSING
PROGRAM_MISSING: Final = ErrorCode.CONNECT_PROGRAM_MISSING
_OUTPUT_CHARS_SHOWN: Final = 600
_NOTE_CHARS_MAX: Final = 300
_NOT_ADMITTED: Final = (401, 403, 429)
_MAYBE_SSE: Final = (400, 404, 405)
_SDK_ERRORS: Final = (
    "Connection closed",
    "SSE stream",
    "Server returned an error response",
    "Session terminated",
    "Unexpected content type",
    "server answered a request with 202",
)
"""The SDK reports its own transport failures as JSON-RPC errors, with codes that servers also use."""
_TOOL_RESULT: Final = TypeAdapter[CallToolResult | InputRequiredResult](CallToolResult | InputRequiredResult)
_LOG: Final = logging.getLogger("remit.intents")


@dataclass(eq=False)
class _Exchange:
    """A listing or a tool call, with the head of its last HTTP response and what the server asked for meanwhile."""

    is_write: bool = False
    reply: Reply | None = None
    refused: list[RefusedRequest] = field(default_factory=list)


_EXCHANGE: Final = ContextVar[_Exchange]("exchange")
"""The SDK sends each request in its caller's context."""


@dataclass(eq=False)
class _Session:
    """One session. The SDK's contexts must be entered and left by one task, which runs until `stop` is set.

    retired: no new call may use it, and it is closed when `users` reaches zero.
    failure: why it could not be opened. exit: how its process ended.
    was_unused: it was closed after only listing the tools, so it has given out no ID.
    call_ids: a random ID for the latest call of each tool, oldest first.
    """

    ready: asyncio.Future[ClientSession | None]
    stop: asyncio.Event = field(default_factory=asyncio.Event)
    users: int = 0
    retired: bool = False
    was_unused: bool = False
    reply: Reply | None = None
    failure: Unprepared | None = None
    exit: ProcessExit | None = None
    sent_roots: asyncio.Event = field(default_factory=asyncio.Event)
    call_ids: dict[str, str] = field(default_factory=dict)
    running_calls: set[_Exchange] = field(default_factory=set)

    def note_request(self, request: JSONRPCRequest) -> None:
        """A server's request does not name the call that it belongs to, so every running call gets it."""
        for refused in refused_in_request(request.method, request.params):
            for call in self.running_calls:
                call.refused.append(replace(refused, may_be_for_another_call=len(self.running_calls) > 1))

    def hides_refusal(self, reply: Reply) -> bool:
        """Whether it only rejects another way of connecting, after the server has asked for a credential or a pause."""
        was_refused = not self.ready.done() and self.reply is not None and self.reply.status in _NOT_ADMITTED
        return was_refused and reply.status in _MAYBE_SSE

    def retire(self) -> None:
        self.retired = True
        if not self.users:
            self.stop.set()

    def release(self) -> None:
        self.users -= 1
        if self.retired:
            self.retire()

    @contextmanager
    def used_for(self, exchange: _Exchange) -> Iterator[None]:
        self.users += 1
        token = _EXCHANGE.set(exchange)
        try:
            yield
        finally:
            _EXCHANGE.reset(token)
            self.release()


@dataclass(kw_only=True, repr=False)
class McpServerConnection:
    """Connects on first use, and again after the connection has failed.

    secrets: removed from what the server's process prints, before that is logged or reported.
    search_path: folders that come first in the PATH of the server's process.
    roots: the folders that the server is told to work in. `roots_wait_s` is how long it has to ask for them.
    """

    name: str
    command: Sequence[str] = ()
    launcher: Sequence[str] = ()
    """A program that confines itself and then becomes the command."""
    env: Mapping[str, str] | None = None
    directory: Path | None = None
    search_path: Sequence[str] = ()
    roots: Sequence[Path] = ()
    roots_wait_s: float = ROOTS_WAIT_S
    url: str = ""
    headers: Mapping[str, str] | None = None
    credentials: Credentials | None = None
    network: NetworkSettings = DIRECT
    stderr: int = subprocess.DEVNULL
    secrets: Collection[str] = ()
    wrote_at_s: float = -math.inf
    env_files: Mapping[str, str] = field(default_factory=dict, repr=False, kw_only=True)
    """Each of these variables names a private file with that content, for as long as the process runs."""
    on_restart: Callable[[], None] | None = None
    """Is called before a process replaces one that had started, unless that one only listed its tools."""
    _current: _Session | None = None
    _owners: dict[_Session, asyncio.Task[None]] = field(default_factory=dict)
    _login: Mapping[str, str] = field(default_factory=dict)

    @property
    def has_sent_roots(self) -> bool:
        return self._current is not None and self._current.sent_roots.is_set()

    @property
    def is_connected(self) -> bool:
        """Whether a session is open or opening."""
        return self._current is not None and not self._current.retired

    def latest_call_id(self, tools: Collection[str]) -> str:
        """Identify the open session's latest call of any of these tools. It is empty if there was none."""
        call_ids = self._current.call_ids if self._current is not None and self.is_connected else {}
        return next((call_ids[tool] for tool in reversed(call_ids) if tool in tools), "")

    def disconnect(self, *, was_unused: bool = False) -> None:
        """Close the session once no call uses it. The next call opens another, which is a restart if it was used."""
        if self._current is not None:
            self._current.was_unused = was_unused
            self._current.retire()

    async def authenticate(self) -> None:
        """Renew the access token if it is due. Requests never do that, so it cannot happen after the fence."""
        if self.credentials:
            self._login = await self.credentials.headers()

    async def has_new_token(self) -> bool:
        """After a 401, whether a read is worth repeating. Raises Unprepared."""
        rejected = self._login
        await self.authenticate()
        return self._login != rejected

    async def tools(self) -> tuple[ClientSession, list[Tool]]:
        """Return a session that has just responded, and its current tools. Raises Unprepared."""
        await self.authenticate()
        was_open = self._current is not None and self._current.ready.done() and not self._current.retired
        try:
            return await self._list_tools(keep_after=(401, 429))
        except Unprepared as error:
            has_ended = was_open and error.code in (SESSION_ENDED, SERVER_EXITED)
            if not has_ended and (error.code != ErrorCode.NOT_AUTHENTICATED or not await self.has_new_token()):
                raise
        return await self._list_tools(keep_after=(429,))

    async def _list_tools(self, keep_after: tuple[int, ...]) -> tuple[ClientSession, list[Tool]]:
        """A session that fails is replaced, except after those statuses."""
        if self._current is None or self._current.retired:
            earlier = self._current
            had_state = earlier is not None and earlier.failure is None and not earlier.was_unused
            if self.on_restart and self.command and had_state:
                self.on_restart()
            self._current = started = _Session(asyncio.get_running_loop().create_future())
            self._owners[started] = asyncio.create_task(self._run_session(started))
            self._owners[started].add_done_callback(lambda _: self._owners.pop(started))
        own, exchange = self._current, _Exchange()
        if (session := await asyncio.shield(own.ready)) is None:
            raise own.failure or Unprepared(FailureClass.TRANSIENT, "connect_failed")
        try:
            with own.used_for(exchange), awaiting_response():
                return session, await asyncio.wait_for(_list_all_tools(session), READ_S)
        except TimeoutError:
            if self.url or self._busy_for_s() < 0:
                self._replace(own)
            advice = self.restart_advice()
            raise Unprepared(FailureClass.TRANSIENT, ErrorCode.NO_ANSWER_IN_TIME, message=advice) from None
        except (MCPError, ValueError) as error:
            if not (exchange.reply and exchange.reply.status in keep_after):
                self._replace(own)
            if isinstance(error, MCPError) and _has_session_ended(error, exchange.reply):
                raise Unprepared(FailureClass.TRANSIENT, SESSION_ENDED, message=self._hide(error.message)) from None
            raise self._failure(own, exchange.reply, error) from None

    def _busy_for_s(self) -> float:
        return self.wrote_at_s + BUSY_S - asyncio.get_running_loop().time()

    def restart_advice(self) -> str:
        """Say when a process that has stopped responding is restarted, if it is now or if a write delays that."""
        if self.url or self._current is None:
            return ""
        if self._current.retired:
            return "Remit is restarting the server, so retry shortly."
        if (busy_s := self._busy_for_s()) > 0:
            wait = f"for {math.ceil(busy_s / 60)} more minutes" if busy_s > 60 else "for up to a minute"
        elif any(call.is_write for call in self._current.running_calls):
            wait = "until it gives up on that write's response"
        else:
            return ""
        return (
            f"The server may still be working on a write, so Remit will not restart it {wait}. If it hangs, an "
            "operator can restart Remit, which interrupts that write: `remit service restart`, or `remit up` again."
        )

    def _replace(self, own: _Session) -> None:
        """A second process must not run beside one that is still working, because they would share their files."""
        if self.url or not own.users:
            own.retire()

    def is_open(self, session: ClientSession) -> bool:
        """Whether a session from `tools` has been neither closed nor replaced."""
        return (own := self._own(session)) is not None and not own.retired

    def _own(self, session: ClientSession) -> _Session | None:
        running = (own for own in self._owners if own.ready.done() and not own.stop.is_set())
        return next((own for own in running if own.ready.result() is session), None)

    async def aclose(self) -> None:
        for own, owner in self._owners.items():
            own.stop.set()
            if not own.ready.done():
                owner.cancel()
        await asyncio.gather(*self._owners.values(), return_exceptions=True)

    async def _run_session(self, own: _Session) -> None:
        """The handshake is tried first, because some older servers exit when they get the newer discovery request."""
        cause: BaseException | None = None
        try:
            for mode, sse in (("legacy", False), ("auto", False), ("legacy", True)):
                if sse and not (own.reply and own.reply.status in _MAYBE_SSE):
                    break
                own.exit = None
                try:
                    transport, start_s = self._open_transport(own, sse=sse), READ_S if sse else START_S
                    client = Client(transport, mode=mode, list_roots_callback=self._roots_callback(own))
                    async with asyncio.timeout(start_s) as limit, client:
                        limit.reschedule(None)
                        await self._wait_for_roots(own)
                        own.ready.set_result(client.session)
                        await own.stop.wait()
                except Exception as error:  # noqa: BLE001  # the SDK passes on whatever its transports raise
                    cause = error
                if own.ready.done():
                    return
            while isinstance(cause, ExceptionGroup):
                cause = cause.exceptions[0]
            own.failure = self._failure(own, own.reply, cause)
            reason = own.failure.whole_message or own.failure.code
            _LOG.warning('Cannot connect to MCP server "%s": %s', self.name, reason)
        finally:
            own.retired = True
            own.stop.set()
            if not own.ready.done():
                own.ready.set_result(None)

    def _roots_callback(self, own: _Session) -> Any:
        async def list_roots(context: object) -> ListRootsResult:
            own.sent_roots.set()
            return self._listed_roots()

        return list_roots if self.roots else None

    def _listed_roots(self) -> ListRootsResult:
        return ListRootsResult.model_validate({"roots": [{"uri": root.as_uri()} for root in self.roots]})

    async def _wait_for_roots(self, own: _Session) -> None:
        if self.roots and self.roots_wait_s:
            with suppress(TimeoutError):
                await asyncio.wait_for(own.sent_roots.wait(), self.roots_wait_s)
                await asyncio.sleep(_ROOTS_APPLY_S)

    def _failure(self, own: _Session, reply: Reply | None, cause: BaseException | None) -> Unprepared:
        """Explain why the server cannot be used."""
        if reply and reply.status in _NOT_ADMITTED:
            if scopes := missing_scopes(reply.status, reply.headers):
                return Unprepared(FailureClass.TRANSIENT, SCOPE_NEEDED, message=scopes)
            refusal = CallResponse.of(reply)
            return Unprepared(FailureClass.TRANSIENT, refusal.retry_code, refusal.retry_after_s)
        if own.exit:
            folder = f" in {self.directory}" if self.directory else ""
            command = shlex.join(map(self._hide, self.command))
            explanation = self._explain_exit(own.exit, f"To try it, run `{command}`{folder}.")
            return Unprepared(FailureClass.TRANSIENT, SERVER_EXITED, **explanation)
        code, reason = "connect_failed", type(cause).__name__
        if self.command and isinstance(cause, OSError) and not isinstance(cause, TimeoutError):
            code, reason = PROGRAM_MISSING, f"Cannot run {self.command[0]}: {cause.strerror}."
            if self.directory and (problem := folder_problem(self.directory)):
                code = FOLDER_MISSING
                reason = f"The folder {self.directory} {problem}. It is the `directory` in the server's file."
        elif reply and reply.status == NO_RESPONSE:
            reason = reply.headers.get(CAUSE, reason)
        elif reply and reply.status >= 300:
            location = redirect_location(reply)
            reason = f"HTTP {reply.status}" + (f", which redirects to {location}" if location else "")
        elif isinstance(cause, MCPError):
            reason = cause.message[:_NOTE_CHARS_MAX]
        return Unprepared(FailureClass.TRANSIENT, code, message=self._hide(reason))

    def _explain_exit(self, ended: ProcessExit, advice: str = "") -> dict[str, Any]:
        """Return the fields of an outcome. The output can hold other agents' data, or a secret that Remit lacks."""
        output = self._hide(re.sub(r"\x1b\[[\d;]*m", "", ended.output)).strip()[-_OUTPUT_CHARS_SHOWN:]
        details = f"{advice} Its last output:\n{output}" if output else advice
        return {"message": f"The server {ended}.", "for_operator": self._hide(details).strip()}

    def _hide(self, text: str) -> str:
        for secret in sorted(filter(None, self.secrets), key=len, reverse=True):  # masking skips short secrets
            text = re.sub(rf"(?<!\w){re.escape(secret)}(?!\w)", "[redacted]", text)
        return mask_secrets(text, self.secrets)

    @asynccontextmanager
    async def _open_transport(self, own: _Session, *, sse: bool) -> AsyncIterator[Any]:
        def record_exit(ended: ProcessExit) -> None:
            own.exit = ended
            if own.ready.done():
                _LOG.warning('MCP server "%s" has stopped. %s %s', self.name, *self._explain_exit(ended).values())
                own.retire()

        def record_reply(method: str, reply: Reply) -> None:
            if method == "POST":
                _EXCHANGE.get(_Exchange()).reply = reply
            if (method == "POST" or reply.status == 401) and not own.hides_refusal(reply):
                own.reply = reply
            if self.credentials:
                self.credentials.note_status(reply.status)

        async with AsyncExitStack() as stack:
            if self.command:
                command, env = self._launch()
                env |= stack.enter_context(private_files(self.env_files))
                transport = stdio_transport(command, env, self.directory, self.network, self.stderr, record_exit)
            else:
                http = mcp_http_client(
                    self.network,
                    lambda: {**(self.headers or {}), **self._login},
                    record_reply,
                    may_redirect=lambda: not _EXCHANGE.get(_Exchange()).is_write,
                )
                if sse:
                    transport = sse_client(self.url, httpx_client_factory=lambda *_, **__: http)
                else:
                    await stack.enter_async_context(http)
                    transport = streamable_http_client(self.url, http_client=http, max_sse_event_size=BODY_BYTES_MAX)
            incoming, outgoing = await stack.enter_async_context(transport)
            yield with_repairs(incoming, outgoing, own.note_request)

    def _launch(self) -> tuple[list[str], dict[str, str]]:
        """Return the command and its variables. A PATH among them is used as it is.

        Raises FileNotFoundError for a missing program, as starting it without a launcher would.
        """
        env = dict(self.env or {})
        inherited = get_default_environment().get("PATH", os.defpath)
        program = current_program(self.command[0], env.get("PATH", inherited))
        env.setdefault("PATH", search_path_for(program, self.search_path, inherited))
        if self.launcher and os.sep in program and (self.directory or Path()).is_dir():
            Path(self.directory or "", program).stat()
        return [*self.launcher, program, *self.command[1:]], env


@dataclass
class _CallState:
    """held: the session that a write keeps open from before its fence. heard_at_s: the time of the last progress."""

    held: _Session | None = None
    task: asyncio.Task[CallResponse | Lost] | None = None
    exchange: _Exchange = field(default_factory=_Exchange)
    heard_at_s: float = 0.0
    deadline_at_s: float = math.inf


@dataclass(frozen=True)
class ToolCall:
    """A call on a connected session. With a `judge`, it is a prepared write.

    patient: the write is not cancelled at its deadline. The engine waits for it through `Lost.pending`.
    """

    server: McpServerConnection
    session: ClientSession
    tool: str
    arguments: dict[str, Any]
    judge: Callable[[CallResponse], WriteOutcome] | None = None
    bounds: Bounds = field(default_factory=Bounds)
    patient: bool = False
    _state: _CallState = field(default_factory=_CallState, init=False, compare=False, repr=False)

    @property
    def request_digest(self) -> str:
        return text_digest(canonical([self.tool, self.arguments]))

    async def run(self, deadline_s: float = READ_S) -> CallResponse | Lost:
        """Call the tool once, and cancel it after that long without progress.

        A read connects first; a write has done so before its fence.
        """
        if self.judge is None and (unsent := await self._authenticate()):
            return Lost(code=unsent.code)
        task = self._start()
        try:
            with awaiting_response():
                while (result := await self._wait(self._quiet_in_s(deadline_s))) is None:
                    if self.judge or self._quiet_in_s(deadline_s) <= 0:
                        advice = "" if self.judge else self.server.restart_advice()
                        return Lost(code=ErrorCode.NO_ANSWER_IN_TIME, message=advice)
            return result
        finally:
            task.cancel()

    async def connect(self) -> Unsent | None:
        if (unsent := await self._authenticate()) or self._state.held:
            return unsent
        if (own := self.server._own(self.session)) is None or own.retired:
            return Unsent(code="connection_closed")
        own.users += 1
        self._state.held = own
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        self.server.wrote_at_s = asyncio.get_running_loop().time()
        self._state.deadline_at_s = self.server.wrote_at_s + deadline_s
        if not self.patient:
            return self._classify(await self.run(deadline_s))
        self._start()
        return await self._await_write(deadline_s)

    async def close(self) -> None:
        if held := self._state.held:
            self._state.held = None
            held.release()

    async def _authenticate(self) -> Unsent | None:
        try:
            await self.server.authenticate()
        except Unprepared as error:
            return Unsent(code=error.code)
        return None

    def _start(self) -> asyncio.Task[CallResponse | Lost]:
        state = self._state
        state.heard_at_s, state.exchange = asyncio.get_running_loop().time(), _Exchange(is_write=self.judge is not None)
        if own := self.server._own(self.session):
            own.call_ids.pop(self.tool, None)
            own.call_ids[self.tool] = str(uuid4())
        state.task = asyncio.create_task(self._call_tool())
        return state.task

    def _quiet_in_s(self, timeout_s: float) -> float:
        return self._state.heard_at_s + timeout_s - asyncio.get_running_loop().time()

    async def _wait(self, timeout_s: float) -> CallResponse | Lost | None:
        task = self._state.task
        assert task is not None, "the call has started"
        try:
            await asyncio.wait([task], timeout=max(0.0, timeout_s))
        except asyncio.CancelledError:
            task.cancel()
            raise
        return task.result() if task.done() else None

    async def _await_write(self, timeout_s: float) -> WriteOutcome:
        """Wait at most that long, counted from the last progress."""
        heard_at_s = self._state.heard_at_s
        if (result := await self._wait(self._quiet_in_s(timeout_s))) is not None:
            return self._classify(result)
        code = STILL_WORKING if self._state.heard_at_s > heard_at_s else ErrorCode.NO_ANSWER_IN_TIME
        return Lost(code=code, pending=self._await_write)

    def _classify(self, result: CallResponse | Lost) -> WriteOutcome:
        assert self.judge is not None
        if isinstance(result, Lost):
            return result
        if scopes := missing_scopes(result.status, result.headers):
            return Refused(failure=FailureClass.TRANSIENT, code=SCOPE_NEEDED, message=scopes)
        if FOLLOWED in result.headers:  # the next attempt goes to the new URL
            return Refused(failure=FailureClass.TRANSIENT, code="redirected")
        reply = self._state.exchange.reply
        return explain_redirect(self.judge(result), reply) if reply else self.judge(result)

    async def _call_tool(self) -> CallResponse | Lost:
        if (own := self.server._own(self.session)) is None:
            return Lost(code=ErrorCode.CONNECTION_LOST)
        exchange = self._state.exchange
        own.running_calls.add(exchange)
        try:
            response = await self._await_response(own, exchange)
        finally:
            own.running_calls.discard(exchange)
        if isinstance(response, Lost):
            return response
        return with_refusal(response, exchange.refused, is_write=exchange.is_write)

    async def _send_request(self, params: CallToolRequestParams) -> CallToolResult | InputRequiredResult:
        async def note_progress(progress: float, total: float | None, message: str | None) -> None:
            self._state.heard_at_s = asyncio.get_running_loop().time()

        request = CallToolRequest(params=params)
        return await self.session.send_request(request, _TOOL_RESULT, progress_callback=note_progress)

    async def _send_and_continue(self, params: CallToolRequestParams) -> CallToolResult | InputRequiredResult:
        """A newer server pauses a call to ask for its roots, or to be asked again. A further request continues it.

        A write is continued only with its roots, once, and before its attempt's deadline. After that, its
        authorization may have ended.
        """
        is_write = self.judge is not None
        result = await self._send_request(params)
        for _ in range(1 if is_write else PAUSES_MAX):
            if not isinstance(result, InputRequiredResult):
                break
            requests = result.input_requests or {}
            wants_roots = self.server.roots and {request.method for request in requests.values()} == {"roots/list"}
            if is_write and (not wants_roots or asyncio.get_running_loop().time() > self._state.deadline_at_s):
                break
            if requests and not wants_roots:
                break
            if not requests:
                await asyncio.sleep(_PAUSE_S)
            responses = dict.fromkeys(requests, self.server._listed_roots()) or None
            update = {"input_responses": responses, "request_state": result.request_state}
            result = await self._send_request(params.model_copy(update=update))
        return result

    async def _await_response(self, own: _Session, exchange: _Exchange) -> CallResponse | Lost:
        trace: Any = trace_fields()
        params = CallToolRequestParams(name=self.tool, arguments=self.arguments, _meta=trace or None)
        try:
            with own.used_for(exchange), within_trace(trace):
                result = await self._send_and_continue(params)
        except MCPError as error:
            exchange.refused += refused_in_error(error)
            if _has_session_ended(error, exchange.reply):
                own.retire()
                return Lost(code=SESSION_ENDED, message=error.message)
            response = _error_response(error, exchange.reply)
            if isinstance(response, Lost) and own.exit:
                return replace(response, **self.server._explain_exit(own.exit))
            return response
        except RuntimeError, ValueError:
            return Lost(code="unexpected_response", message="The response is not the result of a tool.")
        if isinstance(result, InputRequiredResult):
            exchange.refused += refused_in_result(result)
            if exchange.refused:
                return CallResponse(text="The server did not finish the call.", body=None, is_error=True)
            return Lost(code="unexpected_response", message="The server paused the call, and Remit cannot continue it.")
        return replace(_tool_response(result), note=await self._schema_note(result))

    async def _schema_note(self, result: CallToolResult) -> str:
        try:
            if not result.is_error:
                await asyncio.wait_for(self.session.validate_tool_result(self.tool, result), READ_S)
        except RuntimeError as error:
            cause = str(error).partition("\n")[0][:_NOTE_CHARS_MAX]
            return f"The result does not match the tool's output schema. {cause}"
        except MCPError, TimeoutError, ValueError:
            return ""  # the tool is no longer listed, and the SDK failed to list it again
        return ""


def missing_scopes(status: int | None, headers: Mapping[str, str]) -> str:
    """If a response says that the access token lacks OAuth scopes, return a sentence that names them."""
    challenge = headers.get("www-authenticate", "")
    if status != 403 or "insufficient_scope" not in challenge:
        return ""
    named = re.search(r'\bscope="([\w:./ +#@*-]{1,500})"', challenge, re.ASCII)
    return f"The server needs the scopes: {named[1]}" if named else "The server does not name the scopes."


def _tool_response(result: CallToolResult) -> CallResponse:
    text = "\n".join(block.text for block in result.content if isinstance(block, TextContent))
    body = parse_json(text) if result.structured_content in (None, {"result": text}) else result.structured_content
    blocks = [block.model_dump(mode="json", by_alias=True, exclude_none=True) for block in result.content]
    return CallResponse(
        text=text, body=body, is_error=bool(result.is_error), content=blocks, structured=result.structured_content
    )


def _has_session_ended(error: MCPError, reply: Reply | None) -> bool:
    """The protocol asks for a 404, but many servers send a 400. An error in the arguments has another code."""
    is_about_session = re.search(r"\bsession|not initialized", error.message, re.I) and error.code != INVALID_PARAMS
    return bool(reply and reply.status in (400, 404) and (is_about_session or error.message.startswith(_SDK_ERRORS)))


def _error_response(error: MCPError, reply: Reply | None = None) -> CallResponse | Lost:
    """Return an error that the server sent as a response, so that the declared rules see it."""
    from_sdk = error.message.startswith(_SDK_ERRORS) or (error.code, error.message) == (METHOD_NOT_FOUND, "Not Found")
    if reply and reply.status == NO_RESPONSE:
        return Lost(code=ErrorCode.CONNECTION_LOST, message=reply.headers.get(CAUSE, ""))
    if reply and (reply.status in (*_NOT_ADMITTED, *METHOD_KEEPING_REDIRECTS) or reply.status >= 500):
        return replace(CallResponse.of(reply), text="" if from_sdk or reply.status < 400 else error.message)
    if reply and reply.status >= 300 and (from_sdk or "json" not in reply.headers.get("content-type", "")):
        return Lost(code=f"http_{reply.status}")
    if error.message.endswith(TOO_LARGE) or (from_sdk and "byte limit" in error.message):
        return Lost(code=ErrorCode.ANSWER_TOO_LARGE)
    if from_sdk or error.code in (PARSE_ERROR, REQUEST_TIMEOUT):
        return Lost(code=ErrorCode.CONNECTION_LOST)
    return CallResponse(text=error.message, body=parse_json(error.message), is_error=True)


async def list_tools(**server: Any) -> list[Tool]:
    """Connect once and return the tools. Takes the fields of `McpServerConnection`. Raises Unprepared."""
    connection = McpServerConnection(name="upstream", **server)
    try:
        return (await connection.tools())[1]
    finally:
        await connection.aclose()


async def _list_all_tools(session: ClientSession) -> list[Tool]:
    """An empty cursor is a valid one. But some servers end a list with it, and then refuse it or start again."""
    page = await session.list_tools()
    tools = list(page.tools)
    for _ in range(PAGES_MAX - 1):
        if (cursor := page.next_cursor) is None:
            break
        try:
            page = await session.list_tools(params=PaginatedRequestParams(cursor=cursor))
        except MCPError as error:
            if cursor or error.message.startswith(_SDK_ERRORS):
                raise
            break
        if not cursor and {tool.name for tool in page.tools} <= {tool.name for tool in tools}:
            break
        tools += page.tools
    return tools


def schema_digest(tool: Tool) -> str:
    """Hash a tool's input and output schemas, without their documentation."""
    return text_digest(canonical(_strip_documentation([tool.input_schema, tool.output_schema])))[:16]


def _strip_documentation(schema: Any, keyword: str = "") -> Any:
    if keyword in ("default", "const"):
        return schema
    if isinstance(schema, list):
        return (
            sorted(schema, key=canonical)
            if keyword in ("required", "enum")
            else list(map(_strip_documentation, schema))
        )
    if not isinstance(schema, dict):
        return schema
    if keyword in ("properties", "$defs", "definitions"):  # their keys are names, and one may be "title"
        return {name: _strip_documentation(member) for name, member in schema.items()}
    ignored = ("title", "description", "examples")
    return {name: _strip_documentation(member, name) for name, member in schema.items() if name not in ignored}
