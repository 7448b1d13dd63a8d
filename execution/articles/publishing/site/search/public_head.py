"""Read a post's public head before a write, and keep the write away from values that belong to someone else."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from html import unescape
from typing import Any, Final

from execution.articles.ports.search import DESCRIPTION, INDEX, OTHER_SEO_PLUGIN, TITLE, SearchSettings, ShowsSearch
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.content.content import plain_text
from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.site.field_lookup import FieldRefused, require_read_result
from execution.articles.publishing.site.search.foreign_tags import foreign_values
from execution.articles.purge_urls import live_url
from execution.articles.text.advice import INSTALL_PLUGIN
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.page_head import PageHead, parse_head
from execution.core.outcomes import CannotTell
from execution.text.phrases import with_remedy

UPDATE_PLUGIN: Final = (
    "Remit's WordPress plugin is outdated. Ask the user to run `remit init --wordpress URL` and upload the new "
    "wordpress/remit.zip under Plugins > Add Plugin."
)
CHANGE_IT_THERE: Final = "The user can change it in WordPress."
"""Approval requests sign this sentence and the one above, so their wording stays."""
_OUTDATED: Final = f"Remit's WordPress plugin is outdated. {INSTALL_PLUGIN}"


@dataclass(frozen=True, slots=True, kw_only=True)
class PublicHead:
    """`tags` is None if the post is not public or its page could not be read. `foreign`: see `foreign_values`."""

    tags: PageHead | None = None
    post_title: str = ""
    urls: tuple[str, ...] = ()
    foreign: Mapping[str, Any] = field(default_factory=dict, hash=False)


async def public_head(site: WordPress, params: PublishParams, settings: SearchSettings) -> PublicHead:
    """Read the page of the post to write. A page that cannot be fetched does not hold up a proposal."""
    if params.post_id is None or not _may_fetch(site, params):
        return PublicHead()
    post = require_read_result(await site.field_values(post_id=params.post_id))
    if post["status"] != "publish":
        return PublicHead()
    urls = (live_url(post["url"], params.url), post["url"])
    tags = await _head_at(site, urls[0], params.post_id)
    if tags is None:
        return PublicHead()
    title = title_text(post["title"])
    return PublicHead(tags=tags, post_title=title, urls=urls, foreign=foreign_values(settings, tags, title, urls))


async def refuse_foreign_values(
    site: WordPress, params: PublishParams, settings: SearchSettings, values: Mapping[str, Any]
) -> None:
    """Raise FieldRefused if one of the values would override or claim to clear what someone else prints."""
    changes = {name: value for name, value in values.items() if _changes_own_storage(name, value, params, settings)}
    if params.post_id is None or not changes:
        return
    head = await public_head(site, params, settings)
    remedy = _OUTDATED if needs_newer_plugin(settings) else "An editor can change it in WordPress."
    for name, value in changes.items():
        if name == TITLE and not value and _has_default_title(head, settings):
            continue  # the site ignores Remit's title, so removing it touches nobody else's
        if name in head.foreign and value != head.foreign[name]:
            printed = "noindex" if name == INDEX else quote_excerpt(head.foreign[name])
            problem = f"The page prints {printed}, which comes from a plugin or theme whose fields Remit cannot change."
            raise FieldRefused(name, with_remedy(problem, remedy, f"Leave out {name}."))
    # Beside such a plugin, Remit's description would cover an editor's.
    if head.tags is None and settings.seo_plugin == OTHER_SEO_PLUGIN and settings.stored.get(DESCRIPTION) == "":
        problem = (
            "Remit can read neither the SEO plugin's fields nor a public page, so the post may have a description."
        )
        raise FieldRefused(DESCRIPTION, with_remedy(problem, remedy, f"Leave out {DESCRIPTION}."))


def _has_default_title(head: PublicHead, settings: SearchSettings) -> bool:
    if head.tags is None:
        return False
    return TITLE not in foreign_values(replace(settings, stored={}), head.tags, head.post_title, head.urls)


def needs_newer_plugin(settings: SearchSettings) -> bool:
    """Whether an update of Remit's plugin may give access to the SEO plugin's fields."""
    return settings.plugin_is_outdated and settings.seo_plugin == OTHER_SEO_PLUGIN


def _changes_own_storage(name: str, value: Any, params: PublishParams, settings: SearchSettings) -> bool:
    """A whole article always writes its description, also if it has none or the same."""
    if name not in settings.stored or name in settings.native:
        return False
    if name == DESCRIPTION and params.edit is None:
        return value not in ("", settings.stored[name])
    return True


async def may_hide_description(site: WordPress, params: PublishParams, settings: SearchSettings) -> bool:
    """Whether the theme or an unknown plugin prints a description on this page, or else on one like it."""
    if not params.meta_description or DESCRIPTION in settings.native or DESCRIPTION not in settings.stored:
        return False
    head = await public_head(site, params, settings)
    if head.tags is not None:
        return DESCRIPTION in head.foreign
    if not settings.sample_url or not _may_fetch(site, params):
        return False
    sample = await _head_at(site, settings.sample_url, None)
    return sample is not None and any(each.strip() for each in sample.descriptions)


def title_text(html: str) -> str:
    """Return a post's title as readers see it."""
    return plain_text(html) if "<" in html else unescape(html)


def _may_fetch(site: WordPress, params: PublishParams) -> bool:
    return params.verify_page and site.structure is not None


async def _head_at(site: WordPress, url: str, post_id: str | None) -> PageHead | None:
    if not isinstance(site, ShowsSearch):
        return None
    page = await site.search.page(url)
    if isinstance(page, CannotTell) or page.cached or (post_id and page.post_id not in ("", post_id)):
        return None
    return parse_head(page.html)
