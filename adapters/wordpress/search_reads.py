"""The search appearance of one post type: `execution.articles.ports.search.SiteSearch` over the REST API."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.chained_write import ChainedWrite
from adapters.http.responses import Reply
from adapters.http.writes import HttpWrite
from adapters.wordpress.posts import parse_post, parse_response_json
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.read_cache import Keep
from adapters.wordpress.refusals import UPDATE, classify_refusal
from adapters.wordpress.rest import API, PostNotFound, WordPressReader, is_blocked_route
from adapters.wordpress.search_fields import (
    FIELD,
    LISTED_FIELDS,
    empty_row,
    parse_search_result,
    parse_search_settings,
)
from adapters.wordpress.structure import WordPressStructure
from execution.articles.ports.search import RANK_MATH, SAVED_TWICE, SearchResult, SearchSettings
from execution.articles.ports.wordpress import PublicPage
from execution.articles.text.page_head import parse_head
from execution.core.outcomes import CannotTell, Landed, WriteOutcome
from execution.core.request import Prepared

_RANK_MATH_RESULT: Final = "/wp-json/wp-abilities/v1/abilities/rank-math/get-post-seo-meta/run"
_UNUSABLE: Final = frozenset(
    {ErrorCode.UNREADABLE_ANSWER, ErrorCode.HTTP_400, ErrorCode.HTTP_405, ErrorCode.HTTP_500, ErrorCode.HTTP_501}
)
"""An optional route that fails like this must not hold up a publication."""


@dataclass(frozen=True, slots=True)
class WordPressSearch:
    """`home` is the URL of the site's public home page."""

    read: WordPressReader
    rest_base: str
    public: PublicSite
    home: str

    async def settings(self, post_id: str | None) -> SearchSettings | CannotTell:
        row = await (self._any_row() if post_id is None else self._row(post_id))
        return row if isinstance(row, CannotTell) else parse_search_settings(row)

    async def result(self, post_id: str) -> SearchResult | CannotTell | None:
        row = await self._row(post_id)
        return row if isinstance(row, CannotTell) else await printed_result(self.read, row)

    async def page(self, url: str) -> PublicPage | CannotTell:
        # A failure is kept too, so that a page that times out delays a proposal only once.
        known: PublicPage | CannotTell | None = self.read.cache.get(Keep.FOR_RUN, ("page", url))
        if known is None:
            known = await self.public.page(url, bypass_cache=True)
            self.read.cache.put(Keep.FOR_RUN, ("page", url), known)
        return known

    async def may_set_indexing(self) -> bool | CannotTell:
        authority = await self.read.authority()
        return authority if isinstance(authority, CannotTell) else authority.edit_others_posts

    def with_second_save(self, write: Prepared, post_id: str) -> Prepared:
        assert isinstance(write, HttpWrite), "a post is written with one request"
        save = self.read.system.write("POST", f"{API}/{self.rest_base}/{post_id}", b"{}", judge=_classify_second_save)
        return ChainedWrite(write, save, should_continue=lambda: True)

    async def home_is_noindex(self) -> bool:
        return await self.read.cache.get_or_read(Keep.FOR_SITE, "home is noindex", self._read_home)

    async def _read_home(self) -> bool:
        page = await self.public.page(self.home, bypass_cache=False)
        return not isinstance(page, CannotTell) and parse_head(page.html).noindex

    async def _row(self, post_id: str) -> Mapping[str, Any] | CannotTell:
        row = await self.read.read_object(self.rest_base, post_id)
        if isinstance(row, dict | CannotTell):
            return row
        return CannotTell(code=ErrorCode.GONE if isinstance(row, PostNotFound) else ErrorCode.UNREADABLE_ANSWER)

    async def _any_row(self) -> Mapping[str, Any] | CannotTell:
        """Another post also names the SEO plugin, which the type's schema does not."""
        query = {"context": "edit", "status": "any", "per_page": "1", "_fields": f"id,{LISTED_FIELDS}"}
        rows = await self.read.document(f"{API}/{self.rest_base}", query)
        if isinstance(rows, CannotTell) and not is_blocked_route(rows):
            return rows
        if isinstance(rows, list) and rows and isinstance(rows[0], dict):
            return rows[0]
        schema = await WordPressStructure(self.read, self.rest_base, self.public).schema()
        if isinstance(schema, CannotTell):
            return {} if is_blocked_route(schema) or schema.code in _UNUSABLE else schema
        if schema is None:
            return {}
        if FIELD not in schema.fields:
            return empty_row(schema.custom_fields, None)
        about = await self.read.document("/wp-json/remit/v1/plugin", {})
        if isinstance(about, CannotTell) and not is_blocked_route(about):
            return about
        return empty_row(schema.custom_fields, about if isinstance(about, dict) else {})


def _classify_second_save(reply: Reply) -> WriteOutcome:
    if reply.status != 200:
        return classify_refusal(reply, UPDATE)
    receipt = parse_post(parse_response_json(reply.body)).receipt()
    return Landed(receipt=replace(receipt, data={**receipt.data, SAVED_TWICE: True}))


async def printed_result(read: WordPressReader, row: Mapping[str, Any]) -> SearchResult | CannotTell | None:
    """Yoast SEO adds its result to the row. Rank Math has a route for it, and leaves no trace in the row."""
    settings = parse_search_settings(row)
    if settings.seo_plugin not in ("", RANK_MATH) or read.cache.get(Keep.FOR_SITE, ("lacks", _RANK_MATH_RESULT)):
        return settings.cached
    found = await read.document(_RANK_MATH_RESULT, {"input[post_id]": str(row.get("id"))})
    if not isinstance(found, CannotTell):
        return parse_search_result(found, row) if isinstance(found, dict) and "robots" in found else None
    if is_blocked_route(found):
        read.cache.put(Keep.FOR_SITE, ("lacks", _RANK_MATH_RESULT), True)
        return None
    return None if found.code in _UNUSABLE else found
