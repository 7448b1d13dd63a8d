"""The `WordPress` port, implemented over a site's REST API.

A post belongs to Remit if the journal holds its id or it carries Remit's marker: the draft slug `remit-<marker>`, or
the private meta field `_remit_key` if the must-use plugin (`adapters.wordpress.plugin`) is installed. Any other post in
the way is Foreign.

A publication is recognised by its id and its content, which must be either the approved bytes or what the site made of
them when it saved the draft (the baseline). If the site renamed the slug, the publication is Present but not complete,
with the difference `slug`, so that an operator is told.

The slug holds the marker, a hash of the installation and the business key, because WordPress cannot store it without
the plugin. A partial write is completed on the same post, since sending the approved bytes again creates no second one.
"""

import base64
import copy
import html
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import Reply, UnreadableResponse
from adapters.http.system import CONNECT_S, READ_S
from adapters.http.writes import HttpWrite
from adapters.web.image_downloads import ImageDownloads
from adapters.wordpress import responses as answers
from adapters.wordpress.browser import WordPressBrowser
from adapters.wordpress.diagnostics import diagnose
from adapters.wordpress.draft_deletion import DraftDeletion
from adapters.wordpress.host_checks import check_home_page
from adapters.wordpress.media import WordPressMedia
from adapters.wordpress.media_lookup import find_own_uploads
from adapters.wordpress.media_moves import create_then_attach, publish_then_detach, trash_after_moves, write_after_moves
from adapters.wordpress.named_fields import has_status, observe_edit, request_body, unmet_fields, with_written_stamps
from adapters.wordpress.new_categories import with_created_categories, write_with_categories
from adapters.wordpress.parts import WordPressParts
from adapters.wordpress.plugin_use import PluginUse
from adapters.wordpress.posts import (
    DESCRIPTION,
    KEY,
    Post,
    article_hash,
    baseline_hash_of,
    candidate_slugs,
    differing_fields,
    if_match_value,
    marker_slug,
    parse_rendering,
    same_slug,
)
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.rest import API, PostNotFound, UnknownTerm, WordPressReader
from adapters.wordpress.search_reads import WordPressSearch
from adapters.wordpress.seo import all_match, description_fields
from adapters.wordpress.structure import WordPressStructure
from adapters.wordpress.terms import WordPressTerms
from adapters.wordpress.transport import WordPressHttp
from adapters.wordpress.type_access import check_post_types
from adapters.wordpress.upkeep_reads import (
    earlier_states,
    has_version_but_for_upkeep,
    read_redirects_to,
    read_term_removals,
)
from execution.articles.ports.categories import PRIMARY_CATEGORY
from execution.articles.ports.post_fields import FURTHER_FIELDS, REDIRECTS_MOVES, TEXTS, changed_fields, field_hash
from execution.articles.ports.site_extras import Move
from execution.articles.ports.term_history import TAXONOMIES, TERM_FIELDS, TermRemoval, changed_by_upkeep
from execution.articles.ports.terms import TERM_IDS
from execution.articles.ports.wordpress import Article, PublicPage, Rendering
from execution.core.events import canonical
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    LookupResult,
    Present,
    Receipt,
    Unprepared,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Listing, Symptom
from execution.ports.media import LibraryImage

_MARKER: Final = re.compile(r"[a-z2-7]{16,52}")
_REDIRECT: Final = "remit_redirect"


