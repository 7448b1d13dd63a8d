"""Reduces an object that a call has created to what its undo compares before it deletes the object.

Digests of the result are stored with finished commands, so it must stay the same for the same input.
"""

from collections.abc import Collection
from typing import Any, Final

from server.intents.declared.fields.bookkeeping import is_bookkeeping
from server.intents.declared.fields.references import is_empty, plain_name
from server.intents.declared.fields.steady import embeds_others, identities, steady, without_relative_times
from server.intents.pairs.call import PairedCall
from server.intents.pairs.guard import in_compared_order, member_names

_DEPTH_MAX: Final = 12


def created_content(call: PairedCall, item: Any) -> Any:
    """Return the object without its bookkeeping. A field that the tool can set stays, with all that it contains."""
    item = in_compared_order(item, call.terms)
    if isinstance(item, str):
        return without_relative_times(item)
    settable = {plain_name(name) for path in call.schema for name in path}
    settable.update(member_names(call.given))
    return _content(item, settable, call.pair.ignore, 0)


def _content(value: Any, settable: Collection[str], ignored: Collection[str], depth: int) -> Any:
    if depth > _DEPTH_MAX or not isinstance(value, dict | list):
        return steady(value, depth=depth)
    if isinstance(value, list):
        return [_content(each, settable, ignored, depth + 1) for each in value]
    kept = {}
    for name, member in value.items():
        if name in ignored or is_empty(member):
            continue
        if depth == 0 and embeds_others(name, member):
            kept[name] = identities(member)
        elif plain_name(name) in settable:
            kept[name] = member
        elif not _changes_by_itself(name, member):
            kept[name] = _content(member, settable, ignored, depth + 1)
    return kept


def _changes_by_itself(name: str, value: Any) -> bool:
    """`steady` is asked about a text, because it would take a number such as `replica_count` for a counter."""
    if isinstance(value, bool | list):
        return False
    return is_bookkeeping(name) or not steady({name: str(value)})
