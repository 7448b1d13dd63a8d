"""Collects the values that the preview of an undo has read, for the page of the undo of an agent's work.

A check's result has only a finished diff, and its refusal goes to agents too. So values travel beside both.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from itertools import takewhile
from operator import eq
from typing import Any, Final

from execution.core.calls.changes import field_json
from execution.core.plans.selection import EditedValue, MergedDiff

EDITS_MAX: Final = 10
_VALUE_CHARS_MAX: Final = 200
_CONTEXT_CHARS: Final = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Restoration:
    """What an undo does to one object. None stands for no object, and a mapping for some of its fields.

    key: identifies the object in all systems, or is empty. draw: returns the masked diff of two such values.
    """

    key: tuple[str, ...]
    name: str
    before: Any
    after: Any
    draw: Callable[[Any, Any], str]


@dataclass
class UndoNotes:
    """The notes of one preview. `restorations` has all that its diff shows, or nothing."""

    edits: list[EditedValue] = field(default_factory=list)
    restorations: list[Restoration] = field(default_factory=list)
    requests: str = ""
    is_referenced: bool = False
    mask: Callable[[str], str] = str


_ACTIVE: Final = ContextVar[UndoNotes | None]("undo_notes", default=None)


@contextmanager
def taking_notes() -> Iterator[UndoNotes]:
    """Collect the notes of the preview that runs inside it."""
    notes = UndoNotes()
    previous = _ACTIVE.get()
    _ACTIVE.set(notes)
    try:
        yield notes
    finally:
        _ACTIVE.set(previous)  # a token would fail if another context closes the coroutine


def active_notes() -> UndoNotes | None:
    """Return None unless someone will read the notes of the running preview."""
    return _ACTIVE.get()


def report_edit(name: str, field: str, *, earlier: object, written: object, present: object) -> None:
    """Call this in the preview of a connector's undo, before it refuses because someone has changed a value.

    A person who undoes an agent's work then sees the three values. Agents never get them. Remit removes the connector's
    credentials and cuts long values. Mask any other secret yourself, as in a `Change`.

    Args:
        name: The object, such as `customer 41`.
        field: The field that was changed, or an empty string for the whole object.
        earlier: The value before the original write.
        written: The value that the write left.
        present: The value now.
    """
    notes = active_notes()
    if notes is None or len(notes.edits) >= EDITS_MAX:
        return
    # Masking comes first, because a secret that was escaped or cut in two would no longer be recognized.
    old, own, new = (_masked_text(each, notes.mask) for each in (earlier, written, present))
    edit = EditedValue(
        name=notes.mask(name),
        field=notes.mask(field),
        earlier=_excerpt(old, _start_of_difference(old, new)),
        written=_excerpt(own, _start_of_difference(own, new)),
        present=_excerpt(new, max(_start_of_difference(own, new), _start_of_difference(old, new))),
    )
    notes.edits.append(edit)


def report_reference() -> None:
    """Call this in the preview of a connector's undo, before it refuses because newer objects refer to one of its own.

    The report on an agent's work then does not list the change as edited, which it may not be.
    """
    if notes := active_notes():
        notes.is_referenced = True


def _masked_text(value: object, mask: Callable[[str], str]) -> str:
    if type(value) is str:
        return field_json(mask(value))
    return mask(field_json(value))


def _start_of_difference(first: str, second: str) -> int:
    common: int = sum(takewhile(bool, map(eq, first, second)))
    return max(common - _CONTEXT_CHARS, 0)


def _excerpt(text: str, start: int) -> str:
    """Show a long text from just before the place where it differs."""
    if len(text) <= _VALUE_CHARS_MAX:
        return text
    end = start + _VALUE_CHARS_MAX
    return ("…" if start else "") + text[start:end] + ("…" if end < len(text) else "")


@dataclass
class _Chain:
    net: Restoration
    command_ids: list[str]


def merge_diffs(notes: Mapping[str, UndoNotes]) -> tuple[MergedDiff, ...]:
    """Return a diff for each object of the commands that share one. `notes` is by command, in the order of undos."""
    chains: list[_Chain] = []
    newest: dict[tuple[str, ...], _Chain] = {}
    for command_id, own in notes.items():
        for step in own.restorations:
            chain = newest.get(step.key) if step.key else None
            if chain is not None and _continues(chain.net.after, step.before):
                chain.net = _joined(chain.net, step)
                chain.command_ids.append(command_id)
            else:
                newest[step.key] = _Chain(step, [command_id])
                chains.append(newest[step.key])
    sharing = {each for chain in chains if len(chain.command_ids) > 1 for each in chain.command_ids}
    return tuple(_drawn(chain) for chain in chains if chain.command_ids[0] in sharing)


def _continues(left: Any, found: Any) -> bool:
    """Two excerpts of a long value, or two states with an unlisted change between them, are shown separately."""
    if isinstance(left, Mapping) and isinstance(found, Mapping):
        return all(left[name] == found[name] for name in left.keys() & found.keys())
    return bool(left == found)


def _joined(first: Restoration, second: Restoration) -> Restoration:
    before = first.before
    after = second.after
    if isinstance(first.after, Mapping) and isinstance(second.before, Mapping):
        if isinstance(before, Mapping):
            before = {**before, **_without(second.before, first.after)}
        if isinstance(after, Mapping):
            after = {**_without(first.after, second.before), **after}
    return replace(first, before=before, after=after)


def _without(fields: Mapping[str, Any], others: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in others}


def _drawn(chain: _Chain) -> MergedDiff:
    net = chain.net
    return MergedDiff(net.name, net.draw(net.before, net.after), tuple(dict.fromkeys(chain.command_ids)))
