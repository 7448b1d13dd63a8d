"""Runs the read tools of a wrapped server in a worker."""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.upstream.calls import SCHEMA_CHANGED, SCOPE_NEEDED, SIGN_IN_NEEDED
from adapters.upstream.error_shapes import is_error_document
from execution.catalog import Place
from execution.core.outcomes import Unprepared
from execution.intents.redaction import secrets_of
from execution.intents.user_code import UserCodeError
from execution.ports import Ports
from execution.ports.reads import ReadFailed, ReadOperation, ReadRequest
from server.intents.declared.models import settings_scope
from server.intents.declared.systems import SystemConnections, query_timeout_s
from server.intents.wrapped.file import WrappedTool
from server.intents.wrapped.url_calls import has_url

_NOT_STARTING: Final = (
    ErrorCode.CONNECT_SERVER_EXITED,
    ErrorCode.CONNECT_FOLDER_MISSING,
    ErrorCode.CONNECT_PROGRAM_MISSING,
)


def read_operation(tool: WrappedTool, places: Mapping[str, Place], *, refuses_urls: bool = False) -> ReadOperation:
    """Return the operation for a read tool, which is allowed in those places."""
    return ReadOperation(
        name=tool.name,
        system=tool.declaration.system_of(tool.declaration.checks[0]),
        run=partial(_run_read, tool, places, refuses_urls=refuses_urls),
        secrets=lambda place: secrets_of(places[place].settings) if place in places else (),
        timeout_s=2 * _timeout_s(tool),  # leaves time to start the server, and for progress
    )


async def _run_read(
    tool: WrappedTool, places: Mapping[str, Place], ports: Ports, request: ReadRequest, *, refuses_urls: bool
) -> dict[str, Any]:
    """The place and the arguments are checked again, because anyone who can write to the journal can request a read."""
    declaration, call = tool.declaration, tool.declaration.checks[0]
    if request.place not in places:
        raise ReadFailed(ErrorCode.TOOL_TURNED_OFF, "This tool is not allowed in that place.")
    try:
        arguments = tool.input_schema.validated(dict(request.arguments))
    except ValueError:
        raise ReadFailed("invalid_argument", "The arguments do not fit the worker's version of this tool.") from None
    if refuses_urls and has_url(request.arguments):
        raise ReadFailed("invalid_argument", "A call with a URL needs approval. An operator must restart the gateway.")
    settings = places[request.place].settings
    scope = {"args": arguments, "place": request.place, **settings_scope(declaration, settings)}
    try:
        clients = ports.intents[f"propose_{declaration.name}"]
        systems: SystemConnections = await clients.client_for_tool(tool.version, request.place, settings)
        response = await systems[declaration.system_of(call)].query(
            call, scope, read_only=tool.read_only_hint, reviewed_schema=tool.input_schema.document
        )
    except UserCodeError:
        raise ReadFailed(ErrorCode.SECRET_UNREADABLE, "An operator must run `remit doctor`.") from None
    except Unprepared as error:
        raise _with_advice(error, tool) from None
    return response.for_agent() | ({"is_error": True} if is_error_document(response.body) else {})


def _timeout_s(tool: WrappedTool) -> float:
    return query_timeout_s(tool.declaration.systems[tool.declaration.system_of(tool.declaration.checks[0])])


def _with_advice(error: Unprepared, tool: WrappedTool) -> ReadFailed | Unprepared:
    """Replace the general advice to retry where that cannot help."""
    name, code = tool.declaration.name, error.code
    if code == ErrorCode.NO_ANSWER_IN_TIME:
        advice = (
            f"The server sent no response in time. A read may take {_timeout_s(tool):g} seconds. Ask for less, or have "
            f"an operator raise `timeout_s` under [systems] in the file of {name}."
        )
        return ReadFailed("read_timeout", f"{advice} {error.message}".strip())
    if code == "unexpected_response" and error.message:
        return ReadFailed(code, error.message, retryable=True)
    if code == SIGN_IN_NEEDED:
        return ReadFailed(code, f"An operator must run `remit sign-in {name}`.")
    if code == SCOPE_NEEDED:
        return ReadFailed(code, f"An operator must run `remit sign-in {name}` with --scope. {error.message}")
    if code in (SCHEMA_CHANGED, ErrorCode.TOOL_NOT_FOUND):
        return ReadFailed(
            code, f"The server has changed or removed this tool. An operator must run `remit wrap {name}`."
        )
    if code in _NOT_STARTING:
        return ReadFailed(code, f"The server does not start. Tell the user: `remit wrap {name}` shows why.")
    if code == ErrorCode.CONNECTION_LOST:
        cause = "The server stopped during this read, or its response was unreadable. The worker's log has the cause."
        return ReadFailed(code, cause, retryable=True)
    return error
