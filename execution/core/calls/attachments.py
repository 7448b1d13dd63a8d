"""Documents that belong to a command but are stored outside its rows and events, so that they can be erased.

Every command can have a system's messages and outputs attached. A command of an erasable intent is also *sealed*: its
plan, approval subject and receipts hold only the hash of a document with their values. The hash is what is signed and
chained, and the document is checked against it on loading. Each document has a random salt, which is erased with it.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import lru_cache
from typing import Any, Final

from execution.core.calls.member_order import MEMBER_ORDER, ordered_arguments
from execution.core.calls.tools import TOOL_ERROR
from execution.core.command import (
    Approval,
    Command,
    SagaState,
    parse_params,
    parse_receipt,
    receipt_from_json,
    receipt_json,
)
from execution.core.events import canonical
from execution.core.outcomes import Receipt

SEALED: Final = "sealed_sha256"
"""The key under which a plan or receipt names its document."""
SEALED_SUBJECT: Final = "sealed_subject_sha256"
SALT: Final = "salt"
AGENT_REASON: Final = "agent_reason"
"""The key of the agent's reason in a root's parameters and in an approval's subject. It is sealed too."""
MEDIA: Final = "media"
"""The key of a frozen plan and its approval that names the arguments which are pictures or HTML."""
REQUEST_ID: Final = "request_id"
"""The key of the caller's request ID, which is stored like the reason."""
_PLACEHOLDERS: Final[Mapping[str, Any]] = {"title": "", "arguments": {}, "key_label": ""}
_ECHO_CHARS_MIN: Final = 4  # a shorter argument occurs in IDs by chance


class AttachmentKind(StrEnum):
    """SEALED documents are loaded with the saga. CALL documents describe a plan's calls, and BEFORE and AFTER serve
    an undo. PROPOSED holds the readings at the approval request, which serve a restore. A FILE was given to the
    agent, and other commands may use it too. The others are only displayed.
    """

    SEALED = "sealed"
    CALL = "call"
    OUTPUT = "output"
    WRITE_MESSAGE = "write_message"
    READ_MESSAGE = "read_message"
    DELIVERED = "delivered"
    BEFORE = "before"
    AFTER = "after"
    OBSERVED = "observed"
    PROPOSED = "proposed"
    READINESS = "readiness"
    FILE = "file"


@dataclass(frozen=True, slots=True, kw_only=True)
class Attachment:
    """A JSON document of one step. `seq` is the position in the step's events at which it was last attached."""

    command_id: str
    kind: AttachmentKind
    text: str
    seq: int = 0


def document_digest(text: str) -> str:
    """Return the hash under which a document is stored."""
    return hashlib.sha256(text.encode()).hexdigest()


def split_off_erasable_params(params: Mapping[str, Any], salt: str) -> tuple[dict[str, Any], str]:
    """Split a root's parameters into what the journal keeps and the erasable document."""
    plan = params["plan"]
    hidden = {name: plan[name] for name in _PLACEHOLDERS}
    kept = dict(params)
    document = {"arguments": params["arguments"], "plan": {**hidden, SALT: salt}}
    for name in (AGENT_REASON, REQUEST_ID):
        if name in kept:
            document[name] = kept.pop(name)
    text = canonical(document)
    return {**kept, "arguments": {}, "plan": {**plan, **_PLACEHOLDERS, SEALED: document_digest(text)}}, text


def split_off_erasable_subject(
    saga: SagaState, subject: Mapping[str, Any], planned: Mapping[str, Any]
) -> tuple[dict[str, Any], str]:
    """Split an approval's subject in the same way. `planned` holds the parts that the stored plan fixes."""
    kept = {**planned, "steps": subject["steps"]}
    hidden = {name: value for name, value in subject.items() if name not in kept}
    text = canonical({SALT: unsealed_plan(saga).get(SALT), "subject": hidden})
    return {**kept, "facts": {}, SEALED_SUBJECT: document_digest(text)}, text


def seal_receipt(receipt: Receipt, plan: Mapping[str, Any]) -> Receipt:
    """Keep the object's version and ID. An ID that repeats an argument, such as an email address, is hashed."""
    text, kept_id = canonical({SALT: plan[SALT], "receipt": receipt_json(receipt)}), receipt.resource_id
    if kept_id != TOOL_ERROR and any(
        len(each) >= _ECHO_CHARS_MIN and each.lower() in kept_id.lower() for each in _all_strings(plan["arguments"])
    ):
        kept_id = f"id--{document_digest(kept_id)[:24]}"
    return replace(receipt, resource_id=kept_id, reference="", data={SEALED: document_digest(text)}, sealed=text)


