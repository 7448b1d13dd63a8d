"""Finds and reads what is on a WordPress site: `execution.articles.ports.site_browser.SiteBrowser` over the REST API.

The account can see more than an agent may, so every row is checked here, whatever filter the request had. Only chosen
fields leave this module, which keeps out post passwords, e-mail addresses and private meta.
"""

import asyncio
import heapq
import re
from collections.abc import AsyncIterator, Awaitable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final
from urllib.parse import SplitResult, parse_qsl, quote, unquote, urlsplit

from _remit.error_codes import ErrorCode
from adapters.wordpress.field_reads import fields_of_post, fields_of_type
from adapters.wordpress.parts import WordPressParts
from adapters.wordpress.posts import marked_object, parse_post
from adapters.wordpress.printed_search import search_fields_as_printed
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.read_cache import Keep
from adapters.wordpress.rest import PER_PAGE, PostNotFound, WordPressReader, is_blocked_route
from adapters.wordpress.save_filter import removed_by_account
from adapters.wordpress.search_fields import LISTED_FIELDS, UNKNOWN_VALUE, parse_search_settings, search_summary
from adapters.wordpress.structure import WordPressStructure
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.text_fields import plain_text
from adapters.wordpress.type_access import TYPE_ROLE_ADVICE
from capabilities.strict_json import JsonValue
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import TEXTS, parse_footnotes
from execution.articles.ports.search import SOCIAL, readable_seo
from execution.articles.ports.site_parts import MEDIA, UNSAVABLE, part_kind
from execution.articles.text.search import TextSearch, searchable_text
from execution.articles.text.visible_text import fold
from execution.core.host_obstacles import HOST_ADVICE, HOST_OUTAGES, USERS_BLOCKED
from execution.core.outcomes import CannotTell
from execution.ports.reads import ReadFailed

Row = dict[str, Any]
POSTS_PER_PAGE: Final = 20
SCANNED_MAX: Final = 2_000
NOTED_MAX: Final = 500
PARTS_MAX: Final = 100
PATTERNS_MAX: Final = 10
_SUMMARY: Final = f"id,type,status,password,slug,link,title,date_gmt,categories,{LISTED_FIELDS}"
_MEDIA: Final = "id,post,title,alt_text,source_url,mime_type,media_details,date_gmt"
_STATUSES: Final = ("publish", "future", "draft", "pending", "private")
_TAXONOMIES: Final = {"category": "categories", "tag": "tags"}
_SPELLED_VARIOUSLY: Final = re.compile(r"""[&<>"'\u2018\u2019\u201c\u201d]""")
_ID: Final = re.compile(r"[0-9]{1,18}")
_PATTERN: Final = re.compile(r'<!-- wp:block \{[^>]*?"ref":([0-9]{1,18})')
_READ_ONLY: Final = "remit_read_only"
_BUILDERS: Final = {
    "Beaver Builder": "fl-builder-content-primary",
    "SiteOrigin Page Builder": 'class="panel-layout"',
    "Brizy": "brz-root__container",
    "Thrive Architect": 'id="tve_editor"',
}
"""What each page builder puts around the content that it renders from its own data."""
_NOT_EDITABLE: Final = (
    "Remit's WordPress account may not edit this post, so `content` is its rendered text. The privacy policy page "
    "needs manage_privacy_options, which an Administrator has. The user can grant that, or edit it in WordPress."
)
_TYPE_NOT_EDITABLE: Final = (
    'Remit\'s WordPress account may not edit this post of the type "{}", so `content` is its rendered text. '
    + TYPE_ROLE_ADVICE
)
_TYPES_NOT_SEARCHED: Final = "{} posts of the type {}, because Remit's WordPress account may not edit it. "
_FORBIDDEN: Final = "forbidden type"
_LISTS_POSTS: Final = (
    "This page lists the site's posts, and WordPress never shows its own content. The text around the list is in the "
    'theme, such as post="template:home". Other fields can be edited.'
)
_OWN_POSTS_ONLY: Final = "Pages and other people's posts, because Remit's WordPress account is an Author."
_SEARCH_FIELDS_HIDDEN: Final = (
    "A search field that is absent here may still be set. Listing and changing it needs the current version of "
    "Remit's WordPress plugin."
)
_SEARCH_FIELDS_UNKNOWN: Final = (
    f'"{UNKNOWN_VALUE}" means that the theme or a plugin may print a value. Read the post to see what its page has.'
)
_CLASSIC_THEME: Final = "Widgets and menus, because Remit's WordPress account lacks edit_theme_options."
_HOST_FIRST: Final = re.compile(r"[\w-]+(\.[\w-]+)+(:\d+)?/")


