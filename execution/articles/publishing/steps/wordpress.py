"""The WordPress steps of a publication: create a draft, publish (the pivot), and trash the staged draft.

A first version publishes its own draft. A later version also creates a draft, which the approver previews and which is
deleted afterwards; its pivot overwrites the live post if that still has the expected version. In both cases the pivot
sends every approved byte, not just a status, so an edit made in between cannot go live unapproved.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from html import unescape
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_extras import DELETED, DeletesDrafts
from execution.articles.ports.term_history import TERM_FIELDS
from execution.articles.publishing.content.content import plain_text
from execution.articles.publishing.params import (
    DRAFT,
    PublishMode,
    PublishParams,
    article_of,
    article_resource,
    artifact_ref,
    step_marker,
)
from execution.articles.publishing.site.altered_fields import without_futile_repair
from execution.articles.publishing.site.deleted_posts import accept_missing_with_receipt, found_no_trace
from execution.articles.publishing.site.former_address import with_former_address
from execution.articles.publishing.site.replaced_post import with_replaced_post, with_replaced_terms
from execution.articles.publishing.site.search.guard import with_search_guard
from execution.articles.publishing.site.search.stale_head import with_second_save, with_stale_head
from execution.articles.publishing.site.target import (
    NEW_POST,
    PUBLISH,
    is_deleted,
    rebased_version,
    resolved_params,
    site_of,
)
from execution.articles.publishing.site.verification import with_public_page, with_rendering
from execution.articles.publishing.steps.draft_uploads import prepare_trashing
from execution.articles.publishing.steps.finishing import finishing_step
from execution.articles.publishing.steps.kept_drafts import keep_if_worked_on, was_kept
from execution.articles.publishing.steps.saved_text import hash_of_written_text
from execution.core.command import StepContext
from execution.core.definition import Action, LookupContract, OnRefused, StepDefinition, ThreeWayComparison
from execution.core.editor_changes import REWRITTEN
from execution.core.outcomes import (
    BASE_CHANGED,
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    LookupResult,
    Present,
    Receipt,
    Unprepared,
    require_value,
)
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import Ports

SYSTEM: Final = "wordpress"
TRASH_DRAFT: Final = "TRASH_WORDPRESS_DRAFT"
TRASH_STAGED: Final = "TRASH_STAGED_DRAFT"
DRAFT_OPERATION: Final = "draft"
DRAFT_CHANGED: Final = ErrorCode.DRAFT_CHANGED

_BY_MARKER: Final = LookupContract(
    strength="strong",
    covers="all posts, including the trash, by stored id, marker or public slug",
    authority="users/me must show that the account can see other users' drafts",
    cache_bypass="authenticated, context=edit",
)
BY_ID: Final = LookupContract(
    strength="strong",
    covers="the post with the stored id",
    authority="a context=edit read; a missing post counts only if the account could see it",
    cache_bypass="authenticated, context=edit",
)


def draft_receipt(context: StepContext) -> Receipt:
    """The receipt of our draft. Raises Unprepared when there is none."""
    return require_value(context.receipts.get(DRAFT), "draft_missing")


def publication_receipt(context: StepContext) -> Receipt:
    """The receipt of what went live. Raises Unprepared before that."""
    return require_value(context.receipts.get(PUBLISH), "publication_missing")


def draft_marker(context: StepContext) -> str:
    """The marker that our draft carries."""
    return step_marker(context, SYSTEM, DRAFT_OPERATION)


def revised_draft(context: StepContext) -> Receipt:
    """Return the draft's receipt as of the latest approval request, which may include an editor's changes."""
    draft, revision = draft_receipt(context), context.revision
    if not revision:
        return draft
    return replace(draft, version=revision["version"], data={**draft.data, "raw_hash": revision["raw_hash"]})


async def look_up_draft(ports: Ports, context: StepContext, marker_: str, known_id: str | None) -> LookupResult:
    """Look up the draft. The post that this version replaces does not count as a slug clash."""
    params = resolved_params(context)
    article = await article_of(ports, context)
    seen = await site_of(ports, context).observe_draft(marker=marker_, article=article, known_id=known_id)
    if isinstance(seen, Foreign) and seen.code == ErrorCode.SLUG_TAKEN and seen.receipt is not None:
        return Absent() if seen.receipt.resource_id == params.post_id else seen
    return seen


async def _prepare_draft(ports: Ports, context: StepContext) -> Prepared:
    article = await article_of(ports, context)
    return await site_of(ports, context).create_draft(marker=context.marker, article=article)


async def _prepare_draft_completion(ports: Ports, context: StepContext) -> Prepared:
    draft, article = draft_receipt(context), await article_of(ports, context)
    return await site_of(ports, context).complete_draft(
        post_id=draft.resource_id, expected_version=draft.version, article=article
    )


async def _find_draft(ports: Ports, context: StepContext) -> LookupResult:
    known = context.receipts.get(DRAFT)
    if known is not None and _was_draft_deleted(context):
        return await _find_duplicates_of_deleted(ports, context, known)
    seen = await look_up_draft(ports, context, context.marker, known.resource_id if known else None)
    if known is None and isinstance(seen, Absent) and context.unproven and _is_working_copy(ports, context):
        return await _find_update_without_draft(ports, context)
    published = context.receipts.get(PUBLISH)
    if known is None and published is not None and isinstance(seen, Foreign) and seen.receipt is not None:
        return Present(receipt=published) if seen.receipt.resource_id == published.resource_id else seen
    if (
        isinstance(seen, Foreign)
        and seen.code == ErrorCode.SLUG_TAKEN
        and context.params.get("exact")
        and not context.unproven
    ):
        return await _defer_slug_clash(ports, context, seen)
    if known is None and isinstance(seen, Foreign) and seen.code == ErrorCode.TRASHED and seen.receipt is not None:
        return Present(receipt=seen.receipt) if await _is_published_without_draft(ports, context) else seen
    if known is not None and TRASH_STAGED in context.receipts and resolved_params(context).mode not in NEW_POST:
        return _lookup_after_trashing(seen, known)
    seen = await with_rendering(ports, context, seen)
    return without_futile_repair(seen, known)


def _is_working_copy(ports: Ports, context: StepContext) -> bool:
    """Whether the draft only previews a change of another post. A new article and an editor's work go to the trash."""
    if not isinstance(site_of(ports, context), DeletesDrafts) or context.revision:
        return False
    return resolved_params(context).mode not in NEW_POST


