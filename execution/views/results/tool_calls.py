"""The parts of a status that only a wrapped tool's call has."""

import re
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.admission.undeclared import undeclared_arguments
from execution.catalog import Catalog
from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import APPROVED_FIELD
from execution.core.calls.media import Block, split_media
from execution.core.calls.read_back import NOT_PREDICTED, was_accepted
from execution.core.calls.tools import ELICITATION, REFUSED_REQUESTS, TOOL_ERROR, has_tool_error, wrapped_tool_name
from execution.core.command import SagaState, parse_receipt
from execution.core.states import CommandKind, State
from execution.proposal import CommandView, StatusMessage
from execution.text.titles import undeclared_warning
from execution.views.results.read_back import ACCEPTED, notices_of, step_fields

_ASKED: Final = "tried to ask you a question (MCP elicitation), which Remit refused"
_AFTER_QUESTION: Final = "The server may have cancelled the call, and Remit cannot tell if it changed anything."
_CANNOT_ANSWER: Final = (
    "Tell the user the server's question, and check the current state. Remit cannot pass on an answer, so the same "
    "call would ask again. An operator may be able to turn off the server's own confirmations."
)
_UNSUPPORTED: Final = re.compile(
    r"(elicitation|sampling) (?:is )?not supported"
    r"|client (?:does not support|did not declare)[\w ]{0,20}? (elicitation|sampling)",
    re.IGNORECASE,
)
_SEARCHED_CHARS: Final = 2_000


def is_connector_call(saga: SagaState, catalog: Catalog) -> bool:
    """Whether the command is a write of a connector, or the undo of one."""
    server = catalog.servers.get(saga.root.object_kind)
    if server is not None:
        return bool(server.targets)
    # Its system was removed. Only a connector's preview has a state for its write.
    checks = (row.receipt for row in saga.members if row.kind is CommandKind.GATE and row.receipt)
    is_tool = bool(wrapped_tool_name(saga.root.command_type))
    return is_tool and any(APPROVED_FIELD in full_receipt(saga, parse_receipt(each)).data for each in checks)


def with_tool_result(view: CommandView, saga: SagaState) -> CommandView:
    """Say what the tool itself reported, if that is all that is known about the call."""
    tool = wrapped_tool_name(saga.root.command_type)
    returned = any("output" in result for result in view.results.values())
    is_unverified = bool(tool) and view.done and view.ending == "completed" and view.verified is False
    if is_unverified and NOT_PREDICTED in notices_of(saga):  # that notice already says that nothing was checked
        advice = ["See the tool's answer."] if returned else []
        return view.with_outcome(_outcome(saga), *advice)
    if is_unverified and returned:
        limit = "could not verify all of" if notices_of(saga) else "has not checked"
        return view.with_outcome(_outcome(saga), f"Remit {limit} the outcome, so see the tool's answer.")
    if is_unverified and notices_of(saga):  # its response was lost, and a read has shown a part of the write
        return view.with_outcome("ran", "Remit could not verify all of the outcome.")
    if view.state == TOOL_ERROR and (cause := _unsupported_request(view)):
        return replace(view.with_notes(cause), next_action="stop")
    return view


def _outcome(saga: SagaState) -> str:
    return ACCEPTED if any(map(was_accepted, step_fields(saga))) else "ran"


def with_tool_error(view: CommandView, saga: SagaState) -> CommandView:
    """Show an error result as neither a success nor a failure, because the tool may have done part of its work."""
    if not has_tool_error(saga):
        return view
    ended = saga.root.state is State.SUCCESS
    *gates, call = view.steps
    view = view.with_outcome("ran and returned an error", "Remit cannot tell if it changed anything.")
    return replace(
        view,
        state=TOOL_ERROR if ended else view.state,
        next_action="fix_input" if ended else view.next_action,
        error_code="tool_error",
        verified=None,
        steps=(*gates, replace(call, state=TOOL_ERROR)),
        answers=replace(view.answers, executed="unknown", succeeded=view.answers.succeeded[:-1]),
    )


def _unsupported_request(view: CommandView) -> str:
    """Explain an error that the MCP SDKs give when a tool asks its client for something. No argument can fix it."""
    for result in view.results.values():
        output = result.get("output")
        if isinstance(output, dict) and output.get("refused") in REFUSED_REQUESTS:
            return REFUSED_REQUESTS[output["refused"]]
    text = " ".join(str(result.get("output"))[:_SEARCHED_CHARS] for result in view.results.values())
    found = _UNSUPPORTED.search(text)
    return REFUSED_REQUESTS[(found[1] or found[2]).lower()] if found else ""


def with_refused_question(view: CommandView) -> CommandView:
    """Say first that the server's question was refused. Its text is untrusted, and stays in `messages`."""
    if not any(each.code == ErrorCode.QUESTION_REFUSED for each in view.messages):
        return view
    message = view.message_parts
    if view.state == TOOL_ERROR:
        message = StatusMessage(_ASKED, (_AFTER_QUESTION,)).with_failures(*message.failures)
    else:
        message = replace(message, details=(REFUSED_REQUESTS[ELICITATION], *message.details))
    view = view.with_message(message)
    if not view.done:
        return view
    next_action = "stop" if view.next_action == "fix_input" else view.next_action
    return replace(view, next_action=next_action, revision_advice=_CANNOT_ANSWER)


def with_undeclared_arguments(view: CommandView, saga: SagaState, catalog: Catalog) -> CommandView:
    """Flag the arguments that the tool's schema does not declare."""
    paths = undeclared_arguments(saga, catalog)
    if not paths:
        return view
    return replace(view, undeclared_arguments=paths, warnings=(undeclared_warning(paths), *view.warnings))


def with_media_apart(view: CommandView) -> CommandView:
    """Move the data of images and other attachments from the results to `media`."""
    results, media = dict(view.results), list[Block]()
    for step, result in view.results.items():
        output, blocks = split_media(result.get("output"), len(media) + 1)
        if blocks and wrapped_tool_name(view.intent):
            results[step] = {**result, "output": output}
            media += blocks
    return replace(view, results=results, media=tuple(media)) if media else view
