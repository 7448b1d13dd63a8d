"""Exposes the tools as an MCP server, and parses messages for every transport.

The SDK handles both the `initialize` handshake and protocol version 2026-07-28. Messages are parsed strictly first:
batches, duplicate members, NaN, huge numbers and lone surrogates are rejected. Internal errors are logged, and the
client gets a fixed message.
"""

import json
import logging
import re
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from typing import TYPE_CHECKING, Any, Final

import mcp_types
from mcp.server.caching import CacheHint
from mcp.server.context import CallNext, HandlerResult, ServerRequestContext
from mcp.server.lowlevel import Server
from mcp.shared.exceptions import MCPError
from pydantic import ValidationError

from _remit.error_codes import ErrorCode
from capabilities import strict_json
from capabilities.strict_json import StrictJsonError
from execution.tracing import trace_context_to_store
from server.endpoints.brief import BRIEF_HEADER, brief_result, brief_tools
from server.endpoints.content import attached_blocks, for_protocol_version
from server.endpoints.disconnects import unless_disconnected
from server.endpoints.slow_reads import is_wrapped_read
from server.endpoints.tasks import Task, TaskSource, accepts_tasks, is_temporary, serve_tasks, task_error, waiting_task
from server.endpoints.token_wait import TokenWait
from server.gateway.arguments import NESTING_MAX, QUERY_TOOL
from server.gateway.callers import Caller, TokenFile
from server.gateway.errors import GatewayRefused, Refusal, refusal_error, standard_refusal
from server.gateway.results import ResultModel, format_time, problem_result, to_compact_json
from server.gateway.texts.nullable import with_nullable_options
from server.gateway.texts.portable_schemas import portable_schema
from server.gateway.texts.waiting import ContinueAsTask

if TYPE_CHECKING:
    from server.gateway.texts.tool_texts import ToolText
    from server.gateway.tools import GatewayTools, ToolResponse

MESSAGE_BYTES_MAX: Final = 32 * 1024 * 1024
MESSAGE_DEPTH_MAX: Final = 2 * NESTING_MAX
MESSAGE_VALUES_MAX: Final = 50_000
"""Processing cost depends on value count more than size. This fits a sheet of 500 rows and nearly 100 columns."""
ID_CHARS_MAX: Final = 128
TOOLS_FRESH_MS: Final = 60_000
LIST_TOOLS: Final = "tools/list"
CALL_TOOL: Final = "tools/call"
DISCOVER: Final = "server/discover"
_SCALAR: Final = rb'(?:"(?>[^"\\]|\\.)*+"|[\w.+-]++)'
_MEMBER: Final = rb'\s*"\w+"\s*:\s*' + _SCALAR + rb"\s*"
_ID: Final = rb'\s*"id"\s*:\s*("[ !#-\[\]-~]{0,128}"|-?(?:0|[1-9]\d{0,17}))\s*'
_ID_FIRST: Final = re.compile(rb"\s*\{(?:" + _MEMBER + rb",)*?" + _ID + rb"[,}]")
_ID_LAST: Final = re.compile(rb"," + _ID + rb"(?:," + _MEMBER + rb")*\}\s*\Z")
_ID_SEARCH_BYTES: Final = 1_024

log = logging.getLogger("remit.mcp")

Context = ServerRequestContext[Any, Any]
Message = mcp_types.JSONRPCMessage
Calling = Callable[[Context, mcp_types.CallToolRequestParams], Awaitable[mcp_types.CallToolResult | Task]]


