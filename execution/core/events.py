"""Journal event types and each command's hash chain.

An event is a `Trigger` (the state changed) or a `FactType` (it did not). Plans and observations are separate events.
The hash covers the stored bytes, so verification needs no re-serialization: SHA-256 over prev_hash, command_id, seq,
type, actor, time and body, each prefixed with its length.
"""

import hashlib
import json
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from execution.core.frozen import fast_init
from execution.core.transitions import Trigger

GENESIS: Final = "0" * 64
"""prev_hash of a chain's first event."""
NOTHING_SAID: Final = "{}"
"""The body of an event without details."""


class FactType(StrEnum):
    """An event type that records information without changing the command's state."""

    COMMAND_RECEIVED = "COMMAND_RECEIVED"
    PLANNED = "PLANNED"
    CONDITION_DECIDED = "CONDITION_DECIDED"
    OBSERVED = "OBSERVED"
    ATTEMPT_STARTED = "ATTEMPT_STARTED"
    ATTEMPT_UNSENT = "ATTEMPT_UNSENT"
    ATTEMPT_REFUSED = "ATTEMPT_REFUSED"
    ATTEMPT_LOST = "ATTEMPT_LOST"
    RECEIPT_RECORDED = "RECEIPT_RECORDED"
    SENT_LATE = "SENT_LATE"
    LATE_ANSWER = "LATE_ANSWER"
    VERIFIED = "VERIFIED"
    RETRY_SCHEDULED = "RETRY_SCHEDULED"
    TAKEN_OVER = "TAKEN_OVER"
    PHASE_CHANGED = "PHASE_CHANGED"
    BLOCKED = "BLOCKED"
    UNBLOCKED = "UNBLOCKED"
    APPROVAL_REQUESTED = "APPROVAL_REQUESTED"
    APPROVAL_SIGNED = "APPROVAL_SIGNED"
    APPROVED = "APPROVED"
    REJECTED = "REJECTED"
    APPROVAL_EXPIRED = "APPROVAL_EXPIRED"
    APPROVAL_VOIDED = "APPROVAL_VOIDED"
    APPROVAL_CONSUMED = "APPROVAL_CONSUMED"
    APPROVAL_WITHDRAWN = "APPROVAL_WITHDRAWN"
    PREVIEWED_AGAIN = "PREVIEWED_AGAIN"
    FINDINGS = "FINDINGS"
    REVIEW_OPENED = "REVIEW_OPENED"
    REVIEW_ASSIGNED = "REVIEW_ASSIGNED"
    RULED = "RULED"
    CANCEL_REQUESTED = "CANCEL_REQUESTED"
    HOLD_REQUESTED = "HOLD_REQUESTED"
    RESUME_REQUESTED = "RESUME_REQUESTED"
    REAUTHORIZED = "REAUTHORIZED"
    COMPENSATION_PLANNED = "COMPENSATION_PLANNED"
    COMPENSATION_STATE = "COMPENSATION_STATE"
    FINDING_ADDED = "FINDING_ADDED"
    FACT_RECEIVED = "FACT_RECEIVED"
    CONTENT_ERASED = "CONTENT_ERASED"
    DEADLINE_PASSED = "DEADLINE_PASSED"


EventType = Trigger | FactType
_ENCODER: Final = json.JSONEncoder(
    sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False, check_circular=False
)


@fast_init
@dataclass(frozen=True, kw_only=True)
class JournalEvent:
    """One link of a command's chain. `at_ms`: the store's clock in Unix milliseconds; `body`: canonical JSON text."""

    command_id: str
    seq: int
    type: EventType
    actor: str
    at_ms: int
    body: str
    prev_hash: str
    hash: str


def canonical(value: Any) -> str:
    """The one JSON form that is stored and hashed: sorted keys, no spaces, UTF-8 text, no NaN."""
    return _ENCODER.encode(value)


def chain_hash(prev_hash: str, command_id: str, seq: int, type_: str, actor: str, at_ms: int, body: str) -> str:
    """The hash of one event over its stored fields (hex SHA-256)."""
    number, at = str(seq), str(at_ms)
    text = (  # `length_prefixed`, written out because it runs for every event
        f"{len(prev_hash)}:{prev_hash}{len(command_id)}:{command_id}{len(number)}:{number}{len(type_)}:{type_}"
        f"{len(actor)}:{actor}{len(at)}:{at}{len(body)}:{body}"
    )
    data = text.encode() if text.isascii() else length_prefixed(prev_hash, command_id, number, type_, actor, at, body)
    return hashlib.sha256(data).hexdigest()


def length_prefixed(*parts: str) -> bytes:
    """Join the parts so that different parts never give the same bytes."""
    text = "".join([f"{len(part)}:{part}" for part in parts])
    if text.isascii():  # fast path: one byte per character
        return text.encode()
    return b"".join([b"%d:%b" % (len(part), part) for part in map(str.encode, parts)])


def next_chained_event(
    *, prev_hash: str, command_id: str, seq: int, type_: EventType, actor: str, at_ms: int, body: dict[str, Any]
) -> JournalEvent:
    """The next event of a chain."""
    text = canonical(body) if body else NOTHING_SAID
    digest = chain_hash(prev_hash, command_id, seq, type_._value_, actor, at_ms, text)
    return JournalEvent(
        command_id=command_id,
        seq=seq,
        type=type_,
        actor=actor,
        at_ms=at_ms,
        body=text,
        prev_hash=prev_hash,
        hash=digest,
    )


def event_type(name: str) -> EventType:
    """The type with that stored name; ValueError for a name outside the closed list."""
    try:
        return Trigger(name)
    except ValueError:
        return FactType(name)
