"""Repair the canonical URL and og:image that Yoast SEO caches too early.

Yoast computes them when the post's row is saved, and the REST API sets the categories and the featured image after
that. Saving again corrects both, so an empty save follows the write. If that save did not happen, as after a lost
response, the write counts as partial. Remit's plugin refreshes the cache itself.
"""

import json
from dataclasses import replace
from typing import Final
from urllib.parse import unquote

from execution.articles.ports.post_fields import field_hash
from execution.articles.ports.search import CANONICAL, SAVED_TWICE, SearchSettings, ShowsSearch
from execution.articles.ports.wordpress import Article, WordPress
from execution.articles.publishing.params import CHECK_FIELDS, article_of
from execution.articles.publishing.site.field_lookup import require_read_result
from execution.articles.publishing.site.search.guard import IMAGE_BEFORE
from execution.articles.publishing.site.search.support import settings_of
from execution.articles.publishing.site.target import PUBLISH, resolved_params, site_of
from execution.articles.purge_urls import url_origin
from execution.core.command import StepContext
from execution.core.outcomes import LookupResult, Present, Receipt
from execution.core.request import Prepared
from execution.ports import Ports

_SET_AFTER_THE_ROW: Final = ("categories", "featured_media")


def with_second_save(write: Prepared, site: WordPress, context: StepContext, article: Article) -> Prepared:
    """Add the empty save if the write needs it. The gate's receipt decides, so the approved request stays the same."""
    post_id = resolved_params(context).post_id
    if post_id is None or not isinstance(site, ShowsSearch) or not _may_go_stale(context, article):
        return write
    return site.search.with_second_save(write, post_id)


def _may_go_stale(context: StepContext, article: Article) -> bool:
    return _has_cache(context) and any(article.writes(name) or name in article.fields for name in _SET_AFTER_THE_ROW)


def _has_cache(context: StepContext) -> bool:
    return CHECK_FIELDS in context.receipts and IMAGE_BEFORE in context.receipts[CHECK_FIELDS].data


def _lacks_second_save(context: StepContext) -> bool:
    """A value that an editor chose can look stale, and no save changes it. So a second save ends the matter."""
    if context.pivot_at_ms is not None or not context.attempt_digests or not _has_cache(context):
        return False
    return PUBLISH not in context.receipts or SAVED_TWICE not in context.receipts[PUBLISH].data


async def with_stale_head(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    """Report a complete write as repairable while the cached values are those from before it."""
    if not _lacks_second_save(context) or not _may_go_stale(context, await article_of(ports, context)):
        return seen
    if not isinstance(seen, Present) or not seen.complete:
        return seen
    site = site_of(ports, context)
    settings = await settings_of(site, seen.receipt.resource_id)
    post = require_read_result(await site.field_values(post_id=seen.receipt.resource_id))
    media_id, image_stamp = json.loads(str(context.receipts[CHECK_FIELDS].data[IMAGE_BEFORE]))
    if post["featured_media"] != media_id and field_hash("image", settings.cached_image) == image_stamp:
        return replace(seen, complete=False, mendable=True, difference=(*seen.difference, "og:image"))
    if _has_stale_canonical(settings, seen.receipt):
        return replace(seen, complete=False, mendable=True, difference=(*seen.difference, "canonical_url"))
    return seen


def _has_stale_canonical(settings: SearchSettings, post: Receipt) -> bool:
    """The stale URL is on the same site and has the post's slug, but below another category."""
    if settings.cached is None or settings.stored.get(CANONICAL):
        return False
    cached = settings.cached.canonical
    names = (unquote(str(post.data["slug"])), post.resource_id)
    return url_origin(cached) == url_origin(post.reference) and any(f"/{name}" in unquote(cached) for name in names)
