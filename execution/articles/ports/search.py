"""A post's search appearance, as the site stores it and as it prints it.

The stored values are fields of the post (see `post_fields`), so they share its write, guard, lookup and undo. A text
may contain the SEO plugin's variables. An empty text, or an `index` of None, stands for the site's default.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable
from urllib.parse import unquote_plus

from execution.core.outcomes import CannotTell
from execution.core.request import Prepared

if TYPE_CHECKING:
    from execution.articles.ports.wordpress import PublicPage

SEO: Final = "seo."
TITLE: Final = "seo.title"
KEYPHRASE: Final = "seo.keyphrase"
CANONICAL: Final = "seo.canonical"
INDEX: Final = "seo.index"
SOCIAL: Final = "seo.social"
"""The post's own social fields that are set, such as `title`, `image` and `x_title`. Agents can only clear them."""
DESCRIPTION: Final = "meta_description"
DEFAULTS: Final[Mapping[str, Any]] = {TITLE: "", KEYPHRASE: "", CANONICAL: "", INDEX: None, SOCIAL: {}}
LABELS: Final = {
    TITLE: "SEO title",
    KEYPHRASE: "keyphrase",
    CANONICAL: "canonical URL",
    INDEX: "indexing",
    SOCIAL: "own share card",
}
SAVED_TWICE: Final = "saved_twice"

YOAST: Final = "yoast"
RANK_MATH: Final = "rank_math"
AIOSEO: Final = "aioseo"
SEOPRESS: Final = "seopress"
SEO_FRAMEWORK: Final = "seo_framework"
SLIM_SEO: Final = "slim_seo"
OTHER_SEO_PLUGIN: Final = "other"
"""An SEO plugin is active, but the site's version of Remit's plugin cannot read its fields."""
NO_SEO_PLUGIN: Final = "none"
"""No known one. The theme or an unknown plugin may still print tags."""
VARIABLE: Final = re.compile(r"(%%[a-z_][\w-]{1,60}%%|%(?:id|[a-z_]{3,60})(?:\([^()%]{0,200}\))?%)")
"""A variable of Yoast SEO, such as `%%title%%`, or of Rank Math, such as `%title%` or `%date(Y)%`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchResult:
    """What a search engine gets, as plain text. `canonical` is empty if it is the post's own URL."""

    title: str = ""
    description: str = ""
    keyphrase: str = ""
    canonical: str = ""
    index: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchSettings:
    """What a post's own route says about its search appearance.

    stored: the fields that can be read and written. seo_plugin: empty if it is not known.
    through_plugin: Remit's plugin exposes the fields. site_public: False if the site discourages search engines.
    default_index, title_template: the defaults of the post type. variables: the known values, by name.
    cached, cached_image: what Yoast SEO will print, and its og:image. It computes both when the post is saved.
    native: the stored fields that are the SEO plugin's own. Any other is Remit's, and the page may print another value.
    others_may_print: the site may have such other values. sample_url: a page that would show them.
    description_is_hidden: the page printed another description than Remit's when it was last viewed.
    covered_description: a text in the SEO plugin that the page does not print, because it prints Remit's.
    title_frame: what the site puts before and after a title. can_force_index: a post can override a default of noindex.
    """

    stored: Mapping[str, Any] = field(default_factory=dict, hash=False)
    seo_plugin: str = ""
    through_plugin: bool = False
    site_public: bool | None = None
    default_index: bool = True
    title_template: str = ""
    variables: Mapping[str, str] = field(default_factory=dict, hash=False)
    cached: SearchResult | None = None
    cached_image: str = ""
    native: frozenset[str] = frozenset()
    plugin_is_outdated: bool = False
    others_may_print: bool = False
    sample_url: str = ""
    description_is_hidden: bool = False
    covered_description: str = ""
    title_frame: tuple[str, str] = ("", "")
    can_force_index: bool = True


class SiteSearch(Protocol):
    """The search appearance of one post type of one site."""

    async def settings(self, post_id: str | None) -> SearchSettings | CannotTell:
        """Return the settings of a post. Without an ID, only the names in `stored` and the site's facts count."""
        ...

    async def result(self, post_id: str) -> SearchResult | CannotTell | None:
        """Return what the SEO plugin prints for a post in any status, or None if it does not say."""
        ...

    async def page(self, url: str) -> PublicPage | CannotTell:
        """Fetch a public page past any cache. The checks before one approval share the result."""
        ...

    async def may_set_indexing(self) -> bool | CannotTell:
        """Return whether the account may change a post's indexing and canonical URL."""
        ...

    def with_second_save(self, write: Prepared, post_id: str) -> Prepared:
        """Follow a write that has landed with a save that changes nothing. Its receipt then has `SAVED_TWICE`."""
        ...

    async def home_is_noindex(self) -> bool:
        """Return whether the home page is known to have `noindex`."""
        ...


@runtime_checkable
class ShowsSearch(Protocol):
    """A site that reports the search appearance of its posts."""

    @property
    def search(self) -> SiteSearch: ...


def seo_fields(seo: Mapping[str, Any]) -> dict[str, Any]:
    """Name the members of a `seo` object as fields of the post."""
    return {SEO + key: value for key, value in seo.items()}


def seo_object(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Collect the `seo` object from the fields of a post."""
    return {name.removeprefix(SEO): fields[name] for name in DEFAULTS if name in fields}


def readable_seo(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Collect the members of `seo` that a proposal could send back."""
    return seo_object({name: value for name, value in fields.items() if name != SOCIAL})


def same_url(one: str, other: str) -> bool:
    """Compare URLs regardless of their encoding and a final slash."""
    return unquote_plus(one).rstrip("/") == unquote_plus(other).rstrip("/")
