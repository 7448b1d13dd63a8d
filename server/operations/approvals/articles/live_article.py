"""Finds the article that an approval request would replace."""

import json
from collections.abc import Mapping
from typing import Any, Final

from execution.core.command import Command, SagaState, parse_params
from execution.core.states import Verdict
from execution.engine.gates import approval_subject
from execution.engine.observer import step_context
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from server.operations.approvals.diff import stored_text
from server.operations.approvals.request import LiveArticle
from server.runtime.installation import Installation

_VERSIONS_MAX: Final = 100


async def live_article(at: Installation, saga: SagaState, subject: Mapping[str, Any]) -> LiveArticle | None:
    """Like `read_live_article`, in a snapshot of its own."""
    return await at.store.read(lambda conn: read_live_article(at, conn, saga, subject))


def read_live_article(
    at: Installation, conn: Connection, saga: SagaState, subject: Mapping[str, Any]
) -> LiveArticle | None:
    """Return the article to compare with: as read from the site, or else the newest live version in the journal.

    Texts that a `rebase` ruling accepted as the new baseline override the journal's.
    """
    root, rebased = saga.root, _rebased_text_refs(saga)
    if not root.saga_kind.writes_article or subject.get("target", {}).get("mode") == "recreate":
        return None
    known = _newest_live_version(at, conn, root)
    fields = _approved_fields(known) if known is not None and "edits" not in subject else {}
    if replaced := subject.get("replaces"):
        return LiveArticle(fields={**fields, **replaced}, content=read_referenced_text(conn, replaced["content_ref"]))
    if known is None and not rebased:
        return None
    texts = {name: stored_text(conn, ref) for name, ref in rebased.items()}
    content = texts.pop("content", None)
    return LiveArticle(
        fields={**fields, **texts},
        content=read_referenced_text(conn, fields.get("content_ref")) if content is None else content,
    )


def _newest_live_version(at: Installation, conn: Connection, root: Command) -> SagaState | None:
    wanted = registry.RootFilter(tenant=root.tenant, workflow_id=root.workflow_id)
    versions, _ = registry.page_of_roots(conn, wanted, limit=_VERSIONS_MAX)
    others = [each for each in versions if each.command_id != root.command_id]
    live = [view for view in read_each(conn, others, at.status.read_listed_view) if view.live]
    if not live:
        return None
    newest = max(live, key=lambda view: view.object_version)
    return registry.load_saga(conn, newest.command_id)


def with_revision(subject: dict[str, Any]) -> dict[str, Any]:
    """Return an article's subject with an editor's changes to its draft. Any other subject is returned as it is."""
    if "arguments" in subject:
        return subject
    from execution.articles.publishing.steps.draft_revision import revised_subject

    return revised_subject(subject)


def content_as_saved(at: Installation, conn: Connection, saga: SagaState, reference: str) -> str:
    """Return a command's content with the URLs of its uploaded pictures, as its draft has it."""
    from execution.articles.publishing.content.picture_markup import with_pictures

    html = read_referenced_text(conn, reference)
    root = saga.root
    definition = at.catalog.find(root.command_type, root.definition_version)
    if definition is None or definition.pivot is None or (pivot := saga.find_part(definition.pivot.name)) is None:
        return html
    plan = parse_params(root.params)["plan"]
    context = step_context(saga, definition, pivot.command_id, installation=at.identity.installation, plan=plan)
    return with_pictures(html, context)


def cover_label(subject: Mapping[str, Any]) -> str:
    """Name a subject's featured image by its ID in the media library, as an editor's choice is named."""
    from execution.articles.publishing.content.pictures import library_label

    image = subject.get("image")
    return (library_label(image["media_id"]) if image else subject.get("featured_image")) or ""


def _approved_fields(saga: SagaState) -> dict[str, Any]:
    """Return a saga's approved fields, or its plan if it has no approval."""
    from execution.articles.publishing.params import artifact_ref

    if saga.approvals:
        return with_revision(approval_subject(saga.approvals[-1]))
    plan: dict[str, Any] = json.loads(saga.root.params)["plan"]
    return {**plan, "content_ref": artifact_ref(plan["content_sha256"])}


def _rebased_text_refs(saga: SagaState) -> dict[str, str | None]:
    """References of the texts that somebody else wrote, by field."""
    for review in reversed(saga.reviews):
        if review.verdict == Verdict.REBASE and review.closed_at_ms is not None:
            compared = json.loads(review.facts).get("three_way") or ()
            return {each["field"]: each["live"] for each in compared}
    return {}


def read_referenced_text(conn: Connection, ref: str | None) -> str:
    """Return the referenced content, or an empty string if there is no reference."""
    return stored_text(conn, ref) if ref else ""
