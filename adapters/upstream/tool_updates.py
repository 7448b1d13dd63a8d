"""How an MCP upstream asks whether a call survives an update of its tool."""

from typing import TYPE_CHECKING, Protocol

from adapters.upstream.responses import CallResponse

if TYPE_CHECKING:
    from mcp_types import Tool


class ToolUpdates(Protocol):
    """Compares a server's tool with the reviewed one, for one call."""

    def remember(self, tool: Tool, digest: str) -> None:
        """Take note of a tool that is still as it was reviewed."""

    def allows(self, tool: Tool, reviewed_digest: str) -> bool:
        """Whether the call means the same with this changed tool."""

    def as_reviewed(self, response: CallResponse, tool: Tool, reviewed_digest: str) -> CallResponse:
        """Return the result of a read that `allows` has accepted, as the reviewed tool would have."""
