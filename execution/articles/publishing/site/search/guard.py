"""Notice when someone changes search fields while a proposal waits.

A post's version does not cover them, and Rank Math saves them without changing the modification time. So their stamps
are recorded: those of an existing post by CHECK_POST_FIELDS, and those of the draft in its receipt. The ACF fields and
custom taxonomies that a proposal sets are guarded in the same way.
"""

import json
from collections.abc import Collection, Mapping
from dataclasses import replace
from html import unescape
from typing import Any, Final

from execution.articles.ports.custom_fields import ACF, TERMS, only_added_fields, proposed_added_fields
from execution.articles.ports.post_fields import field_hash
from execution.articles.ports.search import CANONICAL, DEFAULTS, DESCRIPTION, INDEX, SOCIAL, VARIABLE, SearchSettings
from execution.articles.ports.wordpress import Article, WordPress
from execution.articles.publishing.params import (
    CHECK_FIELDS,
    DRAFT,
    RAW_DESCRIPTION,
    SEARCH_STAMPS,
    PublishParams,
    article_of,
    resolved_site_fields,
)
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.search.head_check import card_stamp
from execution.articles.publishing.site.search.public_head import may_hide_description
from execution.articles.publishing.site.search.support import planned_values, result_of, settings_of
from execution.articles.publishing.site.target import NEW_POST, rebased_version, resolved_params, site_of
from execution.core.command import StepContext
from execution.core.events import canonical
from execution.core.outcomes import BASE_CHANGED, Absent, CannotTell, Foreign, LookupResult, Present
from execution.ports import Ports

REPORTED: Final = ("indexing", "canonical_url")
"""Without Remit's plugin, these two can be read from the SEO plugin but not written."""
IMAGE_BEFORE: Final = "image_before"
"""A key in the gate's receipt: the ID of the featured image, and the stamp of the og:image that was cached for it."""
MAY_HIDE_DESCRIPTION: Final = "may_hide_description"
"""A key in the gate's receipt: the approver is told that the page may print someone else's description."""
REMOVED_CARD: Final = "removed_card"
"""A key in the gate's receipt: as JSON, the stamps of the title and description that a reset removes from the card."""
_DECIDE_LISTING: Final = (INDEX, CANONICAL, *REPORTED)


def concerns_search(frozen: Mapping[str, Any]) -> bool:
    """Whether CHECK_POST_FIELDS has search fields to check or record, besides those that are proposed as `seo`."""
    written = {*frozen.get("named", ()), *(frozen.get("edit") or {}).get("writes", ())}
    return bool(frozen.get(DESCRIPTION) or written & {DESCRIPTION, "featured_media", "categories", "status", *DEFAULTS})


def written_values(article: Article) -> dict[str, Any]:
    """Return the search fields that an article writes."""
    values = {name: article.fields[name] for name in DEFAULTS if name in article.fields}
    if article.writes(DESCRIPTION):
        values[DESCRIPTION] = article.meta_description
    return values


async def record_target(site: WordPress, params: PublishParams, settings: SearchSettings) -> dict[str, str | bool]:
    """Return data for the gate's receipt. It fixes the request's form, so that a plugin installed later cannot."""
    data: dict[str, str | bool] = {}
    has_variables = DESCRIPTION in settings.stored and VARIABLE.search(params.meta_description)
    if settings.through_plugin or (has_variables and settings.seo_plugin):
        data[RAW_DESCRIPTION] = True
    if await may_hide_description(site, params, settings):
        data[MAY_HIDE_DESCRIPTION] = True
    if params.post_id is None:
        return data
    if planned_values(params).get(SOCIAL) == {}:
        texts = {name: text for name, text in settings.stored[SOCIAL].items() if name in ("title", "description")}
        data[REMOVED_CARD] = canonical({name: card_stamp(unescape(text)) for name, text in texts.items()})
    post = require_read_result(await site.field_values(post_id=params.post_id))
    names = set(planned_values(params)) | proposed_added_fields(params.fields, post)
    if post["status"] != "publish":
        names.update(_DECIDE_LISTING)
    if settings.cached is not None and not settings.through_plugin:
        data[IMAGE_BEFORE] = canonical([post["featured_media"], field_hash("image", settings.cached_image)])
    return data | await _stamps_entry(site, params.post_id, names)


