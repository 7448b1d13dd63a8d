"""The MCP Tasks extension (`io.modelcontextprotocol/tasks`), for waiting on a command.

A task is only another view of a command and has the command's ID. Nothing is stored, so it outlives tokens and
processes. The client can neither approve nor cancel the command through it.
"""

import re
from collections.abc import Awaitable, Callable
from typing import Any, Final, Literal

import mcp_types
from mcp.server.context import ServerRequestContext
from mcp.server.lowlevel import Server
from mcp.server.mcpserver.server import require_client_extension
from mcp.shared.exceptions import MCPError
from mcp_types.version import MODERN_PROTOCOL_VERSIONS
from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from _remit.error_codes import ErrorCode
from execution.text.timestamps import format_timestamp
from server.gateway.errors import Refusal
from server.gateway.results import problem_result
from server.machine import SystemClock

EXTENSION: Final = "io.modelcontextprotocol/tasks"
GET_TASK: Final = "tasks/get"
POLL_MS: Final = 2_000
_TASK_ID: Final = re.compile(r"cmd_[0-9a-z]{26}")
_TOKEN_RENEWABLE: Final = (ErrorCode.EXPIRED, ErrorCode.TOKEN_FILE_UNREADABLE, ErrorCode.ISSUED_BEFORE_RESTORE)

Context = ServerRequestContext[Any, Any]


class Task(BaseModel):
    """A task. Approvals and reviews are `working`, because `input_required` would ask the agent's own client."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True, frozen=True)

    task_id: str
    status: Literal["working", "completed"]
    status_message: str = ""
    created_at: str
    last_updated_at: str
    poll_interval_ms: int = POLL_MS
    result: mcp_types.CallToolResult | None = None

    def document(self, result_type: str) -> dict[str, Any]:
        """Return the task as the result of `tools/call` ("task") or `tasks/get` ("complete")."""
        fields = self.model_dump(mode="json", by_alias=True, exclude_none=True)
        return {"resultType": result_type, **fields, "ttlMs": None}


class _TaskParams(mcp_types.RequestParams):
    task_id: str = Field(alias="taskId")


TaskSource = Callable[[Context, str], Awaitable[Task]]


def accepts_tasks(context: Context) -> bool:
    """Whether this request's client has declared the extension."""
    declared = context.session.client_capabilities
    return context.protocol_version in MODERN_PROTOCOL_VERSIONS and EXTENSION in (
        (declared and declared.extensions) or ()
    )


def is_temporary(refusal: Refusal) -> bool:
    """Whether a task outlasts this refusal of a poll, such as an outage or a token that is about to be renewed."""
    return refusal.retryable or refusal.code in _TOKEN_RENEWABLE


def waiting_task(task_id: str, reason: str, known: Task | None = None) -> Task:
    """Return the task while its command cannot be looked up. `known` is how it was last seen."""
    now = format_timestamp(SystemClock().now_ms())
    return Task(
        task_id=task_id,
        status="working",
        status_message=f"The status is not available at the moment. {reason}",
        created_at=known.created_at if known else now,
        last_updated_at=known.last_updated_at if known else now,
    )


def task_error(refusal: Refusal) -> MCPError:
    """Return the JSON-RPC error for a poll that can never succeed."""
    data = problem_result(refusal).model_dump(mode="json", exclude_none=True)
    return MCPError(code=mcp_types.INVALID_PARAMS, message=f"{refusal.code}: {refusal.fix}", data=data)


def _check_request(context: Context, params: _TaskParams) -> None:
    """The extension requires the error for a missing capability whatever the ID is, so that is checked first."""
    require_client_extension(context, EXTENSION)
    if not _TASK_ID.fullmatch(params.task_id):
        raise MCPError(code=mcp_types.INVALID_PARAMS, message="No task has this ID.")


def serve_tasks(server: Server[Any], find: TaskSource) -> None:
    """Advertise the extension and handle its methods."""

    async def get_task(context: Context, params: _TaskParams) -> dict[str, Any]:
        _check_request(context, params)
        return (await find(context, params.task_id)).document("complete")

    async def acknowledge(context: Context, params: _TaskParams) -> dict[str, Any]:
        _check_request(context, params)
        return {}

    server.extensions[EXTENSION] = {}
    server.add_request_handler(GET_TASK, _TaskParams, get_task)
    for method in ("tasks/cancel", "tasks/update"):
        server.add_request_handler(method, _TaskParams, acknowledge)
