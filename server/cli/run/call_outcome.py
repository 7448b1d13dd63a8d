"""Follows the command that `remit call --wait` has proposed, and gives its outcome as an exit code."""

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from execution.core.states import Blocker, State
from server.exits import ExitCode
from server.gateway.arguments import QUERY_TOOL, WAIT_S_MAX

if TYPE_CHECKING:
    from mcp_types import CallToolResult

    from server.endpoints.connect.stdio_proxy import RemoteGateway

_WAIT_S_MAX: Final = 3_600


async def follow(gateway: RemoteGateway, result: CallToolResult) -> CallToolResult:
    """Return the last known status, once the command has ended or needs a person, or after an hour."""
    now_s = asyncio.get_running_loop().time
    deadline_s = now_s() + _WAIT_S_MAX
    pause_s = 0.0
    while (status := _status_in(result)).get("next_action") == "wait" and now_s() < deadline_s:
        await asyncio.sleep(pause_s)
        latest = await gateway.call(QUERY_TOOL, {"command_id": status["command_id"], "wait_seconds": WAIT_S_MAX})
        if _status_in(latest):
            result = latest
        elif not (latest.structured_content or {}).get("retryable"):
            break
        pause_s = status["next_poll_after_s"]
    return result


def exit_code(result: CallToolResult) -> ExitCode:
    """Return OK only for a command that has succeeded, or for a read that was not refused."""
    status = _status_in(result)
    if not status:
        return ExitCode.FAILED if result.is_error else ExitCode.OK
    if status["state"] == Blocker.AWAITING_APPROVAL:
        return ExitCode.APPROVAL
    if status["state"] == State.NEEDS_REVIEW:
        return ExitCode.REVIEW
    if not status["done"]:
        return ExitCode.UNKNOWN
    return ExitCode.OK if status["state"] == State.SUCCESS else ExitCode.FAILED


def needs_attention(result: CallToolResult) -> bool:
    """Whether a person should read the result. Even a success can have something to tell them."""
    return exit_code(result) is not ExitCode.OK or _status_in(result).get("next_action") == "tell_user"


def _status_in(result: CallToolResult) -> Mapping[str, Any]:
    document = result.structured_content
    return document if isinstance(document, dict) and "state" in document else {}