def build_mcp_server(
    tools: GatewayTools, version: str, caller_of: Callable[[Context], Caller], *, session: str = ""
) -> Server[Any]:
    """Build the MCP server for this process's tools. `caller_of` returns the caller of a request.

    `session` is the ID of the session, if the process serves only one client.
    """
    # Imported here, because `remit connect` uses this module without loading the gateway.
    from server.gateway.tools import IncomingToolCall, ToolResponse, has_outcome

    token_wait_for = cache(TokenWait)

    async def list_offered_tools(context: Context) -> Sequence[mcp_types.Tool]:
        texts_for = tools.brief_texts_for if _asks_for_brief(context) else tools.texts_for
        return [listed_tool(tool) for tool in texts_for(caller_of(context))]

    async def call_offered_tool(
        context: Context, params: mcp_types.CallToolRequestParams
    ) -> mcp_types.CallToolResult | Task:
        if params.request_state is not None or params.input_responses is not None:
            return refused_result(standard_refusal("request_state_unknown"))
        arguments = params.arguments or {}
        call = IncomingToolCall(
            name=params.name,
            arguments=arguments,
            caller=caller_of(context),
            envelope=context.params or {},
            trace_id=trace_context_to_store(context.meta or {}),
            accepts_task=accepts_tasks(context) and _asks_for_plain_wait(params.name, arguments),
            process_session=session,
        )

        async def send() -> mcp_types.CallToolResult:
            return _call_tool_result(await tools.call(call))

        try:
            if isinstance(call.caller, TokenFile) and call.caller.path is not None:
                # An expired token file may be about to be renewed. The call is then made again, which is safe:
                # a proposal that was refused has created no command.
                return await token_wait_for(call.caller.path).call(send)
            return await _while_wanted(context, params.name, send())
        except GatewayRefused as error:
            return refused_result(error.refusal)
        except ContinueAsTask as wait:
            task = await find_task(context, wait.command_id)
            return task.result or task

    async def find_task(context: Context, command_id: str) -> Task:
        try:
            view, status = await tools.poll_task(command_id, caller_of(context))
        except GatewayRefused as error:
            if is_temporary(error.refusal):
                return waiting_task(command_id, error.refusal.fix)
            raise task_error(error.refusal) from None
        is_completed = has_outcome(view)
        return Task(
            task_id=command_id,
            status="completed" if is_completed else "working",
            status_message=status.say_to_user,
            created_at=format_time(view.created_at_ms) or "",
            last_updated_at=format_time(view.updated_at_ms) or "",
            result=_call_tool_result(ToolResponse(result=status)) if is_completed else None,
        )

    async def instructions_of_caller(context: Context) -> str:
        return tools.instructions_for(caller_of(context))

    server = _new_server(
        version,
        list_offered_tools,
        call_offered_tool,
        tools.instructions,
        find_task=find_task,
        instructions_for=instructions_of_caller,
    )
    # No published schema asks for an argument in a header. Without this, the SDK would list every tool before each
    # call over HTTP, to look for one that does.
    server.get_tool_input_schema = lambda name: None
    return server


async def _while_wanted(
    context: Context, tool: str, call: Coroutine[Any, Any, mcp_types.CallToolResult]
) -> mcp_types.CallToolResult:
    """A read holds one of its system's few turns, so it must not outlive its HTTP request."""
    if context.request is None or not is_wrapped_read(tool):
        return await call
    result = await unless_disconnected(context.request.receive, call)
    return refused_result(standard_refusal("read_cancelled")) if result is None else result


def _asks_for_brief(context: Context) -> bool:
    return context.request is not None and context.request.headers.get(BRIEF_HEADER) in ("1", "true")


def _asks_for_plain_wait(name: str, arguments: Mapping[str, Any]) -> bool:
    """Whether the call waits for the concise status. Only that can become a task, because a task stores no options."""
    is_concise = arguments.get("detail") != "detailed" and not arguments.get("for_edit")
    return name == QUERY_TOOL and arguments.get("until") == "done" and is_concise


def _new_server(
    version: str,
    listing: Callable[[Context], Awaitable[Sequence[mcp_types.Tool]]],
    calling: Calling,
    instructions: str,
    *,
    find_task: TaskSource | None = None,
    instructions_for: Callable[[Context], Awaitable[str | None]] | None = None,
    brief: bool = False,
) -> Server[Any]:
    """Build an MCP server from the functions that list and call its tools.

    `instructions_for` replaces `instructions` for one client. Over HTTP, a header can ask for `brief` results.
    """

    def is_brief(context: Context) -> bool:
        return brief or _asks_for_brief(context)

    def for_client(context: Context, result: mcp_types.CallToolResult, *, detailed: bool) -> mcp_types.CallToolResult:
        if is_brief(context) and not detailed:
            result = brief_result(result)
        return for_protocol_version(result, context.protocol_version)

    async def list_tools(
        context: Context, params: mcp_types.PaginatedRequestParams | None
    ) -> mcp_types.ListToolsResult:
        tools = await listing(context)
        listed_tools = brief_tools(tools) if is_brief(context) else list(tools)
        return mcp_types.ListToolsResult(tools=listed_tools)

    async def call_tool(context: Context, params: mcp_types.CallToolRequestParams) -> HandlerResult:
        with _hide_internal_errors(params.name):
            result = await calling(context, params)
            if isinstance(result, Task):
                return result.document("task")
            arguments = params.arguments or {}
            return for_client(context, result, detailed=arguments.get("detail") == "detailed")

    async def get_task(context: Context, task_id: str) -> Task:
        assert find_task is not None, "tasks are served only with a source"
        with _hide_internal_errors(task_id):
            task = await find_task(context, task_id)
            result = task.result
            if result is not None:
                result = for_client(context, result, detailed=False)
            return task.model_copy(update={"result": result})

    async def with_own_instructions(ctx: Context, call_next: CallNext) -> HandlerResult:
        result = await call_next(ctx)
        if instructions_for is None or ctx.method not in ("initialize", DISCOVER) or not isinstance(result, dict):
            return result
        own_instructions = await instructions_for(ctx)
        return {**result, "instructions": own_instructions or instructions}

    server = Server[Any](
        "remit",
        version=version,
        title="Remit",
        instructions=instructions,
        # The list depends on the caller's token, so a shared cache must not keep it.
        cache_hints={LIST_TOOLS: CacheHint(ttl_ms=TOOLS_FRESH_MS, scope="private")},
        on_list_tools=list_tools,
    )
    server.add_request_handler(CALL_TOOL, mcp_types.CallToolRequestParams, call_tool)
    server.middleware.append(with_own_instructions)
    if find_task is not None:
        serve_tasks(server, get_task)
    return server


