"""Finds what people have corrected in earlier versions of an article, and a new proposal would take away again."""

from collections.abc import Mapping
from typing import Any, Final

from execution.admission.earlier_versions import load_earlier_versions
from execution.articles.text.corrections import COVER, ValueChange, lost_corrections
from execution.core.command import SagaState
from execution.core.decisions.stale_gates import pivot_done
from execution.engine.gates import approval_subject
from execution.store.connection import Connection
from server.operations.approvals.articles.article_screen import NO_CATEGORY
from server.operations.approvals.articles.editor_changes import read_editor_changes
from server.operations.approvals.articles.live_article import content_as_saved, cover_label, with_revision
from server.operations.approvals.diff import GONE
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation

_LISTED_MAX: Final = 8


def reverted_changes(at: Installation, conn: Connection, screen: RequestScreen) -> list[str]:
    """Return a sentence about each correction that the proposal lacks."""
    earlier = load_earlier_versions(conn, screen.saga.root)
    proposed = _written_values(screen)
    live = {**screen.live.fields, "content": screen.live.content} if screen.live else {}

    found: list[str] = []
    is_before_live = False
    for saga in earlier:  # newest first
        if pivot_done(saga) and not is_before_live:
            is_before_live = True
            changes = _changes_on_site(at, conn, saga, live) if "replaces" in screen.subject else {}
            found += (f"In WordPress, someone {each.text}." for each in lost_corrections(changes, proposed))
        changes = _with_default_category(read_editor_changes(at, conn, saga))
        # What the live article lacks too was already given up with an approval.
        given_up = {each.text for each in lost_corrections(changes, live)} if is_before_live else set()
        lost = (each for each in lost_corrections(changes, proposed) if each.text not in given_up)
        found += (f"In version {saga.root.object_version}, an editor {each.text}." for each in lost)
    rest = len(found) - _LISTED_MAX
    return [*found[:_LISTED_MAX], f"And {rest} more."] if rest > 0 else found


def _with_default_category(changes: dict[str, ValueChange]) -> dict[str, ValueChange]:
    """The draft of an article without categories had the default one before the editor opened it."""
    change = changes.get("categories")
    if change is None or change.before:
        return changes
    return changes | {"categories": ValueChange([name for name in NO_CATEGORY if name in change.after], change.after)}


def _written_values(screen: RequestScreen) -> dict[str, Any]:
    subject = screen.subject
    values = {**subject, "content": screen.proposed, COVER: cover_label(subject)}
    if "edits" not in subject:
        return values
    written = {"content", *(name.replace("featured_media", COVER) for name in subject["edits"])}
    return {name: value for name, value in values.items() if name in written}


def _changes_on_site(
    at: Installation, conn: Connection, saga: SagaState, live: Mapping[str, Any]
) -> dict[str, ValueChange]:
    """Compare the live texts with those that this command wrote."""
    if not saga.approvals:
        return {}
    approved = with_revision(approval_subject(saga.approvals[-1]))
    if "content_ref" not in approved:
        return {}
    before = {"title": approved["title"], "content": content_as_saved(at, conn, saga, approved["content_ref"])}
    pairs = {name: (text, live.get(name, text)) for name, text in before.items()}
    return {name: ValueChange(*pair) for name, pair in pairs.items() if pair[0] != pair[1] and GONE not in pair}
