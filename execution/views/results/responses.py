"""Collects what external systems returned for a command: its steps' results, and the messages of failed requests.

All of it is untrusted text. It gets its own fields and never becomes part of Remit's sentences.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.attempt_evidence import is_ruled
from execution.core.calls.attachments import SEALED, AttachmentKind, full_receipt
from execution.core.calls.batches import SHORTFALL, has_stopped_early
from execution.core.calls.check_fields import DELETED_FIELD
from execution.core.calls.media import split_media
from execution.core.calls.read_back import NEW_KEYS
from execution.core.calls.tools import ELICITATION, TOOL_ERROR, has_tool_error
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.definition import AGENT_ADVICE
from execution.core.identity import BusinessKey, marker
from execution.core.states import CommandKind, CompensationState, State
from execution.proposal import SystemMessage
from execution.store.commands import artifacts, attachments
from execution.store.connection import Connection
from execution.store.incarnation import installation_of

_UPLOAD_FAILURES: Final = (ErrorCode.UPLOAD_NOT_STORED, "image_refused")
"""Only the site's message tells their causes apart."""
_EXCERPT_CHARS_MAX: Final = 1_000


def step_results(conn: Connection, saga: SagaState) -> dict[str, dict[str, Any]]:
    """Return the results of a custom intent's steps by name, except those that were compensated or erased."""
    if not _is_custom_intent_saga(saga):
        return {}
    newest, results = attachments.newest_digests(conn, saga.root.command_id), {}
    for row in saga.members:
        stands = row.state is State.SUCCESS and row.compensation_state is not CompensationState.DONE
        if row.kind is CommandKind.STEP and row.receipt and (stands or row.is_pending):
            output = _load_document(conn, newest.get((row.command_id, AttachmentKind.OUTPUT)))
            if fields := _result_fields(conn, saga, row) | ({"output": output["output"]} if output else {}):
                results[row.command_type.lower()] = fields
    return results


def _result_fields(conn: Connection, saga: SagaState, row: Command) -> dict[str, Any]:
    receipt = full_receipt(saga, parse_receipt(row.receipt or ""))
    if SEALED in receipt.data or is_ruled(receipt):
        return {}
    identity = {"id": receipt.resource_id, "url": receipt.reference, "version": receipt.version}
    if receipt.resource_id in (TOOL_ERROR, _step_key(conn, saga, row)):
        del identity["id"]
    data = {name: value for name, value in receipt.data.items() if name not in (NEW_KEYS, DELETED_FIELD, SHORTFALL)}
    return {**{name: value for name, value in identity.items() if value}, **data}


def _step_key(conn: Connection, saga: SagaState, row: Command) -> str:
    """Return the step's `ctx.key`. It stands in for the ID if the system returned none, and is no result."""
    key = BusinessKey(
        tenant=row.tenant,
        system=parse_params(saga.root.params)["plan"]["intent"],
        operation=row.command_type.lower(),
        site=row.site,
        object_id=row.object_id,
        version=row.object_version,
        generation=row.generation,
    )
    return marker(installation_of(conn), key)


def system_messages(conn: Connection, saga: SagaState) -> tuple[SystemMessage, ...]:
    """Return the latest messages about the steps and checks that have not succeeded."""
    if has_tool_error(saga):
        step, result = next(iter(step_results(conn, saga).items()), ("", {}))
        output, _ = split_media(result.get("output", ""))
        text = str(output.get("text", output) if isinstance(output, dict) else output)[:_EXCERPT_CHARS_MAX]
        error = (SystemMessage(step=step, code="tool_error", text=text),) if text else ()
        if isinstance(output, dict) and output.get("refused") == ELICITATION:
            question = str(output.get("question", ""))[:_EXCERPT_CHARS_MAX]
            return SystemMessage(step=step, code=ErrorCode.QUESTION_REFUSED, text=question), *error
        return error
    unsuccessful = [row for row in saga.members if row.state is not State.SUCCESS or has_stopped_early(saga.root)]
    if not unsuccessful:
        return ()
    is_explained = _is_custom_intent_saga(saga) or any(row.error_code in _UPLOAD_FAILURES for row in unsuccessful)
    newest = attachments.newest_digests(conn, saga.root.command_id) if is_explained else {}
    return tuple(dict.fromkeys(message for row in unsuccessful for message in _step_messages(conn, row, newest)))


def _step_messages(conn: Connection, row: Command, newest: Mapping[tuple[str, str], str]) -> Iterator[SystemMessage]:
    write = _load_document(conn, newest.get((row.command_id, AttachmentKind.WRITE_MESSAGE)))
    read = _load_document(conn, newest.get((row.command_id, AttachmentKind.READ_MESSAGE)))
    read_is_current = read.get("code") == row.error_code or row.state is State.NEEDS_REVIEW
    for each in filter(None, (write, read if read_is_current else None)):
        yield SystemMessage(
            step=row.command_type.lower(),
            code=each["system_code"] or each["code"],
            text=each["text"],
            for_operator=each.get("for_operator", ""),
            agent_advice=each.get(AGENT_ADVICE, ""),
        )


def _is_custom_intent_saga(saga: SagaState) -> bool:
    return "arguments" in parse_params(saga.root.params or "{}").get("plan", {})


def _load_document(conn: Connection, sha256: str | None) -> dict[str, Any]:
    found = artifacts.get(conn, sha256) if sha256 else None
    return dict(json.loads(found.content)) if found and found.content else {}
