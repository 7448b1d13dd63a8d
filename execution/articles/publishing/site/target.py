"""Decide which post a publication writes to.

The plan is made from the journal alone, so it cannot know that a post was deleted in WordPress or which post has the
slug to take over. The FIND_EXISTING_POST gate asks the site before anything is written and records the result as its
receipt. Later steps read that receipt, so the target cannot change between approval and publication.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from _remit.error_codes import ErrorCode
from execution.articles.ports.site_extras import KeepsKeyStrategy
from execution.articles.ports.sites import wordpress_sites
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import CHECK_FIELDS, DRAFT, FIND_POST, PublishMode, PublishParams
from execution.articles.publishing.site.take_over import has_path
from execution.articles.text.advice import NOT_A_DRAFT
from execution.core.command import StepContext
from execution.core.definition import CheckFinding, CheckGate
from execution.core.outcomes import BASE_CHANGED, CannotTell, Present, Receipt, require_value
from execution.ports import Ports
from execution.text.phrases import with_agent_advice

PUBLISH: Final = "PUBLISH_WORDPRESS_POST"
NEW_POST: Final = frozenset({PublishMode.FIRST, PublishMode.RECREATE})
"""The modes in which the draft itself becomes the public post."""


def site_of(ports: Ports, context: StepContext) -> WordPress:
    """Return the port for the command's site, post type and language. Raises Unprepared for an unknown site."""
    site = require_value(wordpress_sites(ports).get(context.site), "site_not_configured")
    if (checked := context.receipts.get(CHECK_FIELDS)) and checked.data["language"]:
        site = site.in_language(str(checked.data["language"]))
    site = for_post_type(site, context.params)
    if DRAFT in context.receipts and isinstance(site, KeepsKeyStrategy):
        return site.after_draft(context.receipts[DRAFT], is_audit=context.is_audit)
    return site


def for_post_type(site: WordPress, params: Mapping[str, Any]) -> WordPress:
    """Return the site's port for the post type of these frozen parameters."""
    if rest_base := params.get("rest_base"):
        return site.custom_type(rest_base)
    return site.pages() if params.get("post_type") == "page" else site


def resolved_params(context: StepContext) -> PublishParams:
    """Return the parameters with the mode and post that the gate found. Take the proposal hash from the frozen ones."""
    params, found = PublishParams.of(context.params), context.receipts.get(FIND_POST)
    if found is None or found.data.get("planned"):
        return params
    if found.data.get("status") == "gone":
        return replace(params, mode=PublishMode.RECREATE, post_id=None, base_version=None)
    return replace(params, mode=PublishMode.TAKE_OVER, base={}, post_id=found.resource_id, base_version=found.version)


def rebased_version(context: StepContext) -> str | None:
    """Return the version that a `rebase` ruling made the pivot expect instead of the planned one, if any."""
    return None if context.expected_version == context.params["base_version"] else context.expected_version


async def is_deleted(ports: Ports, context: StepContext) -> bool | CannotTell:
    """Return whether the post of the previous version is deleted or in the trash."""
    seen = await site_of(ports, context).read(post_id=context.params["post_id"])
    if isinstance(seen, CannotTell):
        return seen
    return not isinstance(seen, Present) or seen.receipt.data.get("status") == "trash"


async def _find_target_post(ports: Ports, context: StepContext) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    params = PublishParams.of(context.params)
    site = site_of(ports, context)
    allowed = await site.can_publish_pages() if params.post_type == "page" else True
    if allowed is not True:
        detail = f'The WordPress account for site "{params.site}" cannot publish pages. Give it the Editor role.'
        return allowed or (CheckFinding(code=ErrorCode.CANNOT_EDIT_PAGES, where="post_type", detail=detail),)
    if params.post_id is None:
        return await _find_by_slug(site, params) if params.mode is PublishMode.TAKE_OVER else ()
    deleted = await is_deleted(ports, context)
    if isinstance(deleted, CannotTell):
        return deleted
    stale_s = site.bounds.stale_s
    if deleted and stale_s and context.attempt_number == 1:  # a lagging replica does not have a new post yet
        return CannotTell(code=ErrorCode.GONE, retry_after_s=stale_s)
    if deleted and params.edit is not None:
        return (CheckFinding(code=BASE_CHANGED, where="base_version", detail="The post was deleted in WordPress."),)
    if deleted:
        other = await _find_by_slug(site, params) if params.take_over else ()
        return Receipt(resource_id=params.post_id, data={"status": "gone"}) if isinstance(other, tuple) else other
    if params.only_if_deleted:
        detail = with_agent_advice(
            f"Version {params.version} was already published and its {params.post_type} still exists in WordPress.",
            f"To change it, propose version {params.version + 1}.",
        )
        return (CheckFinding(code=ErrorCode.STILL_PUBLISHED, where="repeat_of", detail=detail),)
    return await _check_planned_post(site, params, params.post_id) if params.shared else ()