def _was_draft_deleted(context: StepContext) -> bool:
    receipts = (context.receipts.get(name) for name in (DRAFT, TRASH_STAGED, TRASH_DRAFT))
    return any(receipt is not None and receipt.data.get("status") == "gone" for receipt in receipts)


async def _find_duplicates_of_deleted(ports: Ports, context: StepContext, draft: Receipt) -> LookupResult:
    """Search by the marker alone, because a missing post with the known ID would hide a late duplicate."""
    seen = await look_up_draft(ports, context, context.marker, None)
    if isinstance(seen, Absent | Foreign):
        seen = Foreign(code=ErrorCode.GONE)
    return seen if TRASH_DRAFT in context.receipts else _lookup_after_trashing(seen, draft)


async def _find_update_without_draft(ports: Ports, context: StepContext) -> LookupResult:
    """A restored journal may not know that the update went live and then deleted its draft."""
    live = await _find_stored(ports, context)
    if isinstance(live, CannotTell):
        return live
    if isinstance(live, Present) and live.complete and live.receipt.version != resolved_params(context).base_version:
        return Present(receipt=Receipt(resource_id="0", data={"status": "gone", DELETED: True}))
    return Absent()


async def _defer_slug_clash(ports: Ports, context: StepContext, seen: Foreign) -> LookupResult:
    """Leave a clash with an unrelated post to the validation gate, which tells the agent how to correct it.

    A post with the same content stays a conflict for an operator: it may have been published under another article id
    or by a journal that was lost, and choosing another slug would publish it twice.
    """
    holder = await site_of(ports, context).texts(post_id=seen.receipt.resource_id) if seen.receipt else {}
    if isinstance(holder, CannotTell):
        return holder
    ours = await article_of(ports, context)
    return Absent() if holder and plain_text(holder["content"]) != plain_text(ours.content) else seen


async def _is_published_without_draft(ports: Ports, context: StepContext) -> bool:
    """Return whether this update is already public and has trashed its draft, which a restored journal may not know."""
    if resolved_params(context).mode in NEW_POST:
        return False
    live = await _find_stored(ports, context)
    return isinstance(live, Present) and live.complete


def _lookup_after_trashing(seen: LookupResult, draft: Receipt) -> LookupResult:
    """Interpret a lookup made after this saga trashed its draft. Any other marked draft is a duplicate."""
    match seen:
        case Foreign(code=ErrorCode.TRASHED | ErrorCode.GONE):
            return Present(receipt=draft)
        case Present(receipt=receipt, rows=rows) if receipt.resource_id != draft.resource_id:
            return Present(receipt=draft, rows=rows + 1, unedited=seen.unedited)
        case Present(receipt=receipt):
            return Foreign(code="untrashed", receipt=receipt)
        case _:
            return seen


