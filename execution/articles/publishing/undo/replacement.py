"""Describes a whole article that overwrote a post as an edit of that post, so that it can be undone like one."""

import json
from collections.abc import Mapping
from dataclasses import replace
from itertools import dropwhile
from typing import Any, Final

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import TEXTS, VISIBILITY, changed_fields
from execution.articles.ports.search import SOCIAL
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.planning.edit_summary import (
    describe_change,
    label_of,
    search_value_text,
    value_pairs,
)
from execution.articles.publishing.planning.edit_undo import Reversal, as_left_by_edit, receipt_of, recorded_stamps
from execution.articles.publishing.site.target import PUBLISH
from execution.articles.publishing.steps.draft_revision import revised_subject
from execution.articles.replaced_values import load_replaced_post
from execution.core.calls.undo import NOT_UNDOABLE, NOTHING_TO_UNDO, SAVED_DAYS
from execution.core.command import Command, SagaState
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.history import landed_pivots

_NOT_SAVED: Final = (
    f"Remit has no record of how this version changed the post. It keeps one for {SAVED_DAYS} days, and releases up to "
    "0.7.0 kept none. Look for the earlier text in the post's revisions in WordPress, or propose it as a new version."
)
_TERMS: Final = ("categories", "tags")


def reversal_of_replacement(conn: Connection, original: SagaState, params: PublishParams) -> Reversal:
    """Restore the fields that the article changed, if none that it wrote has changed since. Raises IntakeRefused."""
    saved = load_replaced_post(conn, original.root.command_id)
    recorded = recorded_stamps(original)
    if saved is None or not recorded:
        raise IntakeRefused(NOT_UNDOABLE, detail=_NOT_SAVED)
    guards = {name: stamp for name, stamp in recorded.items() if name in saved}
    changed = tuple(name for name in changed_fields(saved, guards) if name != "protected")
    if not changed:
        raise IntakeRefused(NOTHING_TO_UNDO, detail="This version changed nothing in the post.")
    written = receipt_of(original, PUBLISH)
    before = LivePost(
        post_id=written.resource_id,
        post_type=params.post_type,
        url=written.reference,
        version=written.version,
        raw_hash="",
        **{name: saved[name] for name in (*TEXTS, *VISIBILITY, "meta_description")},
    )
    as_edit = replace(params, named=changed)
    after = as_left_by_edit(conn, original, as_edit, before)
    return Reversal(
        before=before,
        after=after if "content" in changed else replace(after, content=before.content),
        stamps={name: guards[name] for name in changed},
        guards=guards,
        values={name: saved[name] for name in changed},
        shown=_shown_values(conn, original, as_edit, before, saved),
    )


def _shown_values(
    conn: Connection, original: SagaState, params: PublishParams, before: LivePost, saved: Mapping[str, Any]
) -> dict[str, str]:
    """Terms are saved by ID. Their names are those that the approver of the article saw."""
    subject = revised_subject(json.loads(original.approvals[-1].subject)) if original.approvals else {}
    replaced = subject.get("replaces") or _previous_subject(conn, original.root)
    proposed = {name: new for name, (new, _) in value_pairs(params, before).items()}
    settings = subject.get("settings", {})
    shown = {}
    for name in params.named:
        if name in _TERMS:
            earlier = replaced.get(name) or [f"#{term_id}" for term_id in saved[name]]
            shown[name] = describe_change(", ".join(earlier), ", ".join(subject.get(name, ())))
        elif name == SOCIAL:
            shown[name] = search_value_text(saved[name])
        elif not isinstance(saved[name], str) and label_of(name) in settings:  # an ID would tell a person nothing
            shown[name] = f"as before the change to {settings[label_of(name)]}"
        elif name in proposed:
            shown[name] = describe_change(_as_text(saved[name]), _as_text(proposed[name]))
        elif name not in TEXTS:
            shown[name] = _as_text(saved[name]) or "none"
    return shown


def _as_text(value: object) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return json.dumps(value, ensure_ascii=False)


def _previous_subject(conn: Connection, root: Command) -> Mapping[str, Any]:
    newest_first = (pivot.root_id for pivot in landed_pivots(conn, root.tenant, root.workflow_id))
    from_own = dropwhile(lambda root_id: root_id != root.command_id, newest_first)
    previous_id = next((root_id for root_id in from_own if root_id != root.command_id), None)
    approvals = registry.load_saga(conn, previous_id).approvals if previous_id else ()
    return revised_subject(json.loads(approvals[-1].subject)) if approvals else {}
