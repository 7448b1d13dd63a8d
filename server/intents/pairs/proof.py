"""Decides whether readings prove a write whose outcome is unknown. Whatever they do not prove is left to a person.

The only proof is the value that the write sets, in the field where it sets it, or the absence of what it deletes.
A write to a part has no known field, so no reading proves it.
"""

from dataclasses import dataclass
from typing import Any, Final

from execution.core.calls.readings import Readings
from server.intents.declared.fields.members import has_sent_members
from server.intents.declared.fields.references import is_empty
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.naming import name_of
from server.intents.pairs.read_back import ReadBack
from server.intents.pairs.state import ObjectState
from server.intents.pairs.watch import PairWatch

_PROSE_WORDS_MIN: Final = 3


@dataclass(frozen=True)
class ProvingWatch(PairWatch):
    """Shows a write only if the readings prove it. Without an earlier reading, `before` and `after` are the same."""

    def shows_write(self, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        read_back = self.read_back(ctx, before, after)
        if read_back is None or read_back.earlier is None or read_back.now is None or not read_back.shows_write:
            return False
        if read_back.now.item is None or read_back.now.is_deletion:
            return not _deletes_only_a_part(read_back.earlier)
        if before is after:
            return _has_all_values(read_back.now)
        return _proves_update(read_back, read_back.earlier, read_back.now)


def _deletes_only_a_part(state: ObjectState) -> bool:
    """A document that is gone does not show that its paragraph 2 was deleted. Someone may have moved it."""
    return not state.is_deletion and bool(_unread_values(state))


def _has_all_values(now: ObjectState) -> bool:
    return bool(now.compared) and not _has_unseen_values(now) and not now.has_other_name


def _proves_update(read_back: ReadBack, earlier: ObjectState, now: ObjectState) -> bool:
    if earlier.item is not None and _may_be_other_object(read_back, earlier, now):
        return False
    stored = {each.path: each for each in now.compared}
    before = {each.path: each for each in earlier.match.fields}
    arrived = [each for each in stored.values() if _has_arrived(before.get(each.path), each)]
    vanished = [each for each in earlier.compared if each.path in now.match.unread and not each.shows_sent]
    if _has_unseen_values(now):  # a colleague may have chosen the same state, and not written the call's comment
        return any(_is_prose(before.get(each.path), each) for each in arrived)
    return bool(arrived or vanished)


def _has_arrived(earlier: WrittenField | None, now: WrittenField) -> bool:
    """Whether this field has the sent value, and had another one."""
    if now.stored is None and now.sent == 0:  # null stands for 0 only where that removes a reference
        names_id = now.path[-1].lower().endswith("id")
        return earlier is not None and earlier.stored is not None and (earlier.is_reference or names_id)
    if earlier is None:
        return not is_empty(now.sent) and _has_sent_value(now)
    if now.shows_sent:
        return not earlier.shows_sent
    return _has_sent_value(now) and not _has_sent_value(earlier)


def _has_sent_value(written: WrittenField) -> bool:
    return written.shows_sent or has_sent_members(written.before, written.after)


def _is_prose(earlier: WrittenField | None, now: WrittenField) -> bool:
    """Whether the field holds a free text, which nobody else would write in the same words."""
    if not isinstance(now.sent, str) or not now.sent or now.is_reference or now.is_keyword:
        return False
    texts = [now.sent, earlier.stored if earlier else None]
    return any(isinstance(text, str) and len(text.split()) >= _PROSE_WORDS_MIN for text in texts)


def _has_unseen_values(state: ObjectState) -> bool:
    return bool(_unread_values(state)) or any(each.is_converted for each in state.match.fields)


def _unread_values(state: ObjectState) -> list[Any]:
    """Return what the call sends beyond the object's fields, except flags, defaults and empty values."""
    defaults: dict[FieldPath, Any] = {(name,): value for name, value in state.call.defaults.items()}
    given = [value for path, value in state.unread.items() if value != defaults.get(path)]
    return [value for value in given if not (isinstance(value, bool) or is_empty(value))]


def _may_be_other_object(read_back: ReadBack, earlier: ObjectState, now: ObjectState) -> bool:
    """Without a lasting ID, an object that already had the sent values may have moved to this address."""
    if earlier.may_be_renumbered:
        effects = read_back.side_effects()
        versions = earlier.call.pair.condition.values()  # the write itself changes these
        return effects is None or any(label not in versions for label in effects.changed)
    if earlier.guarded_name == now.guarded_name:
        return False
    return name_of(now.call, _with_written_fields(earlier, now)) != name_of(now.call, now.item)


def _with_written_fields(earlier: ObjectState, now: ObjectState) -> Any:
    """Return the earlier object with the present values of the fields that the call sets."""
    fields = [*earlier.match.fields, *now.match.fields]
    if not (isinstance(earlier.item, dict) and isinstance(now.item, dict) and all(each.sources for each in fields)):
        return now.item
    return earlier.item | {name: now.item.get(name) for each in fields for name in each.sources}
