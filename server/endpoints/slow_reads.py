"""A read of a wrapped server ends at that server's own time limit, so no transport may end it earlier."""

from collections.abc import Mapping
from typing import Any, Final

from server.gateway.arguments import QUERY_TOOL

READ_S_MAX: Final = 600
"""The gateway ends a read after twice its server's `timeout_s`, which is at most 300."""
PROXY_TIMEOUT_S: Final = 675
"""What a reverse proxy must wait: the longest read, the time to receive its request, and a margin."""
SITE_READ_S_MAX: Final = 60
"""The gateway ends a read of a WordPress site, or a preview, before this."""
_READING_ARGUMENTS: Final = ("post", "search", "read", "category", "tag", "for_edit", "preview")


def is_wrapped_read(tool: str) -> bool:
    """Whether the tool reads from a wrapped server."""
    return tool.startswith("query_") and tool != QUERY_TOOL


def may_read_system(arguments: Mapping[str, Any]) -> bool:
    """Whether a status query or a proposal waits for a read of the external system."""
    return any(map(arguments.get, _READING_ARGUMENTS))
