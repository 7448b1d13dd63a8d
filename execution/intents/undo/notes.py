"""Passes the values of an undo's preview on to `execution.core.plans.undo_notes`, with the means to mask them."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial
from typing import Any

from execution.core.calls.changes import Change, ChangeAction, ChangeList, ChangeValue
from execution.core.calls.check_fields import PreviewData
from execution.core.plans.undo_notes import Restoration, active_notes
from execution.intents.model import Context
from execution.intents.previews.change_results import LISTED_CHANGES_MAX, diff_of_changes
from execution.intents.previews.compare import plain_diff
from execution.intents.redaction import mask_secrets, secrets_of


def mask_notes(ctx: Context[Any, Any]) -> None:
    """Keep the system's secrets out of the edits that its preview reports."""
    if notes := active_notes():
        notes.mask = partial(mask_secrets, secrets=secrets_of(ctx.settings))


def note_changes(ctx: Context[Any, Any], system: str, listed: ChangeList) -> None:
    """Note what a connector's undo restores."""
    notes = active_notes()
    if notes is None or len(listed.changes) > LISTED_CHANGES_MAX:
        return
    for change in listed.changes:
        is_shown = change.count == 1 and (change.before, change.after) != (None, None)
        restoration = Restoration(
            key=(system, ctx.place, change.kind, change.key or change.name) if is_shown and change.name else (),
            name=notes.mask(f"{change.kind} {change.name}"),
            before=change.before,
            after=change.after,
            draw=partial(_draw_change, change, secrets_of(ctx.settings)),
        )
        notes.restorations.append(restoration)


def _draw_change(first: Change, secrets: Collection[str], before: ChangeValue, after: ChangeValue) -> str:
    if (before, after) == (first.before, first.after):
        return diff_of_changes(ChangeList((first,)), secrets)
    if before == after:
        return diff_of_changes(ChangeList(), secrets)
    action = ChangeAction.CHANGE
    if before is None:
        action = ChangeAction.CREATE
    elif after is None:
        action = ChangeAction.DELETE
    return diff_of_changes(ChangeList((replace(first, action=action, before=before, after=after),)), secrets)


def note_value(ctx: Context[Any, Any], system: str, name: str, sides: tuple[Any, Any]) -> None:
    """Note that a wrapped call's undo takes the named object from the first value to the second."""
    notes = active_notes()
    if notes is None or not name:
        return

    def draw(before: object, after: object) -> str:
        return PreviewData.of(plain_diff(ctx, before, after).data).diff or ""

    key = (system, ctx.place, name)
    notes.restorations.append(Restoration(key=key, name="", before=sides[0], after=sides[1], draw=draw))