async def record_draft(site: WordPress, context: StepContext, draft_id: str) -> dict[str, str]:
    """Return data for the draft's receipt, about the fields that the proposal leaves alone."""
    names = DEFAULTS.keys() - resolved_site_fields(context).keys()
    if resolved_params(context).mode in NEW_POST:
        names.update(REPORTED)
    return await _stamps_entry(site, draft_id, names)


async def _stamps_entry(site: WordPress, post_id: str, names: set[str]) -> dict[str, str]:
    if INDEX in (await settings_of(site, post_id)).stored:
        names = names.difference(REPORTED)
    values = await current_values(site, post_id, names)
    stamps = {name: field_hash(name, value) for name, value in values.items()}
    return {SEARCH_STAMPS: canonical(stamps)} if stamps else {}


def gate_data(context: StepContext) -> Mapping[str, Any]:
    """Return what CHECK_POST_FIELDS recorded, which is nothing if it did not run."""
    receipt = context.receipts.get(CHECK_FIELDS)
    return {} if receipt is None else receipt.data


def recorded_stamps(context: StepContext, step: str) -> dict[str, str]:
    """Return the stamps in the receipt of the gate or the draft."""
    receipt = context.receipts.get(step)
    return {} if receipt is None else dict(json.loads(str(receipt.data.get(SEARCH_STAMPS, "{}"))))


async def current_values(site: WordPress, post_id: str, names: Collection[str]) -> dict[str, Any]:
    """Return those of the named values that the site reports."""
    if not names:
        return {}
    values = dict((await settings_of(site, post_id)).stored)
    if any(name.startswith((ACF, TERMS)) for name in names):
        values |= only_added_fields(require_read_result(await site.field_values(post_id=post_id)))
    if any(name in names for name in REPORTED) and (result := await result_of(site, post_id)):
        values.update(zip(REPORTED, (result.index, result.canonical), strict=True))
    return {name: value for name, value in values.items() if name in names}


async def with_search_guard(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    """Stop a write or repair that would overwrite a colleague's value, publish one unseen, or lose one of its own."""
    may_write = isinstance(seen, Absent) or (isinstance(seen, Present) and seen.mendable)
    if not may_write or isinstance(seen, CannotTell) or seen.receipt is None:
        return seen
    stamps = _guarded_stamps(context)
    if not stamps and DEFAULTS.keys().isdisjoint(resolved_site_fields(context)):
        return seen
    article = await article_of(ports, context)
    written = written_values(article) | only_added_fields(article.fields)
    values = await current_values(site_of(ports, context), seen.receipt.resource_id, {*stamps, *written})
    if written.keys() - values.keys() - {DESCRIPTION}:  # WordPress would ignore them, and publish the rest
        return CannotTell(code="plugin_missing")
    ours = {name: field_hash(name, value) for name, value in written.items()}
    now = {name: field_hash(name, value) for name, value in values.items() if name in stamps}
    changed = tuple(name for name, stamp in now.items() if stamp not in (stamps[name], ours.get(name)))
    if not changed:
        return seen
    if isinstance(seen, Present):
        return replace(seen, mendable=False)
    return Foreign(code=BASE_CHANGED, receipt=seen.receipt, difference=changed)


def _guarded_stamps(context: StepContext) -> dict[str, str]:
    if rebased_version(context):  # an operator chose to overwrite the post as it is
        return {}
    if resolved_params(context).mode not in NEW_POST:
        return recorded_stamps(context, CHECK_FIELDS)
    draft = context.receipts.get(DRAFT)
    if draft is None or "stamps" in draft.data:  # an editor's change leads to a new approval request instead
        return {}
    return recorded_stamps(context, DRAFT)
