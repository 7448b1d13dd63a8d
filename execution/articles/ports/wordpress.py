"""The port for one WordPress site, and the values that cross it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import urlsplit

from execution.articles.ports.site_structure import SiteStructure
from execution.articles.ports.terms import SiteTerms
from execution.core.outcomes import CannotTell, LookupResult, Receipt
from execution.core.quiescence import Bounds
from execution.core.request import Prepared

if TYPE_CHECKING:
    from execution.articles.ports.categories import NewCategory
    from execution.articles.ports.site_parts import SiteParts


@dataclass(frozen=True, slots=True, kw_only=True)
class Article:
    """One version of an article, exactly as the site should store it.

    content: final HTML or block markup. slug: the public slug. categories, tags: names, which the adapter resolves.
    featured_media: the image's id in the media library.
    pending_tags: tags that a later step creates and attaches. They are not sent, and may be present or absent.
    new_categories: further categories, which publishing creates. A draft does not have them.
    exact: empty terms and an empty image clear those of the post, and verification reports leftovers. Otherwise the
    post keeps what it has.
    default_categories: the ids that the site gives a post without categories; None if not known.
    status: the post's status afterwards. publish_now: discard a future date, which would keep the post scheduled.
    fields: further fields to write and verify, by the names in `execution.articles.ports.post_fields`.
    only: for an edit, the fields to write besides `fields`; None writes all. A draft always gets the three texts.
    expected: for an edit, the stamps that the post must still have. They take the place of the expected version.
    ignore_time: a save that changed no text, term, image, slug or status does not count as a change.
    save_revision: save the post unchanged first, so that WordPress keeps its old text as a revision.
    raw_description: write the description like the `seo.` fields: with its variables, and without a copy for Remit.
    term_ids: by taxonomy and name, the terms that are known by ID, so that one may be renamed or moved meanwhile.
    follows_upkeep: Remit's merges and deletions of the terms of the post to be overwritten do not count as a change.
    """

    title: str
    content: str
    slug: str
    excerpt: str = ""
    meta_description: str = ""
    categories: tuple[str, ...] = ()
    tags: tuple[str, ...] = ()
    featured_media: str = ""
    pending_tags: tuple[str, ...] = ()
    exact: bool = False
    default_categories: tuple[int, ...] | None = None
    status: str = "publish"
    publish_now: bool = False
    fields: Mapping[str, Any] = field(default_factory=dict, hash=False)
    only: tuple[str, ...] | None = None
    expected: Mapping[str, str] = field(default_factory=dict, hash=False)
    ignore_time: bool = False
    save_revision: bool = False
    raw_description: bool = False
    new_categories: tuple[NewCategory, ...] = ()
    term_ids: Mapping[str, Mapping[str, int]] = field(default_factory=dict, hash=False)
    follows_upkeep: bool = False

    def writes(self, name: str) -> bool:
        """Return whether publishing the article writes this field."""
        return self.only is None or name in self.only


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendering:
    """A post as the site renders it for readers. title, content and excerpt are HTML.

    permalink: the post's public URL, with `{slug}` in place of its slug; empty if the site does not report it.
    dated: the permalink contains the post's date. categories: ids.
    """

    title: str
    content: str
    excerpt: str
    permalink: str = ""
    dated: bool = False
    categories: tuple[int, ...] = ()

    def has_id_in_permalink(self, post_id: str, *, is_page: bool) -> bool:
        """A number in the host is no ID. Nor is one in a page's path, which consists of slugs."""
        parts = urlsplit(self.permalink)
        searched = parts.query if is_page else f"{parts.path}?{parts.query}"
        return post_id in re.findall(r"\d+", searched)


@dataclass(frozen=True, slots=True, kw_only=True)
class PublicPage:
    """What an anonymous reader gets at a URL.

    post_id: the post that the response says it shows; empty if it names none. cached: a cache says it served a copy.
    url: where the reader arrived, after any redirects.
    """

    html: str
    post_id: str = ""
    cached: bool = False
    url: str = field(default="", compare=False)