@dataclass(frozen=True, slots=True)
class WordPressBrowser:
    """`urls` are the site's addresses. `post_types` maps further types to their REST bases."""

    read: WordPressReader
    public: PublicSite
    urls: tuple[str, ...]
    parts: WordPressParts
    post_types: Mapping[str, str] = field(default_factory=dict)
    custom_fields: Collection[str] = ()
    own_posts_only: bool = False

    async def post(
        self, reference: str, *, unpublished: bool, own_draft: str = "", parts: bool = False
    ) -> Mapping[str, Any]:
        if part_kind(reference.strip()):
            part = _raise_if_read_failed(await self.parts.find(reference.strip())) if parts else None
            if part is None or (not unpublished and await self._is_file_of_hidden_post(part)):
                return {"posts": []}
            return part.to_json() | _unsavable_entry(await self.parts.unsavable(part))
        post_id, similar = await self._resolve_post_reference(reference.strip(), unpublished)
        for base in self._post_type_endpoints if post_id else ():
            row = await self._read_row(base, post_id)
            if isinstance(row, dict):
                own = post_id == own_draft and row.get("status") in ("draft", "pending") and not row.get("password")
                if _is_visible_to_agent(row, unpublished or own):
                    post = await self._live_post(row)
                    patterns = await self._patterns_in(post.content, readable=parts)
                    texts = {name: getattr(post, name) for name in TEXTS if not post.cannot_edit}
                    more = {"author_name": await self._author_name(row), "patterns": patterns}
                    more |= await search_fields_as_printed(self.read, self.public, row)
                    return post.to_json() | more | _unsavable_entry(await removed_by_account(self.read, texts))
        return {"posts": await self._post_summaries(similar[:POSTS_PER_PAGE]), **self._account_limit}

    async def listing(
        self, kind: str, search: str, page: int, *, unpublished: bool, parts: bool = False
    ) -> Mapping[str, Any]:
        start, end = (page - 1) * POSTS_PER_PAGE, page * POSTS_PER_PAGE
        if kind == "parts":
            return await self._find_parts(search) if parts else {"parts": []}
        if kind == "seo":
            return await self._list_search_fields(search, page, unpublished)
        if kind in ("posts", "pages"):
            bases = ("pages",) if kind == "pages" else self._post_type_endpoints
            rows = await self._search_posts(bases, search, end + 1, unpublished, footnotes=True)
            others = {}
            if parts and search and (kind, page) == ("posts", 1):
                # A text that no post has is probably in a part, which may have just changed.
                others = await self._find_parts(search, trusts_recent=bool(rows))
            found = {"posts": await self._post_summaries(rows[start:end]), "more": len(rows) > end}
            return found | {name: value for name, value in others.items() if value} | self._account_limit
        if kind == "fields":
            return {kind: await self._describe_fields(search)}
        if kind in ("media", "missing_alt"):
            rows, more = await self._visible_media(search, end + 1, unpublished, without_alt=kind == "missing_alt")
            return {"media": list(map(_image_summary, rows[start:end])), "more": more}
        query = {"context": "view", "page": str(page), **_search_query(search)}
        if kind == "authors":
            rows = await self._list_authors(query)
            authors = [{"id": row["id"], "name": plain_text(row["name"])} for row in rows]
            return {kind: authors, "more": len(rows) >= PER_PAGE}
        taxonomy = "tags" if kind == "tags" else "categories"
        rows = await self._fetch_rows(taxonomy, {**query, "_fields": "id"})
        names = await self._term_names(taxonomy, (row["id"] for row in rows))
        return {taxonomy: sorted(names.values()), "more": len(rows) >= PER_PAGE}

    async def posts_with_terms(
        self, terms: Mapping[str, str], search: str, page: int, *, unpublished: bool
    ) -> Mapping[str, Any]:
        query = {_TAXONOMIES[kind]: await self._term_id(kind, reference) for kind, reference in terms.items()}
        wanted = TextSearch.of(search) if search else None
        query |= {"search": wanted.terms} if wanted else {}
        start = (page - 1) * POSTS_PER_PAGE
        end = page * POSTS_PER_PAGE
        rows = await self._visible_rows("posts", query, end + 1, unpublished, wanted)
        return {"posts": await self._post_summaries(rows[start:end]), "more": len(rows) > end} | self._account_limit

    async def _list_search_fields(self, search: str, page: int, unpublished: bool) -> Row:
        """List posts of all types, with short rows and long pages, so that one call shows what is missing."""
        end = page * PER_PAGE
        rows = await self._search_posts(self._post_type_endpoints, search, end + 1, unpublished)
        posts = [
            {"post_id": str(row["id"]), "title": _plain_title(row), "url": row["link"], **_search_entry(row)}
            for row in rows[end - PER_PAGE : end]
        ]
        notes = []
        if not all("index" in post.get("seo", ()) for post in posts):
            notes.append(_SEARCH_FIELDS_HIDDEN)
        if any(UNKNOWN_VALUE in (post.get("meta_description"), *post.get("seo", {}).values()) for post in posts):
            notes.append(_SEARCH_FIELDS_UNKNOWN)
        limit = {"not_listed": " ".join(notes)} if notes else {}
        return {"posts": posts, "more": len(rows) > end} | limit | self._account_limit

    async def _term_id(self, kind: str, reference: str) -> str:
        """A name comes first, because a term may be named after a year."""
        taxonomy = _TAXONOMIES[kind]
        name = reference.strip().removeprefix(f"{kind}:")
        (found,) = _raise_if_read_failed(await TermLookup(self.read.list_objects, taxonomy).find((name,)))
        if found.term_id is not None:
            return str(found.term_id)
        if _ID.fullmatch(name) and await self._term_names(taxonomy, (int(name),)):
            return name
        raise ReadFailed("unknown_term", f'No single {kind} has that name or ID. List them with read="{taxonomy}".')

    @property
    def _account_limit(self) -> Row:
        if self.own_posts_only:
            return {"not_searched": _OWN_POSTS_ONLY}
        hidden = {name: self.read.cache.get(Keep.FOR_RUN, (_FORBIDDEN, base)) for name, base in self.post_types.items()}
        limits = "".join(_TYPES_NOT_SEARCHED.format(which, f'"{name}"') for name, which in hidden.items() if which)
        return {"not_searched": limits + TYPE_ROLE_ADVICE} if limits else {}

    @property
    def _post_type_endpoints(self) -> tuple[str, ...]:
        return ("posts", "pages", *self.post_types.values())

    async def _resolve_post_reference(self, reference: str, unpublished: bool) -> tuple[str, list[Row]]:
        """Return the ID of the one post that the reference names, or else the posts that it might mean."""
        if _ID.fullmatch(reference):
            return reference, []
        similar: list[Row] = []
        if url := _parse_reference_as_url(reference):
            post_id, similar = await self._find_by_url(url, unpublished)
            if post_id or similar or url.netloc:
                return post_id, similar
        similar = await self._search_posts(self._post_type_endpoints, reference.strip("/"), POSTS_PER_PAGE, unpublished)
        titled = [row for row in similar if _comparable(_plain_title(row)) == _comparable(reference)]
        return str(titled[0]["id"]) if len(titled) == 1 else "", similar

    async def _find_by_url(self, url: SplitResult, unpublished: bool) -> tuple[str, list[Row]]:
        ours = not url.netloc or _normalized_host(url) in {_normalized_host(urlsplit(each)) for each in self.urls}
        ids = [
            value for name, value in parse_qsl(url.query) if name in ("p", "page_id", "post") and _ID.fullmatch(value)
        ]
        if ids:
            return ids[0] if ours else "", []
        path = _normalized_path(url)
        slug = re.sub(r"\.(html?|php)$", "", path.rpartition("/")[2])
        rows = await self._find_matching({"slug": slug}, unpublished) if slug else []
        rows = [row for row in rows if unquote(row["slug"]).lower() == slug]
        rows = [row for row in rows if ours or _normalized_host(urlsplit(row["link"])) == _normalized_host(url)]
        paths = [(row, _normalized_path(urlsplit(row["link"]))) for row in rows]
        exact = [row for row, own in paths if own == path and "/" in url.path]
        found = exact or [row for row, own in paths if own.endswith(path) or path == f"/{slug}"]
        if rows or not ours or not (url.netloc or url.path.startswith("/")):
            return str(found[0]["id"]) if len(found) == 1 else "", rows
        # Only the site knows its front page, numeric permalinks and old addresses.
        home = url if url.scheme else urlsplit(self.urls[0])
        page = await self.public.page(f"{home.scheme}://{home.netloc}{quote(url.path, safe='/%')}", bypass_cache=False)
        return "" if isinstance(page, CannotTell) else page.post_id, []

    async def _find_matching(self, query: dict[str, str], unpublished: bool) -> list[Row]:
        by_type = await _together(
            self._visible_rows(base, query, PER_PAGE, unpublished) for base in self._post_type_endpoints
        )
        return [row for rows in by_type for row in rows]

    async def _read_row(self, base: str, post_id: str) -> JsonValue | PostNotFound:
        """WordPress shows the stored text only to an account that may edit it."""
        row = await self.read.read_object(base, post_id)
        if not isinstance(row, CannotTell) or row.code != ErrorCode.NOT_AUTHORISED:
            return _raise_if_read_failed(row)
        _raise_if_read_failed(await self.read.authority())
        public = await self._rows_of_forbidden_type(base, {"include": post_id})
        return public[0] if public else PostNotFound()

    async def _rows_of_forbidden_type(self, base: str, query: dict[str, str]) -> list[Row]:
        """Return what a visitor could read, and remember for the result's note what is missing."""
        if self.own_posts_only:
            return []
        try:
            rows = await self._rows_as_rendered(base, query)
        except ReadFailed as error:
            if error.code != ErrorCode.NOT_AUTHORISED:
                raise
            self.read.cache.put(Keep.FOR_RUN, (_FORBIDDEN, base), "All")
            return []
        self.read.cache.put(Keep.FOR_RUN, (_FORBIDDEN, base), "Unpublished")
        return rows

    async def _rows_as_rendered(self, base: str, query: dict[str, str]) -> list[Row]:
        """Return published posts with their rendered texts in place of the stored ones."""
        rows = await self._fetch_rows(base, {**query, "context": "view", "status": "publish"})
        return [
            row | {name: {"raw": row[name]["rendered"]} for name in TEXTS if name in row} | {_READ_ONLY: True}
            for row in rows
            if not row.get("content", {}).get("protected")
        ]

    async def _patterns_in(self, content: str, *, readable: bool) -> list[Row]:
        found: list[Row] = []
        for number in list(dict.fromkeys(_PATTERN.findall(content)))[:PATTERNS_MAX]:
            part = await self.parts.read(f"pattern:{number}") if readable else None
            texts = {"title": plain_text(part.title), "content": part.content} if isinstance(part, LivePost) else {}
            found.append({"post_id": f"pattern:{number}", **texts})
        return found

    async def _find_parts(self, search: str, *, trusts_recent: bool = False) -> Row:
        """Parts rarely change and take seven requests. A recent list can rule them out, but a match is read again."""
        if trusts_recent and (recent := self.parts.recently_shown()):
            found = await self._search_parts(search, *recent)
            if not found["parts"]:
                return found
        return await self._search_parts(search, *_raise_if_read_failed(await self.parts.shown()))

    async def _search_parts(self, search: str, parts: list[LivePost], complete: bool) -> Row:
        listed = [part for part in parts if search or part.post_type != "category"]
        rows = await asyncio.to_thread(_matching_parts, listed, TextSearch.of(search) if search else None)
        return {"parts": rows[:PARTS_MAX], **({} if complete else {"not_searched": _CLASSIC_THEME})}

    async def _search_posts(
        self, bases: Iterable[str], search: str, count: int, unpublished: bool, *, footnotes: bool = False
    ) -> list[Row]:
        """Return the posts with the words in their title first, and otherwise the newest first."""
        wanted = TextSearch.of(search) if search.strip() else None

        def search_rank(row: Row) -> tuple[bool, str]:
            return wanted is None or wanted.has_words(fold(_plain_title(row)).text), row.get("date_gmt") or ""

        async def search_type(base: str) -> list[Row]:
            query = {"search": wanted.terms, "orderby": "relevance"} if wanted else {"orderby": "date"}
            rows = await self._visible_rows(base, query, count, unpublished, wanted)
            if wanted and footnotes and len(rows) < count:
                rows += await self._with_matching_footnote(base, wanted, unpublished, {row["id"] for row in rows})
            return rows

        by_type = await _together(map(search_type, bases))
        return list(heapq.merge(*by_type, key=search_rank, reverse=True))

    async def _with_matching_footnote(
        self, base: str, wanted: TextSearch, unpublished: bool, known: set[int]
    ) -> list[Row]:
        """WordPress does not search footnotes, so read those of the posts that have any."""
        query = {"search": "wp:footnotes", "_fields": f"{_SUMMARY},meta.footnotes"}
        rows = [row for row in await self._visible_rows(base, query, NOTED_MAX, unpublished) if row["id"] not in known]
        texts = ((row, searchable_text(*_footnotes(row))) for row in rows)
        return [row | {"matches": wanted.excerpts(text)} for row, text in texts if wanted.has_words(text)]

    async def _visible_rows(
        self, base: str, query: dict[str, str], count: int, unpublished: bool, wanted: TextSearch | None = None
    ) -> list[Row]:
        fields = f"{_SUMMARY},content.raw,excerpt.raw,meta.footnotes" if wanted else _SUMMARY
        query = {"_fields": fields, **query, "status": ",".join(_STATUSES) if unpublished else "publish"}
        if self.own_posts_only:
            query["author"] = str(_raise_if_read_failed(await self.read.authority()).user_id)
        found: list[Row] = []
        seen: list[str] = []
        try:
            async for rows in self._iter_result_pages(base, query):
                seen += [str(row["id"]) for row in rows]
                found += await _matching_rows(
                    [row for row in rows if _is_visible_to_agent(row, unpublished)], wanted, count
                )
                if len(found) >= count:
                    return found
        except ReadFailed as error:
            if error.code == ErrorCode.ANSWER_TOO_LARGE and wanted:
                return await self._visible_rows(base, query | {"_fields": _SUMMARY}, count, unpublished)
            if error.code != ErrorCode.NOT_AUTHORISED or base == "posts":
                raise
            selection = {name: value for name, value in query.items() if name not in ("_fields", "status")}
            return await _matching_rows(await self._rows_of_forbidden_type(base, selection), wanted, count)
        if base == "pages" and len(seen) < PER_PAGE and (wanted or "slug" in query):
            # WordPress leaves the privacy policy out of an Editor's list.
            others = {name: query[name] for name in ("search", "slug") if name in query} | {"exclude": ",".join(seen)}
            rows = [row for row in await self._rows_as_rendered(base, others) if str(row["id"]) not in seen]
            found += await _matching_rows(rows, wanted, count)
        return found

    async def _describe_fields(self, search: str) -> list[Row]:
        types = (WordPressStructure(self.read, base, self.public) for base in self._post_type_endpoints)
        results = await _together(fields_of_type(each, self.custom_fields, search) for each in types)
        return [found for each in results if (found := _raise_if_read_failed(each))]

    async def _is_file_of_hidden_post(self, part: LivePost) -> bool:
        if part.post_type != MEDIA or not part.parent:
            return False
        return not await self._find_matching({"include": str(part.parent)}, False)

    async def _visible_media(
        self, search: str, count: int, unpublished: bool, *, without_alt: bool
    ) -> tuple[list[Row], bool]:
        """Return files, and whether more may follow. A file that is attached to a post is as private as that post."""
        query = {"search": TextSearch.of(search).terms} if search.strip() else {}
        found: list[Row] = []
        scanned = 0
        async for page in self._iter_result_pages("media", {**query, "_fields": _MEDIA}):
            rows = list(filter(_lacks_alt_text, page)) if without_alt else page
            hidden = {row["post"] for row in rows if row.get("post") and not unpublished}
            if hidden:
                hidden -= {
                    row["id"] for row in await self._find_matching({"include": ",".join(map(str, hidden))}, False)
                }
            found += [row for row in rows if row.get("post") not in hidden]
            scanned += len(page)
            if len(found) >= count:
                break
            if without_alt and scanned >= SCANNED_MAX and len(found) >= count - POSTS_PER_PAGE:
                return found, True  # show what was found; the next page reports the limit
        return found, len(found) >= count

    async def _iter_result_pages(self, base: str, query: dict[str, str]) -> AsyncIterator[list[Row]]:
        for offset in range(0, SCANNED_MAX, PER_PAGE):
            rows = await self._fetch_rows(base, {**query, "offset": str(offset)})
            yield rows
            if len(rows) < PER_PAGE:
                return
        raise ReadFailed("result_too_large", f"A list ends after {SCANNED_MAX} entries. Narrow it with `search`.")

    async def _fetch_rows(self, base: str, query: dict[str, str]) -> list[Row]:
        return [
            row for row in _raise_if_read_failed(await self.read.list_objects(base, query)) if isinstance(row, dict)
        ]

    async def _term_names(self, taxonomy: str, ids: Iterable[int]) -> dict[int, str]:
        return _raise_if_read_failed(await TermLookup(self.read.list_objects, taxonomy).term_names_by_id(ids))

    def _recent_top_categories(self) -> dict[int, str]:
        parts, _ = self.parts.recently_shown() or ([], False)
        categories = (part for part in parts if part.post_type == "category" and not part.parent)
        return {int(part.post_id.partition(":")[2]): plain_text(part.title) for part in categories}

    async def _list_authors(self, query: dict[str, str]) -> list[Row]:
        rows = await self.read.list_objects("users", {**query, "who": "authors", "_fields": "id,name"})
        if isinstance(rows, CannotTell) and is_blocked_route(rows):
            _raise_if_read_failed(await self.read.account())  # a refused login looks the same
            rows = CannotTell(code=USERS_BLOCKED)
        return [row for row in _raise_if_read_failed(rows) if isinstance(row, dict)]

    async def _post_summaries(self, rows: list[Row]) -> list[Row]:
        wanted = {each for row in rows for each in row.get("categories", ())}
        names = self._recent_top_categories()
        names |= await self._term_names("categories", wanted - names.keys())
        return [
            {
                "post_id": str(row["id"]),
                "post_type": row["type"],
                "status": row["status"],
                "title": _plain_title(row),
                "url": row["link"],
                "date_gmt": row.get("date_gmt"),
                "categories": [names[each] for each in row.get("categories", ()) if each in names],
                **_search_entry(row),
                **({"matches": row["matches"]} if row.get("matches") else {}),
            }
            for row in rows
        ]

    async def _author_name(self, post: Row) -> str:
        """Return an empty string if the site hides its users, as security plugins often do."""
        query = {"context": "view", "who": "authors", "include": str(post.get("author", 0)), "_fields": "id,name"}
        users = await self.read.list_objects("users", query)
        for user in () if isinstance(users, CannotTell) else users:
            if isinstance(user, dict) and user.get("id") == post.get("author"):
                return plain_text(str(user.get("name", "")))
        return ""

    async def _live_post(self, row: Row) -> LivePost:
        post, meta = parse_post(row), row.get("meta") or {}
        categories, tags = await _together(
            (self._term_names("categories", post.categories), self._term_names("tags", post.tags))
        )
        return LivePost(
            post_id=str(post.post_id),
            post_type=row["type"],
            status=post.status,
            slug=post.slug,
            url=post.link,
            title=post.title,
            content=post.content,
            excerpt=post.excerpt,
            version=post.version,
            raw_hash=post.raw_hash,
            protected=bool(row.get("password")),
            date_gmt=post.date_gmt,
            modified_gmt=post.modified_gmt,
            category_ids=post.categories,
            categories=tuple(categories.get(each, f"#{each}") for each in post.categories),
            primary_category_id=post.other.get(PRIMARY_CATEGORY),
            primary_category=categories.get(post.other.get(PRIMARY_CATEGORY, 0), ""),
            tag_ids=post.tags,
            tags=tuple(tags.get(each, f"#{each}") for each in post.tags),
            featured_media=post.featured_media,
            author=row.get("author", 0),
            parent=post.parent,
            comment_status=row.get("comment_status", ""),
            meta_description=post.meta_description,
            seo=readable_seo(post.search.stored),
            social=post.search.stored.get(SOCIAL, {}),
            meta={name: meta[name] for name in self.custom_fields if name in meta},
            footnotes=str(meta.get("footnotes") or ""),
            cannot_edit=_why_not_editable(row),
            content_unused=await self._why_content_is_unused(row),
            **_raise_if_read_failed(await fields_of_post(self.read, row, self.custom_fields)),
        )

    async def _why_content_is_unused(self, row: Row) -> str:
        raw, rendered = row["content"]["raw"], row["content"].get("rendered", "")
        builder = next((name for name, mark in _BUILDERS.items() if mark in rendered and mark not in raw), "")
        builder = builder if "[" not in raw and "wp:block" not in raw else ""  # a post may only embed such a layout
        if (row.get("meta") or {}).get(
            "_elementor_edit_mode"
        ) == "builder" or f'data-elementor-id="{row["id"]}"' in rendered:
            builder = "Elementor"
        if builder:
            return (
                f"The page builder {builder} makes this page from its own data, so a change of the content would not "
                f"show. The user must change the text in {builder}. Other fields can be edited."
            )
        if row["type"] != "page":
            return ""
        role = await WordPressStructure(self.read, "pages", self.public).page_role(str(row["id"]), row["link"])
        return _LISTS_POSTS if _raise_if_read_failed(role) == "posts" else ""


