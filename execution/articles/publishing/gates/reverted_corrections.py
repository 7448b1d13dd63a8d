"""Stops a version that would undo what an editor corrected in the draft of an earlier one.

Those drafts are read from the site, because Remit may not have seen the correction before the next version arrived. A
passage that the proposal has written again is no revert, and only its approval page mentions the correction.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from html import unescape
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.earlier_versions import load_earlier_versions
from execution.articles.ports.wordpress import Article
from execution.articles.publishing.content.pictures import library_label
from execution.articles.publishing.params import DRAFT, PublishParams, article_of, new_categories, new_tags
from execution.articles.publishing.site.target import PUBLISH, site_of
from execution.articles.publishing.steps.draft_revision import draft_revision, revised_subject
from execution.articles.publishing.steps.wordpress import TRASH_DRAFT, draft_receipt
from execution.articles.text.corrections import COVER, ValueChange, lost_corrections
from execution.core.command import SagaState, StepContext, parse_params
from execution.core.decisions.stale_gates import pivot_done
from execution.core.definition import CheckFinding
from execution.core.editor_changes import corrected_fields, latest_revision, with_terms_after_upkeep
from execution.core.kinds import DRAFT_KEPT
from execution.core.outcomes import CannotTell, Unprepared
from execution.core.states import RejectionReason
from execution.engine.observer import step_receipts
from execution.ports import Ports
from execution.store.commands import registry
from execution.text.phrases import with_agent_advice

CORRECTION_REVERTED: Final = "correction_reverted"
_LISTED_MAX: Final = 12
_SENT_BACK: Final = RejectionReason.CHANGES_REQUESTED.code
_Values = dict[str, Any]


async def check_corrections(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Return a finding for each earlier version whose corrections this one reverts."""
    if not params.shared or params.undoes or ports.journal is None:
        return ()
    if params.version == 1 and not context.generation:  # it is the first proposal
        return ()
    found = []
    is_before_live = False
    versions = await ports.journal.read(
        lambda conn: load_earlier_versions(conn, registry.load_saga(conn, context.root_id).root)
    )
    for saga in versions:
        is_before_live = is_before_live or pivot_done(saga)
        if params.edit is not None and (is_before_live or not _is_continued(saga)):
            continue  # an edit starts from a read of the post, and may have nothing to do with a rejected one
        try:
            reverts = await _reverts(ports, context, saga, is_before_live=is_before_live)
        except Unprepared as error:
            if error.code != ErrorCode.ARTIFACT_MISSING:
                raise
            continue  # that version's text was erased
        if isinstance(reverts, CannotTell):
            return reverts
        if reverts:
            found.append(_finding(saga, reverts, live_post=params.post_id if is_before_live else None))
    return tuple(found)


def _is_continued(saga: SagaState) -> bool:
    """Whether a later proposal is meant as the next version of this one."""
    return saga.root.ending == "superseded" or saga.root.error_code == _SENT_BACK


async def _reverts(
    ports: Ports, context: StepContext, saga: SagaState, *, is_before_live: bool
) -> list[str] | CannotTell:
    earlier = _context_of(saga, context)
    revision = await _revision_of(ports, earlier, saga)
    if isinstance(revision, CannotTell):
        return revision
    if not corrected_fields(revision):
        return []
    site = site_of(ports, context)
    draft = await site.article(post_id=draft_receipt(context).resource_id)
    if isinstance(draft, CannotTell):
        return draft
    live = await _live_values(ports, context)
    if isinstance(live, CannotTell):
        return live
    changes = await _changes(ports, earlier, revision, live)
    proposed = await _proposed_values(ports, context, draft, live)
    if COVER in changes and earlier.params["featured_image"] == context.params["featured_image"]:
        changes[COVER] = replace(changes[COVER], before=proposed[COVER])  # an upload gets a new ID each time
    return await asyncio.to_thread(_compare, changes, proposed, live if is_before_live else {})


def _compare(changes: Mapping[str, ValueChange], proposed: _Values, live: _Values) -> list[str]:
    """What the live article lacks too was already given up with an approval."""
    given_up = {each.text for each in lost_corrections(changes, live)}
    return [each.text for each in lost_corrections(changes, proposed) if each.is_revert and each.text not in given_up]


