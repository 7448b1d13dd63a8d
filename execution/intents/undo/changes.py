"""Describes an undo as a change of its own: the original's list, reversed, and a title in the same words."""

import re
from dataclasses import replace
from typing import Any, Final, Protocol, runtime_checkable

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.signed_changes import PLAIN_KIND
from execution.intents.previews.change_results import stored_changes
from execution.intents.redaction import secrets_of
from execution.intents.watch import UndoContext
from execution.text.plurals import plural
from execution.text.titles import shorten_title

_OPPOSITE: Final = {ChangeAction.CREATE: ChangeAction.DELETE, ChangeAction.DELETE: ChangeAction.CREATE}
_TITLES: Final = {
    ChangeAction.CREATE: "Bring back {}",
    ChangeAction.CHANGE: "Revert the changes to {}",
    ChangeAction.MOVE: "Move {} back",
    ChangeAction.DELETE: "Delete {}",
}


@runtime_checkable
class InverseWithChanges(Protocol):
    """An `Inverse` that can tell from the saved values what the original command changed."""

    def original_changes(self, ctx: UndoContext) -> ChangeList | None: ...


def undo_fields(ctx: UndoContext, inverse: object) -> dict[str, Any]:
    """Return the list and the title for the result of an undo's check, or nothing if the changes are not known."""
    signed = ctx.results.get(ctx.step)
    if signed is not None and PreviewData.of(signed.data).changes_json is None:
        return {}  # the check must find what an earlier release signed
    original = inverse.original_changes(ctx) if isinstance(inverse, InverseWithChanges) else None
    original = original or _signed_list(ctx)
    if original is None or not original.changes:
        return {}
    changes = ChangeList(tuple(map(_reversed, reversed(original.changes))), original.is_complete)
    stored = stored_changes(changes, secrets_of(ctx.settings))
    title = _title(ChangeList.from_json(stored))
    return PreviewData(changes_json=stored, title=shorten_title(title) if title else None).stored()


def _signed_list(ctx: UndoContext) -> ChangeList | None:
    lists = (PreviewData.of(result.data).changes_json for name, result in ctx.results.items() if name != ctx.step)
    return next((ChangeList.from_json(each) for each in lists if each), None)


def _reversed(change: Change) -> Change:
    change = replace(change, caution="", irreversible="")
    if change.action is ChangeAction.MOVE:
        return replace(change, name=change.destination, destination=change.name)
    return replace(change, action=_OPPOSITE.get(change.action, change.action))


def _title(changes: ChangeList) -> str:
    first = changes.changes[0]
    if first.action not in _TITLES or any((c.action, c.kind) != (first.action, first.kind) for c in changes.changes):
        return ""
    if first.kind == PLAIN_KIND:  # the original's title says more
        return ""
    count = sum(change.count for change in changes.changes) - changes.repeats
    if count > 1:
        return _TITLES[first.action].format(f"{count:,} {plural(first.kind, count)}")
    if first.kind in ("file", "folder"):
        return _TITLES[first.action].format(re.split(r"[/\\]", first.name)[-1])
    return _TITLES[first.action].format(f"{first.kind} {first.name}") if first.name else ""
