"""Finds out whether anything on a site uses a picture. WordPress deletes a file for good, so a doubt keeps it.

Remit's plugin searches the site's database. Without it, Remit reads the site's icon and logo, and whatever has changed
since the upload, of every post type. An Editor cannot read widgets, a theme's settings or most custom fields, so public
pages are searched too. They also show what other plugins keep in their own tables.
"""

import json
import re
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final
from urllib.parse import urlencode

from _remit.error_codes import ErrorCode
from adapters.wordpress.media_lookup import file_stem
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.rest import API, NOT_OFFERED, PER_PAGE, WordPressReader
from capabilities.strict_json import JsonValue
from execution.core.outcomes import CannotTell

PAGES_MAX: Final = 20
PUBLIC_PAGES_MAX: Final = 100
_TOO_MANY: Final = CannotTell(code="too_many_changes")
_UNREADABLE: Final = CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
_MAIN_ROUTES: Final = (f"{API}/posts", f"{API}/pages")
_EDITABLE: Final = {"status": "any", "context": "edit"}  # every status but the trash
_PUBLIC: Final = {"status": "publish", "context": "view"}
_FIELDS: Final = "id,link,status,featured_media,content,excerpt,meta,acf"
_PAGE_HIDDEN: Final = CannotTell(code="image_use_unknown")
"""Replaces a page's own code, because a page that visitors cannot get is no outage of the API."""
_Row = dict[str, JsonValue]


