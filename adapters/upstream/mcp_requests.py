"""Recognizes a server's request for a person's answer or for the client's model, in each form that MCP has for it.

Remit refuses both. It does not declare these capabilities either, so a server that can work without them does not ask.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from mcp import MCPError
from mcp_types import MISSING_REQUIRED_CLIENT_CAPABILITY, URL_ELICITATION_REQUIRED, InputRequiredResult

from adapters.upstream.responses import CallResponse
from execution.core.calls.tools import ELICITATION, REFUSED_REQUESTS

_MAYBE_ANOTHER_CALL: Final = "Another call was running at the same time, and the request may belong to that one."


@dataclass(frozen=True)
class RefusedRequest:
    """`capability` is a key of `REFUSED_REQUESTS`. `question` is the server's text, which is not yet redacted."""

    capability: str
    question: str = ""
    may_be_for_another_call: bool = False


def refused_in_request(method: str, params: Any) -> list[RefusedRequest]:
    """Judge a request that the server has sent."""
    capability = method.partition("/")[0]
    if capability not in REFUSED_REQUESTS:
        return []
    return [RefusedRequest(capability, _question_in(params))]


def refused_in_result(result: InputRequiredResult) -> list[RefusedRequest]:
    """Judge the requests that a server has returned in place of a tool's result."""
    refused = []
    for request in (result.input_requests or {}).values():
        refused += refused_in_request(request.method, request.model_dump().get("params"))
    return refused


def refused_in_error(error: MCPError) -> list[RefusedRequest]:
    """Judge an error by which a server asks a person to open a link, or names a capability that it needs."""
    data = error.data if isinstance(error.data, dict) else {}
    if error.code == URL_ELICITATION_REQUIRED:
        links = data.get("elicitations")
        question = _question_in(links[0]) if isinstance(links, list) and links else ""
        return [RefusedRequest(ELICITATION, question)]
    needed = data.get("requiredCapabilities")
    if error.code == MISSING_REQUIRED_CLIENT_CAPABILITY and isinstance(needed, dict):
        return [RefusedRequest(capability) for capability in REFUSED_REQUESTS if capability in needed]
    return []


def with_refusal(response: CallResponse, refused: Sequence[RefusedRequest], *, is_write: bool) -> CallResponse:
    """Record the first question, or else the first other request, in the response of the call that made it."""
    if not refused:
        return response
    request = next((each for each in refused if each.capability == ELICITATION), refused[0])
    notes = [REFUSED_REQUESTS[request.capability], response.note]
    if request.may_be_for_another_call:
        notes.insert(1, _MAYBE_ANOTHER_CALL)
    # A text such as "Cancelled" must not be taken for the object that was read. A write keeps the server's own flag,
    # because a rule may take that flag as proof that nothing changed.
    is_failed_read = request.capability == ELICITATION and not is_write
    return replace(
        response,
        refused=request.capability,
        question=request.question,
        note=" ".join(filter(None, notes)),
        is_error=response.is_error or is_failed_read,
    )


def _question_in(params: Any) -> str:
    return str(params.get("message") or "") if isinstance(params, Mapping) else ""