async def _together[T](reads: Iterable[Awaitable[T]]) -> list[T]:
    """Run reads at the same time. All have ended when the first failure is raised."""
    results: list[T] = []
    for result in await asyncio.gather(*reads, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
        results.append(result)
    return results


async def _matching_rows(rows: list[Row], wanted: TextSearch | None, count: int) -> list[Row]:
    """Add the matching text to each row, and drop those that only the wider search of the site matched."""

    def matching(search: TextSearch) -> Iterator[Row]:
        for row in rows:
            texts = [row.get(name, {}).get("raw", "") for name in ("content", "excerpt")]
            text = searchable_text(*texts, *_footnotes(row))
            if not search.is_wider or search.has_words(f"{fold(_plain_title(row)).text}\0{text}\0{texts[0]}"):
                yield row | {"matches": search.excerpts(text)}

    return rows if wanted is None else await asyncio.to_thread(list, islice(matching(wanted), count))


def _matching_parts(parts: list[LivePost], wanted: TextSearch | None) -> list[Row]:
    """A part must have the whole phrase, because a theme's templates hold many common words."""
    rows = []
    for part in parts:
        row: Row = {"post_id": part.post_id, "title": plain_text(part.title)}
        if wanted:
            text = searchable_text(part.content, part.title)
            if not wanted.phrase.search(text):
                continue
            row["matches"] = wanted.excerpts(text)
        rows.append(row | ({"cannot_edit": part.cannot_edit} if wanted and part.cannot_edit else {}))
    return rows


def _why_not_editable(row: Row) -> str:
    if not row.get(_READ_ONLY):
        return ""
    return _NOT_EDITABLE if row["type"] in ("post", "page") else _TYPE_NOT_EDITABLE.format(row["type"])


def _search_entry(row: Row) -> Row:
    settings = parse_search_settings(row)
    return search_summary(settings, settings.cached)


def _unsavable_entry(found: Mapping[str, str] | CannotTell) -> Row:
    return {UNSAVABLE: found} if _raise_if_read_failed(found) else {}


def _footnotes(row: Row) -> list[str]:
    return [note["content"] for note in parse_footnotes((row.get("meta") or {}).get("footnotes"))]


def _comparable(title: str) -> str:
    return fold(plain_text(title)).text.casefold().replace("×", "x")


def _raise_if_read_failed[T](found: T | CannotTell) -> T:
    if not isinstance(found, CannotTell):
        return found
    if found.code == ErrorCode.NOT_AUTHORISED:
        raise ReadFailed(
            found.code, "The site does not let Remit's account read this. Ask the user to run `remit doctor`."
        )
    if advice := HOST_ADVICE.get(found.code):
        raise ReadFailed(found.code, advice, retryable=found.code in HOST_OUTAGES)
    raise ReadFailed(found.code, retryable=not found.hopeless, retry_after_s=found.retry_after_s)


def _is_visible_to_agent(row: Row, unpublished: bool) -> bool:
    """The trash and the staged drafts of pending proposals are never shown."""
    if row.get("status") == "publish":
        return unpublished or not row.get("password")
    return unpublished and row.get("status") in _STATUSES and marked_object(row) is None


def _search_query(search: str) -> dict[str, str]:
    """Leave out the characters that WordPress may have stored as entities or curly quotes."""
    return {"search": _SPELLED_VARIOUSLY.sub(" ", search).strip() or search} if search else {}


def _parse_reference_as_url(reference: str) -> SplitResult | None:
    try:
        return None if " " in reference else urlsplit(f"//{reference}" if _HOST_FIRST.match(reference) else reference)
    except ValueError:
        return None


def _normalized_host(url: SplitResult) -> str:
    return (url.hostname or "").removeprefix("www.")


def _normalized_path(url: SplitResult) -> str:
    return f"/{unquote(url.path).strip('/').lower()}"


def _plain_title(row: Row) -> str:
    return plain_text(row.get("title", {}).get("raw", ""))


def _lacks_alt_text(row: Row) -> bool:
    return row.get("mime_type", "").startswith("image/") and not row.get("alt_text", "").strip()


def _image_summary(row: Row) -> Row:
    details = row.get("media_details") or {}
    return {
        "id": row["id"],
        "url": row["source_url"],
        "title": _plain_title(row),
        "alt": row.get("alt_text", ""),
        "type": row.get("mime_type", ""),
        "date_gmt": row.get("date_gmt"),
        **{name: details[name] for name in ("width", "height") if name in details},
    }