@dataclass(kw_only=True)
class UsageSearch:
    """One search for one picture. `created` is the time of its upload, in the site's time zone."""

    read: WordPressReader
    public: PublicSite
    own_posts_only: bool
    media_id: int
    url: str
    created: str
    used_by: int = 0
    """The post in which the search found the picture. It stays 0 for another use, such as a widget."""
    _changed_pages: list[str] = field(default_factory=list)

    async def is_used(self) -> bool | CannotTell:
        """Whether anything outside the trash needs the picture."""
        by_plugin = await self._ask_plugin()
        if by_plugin is False:
            return await self._is_on_pages([self._home]) is True
        if by_plugin is not None:
            return by_plugin
        for search in (self._is_in_posts, self._is_icon_or_logo, self._is_in_other_types, self._is_on_public_pages):
            found = await search()
            if found is not False:
                return found
        return False

    @property
    def _home(self) -> str:
        return self.read.site_url.rstrip("/") + "/"

    async def _ask_plugin(self) -> bool | CannotTell | None:
        """Return None if the site has no plugin, or an earlier version of it."""
        match await self.read.document(f"/wp-json/remit/v1/media/{self.media_id}/usage", {}):
            case {"used": True, "post": int(post_id)}:
                self.used_by = post_id
                return True
            case {"used": bool(is_used)}:
                return is_used
            case CannotTell() as failed:
                return None if failed.code in NOT_OFFERED else failed
            case _:
                return _UNREADABLE

    async def _is_in_posts(self) -> bool | CannotTell:
        posts, pages = _MAIN_ROUTES
        lists = [(posts, _EDITABLE), (pages, _EDITABLE)]
        if self.own_posts_only:
            lists = [(posts, _EDITABLE), (posts, _PUBLIC), (pages, _PUBLIC)]
        for route, visibility in lists:
            # A program can change a post's text and leave its modification time.
            named = await self._list(route, {**visibility, "search": file_stem(self.url), "_fields": "id"})
            if named:
                return named if isinstance(named, CannotTell) else self._found_in(named[0])
            found = await self._is_in_changed(route, visibility)
            if found is not False:
                return found
        return False

    async def _is_icon_or_logo(self) -> bool | CannotTell:
        """If the site hides its index, the front page still shows both."""
        index = await self.read.document("/wp-json/", {"_fields": "site_icon,site_logo"})
        if isinstance(index, CannotTell):
            return False if index.code in NOT_OFFERED else index
        return isinstance(index, dict) and str(self.media_id) in map(str, index.values())

    async def _is_in_other_types(self) -> bool | CannotTell:
        """Search patterns, templates, menus and custom types. One that cannot be listed is left to the public pages."""
        types = await self.read.document(f"{API}/types", {})
        if isinstance(types, CannotTell):
            return await self._is_in_routes([f"{API}/blocks"]) if types.code in NOT_OFFERED else types
        if not isinstance(types, dict):
            return _UNREADABLE
        routes = [_route_of(each) for each in types.values()]
        return await self._is_in_routes([each for each in routes if each not in ("", f"{API}/media", *_MAIN_ROUTES)])

    async def _is_in_routes(self, routes: list[str]) -> bool | CannotTell:
        for route in routes:
            found = await self._is_in_changed(route, _EDITABLE)
            if isinstance(found, CannotTell) and found.code == ErrorCode.NOT_AUTHORISED:
                found = await self._is_in_changed(route, _PUBLIC)
            is_unlisted = isinstance(found, CannotTell) and found.code in (*NOT_OFFERED, "http_400")
            if found is not False and not is_unlisted:
                return found
        return False

    async def _is_in_changed(self, route: str, visibility: dict[str, str]) -> bool | CannotTell:
        """The API cannot filter by picture, so everything that has changed since the upload is read."""
        try:
            since = datetime.fromisoformat(self.created) - timedelta(seconds=1)  # the site compares with "later than"
        except ValueError:
            return _UNREADABLE
        query = {**visibility, "modified_after": since.strftime("%Y-%m-%dT%H:%M:%S"), "_fields": _FIELDS}
        for page in range(PAGES_MAX):
            rows = await self._list(route, {**query, "orderby": "id", "offset": str(page * PER_PAGE)})
            if isinstance(rows, CannotTell):
                return rows
            if row := next(filter(self._is_in_row, rows), None):
                return self._found_in(row)
            self._changed_pages += _public_links(rows)
            if len(rows) < PER_PAGE:
                return False
        return _TOO_MANY

    def _found_in(self, row: _Row) -> bool:
        post_id = row.get("id")
        self.used_by = post_id if isinstance(post_id, int) else 0  # a template's ID is its name
        return True

    def _is_in_row(self, row: _Row) -> bool:
        """A draft has no page to show what its blocks, shortcodes and custom fields make of an ID."""
        if row.get("featured_media") == self.media_id or self._is_named_in(json.dumps(row, ensure_ascii=False)):
            return True
        content = row.get("content")
        raw = str(content.get("raw", "")) if isinstance(content, dict) else ""
        in_markup = rf'(?:wp-image-|(?i:ids?)(?:":|=)["\'\[]?(?:\d++, ?)*){self.media_id}(?!\d)'
        return re.search(in_markup, raw) is not None or self._has_id([row.get("meta"), row.get("acf")])

    def _has_id(self, value: JsonValue) -> bool:
        if isinstance(value, dict):
            return self._has_id(list(value.values()))
        if isinstance(value, list):
            return any(map(self._has_id, value))
        return str(value) == str(self.media_id)

    def _is_named_in(self, text: str) -> bool:
        """The extension tells a file of any size from a search page's repetition of its query."""
        return re.search(re.escape(file_stem(self.url)) + r"[\w-]*+\.\w", text) is not None

    async def _is_on_public_pages(self) -> bool | CannotTell:
        """Posts and pages often have other widgets than the front page. The feed has types that the API lacks."""
        if len(self._changed_pages) > PUBLIC_PAGES_MAX:
            return _TOO_MANY
        urls = [self._home, f"{self._home}?{urlencode({'s': file_stem(self.url)})}", *self._changed_pages]
        for route in _MAIN_ROUTES:
            newest = await self._list(route, {**_PUBLIC, "per_page": "1", "_fields": "link,status"})
            if isinstance(newest, CannotTell):
                return newest
            urls += _public_links(newest)
        found = await self._is_on_pages(urls)
        if found is not False:
            return found
        # Many sites turn their feeds off.
        return await self._is_on_pages([f"{urls[1]}&feed=rss2"]) is True

    async def _is_on_pages(self, urls: list[str]) -> bool | CannotTell:
        for url in dict.fromkeys(urls):
            page = await self.public.page(url, bypass_cache=True)
            if isinstance(page, CannotTell):
                if page.code != ErrorCode.HTTP_404:
                    return _PAGE_HIDDEN
            elif self._is_named_in(page.html):
                return True
        return False

    async def _list(self, route: str, query: dict[str, str]) -> list[_Row] | CannotTell:
        rows = await self.read.document(route, {"per_page": str(PER_PAGE), **query})
        if isinstance(rows, CannotTell):
            return rows
        return [row for row in rows if isinstance(row, dict)] if isinstance(rows, list) else _UNREADABLE


def _route_of(post_type: JsonValue) -> str:
    """Return the route that lists a type, or an empty string if it has none of its own."""
    if not isinstance(post_type, dict):
        return ""
    route = f"/wp-json/{post_type.get('rest_namespace') or 'wp/v2'}/{post_type.get('rest_base')}"
    return route if re.fullmatch(r"(?:/[\w-]++)++", route) else ""


def _public_links(rows: list[_Row]) -> list[str]:
    return [str(row["link"]) for row in rows if row.get("status") == "publish" and row.get("link")]