def _all_strings(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _all_strings(each)
    elif isinstance(value, str):
        yield value


def sealed_digest(params: str) -> str | None:
    """Return the hash of the document that a root's parameters refer to, or None if the command is not sealed."""
    return parse_params(params)["plan"].get(SEALED) if SEALED in params else None


def is_erased(saga: SagaState) -> bool:
    """Whether the command's arguments are no longer in the journal, because they were erased or archived."""
    sha256 = sealed_digest(saga.root.params)
    return sha256 is not None and sha256 not in saga.sealed


def full_params(saga: SagaState) -> dict[str, Any]:
    """Return the root's parameters with their sealed values, unless those were erased. Do not modify the result."""
    return unseal_params(saga.root.params or "{}", saga.sealed)


def unseal_params(stored: str, sealed: Mapping[str, str]) -> dict[str, Any]:
    """Like `full_params`, for callers that have not loaded the whole saga."""
    params, document = parse_params(stored), _parse_document(sealed.get(sealed_digest(stored) or "", "{}"))
    return {**params, **document, "plan": {**params["plan"], **document["plan"]}} if document else params


def unsealed_plan(saga: SagaState) -> dict[str, Any]:
    """Return the frozen plan with its sealed values."""
    plan: dict[str, Any] = full_params(saga)["plan"]
    return plan


def full_subject(saga: SagaState, approval: Approval) -> dict[str, Any] | None:
    """Return an approval's subject with its sealed values, or None if any of them is missing."""
    subject = _unsealed_subject(saga, approval)
    if subject is None or MEMBER_ORDER not in subject:
        return subject
    subject["arguments"] = ordered_arguments(subject)
    del subject[MEMBER_ORDER]
    return subject


def _unsealed_subject(saga: SagaState, approval: Approval) -> dict[str, Any] | None:
    subject: dict[str, Any] = json.loads(approval.subject)
    if SEALED not in subject:
        return subject
    params, own = (
        _load_erasable_document(saga, subject.pop(SEALED)),
        _load_erasable_document(saga, subject.pop(SEALED_SUBJECT, None)),
    )
    if not params or not own:
        return None
    # What the fence verifies comes last, so that the subject's own document cannot override it.
    planned = {name: params["plan"][name] for name in ("title", "arguments")}
    planned[MEMBER_ORDER] = subject.get(MEMBER_ORDER, {})
    return {**own["subject"], **subject, "facts": own["subject"]["facts"], **planned}


def full_receipt(saga: SagaState, receipt: Receipt) -> Receipt:
    """Return a receipt with its sealed values. It still names its document if that was erased."""
    document = _load_erasable_document(saga, receipt.data.get(SEALED))
    return receipt_from_json(document["receipt"]) if document else receipt


def opened_receipt(receipt: Receipt) -> Receipt:
    """Return a receipt that has not been stored yet with its sealed values."""
    return receipt_from_json(json.loads(receipt.sealed)["receipt"]) if receipt.sealed else receipt


def unsealed_saga(saga: SagaState) -> SagaState:
    """Return a copy of the saga whose rows hold their sealed values. It is for display and must never be committed."""
    if not saga.sealed:
        return saga
    root = replace(saga.root, params=canonical(full_params(saga)))
    return replace(saga, root=root, members=tuple(_unsealed_row(saga, row) for row in saga.members))


def _unsealed_row(saga: SagaState, row: Command) -> Command:
    if not row.receipt:
        return row
    receipt = full_receipt(saga, parse_receipt(row.receipt))
    return replace(
        row,
        receipt=canonical(receipt_json(receipt)),
        external_resource_id=receipt.resource_id,
        result_reference=receipt.reference or None,
    )


def _load_erasable_document(saga: SagaState, sha256: object) -> Mapping[str, Any]:
    return _parse_document(saga.sealed[sha256]) if isinstance(sha256, str) and sha256 in saga.sealed else {}


@lru_cache(maxsize=64)
def _parse_document(text: str) -> Mapping[str, Any]:
    return dict(json.loads(text))
