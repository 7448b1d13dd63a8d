"""An MCP server as an upstream. It compares each call with the server's list of tools before it makes it."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from mcp import ClientSession
from mcp_types import Tool

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import SCHEMA_CHANGED, SCOPE_NEEDED, Classifier, ToolMismatch, ToolRequest
from adapters.upstream.mcp_client import SESSION_ENDED, McpServerConnection, ToolCall, missing_scopes, schema_digest
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import FailureClass, Lost, Unprepared, explanation_fields
from execution.core.request import Prepared
from execution.core.run import current_run

LISTING_S: Final = 30.0
"""How long the reads of agents rely on a list of tools."""
FRESH_S: Final = 5.0
"""How long the list from a write's check also serves that write."""
_SAME_RUN_S: Final = 0.25
"""How long it also serves the command's next check, which follows at once if no person has to approve."""


@dataclass(frozen=True)
class _Listing:
    at_s: float
    session: ClientSession
    tools: list[Tool]
    _digests: dict[str, str] = field(default_factory=dict)

    def digest(self, tool: Tool) -> str:
        if tool.name not in self._digests:
            self._digests[tool.name] = schema_digest(tool)
        return self._digests[tool.name]


class McpUpstream:
    """Implements `Upstream` for `ToolRequest`."""

    def __init__(self, connection: McpServerConnection) -> None:
        self.connection = connection
        self._listed: _Listing | None = None
        self._checked: _Listing | None = None
        self._checked_in: object = None
        self._observed: list[Tool] | str | None = None
        self._uses = 0

    async def read(self, call: ToolRequest) -> CallResponse:
        result = await self._read_once(call)
        if isinstance(result, Lost):
            self._listed = self._checked = None
            if self.connection.url and result.code in (SESSION_ENDED, ErrorCode.CONNECTION_LOST, ErrorCode.HTTP_404):
                result = await self._read_once(call)
        elif result.status == 401 and await self.connection.has_new_token():
            result = await self._read_once(call)
        if isinstance(result, Lost):
            raise Unprepared(FailureClass.TRANSIENT, result.code, **explanation_fields(result))
        if scopes := missing_scopes(result.status, result.headers):
            raise Unprepared(FailureClass.TRANSIENT, SCOPE_NEEDED, message=scopes)
        return result

    async def prepare(self, call: ToolRequest, classify: Classifier) -> Prepared:
        checked, self._checked = self._checked, None
        return replace(self._tool_call(call, await self._listing(checked)), judge=classify, patient=call.patient)

    async def is_up(self, call: ToolRequest) -> bool:
        self._checked = None
        await self.check_tools([])
        return True

    async def aclose(self) -> None:
        await self.connection.aclose()

    async def tools(self) -> list[Tool]:
        """Return the server's current tools."""
        return (await self._listing(None)).tools

    async def survey(self) -> None:
        """List the tools for `take_observation`. A session that was opened only for this is closed again."""
        was_connected = self.connection.is_connected
        own_use = self._uses + 1
        with suppress(Unprepared):
            await self._listing(None)
            if not was_connected and self._uses == own_use:
                self.connection.disconnect(was_unused=True)

    def take_observation(self) -> list[Tool] | str | None:
        """Return the tools or the error code of the latest listing, once."""
        observed = self._observed
        self._observed = None
        return observed

    async def check_tools(self, calls: Iterable[ToolRequest]) -> None:
        """Compare the calls with a new list of tools, which the next write then uses too."""
        run = current_run()
        listing = await self._listing(self._checked if run and run is self._checked_in else None, _SAME_RUN_S)
        self._checked, self._checked_in = listing, run
        for call in calls:
            self._unchanged_tool(call, listing)

    def accepts(self, call: ToolRequest, tool: Tool) -> bool:
        """Whether the call could be made with a tool that the server has listed."""
        return _is_callable(call, tool, schema_digest(tool))

    async def _read_once(self, call: ToolRequest) -> CallResponse | Lost:
        listing = await (self._listing(self._listed, LISTING_S) if call.for_agent else self._listing(self._checked))
        result = await self._tool_call(call, listing).run(call.timeout_s)
        if call.updates is None or isinstance(result, Lost):
            return result
        tool = next(tool for tool in listing.tools if tool.name == call.tool)
        reviewed = call.expected_digest(listing.digest(tool))
        return result if reviewed == listing.digest(tool) else call.updates.as_reviewed(result, tool, reviewed)

    async def _listing(self, known: _Listing | None, age_max_s: float = FRESH_S) -> _Listing:
        self._uses += 1
        now_s = asyncio.get_running_loop().time()
        if known and now_s - known.at_s <= age_max_s and self.connection.is_open(known.session):
            return known
        self._listed = self._checked = None
        try:
            session, tools = await self.connection.tools()
        except Unprepared as error:
            self._observed = error.code
            raise
        self._observed = tools
        self._listed = _Listing(asyncio.get_running_loop().time(), session, tools)
        return self._listed

    def _tool_call(self, call: ToolRequest, listing: _Listing) -> ToolCall:
        tool = self._unchanged_tool(call, listing)
        if call.read_only and not (tool.annotations and tool.annotations.read_only_hint):
            raise ToolMismatch(SCHEMA_CHANGED, f'tool "{tool.name}" is no longer marked as read-only')
        missing = sorted(set(tool.input_schema.get("required") or ()) - set(call.arguments))
        if missing and not call.for_agent:
            raise ToolMismatch("tool_argument_missing", f'tool "{tool.name}" requires {", ".join(missing)}')
        return ToolCall(self.connection, listing.session, tool.name, call.arguments)

    def _unchanged_tool(self, call: ToolRequest, listing: _Listing) -> Tool:
        tool = next((tool for tool in listing.tools if tool.name == call.tool), None)
        if tool is None:
            raise ToolMismatch(
                ErrorCode.TOOL_NOT_FOUND, f'MCP server "{self.connection.name}" has no tool "{call.tool}"'
            )
        current = listing.digest(tool)
        if not _is_callable(call, tool, current):
            raise ToolMismatch(SCHEMA_CHANGED, f'the schema of tool "{tool.name}" has changed', current)
        return tool


def _is_callable(call: ToolRequest, tool: Tool, digest: str) -> bool:
    reviewed = call.expected_digest(digest)
    if call.updates is None:
        return digest == reviewed or call.fits(tool.input_schema)
    if digest != reviewed:
        return call.updates.allows(tool, reviewed)
    call.updates.remember(tool, digest)
    return True
