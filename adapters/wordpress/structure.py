"""`execution.articles.ports.site_structure.SiteStructure` over the REST API."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.wordpress.custom_fields import added_schemas, writable_value
from adapters.wordpress.posts import digest_parts
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.read_cache import Keep
from adapters.wordpress.rest import (
    API,
    NOT_OFFERED,
    PER_PAGE,
    PostNotFound,
    WordPressReader,
    is_blocked_route,
    revision_count,
)
from adapters.wordpress.save_filter import removed_by_account
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.text_fields import plain_text
from execution.articles.ports.custom_fields import ACF, TERMS
from execution.articles.ports.site_structure import Autosave, Language, PostSchema, SiteEntry
from execution.articles.ports.terms import TermMatch
from execution.core.host_obstacles import USERS_BLOCKED
from execution.core.outcomes import CannotTell, FailureClass, Unprepared

_REVISION_TEXTS: Final = "title,content,excerpt"
"""WordPress leaves a text out of a revision or autosave if only its `raw` part is asked for."""
_REVISIONS_READ_MAX: Final = 5
_LISTS_POSTS: Final = re.compile(r"""<body[^>]*\sclass=["'](?:[^"']*\s)?blog[\s"']""")


@dataclass(frozen=True, slots=True)
class WordPressStructure:
    """`rest_base` is the route of the post type, such as `pages`. `custom_bases` are those of the site's own types."""

    read: WordPressReader
    rest_base: str
    public: PublicSite
    custom_bases: tuple[str, ...] = ()

    async def authors(self, reference: str) -> tuple[SiteEntry, ...] | CannotTell:
        wanted = {"include": reference} if reference.isdecimal() else {"search": reference.partition("&")[0].strip()}
        query = {**wanted, "who": "authors", "_fields": "id,name,slug", "per_page": str(PER_PAGE)}
        found = await self._get_and_parse(f"{API}/users", query, _parse_entries)
        if not isinstance(found, CannotTell) or not is_blocked_route(found):
            return found
        account = await self.read.account()  # a refused login looks the same
        return account if isinstance(account, CannotTell) else CannotTell(code=USERS_BLOCKED)

    async def may_assign(self, author_id: int) -> bool | CannotTell:
        def account_may_assign(account: Any) -> bool:
            return bool(account.get("id") == author_id or account["capabilities"].get("edit_others_posts"))

        return _parse_document(await self.read.account(), account_may_assign)

    async def published(self, query: Mapping[str, str]) -> tuple[SiteEntry, ...] | CannotTell:
        query = {**query, "context": "edit", "_fields": "id,title,slug,link", "per_page": str(PER_PAGE)}
        return await self._get_and_parse(f"{API}/{self.rest_base}", query, _parse_entries)

    async def schema(self) -> PostSchema | CannotTell | None:
        return await self.read.cache.get_or_read(Keep.FOR_RUN, ("schema", self.rest_base), self._read_schema)

    async def _read_schema(self) -> PostSchema | CannotTell | None:
        found = await self._get_and_parse(f"{API}/{self.rest_base}", {"_method": "OPTIONS"}, _parse_schema)
        return None if isinstance(found, CannotTell) and found.code == ErrorCode.HTTP_404 else found

    async def with_writable_acf(self, body: dict[str, Any]) -> dict[str, Any]:
        """Return a request's body with its ACF values in the forms that their fields accept. Raises Unprepared."""
        schema = await self.schema() if "acf" in body else None
        if isinstance(schema, CannotTell):
            raise Unprepared(FailureClass.TRANSIENT, schema.code)
        if schema is None:
            return body
        known = schema.added_fields
        return body | {
            "acf": {key: writable_value(each, known.get(ACF + key, {})) for key, each in body["acf"].items()}
        }

    async def find_terms(self, taxonomy: str, names: tuple[str, ...]) -> tuple[TermMatch, ...] | CannotTell:
        return await self.read.find_terms(taxonomy, names)

    async def term_names(self, taxonomy: str, ids: Iterable[int]) -> tuple[str, ...] | CannotTell:
        found = await TermLookup(self.read.list_objects, taxonomy).term_names_by_id(ids)
        return found if isinstance(found, CannotTell) else tuple(found.values())

    async def page_role(self, post_id: str, url: str) -> str | CannotTell:
        index = await self._get_optional("/wp-json/", {"_fields": "home,show_on_front,page_for_posts"}, dict)
        if isinstance(index, CannotTell):
            return index
        if not index:
            return ""
        if url.rstrip("/") == str(index.get("home")).rstrip("/"):
            return "front"
        if "page_for_posts" in index:
            return "posts" if (index.get("show_on_front"), str(index["page_for_posts"])) == ("page", post_id) else ""
        page = await self.public.page(url, bypass_cache=False)  # the index of older versions does not say
        return "posts" if not isinstance(page, CannotTell) and _LISTS_POSTS.search(page.html) else ""

    async def unsavable(self, texts: Mapping[str, str]) -> Mapping[str, str] | CannotTell:
        return await removed_by_account(self.read, texts)

    async def deleted_references(self, fields: Mapping[str, Any]) -> tuple[str, ...] | CannotTell:
        deleted = []
        for taxonomy in ("categories", "tags", *(name for name in fields if name.startswith(TERMS))):
            ids = fields.get(taxonomy, ())
            existing = await TermLookup(self.read.list_objects, taxonomy.removeprefix(TERMS)).term_names_by_id(ids)
            if isinstance(existing, CannotTell):
                return existing
            if set(ids) - set(existing):
                deleted.append(taxonomy)
        image_id = fields.get("featured_media")
        query = {"context": "view", "_fields": "id"}
        image = await self.read.document(f"{API}/media/{image_id}", query) if image_id else None
        if isinstance(image, CannotTell) and image.code not in NOT_OFFERED:
            return image
        if isinstance(image, CannotTell) and image.code == ErrorCode.HTTP_404:
            deleted.append("featured_media")
        return tuple(deleted)

    def admin_url(self) -> str:
        return f"{self.read.site_url.rstrip('/')}/wp-admin/"

    async def newer_autosave(self, post_id: str) -> Autosave | CannotTell | None:
        post = await self._current_version(post_id)
        if isinstance(post, CannotTell):
            return post
        saves = await self._autosaves(post_id, post)
        if saves is None or isinstance(saves, CannotTell):
            return saves
        newer = [
            each for each in saves if each.modified_gmt >= post.modified_gmt and each.texts_hash != post.texts_hash
        ]
        if not newer:
            return None
        authors = await self.authors(newer[0].author)
        name = authors[0].name if authors and not isinstance(authors, CannotTell) else ""
        return Autosave(author=name, modified_gmt=newer[0].modified_gmt)

    async def _autosaves(self, post_id: str, post: _Version) -> list[_Version] | CannotTell | None:
        """Autosaves are counted and listed as revisions, unless the site has revisions turned off."""
        if post.revision_count == 0 and self.read.has_seen_revisions(self.rest_base):
            return []
        if post.revision_count and post.revision_count <= _REVISIONS_READ_MAX:
            revisions = await self._newest_revisions(post_id, post)
            if isinstance(revisions, list) and len(revisions) == post.revision_count:
                return [each for each in revisions if "autosave" in each.slug]
        query = {"context": "edit", "_fields": f"slug,author,modified_gmt,{_REVISION_TEXTS}"}
        return await self._read_history(f"{API}/{self.rest_base}/{post_id}/autosaves", query, post)

    async def _newest_revisions(self, post_id: str, post: _Version) -> list[_Version] | CannotTell | None:
        if post.revision_count == 0:
            return []
        path = f"{API}/{self.rest_base}/{post_id}/revisions"
        fields = f"slug,author,modified_gmt,{_REVISION_TEXTS}"
        query = {"context": "edit", "per_page": str(_REVISIONS_READ_MAX), "_fields": fields}
        return await self._read_history(path, query, post)

    async def _read_history(
        self, path: str, query: Mapping[str, str], post: _Version
    ) -> list[_Version] | CannotTell | None:
        """A new revision or autosave changes the post's count. An existing autosave is overwritten without a sign."""
        known: list[_Version] | None = self.read.cache.get(Keep.BY_VERSION, (path, post))
        if known is not None:
            return known
        found = await self._get_optional(path, query, _parse_versions)
        if post.revision_count and isinstance(found, list) and not any("autosave" in each.slug for each in found):
            self.read.cache.put(Keep.BY_VERSION, (path, post), found)
        return found

    async def revision_state(self, post_id: str) -> str | CannotTell:
        post = await self._current_version(post_id)
        if isinstance(post, CannotTell):
            return post
        revisions = await self._newest_revisions(post_id, post)
        if revisions is None or isinstance(revisions, CannotTell):
            return revisions or "none"
        if any(each.texts_hash == post.texts_hash and "autosave" not in each.slug for each in revisions):
            return "kept"
        read = partial(self._state_without_revision, f"{API}/{self.rest_base}/{post_id}")
        return await self.read.cache.get_or_read(Keep.FOR_SITE, ("batches", self.rest_base), read)

    async def _state_without_revision(self, route: str) -> str | CannotTell:
        for path, offers in ((route, _allows_batches), ("/wp-json/batch/v1", bool)):
            found = await self._get_optional(path, {"_method": "OPTIONS"}, offers)
            if found is not True:
                return found or "none"
        return "can_be_added"

    async def is_public(self, post_id: str) -> bool | CannotTell:
        query = {"include": post_id, "context": "view", "status": "publish", "_fields": "id,content.protected"}
        for base in ("posts", "pages", *self.custom_bases):
            found = await self._get_optional(f"{API}/{base}", query, _has_public_row)
            if found:
                return found
        return False

    async def _current_version(self, post_id: str) -> _Version | CannotTell:
        row = await self.read.read_object(self.rest_base, post_id)
        if isinstance(row, PostNotFound):
            return CannotTell(code=ErrorCode.GONE)
        return _parse_document(row, lambda post: _parse_versions([post])[0])

    async def _get_optional[T](
        self, path: str, query: Mapping[str, str], parse: Callable[[Any], T]
    ) -> T | CannotTell | None:
        """A firewall may refuse such a route in any way, and that must not stop a change that does not need it."""
        found = await self._get_and_parse(path, query, parse)
        code = found.code if isinstance(found, CannotTell) else ""
        return (
            None
            if code in (*NOT_OFFERED, ErrorCode.UNREADABLE_ANSWER) or code.startswith(("http_3", "http_4"))
            else found
        )

    async def languages(self) -> tuple[Language, ...] | CannotTell:
        return await self.read.cache.get_or_read(Keep.FOR_RUN, "languages", self._read_languages)

    async def _read_languages(self) -> tuple[Language, ...] | CannotTell:
        found = await self._get_and_parse("/wp-json/pll/v1/languages", {}, _parse_languages)
        languages = () if isinstance(found, CannotTell) and found.code in NOT_OFFERED else found
        self.read.cache.put(Keep.FOR_SITE, "has no languages", languages == ())
        return languages

    def had_no_languages(self) -> bool:
        return bool(self.read.cache.get(Keep.FOR_SITE, "has no languages"))

    async def unsupported_translator(self) -> str | CannotTell:
        found = await self._get_and_parse("/wp-json/", {"_fields": "namespaces"}, _translation_plugin)
        return "" if isinstance(found, CannotTell) and found.code in NOT_OFFERED else found

    async def _get_and_parse[T](self, path: str, query: Mapping[str, str], parse: Callable[[Any], T]) -> T | CannotTell:
        return _parse_document(await self.read.document(path, query), parse)