@contextmanager
def _hide_internal_errors(name: str) -> Iterator[None]:
    try:
        yield
    except MCPError:
        raise
    except Exception as error:  # last resort: never expose internal errors to the agent
        log.error("a call of %s failed", name[:ID_CHARS_MAX], exc_info=error)
        raise MCPError(code=mcp_types.INTERNAL_ERROR, message="Internal server error. See the gateway's log.") from None


def parse_message(raw: bytes) -> Message:
    """Parse one JSON-RPC message. Raises GatewayRefused with not_json, batch_not_supported or not_a_message."""
    try:
        value = strict_json.loads(
            raw,
            bytes_max=MESSAGE_BYTES_MAX,
            depth_max=MESSAGE_DEPTH_MAX,
            values_max=MESSAGE_VALUES_MAX,
            allow_floats=True,
            allow_big_integers=True,
            exact_floats=True,
        )
    except StrictJsonError as error:
        if str(error) == strict_json.TOO_MANY_VALUES:
            fix = f"A request may have at most {MESSAGE_VALUES_MAX} JSON values. Nothing was done. Split the call."
            raise GatewayRefused(standard_refusal(ErrorCode.NOT_JSON, fix=fix, limit=MESSAGE_VALUES_MAX)) from None
        fix = f"Send one JSON-RPC message as strict JSON ({error})."
        raise GatewayRefused(standard_refusal(ErrorCode.NOT_JSON, fix=fix)) from None
    if isinstance(value, list):
        raise refusal_error("batch_not_supported")
    try:
        message = mcp_types.jsonrpc_message_adapter.validate_python(value, by_name=False)
    except ValidationError:
        raise refusal_error("not_a_message") from None
    if isinstance(message, mcp_types.JSONRPCNotification) and isinstance(value, Mapping) and "id" in value:
        # A request with an invalid ID parses as a notification, and would get no response.
        raise refusal_error("not_a_message")
    if isinstance(message, mcp_types.JSONRPCRequest) and len(str(message.id)) > ID_CHARS_MAX:
        raise refusal_error("not_a_message")
    return message


def _request_id_of(raw: bytes) -> int | str | None:
    """Find the ID of a request that was refused, without parsing it. It precedes or follows the parameters."""
    head = raw[:_ID_SEARCH_BYTES]
    tail = raw[-_ID_SEARCH_BYTES:]
    id_match = _ID_FIRST.match(head) or _ID_LAST.search(tail)
    is_request = head.lstrip().startswith(b"{") and b'"method"' in head + tail
    if id_match is None or not is_request:
        return None
    request_id: int | str = json.loads(id_match[1])
    return request_id


def error_body(found: Refusal, request: bytes = b"") -> Mapping[str, Any]:
    """Build the JSON-RPC error for a message that reached no tool. Without its ID, a client would keep waiting."""
    code = mcp_types.PARSE_ERROR if found.code == ErrorCode.NOT_JSON else mcp_types.INVALID_REQUEST
    data = problem_result(found).model_dump(mode="json", exclude_none=True)
    request_id = _request_id_of(request)
    message = found.code
    if found.code == ErrorCode.NOT_JSON and request_id is not None:
        # Most clients show a model only the message, so the advice has to be part of it.
        message = f"{found.code}: {found.fix}"
    return {"jsonrpc": "2.0", "id": request_id, "error": {"code": code, "message": message, "data": data}}


def refused_result(found: Refusal) -> mcp_types.CallToolResult:
    """Convert a refusal to the error result of a tool call."""
    return _protocol_result(problem_result(found), is_error=True)


def listed_tool(tool: ToolText) -> mcp_types.Tool:
    """Convert a tool's definition to its entry in `tools/list`."""
    return mcp_types.Tool(
        name=tool.name,
        title=tool.title,
        description=tool.description,
        input_schema=portable_schema(with_nullable_options(tool.input_schema)),
        output_schema=dict(tool.output_schema),
        annotations=mcp_types.ToolAnnotations(
            title=tool.title,
            read_only_hint=tool.read_only,
            destructive_hint=not tool.read_only,
            idempotent_hint=tool.idempotent,
            open_world_hint=tool.open_world or not tool.read_only or tool.granted_by is not None,
        ),
    )


def _call_tool_result(response: ToolResponse) -> mcp_types.CallToolResult:
    return _protocol_result(response.result, is_error=response.is_error)


def _protocol_result(result: ResultModel, *, is_error: bool) -> mcp_types.CallToolResult:
    document = result.model_dump(mode="json", exclude_none=True)
    attached = attached_blocks(document, getattr(result, "media", ()))
    return mcp_types.CallToolResult(
        content=[mcp_types.TextContent(type="text", text=to_compact_json(result)), *attached],
        structured_content=document,
        is_error=is_error,
    )
