"""The parts of a status that only the proposing agent gets: the title of its change, and what the system returned."""

import json
from dataclasses import asdict, replace
from itertools import islice
from typing import Any, Final

from capabilities.token import Capability
from execution.core.calls.tools import wrapped_tool_name
from execution.proposal import CommandView
from server.gateway.gateway import Gateway, may_see_command
from server.gateway.queries.reads import CompletedRead
from server.gateway.results import CommandStatus, ReadResult, keep_failures, shorten, untrusted_fields

_STEP: Final = "call"
_WHOLE_BYTES_MAX: Final = 65_536
"""A longer result of a wrapped tool comes in pages, like that of a read."""
_CALLS_LISTED_MAX: Final = 50
_CALLS_SAMPLED: Final = 3
"""The concise status of a plan with more results than `_CALLS_LISTED_MAX` shows only this many."""


def with_results(answer: CommandStatus, view: CommandView, *, detailed: bool = False) -> CommandStatus:
    """Name the change in `say_to_user`, and add the results or their first page."""
    changes: dict[str, Any] = {
        "say_to_user": _titled_text(answer, view),
        "media": view.media,
        "request_id": view.request_id,
        "reason": view.reason,
        "undone_parts": list(map(asdict, view.undone_parts)) or None,
    }
    if (output := _long_output(view)) is not None:
        first = CompletedRead(view.command_id, view.intent, output).page()
        view = replace(view, results={**view.results, _STEP: {**view.results[_STEP], "output": first.untrusted}})
        changes |= {"cursor": first.cursor, "note": "The result continues: call query_command_status with `cursor`."}
    if view.group and len(view.results) > _CALLS_LISTED_MAX and not detailed:
        note = f"Only the first {_CALLS_SAMPLED} of {len(view.results)} results are shown. detail=detailed lists all."
        view = replace(view, results=dict(islice(view.results.items(), _CALLS_SAMPLED)))
        changes["note"] = note
    if answer.note and "note" in changes:
        changes["note"] += f" {answer.note}"
    return answer.model_copy(update={**changes, "untrusted": untrusted_fields(view)})


async def later_page(gateway: Gateway, cursor: str, capability: Capability) -> ReadResult | None:
    """Return the page of a command's result that the cursor names, or None if it names something else."""
    command_id, _, number = cursor.partition(".")
    view = await gateway.statuses.view(command_id) if number else None
    if view is None or view.principal != capability.claims.sub or not may_see_command(capability, view):
        return None
    if (output := _long_output(view)) is None:
        return None
    return CompletedRead(command_id, view.intent, output).page(int(number)).model_copy(update={"media": view.media})


def _titled_text(answer: CommandStatus, view: CommandView) -> str:
    """Build the message with the title. What follows the title gets the room that the size limit has left for it."""
    if answer.say_to_user == view.say_to_user:
        return view.titled_message
    message = view.message_parts
    room = len(answer.say_to_user) - len(f"{message.subject(view.name)} ")
    if room <= 0 or view.titled_name == view.name:
        return answer.say_to_user
    rest = keep_failures(shorten(message.after_subject(), room), message.failures)
    return f"{message.subject(view.titled_name)} {rest}"


def _long_output(view: CommandView) -> dict[str, Any] | None:
    output = view.results.get(_STEP, {}).get("output") if wrapped_tool_name(view.intent) else None
    size = len(json.dumps(output, ensure_ascii=False, separators=(",", ":")).encode())
    return output if isinstance(output, dict) and size > _WHOLE_BYTES_MAX else None
