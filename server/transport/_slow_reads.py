"""A read of a wrapped server ends at that server's own time limit, so no transport may end it earlier."""

from typing import Final

from server.agent_api.arguments import QUERY_TOOL

READ_S_MAX: Final = 600
"""The gateway ends a read after twice its server's `timeout_s`, which is at most 300."""


def is_wrapped_read(tool: str) -> bool:
    """Whether the tool reads from a wrapped server."""
    return tool.startswith("query_") and tool != QUERY_TOOL
