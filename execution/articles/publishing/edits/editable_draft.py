"""The draft of an edit, with the live post's terms, featured image and footnotes, for an editor to change there.

Lookups do not expect these values. The draft's stamps record what the site stored, so a field that the editor leaves
alone is no change, and the pivot does not write it.
"""

from dataclasses import replace
from typing import Any

from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import FOOTNOTES
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import CHECK_FIELDS, PublishParams, article_of, artifact_ref
from execution.articles.publishing.planning.edit_summary import read_of
from execution.articles.publishing.site.languages import choose_language
from execution.articles.publishing.site.target import site_of
from execution.core.command import StepContext
from execution.core.request import Prepared
from execution.ports import Ports


async def prepare_editable_draft(ports: Ports, context: StepContext) -> Prepared:
    """Prepare the request that creates the draft of any proposal."""
    params = PublishParams.of(context.params)
    site = site_of(ports, context)
    article = await article_of(ports, context)
    if params.edit is None or not params.keep_draft_edits:
        return await site.create_draft(marker=context.marker, article=article)

    base = read_of(await ports.artifacts.get(artifact_ref(params.edit["read_sha256"])))
    live: dict[str, Any] = {
        "categories": list(base.category_ids),
        "tags": list(base.tag_ids),
        "featured_media": base.featured_media,
        FOOTNOTES: base.footnotes,
    }
    kept = {name: value for name, value in live.items() if value and not article.writes(name)}
    checked = context.receipts.get(CHECK_FIELDS)
    has_language = checked is not None and bool(checked.data["language"])
    if kept.keys() & {"categories", "tags"} and not has_language:
        site = await _in_language_of(base, site, params)
    return await site.create_draft(marker=context.marker, article=replace(article, fields={**kept, **article.fields}))


async def _in_language_of(post: LivePost, site: WordPress, params: PublishParams) -> WordPress:
    """Polylang would copy the post's terms into the language of a draft that has another one."""
    if site.structure is None or site.structure.had_no_languages():
        return site
    known = {"url": post.url, "categories": post.category_ids}
    language = await choose_language(site, site.structure, replace(params, fields=None), known, None)
    return site.in_language(language.code) if language else site
