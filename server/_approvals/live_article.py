"""Finds the article that an approval request would replace."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from execution.core.command import SagaState
from execution.core.identity import ARTICLE
from execution.core.states import Verdict
from execution.engine.gates import approval_subject
from server._approvals.diff import read_text
from server._approvals.request import LiveArticle
from server.installation import Installation


async def live_article(at: Installation, saga: SagaState, subject: Mapping[str, Any]) -> LiveArticle | None:
    """Return the article to compare with: as read from the site, or else the newest live version in the journal.

    Texts that a `rebase` ruling accepted as the new baseline override the journal's.
    """
    from execution.store._commands.registry import RootFilter

    root, rebased = saga.root, _rebased_text_refs(saga)
    if root.object_kind != ARTICLE or subject.get("target", {}).get("mode") == "recreate":
        return None
    wanted = RootFilter(tenant=root.tenant, workflow_id=root.workflow_id)
    views = [
        view for view in await at.status.list_commands(wanted, 100) if view.live and view.command_id != root.command_id
    ]
    newest = max(views, key=lambda view: view.object_version, default=None)
    known = await at.status.saga(newest.command_id) if newest is not None else None
    fields = _approved_fields(known) if known is not None and "edits" not in subject else {}
    if replaced := subject.get("replaces"):
        return LiveArticle(fields={**fields, **replaced}, content=await referenced_text(at, replaced["content_ref"]))
    if known is None and not rebased:
        return None
    texts = {name: await read_text(at.store, ref) for name, ref in rebased.items()}
    content = texts.pop("content", None)
    return LiveArticle(
        fields={**fields, **texts},
        content=await referenced_text(at, fields.get("content_ref")) if content is None else content,
    )


def with_revision(subject: dict[str, Any]) -> dict[str, Any]:
    """Return an article's subject with an editor's changes to its draft. Any other subject is returned as it is."""
    if "arguments" in subject:
        return subject
    from execution.sagas.publishing._steps.draft_revision import revised_subject

    return revised_subject(subject)


def _approved_fields(saga: SagaState) -> dict[str, Any]:
    """Return a saga's approved fields, or its plan if it has no approval."""
    from execution.sagas.publishing.params import artifact_ref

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


async def referenced_text(at: Installation, ref: str | None) -> str:
    """Return the referenced content, or an empty string if there is no reference."""
    return await read_text(at.store, ref) if ref else ""
