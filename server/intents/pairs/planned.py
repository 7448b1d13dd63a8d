"""Tells, while a plan is previewed, which fields of a call's object the earlier calls may change."""

from dataclasses import dataclass, field
from typing import Any, Final
from weakref import WeakKeyDictionary

from execution.core.plans.projection import Projection, active_projection
from server.intents.pairs.guard import WHOLE
from server.intents.pairs.state import IDS_LABEL, LOCATION_LABEL, NAME_LABEL, ObjectState
from server.intents.pairs.unsent import values_left

_PREVIEWED: Final = WeakKeyDictionary[Projection, dict[tuple[str, str, str], list[ObjectState]]]()
_NAME_START_CHARS: Final = 20
_TEXTS: Final = ("title", "name", "summary", "body", "description", "content", "text", WHOLE)


@dataclass(frozen=True, slots=True)
class EarlierCalls:
    """`before` has the values that the call will find. Those in `loose` are compared only when the plan starts."""

    before: dict[str, Any]
    may_interfere: bool = False
    loose: set[str] = field(default_factory=set)


def after_earlier_calls(state: ObjectState, place: str) -> EarlierCalls:
    """Also record the call for the later ones."""
    projection = active_projection()
    if projection is None:
        return EarlierCalls(state.before)
    system = state.call.tool.declaration.name
    same_read = _PREVIEWED.setdefault(projection, {}).setdefault((system, place, state.call.pair.read), [])
    same_object = [each for each in same_read if each.call.object_key == state.call.object_key]
    has_other_calls = projection.calls_on(system) > len(same_read)
    same_read.append(state)

    labels = {*state.before, *state.after, *state.guarded} - {IDS_LABEL, LOCATION_LABEL}
    before = state.before
    loose: set[str] = set()
    for earlier in same_object:
        if earlier.is_deletion:
            before = {}
            loose |= {*labels, IDS_LABEL, LOCATION_LABEL, NAME_LABEL}
        elif earlier.is_unpredicted:
            loose |= {*labels, NAME_LABEL}
        else:
            left = values_left(earlier, before)
            written = {label: each for label, each in left.items() if label in labels or state.is_deletion}
            before |= written
            loose |= written.keys() if isinstance(state.item, dict) else labels
            loose |= state.declared_values.keys()  # such as a version
            if renames(earlier):
                loose.add(NAME_LABEL)
    is_whole = state.is_deletion or state.call.terms.is_whole
    if is_whole and (has_other_calls or same_object):
        loose |= {label for label in labels if label not in _TEXTS or not isinstance(state.guarded.get(label), str)}
    elif has_other_calls:  # such as one that adds a label, or deletes a milestone
        loose |= {each.label for each in state.match.fields if each.is_reference or isinstance(each.sent, list)}
    loose &= {*labels, *state.guarded_with_name, *before}
    return EarlierCalls(before, has_other_calls or bool(loose), loose)


def renames(state: ObjectState) -> bool:
    """Whether the call changes the text from which the object's name on the page was taken."""
    replaced = (each.stored for each in state.compared if isinstance(each.stored, str) and not each.shows_sent)
    return any(" ".join(text.split())[:_NAME_START_CHARS] in state.name for text in replaced)


def follows_other_calls(state: ObjectState) -> bool:
    """Whether a plan is being previewed that has an earlier call on the same system."""
    projection = active_projection()
    return projection is not None and projection.calls_on(state.call.tool.declaration.name) > 0