class WordPressSite:
    """The adapter for one WordPress site.

    url: the site URL, without /wp-json.
    app_password: an application password of `user`.
    plugin: the must-use plugin is installed (see `key_strategy`).
    own_posts_only: accept an account that cannot see others' drafts (role author). Posts that another account
    created with our marker are then not found.
    post_types, custom_fields: what reads may return besides posts and pages. The types map to their REST bases.
    reads_max: how many reads are sent at once.
    """

    system: Final = "wordpress"

    def __init__(
        self,
        url: str,
        user: str,
        app_password: str,
        bounds: Bounds,
        *,
        plugin: bool = False,
        own_posts_only: bool = False,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        public_url: str = "",
        network: NetworkSettings = DIRECT,
        post_types: Mapping[str, str] = {},
        custom_fields: tuple[str, ...] = (),
        image_hosts: tuple[str, ...] = (),
        reads_max: int = 3,
    ) -> None:
        login = base64.b64encode(f"{user}:{app_password}".encode()).decode()
        self._system = WordPressHttp(
            url,
            bounds=bounds,
            headers={"Authorization": f"Basic {login}"},
            connect_s=connect_s,
            read_s=read_s,
            reads_max=reads_max,
            ca_file=ca_file,
            network=network,
        )
        self._read = WordPressReader(self._system)
        self._public = PublicSite((url, public_url), ca_file=ca_file, network=network)
        self._kind = "posts"
        self._use: PluginUse | None = None
        self._plugin, self._own_posts_only = plugin, own_posts_only
        self.parts = WordPressParts(self._system, self._read, (public_url or url).partition("{")[0].rstrip("/") + "/")
        self.browser = WordPressBrowser(
            self._read, self._public, (public_url or url, url), self.parts, post_types, custom_fields, own_posts_only
        )
        self.terms = WordPressTerms(self._system)
        downloads = ImageDownloads((url, public_url, *image_hosts), ca_file=ca_file, network=network)
        self.media = WordPressMedia(
            self._system,
            self._public,
            own_posts_only=own_posts_only,
            downloads=downloads,
            custom_bases=tuple(post_types.values()),
        )

    @property
    def bounds(self) -> Bounds:
        return self._system.bounds

    @property
    def key_strategy(self) -> str:
        return "plugin" if self._plugin else "slug"

    async def aclose(self) -> None:
        """Close the pooled connections."""
        await self._system.aclose()
        await self._public.aclose()

    @property
    def structure(self) -> WordPressStructure:
        return WordPressStructure(self._read, self._kind, self._public, tuple(self.browser.post_types.values()))

    @property
    def search(self) -> WordPressSearch:
        return WordPressSearch(self._read, self._kind, self._public, self.parts.home)

    def custom_type(self, rest_base: str) -> WordPressSite:
        view = copy.copy(self)
        view._kind, view._plugin = rest_base, False  # the plugin covers only posts and pages
        return view

    def after_draft(self, draft: Receipt, *, is_audit: bool) -> WordPressSite:
        if "key_strategy" not in draft.data:  # a restored journal may know only that the draft is gone
            return self
        view = copy.copy(self)
        view._use = PluginUse(draft=draft, is_configured=self._plugin, is_audit=is_audit)
        view._plugin = view._use.is_keyed
        return view

    def in_language(self, code: str) -> WordPressSite:
        view = copy.copy(self)
        view._read, view.terms = WordPressReader(self._system, code), WordPressTerms(self._system, code)
        return view

    def pages(self) -> WordPressSite:
        view = copy.copy(self)  # shares the connections
        view._kind = "pages"
        return view

    async def can_publish_pages(self) -> bool | CannotTell:
        authority = await self._read.authority()
        return authority if isinstance(authority, CannotTell) else authority.publish_pages

    async def create_draft(self, *, marker: str, article: Article) -> Prepared:
        if not _MARKER.fullmatch(marker):
            raise Unprepared(FailureClass.PERMANENT, "malformed_marker")
        own = {"slug": marker_slug(marker), "status": "draft", **self._meta_fields(article, marker)}
        body = request_body({**await self._article_fields(article), **own}, article, always=(*TEXTS, "slug", "status"))
        body = await self.structure.with_writable_acf(body)
        return self._prepare_post_request(
            f"/{self._kind}", body | self._read.language, partial(answers.classify_create_response, article=article)
        )

    async def complete_draft(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        _check_post_id(post_id)
        fields = request_body({**await self._fields_written_after_row(article), **self._meta_fields(article)}, article)
        return self._prepare_post_request(
            f"/{self._kind}/{post_id}",
            await self.structure.with_writable_acf(fields),
            lambda reply: answers.classify_completion_response(reply, article),
            await self._current_if_match_header(post_id, expected_version, article),
        )

    async def publish(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        return await self._write_live_post(post_id, expected_version, article)

    async def update(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        return await self._write_live_post(post_id, expected_version, article)

    def trash(self, *, post_id: str, expected_version: str) -> Prepared:
        _check_post_id(post_id)
        return self._system.write(
            "DELETE",
            f"{API}/{self._kind}/{post_id}",
            b"",
            judge=lambda reply: answers.classify_trash_response(reply, post_id),
        )

    async def trash_and_move_uploads(
        self, *, post_id: str, expected_version: str, media_ids: Collection[str], to_post_id: str
    ) -> Prepared:
        trash = self.trash(post_id=post_id, expected_version=expected_version)
        rows = await self._read.list_objects("media", {"parent": post_id, "_fields": "id,post"}) if media_ids else []
        if isinstance(rows, CannotTell):
            raise Unprepared(FailureClass.TRANSIENT, rows.code, rows.retry_after_s)
        attached = [str(row.get("id")) for row in rows if isinstance(row, dict) and str(row.get("post")) == post_id]
        moved = [each for each in attached if each in media_ids]
        return trash_after_moves(self._system, moved, to_post_id, trash) if moved else trash

    async def own_uploads(self, media_ids: Sequence[str]) -> tuple[LibraryImage, ...] | CannotTell:
        return await find_own_uploads(self._read, media_ids)

    def then_attach(self, creation: Prepared, media_ids: Sequence[str]) -> Prepared:
        return create_then_attach(self._system, creation, media_ids)

    def then_detach(self, write: Prepared, media_ids: Sequence[str]) -> Prepared:
        return publish_then_detach(self._system, write, media_ids)

    def after_moves(self, write: Prepared, moves: Sequence[Move]) -> Prepared:
        return write_after_moves(self._system, moves, write)

    def delete_draft(self, *, post_id: str, expected_version: str) -> Prepared:
        _check_post_id(post_id)
        return DraftDeletion(self._system, f"{API}/{self._kind}", post_id, expected_version)

    async def read_ahead(self, post_ids: Sequence[str]) -> None:
        await self._read.read_ahead(self._kind, post_ids)

    async def observe_draft(self, *, marker: str, article: Article, known_id: str | None) -> LookupResult:
        # The list comes first, because it usually contains the known post.
        rows = await self._find_marked_posts(marker, article.slug)
        if isinstance(rows, CannotTell):
            return rows
        known = None if known_id is None else await self._read.by_id(known_id, self._kind)
        if isinstance(known, CannotTell):
            return known
        names = candidate_slugs(marker_slug(marker))
        ours = {row.post_id: row for row in rows if row.slug in names or (self._plugin and row.key == marker)}
        if isinstance(known, Post):
            ours[known.post_id] = known
        if isinstance(known, PostNotFound):
            return Foreign(code=ErrorCode.GONE)
        alive = [row for _, row in sorted(ours.items()) if not row.is_trashed]
        if alive:
            first = known if isinstance(known, Post) and not known.is_trashed else alive[0]
            made = {article_hash(article), *((first.raw_hash,) if first is known else ())}
            unedited = tuple(row.receipt() for row in alive if row.status == "draft" and row.raw_hash in made)
            seen = await self._draft_lookup_result(first, len(alive), article)
            return replace(seen, unedited=unedited) if isinstance(seen, Present) else seen
        if ours:
            return Foreign(code=ErrorCode.TRASHED, receipt=next(iter(ours.values())).receipt())
        siblings = tuple(row for row in rows if row.parent == article.fields.get("parent", 0))
        if article.only is None and (holder := _post_using_slug(siblings, article.slug)):
            return Foreign(code=ErrorCode.SLUG_TAKEN, receipt=holder.receipt())
        return await self._absent_if_authorized()

    async def observe_publication(
        self, *, post_id: str, expected_version: str, article: Article, baseline_hash: str = ""
    ) -> LookupResult:
        post = await self._read.by_id(post_id, self._kind)
        if isinstance(post, CannotTell):
            return post
        if isinstance(post, PostNotFound) or post.is_trashed:
            return Foreign(code=ErrorCode.GONE, receipt=None if isinstance(post, PostNotFound) else post.receipt())
        if self._use and self._use.lacks_plugin(post, article):
            return CannotTell(code="plugin_missing")
        if PRIMARY_CATEGORY in article.fields and PRIMARY_CATEGORY not in post.other:  # WordPress would ignore it
            return CannotTell(code="plugin_missing")
        complete = await with_created_categories(self._read, article)
        if isinstance(complete, CannotTell):
            return complete
        article = complete
        if self._use and self._use.is_audit:
            post = await self._as_before_upkeep(post, article)
        observe = self._observe_article if article.only is None else self._observe_edit
        return await observe(post, article, baseline_hash, expected_version)

    async def _observe_article(
        self, post: Post, article: Article, baseline_hash: str, expected_version: str
    ) -> LookupResult:
        unchanged = await self._is_unchanged(post, expected_version, article)
        if isinstance(unchanged, CannotTell):
            return unchanged
        approved = {article_hash(article), baseline_hash or baseline_hash_of(expected_version)}
        if has_status(post, article) and post.raw_hash in approved:
            missing = await self._missing_fields(post, article, leftovers=article.exact)
            if isinstance(missing, CannotTell):
                return missing
            # missing fields were never written, not removed by an editor
            untouched = post.has_same_metadata(expected_version)
            mendable = bool(missing) and untouched and (unchanged or not await self._has_lost_term(article, missing))
            seen = answers.live_post_receipt(
                post, article, missing, self._unsupported_fields(post, article), mendable=mendable
            )
            if seen.complete or not unchanged:
                return with_written_stamps(seen, post, article) if article.exact and seen.complete else seen
        if not unchanged:
            return Foreign(code=ErrorCode.CHANGED, receipt=post.receipt(), difference=differing_fields(post, article))
        return await self._absent_unless_slug_taken(post, article)

    async def _has_lost_term(self, article: Article, missing: tuple[str, ...]) -> bool:
        """WordPress ignores the ID of a deleted term, so no repair can add it."""
        for taxonomy in TAXONOMIES:
            ids = await self._term_ids(article, taxonomy) if taxonomy in missing else ()
            if isinstance(ids, tuple) and ids:
                rows = await self._read.list_objects(taxonomy, {"include": ",".join(map(str, ids)), "context": "view"})
                if not isinstance(rows, CannotTell) and len(rows) < len(set(ids)):
                    return True
        return False

    async def _observe_edit(self, post: Post, article: Article, baseline_hash: str, version: str) -> LookupResult:
        missing = await self._missing_fields(post, article, leftovers=True)
        if isinstance(missing, CannotTell):
            return missing
        seen = observe_edit(post, article, missing, baseline_hash, version)
        if article.follows_upkeep and not (isinstance(seen, Present) and seen.complete):
            expected = await self._stamps_after_upkeep(post, article.expected)
            if isinstance(expected, CannotTell):
                return expected
            seen = observe_edit(post, replace(article, expected=expected), missing, baseline_hash, version)
        if isinstance(seen, Present):
            return replace(seen, difference=(*seen.difference, *self._unsupported_fields(post, article)))
        if not isinstance(seen, Absent):
            return seen
        # The draft showed only that the texts as they were read survive a save.
        others = (name for name in TEXTS if not article.writes(name))
        newer = {name: getattr(post, name) for name in others if getattr(post, name) != getattr(article, name)}
        endangered = await self.structure.unsavable(newer)
        if isinstance(endangered, CannotTell):
            return endangered
        if endangered:
            return Foreign(code=ErrorCode.CHANGED, receipt=post.receipt(), difference=tuple(endangered))
        return await self._absent_unless_slug_taken(post, article)

    async def _is_unchanged(self, post: Post, version: str, article: Article) -> bool | CannotTell:
        if _has_version(post, version, article):
            return True
        if not article.follows_upkeep or post.has_same_metadata(version):
            return False
        states = await earlier_states(self._read, post, version)
        if isinstance(states, CannotTell):
            return states
        return any(_has_version(each, version, article) for each in states)

    async def _as_before_upkeep(self, post: Post, article: Article) -> Post:
        """Return the post with the article's terms if only Remit's merges and deletions have taken them away."""

        async def has_terms(candidate: Post) -> bool:
            missing = await self._missing_fields(candidate, article, leftovers=True)
            return isinstance(missing, CannotTell) or TERM_FIELDS.isdisjoint(missing)

        states = [] if await has_terms(post) else await earlier_states(self._read, post, post.version)
        for earlier in () if isinstance(states, CannotTell) else states:
            if await has_terms(earlier):
                return earlier
        return post

    async def _stamps_after_upkeep(self, post: Post, stamps: Mapping[str, str]) -> Mapping[str, str] | CannotTell:
        """Renew the stamps of the fields that only Remit's merges and deletions of terms have changed."""
        values = post.values
        if TERM_FIELDS.isdisjoint(changed_fields(values, stamps)):
            return stamps
        removals = await self.term_removals(str(post.post_id))
        if isinstance(removals, CannotTell):
            return removals
        renewed = {name: field_hash(name, values[name]) for name in changed_by_upkeep(values, stamps, removals)}
        return {**stamps, **renewed}

    async def term_removals(self, post_id: str) -> tuple[TermRemoval, ...] | CannotTell:
        return await read_term_removals(self._read, post_id)

    async def redirects_to(self, url: str) -> tuple[str, ...] | CannotTell:
        return await read_redirects_to(self._read, url)

    async def _absent_unless_slug_taken(self, post: Post, article: Article) -> LookupResult:
        """Report that the article can be written to this post, unless another post has its slug."""
        claims_slug = article.writes("slug") or article.writes("status") or "parent" in article.fields
        parent = article.fields.get("parent", post.parent)
        rows = await self._read.by_slugs((article.slug,), self._kind) if claims_slug else ()
        if isinstance(rows, CannotTell):
            return rows
        siblings = tuple(row for row in rows if row.post_id != post.post_id and row.parent == parent)
        if holder := _post_using_slug(siblings, article.slug):
            return Foreign(code=ErrorCode.SLUG_TAKEN, receipt=holder.receipt())
        if self._plugin and not post.keyed and self._use is None:
            return CannotTell(code="plugin_missing")
        return Absent(receipt=post.receipt())

    async def observe_trashed(self, *, post_id: str, expected_version: str) -> LookupResult:
        post = await self._read.by_id(post_id, self._kind)
        if isinstance(post, CannotTell):
            return post
        if isinstance(post, PostNotFound):
            return Present(receipt=answers.deleted_post_receipt(post_id, "gone"))
        if post.is_trashed:
            return Present(receipt=post.receipt())
        unchanged = post.status != "publish" and await has_version_but_for_upkeep(self._read, post, expected_version)
        if unchanged:
            return unchanged if isinstance(unchanged, CannotTell) else Absent(receipt=post.receipt())
        return Foreign(code=ErrorCode.LIVE if post.status == "publish" else ErrorCode.CHANGED, receipt=post.receipt())

    def unpublish(self, *, post_id: str, expected_version: str) -> Prepared:
        _check_post_id(post_id)
        judge = partial(answers.classify_unpublish_response, post_id=post_id)
        return self._prepare_post_request(
            f"/{self._kind}/{post_id}", {"status": "draft"}, judge, self._if_match_header(expected_version)
        )

    async def can_redirect(self, *, post_id: str) -> bool | CannotTell:
        row = await self._read.read_object(self._kind, post_id)
        if isinstance(row, PostNotFound):
            return CannotTell(code=ErrorCode.GONE)
        return row if isinstance(row, CannotTell) else isinstance(row, dict) and _REDIRECT in row

    def unpublish_and_redirect(self, *, post_id: str, target: str) -> Prepared:
        _check_post_id(post_id)
        judge = partial(answers.classify_unpublish_response, post_id=post_id)
        fields: dict[str, object] = {"status": "draft", _REDIRECT: path_and_query(target)}
        return self._prepare_post_request(f"/{self._kind}/{post_id}", fields, judge)

    async def observe_unpublished(self, *, post_id: str, expected_version: str) -> LookupResult:
        post = await self._read.by_id(post_id, self._kind)
        if isinstance(post, CannotTell):
            return post
        if isinstance(post, PostNotFound):
            return Present(receipt=answers.deleted_post_receipt(post_id, "gone"))
        unchanged = post.status == "publish" and await has_version_but_for_upkeep(self._read, post, expected_version)
        if unchanged:
            return unchanged if isinstance(unchanged, CannotTell) else Absent(receipt=post.receipt())
        if post.status in ("publish", "future"):
            return Foreign(
                code=ErrorCode.CHANGED if post.status == "publish" else ErrorCode.SCHEDULED, receipt=post.receipt()
            )
        if post.is_older_than_version(expected_version):  # a stale read: the post may be public by now
            return CannotTell(code="stale_read", retry_after_s=self.bounds.stale_s + self.bounds.clock_s)
        return Present(receipt=post.receipt())

    async def read(self, *, post_id: str) -> LookupResult:
        post = await self._read.by_id(post_id, self._kind)
        if isinstance(post, CannotTell):
            return post
        return await self._absent_if_authorized() if isinstance(post, PostNotFound) else Present(receipt=post.receipt())

    async def texts(self, *, post_id: str) -> Mapping[str, str] | CannotTell:
        post = await self._read.by_id(post_id, self._kind)
        if isinstance(post, CannotTell):
            return post
        return (
            {}
            if isinstance(post, PostNotFound)
            else {"title": post.title, "content": post.content, "excerpt": post.excerpt}
        )

    async def field_values(self, *, post_id: str) -> Mapping[str, Any] | CannotTell:
        post = await self._read.by_id(post_id, self._kind)
        if not isinstance(post, Post):
            return CannotTell(code=ErrorCode.GONE) if isinstance(post, PostNotFound) else post
        about = {"url": post.link, "version": post.version, "raw_hash": post.raw_hash}
        return {**post.values, **about, REDIRECTS_MOVES: post.redirects_moves, FURTHER_FIELDS: post.further_fields}

    async def with_slug(self, *, slug: str) -> tuple[Receipt, ...] | CannotTell:
        rows = await self._read.by_slugs((slug,), self._kind)
        if isinstance(rows, CannotTell):
            return rows
        return tuple(row.receipt() for row in rows if same_slug(row.slug, slug) and not row.is_trashed)

    async def find_public(self, *, slug: str) -> LookupResult:
        rows = await self._read.by_slugs((slug,), self._kind)
        if isinstance(rows, CannotTell):
            return rows
        holder = _post_using_slug(rows, slug)
        return await self._absent_if_authorized() if holder is None else Present(receipt=holder.receipt())

    async def shadowed(self, *, slug: str, url: str) -> bool | CannotTell:
        for kind in ("pages",) if self._kind == "posts" else ("posts", "media"):
            rows = await self._read.list_objects(kind, {"slug": slug, "context": "view", "_fields": "id,link"})
            if isinstance(rows, CannotTell):
                return rows
            links = (str(row.get("link")) for row in rows if isinstance(row, dict))
            if any(same_slug(link.rstrip("/"), url.rstrip("/")) for link in links):
                return True
        return False

    async def rendering(self, *, post_id: str) -> Rendering | CannotTell:
        row = await self._read.read_object(self._kind, post_id)
        if isinstance(row, PostNotFound):
            return CannotTell(code=ErrorCode.GONE)
        try:
            return row if isinstance(row, CannotTell) else parse_rendering(row)
        except UnreadableResponse:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def article(self, *, post_id: str) -> Article | CannotTell:
        post = await self._read.by_id(post_id, self._kind)
        if not isinstance(post, Post):
            return CannotTell(code=ErrorCode.GONE) if isinstance(post, PostNotFound) else post
        categories = await self._term_names("categories", post.categories)
        if isinstance(categories, CannotTell):
            return categories
        tags = await self._term_names("tags", post.tags)
        if isinstance(tags, CannotTell):
            return tags
        return Article(
            title=post.title,
            content=post.content,
            slug=post.slug,
            excerpt=post.excerpt,
            meta_description=post.meta_description,
            categories=categories,
            tags=tags,
            featured_media=str(post.featured_media or ""),
        )

    async def public_page(self, *, url: str, bypass_cache: bool = False) -> PublicPage | CannotTell:
        return await self._public.page(url, bypass_cache=bypass_cache)

    async def check(self) -> tuple[str, ...]:
        """Return diagnostic codes for anything that prevents using the site with this account."""
        authority = await self._read.authority()
        if isinstance(authority, CannotTell):
            return (authority.code,)
        wrong = [] if authority.publish_posts else ["cannot_publish"]
        wrong += [] if authority.upload_files else ["cannot_upload"]
        if not authority.edit_others_posts and not self._own_posts_only:
            wrong.append(ErrorCode.CANNOT_SEE_OTHERS)
        plugin = await self._read.has_plugin() if self._plugin else True
        if plugin is not True:
            wrong.append(plugin.code if isinstance(plugin, CannotTell) else "plugin_missing")
        return tuple(wrong)

    async def marked(self, limit: int) -> Listing | CannotTell:
        """List marked drafts. Published posts have their public slug, and trashed posts are ignored."""
        statuses = "draft,pending,private,future"
        posts = await self._read.marked("posts", statuses, limit)
        if isinstance(posts, CannotTell):
            return posts
        for kind in ("pages", *self.browser.post_types.values()):
            more = await self._read.marked(kind, statuses, limit)
            if not isinstance(more, CannotTell):
                posts = Listing(marked=(*posts.marked, *more.marked), whole=posts.whole and more.whole)
            elif more.code != ErrorCode.NOT_AUTHORISED:  # an account cannot have created what it may not list
                return more
        return posts

    async def probe(self) -> tuple[Symptom, ...]:
        wrong = await self.check()
        page = [] if wrong else await check_home_page(self._public, self.parts.home)
        types = [] if wrong else await check_post_types(self._system, self.browser.post_types)
        return (*await diagnose(self._system, wrong, self.key_strategy), *page, *types)

    async def _write_live_post(self, post_id: str, expected_version: str, article: Article) -> Prepared:
        _check_post_id(post_id)
        fields = {
            **await self._article_fields(article),
            "slug": article.slug,
            "status": article.status,
            **self._meta_fields(article),
        }
        if article.exact:
            fields = {**self._fields_that_clear_omitted_values(article), **fields}
        fields = {**({"date_gmt": None} if article.publish_now else {}), **request_body(fields, article)}
        fields = await self.structure.with_writable_acf(fields)
        judge, headers = (
            partial(answers.classify_publish_response, post_id=post_id, article=article),
            await self._current_if_match_header(post_id, expected_version, article),
        )

        def post_write(body: dict[str, object]) -> HttpWrite:
            if article.save_revision and not self._plugin:  # the plugin saves one itself
                return self._system.write_after_revision(f"/wp/v2/{self._kind}/{post_id}", body, judge)
            return self._prepare_post_request(f"/{self._kind}/{post_id}", body, judge, headers)

        return await write_with_categories(self._read, article.new_categories, fields, post_write)

    def _meta_fields(self, article: Article, marker: str = "") -> dict[str, object]:
        """Return the meta fields for Remit's plugin and for SEO plugins. A new draft has no description to clear."""
        meta = {**({KEY: marker} if marker else {}), DESCRIPTION: article.meta_description} if self._plugin else {}
        if article.exact and (article.meta_description or not marker):
            meta |= description_fields(article.meta_description)
        return {"meta": meta} if meta else {}

    def _if_match_header(self, expected_version: str) -> dict[str, str]:
        expected = if_match_value(expected_version) if self._plugin else ""
        return {"If-Match": f'"{expected}"'} if expected else {}

    async def _current_if_match_header(self, post_id: str, expected_version: str, article: Article) -> dict[str, str]:
        """Return the precondition header as the site spells that version today (see `Post.has_version`).

        An edit takes the current version, because the lookup that follows compares the fields that matter to it.
        """
        if self._plugin and (baseline_hash_of(expected_version) or article.ignore_time):
            post = await self._read.by_id(post_id, self._kind)
            if not isinstance(post, Post):
                return self._if_match_header(expected_version)
            if article.only is not None or await self._is_unchanged(post, expected_version, article) is True:
                return self._if_match_header(post.version)
        return self._if_match_header(expected_version)

    def _fields_that_clear_omitted_values(self, article: Article) -> dict[str, object]:
        """Return the values that remove terms and the image. WordPress leaves an omitted field unchanged."""
        terms = {"categories": list(article.default_categories or ()), "tags": []}
        return {"featured_media": 0, **(terms if self._kind != "pages" else {})}

    async def _term_names(self, taxonomy: str, ids: tuple[int, ...]) -> tuple[str, ...] | CannotTell:
        wanted = {"include": ",".join(map(str, ids)), "context": "view"}
        rows = await self._read.list_objects(taxonomy, wanted) if ids else []
        if isinstance(rows, CannotTell):
            return rows
        names = {str(row.get("id")): str(row.get("name")) for row in rows if isinstance(row, dict)}
        return tuple(html.unescape(names.get(str(term), f"#{term}")) for term in ids)

    async def _article_fields(self, article: Article) -> dict[str, object]:
        texts = {"title": article.title, "content": article.content, "excerpt": article.excerpt}
        return {**texts, **await self._fields_written_after_row(article)}

    async def _fields_written_after_row(self, article: Article) -> dict[str, object]:
        """Return the fields that WordPress writes after the post row, and loses if it crashes in between."""
        fields: dict[str, object] = {}
        for taxonomy in TAXONOMIES:
            ids = await self._term_ids(article, taxonomy)
            if isinstance(ids, CannotTell):
                raise Unprepared(FailureClass.TRANSIENT, ids.code)
            if isinstance(ids, UnknownTerm):
                raise Unprepared(FailureClass.BUSINESS, ids.code)
            if ids:
                fields[taxonomy] = list(ids)
        return {**fields, "featured_media": int(article.featured_media)} if article.featured_media else fields

    async def _term_ids(self, article: Article, taxonomy: str) -> tuple[int, ...] | UnknownTerm | CannotTell:
        """Resolve the article's names, unless its `fields` replace them. Such a name may no longer exist."""
        names = () if taxonomy in article.fields else getattr(article, taxonomy)
        return await self._read.term_ids(taxonomy, names, article.term_ids.get(taxonomy, {}))

    async def _with_term_ids(self, receipt: Receipt, article: Article) -> Receipt:
        """Record which terms the names of a complete draft stand for."""
        known = {}
        for taxonomy in TAXONOMIES:
            ids = await self._term_ids(article, taxonomy)
            if isinstance(ids, tuple) and ids:
                known[taxonomy] = dict(zip(getattr(article, taxonomy), ids, strict=True))
        return replace(receipt, data={**receipt.data, TERM_IDS: canonical(known)}) if known else receipt

    def _prepare_post_request(
        self,
        path: str,
        fields: dict[str, object],
        judge: Callable[[Reply], WriteOutcome],
        headers: Mapping[str, str] = {},
    ) -> HttpWrite:
        body = canonical(fields).encode()
        return self._system.write("POST", API + path, body, judge=judge, headers=headers)

    async def _find_marked_posts(self, marker: str, public_slug: str) -> tuple[Post, ...] | CannotTell:
        rows = await self._read.by_slugs((*candidate_slugs(marker_slug(marker)), public_slug), self._kind)
        if isinstance(rows, CannotTell) or not self._plugin:
            return rows
        keyed = await self._read.by_key(marker, self._kind)
        return keyed if isinstance(keyed, CannotTell) else (*rows, *keyed)

    async def _draft_lookup_result(self, post: Post, rows: int, article: Article) -> LookupResult:
        parts = await self._missing_fields(post, article)
        if isinstance(parts, CannotTell):
            return parts
        missing = parts if post.status == "draft" else ("status", *parts)
        named = (*differing_fields(post, article), *self._unsupported_fields(post, article), *missing)
        return Present(
            receipt=post.receipt(named) if parts else await self._with_term_ids(post.receipt(named), article),
            rows=rows,
            complete=not missing,
            mendable=bool(parts) and post.status == "draft",
            difference=named,
        )

    async def _missing_fields(
        self, post: Post, article: Article, *, leftovers: bool = False
    ) -> tuple[str, ...] | CannotTell:
        """Name the fields that differ among those WordPress writes after the row or may silently drop.

        With `leftovers`, terms or an image that the article does not have are differences too.
        """
        missing = []
        for taxonomy, stored in (("categories", post.categories), ("tags", post.tags)):
            ids = await self._term_ids(article, taxonomy)
            if isinstance(ids, CannotTell):
                return ids
            pending: tuple[int, ...] | CannotTell = ()
            if leftovers and taxonomy == "tags" and not isinstance(ids, UnknownTerm) and set(stored) - set(ids):
                pending = await self._read.existing_tag_ids(article.pending_tags)
            if isinstance(pending, CannotTell):
                return pending
            if (
                isinstance(ids, UnknownTerm)
                or not set(ids) <= set(stored)
                or (leftovers and set(stored) - {*ids, *pending, *_default_terms(taxonomy, post, article)})
            ):
                missing.append(taxonomy)
        if (article.featured_media or leftovers) and post.featured_media != int(article.featured_media or 0):
            missing.append("featured_image")
        if self._description_differs(post, article):
            missing.append("meta_description")
        return unmet_fields(post, article, missing)

    def _description_differs(self, post: Post, article: Article) -> bool:
        if self._use and self._use.never_had_description(post):
            return False
        if article.raw_description:
            is_readable = "meta_description" in post.search.stored
            return is_readable and not all_match(
                (html.escape(post.meta_description),), html.escape(article.meta_description)
            )
        seo_differs = article.exact and not all_match(post.seo_descriptions, article.meta_description)
        return seo_differs or (self._plugin and post.keyed and post.description != article.meta_description)

    def _unsupported_fields(self, post: Post, article: Article) -> tuple[str, ...]:
        """Name the fields that this site cannot store: a meta description needs a plugin."""
        if self._use and self._use.never_had_description(post):
            return ("meta_description",)
        kept = self._plugin or article.raw_description or (article.exact and post.seo_descriptions)
        return ("meta_description",) if article.meta_description and not kept else ()

    async def _absent_if_authorized(self) -> LookupResult:
        """Report absence only if the account would be able to see the post."""
        authority = await self._read.authority()
        if isinstance(authority, CannotTell):
            return authority
        if not authority.edit_posts or not (authority.edit_others_posts or self._own_posts_only):
            return CannotTell(code=ErrorCode.CANNOT_SEE_OTHERS)
        needs_plugin = self._plugin and (self._use is None or self._use.is_configured)
        plugin = await self._read.has_plugin() if needs_plugin else True
        if plugin is True:
            return Absent()
        return plugin if isinstance(plugin, CannotTell) else CannotTell(code="plugin_missing")


def _has_version(post: Post, version: str, article: Article) -> bool:
    """Only a version's time covers the meta description, so the time counts if the article would replace one."""
    stored = tuple(filter(None, (post.description, *post.seo_descriptions)))
    return post.has_version(version, ignore_time=article.ignore_time and all_match(stored, article.meta_description))


def _default_terms(taxonomy: str, post: Post, article: Article) -> tuple[int, ...]:
    """Return the terms that a post may have although the article does not name them: the site's default category."""
    if taxonomy != "categories" or article.categories:
        return ()
    return post.categories[:1] if article.default_categories is None else article.default_categories


def _check_post_id(post_id: str) -> None:
    if not post_id.isdecimal():
        raise Unprepared(FailureClass.PERMANENT, "malformed_post_id")


def _post_using_slug(rows: tuple[Post, ...], slug: str) -> Post | None:
    """Return the post that holds a public slug, preferring a published one."""
    holders = [row for row in rows if same_slug(row.slug, slug) and not row.is_trashed]
    return min(holders, key=lambda row: (row.status != "publish", bool(row.parent), row.post_id), default=None)
