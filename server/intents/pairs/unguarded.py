"""Finds the values that a page shows and that its guard leaves out, such as a counter of an object to delete."""

from collections.abc import Iterator
from typing import Any, Final

from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.references import is_empty
from server.intents.declared.fields.steady import without_relative_times
from server.intents.declared.fields.times import parse_time
from server.intents.pairs.guard import WHOLE, whole_values
from server.intents.pairs.state import ObjectState
from server.intents.pairs.terms import UNGUARDED_MAX

_DEPTH_MAX: Final = 12


def unguarded_notes(state: ObjectState) -> Iterator[str]:
    """Yield a sentence if the page shows the whole object, and a part of that may change without stopping the call."""
    if state.item is None or not (state.is_deletion or state.is_part) or not state.call.terms.is_whole:
        return
    labels = _ignored_lines(state) if isinstance(state.item, str) else _unguarded_paths(state)
    parts = [listed(labels, UNGUARDED_MAX)] if labels else []
    if isinstance(state.item, str) and _leaves_out_relative_times(state, state.item):
        parts.append("relative times")
    if parts:
        yield f"The call runs even if these change, because they are shown but not guarded: {' and '.join(parts)}."


def _unguarded_paths(state: ObjectState) -> list[str]:
    """Compare the page with the guard itself, so that the two cannot disagree. Numbers come first."""
    call = state.call
    shown = state.before if isinstance(state.item, dict) else state.before[WHOLE]
    root = "" if isinstance(state.item, dict) else WHOLE
    guarded = _values_by_path(state.guarded)
    stored = _values_by_path(state.item, root)
    named_elsewhere = {*call.terms.unguarded, *call.pair.guard.values(), *call.pair.condition.values()}

    found = []
    for path, values in _values_by_path(shown, root).items():
        is_stored_value = path in stored  # the page may show another object by its name
        if not is_stored_value or _is_below(path, named_elsewhere):
            continue
        kept = guarded.get(path) or guarded.get(f"{path}[]", [])
        times = [each for each in values if parse_time(each) is not None]
        if not kept or not set(times) <= set(kept):  # a time of recent activity is guarded only as "recent"
            is_number = type(values[0]) in (int, float)
            found.append((not is_number, path.removeprefix(root) or path))
    return [path for _, path in sorted(found)]


def _is_below(path: str, parents: set[str]) -> bool:
    return any(path == parent or path.startswith((f"{parent}.", f"{parent}[]")) for parent in parents)


def _values_by_path(value: Any, root: str = "") -> dict[str, list[Any]]:
    found: dict[str, list[Any]] = {}
    for path, leaf in _leaves(value, root, 0):
        found.setdefault(path, []).append(leaf)
    return found


def _leaves(value: Any, path: str, depth: int) -> Iterator[tuple[str, Any]]:
    if is_empty(value) or depth > _DEPTH_MAX:
        return
    if isinstance(value, dict):
        for name, member in value.items():
            yield from _leaves(member, f"{path}.{name}" if path else name, depth + 1)
    elif isinstance(value, list):
        for member in value:
            yield from _leaves(member, f"{path}[]", depth + 1)
    else:
        yield path, value


def _ignored_lines(state: ObjectState) -> list[str]:
    """Return the lines of a report, such as `Urgency: 8.21`, that the pair's `ignore` names."""
    pair = state.call.pair
    lines = whole_values(pair.model_copy(update={"ignore": []}), state.item, state.call.terms)
    return sorted(lines.keys() - state.guarded.keys())


def _leaves_out_relative_times(state: ObjectState, text: str) -> bool:
    return text != without_relative_times(text) and state.guarded.get(WHOLE) != text
