"""Completes the read of one post with what its page prints for the search fields that Remit cannot read."""

from collections.abc import Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.read_cache import Keep
from adapters.wordpress.rest import WordPressReader
from adapters.wordpress.search_fields import UNKNOWN_VALUE, parse_search_settings, search_summary, unknown_fields
from adapters.wordpress.search_reads import printed_result
from execution.articles.ports.search import CANONICAL, DESCRIPTION, INDEX, SEO, TITLE, SearchSettings, readable_seo
from execution.articles.publishing.site.search.foreign_tags import foreign_values
from execution.articles.publishing.site.search.public_head import title_text
from execution.articles.text.page_head import PageHead, parse_head
from execution.core.outcomes import CannotTell
from execution.ports.reads import AS_PRINTED

_FOREIGN: Final = "The page prints {} from the theme or a plugin. Remit cannot change that."
_TIMES_OUT: Final = "public pages time out"


async def search_fields_as_printed(read: WordPressReader, public: PublicSite, row: Mapping[str, Any]) -> dict[str, Any]:
    """Return what to add to the read. Nothing is added if the SEO plugin's own storage has all fields."""
    settings = parse_search_settings(row)
    if {TITLE, DESCRIPTION, CANONICAL, INDEX} <= settings.native:
        return {}
    reported = None if settings.through_plugin else await printed_result(read, row)
    if reported is not None and not isinstance(reported, CannotTell):
        added = {"search_result": search_summary(settings, reported).get("search_result", {})}
        is_readable = DESCRIPTION in settings.native
        return added | _as_printed(settings, {} if is_readable else {DESCRIPTION: reported.description})
    head = await _public_head(read, public, row)
    if head is None:
        unknown = unknown_fields(settings) if DESCRIPTION in settings.stored else [DESCRIPTION]
        return _as_printed(settings, dict.fromkeys(unknown, UNKNOWN_VALUE))
    foreign = foreign_values(settings, head, title_text(row["title"]["raw"]), (row["link"],))
    if not foreign:
        return {}
    unstored = {name: value for name, value in foreign.items() if name not in settings.stored}
    result = {name.removeprefix(SEO).replace(DESCRIPTION, "description"): value for name, value in unstored.items()}
    note = {"search_note": _FOREIGN.format(", ".join(foreign))}
    return _as_printed(settings, foreign) | note | ({"search_result": result} if result else {})


def _as_printed(settings: SearchSettings, values: Mapping[str, Any]) -> dict[str, Any]:
    shown = {DESCRIPTION: values[DESCRIPTION]} if values.get(DESCRIPTION) else {}
    replaced = {name: value for name, value in values.items() if name in settings.stored}
    if readable_seo(replaced):
        shown["seo"] = readable_seo({**settings.stored, **replaced})
    return {AS_PRINTED: shown} if shown else {}


async def _public_head(read: WordPressReader, public: PublicSite, row: Mapping[str, Any]) -> PageHead | None:
    if row.get("status") != "publish" or read.cache.get(Keep.FOR_SITE, _TIMES_OUT):
        return None
    page = await public.page(row["link"], bypass_cache=True)
    if isinstance(page, CannotTell):
        if page.code == ErrorCode.NO_ANSWER_IN_TIME:  # the next reads should not wait as well
            read.cache.put(Keep.FOR_SITE, _TIMES_OUT, True)
        return None
    if page.cached or page.post_id not in ("", str(row["id"])):
        return None
    return parse_head(page.html)