async def _check_planned_post(
    site: WordPress, params: PublishParams, post_id: str
) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    """Check the planned post's status. Record a future date, because it decides what the pivot sends."""
    seen = await site.read(post_id=post_id)
    if isinstance(seen, Present) and params.edit is None and (refused := _status_findings(params, seen.receipt)):
        return refused
    if isinstance(seen, Present) and "scheduled_at" in seen.receipt.data:
        return replace(seen.receipt, data={**seen.receipt.data, "planned": True})
    return seen if isinstance(seen, CannotTell) else ()


async def _choose_page(
    site: WordPress, params: PublishParams, first: Receipt
) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    """Select among the pages that share a slug. A slug without a path means the top-level page, if there is one."""
    every = await site.with_slug(slug=params.slug) if "/" in params.path or "parent" in first.data else (first,)
    if isinstance(every, CannotTell):
        return every
    matching = [each for each in every if has_path(each.reference, params.path)]
    if len(matching) != 1:
        paths = ", ".join(sorted(f'"{unquote(urlsplit(each.reference).path).strip("/")}"' for each in every)[:10])
        detail = f'The slug "{params.slug}" is used at these paths: {paths}. Set slug to the full path of one.'
        return (CheckFinding(code="ambiguous_slug", where="slug", detail=detail),)
    return _status_findings(params, matching[0]) or matching[0]


def _status_findings(params: PublishParams, post: Receipt) -> tuple[CheckFinding, ...]:
    """Saving a draft must not take a post down, and a post that stays scheduled must not be announced."""
    if params.status == "draft" and post.data.get("status") not in ("draft", "pending"):
        return (CheckFinding(code="not_a_draft", where="status", detail=NOT_A_DRAFT),)
    if post.data.get("status") == "future" and not params.status and params.notify:
        detail = with_agent_advice(
            "The post is scheduled.", 'Remove notify, or set status "publish" to publish it now.'
        )
        return (CheckFinding(code="post_scheduled", where="notify", detail=detail),)
    return ()


async def _find_by_slug(site: WordPress, params: PublishParams) -> Receipt | tuple[CheckFinding, ...] | CannotTell:
    holder = await site.find_public(slug=params.slug)
    if isinstance(holder, CannotTell):
        return holder
    if isinstance(holder, Present):
        return await _choose_page(site, params, holder.receipt) if params.shared else holder.receipt
    detail = with_agent_advice(
        f'No {params.post_type} on site "{params.site}" has the slug "{params.slug}".',
        f"Correct slug or post_type, or leave out take_over to publish a new {params.post_type}.",
    )
    return (CheckFinding(code="nothing_to_take_over", where="slug", detail=detail),)


FIND_EXISTING_POST: Final[CheckGate[Ports]] = CheckGate(
    name=FIND_POST,
    check=_find_target_post,
    reads=PUBLISH,
    when=lambda params: params["mode"] != PublishMode.FIRST or params.get("post_type") == "page",
    ends=frozenset(
        {
            ErrorCode.CANNOT_EDIT_PAGES,
            "nothing_to_take_over",
            ErrorCode.STILL_PUBLISHED,
            "ambiguous_slug",
            "not_a_draft",
            "post_scheduled",
            BASE_CHANGED,
        }
    ),
    summary="find the post or page that this version replaces, if any",
)