async def _compare_draft(ports: Ports, context: StepContext) -> ThreeWayComparison | CannotTell:
    return await _compare_post(ports, context, draft_receipt(context).resource_id)


async def compare_target(ports: Ports, context: StepContext) -> ThreeWayComparison | CannotTell:
    """The post that the pivot writes to, or the staged draft when that is what somebody changed."""
    if await staged_drift(ports, context) == DRAFT_CHANGED:
        return await _compare_post(ports, context, draft_receipt(context).resource_id)
    return await _compare_post(ports, context, target_post(context, resolved_params(context)).post_id)


async def _compare_post(ports: Ports, context: StepContext, post_id: str) -> ThreeWayComparison | CannotTell:
    """Return the last approved, the current and the proposed texts of a post."""
    params, article = resolved_params(context), await article_of(ports, context)
    ours = {"title": article.title, "content": article.content, "excerpt": article.excerpt}
    live = await site_of(ports, context).texts(post_id=post_id)
    if isinstance(live, CannotTell):
        return live
    if params.exact:
        ours, live = _unescape_text_fields(ours), _unescape_text_fields(live)
    if post_id != params.post_id or not params.base:
        return ThreeWayComparison(baseline=ours, live=live, ours=ours)
    content = await ports.artifacts.get(artifact_ref(params.base["content_sha256"]))
    baseline = {**params.base, "content": content.decode()}
    return ThreeWayComparison(baseline={name: baseline[name] for name in ours}, live=live, ours=ours)


def _unescape_text_fields(texts: Mapping[str, str]) -> dict[str, str]:
    """Undo the escaping of the plain-text fields."""
    return {name: text if name == "content" else unescape(text) for name, text in texts.items()}