def _parse_document[T](value: object, parse: Callable[[Any], T]) -> T | CannotTell:
    try:
        return value if isinstance(value, CannotTell) else parse(value)
    except AttributeError, LookupError, TypeError, ValueError:
        return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)


@dataclass(frozen=True, slots=True)
class _Version:
    """A post, a revision or an autosave."""

    texts_hash: str
    modified_gmt: str
    author: str
    slug: str
    revision_count: int | None


def _parse_versions(rows: Any) -> list[_Version]:
    return [
        _Version(
            texts_hash=digest_parts(*(row.get(name, {}).get("raw", "") for name in ("title", "content", "excerpt"))),
            modified_gmt=str(row.get("modified_gmt", "")),
            author=str(row.get("author", "")),
            slug=str(row.get("slug", "")),
            revision_count=revision_count(row),
        )
        for row in rows
    ]


def _allows_batches(route: Any) -> bool:
    return bool(route) and any(each.get("allow_batch", {}).get("v1") for each in route["endpoints"])


def _has_public_row(rows: Any) -> bool:
    return any(not row.get("content", {}).get("protected") for row in rows)


def _parse_entries(rows: Any) -> tuple[SiteEntry, ...]:
    return tuple(
        SiteEntry(
            entry_id=int(row["id"]),
            name=plain_text(row["title"]["raw"] if "title" in row else row["name"]),
            slug=row["slug"],
            url=row.get("link", ""),
        )
        for row in rows
    )


def _parse_schema(route: Any) -> PostSchema | None:
    """WordPress describes an unknown route, and an empty set of custom fields, as an empty list."""
    if not route:
        return None
    fields = route["schema"]["properties"]
    custom = fields.get("meta", {}).get("properties") or {}
    return PostSchema(
        post_type=route["schema"]["title"],
        fields=frozenset(fields),
        custom_fields={key: str(described.get("type")) for key, described in custom.items()},
        added_fields=added_schemas(fields),
    )


def _parse_languages(rows: Any) -> tuple[Language, ...]:
    """`home_url` may be a static front page, so the root comes from `search_url`."""
    return tuple(
        Language(
            code=row["slug"],
            name=row["name"],
            locale=row["locale"],
            root_url=row.get("search_url") or row["home_url"],
            is_default=bool(row["is_default"]),
        )
        for row in rows
    )


def _translation_plugin(index: Any) -> str:
    return "WPML" if any(name.startswith("wpml/") for name in index["namespaces"]) else ""
