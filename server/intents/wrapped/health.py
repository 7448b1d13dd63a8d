"""Finds out whether a wrapped MCP server starts and still has the tools that were reviewed. It calls no tool."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import SCHEMA_CHANGED
from execution.core.outcomes import Unprepared
from server.intents.declared.schema import CallTable
from server.intents.declared.schemas.changes import keeps_arguments
from server.intents.declared.systems import SystemConnection, SystemConnections
from server.intents.wrapped.file import WrappedTool

if TYPE_CHECKING:
    from mcp_types import Tool

SECRET_UNREADABLE: Final = ErrorCode.SECRET_UNREADABLE


@dataclass(frozen=True, slots=True)
class ServerFinding:
    """`code` is empty if the server works. `tools` are those that it has removed, or changed incompatibly.

    `app_tools` are those that agents can call although the server keeps them for its MCP App, unknown to setup.
    Nothing that the server printed is included, because its output may contain secrets.
    """

    code: str = ""
    tools: tuple[str, ...] = ()
    app_tools: tuple[str, ...] = ()


def is_only_for_app(tool: Tool) -> bool:
    """An MCP App can have tools for its own buttons. Their authors rely on a person's click."""
    meta = tool.meta or {}
    visibility = meta["ui"].get("visibility") if isinstance(meta.get("ui"), dict) else None
    is_for_app = isinstance(visibility, list) and "model" not in visibility
    return is_for_app or meta.get("openai/visibility") == "private"


def mcp_tools_by_system(tools: Sequence[WrappedTool]) -> dict[str, list[WrappedTool]]:
    """Group the tools that call an MCP server. An HTTP API has no list of tools to compare."""
    found: dict[str, list[WrappedTool]] = {}
    for tool in tools:
        if (call := _call_of(tool)).tool:
            found.setdefault(tool.declaration.system_of(call), []).append(tool)
    return found


async def examine(
    systems: SystemConnections, tools: Mapping[str, Sequence[WrappedTool]], place: str, *, contact: bool
) -> ServerFinding | None:
    """Without `contact`, use what the latest call saw, and return None if there was none since the previous look."""
    changed: list[str] = []
    app_tools: list[str] = []
    has_news = False
    for system, expected in tools.items():
        try:
            upstream = systems[system].mcp_upstream()
        except Unprepared as error:
            return ServerFinding(error.code)
        if contact:
            await upstream.survey()
        seen = upstream.take_observation()
        if isinstance(seen, str):
            return ServerFinding(seen)
        if seen is not None:
            has_news = True
            offered = {tool.name: tool for tool in seen}
            changed += [
                tool.name
                for tool in expected
                if _has_changed(tool, offered.get(_call_of(tool).tool or ""))
                or not _composed_calls_fit(tool, systems[system], place, offered)
            ]
            for_app = {tool.name for tool in seen if is_only_for_app(tool)}
            for_agents = [tool for tool in expected if tool.is_reviewed_for_models]
            app_tools += [tool.name for tool in for_agents if _call_of(tool).tool in for_app]
    return ServerFinding(SCHEMA_CHANGED if changed else "", tuple(changed), tuple(app_tools)) if has_news else None


def _has_changed(reviewed: WrappedTool, offered: Tool | None) -> bool:
    from adapters.upstream.mcp_client import schema_digest

    if offered is None:
        return True
    is_read_only = offered.annotations and offered.annotations.read_only_hint
    if reviewed.is_read and reviewed.read_only_hint and not is_read_only:
        return True
    if _call_of(reviewed).schema_digest in (None, schema_digest(offered)):
        return False
    return not keeps_arguments(reviewed.input_schema.document, offered.input_schema, None)


def _composed_calls_fit(
    tool: WrappedTool, connection: SystemConnection, place: str, offered: Mapping[str, Tool]
) -> bool:
    """Check the calls of the tool's preview, lookup and undo, and its own if the file sets its arguments."""
    for call, system, _ in tool.declaration.calls():
        is_passed_through = call is _call_of(tool) and call.arguments == "${args}"
        if not call.tool or system != connection.name or is_passed_through:
            continue
        with suppress(OSError):  # the call itself reports a digest that cannot be stored
            if call.tool not in offered or not connection.accepts(call, place, offered[call.tool]):
                return False
    return True


def _call_of(tool: WrappedTool) -> CallTable:
    return tool.declaration.checks[0] if tool.is_read else tool.declaration.steps[0]
