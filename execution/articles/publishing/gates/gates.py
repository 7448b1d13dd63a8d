"""The gates before the pivot: validate the article and its draft, then ask for approval of exactly that."""

import asyncio
import hashlib
import re
from collections.abc import Mapping
from html import unescape
from typing import Any, Final
from urllib.parse import quote, unquote

from _remit.error_codes import ErrorCode
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.wordpress import Rendering
from execution.articles.publishing.content.pictures import featured_item, library_label
from execution.articles.publishing.gates.checks import LISTED_MAX, article_findings, external_urls
from execution.articles.publishing.gates.corrected_pictures import with_corrected_pictures
from execution.articles.publishing.gates.draft_link import allowed_links
from execution.articles.publishing.gates.edit_checks import check_base, findings_caused_by_edit
from execution.articles.publishing.gates.fields import check_draft_language, shown_settings
from execution.articles.publishing.gates.picture_notes import picture_notes
from execution.articles.publishing.gates.pictures import pictures_to_approve
from execution.articles.publishing.gates.reverted_corrections import check_corrections
from execution.articles.publishing.gates.revised_names import revised_names
from execution.articles.publishing.gates.search_preview import with_search_preview
from execution.articles.publishing.gates.unchanged import unchanged_parts, with_corrected_cover
from execution.articles.publishing.params import (
    PublishMode,
    PublishParams,
    article_of,
    artifact_ref,
    base_content,
    content_of,
    new_categories,
    new_tags,
    resolved_site_fields,
    status_of,
)
from execution.articles.publishing.site.altered_fields import unstored_finding
from execution.articles.publishing.site.consequences import consequences_of_write
from execution.articles.publishing.site.deleted_posts import found_no_trace
from execution.articles.publishing.site.links import gate_warnings
from execution.articles.publishing.site.new_categories import SLUG_NOTE, with_new_category_in_url
from execution.articles.publishing.site.target import PUBLISH, rebased_version, resolved_params, site_of
from execution.articles.publishing.site.verification import changes_of_signed_text, unstored_markup
from execution.articles.publishing.site.visibility import visibility_notes
from execution.articles.publishing.steps.featured_image import look_at_image
from execution.articles.publishing.steps.saved_text import article_as_saved
from execution.articles.publishing.steps.wordpress import (
    DRAFT_CHANGED,
    compare_target,
    draft_marker,
    draft_receipt,
    look_up_draft,
    revised_draft,
    target_post,
)
from execution.articles.purge_urls import live_url
from execution.core.command import StepContext
from execution.core.definition import ApprovalGate, CheckFinding, CheckGate
from execution.core.outcomes import Absent, CannotTell, Present, Receipt
from execution.ports import Ports
from execution.text.phrases import with_agent_advice

VALIDATE: Final = "VALIDATE_PUBLICATION"
APPROVAL: Final = "HUMAN_APPROVAL"
_LOST_BEFORE_EDIT: Final = (
    "The site dropped part of this article when it first saved the draft. The previous approval request lists what."
)
SHOWN_DIFFERENTLY: Final = frozenset({"title", "content", "excerpt"})
"""Fields that a site may alter when it stores them. The approver judges the result."""
NOWHERE_KEPT: Final = SHOWN_DIFFERENTLY | {"meta_description"}
"""Core WordPress cannot store a meta description either. The approver is told so."""


async def validate_article(ports: Ports, context: StepContext) -> tuple[CheckFinding, ...] | CannotTell:
    """Check the frozen article, its stored draft and its URL."""
    params = resolved_params(context)
    html = await content_of(ports.artifacts, params)
    found = list(article_findings(params, html, with_lint=params.exact))
    if params.edit is not None:
        found = findings_caused_by_edit(found, params, await base_content(ports, params))
    moves = params.edit is None or {"slug", "status", "parent"} & {*params.named, *resolved_site_fields(context)}
    for look in (
        _check_draft_unchanged,
        _check_image_unchanged,
        check_draft_language,
        check_base,
        check_corrections,
        *((_check_slug_and_version, _check_url_is_free) if moves else ()),
    ):
        seen = await look(ports, context, params)
        if isinstance(seen, CannotTell):
            return seen
        found += seen
    return (*found, *(() if params.undoes else await _broken_link_findings(ports, params, html)))


