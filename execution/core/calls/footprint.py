"""The fields that a connector's write reads and sets, by which Remit relates writes to the same objects."""

import base64
import hashlib
import json
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final, Literal

from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.events import canonical
from execution.core.outcomes import Receipt
from execution.core.states import CommandKind

OBJECTS_MAX: Final = 500
"""Each object costs two queries of the journal and one entry in it."""
_DIGEST_CHARS: Final = 20


@dataclass(frozen=True, slots=True)
class FieldUse:
    """What a write does with one field. Equal values must have equal texts, of which Remit stores only digests.

    Args:
        before: The value now.
        after: The value after the write, or None if only the write will tell.
        source: Where that value comes from. "unchanged": the field is only read. "itself": it is computed from the
            field's old value, as in `credit + 5`. "object": it is computed from the object's other fields.
            "elsewhere": from anything else, such as a constant.
    """

    before: str
    after: str | None
    source: Literal["unchanged", "itself", "object", "elsewhere"]


@dataclass(frozen=True, slots=True)
class Footprint:
    """Lets writes to the same objects take turns, and be previewed again after each other instead of failing.

    Args:
        objects: By a lasting ID of each object, the fields that the write reads or sets. Above 500 objects, Remit
            ignores the footprint.
        rest: Stands for everything else that an approval covers. A rule approves again only while it is the same.
    """

    objects: Mapping[str, Mapping[str, FieldUse]]
    rest: str = ""


def pack_footprint(footprint: Footprint, system: str, place: str) -> str | None:
    """Return the text that is stored in the check's result, or None if there are no objects or too many."""
    if not 0 < len(footprint.objects) <= OBJECTS_MAX:
        return None
    objects = {}
    for name, fields in footprint.objects.items():
        uses = {field: _stored_use(use) for field, use in fields.items()}
        objects[_digest(canonical([system, place, name]))] = uses
    document = canonical({"objects": objects, "rest": _digest(footprint.rest)})
    return base64.b64encode(zlib.compress(document.encode())).decode()


def pack_cumulative_effects(effects: Iterable[str], system: str, place: str) -> str:
    """Return the text that is stored in the check's result."""
    digests = {_digest(canonical([system, place, each])) for each in effects}
    return " ".join(sorted(digests)[:OBJECTS_MAX])


def _stored_use(use: FieldUse) -> list[str | None]:
    if use.after is None:
        return [_digest(use.before), None, use.source]
    return [_digest(use.before), _digest(use.after), use.source]


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:_DIGEST_CHARS]


def stored_footprint(result: Receipt) -> Footprint | None:
    """Return the footprint in a check's result, with digests in place of its IDs and values."""
    packed = PreviewData.of(result.data).packed_footprint
    if packed is None:
        return None
    document = json.loads(zlib.decompress(base64.b64decode(packed)))
    objects = {}
    for name, fields in document["objects"].items():
        objects[name] = {field: FieldUse(*use) for field, use in fields.items()}
    return Footprint(objects, document["rest"])


@dataclass(frozen=True, slots=True)
class PreviewedWrite:
    """The check that previewed a command's write, with its latest result."""

    gate: Command
    result: Receipt
    footprint: Footprint

    @property
    def began_at_ms(self) -> int:
        """A time before which the preview had read nothing."""
        return self.gate.started_at_ms or self.gate.created_at_ms


def previewed_write(saga: SagaState) -> PreviewedWrite | None:
    """Return None if the command has no footprint, or if that was erased."""
    for row in saga.members:
        if row.kind is not CommandKind.GATE or not row.receipt:
            continue
        result = full_receipt(saga, parse_receipt(row.receipt))
        footprint = stored_footprint(result)
        if footprint is not None:
            return PreviewedWrite(row, result, footprint)
    return None