class WordPress(Protocol):
    """One WordPress site.

    Drafts carry our marker: a slug `remit-<marker>` (slug strategy), or private meta where the must-use plugin is
    installed. `draft_id` is the stored post id. Receipts have resource_id = post id, version = an opaque string over
    (modified_gmt, hash of the raw state), reference = public URL (or the preview URL of a draft), and data: status,
    slug, raw_hash (hash of title, content, excerpt as the site stores them), modified_gmt.

    Observing a publication compares what is live with the approved article and the expected version:
    Present = live with our content; Absent(receipt) = still as expected before our write; Foreign = somebody changed it
    (`changed`), the public slug is taken by another post (`slug_taken`) or the post is gone (`gone`).
    """

    @property
    def bounds(self) -> Bounds: ...

    @property
    def terms(self) -> SiteTerms: ...

    @property
    def key_strategy(self) -> str:
        """ "slug" or "plugin": which one is in force."""
        ...

    @property
    def structure(self) -> SiteStructure | None:
        """Authors, parent pages and languages; None if the site has no such things."""
        ...

    @property
    def parts(self) -> SiteParts | None:
        """Patterns, templates, menus and terms; None if the site has no such things."""
        ...

    def custom_type(self, rest_base: str) -> WordPress:
        """Return the same port for a custom post type."""
        ...

    def in_language(self, code: str) -> WordPress:
        """Return the same port, with drafts and terms in this language."""
        ...

    def pages(self) -> WordPress:
        """Return the same port for the site's pages instead of its posts."""
        ...

    async def can_publish_pages(self) -> bool | CannotTell:
        """Return whether the account's role allows publishing pages."""
        ...

    async def create_draft(self, *, marker: str, article: Article) -> Prepared:
        """Reads the ids of the article's terms first, so that the exact bytes are known.

        Raises `Unprepared`: BUSINESS `unknown_category` or `unknown_tag`, TRANSIENT when the terms could not be read.
        The same holds for `publish` and `update`.
        """
        ...

    async def observe_draft(self, *, marker: str, article: Article, known_id: str | None) -> LookupResult:
        """Any status, trash included (a trashed draft of ours is Foreign `trashed`, a vanished one `gone`).

        Without a draft of ours, another holder of the public slug is Foreign `slug_taken` with the holder's receipt;
        a later version's saga knows that holder as its own live post. `complete` is false while terms, featured image
        or status are not as asked, `mendable` while terms or image can be added; `difference` names every field that
        the site stores differently from the article.
        """
        ...

    async def complete_draft(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        """Add missing terms and featured image to a draft. WordPress writes these after the post row."""
        ...

    async def publish(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        """Title, content, slug, excerpt and status=publish of a draft, in one request, with the approved bytes."""
        ...

    async def update(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        """Replace a live post's content with an approved later version."""
        ...

    async def observe_publication(
        self, *, post_id: str, expected_version: str, article: Article, baseline_hash: str = ""
    ) -> LookupResult:
        """`baseline_hash`: raw_hash of the approved draft's receipt, as the site stores the approved bytes; empty means
        that the expected version is that draft's own. Live under another slug: complete is false, difference `slug`."""
        ...

    def trash(self, *, post_id: str, expected_version: str) -> Prepared: ...

    async def observe_trashed(self, *, post_id: str, expected_version: str) -> LookupResult:
        """Present = in the trash (or gone); Absent = still there as expected; Foreign = changed or live (do not
        modify it).
        """
        ...

    def unpublish(self, *, post_id: str, expected_version: str) -> Prepared:
        """Set a live post to draft, leaving its content unchanged."""
        ...

    async def observe_unpublished(self, *, post_id: str, expected_version: str) -> LookupResult:
        """Check whether the post is unpublished.

        Present: not public (draft, pending, private, trashed or gone), whoever changed it.
        Absent: live as expected.
        Foreign: live and changed, or `scheduled`. Do not modify it.
        """
        ...

    async def read(self, *, post_id: str) -> LookupResult:
        """The post as it is now (authenticated, uncached): Present(receipt) or Absent."""
        ...

    async def texts(self, *, post_id: str) -> Mapping[str, str] | CannotTell:
        """Title, content and excerpt as they stand now, for a person to compare; empty when there is no such post."""
        ...

    async def field_values(self, *, post_id: str) -> Mapping[str, Any] | CannotTell:
        """Return a post's fields with its `url`, `version` and `raw_hash`; CannotTell `gone` if it does not exist."""
        ...

    async def with_slug(self, *, slug: str) -> tuple[Receipt, ...] | CannotTell:
        """Return every post outside the trash that has the slug. Pages under different parents can share one."""
        ...

    async def find_public(self, *, slug: str) -> LookupResult:
        """Look up the post with the public slug: Present(receipt) or Absent."""
        ...

    async def shadowed(self, *, slug: str, url: str) -> bool | CannotTell:
        """Return whether an object of another type has this URL. WordPress keeps slugs unique only within a type."""
        ...

    async def rendering(self, *, post_id: str) -> Rendering | CannotTell:
        """Return the site's rendering of a post in any status; CannotTell `gone` if there is no such post."""
        ...

    async def article(self, *, post_id: str) -> Article | CannotTell:
        """Return a post's stored fields, with terms by name; CannotTell `gone` if there is no such post."""
        ...

    async def public_page(self, *, url: str, bypass_cache: bool = False) -> PublicPage | CannotTell:
        """Fetch a page without credentials. Any status but 200 is CannotTell `http_<status>`."""
        ...
