"""Inclusion proofs, with which a third party verifies events without access to the journal.

A proof contains a signed checkpoint and each event's fields, position and Merkle path. Verification needs only the
public key. Each event's hash is recomputed from its fields, so no field can be altered.
"""

import base64
import binascii
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final

from capabilities import strict_json
from capabilities.note import NotePublicKey
from execution.core.events import JournalEvent, chain_hash, event_type
from execution.core.merkle import PROOF_HASHES_MAX, verify_inclusion
from execution.integrity.checkpoint import Checkpoint, open_checkpoint

FORMAT: Final = "remit-inclusion-v1"
DOCUMENT_BYTES_MAX: Final = 64 * 1024 * 1024
_EVENT: Final = frozenset(JournalEvent.__dataclass_fields__)


class ProofRefused(Exception):
    """The proof is invalid. Codes: malformed_proof, event_differs, chain_broken, not_included."""

    def __init__(self, code: str, detail: str = "") -> None:
        super().__init__(f"{code}: {detail}" if detail else code)
        self.code = code
        self.detail = detail


@dataclass(frozen=True, slots=True, kw_only=True)
class IncludedEvent:
    """An event with its index and inclusion proof."""

    index: int
    event: JournalEvent
    proof: tuple[bytes, ...]


def build_proof_document(note: str, included: Iterable[IncludedEvent]) -> dict[str, Any]:
    """Build the proof document for a third party."""
    events = [
        {
            "index": each.index,
            "event": asdict(each.event) | {"type": each.event.type.value},
            "proof": [base64.b64encode(beside).decode() for beside in each.proof],
        }
        for each in included
    ]
    return {"format": FORMAT, "checkpoint": note, "events": events}


@dataclass(frozen=True, slots=True, kw_only=True)
class ProvenEvents:
    """Events proven to have been in the journal when the checkpoint was signed."""

    checkpoint: Checkpoint
    events: tuple[JournalEvent, ...]


def verify_proof(raw: bytes, key: NotePublicKey) -> ProvenEvents:
    """Raises ProofRefused, or NoteError when the checkpoint is not signed by that key."""
    try:
        document = strict_json.load_object(raw, bytes_max=DOCUMENT_BYTES_MAX)
        note, listed = document["checkpoint"], document["events"]
    except strict_json.StrictJsonError, KeyError:
        raise ProofRefused("malformed_proof") from None
    if document.get("format") != FORMAT or not isinstance(note, str) or not isinstance(listed, list) or not listed:
        raise ProofRefused("malformed_proof")
    checkpoint = open_checkpoint(note, key)
    included = [_parse_included_event(each) for each in listed]
    for each in included:
        _check_event(each, checkpoint)
    _check_chains([each.event for each in included])
    return ProvenEvents(checkpoint=checkpoint, events=tuple(each.event for each in included))


def _parse_included_event(value: Any) -> IncludedEvent:
    try:
        fields, index, proof = value["event"], value["index"], value["proof"]
        if fields.keys() != _EVENT or type(index) is not int or len(proof) > PROOF_HASHES_MAX:
            raise ProofRefused("malformed_proof")
        texts = {name: fields[name] for name in _EVENT - {"seq", "at_ms"}}
        if not all(type(text) is str for text in texts.values()) or not _has_integer_fields(fields):
            raise ProofRefused("malformed_proof")
        event = JournalEvent(**{**fields, "type": event_type(fields["type"])})
        return IncludedEvent(
            index=index, event=event, proof=tuple(base64.b64decode(each, validate=True) for each in proof)
        )
    except KeyError, TypeError, AttributeError, ValueError, binascii.Error:
        raise ProofRefused("malformed_proof") from None


def _has_integer_fields(fields: Mapping[str, Any]) -> bool:
    return type(fields["seq"]) is int and type(fields["at_ms"]) is int


def _check_event(each: IncludedEvent, checkpoint: Checkpoint) -> None:
    event = each.event
    named = f"{event.command_id} {event.seq}"
    hashed = chain_hash(
        event.prev_hash, event.command_id, event.seq, event.type.value, event.actor, event.at_ms, event.body
    )
    if hashed != event.hash:
        raise ProofRefused("event_differs", named)
    if not verify_inclusion(checkpoint.root, checkpoint.size, each.index, bytes.fromhex(event.hash), each.proof):
        raise ProofRefused("not_included", named)


def _check_chains(events: Iterable[JournalEvent]) -> None:
    """Check that no event is missing between consecutive events of a command."""
    last: dict[str, JournalEvent] = {}
    for event in events:
        before = last.get(event.command_id)
        if before is not None and event.seq == before.seq + 1 and event.prev_hash != before.hash:
            raise ProofRefused("chain_broken", f"{event.command_id} {event.seq}")
        last[event.command_id] = event