def _context_of(saga: SagaState, own: StepContext) -> StepContext:
    """Return what an earlier version's steps were given, without an editor's changes."""
    plan = parse_params(saga.root.params)["plan"]
    return replace(
        own,
        root_id=saga.root.command_id,
        params=plan,
        receipts=step_receipts(saga, saga.root),
        accepted_at_ms=saga.root.created_at_ms,
        expected_version=plan.get("base_version"),
        revision={},
    )


async def _revision_of(ports: Ports, earlier: StepContext, saga: SagaState) -> Mapping[str, Any] | CannotTell:
    """Return the changes that were published, or else those that the draft has now. A trashed draft has none."""
    if PUBLISH in earlier.receipts:
        return latest_revision(saga)
    removal = earlier.receipts.get(TRASH_DRAFT)
    if removal is not None and not removal.data.get(DRAFT_KEPT):
        return {}
    return await draft_revision(ports, earlier)


async def _changes(
    ports: Ports, earlier: StepContext, revision: Mapping[str, Any], live: _Values
) -> dict[str, ValueChange]:
    """Return each corrected field with the value that the earlier version had proposed."""
    article = await article_of(ports, earlier)
    before = live | _written_values(article)
    if article.writes("tags"):
        before["tags"] = [*article.tags, *article.pending_tags]
    if article.writes("categories") and not article.categories:  # the site gave the draft its default category
        names = zip(revision["values"].get("categories", ()), revision.get("categories", ()), strict=False)
        before["categories"] = [name for number, name in names if number in (article.default_categories or ())]
    before = with_terms_after_upkeep(before, revision)
    after = {**revision["values"], **revised_subject({"revision": revision})}
    if "attached" in revision:
        after["content"] = revision["attached"][0]
    elif "content_ref" in revision:
        after["content"] = (await ports.artifacts.get(revision["content_ref"])).decode()
    corrected = [name for name in corrected_fields(revision) if name in before and name in after]
    return {name: ValueChange(before[name] or "", after[name] or "") for name in corrected}


async def _live_values(ports: Ports, context: StepContext) -> _Values | CannotTell:
    """Return the values of the post that the proposal writes to. A new or deleted post has none."""
    post_id = context.params["post_id"]
    if post_id is None:
        return {}
    site = site_of(ports, context)
    values = await site.field_values(post_id=post_id)
    if isinstance(values, CannotTell):
        return {} if values.code == ErrorCode.GONE else values
    post = await site.article(post_id=post_id)
    return post if isinstance(post, CannotTell) else {**values, **_written_values(post)}


async def _proposed_values(ports: Ports, context: StepContext, draft: Article, live: _Values) -> _Values:
    """Return the post as the proposal would leave it. Its draft has the site's own names of the terms."""
    article = await article_of(ports, context)
    values = live | _written_values(article)
    if article.writes("tags"):
        values["tags"] = [*draft.tags, *new_tags(context)]
    if article.writes("categories"):
        values["categories"] = [*draft.categories, *(each.label for each in new_categories(context))]
    return values


def _written_values(article: Article) -> _Values:
    """Return the fields that an article writes, by their names in a proposal."""
    values = {
        "title": unescape(article.title),
        "excerpt": unescape(article.excerpt),
        "content": article.content,
        "meta_description": article.meta_description,
        "tags": article.tags,
        "categories": article.categories,
    }
    written = {name: value for name, value in values.items() if article.writes(name)}
    cover = {COVER: library_label(article.featured_media)} if article.writes("featured_media") else {}
    return {**article.fields, **written, **cover}


def _finding(saga: SagaState, reverts: list[str], *, live_post: str | None) -> CheckFinding:
    rest = len(reverts) - _LISTED_MAX
    listed = "; ".join(reverts[:_LISTED_MAX]) + (f"; and made {rest} more changes" if rest > 0 else "")
    fact = f"This would revert a correction. In version {saga.root.object_version}, an editor {listed}."
    if live_post:
        advice = "Read the post (query_command_status with for_edit) and send your change as an edit."
    else:
        draft = saga.find_part(DRAFT)
        assert draft is not None, "a correction is made in a draft"
        advice = f"Keep these changes in your next version. The corrected draft is post {draft.external_resource_id}."
    return CheckFinding(code=CORRECTION_REVERTED, where="content", detail=with_agent_advice(fact, advice))