async def _verify_draft(ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
    seen = await look_up_draft(ports, context, context.marker, receipt.resource_id)
    return await with_rendering(ports, context, seen)


def _disposable_draft(context: StepContext) -> Receipt:
    """An editor's changes may be trashed only after they were published."""
    return revised_draft(context) if PUBLISH in context.receipts else draft_receipt(context)


async def _prepare_trash(ports: Ports, context: StepContext) -> Prepared:
    draft = _disposable_draft(context)
    expected = context.expected_version or draft.version
    site = site_of(ports, context)
    # An expected version of the step's own comes from a ruling on a draft that someone changed.
    if isinstance(site, DeletesDrafts) and _is_working_copy(ports, context) and expected == draft.version:
        return site.delete_draft(post_id=draft.resource_id, expected_version=expected)
    return await prepare_trashing(ports, context, draft_id=draft.resource_id, expected_version=expected)


async def _find_trashed(ports: Ports, context: StepContext) -> LookupResult:
    if earlier := was_kept(context, TRASH_DRAFT, TRASH_STAGED):
        return earlier
    for name in (TRASH_DRAFT, TRASH_STAGED, DRAFT):
        if name in context.receipts and context.receipts[name].data.get(DELETED):
            return Present(receipt=context.receipts[name])  # nothing can bring it back
    draft = _disposable_draft(context)
    expected = context.expected_version or draft.version
    seen = await site_of(ports, context).observe_trashed(post_id=draft.resource_id, expected_version=expected)
    if not context.receipts.keys() & {TRASH_DRAFT, TRASH_STAGED}:
        seen = await keep_if_worked_on(site_of(ports, context), seen, context, draft)
    if context.unproven and _is_working_copy(ports, context):
        # An earlier attempt may have deleted it. If the read was stale, the recheck of that attempt finds the draft.
        return seen
    return accept_missing_with_receipt(seen, context, TRASH_DRAFT, TRASH_STAGED)


async def _find_staged_trashed(ports: Ports, context: StepContext) -> LookupResult:
    """A draft that replaced a deleted post is now the public post, so there is nothing to trash."""
    if resolved_params(context).mode is PublishMode.RECREATE:
        return Present(receipt=Receipt(resource_id="none", data={"status": "not_needed"}), skipped=True)
    return await _find_trashed(ports, context)


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetPost:
    """The post that the pivot writes to, and the version it must still have."""

    post_id: str
    expected_version: str


def target_post(context: StepContext, params: PublishParams) -> TargetPost:
    """Return the draft itself for a new post, otherwise the existing post. A ruling may change the expected version."""
    if params.mode in NEW_POST:
        draft = revised_draft(context)
        return TargetPost(post_id=draft.resource_id, expected_version=rebased_version(context) or draft.version)
    expected = rebased_version(context) or params.base_version
    if params.post_id is None or not expected:
        raise Unprepared(FailureClass.PERMANENT, "target_missing")
    return TargetPost(post_id=params.post_id, expected_version=expected)


async def staged_drift(ports: Ports, context: StepContext) -> str | CannotTell | None:
    """Return how an update's preview draft has changed, or None. A new post's draft is checked by the pivot itself."""
    if resolved_params(context).mode in NEW_POST:
        return None
    draft = revised_draft(context)
    seen = await look_up_draft(ports, context, draft_marker(context), draft.resource_id)
    if isinstance(seen, CannotTell):
        return seen
    if not isinstance(seen, Present):
        return CannotTell(code="draft_gone") if found_no_trace(seen) else "draft_gone"
    return None if seen.receipt.data.get("raw_hash") == draft.data.get("raw_hash") else DRAFT_CHANGED


async def _prepare_publication(ports: Ports, context: StepContext) -> Prepared:
    drift = await staged_drift(ports, context)
    if isinstance(drift, CannotTell):
        raise Unprepared(FailureClass.TRANSIENT, drift.code, drift.retry_after_s)
    if drift is not None:
        raise Unprepared(FailureClass.CONFLICT, drift)
    params = resolved_params(context)
    target, article, site = target_post(context, params), await article_of(ports, context), site_of(ports, context)
    write = site.update if params.mode is PublishMode.UPDATE else site.publish
    request = await write(post_id=target.post_id, expected_version=target.expected_version, article=article)
    request = with_second_save(request, site, context, article)
    if params.shared and params.edit is None and params.mode not in NEW_POST:
        return await with_replaced_post(request, site, target.post_id, article)
    if article.follows_upkeep and not TERM_FIELDS.isdisjoint(article.expected):
        return await with_replaced_terms(request, site, target.post_id, article)
    return request


async def _prepare_repair(ports: Ports, context: StepContext) -> Prepared:
    """Send the approved request again, to repair a post that lacks the fields WordPress writes last."""
    found = context.receipts[PUBLISH]
    site = site_of(ports, context)
    article = await article_of(ports, context)
    request = await site.update(post_id=found.resource_id, expected_version=found.version, article=article)
    return with_second_save(request, site, context, article)


async def _find_publication(ports: Ports, context: StepContext) -> LookupResult:
    """Look up the post and, if it is published, its public page."""
    seen = await with_search_guard(ports, context, await _find_stored(ports, context))
    if context.params.get("edit") and PUBLISH not in context.receipts:
        if isinstance(seen, Foreign):
            return replace(seen, code=BASE_CHANGED)
        if isinstance(seen, Present) and not seen.complete and not context.attempt_digests:
            return Foreign(code=BASE_CHANGED, receipt=seen.receipt, difference=seen.difference)
    if isinstance(seen, Absent) and resolved_params(context).mode is PublishMode.RECREATE and not context.unproven:
        deleted = await is_deleted(ports, context)
        if deleted is not True:  # restored from the trash: publishing would make a second post
            return deleted or Foreign(code="post_restored")
    if isinstance(seen, Absent) and seen.receipt and _is_foreign_to_new_draft(context, seen.receipt):
        return Foreign(code=ErrorCode.CHANGED, receipt=seen.receipt)
    seen = await with_public_page(ports, context, await with_stale_head(ports, context, seen))
    return await with_former_address(ports, context, seen)


def _is_foreign_to_new_draft(context: StepContext, post: Receipt) -> bool:
    """A rule may approve a new draft, so the site itself must show that the target is this command's own."""
    is_new_draft = (context.params["mode"], context.params.get("status")) == (PublishMode.FIRST, "draft")
    if not is_new_draft or context.revision or rebased_version(context):
        return False
    return draft_marker(context) not in str(post.data.get("slug"))


async def _find_stored(ports: Ports, context: StepContext) -> LookupResult:
    """Look up the stored post. If the site changed its slug, `difference` says so."""
    params = resolved_params(context)
    if params.post_id is None and (DRAFT not in context.receipts or params.mode is PublishMode.TAKE_OVER):
        return await _find_by_marker_or_slug(ports, context)
    target, draft = target_post(context, params), revised_draft(context) if DRAFT in context.receipts else None
    baseline = draft.data.get("raw_hash") if draft is not None else None
    expected = target.expected_version
    if draft is not None and params.mode in NEW_POST and not rebased_version(context):
        expected = _unpublished_version(draft)
    article = await article_of(ports, context)
    if REWRITTEN in context.revision:
        baseline = await hash_of_written_text(
            ports, context, article, post_id=target.post_id, expected_version=target.expected_version
        )
    return await site_of(ports, context).observe_publication(
        post_id=target.post_id,
        expected_version=expected,
        article=article,
        baseline_hash=baseline if isinstance(baseline, str) else "",
    )


def _unpublished_version(draft: Receipt) -> str:
    """Return the draft's unpublished version; empty if a restored journal found it already public."""
    return "" if draft.data.get("status") == "publish" else draft.version


async def _find_by_marker_or_slug(ports: Ports, context: StepContext) -> LookupResult:
    """Find the publication by marker or slug, for a restored journal that does not know the post's id."""
    site, article = site_of(ports, context), await article_of(ports, context)
    seen = await site.observe_draft(marker=draft_marker(context), article=article, known_id=None)
    match seen:
        case Present(receipt=post):
            expected = _unpublished_version(post)
        case Foreign(code=ErrorCode.SLUG_TAKEN, receipt=Receipt() as post):
            expected = ""
        case _:
            return seen if isinstance(seen, CannotTell) else Absent()
    found = await site.observe_publication(post_id=post.resource_id, expected_version=expected, article=article)
    return Absent() if isinstance(found, Foreign) and resolved_params(context).mode is PublishMode.TAKE_OVER else found


CREATE_WORDPRESS_DRAFT: Final[StepDefinition[Ports]] = StepDefinition(
    name=DRAFT,
    effect=EffectClass.COMPENSABLE,
    action=Action(
        system=SYSTEM,
        per_site=True,
        operation=DRAFT_OPERATION,
        forward=_prepare_draft,
        observe=_find_draft,
        verify=_verify_draft,
        adopts=False,
        repeat=ResendPolicy.NEVER,
        lookup=_BY_MARKER,
        mend=_prepare_draft_completion,
        compare=_compare_draft,
    ),
    compensation=Action(
        system=SYSTEM,
        per_site=True,
        operation="trash_draft",
        forward=_prepare_trash,
        observe=_find_trashed,
        repeat=ResendPolicy.NEVER,
        retry=RetryPolicy(attempts_max=5, base_s=2.0),
        lookup=BY_ID,
        compare=_compare_draft,
        expects=True,
    ),
    compensation_type=TRASH_DRAFT,
    compensable_while="the draft is unchanged and not public",
    resource=article_resource,
    receipt_columns=("status", "slug", "raw_hash", "modified_gmt"),
    summary="store the article as a draft that only editors see",
    manual="look for the draft by its slug remit-… in the site's list of posts, trash included",
)

PUBLISH_WORDPRESS_POST: Final[StepDefinition[Ports]] = StepDefinition(
    name=PUBLISH,
    effect=EffectClass.PIVOT,
    action=Action(
        system=SYSTEM,
        per_site=True,
        operation="publish",
        forward=_prepare_publication,
        observe=_find_publication,
        repeat=ResendPolicy.NEVER,
        lookup=BY_ID,
        mend=_prepare_repair,
        compare=compare_target,
        expects=True,
    ),
    resource=article_resource,
    on_refused=OnRefused.UNWIND,
    on_exhausted=OnRefused.REVIEW,
    receipt_columns=("status", "slug", "published_at", "raw_hash", "modified_gmt"),
    summary="publish the approved content at its URL",
    manual="compare the public page with the approved preview; earlier content is in the post's revisions",
)

TRASH_STAGED_DRAFT: Final[StepDefinition[Ports]] = finishing_step(
    name=TRASH_STAGED,
    action=Action(
        system=SYSTEM,
        per_site=True,
        operation="trash_staged",
        forward=_prepare_trash,
        observe=_find_staged_trashed,
        repeat=ResendPolicy.BY_KEY,
        retry=RetryPolicy(attempts_max=5, base_s=2.0),
        lookup=BY_ID,
        expects=True,
    ),
    requires=(PUBLISH,),
    when=lambda params: params["mode"] != PublishMode.FIRST,
    receipt_columns=("status",),
    summary="move the preview draft to the trash",
    manual="trash the draft with the slug remit-… by hand; the public post does not depend on it",
)
