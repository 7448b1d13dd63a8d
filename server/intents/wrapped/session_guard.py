"""Keeps a call on the MCP session that a tool had switched when the call was previewed.

A server that restarts, or the process of another worker, is back at its configured connection without any call.
"""

from collections.abc import Awaitable, Callable

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.refusals import CONTEXT_SWITCHED
from execution.core.outcomes import FailureClass, Unprepared
from execution.core.plans.projection import active_projection
from execution.core.request import Prepared
from execution.intents.model import Result
from server.intents.declared.operations import DeclaredContext
from server.intents.wrapped.file import WrappedFile, WrappedTool


async def session_state(file: WrappedFile, tool: WrappedTool, ctx: DeclaredContext) -> Result | bool:
    """Return a check's result that names the session's latest switch, or True if it has had none."""
    call = tool.declaration.steps[0]
    if not (file.switch_calls and call.tool):
        return True
    projection = active_projection()
    if call.tool in file.switch_calls:
        if projection is not None:
            projection.switched.add((file.name, ctx.place))
        return True
    if projection is not None and (file.name, ctx.place) in projection.switched:
        return True

    upstream = ctx.client[tool.declaration.system_of(call)].mcp_upstream()
    await upstream.check_tools([])  # replaces a session that has ended
    switch_id = upstream.connection.latest_call_id(file.switch_calls)
    signed = ctx.results.get(ctx.step)
    if signed is not None and PreviewData.of(signed.data).context_switch_id != switch_id:
        raise Unprepared(FailureClass.BUSINESS, CONTEXT_SWITCHED)
    return Result(ctx.step, data=PreviewData(context_switch_id=switch_id).stored()) if switch_id else True


async def prepare_on_same_session(
    file: WrappedFile,
    tool: WrappedTool,
    check: str,
    prepare: Callable[[DeclaredContext], Awaitable[Prepared]],
    ctx: DeclaredContext,
) -> Prepared:
    """Wraps the step's `prepare`. That, and the reads after the check, reconnect if the server has just exited."""
    request = await prepare(ctx)
    if _signed_switch(check, ctx) and has_left_context(file, tool, check, ctx):
        raise Unprepared(FailureClass.BUSINESS, CONTEXT_SWITCHED)
    return request


def has_left_context(file: WrappedFile, tool: WrappedTool, check: str, ctx: DeclaredContext) -> bool:
    """Whether the server has switched, or has forgotten a switch, since that check of the call."""
    call = tool.declaration.steps[0]
    if not (file.switch_calls and call.tool) or call.tool in file.switch_calls:
        return False
    upstream = ctx.client[tool.declaration.system_of(call)].mcp_upstream()
    return upstream.connection.latest_call_id(file.switch_calls) != _signed_switch(check, ctx)


def _signed_switch(check: str, ctx: DeclaredContext) -> str:
    signed = ctx.results.get(check)
    return (signed and PreviewData.of(signed.data).context_switch_id) or ""