async def _broken_link_findings(ports: Ports, params: PublishParams, html: str) -> tuple[CheckFinding, ...]:
    """Report links that are known to be broken. A link that cannot be checked is not a finding."""
    if ports.links is None:
        return ()
    known = external_urls(params, await base_content(ports, params)) if params.edit else {}
    named = {link: where for link, where in external_urls(params, html).items() if known.get(link) != "content"}
    gone = await ports.links.gone(tuple(named))
    found = [
        CheckFinding(code="link_gone", where=where, detail=link[:200]) for link, where in named.items() if link in gone
    ]
    return tuple(found[:LISTED_MAX])


async def _check_draft_unchanged(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that the draft is unchanged and that the site stored every field."""
    draft = draft_receipt(context)
    seen = await look_up_draft(ports, context, draft_marker(context), draft.resource_id)
    if isinstance(seen, CannotTell):
        return seen
    if found_no_trace(seen):
        return CannotTell(code="draft_gone")
    if not isinstance(seen, Present):
        return (CheckFinding(code="draft_gone", where="content"),)
    if seen.receipt.data.get("raw_hash") != draft.data.get("raw_hash") or not seen.receipt.data.get("raw_hash"):
        return (CheckFinding(code=DRAFT_CHANGED, where="content"),)
    shown = SHOWN_DIFFERENTLY if site_of(ports, context).key_strategy == "plugin" else NOWHERE_KEPT
    dropped = [name for name in seen.difference if name == "structured_data" or not (seen.complete or name in shown)]
    return tuple(unstored_finding(name, draft) for name in dropped)


async def _check_image_unchanged(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """The image that the draft shows is still there, as it was uploaded."""
    if params.featured_image is None:
        return ()
    seen = await look_at_image(ports, context)
    if isinstance(seen, CannotTell):
        return seen
    if found_no_trace(seen):
        return CannotTell(code="image_gone")
    if not isinstance(seen, Present):
        return (CheckFinding(code="image_gone", where="featured_image"),)
    return () if seen.complete else (CheckFinding(code="image_incomplete", where="featured_image"),)


async def _slug_taken(ports: Ports, context: StepContext, params: PublishParams) -> bool | CannotTell:
    """Whether another post has the slug. Pages clash only if they have the same parent."""
    site, own = site_of(ports, context), {draft_receipt(context).resource_id, params.post_id}
    if params.post_type == "post" or not params.shared:
        holder = await site.find_public(slug=params.slug)
        if not isinstance(holder, Present):
            return holder if isinstance(holder, CannotTell) else False
        return holder.receipt.resource_id not in own and "parent" not in holder.receipt.data
    current = await site.read(post_id=params.post_id) if params.post_id else None
    if isinstance(current, CannotTell):
        return current
    holders = await site.with_slug(slug=params.slug)
    if isinstance(holders, CannotTell):
        return holders
    parent = resolved_site_fields(context).get(
        "parent", current.receipt.data.get("parent", 0) if isinstance(current, Present) else 0
    )
    return any(each.resource_id not in own and each.data.get("parent", 0) == parent for each in holders)


async def _check_slug_and_version(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that the slug is free and that the post to be replaced has the expected version."""
    site = site_of(ports, context)
    taken = await _slug_taken(ports, context, params)
    if isinstance(taken, CannotTell):
        return taken
    if taken:
        option = "" if params.post_id else f", or set take_over=true to take over and replace that {params.post_type}"
        problem = f'The slug "{params.slug}" belongs to another {params.post_type}.'
        detail = with_agent_advice(problem, f"Use a different slug{option}.")
        return (CheckFinding(code=ErrorCode.SLUG_TAKEN, where="slug", detail=detail),)
    if params.post_id is None or params.edit is not None:
        return ()
    live = await site.read(post_id=params.post_id)
    if isinstance(live, CannotTell):
        return live
    if isinstance(live, Present) and live.receipt.version == params.base_version:
        return ()
    if isinstance(live, Present) and params.shared:
        article, expected = await article_of(ports, context), params.base_version or ""
        seen = await site.observe_publication(post_id=params.post_id, expected_version=expected, article=article)
        if isinstance(seen, Absent | CannotTell):
            return () if isinstance(seen, Absent) else seen
    return (CheckFinding(code="live_changed" if isinstance(live, Present) else "live_gone", where="base_version"),)


async def _check_url_is_free(
    ports: Ports, context: StepContext, params: PublishParams
) -> tuple[CheckFinding, ...] | CannotTell:
    """Check that no page has the URL of this post, or the reverse: WordPress accepts both and serves only one."""
    if not params.exact:
        return ()
    site = site_of(ports, context)
    rendering = await site.rendering(post_id=params.post_id or draft_receipt(context).resource_id)
    if isinstance(rendering, CannotTell):
        return () if rendering.code == ErrorCode.GONE else rendering  # the other checks report a missing post
    url = _expected_url(rendering, params) or params.url
    taken = await site.shadowed(slug=params.slug, url=url)
    if taken is not True:
        return taken or ()
    detail = f'Other content is already published at {url}. Choose a slug other than "{params.slug}".'
    if params.post_type == "post" and context.params["post_id"] is None:
        detail = with_agent_advice(
            f"A page is already published at {url}.",
            f'Choose a slug other than "{params.slug}", or take over that page with post_type "page" and '
            "take_over true.",
        )
    return (CheckFinding(code=ErrorCode.SLUG_TAKEN, where="slug", detail=detail),)


def _expected_url(rendering: Rendering, params: PublishParams) -> str:
    return rendering.permalink.replace("{slug}", quote(params.slug).lower())


async def approval_subject(ports: Ports, context: StepContext) -> Mapping[str, Any] | CannotTell:
    """Return what the approver sees and signs.

    Returns CannotTell if the draft has changed and no ruling accepted the change, so that the preview is never
    misleading.
    """
    draft = revised_draft(context)
    seen = await look_up_draft(ports, context, draft_marker(context), draft.resource_id)
    if isinstance(seen, CannotTell):
        return seen
    if not isinstance(seen, Present):
        return CannotTell(code="draft_gone" if isinstance(seen, Absent) else f"draft_{seen.code}")
    if not _is_draft_at_expected_version(seen.receipt, draft, context):
        return CannotTell(code=DRAFT_CHANGED)
    params, pictures = PublishParams.of(context.params), await pictures_to_approve(ports, context)
    if isinstance(pictures, CannotTell):
        return pictures
    target, image = target_post(context, resolved_params(context)), featured_item(context)
    shown = {
        **_proposed_fields(params),
        **pictures,
        **gate_warnings(context),
        "image": None if image is None else {"media_id": image.resource_id, "url": image.reference},
        "baseline": {
            "post_id": draft.resource_id,
            "raw_hash": seen.receipt.data.get("raw_hash"),
            "version": seen.receipt.version,
            "preview": draft.reference,
        },
        "target": {
            **_location_fields(resolved_params(context)),
            "post_id": target.post_id,
            "expected_version": target.expected_version,
        },
        "difference": list(seen.difference),
        **({"new_tags": list(new_tags(context))} if new_tags(context) else {}),
    }
    if created := new_categories(context):
        shown["new_categories"] = [each.label for each in created]
    if params.shared:
        post = await site_of(ports, context).field_values(post_id=target.post_id)
        if isinstance(post, CannotTell):
            return post
        shown |= await shown_settings(ports, context)
        fields, is_new = resolved_site_fields(context), target.post_id == draft.resource_id
        dated = {**post, "date_gmt": fields.get("date_gmt", post["date_gmt"])}
        shown |= visibility_notes(dated, status_of(context), is_new=is_new, now_ms=context.accepted_at_ms)
        site = site_of(ports, context)
        more = [] if is_new else await consequences_of_write(site, params, target.post_id, post, fields)
        if isinstance(more, CannotTell):
            return more
        shown |= {"site_warnings": [*more, *shown.get("site_warnings", ())]} if more else {}
        shown |= await with_corrected_cover(ports, context, shown)
        shown |= await revised_names(ports, context)
        shown |= await unchanged_parts(ports, context, post, shown.get("pictures", ()))
        shown |= await with_corrected_pictures(ports, context, shown)
        shown |= await picture_notes(ports, context, shown)
        shown["difference"] = [name for name in seen.difference if name != "status" or not context.revision]
        changed = post["version"] != target.expected_version
        subject = await _with_site_rendering(ports, context, shown, changed=changed or params.edit is not None)
        return subject if isinstance(subject, CannotTell) else await with_search_preview(ports, context, subject)
    return await _with_site_rendering(ports, context, shown) if params.exact else shown


async def _with_site_rendering(
    ports: Ports, context: StepContext, shown: Mapping[str, Any], *, changed: bool = False
) -> Mapping[str, Any] | CannotTell:
    """Add what only the site knows: the losses in its rendering, the permalink, and the post being replaced."""
    site, params, draft = site_of(ports, context), resolved_params(context), revised_draft(context)
    rendering = await site.rendering(post_id=draft.resource_id)
    if isinstance(rendering, CannotTell):
        return rendering
    completed = await with_new_category_in_url(site.terms, await article_of(ports, context), rendering)
    permalink = await _expected_permalink_fields(ports, context, completed)
    if isinstance(permalink, CannotTell):
        return permalink
    if completed is not rendering:
        permalink["url_note"] = f"{permalink.get('url_note', '')} {SLUG_NOTE}".strip()
    withdrawn = params.shared and params.mode is PublishMode.REPUBLISH  # the post may hold text that Remit never wrote
    unknown = (
        changed or withdrawn or params.mode is PublishMode.TAKE_OVER or params.base_edited or rebased_version(context)
    )
    replaced = await _describe_replaced_post(ports, context, params.post_id) if params.post_id and unknown else {}
    if isinstance(replaced, CannotTell):
        return replaced
    if shown["baseline"]["raw_hash"] != draft.data.get("raw_hash"):
        # Someone edited the draft. The pivot overwrites that edit, so this rendering is not what readers will get.
        edited = {"losses": [_LOST_BEFORE_EDIT]} if draft.data.get("losses") else {}
        return {**shown, **replaced, **edited, "target": {**shown["target"], **permalink}}
    article = await article_of(ports, context)
    saved = await article_as_saved(ports, context, article, draft.resource_id)
    if isinstance(saved, CannotTell):
        return saved
    losses, additions = changes_of_signed_text(article, saved, rendering, await base_content(ports, params))
    if params.edit is not None and not losses:
        unstored = await unstored_markup(site, saved, draft.resource_id)
        if isinstance(unstored, CannotTell):
            return unstored
        losses = unstored
    links = await asyncio.to_thread(allowed_links, article, saved, rendering, draft.reference)
    return {
        **shown,
        **replaced,
        "baseline": {**shown["baseline"], **links},
        **{name: found for name, found in (("losses", losses), ("additions", additions)) if found},
        "target": {**shown["target"], **permalink},
        "difference": [name for name in shown["difference"] if name not in SHOWN_DIFFERENTLY],
    }


async def _expected_permalink_fields(
    ports: Ports, context: StepContext, draft: Rendering
) -> dict[str, str] | CannotTell:
    """Return the `url` that the article will have, with a `url_note` if it can still change.

    The draft has the new slug and categories, but an existing post keeps its own id, date and parent page, unless the
    proposal names them.
    """
    params, source = resolved_params(context), draft
    if (
        params.edit is not None
        and not {"slug", "status", "categories"} & set(params.named)
        and not (params.fields or params.undoes)
    ):
        return {"url": live_url(params.edit["url"], params.url)}
    fields = resolved_site_fields(context)
    moves = "parent" in fields or (draft.dated and "date_gmt" in fields)
    has_id = draft.has_id_in_permalink(draft_receipt(context).resource_id, is_page=params.post_type == "page")
    sets_primary = PRIMARY_CATEGORY in fields
    keeps_categories = params.edit is not None and "categories" not in params.named and not sets_primary
    keeps_path = draft.dated or keeps_categories or params.post_type != "post"
    if params.post_id is not None and (has_id or (keeps_path and not moves)):
        existing = await site_of(ports, context).rendering(post_id=params.post_id)
        if isinstance(existing, CannotTell):
            return existing
        if not keeps_categories and _changes_category_in_url(draft, existing, sets_primary=sets_primary):
            return {
                "url": live_url(_expected_url(existing, params), params.url),
                "url_note": "This URL will change, because it contains the post's current category.",
            }
        source = existing
    note = {"url_note": "The date in this URL will be the date of publication."} if not moves else {}
    return {
        "url": live_url(_expected_url(source, params), params.url),
        **(note if source is draft and draft.dated else {}),
    }


def _changes_category_in_url(draft: Rendering, existing: Rendering, *, sets_primary: bool) -> bool:
    """Whether the draft has other categories than the post, and their permalinks differ in more than dates and IDs."""
    if set(draft.categories) == set(existing.categories) and not sets_primary:
        return False
    return re.sub(r"\d", "", draft.permalink) != re.sub(r"\d", "", existing.permalink)


async def _describe_replaced_post(ports: Ports, context: StepContext, post_id: str) -> dict[str, Any] | CannotTell:
    """Describe a post whose current state is not in the journal, so that the approver sees the real difference."""
    written = await _fields_written_by_edit(ports, context) if context.params.get("edit") else None
    if written == {"content"}:  # the names of the post's terms would cost two requests
        return {"replaces": _base_reference(context)}
    post = await site_of(ports, context).article(post_id=post_id)
    if isinstance(post, CannotTell):
        return post
    fields = {
        "title": unescape(post.title),
        "excerpt": unescape(post.excerpt),
        "meta_description": post.meta_description,
        "categories": list(post.categories),
        "tags": list(post.tags),
        "featured_image": library_label(post.featured_media),
        "content_ref": artifact_ref(hashlib.sha256(post.content.encode()).hexdigest()),
    }
    if written is not None:
        fields = {name: value for name, value in fields.items() if name in written}
        return {
            "replaces": fields | _base_reference(context) | ({"slug": unquote(post.slug)} if "slug" in written else {})
        }
    return {"replaces": fields, "attached": [post.content]}


async def _fields_written_by_edit(ports: Ports, context: StepContext) -> set[str]:
    article = await article_of(ports, context)
    described = context.params["edit"].get("writes", {}).keys() - set(context.revision.get("changed", ()))
    if PRIMARY_CATEGORY in (context.params.get("fields") or ()):
        described |= {"categories"} - set(context.revision.get("changed", ()))  # written again as they are
    names = (*(article.only or ()), *(article.fields.keys() - described))
    return {name.replace("featured_media", "featured_image") for name in names}


def _base_reference(context: StepContext) -> dict[str, str]:
    return {"content_ref": artifact_ref(context.params["base"]["content_sha256"])}


def _is_draft_at_expected_version(seen: Receipt, draft: Receipt, context: StepContext) -> bool:
    """Return whether the draft is unchanged, or at the version that a `rebase` ruling accepted."""
    return seen.data.get("raw_hash") == draft.data.get("raw_hash") or seen.version == context.expected_version


def _location_fields(params: PublishParams) -> dict[str, str]:
    return {"site": params.site, "slug": params.slug, "url": params.url, "mode": params.mode.value}


def subject_from_plan(plan: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the subject's fields that follow from the frozen plan alone."""
    params = PublishParams.of(plan)
    place = _location_fields(params)
    if params.exact:
        del place["url"]  # reported by the site
        if params.post_id is not None:
            del place["mode"]  # the post may turn out to be deleted
    return (
        dict.fromkeys(("edits", "status"))
        | _proposed_fields(params)
        | {f"target.{name}": value for name, value in place.items()}
    )


def _proposed_fields(params: PublishParams) -> dict[str, Any]:
    return {
        "title": params.title,
        "site": params.site,
        "article_id": params.article_id,
        "version": params.version,
        "proposal_hash": params.proposal_hash,
        "content_ref": artifact_ref(params.content_sha256),
        "content_sha256": params.content_sha256,
        "content_bytes": params.content_bytes,
        "content_format": params.content_format,
        "source_ref": artifact_ref(params.source_sha256),
        "featured_image": params.featured_image,
        "image_type": params.image_type,
        "image_bytes": params.image_bytes,
        "excerpt": params.excerpt,
        "meta_description": params.meta_description,
        "categories": list(params.categories),
        "tags": list(params.tags),
        "sources": list(params.sources),
        "structured_data": params.structured_data,
        "publish_at": params.publish_at,
        "publish_at_local": params.publish_at_local,
        "recipients": list(params.recipients),
        "webhooks": [params.webhook] if params.webhook else [],
        "removed": list(params.removed),
        "hidden": list(params.hidden),
        "policy_version": params.policy_version,
        **({"warnings": list(params.warnings)} if params.warnings else {}),
        **({"removed_layout": list(params.removed_layout)} if params.removed_layout else {}),
        **({"text_notes": list(params.text_notes)} if params.text_notes else {}),
        **({"fields": dict(params.fields)} if params.fields else {}),
        **({"edits": [*params.named, *(params.fields or ()), *params.edit.get("shown", ())]} if params.edit else {}),
        **({"stays": params.edit["stays"]} if params.edit and "stays" in params.edit else {}),
        **({"slug": params.slug} if "slug" in params.named else {}),
        **({"status": params.status} if params.status and (not params.edit or "status" in params.named) else {}),
        **({"post_type": params.post_type} if params.post_type != "post" else {}),
    }


VALIDATE_PUBLICATION: Final[CheckGate[Ports]] = CheckGate(
    name=VALIDATE,
    check=validate_article,
    reads=PUBLISH,
    compare=compare_target,
    compares=frozenset({DRAFT_CHANGED, "live_changed"}),
    summary="check the title, URL, content, links, structured data and stored draft",
)

HUMAN_APPROVAL: Final[ApprovalGate[Ports]] = ApprovalGate(
    name=APPROVAL,
    guards=PUBLISH,
    subject=approval_subject,
    planned=subject_from_plan,
    summary="wait for approval of this exact content, URL, schedule and recipients",
)
