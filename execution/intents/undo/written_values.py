"""Reads, for an audit, what has become of the values that a call wrote. These are the reads that guard its undo."""

from collections.abc import Mapping, Sequence
from typing import Protocol, runtime_checkable

from execution.core.calls.objects import is_title_hash, stored_objects
from execution.core.calls.readings import CURRENT, Reading, Readings, from_document
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.calls.written_values import NOT_KEPT, ValueState, WrittenValue, cannot_compare, state_of_digest
from execution.core.command import Command, SagaState
from execution.core.outcomes import CannotTell
from execution.intents.calls import AnyContext, BoundIntent
from execution.intents.objects.watched_calls import saved_values
from execution.intents.undo.guard import context_of
from execution.intents.watch import WatchedIntent
from execution.ports import Ports


@runtime_checkable
class _NamesFields(Protocol):
    """A watch whose `current` reading covers only some fields of an object."""

    def written_fields(self, ctx: AnyContext, before: Readings) -> tuple[str, tuple[str, ...]]:
        """Return the object's ID and those fields."""


async def read_watched_values(
    versions: Mapping[int, BoundIntent], ports: Ports, call: SagaState, installation: str, is_undone: bool
) -> Sequence[WrittenValue] | CannotTell | None:
    """Implements `CatalogEntry.written_values` for intents that read their objects. Raises Unprepared."""
    binding = versions.get(call.root.definition_version)
    if binding is None or not isinstance(binding.intent, WatchedIntent) or binding.intent.watch is None:
        return None
    saved = await saved_values(ports, call.root.command_id)
    before = from_document(saved.before) or {}
    after = from_document(saved.after)
    if not after or not all(each.digest for each in after.values()):
        return cannot_compare(NOT_KEPT)

    watch = binding.intent.watch
    ctx = await binding.context(CHANGED_SINCE, ports, context_of(call, installation))
    now = await watch.read(ctx)
    names = [CURRENT] if isinstance(watch, _NamesFields) else list(after)
    values = []
    for name in names:
        left = after[name]
        earlier = before.get(name, Reading())
        found = now.get(name, Reading())
        if earlier.digest == left.digest:  # such a reading would look the same without the write
            continue
        if not found.digest:
            return cannot_compare("Its object could not be read.")
        if is_undone and left.is_absent and found.is_absent:
            return cannot_compare("The undo may have restored the object under another ID.")
        state = _state(earlier, left, found)
        if isinstance(watch, _NamesFields):
            object_id, fields = watch.written_fields(ctx, before)
            values.append(WrittenValue(object=object_id, fields=fields, state=state))
        else:
            values.append(WrittenValue(object=left.object or _object_of(call.root), state=state))
    return values or cannot_compare("Remit's read showed no change when it ran.")


def _state(earlier: Reading, left: Reading, found: Reading) -> ValueState:
    state = state_of_digest(found.digest, before=earlier.digest, after=left.digest)
    return "gone" if state == "changed" and found.is_absent else state


def _object_of(root: Command) -> str:
    """Return what admission knew of the object, for a reading without a name."""
    known = [each for each in stored_objects(root) if not is_title_hash(each)]
    return root.external_resource_id or next(iter(known), "")
