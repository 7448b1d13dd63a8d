"""A loopback gateway for the MCP conformance suite.

Usage: `python -m tests.system.conformance.mcp_fixture TOKEN_FILE serve --http …`

It differs from the real gateway in two ways. It takes the token from the file, because the suite cannot send one. It
also adds what the suite requires: empty prompt and resource lists, and the tool `test_missing_capability`.
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import mcp_types
from mcp.server.lowlevel import Server
from mcp.shared.exceptions import MCPError
from starlette.requests import Request

from capabilities.token import Capability
from server.cli.main import main
from server.endpoints import mcp_http, mcp_server
from server.endpoints.mcp_server import Calling, Context, _new_server
from server.gateway.tools import INSTRUCTIONS

DIAGNOSTIC = "test_missing_capability"
_DIAGNOSTIC = mcp_types.Tool(
    name=DIAGNOSTIC, description="Needs a capability that nobody declares.", input_schema={"type": "object"}
)
FRESH: dict[str, Any] = {"ttl_ms": 60_000, "cache_scope": "private"}
Paginated = mcp_types.PaginatedRequestParams


def with_fixtures(
    version: str, listing: Any, calling: Calling, instructions: str = INSTRUCTIONS, **options: Any
) -> Server[Any]:
    """The product's server, and what only the suite wants."""

    async def also_listing(context: Context) -> Sequence[mcp_types.Tool]:
        return [*await listing(context), _DIAGNOSTIC]

    async def also_calling(context: Context, params: mcp_types.CallToolRequestParams) -> mcp_types.CallToolResult:
        if params.name != DIAGNOSTIC:
            return await calling(context, params)
        wanted: Any = {"requiredCapabilities": {"sampling": {}}}
        code = mcp_types.MISSING_REQUIRED_CLIENT_CAPABILITY
        raise MCPError(code=code, message="sampling is needed", data=wanted)

    async def prompts(context: Context, params: Paginated) -> mcp_types.ListPromptsResult:
        return mcp_types.ListPromptsResult(prompts=[], **FRESH)

    async def resources(context: Context, params: Paginated) -> mcp_types.ListResourcesResult:
        return mcp_types.ListResourcesResult(resources=[], **FRESH)

    async def templates(context: Context, params: Paginated) -> mcp_types.ListResourceTemplatesResult:
        return mcp_types.ListResourceTemplatesResult(resource_templates=[], **FRESH)

    server = _new_server(version, also_listing, also_calling, instructions, **options)
    server.add_request_handler("prompts/list", Paginated, prompts)
    server.add_request_handler("resources/list", Paginated, resources)
    server.add_request_handler("resources/templates/list", Paginated, templates)
    return server


class OpenDoor(mcp_http.McpRequestGuard):
    """A door that asks for no token."""

    token = ""

    async def _authenticate(self, request: Request) -> Capability:
        return await self._gateway.authenticate(self.token)


if __name__ == "__main__":
    token_file, *words = sys.argv[1:]
    OpenDoor.token = Path(token_file).read_text().strip()
    mcp_http.McpRequestGuard = OpenDoor  # type: ignore[misc]  # what the suite cannot do: bring a token
    mcp_server._new_server = with_fixtures
    main(words)
