"""Finds the values that an object has gained since a write, and that repeating the write may erase.

A server may reset what a call does not send. The write itself has shown that it does not, if it has left other values
in place. That says nothing if those were empty at the time, or are not among the tool's arguments.
"""

from collections.abc import Iterable

from execution.core.calls.read_back import LOST_VALUES, REMARK
from execution.intents.model import Result
from server.intents.declared.fields.references import ID_KEYS, plain_name
from server.intents.declared.fields.times import parse_time
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.call import PairedCall, is_version
from server.intents.pairs.matching import field_spellings
from server.intents.pairs.side_effects import other_fields
from server.intents.pairs.state import ObjectState


def endangered_fields(earlier: ObjectState, now: ObjectState, results: Iterable[Result]) -> list[str]:
    """Return their labels. Both states have the whole object, and `results` are those of the write."""
    written = [*earlier.match.fields, *now.match.fields]
    if earlier.call.method == "PATCH" or not isinstance(earlier.item, dict) or not isinstance(now.item, dict):
        return []
    if not all(each.sources for each in written):  # everything that the read shows is guarded
        return []
    before = other_fields(earlier, written)
    present = other_fields(now, written)
    data = {name: value for result in results for name, value in result.data.items()}
    unchanged_by_write = [label for label in present if f"`{label}`" not in data.get(REMARK, "")]
    gained = [label for label in unchanged_by_write if label not in before]
    if LOST_VALUES in data:
        named_as_lost = [label for label in present if label in before and f'"{label}"' in data[LOST_VALUES]]
        return gained + [label for label in named_as_lost if plain_name(label) not in ID_KEYS]

    unsent = _unsent_arguments(earlier)
    kept = [label for label in unchanged_by_write if label in before]
    if any(_argument_for(label, unsent, earlier.call) for label in kept):
        return []
    if not any(_is_content(earlier.call, label, before[label]) for label in kept):
        return gained
    # An argument for which the read has no name, such as `frontmatter` for `fm`, may stand for any field.
    named = {_argument_for(label, unsent, earlier.call) for label in (*earlier.item, *now.item, *present)}
    if any(path not in named and not earlier.call.schema[path].choices for path in unsent):
        return gained
    return [label for label in gained if _argument_for(label, unsent, earlier.call)]


def _unsent_arguments(state: ObjectState) -> list[FieldPath]:
    """Return the tool's other arguments next to the written fields, except flags."""
    call = state.call
    sent = {*state.match.unread, *(each.path for each in state.match.fields)}
    parents = {each.path[:-1] for each in state.match.fields}
    unsent = []
    for path in call.schema:
        is_sibling = bool(path) and path[:-1] in parents and not any(each[: len(path)] == path for each in sent)
        if is_sibling and call.is_stored(path) and "boolean" not in call.types_at(path):
            unsent.append(path)
    return [path for path in unsent if not is_version(path[-1], None)]


def _argument_for(label: str, arguments: Iterable[FieldPath], call: PairedCall) -> FieldPath | None:
    name = plain_name(label.rpartition(".")[2])
    return next((path for path in arguments if name in field_spellings(path[-1], call.pair.noun)), None)


def _is_content(call: PairedCall, label: str, value: object) -> bool:
    """An ID, an address or a time survives also if the server replaces everything else."""
    is_address = str(value) in map(str, call.identity.values())
    return not (is_address or plain_name(label) in ID_KEYS or parse_time(value) or isinstance(value, bool | int))
